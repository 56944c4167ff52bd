//! What every SQL statement passes through: MySQL's protocol, sessions and the catalog.
//!
//! Every node runs the engine, and any node serves any statement. `sql_store` has the transactions,
//! `sql_query` plans and runs queries, and `sql_types` has the values. This crate is the server
//! around them. To follow a statement, start at `execution::execute`.
//!
//! Schema changes, SHOW and accounts are in `sql_ddl` and `sql_admin`, which the engine knows only as
//! an [`Administration`]. Those crates run statements of their own through `execution` and `query`.
//! The public functions there return boxed futures, because every crate that awaits an `async fn`
//! compiles its own copy of it, and of all that it awaits.
//!
//! A new statement gets a variant of `syntax::Statement` with its parser in `syntax`, an arm in
//! `execution::dispatch`, and a function in `statements` or in `sql_admin`. One that changes a
//! definition is a variant of `syntax::definition::Definition` instead, with an arm in `sql_ddl`.
//! Only the modules named `replication`, `binlog` and `forward` use the `sql-replication` crate.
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
//! | `attributes` | holds what a client says about itself |
//! | `process` | lists and kills sessions |
//! | `incidents` | lists the cluster's slow statements and deadlocks |
//! | `purge` | asks all nodes to free the space of deleted rows |
//! | `digests` | sums up the cluster's statements by their shape |
//! | `syntax` | parses the statements that are not queries |
//! | `catalog` | stores definitions, and caches them on each node |
//! | `index_use` | notes which indexes the cluster's statements have read |
//! | `schema` | has the system tables, and reads the expressions in definitions |
//! | `scratch` | removes the data of temporary tables and abandoned copies |
//! | `results` | receives rows and warnings |
//! | `variables` | defines the system variables, and holds a session's values |
//! | `engine` | holds what a node's sessions share |
//! | `session` | holds one client's state, with its transactions and locks |
//! | `topic_tables` | lets statements use topics and consumers' offsets as tables |
//! | `binlog` | records changes for replicas, and computes the variables and functions of GTIDs |
//! | `builtins` | computes the functions and variables that depend on the session |
//! | `listing` | builds the results of SHOW and similar statements |
//! | `environment` | answers what the planner and the executor ask of a session |
//! | `planned` | checks EXPLAIN, and audits changes of rows |
//! | `forward` | runs a replica's writes on its source |
//! | `query` | plans and runs queries and changes of rows |
//! | `checksum` | runs CHECKSUM TABLE |
//! | `load` | runs LOAD DATA LOCAL |
//! | `statements` | runs SET, LOCK TABLES and XA |
//! | `execution` | takes a statement from its text to its result, and runs stored programs |
//! | `wire` | speaks MySQL's protocol |
//! | `http` | serves SQL over HTTP |

#[expect(missing_docs, reason = "each permission carries its description")]
pub mod access;
pub mod attributes;
pub mod binlog;
pub mod builtins;
pub mod catalog;
mod checksum;
mod commands;
pub mod digests;
pub mod engine;
mod environment;
pub mod execution;
mod forward;
pub mod http;
mod incidents;
pub mod index_use;
pub mod listing;
mod load;
mod planned;
pub mod process;
pub mod purge;
pub mod query;
pub mod redaction;
pub mod restore;
pub mod results;
pub mod schema;
pub mod scratch;
pub mod session;
pub mod settings;
pub mod statements;
mod statistics;
#[expect(missing_docs, reason = "the trees are named after the clauses of MySQL's grammar")]
pub mod syntax;
pub mod text;
pub mod topic_tables;
#[expect(missing_docs, reason = "the module's header lists the rules")]
pub mod users;
pub mod util;
pub mod variables;
pub mod wire;

use futures_util::future::BoxFuture;
use results::{Done, ResultSink};
use sql_types::{Context, Result, Value};
use std::sync::Arc;

/// The statements and the background work that no query waits for.
pub trait Administration: Sync {
    /// Runs a schema change, SHOW, or a statement about accounts, replication or table maintenance.
    fn run<'a>(
        &self,
        session: &'a mut session::Session,
        cx: &'a mut Context,
        statement: &'a syntax::Statement,
        text: &'a [u8],
        sink: &'a mut dyn ResultSink,
    ) -> BoxFuture<'a, Result<Done>>;

    /// The rows of a system table. `equal` names columns that the query compares with constants.
    fn system_rows<'a>(
        &self,
        session: &'a mut session::Session,
        table: &'a sql_query::schema::Table,
        equal: &'a [(usize, Value)],
    ) -> BoxFuture<'a, Result<Vec<Vec<Value>>>>;

    /// Starts the work that a catalog asks for. It is called when a node first sees its version.
    fn resume(&self, engine: &Arc<engine::Engine>, catalog: &catalog::Catalog);

    /// Starts the task that samples the tables whose statistics are due.
    fn analyze(&self, engine: &Arc<engine::Engine>);
}
