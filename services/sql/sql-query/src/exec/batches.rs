//! What the correlated scans of a statement have locked and read ahead. `scan::batch` fills it.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use sql_store::KeyRange;
use sql_types::Value;

use super::found::Found;
use super::run::Run;
use super::span::{KEYS_PER_REQUEST, Span};
use crate::ir::{Expr, Probe, Scan, Slot};

/// A scan gets batches once it has been opened so often. This is also the size of the first batch.
pub(super) const OPENS_MIN: usize = 16;

/// The batches of one statement.
#[derive(Default)]
pub(crate) struct Batches {
    /// The correlated scans by their addresses.
    pub(super) scans: BTreeMap<usize, InnerScan>,
    /// The slots from which they compute their keys.
    pub(super) needed: BTreeSet<Slot>,
    /// Those of them that the outer scan fills, and their values in its next rows.
    pub(super) slots: Vec<Slot>,
    pub(super) rows: Vec<Vec<Value>>,
    /// How many rows were announced before those, and how many will be next.
    pub(super) rows_before: usize,
    pub(super) next_count: usize,
}

pub(super) struct InnerScan {
    /// The slots from which it computes its keys. There are none if it cannot have batches.
    pub(super) outer: Vec<Slot>,
    pub(super) opens: usize,
    /// `None` until it has been opened for one of the announced rows.
    pub(super) batch: Option<Batch>,
}

/// All rows within some keys, locked as their scan would lock them. Both lists are in ascending order.
#[derive(Default)]
pub(super) struct Batch {
    pub(super) ranges: Vec<KeyRange>,
    pub(super) rows: Vec<Found>,
}

/// Announces the first of the rows that a scan will check next. Returns how many it has announced.
pub(super) fn announce<'r>(
    scan: &Scan,
    rows: impl IntoIterator<Item = &'r Found>,
    wanted: Option<usize>,
    run: &mut Run<'_>,
) -> usize {
    let Some(batches) = run.batches.as_ref().filter(|it| !it.needed.is_empty()) else { return 0 };
    let own = scan.first..scan.first + scan.layout.table.columns.len();
    let slots = Vec::from_iter(batches.needed.range(own).copied());
    if slots.is_empty() || scan.probes.iter().any(Probe::is_correlated) {
        return 0;
    }
    let most = batches.next_count.max(OPENS_MIN);
    let mut conditions = scan.filter.as_ref().map_or_else(Vec::new, Expr::conjuncts);
    conditions.retain(|it| !it.waits && !it.volatile);

    // A row that raises anything is left to the scan.
    let (own, mut values, mut count) = (run.begin_trial(), Vec::new(), 0);
    for row in rows {
        count += 1;
        let is_loaded = row.whole && row.load(scan, run).is_ok();
        if is_loaded && conditions.iter().all(|it| run.is_true(it) == Ok(true)) {
            values.push(run.save(&slots));
        }
        if values.len() >= most.min(wanted.unwrap_or(most)) {
            break;
        }
    }
    *run.cx = own;
    let batches = run.batches.as_mut().expect("the statement has batches");
    batches.rows_before += batches.rows.len();
    (batches.slots, batches.rows) = (slots, values);
    batches.next_count = (2 * most).min(KEYS_PER_REQUEST);
    batches.scans.values_mut().for_each(|inner| inner.batch = None);
    count
}

impl Batch {
    pub(super) fn take(&self, scan: &Scan, spans: &mut Vec<Span>) -> VecDeque<Found> {
        let mut rows = VecDeque::new();
        let is_whole =
            |span: &Span| self.first_keys(&span.range, scan).as_ref() == Some(&span.range);
        // Another index may serve a long range better.
        if !scan.options.alternatives.is_empty() && !spans.iter().all(is_whole) {
            return rows;
        }
        let mut done = 0;
        if scan.backward {
            spans.reverse();
        }
        while let Some(Span { range, point, .. }) = spans.get_mut(done)
            && let Some(keys) = self.first_keys(range, scan)
        {
            let first = self.rows.partition_point(|row| *row.position() < keys.start);
            let count = self.rows[first..].iter().take_while(|it| keys.contains(it.position()));
            let found = self.rows[first..first + count.count()].iter().cloned();
            if scan.backward {
                rows.extend(found.rev())
            } else {
                rows.extend(found)
            }
            if keys == *range {
                done += 1;
            } else if scan.backward {
                (range.end, *point) = (Some(keys.start), false);
            } else {
                (range.start, *point) = (keys.end.expect("an index has an end"), false);
            }
        }
        spans.drain(..done);
        if scan.backward {
            spans.reverse();
        }
        rows
    }

    /// Returns the keys with which the scan of a range begins, as far as the batch has their rows.
    fn first_keys(&self, range: &KeyRange, scan: &Scan) -> Option<KeyRange> {
        let count = self.ranges.partition_point(|it| match scan.backward {
            true => Some(&it.start) < range.end.as_ref(),
            false => it.start <= range.start,
        });
        let keys = self.ranges[..count].last()?.and(range);
        (!keys.is_empty() && (!scan.backward || keys.end == range.end)).then_some(keys)
    }
}
