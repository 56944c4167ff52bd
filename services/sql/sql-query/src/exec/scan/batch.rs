//! Locks and reads ahead for the correlated scans of a statement that writes.
//!
//! A correlated subquery or the inner side of a join opens its scan for each outer row, and would
//! wait for a few requests each time. So the outer scan announces its next rows. An inner scan that
//! has been opened for many rows so far then computes its keys for all announced ones, and locks and
//! reads them together. Each later opening takes its rows from that batch, and reads the keys that
//! the batch lacks in the ordinary way.
//!
//! The statement may turn out not to need some of the keys, so a batch never waits for a lock. It is
//! left out instead. The statement must not write while it has a batch.

use std::collections::VecDeque;

use bytes::Bytes;
use futures_util::future::try_join_all;
use sql_store::{Direction, Error, KeyRange, Transaction, View, Wait, Writers};
use sql_types::Result;

use super::reader::may_have_large_rows;
use crate::errors::store_error;
use crate::exec::batches::{Batch, Batches, InnerScan, OPENS_MIN};
use crate::exec::found::{Found, with_rows};
use crate::exec::locking::Locking;
use crate::exec::ranges::spans_for_rows;
use crate::exec::reads::found_points;
use crate::exec::run::Run;
use crate::exec::span::{KEYS_PER_REQUEST, RANGES_AT_ONCE, SHORT_PAGE_ROWS, Span};
use crate::ir::{OnConflict, Probe, Scan, Slot, slots_of};
use crate::layout::{PRIMARY, spanning, successor};
use crate::plan::key_parts;
use crate::schema::TableKind;

/// It must have been opened for at least one in so many outer rows.
const SPARSENESS_MAX: usize = 4;
/// A batch has at most so many rows of the inner table.
const ROWS_MAX: usize = 4_096;
/// So many consecutive keys are locked and read as one range.
const CONSECUTIVE_KEYS_MIN: usize = 16;
/// A request costs more than reading so many keys.
const REQUEST_KEYS: usize = 64;

type Entries = Vec<(Bytes, Bytes)>;

/// Returns the first rows of a scan that is being opened, and removes their keys from `spans`.
pub(super) async fn take(
    scan: &Scan,
    spans: &mut Vec<Span>,
    (locking, wanted): (Option<Locking>, Option<usize>),
    run: &mut Run<'_>,
) -> Result<VecDeque<Found>> {
    let Some(Batches { scans, needed, slots, rows, rows_before, .. }) = &mut run.batches else {
        return Ok(VecDeque::new());
    };
    let address = std::ptr::from_ref(scan).addr();
    let inner = scans.entry(address).or_insert_with(|| {
        let outer = outer_slots(scan);
        needed.extend(&outer);
        InnerScan { outer, opens: 0, batch: None }
    });
    inner.opens += 1;
    if let Some(batch) = &inner.batch {
        return Ok(batch.take(scan, spans));
    }
    let pays = rows.len() > 1 && inner.opens > OPENS_MIN.max(*rows_before / SPARSENESS_MAX);
    if !pays || inner.outer.is_empty() || !inner.outer.iter().all(|it| slots.contains(it)) {
        return Ok(VecDeque::new());
    }
    let (slots, rows) = (slots.clone(), rows.clone());
    let all = Box::pin(spans_for_rows(scan, &slots, rows, run)).await?;
    let rows_max = if may_have_large_rows(scan) { KEYS_PER_REQUEST } else { ROWS_MAX };
    let reader = BatchReader { scan, transaction: run.transaction, locking, rows_max };
    let batch = Box::pin(reader.read(all, rows_per_range(scan, wanted))).await?;
    let taken = batch.take(scan, spans);
    let batches = run.batches.as_mut().expect("the statement has batches");
    if batch.rows.len() >= rows_max / 2 {
        batches.next_count =
            batches.next_count.min(batches.rows.len() * rows_max / 2 / batch.rows.len());
    }
    batches.scans.entry(address).and_modify(|inner| inner.batch = Some(batch));
    Ok(taken)
}

/// Returns the slots that a scan looks up in one index, unless it cannot have batches.
fn outer_slots(scan: &Scan) -> Vec<Slot> {
    let is_lookup = |probe: &Probe| {
        let equalities = Probe { bounds: Vec::new(), ..probe.clone() };
        probe.index == scan.probes[0].index && probe.is_immediate() && equalities.is_correlated()
    };
    let waits = |it| matches!(it, OnConflict::Wait | OnConflict::WaitIfMatching);
    let applies = scan.lock.is_some_and(|lock| waits(lock.conflict))
        && scan.layout.table.kind == TableKind::Stored
        && scan.probes.iter().all(is_lookup);
    slots_of(scan.probes.iter().filter(|_| applies).flat_map(Probe::values))
}

/// Returns how many rows of each range a batch locks, unless the scan is sure to read them all.
fn rows_per_range(scan: &Scan, wanted: Option<usize>) -> Option<usize> {
    let Some(wanted) = wanted else {
        return (!scan.options.alternatives.is_empty()).then_some(SHORT_PAGE_ROWS);
    };
    let probe = &scan.probes[0];
    let parts = key_parts(&scan.layout, probe.index).take(probe.part_count());
    let own = scan.first..scan.first + scan.layout.table.columns.len();
    let is_other =
        |it| own.contains(&it) && !parts.clone().any(|part| own.start + part.column == it);
    let filters = scan.filter.as_ref().is_some_and(|it| it.reads(is_other));
    Some(if filters { SHORT_PAGE_ROWS } else { wanted.clamp(1, SHORT_PAGE_ROWS) })
}

struct BatchReader<'a> {
    scan: &'a Scan,
    transaction: &'a Transaction,
    locking: Option<Locking>,
    rows_max: usize,
}

impl BatchReader<'_> {
    /// Returns an empty batch if another transaction is in its way.
    async fn read(&self, spans: Vec<Span>, per_range: Option<usize>) -> Result<Batch> {
        let (index, mut timestamp) = (self.scan.probes[0].index, None);
        let locks_gaps = self.locking.is_some_and(|it| it.gaps);
        let are_points = spans.iter().all(|span| span.point);
        let ranges = Vec::from_iter(spans.into_iter().map(|span| span.range));
        if self.locking.is_some() && !locks_gaps {
            // Under READ COMMITTED, a locking read waits for uncommitted rows, and locks only rows.
            let writers = Writers::find(self.transaction, &ranges, Direction::Forward).await;
            match writers.map_err(store_error)? {
                Writers { first: None, timestamp: now } => timestamp = Some(now),
                Writers { .. } => return Ok(Batch::default()),
            }
        }
        let read = match are_points {
            true => self.read_points(ranges, locks_gaps).await,
            false => self.read_ranges(ranges, per_range, locks_gaps).await,
        };
        let Some((ranges, entries)) = unless_locked(read)? else { return Ok(Batch::default()) };
        let rows = entries.into_iter().map(|(key, data)| Found::new(self.scan, index, key, data));
        let mut rows = rows.collect::<Result<Vec<Found>>>()?;
        if (index != PRIMARY && !self.scan.covering) || timestamp.is_some() {
            rows.sort_unstable_by(|a, b| a.key.cmp(&b.key));
            let keys = Vec::from_iter(rows.iter().map(|row| row.key.clone()));
            let Some(stored) = unless_locked(self.get(&keys, true).await)? else {
                return Ok(Batch::default());
            };
            rows = with_rows(rows, stored).collect();
            rows.sort_unstable_by(|a, b| a.position().cmp(b.position()));
        }
        let has_changed = timestamp.is_some_and(|it| self.transaction.has_read_past(it));
        Ok(if has_changed { Batch::default() } else { Batch { ranges: merged(ranges), rows } })
    }

    async fn read_points(&self, ranges: Vec<KeyRange>, locks: bool) -> Read {
        let ranges = Vec::from_iter(ranges.into_iter().take(self.rows_max));
        let keys = Vec::from_iter(ranges.iter().map(|range| range.start.clone()));
        let values = self.get(&keys, locks).await?;
        Ok((ranges, found_points(keys, values)))
    }

    async fn read_ranges(
        &self,
        mut ranges: Vec<KeyRange>,
        per_range: Option<usize>,
        locks: bool,
    ) -> Read {
        if per_range.is_some() && locks {
            ranges = self.first_entries(ranges, per_range).await?.0;
        }
        if locks {
            self.lock(&merged(ranges.clone()), &[]).await?;
        }
        self.first_entries(ranges, per_range).await
    }

    /// Reads the first entries of each range, and cuts the ranges down to the keys that it has read.
    async fn first_entries(&self, ranges: Vec<KeyRange>, per_range: Option<usize>) -> Read {
        let mut pages = self.read_across(&ranges).await?;
        let mut count = pages.iter().map(|(page, _)| page.len()).sum::<usize>();
        let direction = self.scan.direction();
        let page_rows = per_range.unwrap_or(self.rows_max / RANGES_AT_ONCE);
        for some in ranges[pages.len()..].chunks(RANGES_AT_ONCE) {
            if count >= self.rows_max {
                break;
            }
            let reads = some.iter().map(|range| async move {
                let scan = self.transaction.scan(range.clone(), direction, self.view());
                let mut scan = scan.expecting(page_rows + 1);
                Ok::<_, Error>((scan.next_page().await?, scan.is_finished()))
            });
            let read = try_join_all(Vec::from_iter(reads)).await?;
            count += read.iter().map(|(page, _)| page.len()).sum::<usize>();
            pages.extend(read);
        }
        let (mut known, mut entries) = (Vec::new(), Vec::new());
        for (mut range, (mut page, is_finished)) in ranges.into_iter().zip(pages) {
            let most = per_range.unwrap_or(usize::MAX).min(self.rows_max - entries.len());
            if most == 0 {
                break;
            }
            let is_cut = !is_finished || page.len() > most;
            page.truncate(most);
            match page.last().filter(|_| is_cut) {
                Some((last, _)) if self.scan.backward => range.start = last.clone(),
                Some((last, _)) => range.end = Some(successor(last)),
                None => {}
            }
            if self.scan.backward {
                page.reverse();
            }
            known.push(range);
            entries.append(&mut page);
        }
        Ok((known, entries))
    }

    /// Reads the first ranges whole, together with the keys between them, for as long as that pays.
    /// The entries of each range come in the direction of the scan.
    async fn read_across(&self, ranges: &[KeyRange]) -> sql_store::Result<Vec<(Entries, bool)>> {
        let (mut pages, mut page_rows, mut count) = (Vec::new(), 2 * REQUEST_KEYS, 0);
        let has_small_entries =
            self.scan.probes[0].index != PRIMARY || !may_have_large_rows(self.scan);
        while let rest @ [first, .., last] = &ranges[pages.len()..]
            && has_small_entries
            && count < self.rows_max
        {
            let keys = KeyRange { start: first.start.clone(), end: last.end.clone() };
            let scan = self.transaction.scan(keys, Direction::Forward, self.view());
            let mut scan = scan.expecting(page_rows);
            let page = scan.next_page().await?;
            let is_read = |it: &KeyRange| it.end.as_ref() <= Some(&scan.rest().start);
            let reached =
                if scan.is_finished() { rest.len() } else { rest.partition_point(is_read) };
            let (read, mut page) = (page.len(), page.into_iter().peekable());
            for range in &rest[..reached] {
                while page.next_if(|(key, _)| *key < range.start).is_some() {}
                let own = std::iter::from_fn(|| page.next_if(|(key, _)| range.contains(key)));
                let mut own = Vec::from_iter(own);
                if self.scan.backward {
                    own.reverse();
                }
                count += own.len();
                pages.push((own, true));
            }
            if reached < 2 || read > reached * REQUEST_KEYS {
                break;
            }
            let expected = read.div_ceil(reached) * (rest.len() - reached) + REQUEST_KEYS;
            page_rows = expected.min(self.rows_max);
        }
        Ok(pages)
    }

    /// Reads keys that come in ascending order. A run of consecutive keys, such as those of an
    /// AUTO_INCREMENT column, has no gap in which another key could lie, and so counts as one range.
    async fn get(&self, keys: &[Bytes], locks: bool) -> sql_store::Result<Vec<Option<Bytes>>> {
        let follows = |a: &Bytes, b: &Bytes| match (a.split_last(), b.split_last()) {
            (Some((a, before_a)), Some((b, before_b))) => {
                before_a == before_b && a.checked_add(1) == Some(*b)
            }
            _ => false,
        };
        let (mut ranges, mut points) = (Vec::new(), Vec::new());
        for run in keys.chunk_by(follows) {
            match run {
                [first, .., last] if run.len() >= CONSECUTIVE_KEYS_MIN => {
                    ranges.push(spanning(first, last));
                }
                _ => points.extend_from_slice(run),
            }
        }
        if locks {
            self.lock(&ranges, &points).await?;
        }
        let scans = ranges.into_iter().map(|range| {
            let scan = self.transaction.scan(range, Direction::Forward, self.view());
            scan.expecting(KEYS_PER_REQUEST).collect()
        });
        let mut scanned =
            try_join_all(Vec::from_iter(scans)).await?.into_iter().flatten().peekable();
        let values = self.transaction.get_many(&points, self.view()).await?;
        let mut points = points.into_iter().zip(values).peekable();
        let value = |key: &Bytes| match points.next_if(|(it, _)| it == key) {
            Some((_, value)) => value,
            None => {
                while scanned.next_if(|(it, _)| it < key).is_some() {}
                scanned.next_if(|(it, _)| it == key).map(|(_, value)| value)
            }
        };
        Ok(keys.iter().map(value).collect())
    }

    async fn lock(&self, ranges: &[KeyRange], keys: &[Bytes]) -> sql_store::Result<()> {
        let Some(Locking { mode, .. }) = self.locking else { return Ok(()) };
        self.transaction.lock_ranges(ranges, mode, Wait::No).await?;
        self.transaction.lock(keys, mode, Wait::No).await.map(drop)
    }

    fn view(&self) -> View {
        if self.locking.is_some() { View::Newest } else { View::Snapshot }
    }
}

/// Ranges with all of their entries, in ascending order.
type Read = sql_store::Result<(Vec<KeyRange>, Entries)>;

fn unless_locked<T>(result: sql_store::Result<T>) -> Result<Option<T>> {
    match result {
        Err(Error::WouldWait) => Ok(None),
        result => result.map(Some).map_err(store_error),
    }
}

/// Joins the ranges that touch.
fn merged(mut ranges: Vec<KeyRange>) -> Vec<KeyRange> {
    ranges.dedup_by(|next, kept| {
        let touches = kept.end.as_ref() == Some(&next.start);
        if touches {
            kept.end = next.end.take();
        }
        touches
    });
    ranges
}
