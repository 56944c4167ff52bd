//! Samples tables for the planner in the background.
//!
//! A node's task runs only while a table that the node has used is due, which
//! `engine::write_counts` decides. One node samples at a time. After each round it rests, which
//! bounds the share of its time. A sample that shows nothing new is not stored, because each change
//! of the catalog makes all nodes plan their statements again.

use crate::maintenance::{self, Sampled};
use kit::resources::tasks::supervise;
use sql_engine::engine::Engine;
use sql_engine::engine::write_counts::{SMALL_ROWS, is_outdated};
use sql_engine::session::Session;
use sql_query::statistics::Effort;
use sql_query::store_error;
use sql_store::{Isolation, Mode, Wait};
use sql_types::Result;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The least time before a round, so that a load is not sampled after its first rows.
const DELAY: Duration = Duration::from_secs(3);
/// The rest after a round is this many times as long as the round.
const REST_FACTOR: u32 = 10;
/// The tables of one round, whose statistics are stored together.
const ROUND_TABLES_MAX: usize = 32;
/// The lock of the node that samples.
pub const LOCK: &[u8] = b"analyzer";

/// Starts the node's task.
pub fn start(engine: &Arc<Engine>) {
    let own = Arc::clone(engine);
    engine.store.database().spawn(supervise("sql-analyzer", move || run(Arc::clone(&own))));
}

async fn run(engine: Arc<Engine>) {
    let mut rest = DELAY;
    loop {
        tokio::time::sleep(std::mem::replace(&mut rest, DELAY)).await;
        let due = engine.write_counts.due(&engine.catalog.current(), 1);
        if due.is_over {
            return;
        } else if due.tables.is_empty() {
            continue;
        }
        let started = Instant::now();
        match Box::pin(round(&engine)).await {
            Ok(false) => rest = DELAY.max(started.elapsed() * REST_FACTOR),
            Ok(true) => return,
            // Mostly, another node has the lock.
            Err(error) => tracing::debug!("tables were not sampled: {error}"),
        }
    }
}

/// Samples the tables that are due. Returns true if none is left for the task.
async fn round(engine: &Arc<Engine>) -> Result<bool> {
    let mut session = Session::internal(Arc::clone(engine)).await?;
    let lock = engine.store.begin(Isolation::ReadCommitted);
    lock.lock_name(LOCK, Mode::Exclusive, Wait::No).await.map_err(store_error)?;
    session.refresh().await?;
    let (due, mut news) =
        (engine.write_counts.due(session.catalog(), ROUND_TABLES_MAX), Vec::new());
    for name in &due.tables {
        let Some(old) = session.catalog().table(name).cloned() else { continue };
        let text = format!("ANALYZE TABLE {}", sql_engine::text::quote_name(&name.name));
        session.process().begin(Some(text.as_bytes()), Some(&name.database));
        let mut cx = session.new_context();
        match maintenance::sample(&mut session, &mut cx, name, Effort::Background, &[]).await {
            Ok(sampled) if is_outdated(&old) || is_news(&sampled) => news.push(sampled),
            Ok(sampled) => engine.write_counts.drop_sample(sampled.old.table.id, false),
            Err(error) => {
                engine.write_counts.drop_sample(old.table.id, true);
                tracing::debug!("{}.{} was not sampled: {error}", name.database, name.name);
            }
        }
    }
    if !news.is_empty()
        && let Err(error) = maintenance::store(&mut session, news).await
    {
        tracing::debug!("statistics were not stored: {error}");
    }
    lock.rollback().await;
    Ok(due.is_over)
}

fn is_news(Sampled { old, statistics, .. }: &Sampled) -> bool {
    old.statistics.as_ref().is_none_or(|old| match old.rows.max(statistics.rows) < SMALL_ROWS {
        true => old.rows.abs_diff(statistics.rows) > old.rows / 10,
        false => old.differs_from(statistics),
    })
}
