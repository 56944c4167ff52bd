//! The folders of the Redis gateway are layers.

use super::{Problem, Source};

const ROOT: &str = "crates/gateway/src/resp/";

/// A module may use only those before it. `mod.rs` joins them all.
const LAYERS: [&str; 7] = ["options", "table", "reply", "conn", "server", "commands", "dispatch"];

/// Checks every file below `resp`.
pub fn check(sources: &[Source]) -> Vec<Problem> {
    let mut problems = Vec::new();
    for source in sources.iter().filter(|source| source.is_rust()) {
        let Some(path) = source.path.strip_prefix(ROOT).filter(|path| *path != "mod.rs") else {
            continue;
        };
        let module = path.split(['/', '.']).next().unwrap_or_default();
        let Some(layer) = LAYERS.iter().position(|layer| *layer == module) else {
            let message = format!("move it into one of the folders {}", LAYERS[1..].join(", "));
            problems.push(Problem::in_file(&source.path, message));
            continue;
        };
        for (number, line) in (1..).zip(source.text.lines()) {
            if let Some(message) = violation(layer, line.split("//").next().unwrap_or_default()) {
                problems.push(Problem::in_line(&source.path, number, message));
            }
        }
    }
    problems
}

fn violation(layer: usize, code: &str) -> Option<String> {
    if ["crate::{", "crate::resp::{", "super::super"].iter().any(|it| code.contains(it)) {
        return Some("write `crate::resp::FOLDER::…`, so that the folder can be checked".into());
    }
    let mut later = LAYERS[layer + 1..].iter().chain(&["Resp"]);
    let used = later.find(|it| code.contains(&format!("crate::resp::{it}")))?;
    Some(format!("`{}` may not use `{used}`; return a value to the caller", LAYERS[layer]))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn messages(path: &str, text: &str) -> Vec<String> {
        let source = Source::new(&format!("{ROOT}{path}"), text);
        check(&[source]).into_iter().map(|problem| problem.message).collect()
    }

    #[test]
    fn a_folder_uses_only_earlier_ones() {
        assert!(messages("server/a.rs", "use crate::resp::conn::Conn;").is_empty());
        assert!(messages("mod.rs", "use crate::resp::dispatch::input;").is_empty());
        assert!(messages("conn/a.rs", "use crate::resp::server::a;")[0].contains("may not use"));
        assert!(messages("dispatch/a.rs", "use crate::resp::Resp;")[0].contains("may not use"));
        assert!(messages("conn/a.rs", "use crate::resp::{server, table};")[0].contains("FOLDER"));
        assert!(messages("stray.rs", "")[0].contains("move it"));
    }
}
