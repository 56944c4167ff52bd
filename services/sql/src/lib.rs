//! SQL on MySQL's protocol.
//!
//! Every node runs the engine, and any node serves any statement. `sql_store` has the transactions,
//! `sql_query` plans and runs queries, and `sql_types` has the values. This crate is the server
//! around them. To follow a statement, start at `execution::execute`.
//!
//! A new statement gets a variant of `syntax::Statement` with its parser in `syntax`, an arm in
//! `execution::dispatch`, and a function in `statements`. One that changes a definition is a variant
//! of `syntax::definition::Definition` instead, with an arm in `ddl::run`. Only the modules named
//! `replication`, `binlog`, `replica_safety` and `forward` use the `replication` crate. Most layers
//! that concern replication have such a module, and the rest of the layer calls that.
//!
//! A module may use only those above it in this table. `cargo xtask tidy` enforces both rules.
//!
//! | module | what it does |
//! | --- | --- |
//! | `settings` | the version, the listener and the names of settings |
//! | `util` | reads the clock |
//! | `text` | quotes names and strings |
//! | `users` | reads the cluster's users as accounts, with hosts and roles |
//! | `access` | checks privileges |
//! | `restore` | says which rows a restore may replace |
//! | `commands` | counts statements by their kind |
//! | `statistics` | counts a node's statements |
//! | `redaction` | keeps passwords out of the process list and the slow statements |
//! | `process` | lists and kills sessions |
//! | `incidents` | lists the cluster's slow statements and deadlocks |
//! | `purge` | asks all nodes to free the space of deleted rows |
//! | `digests` | sums up the cluster's statements by their shape |
//! | `syntax` | parses the statements that are not queries |
//! | `catalog` | stores definitions, and caches them on each node |
//! | `schema` | computes and prints a table's definition, without I/O |
//! | `scratch` | removes the data of temporary tables and abandoned copies |
//! | `results` | receives rows and warnings |
//! | `variables` | defines the system variables, and holds a session's values |
//! | `engine` | holds what a node's sessions share |
//! | `usage` | measures databases and tables for `underpin usage` |
//! | `promotion` | skips ids when a standby is promoted |
//! | `creators` | keeps the privileges that a routine's creator gets |
//! | `session` | holds one client's state, with its transactions and locks |
//! | `topic_tables` | lets statements use topics and consumers' offsets as tables |
//! | `binlog` | records changes for replicas, and computes the variables and functions of GTIDs |
//! | `builtins` | computes the functions and variables that depend on the session |
//! | `views` | plans a view's query to find its columns |
//! | `listing` | builds the results of SHOW and similar statements |
//! | `information_schema` | computes the rows of `information_schema`, `performance_schema` and `sys` |
//! | `environment` | answers what the planner and the executor ask of a session |
//! | `planned` | checks EXPLAIN, and audits changes of rows |
//! | `maintenance` | runs CHECK TABLE and ANALYZE TABLE |
//! | `analyzer` | samples tables for the planner in the background |
//! | `forward` | runs a replica's writes on its source |
//! | `query` | plans and runs queries and changes of rows |
//! | `checksum` | runs CHECKSUM TABLE |
//! | `ddl` | changes definitions, and builds indexes |
//! | `load` | runs LOAD DATA LOCAL |
//! | `statements` | runs the other statements, such as SET, SHOW and GRANT |
//! | `execution` | takes a statement from its text to its result, and runs stored programs |
//! | `scheduler` | runs events |
//! | `wire` | speaks MySQL's protocol |
//! | `http` | serves SQL over HTTP |
//! | `cli` | has `underpin sql` and `underpin import mysql://…` |
//! | `replication` | applies a source's binlog |

mod access;
mod analyzer;
mod binlog;
mod builtins;
mod catalog;
mod checksum;
mod cli;
mod commands;
mod creators;
mod ddl;
mod digests;
mod engine;
mod environment;
mod execution;
mod forward;
mod http;
mod incidents;
mod information_schema;
mod listing;
mod load;
mod maintenance;
mod planned;
mod process;
mod promotion;
mod purge;
mod query;
mod redaction;
mod replication;
mod restore;
mod results;
mod scheduler;
mod schema;
mod scratch;
mod session;
mod settings;
mod statements;
mod statistics;
mod syntax;
#[cfg(test)]
mod tests;
mod text;
mod topic_tables;
mod usage;
mod users;
mod util;
mod variables;
mod views;
mod wire;

pub use crate::cli::extract::saved_binlog;
pub use crate::cli::import::Import;
pub use crate::settings::{SERVES_BACKUP, cache_sizes};

use engine::Engine;
use kit::{Context, Service, Setting, SettingKind, Started, StreamHandler, Tab};
use settings::{ACCOUNT_HOSTS, BINLOG_RETENTION, FENCE_COMMAND, MYSQL};
use sql_store::Store;
use std::sync::Arc;
use std::time::Duration;

/// What this service adds to the binary.
pub const SERVICE: Service = Service {
    name: "sql",
    settings: &[
        Setting {
            key: "query_memory",
            kind: SettingKind::Bytes(1 << 20, 1 << 40),
            default: "268435456",
            dev: None,
            about: &["The memory that one SQL statement may use to sort, join and group rows."],
        },
        Setting {
            key: "row_cache_bytes",
            kind: SettingKind::Bytes(0, 1 << 40),
            default: "",
            dev: Some("67108864"),
            about: &[
                "The size of the cache of rows that queries have read by key. If unset, it is 1/8 of",
                "`storage.memory_bytes`.",
            ],
        },
        Setting {
            key: "range_cache_bytes",
            kind: SettingKind::Bytes(0, 1 << 40),
            default: "",
            dev: Some("67108864"),
            about: &[
                "The size of the cache of index and table ranges that queries have read. If unset, it is",
                "1/16 of `storage.memory_bytes`.",
            ],
        },
        Setting {
            key: BINLOG_RETENTION,
            kind: SettingKind::Number(0, 87_600),
            default: "168",
            dev: None,
            about: &[
                "How long the binlog keeps a transaction for replicas and change-capture tools.",
            ],
        },
        Setting {
            key: FENCE_COMMAND,
            kind: SettingKind::List(|_| Ok(())),
            default: "",
            dev: None,
            about: &[
                "A program and its arguments, which fence the former source after a promotion of the SQL",
                "replica. {host} and {port} stand for that server. Use the same list on every node.",
            ],
        },
        Setting {
            key: ACCOUNT_HOSTS,
            kind: SettingKind::Choice(&["ignore", "enforce"]),
            default: "ignore",
            dev: None,
            about: &[
                "With enforce, an account such as 'app'@'10.%' can use SQL only from its host. An account",
                "that was created under enforce keeps its host on every node. underpin init sets enforce.",
            ],
        },
    ],
    listeners: &[MYSQL],
    actions: access::ACTIONS,
    tab: Some(Tab {
        id: "sql",
        title: "SQL",
        files: &[
            ("sql.js", include_str!("../page/sql.js")),
            ("sql-replication.js", include_str!("../page/sql-replication.js")),
            ("sql.css", include_str!("../page/sql.css")),
        ],
    }),
    openapi: include_str!("openapi.json"),
    commands: &[cli::SQL],
    sections: &[&cli::apply::Databases],
    secrets: ::replication::replica::SECRETS,
    restore: restore::RULES,
    producers: Some(|snapshot| {
        let mut producers = ::replication::changefeed::producers(snapshot)?;
        producers.push(sql_topics::delivery::resumption(snapshot)?);
        Ok(producers)
    }),
    extract: Some(&cli::extract::KIND),
    start,
    ..Service::EMPTY
};

fn start(context: &Context) -> Result<Started, String> {
    let feed_retention = Duration::from_secs(3600 * context.settings().number(BINLOG_RETENTION));
    let range_cache_bytes = context.settings().number("range_cache_bytes") as usize;
    let options = sql_store::Options {
        feed_retention,
        cache_bytes: context.settings().number("row_cache_bytes") as usize,
        range_cache_bytes,
        undo_cache_bytes: (range_cache_bytes / 4).max(16 << 20),
        tail_bytes: (context.resources().usage().budget_bytes / 8).min(64 << 20),
        resources: context.resources().clone(),
        spill_directory: Some(context.directory_path().join("spill")),
        ..Default::default()
    };
    let engine = Engine::start(context, Store::start_with(context, options), ddl::resume);
    sql_query::serve_fragments(&engine.store, context.resources().clone(), MYSQL.name);
    crate::replication::start(&engine);
    scheduler::start(&engine);
    usage::register(&engine);
    promotion::register(&engine);
    let served = Arc::clone(&engine);
    let handler: StreamHandler =
        Arc::new(move |stream, peer| Box::pin(wire::serve(Arc::clone(&served), stream, peer)));
    Ok(Started {
        http: http::routes(Arc::clone(&engine)),
        streams: vec![(MYSQL.name, handler)],
        preambles: vec![(MYSQL.name, Arc::new(wire::TlsPreamble(engine)))],
        ..Started::default()
    })
}
