//! Which crate may use which.
//!
//! A crate uses only crates above it, and fewer than that: `algorithms`, `storage` and `wire` never
//! see each other, nor do `gateway` and `runtime`; `sim` sees neither `runtime`, `web` nor `client`.
//! Every allowed arrow is listed here; a test that needs another one is a reason to talk.

use super::{Problem, Source, manifest};

/// Each crate with all that it may use, top down.
pub const ALLOWED: &[(&str, &[&str])] = &[
    ("base", &[]),
    ("algorithms", &["base"]),
    ("topic-log", &["base"]),
    ("volume", &[]),
    ("storage", &["base", "topic-log", "volume"]),
    ("wire", &["base"]),
    ("handle", &["base", "topic-log"]),
    ("resp-client", &["base", "wire", "handle"]),
    // A layer knows the async RESP client and nothing else. The tests of each world run this one.
    ("layer", &["resp-client"]),
    ("lua", &["base"]),
    ("state", &["base", "topic-log", "algorithms", "lua"]),
    ("api", &["base", "topic-log", "algorithms", "state"]),
    ("adapter", &["base", "handle", "state", "api"]),
    ("resources", &[]),
    ("kit", &["base", "handle", "resp-client", "resources"]),
    ("node", &["base", "topic-log", "algorithms", "storage", "wire", "state", "api"]),
    ("gateway", &["base", "wire", "state", "api", "node"]),
    (
        "runtime",
        &["resources", "base", "storage", "wire", "handle", "resp-client", "state", "api", "node"],
    ),
    ("web", &["base", "wire", "state", "api", "node", "runtime", "kit"]),
    ("client", &["base", "algorithms", "wire", "handle", "resp-client"]),
    ("cmdline", &["base", "client", "kit"]),
    (
        "host",
        &[
            "base",
            "wire",
            "state",
            "api",
            "node",
            "gateway",
            "runtime",
            "web",
            "cmdline",
            "handle",
            "resp-client",
            "adapter",
            "resources",
            "kit",
        ],
    ),
    ("data-tools", &["base", "wire", "algorithms", "state", "client", "kit", "cmdline"]),
    ("lock", &["base", "client"]),
    ("participant", &["base", "client"]),
    ("coordinator", &["base", "handle", "kit", "sim"]),
    ("monitor", &["handle", "kit"]),
    ("loadgen", &["client", "kit", "files-client"]),
    ("outbox", &["base", "client", "kit", "participant"]),
    ("thrift", &[]),
    ("rpc", &["base", "wire", "handle", "resp-client", "kit", "thrift"]),
    ("schemas", &["base", "handle", "kit", "thrift", "sim"]),
    ("sql-store", &["base", "handle", "kit", "sim"]),
    ("topics", &["base", "handle", "kit", "schemas", "sql-store", "sim"]),
    ("kafka", &["base", "handle", "kit", "topics", "sim"]),
    ("rocketmq", &["base", "handle", "kit", "rpc", "topics", "sim"]),
    ("chunks", &["base", "volume", "handle", "resources", "sim"]),
    ("files", &["base", "handle", "kit", "chunks", "topics", "sim"]),
    ("files-client", &["base", "kit"]),
    ("jobs", &["base", "handle", "kit", "files-client", "sim"]),
    ("sql-types", &["base", "resources"]),
    ("sql-query", &["resources", "kit", "sql-types", "sql-store"]),
    (
        "sql-topics",
        &[
            "base",
            "handle",
            "kit",
            "schemas",
            "sql-types",
            "sql-store",
            "sql-query",
            "topics",
            "sim",
        ],
    ),
    (
        "sql-engine",
        &[
            "base",
            "handle",
            "kit",
            "sql-replication",
            "sql-types",
            "sql-store",
            "sql-query",
            "sql-topics",
            "topics",
        ],
    ),
    (
        "sql-ddl",
        &[
            "base",
            "handle",
            "kit",
            "sql-replication",
            "sql-types",
            "sql-store",
            "sql-query",
            "sql-engine",
        ],
    ),
    (
        "sql-admin",
        &[
            "handle",
            "kit",
            "sql-replication",
            "sql-types",
            "sql-store",
            "sql-query",
            "sql-engine",
            "sql-ddl",
            "topics",
        ],
    ),
    (
        "sql-cli",
        &["kit", "sql-replication", "sql-types", "sql-store", "sql-query", "sql-engine", "sql-ddl"],
    ),
    (
        "sql",
        &[
            "base",
            "handle",
            "kit",
            "sql-replication",
            "sql-types",
            "sql-store",
            "sql-query",
            "sql-topics",
            "sql-engine",
            "sql-ddl",
            "sql-admin",
            "sql-cli",
            "topics",
            "sim",
        ],
    ),
    (
        "sql-replication",
        &["base", "handle", "kit", "sql-types", "sql-store", "sql-query", "topics", "sim"],
    ),
    ("balance", &["base", "algorithms", "client", "kit", "cmdline"]),
    ("lab", &["base", "algorithms", "kit"]),
    (
        "sim",
        &[
            "base",
            "algorithms",
            "storage",
            "wire",
            "state",
            "api",
            "node",
            "gateway",
            "handle",
            "resp-client",
            "adapter",
            "layer",
        ],
    ),
    (
        "underpin",
        &[
            "base",
            "storage",
            "state",
            "api",
            "node",
            "gateway",
            "runtime",
            "client",
            "cmdline",
            "host",
            "data-tools",
            "sim",
            "balance",
            "layer",
            "resources",
            "kit",
            "lab",
            "rpc",
            "coordinator",
            "outbox",
            "monitor",
            "loadgen",
            "schemas",
            "topics",
            "kafka",
            "rocketmq",
            "files",
            "files-client",
            "jobs",
            "sql",
        ],
    ),
    // The example of docs/writing-a-service.md.
    ("seats", &["kit", "sim"]),
    // Bodies that feed bytes to every parser.
    (
        "fuzz",
        &["base", "storage", "wire", "state", "api", "node", "gateway", "sql-types", "sql-query"],
    ),
    // The same under libFuzzer; a workspace of its own.
    ("fuzz-targets", &["fuzz"]),
    // Beside the shipped crates: it explores two cores.
    ("models", &["base", "algorithms"]),
    // A workspace of its own: it feeds one core beside raft-rs.
    ("opponent", &["base", "algorithms"]),
    // Real tables for a few of the simulator's worlds come from here, since they are files.
    ("campaign", &["base", "storage", "sim"]),
    // The hot paths in one thread, to be counted.
    ("counts", &["base", "storage", "api", "node", "gateway", "handle", "adapter", "kit", "sql"]),
    // It says the same to a cluster and to a ZooKeeper.
    ("tree", &["base", "wire", "e2e"]),
    // Outside: they see processes and clients, not crates.
    ("xtask", &[]),
    ("zoo", &["base", "sim"]),
    // The SDK is one of the clients, and locks are clients of every server there is. What transactions saw
    // is judged by the simulator's checker.
    ("e2e", &["participant", "client", "lock", "sim", "layer"]),
    // The harness that starts and stops clusters is e2e's; how fast the SDK makes ids and locks is asked
    // here.
    ("bench", &["client", "lock", "schemas", "e2e"]),
    // It sees processes, with the simulator's clients and checkers.
    ("chaos", &["base", "wire", "sim", "e2e"]),
];

/// Checks every manifest.
pub fn check(manifests: &[&Source]) -> Vec<Problem> {
    let mut problems = Vec::new();
    for source in manifests {
        let manifest = manifest::parse(&source.text);
        let Some(package) = &manifest.package else { continue };
        let name = room(package);
        if !manifest.workspace_lints && !manifest.workspace_root {
            problems.push(Problem::in_file(
                &source.path,
                "takes no part in the workspace's lints; add [lints] workspace = true",
            ));
        }
        let Some((_, allowed)) = ALLOWED.iter().find(|(room, _)| *room == name) else {
            problems.push(Problem::in_file(
                &source.path,
                format!("{package} has no place in the order of crates; give it one in arrows.rs"),
            ));
            continue;
        };
        for (dependency, line) in &manifest.dependencies {
            let target = room(dependency);
            if is_room(target) && !allowed.contains(&target) {
                problems.push(Problem::in_line(
                    &source.path,
                    *line,
                    format!("{name} must not know {target}; it may use: {}", allowed.join(", ")),
                ));
            }
        }
    }
    problems
}

/// `underpin-wire` and `wire` are the same room.
fn room(name: &str) -> &str {
    name.strip_prefix("underpin-").unwrap_or(name)
}

/// Whether a dependency of that name is a crate of ours.
pub fn is_room(name: &str) -> bool {
    ALLOWED.iter().any(|(known, _)| *known == room(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn manifest(name: &str, dependencies: &str) -> Source {
        let text = format!(
            "[package]\nname = \"{name}\"\n[lints]\nworkspace = true\n[dependencies]\n{dependencies}"
        );
        Source::new("crates/x/Cargo.toml", &text)
    }

    #[test]
    fn an_arrow_upwards_is_a_problem() {
        let found = check(&[&manifest("underpin-wire", "state.workspace = true\n")]);
        assert_eq!(found.len(), 1);
        assert_eq!(
            found[0].to_string(),
            "crates/x/Cargo.toml:6: wire must not know state; it may use: base"
        );
    }

    #[test]
    fn neighbours_do_not_see_each_other_even_in_tests() {
        for (name, dependency) in [
            ("underpin-algorithms", "storage"),
            ("underpin-storage", "wire"),
            ("underpin-wire", "algorithms"),
            ("underpin-gateway", "runtime"),
            ("underpin-runtime", "gateway"),
            ("underpin-sim", "runtime"),
            ("underpin-sim", "web"),
            ("underpin-sim", "client"),
            ("underpin-sim", "underpin"),
            ("underpin-e2e", "node"),
        ] {
            let source = manifest(name, &format!("[dev-dependencies]\n{dependency} = \"1\"\n"));
            assert_eq!(check(&[&source]).len(), 1, "{name} -> {dependency}");
        }
    }

    #[test]
    fn the_other_spelling_does_not_help() {
        let source = manifest("underpin-wire", "underpin-node = { path = \"../node\" }\n");
        assert_eq!(check(&[&source]).len(), 1);
    }

    #[test]
    fn a_crate_without_a_place_is_a_problem() {
        let found = check(&[&manifest("underpin-helpers", "")]);
        assert!(found[0].message.contains("no place in the order"), "{found:?}");
    }

    #[test]
    fn a_crate_without_the_lints_is_a_problem() {
        let source = Source::new("crates/x/Cargo.toml", "[package]\nname = \"underpin-wire\"\n");
        assert!(check(&[&source])[0].message.contains("lints"));
    }

    #[test]
    fn a_workspace_of_its_own_has_no_lints_to_take_over() {
        let text = "[package]\nname = \"underpin-fuzz-targets\"\n[workspace]\n";
        assert_eq!(check(&[&Source::new("fuzz/Cargo.toml", text)]), []);
    }

    #[test]
    fn allowed_arrows_pass() {
        let source =
            manifest("underpin-node", "base.workspace = true\nprotocols.workspace = true\n");
        assert_eq!(check(&[&source]), []);
    }
}
