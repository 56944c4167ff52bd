//! Tests on nodes in memory. What MySQL answers is checked with real clients, in `e2e/sql`.

mod binlog;
mod builds;
mod calls;
mod changefeeds;
mod constraints;
mod definers;
mod fuzz;
mod ids;
mod logins;
mod lost_locks;
mod orphans;
mod planning;
mod rebuilds;
mod replica_control;
mod savepoints;
mod staleness;
mod statement_events;
mod templates;
mod views;
mod waits;
mod xa;

use kit::testing::Cluster;
use sql_engine::engine::Engine;
use sql_engine::execution;
use sql_engine::results::Collected;
use sql_engine::session::Session;
use sql_engine::syntax::script::Script;
use sql_store::Store;
use sql_types::Result;
use std::sync::Arc;

fn engine(cluster: &Cluster, node: u64) -> Arc<Engine> {
    let context = cluster.context(&crate::SERVICE, node);
    Engine::start(&context, Store::start(&context), &sql_admin::Admin)
}

/// A session in the database `d`.
async fn session(engine: &Arc<Engine>) -> Session {
    let mut session = plain_session(engine).await;
    session.keep_templates();
    session
}

/// The same without templates.
async fn plain_session(engine: &Arc<Engine>) -> Session {
    let mut session = Session::internal(Arc::clone(engine)).await.unwrap();
    run(&mut session, "CREATE DATABASE IF NOT EXISTS d; USE d").await.unwrap();
    session
}

/// Runs statements, and returns the rows of the last as lines.
async fn run(session: &mut Session, text: &str) -> Result<String> {
    let (mut script, mut result) = (Script::new(text.as_bytes(), true), Collected::default());
    while let Some(statement) = script.next(session.variables.mode) {
        result = Collected::default();
        execution::collect(session, statement, &mut result).await?;
    }
    let line = |row: Vec<Option<String>>| {
        row.into_iter().map(|cell| cell.unwrap_or("NULL".into())).collect::<Vec<_>>().join(" ")
    };
    Ok(result.texts().into_iter().map(line).collect::<Vec<_>>().join("\n"))
}
