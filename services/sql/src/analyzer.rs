//! Collects the planner's statistics in the background.
//!
//! Each node counts the rows that its own sessions write. A table is analyzed when that count
//! reaches half its known size, so all analyses of a growing table together read it about three
//! times. After each one the node rests, which bounds their share of its time.

use crate::engine::Engine;
use crate::locked;
use crate::session::{Session, maintenance};
use sql_query::schema::{Statistics, Table, TableId, TableName};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// The plan hardly matters for a table with fewer rows.
const CHANGES_MIN: u64 = 500;
/// How long a table that is due waits, so that a load is not analyzed after its first rows.
const DELAY: Duration = Duration::from_secs(10);
/// The rest after an analysis is this many times as long as the analysis.
const REST_FACTOR: u32 = 20;
/// The counts of dropped tables are forgotten when there are this many counts too many.
const SPARE_COUNTS: usize = 1024;

#[derive(Default)]
pub struct Analyzer(Mutex<State>);

#[derive(Default)]
struct State {
    changes: BTreeMap<TableId, u64>,
    due: BTreeMap<TableId, TableName>,
    is_running: bool,
}

/// Notes that a statement has written rows of a table.
pub fn note_changes(session: &Session, table: &Table, rows: u64) {
    let Some(stored) = session.catalog.table(&table.name).filter(|it| it.table.id == table.id)
    else {
        return;
    };
    let known_rows = stored.statistics.as_ref().map_or(0, |known| known.rows);
    let mut state = locked(&session.engine.analyzer.0);
    if state.changes.len() > session.catalog.objects.len() + SPARE_COUNTS {
        state.changes.clear();
    }
    let changes = state.changes.entry(table.id).or_default();
    *changes += rows;
    if *changes >= CHANGES_MIN.max(known_rows / 2) {
        state.due.entry(table.id).or_insert_with(|| table.name.clone());
        if !std::mem::replace(&mut state.is_running, true) {
            session.engine.store.database().spawn(run(Arc::clone(&session.engine)));
        }
    }
}

/// Whether new statistics are worth a change of the catalog, after which all plans are made again.
pub fn differ(old: &Statistics, new: &Statistics) -> bool {
    let numbers = |it: &Statistics| {
        let distinct = it.distinct.iter().flat_map(|(_, counts)| counts.iter().copied());
        distinct.chain([it.rows]).collect::<Vec<_>>()
    };
    let indexes = |it: &Statistics| it.distinct.iter().map(|(id, _)| *id).collect::<Vec<_>>();
    let is_far = |(old, new): (u64, u64)| old.abs_diff(new) > old / 5;
    indexes(old) != indexes(new) || numbers(old).into_iter().zip(numbers(new)).any(is_far)
}

async fn run(engine: Arc<Engine>) {
    let mut rest = DELAY;
    loop {
        tokio::time::sleep(rest).await;
        let due = {
            let mut state = locked(&engine.analyzer.0);
            let due = std::mem::take(&mut state.due);
            state.changes.retain(|id, _| !due.contains_key(id));
            state.is_running = !due.is_empty();
            due
        };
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
