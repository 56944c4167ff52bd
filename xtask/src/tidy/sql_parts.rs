//! The modules of `services/sql` are layers.

use super::{Problem, Source};

const ROOT: &str = "services/sql/src/";

/// A module may use only those before it. `lib.rs` joins them all.
const LAYERS: [&str; 34] = [
    "settings",
    "util",
    "text",
    "access",
    "restore",
    "statistics",
    "process",
    "syntax",
    "catalog",
    "schema",
    "scratch",
    "results",
    "variables",
    "engine",
    "session",
    "binlog",
    "builtins",
    "views",
    "listing",
    "information_schema",
    "environment",
    "maintenance",
    "analyzer",
    "forward",
    "query",
    "ddl",
    "load",
    "statements",
    "execution",
    "wire",
    "http",
    "cli",
    "replication",
    "tests",
];

/// Checks every file below the crate's `src`.
pub fn check(sources: &[Source]) -> Vec<Problem> {
    let mut problems = Vec::new();
    for source in sources.iter().filter(|source| source.is_rust()) {
        let Some(path) = source.path.strip_prefix(ROOT).filter(|path| *path != "lib.rs") else {
            continue;
        };
        let module = path.split(['/', '.']).next().unwrap_or_default();
        let Some(layer) = LAYERS.iter().position(|layer| *layer == module) else {
            let message =
                "add its module to the layers in sql_parts.rs, and to the table in lib.rs";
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
    if code.contains("super::super") || code.trim_end().ends_with("crate::{") {
        return Some("write `crate::MODULE` on one line, so that the module can be checked".into());
    }
    let mut used = code.split("crate::").skip(1).flat_map(modules);
    let later = used.find(|module| LAYERS[layer + 1..].contains(module))?;
    Some(format!("`{}` may not use `{later}`; return a value to the caller", LAYERS[layer]))
}

/// The modules that follow `crate::`: one, or a list in braces.
fn modules(path: &str) -> impl Iterator<Item = &str> {
    let count = if path.starts_with('{') { usize::MAX } else { 1 };
    let paths = path.trim_start_matches('{').split(',').take(count);
    paths.filter_map(|path| path.trim().split(|c: char| !c.is_alphanumeric() && c != '_').next())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn messages(path: &str, text: &str) -> Vec<String> {
        let source = Source::new(&format!("{ROOT}{path}"), text);
        check(&[source]).into_iter().map(|problem| problem.message).collect()
    }

    #[test]
    fn a_module_uses_only_earlier_ones() {
        assert!(messages("query.rs", "use crate::{access, forward};").is_empty());
        assert!(messages("session/a.rs", "use crate::syntax::{load, replication};").is_empty());
        assert!(messages("engine/a.rs", "use crate::ddl::build;")[0].contains("may not use"));
        assert!(messages("query.rs", "use crate::{access, ddl};")[0].contains("may not use"));
        assert!(messages("stray.rs", "")[0].contains("add its module"));
    }
}
