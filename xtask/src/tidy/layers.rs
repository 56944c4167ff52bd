//! The modules of some folders are layers: each may use only those before it. And some names are
//! confined to a few modules.

use super::{Problem, Source};

/// A folder whose modules are layers.
struct Layered<'a> {
    root: &'static str,
    /// How the folder's files name it, up to a module's name.
    prefix: &'static str,
    /// Lowest first. The folder's own `lib.rs` or `mod.rs` joins them all.
    layers: &'a [&'a str],
}

/// The layers are in the first column of the table at the top of the folder's own file.
const AS_DOCUMENTED: &[&str] = &[];

/// A crate's folder, a name, and the words of which a file's path must have one to use that name.
const CONFINED: &[(&str, &str, &[&str])] = &[
    ("crates/core/node/src/", "Node", &["node/"]),
    ("services/sql/sql-engine/src/", "sql_replication::", &["replication", "binlog", "forward"]),
    ("services/sql/sql-ddl/src/", "sql_replication::", &["replica_safety"]),
    ("services/sql/sql-admin/src/", "sql_replication::", &["replication"]),
    ("services/sql/sql-cli/src/", "sql_replication::", &["binlog"]),
];

const FOLDERS: &[Layered] = &[
    Layered {
        root: "crates/core/node/src/",
        prefix: "crate::",
        layers: &["core", "machine", "replica", "cluster", "router", "tasks", "control", "node"],
    },
    Layered {
        root: "crates/core/state/src/",
        prefix: "crate::",
        layers: &[
            "progress",
            "id_map",
            "changes",
            "hash",
            "keyspace",
            "users",
            "executor",
            "redis",
            "kv",
            "leaderless",
            "two_phase",
            "id",
            "meta",
            "tree",
            "log",
            "machine",
        ],
    },
    Layered {
        root: "crates/core/gateway/src/resp/",
        prefix: "crate::resp::",
        layers: &[
            "surroundings",
            "options",
            "table",
            "reply",
            "conn",
            "server",
            "commands",
            "dispatch",
        ],
    },
    Layered {
        root: "crates/core/node/src/replica/",
        prefix: "crate::replica::",
        layers: &[
            "timed",
            "byte_queue",
            "catch_up",
            "member",
            "eviction",
            "sweeper",
            "scan",
            "history",
            "listings",
            "fetches",
            "rows",
            "data",
            "waiters",
            "context",
            "kv",
            "multipart",
            "bodies",
            "write",
            "apply",
            "cold_reads",
            "read_order",
            "inquiry",
            "read",
            "instance",
            "status",
            "pacing",
            "set",
            "rotation",
            "wal_batches",
            "flush",
            "disk_space",
            "segments",
            "snapshot",
            "store",
            "open",
        ],
    },
    Layered { root: "services/sql/sql-store/src/", prefix: "crate::", layers: AS_DOCUMENTED },
    Layered {
        root: "services/sql/sql-store/src/manager/",
        prefix: "crate::manager::",
        layers: AS_DOCUMENTED,
    },
    Layered {
        root: "services/sql/sql-store/src/manager/core/",
        prefix: "crate::manager::core::",
        layers: AS_DOCUMENTED,
    },
    Layered {
        root: "services/sql/sql-replication/src/",
        prefix: "crate::",
        layers: &["gtid", "binlog", "identity", "elected_task", "source", "changefeed", "replica"],
    },
    Layered {
        root: "services/sql/sql-replication/src/replica/",
        prefix: "crate::replica::",
        layers: AS_DOCUMENTED,
    },
    Layered {
        root: "services/sql/sql-query/src/",
        prefix: "crate::",
        layers: &[
            "stack",
            "errors",
            "syntax",
            "schema",
            "values",
            "revision",
            "fulltext",
            "layout",
            "topics",
            "settings",
            "programs",
            "session",
            "ir",
            "indexed",
            "narrow",
            "plan",
            "bind",
            "exec",
            "statistics",
            "write",
            "dml",
            "orphans",
            "statement",
            "partition",
        ],
    },
    Layered { root: "services/sql/sql-engine/src/", prefix: "crate::", layers: AS_DOCUMENTED },
];

/// Checks every file below these folders, except for its tests.
pub fn check(sources: &[Source]) -> Vec<Problem> {
    let mut problems = Vec::new();
    for source in sources.iter().filter(|source| source.is_rust()) {
        for folder in FOLDERS {
            let path = source.path.strip_prefix(folder.root);
            if let Some(path) = path.filter(|path| !["lib.rs", "mod.rs"].contains(path)) {
                let documented = folder.documented(sources);
                let layers = if folder.layers.is_empty() { &documented[..] } else { folder.layers };
                Layered { layers, ..*folder }.check(source, path, &mut problems);
            }
        }
        for (root, name, words) in CONFINED {
            let Some(path) = source.path.strip_prefix(root) else { continue };
            if !words.iter().chain(&["lib.rs", "tests"]).any(|word| path.contains(word)) {
                let message = format!("only {} may use `{name}`", words.join(", "));
                let lines = code_lines(source).filter(|(_, code)| has_name(code, name));
                problems.extend(lines.map(|it| Problem::in_line(&source.path, it.0, &message)));
            }
        }
    }
    problems
}

impl Layered<'_> {
    fn documented<'a>(&self, sources: &'a [Source]) -> Vec<&'a str> {
        let is_own =
            |it: &&Source| matches!(it.path.strip_prefix(self.root), Some("lib.rs" | "mod.rs"));
        let lines = sources.iter().filter(is_own).flat_map(|it| it.text.lines());
        let cells = lines.filter_map(|line| line.strip_prefix("//! | ")?.split('|').next());
        cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)).collect()
    }

    fn check(&self, source: &Source, path: &str, problems: &mut Vec<Problem>) {
        let module = path.split(['/', '.']).next().unwrap_or_default();
        let Some(layer) = self.layers.iter().position(|layer| *layer == module) else {
            let message =
                "move it into a layer, or list its module where xtask/src/tidy/layers.rs says";
            return problems.push(Problem::in_file(&source.path, message));
        };
        // In a layer's topmost file, `super` is the folder itself.
        let is_top = path == format!("{module}.rs") || path == format!("{module}/mod.rs");
        for (number, code) in code_lines(source) {
            if let Some(message) = self.violation(layer, is_top, code) {
                problems.push(Problem::in_line(&source.path, number, message));
            }
        }
    }

    fn violation(&self, layer: usize, is_top: bool, code: &str) -> Option<String> {
        let prefix = self.prefix;
        if code.contains("super::super") || code.trim_end().ends_with(&format!("{prefix}{{")) {
            return Some(format!(
                "write `{prefix}MODULE` on one line, so that the module can be checked"
            ));
        }
        let relative = code.split("super::").skip(1).filter(|_| is_top);
        let mut used = code.split(prefix).skip(1).chain(relative).flat_map(modules);
        let later = used.find(|module| self.layers[layer + 1..].contains(module))?;
        Some(format!(
            "`{}` may not use `{later}`; return a value to the caller",
            self.layers[layer]
        ))
    }
}

/// The numbered lines before a file's tests, without comments.
fn code_lines(source: &Source) -> impl Iterator<Item = (usize, &str)> {
    let lines = source.text.lines().take_while(|line| !["mod tests {", "#[test]"].contains(line));
    (1..).zip(lines.map(|line| line.split("//").next().unwrap_or_default()))
}

/// Whether a line has a type of the crate's root, or a path into another crate.
fn has_name(code: &str, name: &str) -> bool {
    let mut paths = code.split(|c: char| !c.is_alphanumeric() && c != '_' && c != ':');
    paths.any(|path| match name.ends_with("::") {
        true => path.trim_start_matches("::").starts_with(name),
        false => path.trim_start_matches("crate::") == name,
    })
}

/// The modules at the start of a path: one, or a list in braces.
fn modules(path: &str) -> impl Iterator<Item = &str> {
    let count = if path.starts_with('{') { usize::MAX } else { 1 };
    let paths = path.trim_start_matches('{').split(',').take(count);
    paths.filter_map(|path| path.trim().split(|c: char| !c.is_alphanumeric() && c != '_').next())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn messages(path: &str, text: &str) -> Vec<String> {
        let table =
            "//! | `access`, `syntax` | |\n//! | `session`, `forward`, `query`, `execution` | |";
        let sources =
            [Source::new(path, text), Source::new("services/sql/sql-engine/src/lib.rs", table)];
        check(&sources).into_iter().map(|problem| problem.message).collect()
    }

    #[test]
    fn a_module_uses_only_earlier_ones() {
        let is_refused = |path, text| messages(path, text)[0].contains("may not use");
        assert!(
            messages("services/sql/sql-engine/src/query.rs", "use crate::{access, forward};")
                .is_empty()
        );
        assert!(
            messages(
                "services/sql/sql-engine/src/session/a.rs",
                "use crate::syntax::{load, replication};"
            )
            .is_empty()
        );
        assert!(is_refused(
            "services/sql/sql-engine/src/query.rs",
            "use crate::{access, execution};"
        ));
        assert!(is_refused("crates/core/state/src/executor/a.rs", "use crate::redis::Call;"));
        assert!(is_refused(
            "crates/core/gateway/src/resp/conn/a.rs",
            "use crate::resp::server::a;"
        ));
        assert!(is_refused(
            "crates/core/node/src/replica/write/mod.rs",
            "use super::read::Reader;"
        ));
        assert!(is_refused("crates/core/node/src/router/a.rs", "use crate::tasks::Tasks;"));
        assert!(messages("crates/core/state/src/stray.rs", "")[0].contains("move it"));
    }

    #[test]
    fn a_confined_name_stays_in_its_modules() {
        for (path, text, count) in [
            ("crates/core/node/src/tasks/a.rs", "impl Node {}", 1),
            ("crates/core/node/src/tasks/a.rs", "NodeId // Node", 0),
            ("crates/core/node/src/node/a.rs", "impl Node {}", 0),
            ("services/sql/sql-ddl/src/a.rs", "use sql_replication::{Query, row_key};", 1),
            ("services/sql/sql-ddl/src/a.rs", "::sql_replication::row_key(table)", 1),
            ("services/sql/sql-ddl/src/replica_safety/a.rs", "sql_replication::row_key(table)", 0),
        ] {
            assert_eq!(messages(path, text).len(), count, "{path}: {text}");
        }
    }

    #[test]
    fn tests_and_the_folders_own_file_may_use_everything() {
        assert!(
            messages("crates/core/state/src/users/a.rs", "mod tests {\nuse crate::redis;")
                .is_empty()
        );
        assert!(
            messages("crates/core/gateway/src/resp/mod.rs", "use crate::resp::dispatch;")
                .is_empty()
        );
    }
}
