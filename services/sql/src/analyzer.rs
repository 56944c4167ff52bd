//! Collects the planner's statistics in the background.
//!
//! Each node counts the rows that its own sessions write. A table is analyzed when that count
//! reaches half its known size, so all analyses of a growing table together read it about three
//! times. After each one the node rests, which bounds their share of its time.

use crate::engine::Engine;
use crate::maintenance;
use crate::session::Session;
use kit::resources::tasks::supervise;
use sql_query::schema::Table;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a table that is due waits, so that a load is not analyzed after its first rows.
const DELAY: Duration = Duration::from_secs(10);
/// The rest after an analysis is this many times as long as the analysis.
const REST_FACTOR: u32 = 20;
/// Notes that a statement has written rows of a table.
pub fn note_changes(session: &Session, table: &Table, rows: u64) {
    let engine = &session.engine;
    if engine.write_counts.add(&session.catalog, table, rows) {
        let own = Arc::clone(engine);
        engine.store.database().spawn(supervise("sql-analyzer", move || run(Arc::clone(&own))));
    }
}

async fn run(engine: Arc<Engine>) {
    let mut rest = DELAY;
    loop {
        tokio::time::sleep(rest).await;
        let due = engine.write_counts.take_due();
        if due.is_empty() {
            return;
        }
        let started = Instant::now();
        for name in due.values() {
            // After a failure, the table becomes due again when more of it has been written.
            if let Err(error) = maintenance::refresh_statistics(&engine, name).await {
                tracing::debug!("{}.{} was not analyzed: {error}", name.database, name.name);
            }
        }
        rest = DELAY.max(started.elapsed() * REST_FACTOR);
    }
}
