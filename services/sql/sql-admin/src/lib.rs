//! SQL's administration: the statements and the background work that no query waits for.
//!
//! The engine calls it through [`Admin`]. Only the module `replication` uses the crate of that name.
//!
//! | module | what it does |
//! | --- | --- |
//! | `information_schema` | computes the rows of `information_schema`, `performance_schema` and `sys` |
//! | `show`, `show_programs` | run SHOW and DESCRIBE |
//! | `accounts` | runs GRANT and REVOKE, and has what the statements about accounts share |
//! | `users`, `roles` | run CREATE USER, SET ROLE and their relatives |
//! | `show_accounts` | runs SHOW GRANTS and SHOW CREATE USER |
//! | `replication` | runs START REPLICA, PROMOTE REPLICA, CREATE CHANGEFEED and the steps of a move, and limits the binlog |
//! | `creators` | keeps the privileges that a routine's creator gets |
//! | `maintenance` | runs CHECK TABLE and ANALYZE TABLE |
//! | `analyzer` | samples tables for the planner in the background |
//! | `scheduler` | runs events |
//! | `usage` | measures databases and tables for `underpin usage` |
//! | `reopening` | skips ids after a restore or a promotion |

mod accounts;
mod analyzer;
mod creators;
mod information_schema;
mod maintenance;
mod reopening;
pub mod replication;
mod roles;
mod scheduler;
mod show;
mod show_accounts;
mod show_programs;
mod usage;
mod users;

pub use analyzer::LOCK as ANALYZER_LOCK;

use futures_util::future::BoxFuture;
use information_schema::digests;
use sql_engine::Administration;
use sql_engine::catalog::Catalog;
use sql_engine::engine::Engine;
use sql_engine::results::{Done, ResultSink};
use sql_engine::session::Session;
use sql_engine::syntax::Statement;
use sql_engine::syntax::definition::Definition;
use sql_query::Outcome;
use sql_query::schema::Table;
use sql_types::{Context, Error, Result, Value};
use std::sync::Arc;

/// Starts the scheduler of events and the keeper of the binlog, and registers SQL for `underpin usage`
/// and for restores and promotions.
pub fn start(engine: &Arc<Engine>) {
    scheduler::start(engine);
    usage::register(engine);
    reopening::register(engine);
    replication::binlog::start(engine);
}

/// The engine's [`Administration`].
pub struct Admin;

impl Administration for Admin {
    fn run<'a>(
        &self,
        session: &'a mut Session,
        cx: &'a mut Context,
        statement: &'a Statement,
        text: &'a [u8],
        sink: &'a mut dyn ResultSink,
    ) -> BoxFuture<'a, Result<Done>> {
        Box::pin(async move {
            match statement {
                Statement::Definition(Definition::Truncate(name))
                    if digests::is_named(session, name) =>
                {
                    digests::truncate(session, cx).await?;
                }
                Statement::Definition(definition) => {
                    let mut outcome = sql_ddl::execute(session, cx, definition, text).await?;
                    session.diagnostics.count(&mut outcome);
                    if let Definition::Program(change) = definition {
                        accounts::forget_dropped(session, cx, change).await?;
                    }
                    return Ok(Done::Ok(outcome));
                }
                Statement::Show(statement) => return show::run(session, cx, statement, sink).await,
                Statement::Transfer(step) => {
                    return self::replication::transfer::run(session, cx, step, sink).await;
                }
                Statement::Maintain(kind, names) => {
                    return maintenance::run(session, cx, kind, names, sink).await;
                }
                Statement::Replication(command) => {
                    return self::replication::run(session, cx, command, sink).await;
                }
                Statement::Account(account) => {
                    session.transactions.commit().await?;
                    accounts::execute(session, cx, account).await?;
                }
                Statement::SetRole(chosen) => roles::activate(session, cx, chosen)?,
                _ => return Err(Error::internal("the engine runs this kind of statement itself")),
            }
            Ok(Done::Ok(Outcome::default()))
        })
    }

    fn system_rows<'a>(
        &self,
        session: &'a mut Session,
        table: &'a Table,
        equal: &'a [(usize, Value)],
    ) -> BoxFuture<'a, Result<Vec<Vec<Value>>>> {
        Box::pin(async move {
            if table.name.name == sql_engine::digests::TABLE {
                return digests::rows(session).await;
            } else if table.name.name == sql_engine::index_use::VIEW {
                return information_schema::unused_indexes::rows(session).await;
            } else if table.name.name.ends_with("_variables") {
                sql_engine::binlog::gtids::load(session).await?;
            }
            information_schema::rows(session, table, equal).await
        })
    }

    fn resume(&self, engine: &Arc<Engine>, catalog: &Catalog) {
        sql_ddl::resume(engine, catalog);
    }

    fn analyze(&self, engine: &Arc<Engine>) {
        analyzer::start(engine);
    }
}
