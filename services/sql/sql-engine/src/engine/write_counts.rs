//! Counts the rows that a node's sessions write to each table. The counts correct the table's size
//! between two samples, and decide when the next one is taken.
//!
//! A count is relative to the sample that the catalog has. When another node stores a new one, this
//! node starts again, so a change is sampled once however many nodes write to the table.

use crate::catalog::{Catalog, StoredTable};
use crate::util::now_micros;
use handle::locked;
use sql_query::schema::{IndexState, Statistics, Table, TableId, TableName};
use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// The plan hardly matters for a table with fewer rows.
pub const SMALL_ROWS: u64 = 500;
/// A table is due when one in this many rows has changed.
const DUE_PARTS: u64 = 10;
/// How long a table waits unless its size has changed much. The time doubles while samples show
/// nothing new.
const PAUSE: Duration = Duration::from_secs(30);
const PAUSE_MAX: Duration = Duration::from_secs(16 * 60);
/// The nodes' clocks are assumed to be this close. If they are not, a sample is repeated or late.
const SKEW_MICROS: i64 = 1_000_000;
/// The counts of dropped tables are forgotten when there are this many counts too many.
const SPARE_COUNTS: usize = 1024;

/// How many rows of each table this node has changed since its last sample.
#[derive(Default)]
pub struct WriteCounts(Mutex<State>);

#[derive(Default)]
struct State {
    tables: BTreeMap<TableId, Counts>,
    /// Whether a task samples the tables that are due.
    is_running: bool,
}

#[derive(Default)]
struct Counts {
    /// The time of the sample that the counts are relative to.
    basis_micros: i64,
    changed: u64,
    growth: i64,
    changed_micros: i64,
    /// The time of the sample that this node is taking, and the growth before it.
    sampling: Option<(i64, i64)>,
    due_since: Option<Instant>,
    /// How many samples in a row have shown nothing new.
    fruitless: u32,
}

/// The tables that should be sampled now.
#[expect(missing_docs, reason = "the names say what they hold")]
pub struct Due {
    pub tables: Vec<TableName>,
    /// Whether the sampling task must end, because no table waits.
    pub is_over: bool,
}

impl WriteCounts {
    /// Counts rows that were written. Returns whether the caller must start the sampling task.
    pub fn add(&self, catalog: &Catalog, table: &Table, rows: u64, growth: i64) -> bool {
        let Some(stored) = catalog.entry_of(table) else {
            return false;
        };
        let mut state = locked(&self.0);
        if state.tables.len() > catalog.objects.len() + SPARE_COUNTS {
            state.tables.retain(|_, counts| counts.due_since.is_some());
        }
        let counts = state.tables.entry(table.id).or_default().settled(stored);
        (counts.changed, counts.growth) = (counts.changed + rows, counts.growth + growth);
        counts.changed_micros = now_micros();
        if !counts.is_due(stored) {
            return false;
        }
        counts.due_since.get_or_insert_with(Instant::now);
        !std::mem::replace(&mut state.is_running, true)
    }

    /// The statistics of a table, with the rows that this node has added since, and `more`.
    pub fn current(&self, stored: &StoredTable, more: i64) -> Statistics {
        let mut known = stored.statistics.clone().unwrap_or_default();
        known.rows = self.rows(stored, more);
        if known.sampled_micros > 0 && known.rows > SMALL_ROWS.max(10 * known.rows_at_sample) {
            // The sample says little about so many other rows.
            (known.distinct, known.columns) = Default::default();
        }
        known
    }

    /// Only the number of rows of those statistics.
    pub fn rows(&self, stored: &StoredTable, more: i64) -> u64 {
        let growth = locked(&self.0).tables.get_mut(&stored.table.id).map_or(0, |counts| {
            let counts = counts.settled(stored);
            counts.growth + counts.sampling.map_or(0, |(_, growth)| growth)
        });
        stored.statistics.as_ref().map_or(0, |it| it.rows).saturating_add_signed(growth + more)
    }

    /// Returns up to `most` tables whose wait is over.
    pub fn due(&self, catalog: &Catalog, most: usize) -> Due {
        let mut state = locked(&self.0);
        let (mut tables, mut waiting) = (Vec::new(), Vec::new());
        for stored in catalog.tables() {
            let Some(counts) = state.tables.get_mut(&stored.table.id) else { continue };
            let Some(since) = counts.due_since.filter(|_| counts.settled(stored).is_due(stored))
            else {
                continue;
            };
            waiting.push(stored.table.id);
            let pause = PAUSE_MAX.min(PAUSE * (1 << counts.fruitless.min(8)));
            if counts.is_urgent(stored) {
                tables.insert(0, stored.table.name.clone());
            } else if since.elapsed() >= pause {
                tables.push(stored.table.name.clone());
            }
        }
        waiting.sort_unstable();
        for (id, counts) in &mut state.tables {
            counts.due_since.take_if(|_| waiting.binary_search(id).is_err());
        }
        tables.truncate(most);
        state.is_running = !waiting.is_empty();
        Due { tables, is_over: waiting.is_empty() }
    }

    /// Notes that this node begins a sample, which will bear this time.
    pub fn begin_sample(&self, stored: &StoredTable, micros: i64) {
        let mut state = locked(&self.0);
        let counts = state.tables.entry(stored.table.id).or_default().settled(stored);
        let earlier = counts.sampling.map_or(0, |(_, growth)| growth);
        counts.sampling = Some((micros, earlier + std::mem::take(&mut counts.growth)));
        (counts.changed, counts.due_since) = (0, None);
    }

    /// Notes that a sample is not stored, because it has failed or shown nothing new. After a
    /// failure, the table becomes due again when it is used.
    pub fn drop_sample(&self, table: TableId, has_failed: bool) {
        if let Some(counts) = locked(&self.0).tables.get_mut(&table) {
            counts.sampling.take_if(|_| !has_failed);
            counts.due_since.take_if(|_| has_failed);
            counts.fruitless = counts.fruitless.saturating_add(1);
        }
    }
}

impl Counts {
    /// Drops what a new sample has seen.
    fn settled(&mut self, stored: &StoredTable) -> &mut Counts {
        let sampled_micros = stored.statistics.as_ref().map_or(0, |known| known.sampled_micros);
        if sampled_micros <= self.basis_micros {
            return self;
        }
        let is_own = self.sampling.take().is_some_and(|(micros, _)| micros == sampled_micros);
        if !is_own {
            self.growth = 0;
            if self.changed_micros < sampled_micros - SKEW_MICROS {
                self.changed = 0;
            }
        }
        (self.basis_micros, self.fruitless) = (sampled_micros, 0);
        self
    }

    fn is_due(&self, stored: &StoredTable) -> bool {
        self.changed > rows_of(stored) / DUE_PARTS
            || stored.statistics.is_none()
            || is_outdated(stored)
    }

    fn is_urgent(&self, stored: &StoredTable) -> bool {
        self.growth.unsigned_abs() >= SMALL_ROWS.max(rows_of(stored) / DUE_PARTS)
            || (self.fruitless == 0 && is_outdated(stored))
    }
}

/// Whether a table has statistics that lack an index, that are from before a rebuild, or that an
/// earlier release has collected.
pub fn is_outdated(stored: &StoredTable) -> bool {
    let indexes = stored.table.indexes.iter();
    let mut indexes = indexes.filter(|it| it.state == IndexState::Public && it.fulltext.is_none());
    stored.statistics.as_ref().is_some_and(|known| {
        stored.sampled_id != Some(stored.table.id)
            || indexes.any(|index| known.distinct.iter().all(|(id, _)| *id != index.id))
    })
}

fn rows_of(stored: &StoredTable) -> u64 {
    stored.statistics.as_ref().map_or(0, |known| known.rows)
}
