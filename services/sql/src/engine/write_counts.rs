//! Counts the rows that a node's sessions write to each table, to decide when it is analyzed.

use crate::catalog::Catalog;
use crate::util::locked;
use sql_query::schema::{Table, TableId, TableName};
use std::collections::BTreeMap;
use std::sync::Mutex;

/// The plan hardly matters for a table with fewer rows.
const CHANGES_MIN: u64 = 500;

/// The counts of dropped tables are forgotten when there are this many counts too many.
const SPARE_COUNTS: usize = 1024;

#[derive(Default)]
pub struct WriteCounts(Mutex<State>);

#[derive(Default)]
struct State {
    changes: BTreeMap<TableId, u64>,
    due: BTreeMap<TableId, TableName>,
    /// Whether a task analyzes the tables that are due.
    is_running: bool,
}

impl WriteCounts {
    /// Counts rows that were written. Returns whether the caller must start the analyzing task.
    pub fn add(&self, catalog: &Catalog, table: &Table, rows: u64) -> bool {
        let Some(stored) = catalog.table(&table.name).filter(|it| it.table.id == table.id) else {
            return false;
        };
        let known_rows = stored.statistics.as_ref().map_or(0, |known| known.rows);
        let mut state = locked(&self.0);
        if state.changes.len() > catalog.objects.len() + SPARE_COUNTS {
            state.changes.clear();
        }
        let changes = state.changes.entry(table.id).or_default();
        *changes += rows;
        if *changes < CHANGES_MIN.max(known_rows / 2) {
            return false;
        }
        state.due.entry(table.id).or_insert_with(|| table.name.clone());
        !std::mem::replace(&mut state.is_running, true)
    }

    /// Takes the tables that are due. If there are none, the analyzing task must end.
    pub fn take_due(&self) -> BTreeMap<TableId, TableName> {
        let mut state = locked(&self.0);
        let due = std::mem::take(&mut state.due);
        state.changes.retain(|id, _| !due.contains_key(id));
        state.is_running = !due.is_empty();
        due
    }
}
