//! Reads a stored table, with or without locks.
//!
//! A plain read sees the transaction's snapshot. A locking read sees the newest rows. Under
//! REPEATABLE READ it first locks the ranges that it reads, gaps included, and then the rows that a
//! secondary index points to. With SKIP LOCKED it reads without locks, locks the rows that match,
//! and checks them again. Under READ COMMITTED, [`RangeWalk`] reads its ranges.
//!
//! A snapshot with the transaction's own writes on top can have two rows with one unique value: a
//! row that another transaction has deleted or changed since, and an own row. Their index entries
//! have the same key, so a plain read also looks at the entries that own writes hide.

mod batch;
mod prefetch;
mod reader;

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use sql_store::{Isolation, Mode, Transaction, View, Wait};
use sql_types::Result;

use super::batches::announce;
use super::bulk::BulkScan;
use super::cursor::{Advance, Cursor, Next};
use super::found::{Found, with_rows};
use super::fragment::Reduction;
use super::index_trial::{self, Intersection, Rest, Trial, row_span};
use super::locking::Locking;
use super::loose::LooseScan;
use super::outdated_offsets::warn_of_outdated;
use super::ranges::{count_index_reads, only_key, spans};
use super::read_committed::RangeWalk;
use super::run::{ROW_WORK, Run};
use super::span::KEYS_PER_REQUEST;
use super::text_search::Search;
use crate::errors::store_error;
use crate::ir::{Node, Op, Operator, Probe, Scan};
use crate::layout::PRIMARY;
use crate::schema::TableKind;
pub(super) use prefetch::prefetch;
use reader::{Reader, may_have_large_rows};

pub(super) struct ScanCursor<'p> {
    scan: &'p Scan,
    started: bool,
    reader: Reader<'p>,
    /// The rest of a long range, which comes before the opened ones.
    bulk: Option<Box<BulkScan<'p>>>,
    reduction: Reduction<'p>,
    /// Rows that still need their lock.
    candidates: VecDeque<Found>,
    ready: VecDeque<Found>,
    /// The keys of the rows so far, if a row could be found twice.
    seen: Option<HashSet<Bytes>>,
    walk: Option<RangeWalk<'p>>,
    /// The full-text search that has named the rows to read.
    search: Option<Arc<Search>>,
    trial: Option<Box<Trial>>,
    intersection: Option<Intersection>,
    loose: Option<Box<LooseScan<'p>>>,
    /// How many more entries lie within the offset, and so need no row.
    unfetched: usize,
    /// How many of the ready rows have been announced to correlated scans.
    announced: usize,
    /// How many candidates have been locked.
    locked: usize,
}

impl<'p> ScanCursor<'p> {
    pub fn new(scan: &'p Scan) -> ScanCursor<'p> {
        ScanCursor {
            scan,
            started: false,
            reader: Reader::new(scan),
            bulk: None,
            reduction: Reduction::None,
            candidates: VecDeque::new(),
            ready: VecDeque::new(),
            seen: None,
            walk: None,
            search: None,
            trial: None,
            intersection: None,
            loose: None,
            unfetched: 0,
            announced: 0,
            locked: 0,
        }
    }

    /// Lets other nodes reduce the rows of long ranges.
    pub fn reducing(self, reduction: Reduction<'p>) -> ScanCursor<'p> {
        ScanCursor { reduction, ..self }
    }

    /// Computes the keys to read from the current outer row.
    pub async fn start(&mut self, run: &mut Run<'_>) -> Result<()> {
        let (scan, isolation) = (self.scan, run.transaction.isolation());
        self.started = true;
        let mut spans = spans(scan, run).await?;
        self.reader.wanted = run.rows_for(scan.limit.as_ref())?;
        self.reader.locking = scan.lock.and_then(|lock| Locking::new(lock, run));
        if run.batches.is_some() && scan.probes.iter().any(Probe::is_correlated) {
            let how = (self.reader.locking, self.reader.wanted);
            self.ready = batch::take(scan, &mut spans, how, run).await?;
        }
        // What a statement that writes while it reads sees of its own changes depends on the index.
        let has_alternatives =
            !scan.options.alternatives.is_empty() && run.interleaved.is_none() && !spans.is_empty();
        if has_alternatives && scan.lock.is_none() {
            self.trial = Some(Box::default());
        } else if has_alternatives
            && let Some(winner) =
                Box::pin(index_trial::settle(scan, &spans, self.reader.wanted, run)).await?
        {
            count_index_reads(scan, winner.probes, run);
            spans = winner.spans;
        }
        let has_several = spans.first().zip(spans.last()).is_some_and(|(a, b)| a.index != b.index);
        if scan.backward {
            spans.reverse();
        }
        let are_short = spans.iter().all(|it| it.index != PRIMARY) || !may_have_large_rows(scan);
        self.reader.spans = spans.into();
        // That takes a further read, which does not pay for a lock that ends with the statement.
        self.reader.spares_missing = isolation == Isolation::ReadCommitted
            && !run.settings.is_autocommit
            && scan.layout.table.kind == TableKind::Stored;
        self.reader.reads_ahead =
            are_short && self.reader.locking.is_none() && run.settings.optimizer.mrr;
        if let Some(condition) = &scan.search
            && let Op::Match(of) = &condition.op
        {
            let text = run.evaluate(&condition.args[0]).await?;
            let search = run.search(of, &text, Some(self.reader.view())).await?;
            self.reader.spans = search.candidates()?.into_iter().map(row_span).collect();
            self.search = Some(search);
        }
        self.reader.verifies = self.reader.locking.is_none()
            && isolation == Isolation::RepeatableRead
            && run.transaction.has_writes();
        for span in self
            .reader
            .spans
            .iter_mut()
            .filter(|span| self.reader.verifies && span.index != PRIMARY)
        {
            span.point = span.point
                && !run.transaction.has_written(&span.range.start).map_err(store_error)?;
        }
        let rows_move = self.reader.locking.is_some_and(|locking| !locking.gaps);
        let walks = self.reader.locking.filter(|locking| rows_move && locking.wait != Wait::Skip);
        self.walk = walks.map(|locking| RangeWalk::new(scan, locking, self.reader.wanted));
        let merges = scan.probes.iter().any(|probe| probe.index != scan.probes[0].index);
        if rows_move || merges || has_several {
            self.seen = Some(HashSet::new());
        }
        if scan.options.intersection.is_some() {
            self.intersection = Box::pin(index_trial::intersection(scan, run)).await?;
        }
        // These rely on the values in index entries.
        if self.reader.locking.is_none() && !self.reader.verifies {
            self.loose = scan.options.loose.map(|loose| Box::new(LooseScan::new(scan, loose)));
            if let Some(limit) = scan.limit.as_ref().filter(|_| scan.options.skips_offset) {
                self.unfetched = usize::try_from(run.limit(limit)?.1).unwrap_or(usize::MAX);
            }
        }
        Ok(())
    }

    /// Does all that a plain read by the primary key needs.
    async fn read_only_row(&mut self, key: Bytes, run: &mut Run<'_>) -> Result<bool> {
        self.started = true;
        let stored = run.transaction.get_many(std::slice::from_ref(&key), View::Snapshot).await;
        let Some(data) = stored.map_err(store_error)?.pop().flatten() else { return Ok(false) };
        self.accepts(Found::new(self.scan, PRIMARY, key, data)?, run).await
    }

    /// Returns whether each key that is found in an index is a row that only needs the filter.
    fn is_plain(&self) -> bool {
        let Scan { lock, computed, layout, .. } = self.scan;
        lock.is_none()
            && computed.is_empty()
            && layout.table.kind == TableKind::Stored
            && self.search.is_none()
            && self.seen.is_none()
            && self.loose.is_none()
    }

    fn take_long_range(&mut self) -> Option<(usize, sql_store::Scan)> {
        // An alternative that wins must be told at which key the scan stands.
        let is_followed = self.trial.is_none() || !self.scan.backward;
        if is_followed && self.is_plain() { self.reader.take_long_range() } else { None }
    }

    /// Reads on in the long range, unless an alternative wins.
    async fn fill_bulk(&mut self, run: &mut Run<'_>) -> Result<()> {
        let Some(bulk) = &mut self.bulk else { return Ok(()) };
        if let Some((trial, (rows, from))) = self.trial.as_mut().zip(bulk.progress())
            && let Some(rest) =
                Box::pin(trial.follow_from(from, (rows, rows), self.scan, run)).await?
        {
            self.bulk = None;
            self.go_on_with(rest);
        } else if !bulk.fill(run).await? {
            self.bulk = None;
        }
        Ok(())
    }

    fn count_returned(&mut self) -> bool {
        self.reader.wanted = self.reader.wanted.map(|wanted| wanted.saturating_sub(1));
        true
    }

    /// Reads some more rows into `ready` or `candidates`.
    async fn fetch(&mut self, run: &mut Run<'_>) -> Result<()> {
        let scan = self.scan;
        if let Some(trial) = self
            .trial
            .as_mut()
            .filter(|_| self.reader.step == 0 && scan.options.alternative_leads())
            && let Some(rest) = Box::pin(trial.lead(scan, run)).await?
        {
            self.go_on_with(rest);
            return Ok(());
        }
        let (mut rows, were_points) = self.reader.read(run.transaction).await?;
        let is_last = self.reader.is_finished();
        if let Some(trial) = self.trial.as_mut().filter(|_| !is_last)
            && let Some(rest) = Box::pin(trial.follow(&rows, scan, run)).await?
        {
            self.go_on_with(rest);
            return Ok(());
        }
        if rows.first().is_some_and(|row| !row.whole) && scan.lock.is_none() {
            self.screen(&mut rows, run)?;
        }
        self.complete((rows, were_points), run.transaction).await
    }

    /// Leaves the planned index for the rows that an alternative has found.
    fn go_on_with(&mut self, rest: Rest) {
        self.reader.clear();
        match rest {
            Rest::Rows(rows) => self.ready.extend(rows),
            Rest::Keys(keys) => self.reader.spans.extend(keys.into_iter().map(row_span)),
        }
    }

    /// Drops the entries whose rows cannot match, and passes on those whose rows nobody looks at.
    fn screen(&mut self, entries: &mut Vec<Found>, run: &mut Run<'_>) -> Result<()> {
        let (scan, count) = (self.scan, entries.len());
        if let Some(intersection) = &self.intersection {
            entries.retain(|entry| intersection.keys.contains(&entry.key));
        }
        if let Some(filter) = scan.options.entry_filter.as_ref().filter(|_| !self.reader.verifies) {
            // An entry that causes a warning is kept, so that the check of its row reports it.
            let own = run.begin_trial();
            entries.retain(|entry| {
                let value = entry.load(scan, run).and_then(|()| run.compute(filter));
                let truth = value.and_then(|value| value.truth(run.cx));
                truth.is_err() || matches!(truth, Ok(Some(true)))
            });
            *run.cx = own;
        }
        run.rows_examined += (count - entries.len()) as u64;
        let skipped = self.unfetched.min(entries.len());
        self.unfetched -= skipped;
        self.ready.extend(entries.drain(..skipped));
        sql_types::work::spend(ROW_WORK * count)
    }

    /// Fetches the rows of entries where they are needed, and queues them.
    async fn complete(
        &mut self,
        page: (Vec<Found>, bool),
        transaction: &Transaction,
    ) -> Result<()> {
        let mut stored = None;
        if self.lacks_rows(&page.0, page.1) {
            let keys: Vec<Bytes> = page.0.iter().map(|row| row.key.clone()).collect();
            stored =
                Some(transaction.get_many(&keys, self.reader.view()).await.map_err(store_error)?);
        }
        self.queue(page, stored)
    }

    fn has_locked_entries(&self, were_points: bool) -> bool {
        self.reader.locking.is_some_and(|locking| were_points || locking.gaps)
    }

    /// Returns whether these are entries whose rows must be fetched now.
    fn lacks_rows(&self, rows: &[Found], were_points: bool) -> bool {
        rows.first().is_some_and(|row| row.entry.is_some())
            && !self.has_locked_entries(were_points)
            && (!self.scan.covering || self.reader.verifies)
    }

    /// Queues rows, or entries with the `stored` rows that they lacked.
    fn queue(
        &mut self,
        (mut rows, were_points): (Vec<Found>, bool),
        stored: Option<Vec<Option<Bytes>>>,
    ) -> Result<()> {
        let are_entries = rows.first().is_some_and(|row| row.entry.is_some());
        if let Some(stored) = stored {
            if self.reader.locking.is_none()
                && !self.reader.verifies
                && stored.iter().any(Option::is_none)
            {
                return Err(self.scan.layout.corrupt("an index entry has no row"));
            }
            rows = with_rows(rows, stored).collect();
        }
        match self.reader.locking.is_none()
            || (self.has_locked_entries(were_points) && !are_entries)
        {
            true if self.ready.is_empty() => self.ready = rows.into(),
            true => self.ready.extend(rows),
            false => self.candidates.extend(rows),
        }
        Ok(())
    }

    /// Locks the next candidates, and makes their newest versions ready.
    async fn lock_candidates(&mut self, locking: Locking, run: &mut Run<'_>) -> Result<()> {
        let (mut rows, mut count) = (Vec::new(), self.reader.wanted.unwrap_or(KEYS_PER_REQUEST));
        if locking.gaps && locking.mode == Mode::Shared {
            // The requests of a subquery grow while its rows fail to match.
            count = count.max(self.locked);
        }
        while rows.len() < count.clamp(1, KEYS_PER_REQUEST) {
            let Some(row) = self.candidates.pop_front() else { break };
            if row.may_match(self.scan, run).await? {
                rows.push(row);
            }
        }
        let keys: Vec<Bytes> = rows.iter().map(|row| row.key.clone()).collect();
        self.locked += keys.len();
        let newest = locking.lock_and_get(&keys, run.transaction).await?;
        self.ready.extend(with_rows(rows, newest));
        Ok(())
    }

    async fn accepts(&mut self, row: Found, run: &mut Run<'_>) -> Result<bool> {
        run.rows_examined += 1;
        row.load(self.scan, run)?;
        if let Some(search) = &self.search {
            search.recognize(&row.key, &run.slots[self.scan.first..]);
        }
        if let Some((index, key)) = row.entry.filter(|_| self.reader.verifies)
            && !key.starts_with(&self.scan.layout.parts_key(index, &run.slots[self.scan.first..]))
        {
            return Ok(false);
        }
        if self.seen.as_ref().is_some_and(|seen| seen.contains(&row.key)) {
            return Ok(false);
        }
        if let Some(filter) = self.scan.residual()
            && !run.holds(filter).await?
        {
            return Ok(false);
        }
        if self.scan.lock.is_none() && self.scan.layout.table.kind == TableKind::Offsets {
            Box::pin(warn_of_outdated(self.scan, run)).await?;
        }
        if let Some(seen) = &mut self.seen {
            seen.insert(Bytes::copy_from_slice(&row.key));
        }
        Ok(self.count_returned())
    }
}

impl Advance for ScanCursor<'_> {
    fn advance_now(&mut self, run: &mut Run<'_>) -> Result<Option<bool>> {
        if let Some(bulk) = &mut self.bulk {
            return Ok(bulk.next_now(run)?.then(|| self.count_returned()));
        }
        let filter = self.scan.residual();
        if !self.started
            || self.reader.verifies
            || !self.is_plain()
            || filter.is_some_and(|it| it.waits)
        {
            return Ok(None);
        }
        while !run.must_pause() {
            let Some(row) = self.ready.pop_front() else {
                return Ok(self.reader.is_finished().then_some(false));
            };
            run.rows_examined += 1;
            row.load(self.scan, run)?;
            if filter.map_or(Ok(true), |filter| run.holds_now(filter))? {
                return Ok(Some(self.count_returned()));
            }
            run.count_row()?;
        }
        Ok(None)
    }

    fn stop_reducing(&mut self) {
        self.reduction = Reduction::None;
        self.bulk.iter_mut().for_each(|bulk| bulk.stop_reducing());
    }

    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            if !self.started {
                if self.scan.lock.is_none()
                    && let Some(key) = only_key(self.scan, run)
                {
                    return self.read_only_row(key.into(), run).await;
                }
                Box::pin(self.start(run)).await?;
            }
            if let Some(loose) = &mut self.loose {
                return Box::pin(loose.next(&mut self.reader.spans, run)).await;
            }
            let interleaved = run.interleaved.filter(|it| it.first == self.scan.first);
            let may_be_stale = self.reader.locking.is_some()
                && run.interleaved.is_some_and(|it| it.cascades_to_join);
            loop {
                if self.announced == 0 && !self.ready.is_empty() {
                    self.announced = announce(self.scan, &self.ready, self.reader.wanted, run);
                }
                if let Some(mut row) = self.ready.pop_front() {
                    self.announced = self.announced.saturating_sub(1);
                    if may_be_stale && !Box::pin(row.reload(run.transaction)).await? {
                        continue;
                    }
                    if self.accepts(row, run).await? {
                        return Ok(true);
                    }
                    run.pause().await?;
                } else if let Some(bulk) = &mut self.bulk {
                    if bulk.next(run).await? {
                        return Ok(self.count_returned());
                    }
                    Box::pin(self.fill_bulk(run)).await?;
                } else if let Some(locking) =
                    self.reader.locking.filter(|_| !self.candidates.is_empty())
                {
                    Box::pin(self.lock_candidates(locking, run)).await?;
                } else if self.reader.is_finished() {
                    return Ok(false);
                } else if let Some(walk) =
                    self.walk.as_mut().filter(|_| !self.reader.spans[0].point)
                {
                    // The write of one row may decide whether the next one matches.
                    let is_careful = interleaved.is_some() && self.scan.filter.is_some();
                    let wanted = if is_careful { Some(1) } else { self.reader.wanted };
                    let rows = Box::pin(walk.step(&mut self.reader.spans, wanted, run)).await?;
                    self.ready.extend(rows);
                } else if let Some(range) = self.take_long_range() {
                    let bulk =
                        BulkScan::new(self.scan, range, self.reduction, self.reader.wanted, run);
                    self.bulk = Some(Box::new(bulk));
                } else {
                    Box::pin(self.fetch(run)).await?;
                    run.pause().await?;
                }
            }
        })
    }
}

/// If `node` is a scan, other nodes may reduce its rows.
pub(super) fn reducing<'p>(node: &'p Node, reduction: Reduction<'p>) -> Cursor<'p> {
    match &node.operator {
        Operator::Scan(scan) => Cursor::with_state(node, ScanCursor::new(scan).reducing(reduction)),
        _ => Cursor::new(node),
    }
}
