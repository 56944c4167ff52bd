//! The folders of `crates/node` are layers, and only the last one knows `Node`.

use super::{Problem, Source};

const ROOT: &str = "crates/node/src/";

/// A folder may use only those before it.
const LAYERS: [&str; 8] =
    ["core", "machine", "replica", "cluster", "router", "tasks", "control", "node"];

/// Checks every file below the crate's `src`.
pub fn check(sources: &[Source]) -> Vec<Problem> {
    let mut problems = Vec::new();
    for source in sources.iter().filter(|source| source.is_rust()) {
        let Some(path) = source.path.strip_prefix(ROOT).filter(|path| *path != "lib.rs") else {
            continue;
        };
        let folder = path.split('/').next().unwrap_or_default();
        let Some(layer) = LAYERS.iter().position(|layer| *layer == folder) else {
            let message = format!("move it into one of the folders {}", LAYERS.join(", "));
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
    let folder = LAYERS[layer];
    let mut words = code.split(|c: char| !c.is_alphanumeric() && c != '_' && c != ':');
    if folder != "node" && words.any(|word| word == "Node" || word == "crate::Node") {
        return Some("only `node/` may know `Node`; give this part a context instead".into());
    }
    if code.contains("crate::{") || code.contains("super::super") {
        return Some("write `crate::FOLDER::…`, so that the folder can be checked".into());
    }
    let later = LAYERS[layer + 1..].iter().find(|it| code.contains(&format!("crate::{it}")))?;
    Some(format!("`{folder}/` may not use `{later}/`; return a value and let `node/` pass it on"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn messages(path: &str, text: &str) -> Vec<String> {
        let source = Source::new(&format!("{ROOT}{path}"), text);
        check(&[source]).into_iter().map(|problem| problem.message).collect()
    }

    #[test]
    fn a_part_uses_only_earlier_folders_and_never_the_node() {
        assert!(messages("tasks/a.rs", "use crate::router::Router; // Node\nNodeId").is_empty());
        assert!(messages("node/a.rs", "use crate::tasks::Tasks;\nimpl Node {}").is_empty());
        assert!(messages("router/a.rs", "use crate::tasks::Tasks;")[0].contains("may not use"));
        assert!(messages("tasks/a.rs", "impl Node {}")[0].contains("only `node/`"));
        assert!(messages("core/a.rs", "use crate::{tasks, core};")[0].contains("FOLDER"));
        assert!(messages("stray.rs", "")[0].contains("move it"));
    }
}
