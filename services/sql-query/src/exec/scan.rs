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

mod prefetch;

use std::collections::{HashSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::try_join_all;
use sql_store::{Direction, Isolation, Locked, Mode, Transaction, View, Wait};
use sql_types::{Result, Value};

use super::bulk::BulkScan;
use super::fragment::Reduction;
use super::loose::LooseScan;
use super::outdated_offsets::warn_of_outdated;
use super::ranges::{Span, spans};
use super::read_committed::RangeWalk;
use super::rivals::{self, Intersection, Race, Rest, row_span};
use super::{Advance, Next, Run};
use crate::errors::store_error;
use crate::expr::Op;
use crate::fulltext::Search;
use crate::layout::PRIMARY;
use crate::plan::{Lock, OnConflict, Scan, Strength};
use crate::schema::TableKind;
pub(super) use prefetch::prefetch;

/// How many keys one request reads or locks, and how many ranges are read at once.
pub(super) const KEYS_PER_REQUEST: usize = 512;
pub(super) const RANGES_AT_ONCE: usize = 32;
/// The first page of a range that is read together with others.
pub(super) const SHORT_PAGE_ROWS: usize = 32;

pub(super) struct ScanCursor<'p> {
    scan: &'p Scan,
    started: bool,
    spans: VecDeque<Span>,
    /// Ranges that have been opened, each with its index and with what was read ahead.
    opened: VecDeque<(usize, Entries, sql_store::Scan)>,
    /// The rest of a long range, which comes before the opened ones.
    bulk: Option<Box<BulkScan<'p>>>,
    reduction: Reduction<'p>,
    /// Rows that still need their lock.
    candidates: VecDeque<Found>,
    ready: VecDeque<Found>,
    /// The keys of the rows so far, if a row could be found twice.
    seen: Option<HashSet<Bytes>>,
    locking: Option<Locking>,
    walk: Option<RangeWalk<'p>>,
    /// The full-text search that has named the rows to read.
    search: Option<Arc<Search>>,
    /// Whether index entries may be out of date. An entry of the snapshot is, if the transaction
    /// has changed a row that another had changed since the snapshot.
    verifies: bool,
    /// How many more rows the query is expected to take.
    wanted: Option<usize>,
    /// How many keys the last request with a limit took. Requests grow while rows fail to match.
    step: usize,
    race: Option<Box<Race>>,
    intersection: Option<Intersection>,
    loose: Option<Box<LooseScan<'p>>>,
    /// How many more entries lie within the offset, and so need no row.
    unfetched: usize,
}

#[derive(Clone, Copy)]
pub(super) struct Locking {
    pub mode: Mode,
    pub wait: Wait,
    pub gaps: bool,
}

pub(super) struct Found {
    pub key: Bytes,
    /// The stored row, or the columns in its index entry.
    pub data: Bytes,
    /// The secondary index and the key under which it was found.
    pub entry: Option<(usize, Bytes)>,
    /// Whether `data` is the stored row.
    pub whole: bool,
}

impl<'p> ScanCursor<'p> {
    pub fn new(scan: &'p Scan) -> ScanCursor<'p> {
        ScanCursor {
            scan,
            started: false,
            spans: VecDeque::new(),
            opened: VecDeque::new(),
            bulk: None,
            reduction: Reduction::None,
            candidates: VecDeque::new(),
            ready: VecDeque::new(),
            seen: None,
            locking: None,
            walk: None,
            search: None,
            verifies: false,
            wanted: None,
            step: 0,
            race: None,
            intersection: None,
            loose: None,
            unfetched: 0,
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
        self.wanted = run.rows_for(scan.limit.as_ref())?;
        // What a statement that writes while it reads sees of its own changes depends on the index.
        let has_rivals = !scan.tactics.rivals.is_empty() && run.interleaved.is_none();
        if has_rivals && scan.lock.is_none() {
            self.race = Some(Box::default());
        } else if has_rivals
            && let Some(winner) = Box::pin(rivals::settle(scan, &spans, self.wanted, run)).await?
        {
            spans = winner.spans;
        }
        let has_several = spans.first().zip(spans.last()).is_some_and(|(a, b)| a.index != b.index);
        if scan.backward {
            spans.reverse();
        }
        self.spans = spans.into();
        self.locking = scan.lock.and_then(|lock| Locking::new(lock, run));
        if let Some(condition) = &scan.search
            && let Op::Match(of) = &condition.op
        {
            let text = run.evaluate(&condition.args[0]).await?;
            let search = run.search(of, &text, Some(self.view())).await?;
            self.spans = search.candidates()?.into_iter().map(row_span).collect();
            self.search = Some(search);
        }
        self.verifies = self.locking.is_none()
            && isolation == Isolation::RepeatableRead
            && run.transaction.has_writes();
        for span in self.spans.iter_mut().filter(|span| self.verifies && span.index != PRIMARY) {
            span.point = span.point && !run.transaction.has_written(&span.range.start);
        }
        let rows_move = self.locking.is_some_and(|locking| !locking.gaps);
        let walks = self.locking.filter(|locking| rows_move && locking.wait != Wait::Skip);
        self.walk = walks.map(|locking| RangeWalk::new(scan, locking, self.wanted));
        let merges = scan.probes.iter().any(|probe| probe.index != scan.probes[0].index);
        if rows_move || merges || has_several {
            self.seen = Some(HashSet::new());
        }
        if scan.tactics.intersection.is_some() {
            self.intersection = Box::pin(rivals::intersection(scan, run)).await?;
        }
        // These rely on the values in index entries.
        if self.locking.is_none() && !self.verifies {
            self.loose = scan.tactics.loose.map(|loose| Box::new(LooseScan::new(scan, loose)));
            if let Some(limit) = scan.limit.as_ref().filter(|_| scan.tactics.skips_offset) {
                self.unfetched = usize::try_from(run.limit(limit)?.1).unwrap_or(usize::MAX);
            }
        }
        Ok(())
    }

    fn view(&self) -> View {
        if self.locking.is_some() { View::Newest } else { View::Snapshot }
    }

    fn shows_replaced(&self, index: usize) -> bool {
        self.verifies && index != PRIMARY && self.scan.layout.indexes[index].unique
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

    /// Takes the range whose first page has been used up, if its rows need no other request.
    fn take_long_range(&mut self) -> Option<(usize, sql_store::Scan)> {
        let (index, ahead, scan) = self.opened.front()?;
        let has_rows = *index == PRIMARY || (self.scan.covering && !self.verifies);
        // A rival that wins must be told at which key the scan stands.
        let is_followed = self.race.is_none() || !self.scan.backward;
        if !(ahead.is_empty() && !scan.is_finished() && has_rows && is_followed && self.is_plain())
        {
            return None;
        }
        self.opened.pop_front().map(|(index, _, scan)| (index, scan))
    }

    /// Reads on in the long range, unless a rival wins.
    async fn fill_bulk(&mut self, run: &mut Run<'_>) -> Result<()> {
        let Some(bulk) = &mut self.bulk else { return Ok(()) };
        if let Some((race, (rows, from))) = self.race.as_mut().zip(bulk.progress())
            && let Some(rest) =
                Box::pin(race.follow_from(from, (rows, rows), self.scan, run)).await?
        {
            self.bulk = None;
            self.go_on_with(rest);
        } else if !bulk.fill(run).await? {
            self.bulk = None;
        }
        Ok(())
    }

    fn count_returned(&mut self) -> bool {
        self.wanted = self.wanted.map(|wanted| wanted.saturating_sub(1));
        true
    }

    /// Returns how many keys to read next.
    fn next_step(&mut self) -> usize {
        let wanted = self.wanted.unwrap_or(KEYS_PER_REQUEST).max(1);
        self.step = wanted.max(2 * self.step).min(KEYS_PER_REQUEST);
        self.step
    }

    /// Reads some more rows into `ready` or `candidates`.
    async fn fetch(&mut self, run: &mut Run<'_>) -> Result<()> {
        let scan = self.scan;
        if let Some(race) =
            self.race.as_mut().filter(|_| self.step == 0 && scan.tactics.rival_leads())
            && let Some(rest) = Box::pin(race.lead(scan, run)).await?
        {
            self.go_on_with(rest);
            return Ok(());
        }
        let (mut rows, were_points) = self.read(run.transaction).await?;
        let is_last = self.spans.is_empty() && self.opened.is_empty();
        if let Some(race) = self.race.as_mut().filter(|_| !is_last)
            && let Some(rest) = Box::pin(race.follow(&rows, scan, run)).await?
        {
            self.go_on_with(rest);
            return Ok(());
        }
        if rows.first().is_some_and(|row| !row.whole) && scan.lock.is_none() {
            self.screen(&mut rows, run)?;
        }
        self.complete((rows, were_points), run.transaction).await
    }

    /// Leaves the planned index for the rows that a rival has found.
    fn go_on_with(&mut self, rest: Rest) {
        self.opened.clear();
        self.spans.clear();
        self.step = 1;
        match rest {
            Rest::Rows(rows) => self.ready.extend(rows),
            Rest::Keys(keys) => self.spans.extend(keys.into_iter().map(row_span)),
        }
    }

    /// Drops the entries whose rows cannot match, and passes on those whose rows nobody looks at.
    fn screen(&mut self, entries: &mut Vec<Found>, run: &mut Run<'_>) -> Result<()> {
        let (scan, count) = (self.scan, entries.len());
        if let Some(intersection) = &self.intersection {
            entries.retain(|entry| intersection.keys.contains(&entry.key));
        }
        if let Some(filter) = scan.tactics.entry_filter.as_ref().filter(|_| !self.verifies) {
            // An entry that causes a warning is kept, so that the check of its row reports it.
            let trial = run.trial_context();
            let own = std::mem::replace(run.cx, trial);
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
        sql_types::work::spend(super::ROW_WORK * count)
    }

    /// Reads the next rows or entries. Also returns whether they were looked up by their keys.
    async fn read(&mut self, transaction: &Transaction) -> Result<(Vec<Found>, bool)> {
        let points = self.has_points_next();
        let read = if points {
            self.read_points(transaction).await?
        } else {
            self.read_page(transaction).await?
        };
        let Some((index, entries)) = read else { return Ok((Vec::new(), points)) };
        Ok((self.rows_of(index, entries)?, points))
    }

    fn has_points_next(&self) -> bool {
        self.opened.is_empty() && self.spans.front().is_some_and(|span| span.point)
    }

    fn rows_of(&self, index: usize, entries: Entries) -> Result<Vec<Found>> {
        let rows = entries.into_iter().map(|(key, data)| Found::new(self.scan, index, key, data));
        let mut rows = rows.collect::<Result<Vec<Found>>>()?;
        if self.shows_replaced(index) {
            // Rows with equal entries come once each, in the order of their primary keys.
            for equal in rows.chunk_by_mut(|one, other| one.entry == other.entry) {
                equal.sort_by(|one, other| one.key.cmp(&other.key));
                if self.scan.backward {
                    equal.reverse();
                }
            }
            rows.dedup_by(|one, other| (&one.entry, &one.key) == (&other.entry, &other.key));
        }
        Ok(rows)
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
            stored = Some(transaction.get_many(&keys, self.view()).await.map_err(store_error)?);
        }
        self.queue(page, stored)
    }

    fn has_locked_entries(&self, were_points: bool) -> bool {
        self.locking.is_some_and(|locking| were_points || locking.gaps)
    }

    /// Returns whether these are entries whose rows must be fetched now.
    fn lacks_rows(&self, rows: &[Found], were_points: bool) -> bool {
        rows.first().is_some_and(|row| row.entry.is_some())
            && !self.has_locked_entries(were_points)
            && (!self.scan.covering || self.verifies)
    }

    /// Queues rows, or entries with the `stored` rows that they lacked.
    fn queue(
        &mut self,
        (mut rows, were_points): (Vec<Found>, bool),
        stored: Option<Vec<Option<Bytes>>>,
    ) -> Result<()> {
        let are_entries = rows.first().is_some_and(|row| row.entry.is_some());
        if let Some(stored) = stored {
            if self.locking.is_none() && !self.verifies && stored.iter().any(Option::is_none) {
                return Err(self.scan.layout.corrupt("an index entry has no row"));
            }
            rows = with_rows(rows, stored).collect();
        }
        match self.locking.is_none() || (self.has_locked_entries(were_points) && !are_entries) {
            true if self.ready.is_empty() => self.ready = rows.into(),
            true => self.ready.extend(rows),
            false => self.candidates.extend(rows),
        }
        Ok(())
    }

    /// Takes the next keys to look up, which are of one index.
    fn take_points(&mut self) -> (usize, Vec<Bytes>) {
        let (index, step) = (self.spans[0].index, self.next_step());
        let count =
            self.spans.iter().take(step).take_while(|s| s.point && s.index == index).count();
        (index, self.spans.drain(..count).map(|span| span.range.start).collect())
    }

    async fn read_points(&mut self, transaction: &Transaction) -> Result<Option<Page>> {
        let (index, keys) = self.take_points();
        let values = match self.locking {
            Some(locking) => locking.lock_and_get(&keys, transaction).await?,
            None => transaction.get_many(&keys, View::Snapshot).await.map_err(store_error)?,
        };
        Ok(Some((index, found_points(keys, values))))
    }

    async fn read_page(&mut self, transaction: &Transaction) -> Result<Option<Page>> {
        if self.opened.is_empty() && !self.spans.is_empty() {
            Box::pin(self.open_ranges(transaction)).await?;
        }
        let Some((index, ahead, scan)) = self.opened.front_mut() else { return Ok(None) };
        let (index, mut page) = (*index, std::mem::take(ahead));
        if page.is_empty() {
            page = scan.next_page().await.map_err(store_error)?;
        }
        if page.is_empty() {
            self.opened.pop_front();
        }
        // Short ranges share one request for their rows.
        while self.opened.front().is_some_and(|(_, _, scan)| scan.is_finished()) && !page.is_empty()
        {
            self.opened.pop_front();
            match self.opened.front_mut() {
                Some((next, ahead, _)) if *next == index => page.append(ahead),
                _ => break,
            }
        }
        Ok(Some((index, page)))
    }

    async fn open_ranges(&mut self, transaction: &Transaction) -> Result<()> {
        let direction = if self.scan.backward { Direction::Backward } else { Direction::Forward };
        let (view, prefetches) = (self.view(), self.step > 0 && self.wanted.is_none());
        let gaps = self.locking.filter(|locking| locking.gaps);
        let at_once = if gaps.is_some() && self.wanted.is_some() { 1 } else { RANGES_AT_ONCE };
        let count = self.spans.iter().take(at_once).take_while(|span| !span.point).count();
        let page_rows = match self.next_step() {
            step if count > 1 || prefetches => step.min(SHORT_PAGE_ROWS),
            step => step,
        };
        let mut spans: Vec<Span> = self.spans.drain(..count).collect();
        if gaps.is_some() && self.wanted.is_some() {
            // A query with a limit locks its range only as far as it is likely to read.
            let Span { index, range, .. } = &mut spans[0];
            let mut peek = transaction.scan(range.clone(), direction, view).expecting(page_rows);
            if let Some((last, _)) = peek.next_page().await.map_err(store_error)?.pop()
                && !peek.is_finished()
            {
                let mut rest = range.clone();
                if self.scan.backward {
                    (rest.end, range.start) = (Some(last.clone()), last);
                } else {
                    rest.start = [&last[..], &[0]].concat().into();
                    range.end = Some(rest.start.clone());
                }
                self.spans.push_front(Span { index: *index, range: rest, point: false });
            }
        }
        if let Some(Locking { mode, wait, .. }) = gaps {
            for span in &spans {
                transaction
                    .lock_range(span.range.clone(), mode, wait)
                    .await
                    .map_err(store_error)?;
            }
        }
        let opened = spans.into_iter().map(|Span { index, range, .. }| {
            let scan = transaction.scan(range, direction, view).expecting(page_rows);
            let mut scan = scan.showing_replaced(self.shows_replaced(index));
            async move { Ok((index, scan.next_page().await?, scan)) }
        });
        let opened: Vec<_> = opened.collect();
        self.opened = try_join_all(opened).await.map_err(store_error)?.into();
        Ok(())
    }

    /// Locks the next candidates, and makes their newest versions ready.
    async fn lock_candidates(&mut self, locking: Locking, run: &mut Run<'_>) -> Result<()> {
        let mut rows = Vec::new();
        while rows.len() < self.wanted.unwrap_or(KEYS_PER_REQUEST).clamp(1, KEYS_PER_REQUEST) {
            let Some(row) = self.candidates.pop_front() else { break };
            if row.may_match(self.scan, run).await? {
                rows.push(row);
            }
        }
        let keys: Vec<Bytes> = rows.iter().map(|row| row.key.clone()).collect();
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
        if let Some((index, key)) = row.entry.filter(|_| self.verifies)
            && !key.starts_with(&self.scan.layout.parts_key(index, &run.slots[self.scan.first..]))
        {
            return Ok(false);
        }
        if self.seen.as_ref().is_some_and(|seen| seen.contains(&row.key)) {
            return Ok(false);
        }
        if let Some(filter) = &self.scan.filter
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

impl Found {
    /// Makes a row of a key and a value of an index.
    pub fn new(scan: &Scan, index: usize, key: Bytes, data: Bytes) -> Result<Found> {
        if index == PRIMARY {
            return Ok(Found { key, data, entry: None, whole: true });
        }
        let (row_key, data) = scan.layout.decode_entry(&data)?;
        Ok(Found { key: row_key, data, entry: Some((index, key)), whole: false })
    }

    /// Returns the key under which it was found.
    pub fn position(&self) -> &Bytes {
        self.entry.as_ref().map_or(&self.key, |(_, key)| key)
    }

    /// Reads a locked row again. Returns false if it is gone.
    async fn reload(&mut self, transaction: &Transaction) -> Result<bool> {
        let stored = transaction.get_many(std::slice::from_ref(&self.key), View::Newest).await;
        let Some(data) = stored.map_err(store_error)?.pop().flatten() else { return Ok(false) };
        self.data = data;
        Ok(true)
    }

    /// Puts it into the slots.
    pub fn load(&self, scan: &Scan, run: &mut Run<'_>) -> Result<()> {
        let Scan { first, decoder, computed, layout, .. } = scan;
        let columns = *first..first + layout.table.columns.len();
        decoder.decode(&self.data, &mut run.slots[columns.clone()])?;
        if self.whole && !computed.is_empty() {
            let mut values = run.slots[columns.clone()].to_vec();
            run.regenerate(&mut values, computed)?;
            run.fill(*first, values);
        }
        if scan.lock.is_some() {
            run.slots[columns.end] = Value::Binary(self.key.clone());
        }
        Ok(())
    }

    /// Returns false if the row is known to fail the scan's filter, and so needs no lock.
    pub async fn may_match(&self, scan: &Scan, run: &mut Run<'_>) -> Result<bool> {
        let filter = scan.filter.as_ref().filter(|filter| self.whole && !filter.volatile);
        let Some(filter) = filter else { return Ok(true) };
        self.load(scan, run)?;
        run.pause().await?;
        let holds = run.holds(filter).await?;
        run.rows_examined += u64::from(!holds);
        Ok(holds)
    }
}

type Entries = Vec<(Bytes, Bytes)>;
/// Keys and values with the index that they belong to.
type Page = (usize, Entries);

/// Takes a value for each key, and drops the keys that have none.
fn found_points(keys: Vec<Bytes>, values: impl IntoIterator<Item = Option<Bytes>>) -> Entries {
    keys.into_iter().zip(values).filter_map(|(key, value)| Some((key, value?))).collect()
}

/// Gives each row its stored value, and drops those that have none.
pub(super) fn with_rows(
    rows: Vec<Found>,
    stored: Vec<Option<Bytes>>,
) -> impl Iterator<Item = Found> {
    rows.into_iter()
        .zip(stored)
        .filter_map(|(row, data)| Some(Found { data: data?, whole: true, ..row }))
}

impl Advance for ScanCursor<'_> {
    fn advance_now(&mut self, run: &mut Run<'_>) -> Result<Option<bool>> {
        if let Some(bulk) = &mut self.bulk {
            return Ok(bulk.next_now(run)?.then(|| self.count_returned()));
        }
        let filter = self.scan.filter.as_ref();
        if !self.started || self.verifies || !self.is_plain() || filter.is_some_and(|it| it.waits) {
            return Ok(None);
        }
        while !run.must_pause() {
            let Some(row) = self.ready.pop_front() else {
                return Ok((self.spans.is_empty() && self.opened.is_empty()).then_some(false));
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
                Box::pin(self.start(run)).await?;
            }
            if let Some(loose) = &mut self.loose {
                return Box::pin(loose.next(&mut self.spans, run)).await;
            }
            let interleaved = run.interleaved.filter(|it| it.first == self.scan.first);
            let may_be_stale =
                self.locking.is_some() && run.interleaved.is_some_and(|it| it.cascades_to_join);
            loop {
                if let Some(mut row) = self.ready.pop_front() {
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
                } else if let Some(locking) = self.locking.filter(|_| !self.candidates.is_empty()) {
                    Box::pin(self.lock_candidates(locking, run)).await?;
                } else if self.spans.is_empty() && self.opened.is_empty() {
                    return Ok(false);
                } else if let Some(walk) = self.walk.as_mut().filter(|_| !self.spans[0].point) {
                    // The write of one row may decide whether the next one matches.
                    let is_careful = interleaved.is_some() && self.scan.filter.is_some();
                    let wanted = if is_careful { Some(1) } else { self.wanted };
                    let rows = Box::pin(walk.step(&mut self.spans, wanted, run)).await?;
                    self.ready.extend(rows);
                } else if let Some(range) = self.take_long_range() {
                    let bulk = BulkScan::new(self.scan, range, self.reduction, self.wanted, run);
                    self.bulk = Some(Box::new(bulk));
                } else {
                    Box::pin(self.fetch(run)).await?;
                    run.pause().await?;
                }
            }
        })
    }
}

impl Locking {
    pub fn new(lock: Lock, run: &Run<'_>) -> Option<Locking> {
        let read_committed = run.transaction.isolation() == Isolation::ReadCommitted;
        let mode = match lock.strength {
            Strength::Source if read_committed => return None,
            Strength::Source | Strength::Shared => Mode::Shared,
            Strength::Exclusive => Mode::Exclusive,
        };
        let wait = match lock.conflict {
            OnConflict::Wait | OnConflict::WaitIfMatching => Wait::For(run.settings.lock_wait),
            OnConflict::Fail => Wait::No,
            OnConflict::Skip => Wait::Skip,
        };
        Some(Locking { mode, wait, gaps: !read_committed && wait != Wait::Skip })
    }

    /// A key that is skipped has no value.
    pub async fn lock_and_get(
        self,
        keys: &[Bytes],
        transaction: &Transaction,
    ) -> Result<Vec<Option<Bytes>>> {
        let locked =
            transaction.lock_and_get(keys, self.mode, self.wait).await.map_err(store_error)?;
        let values = locked.into_iter().map(|locked| match locked {
            Locked::Value(value) => value,
            Locked::Skipped => None,
        });
        Ok(values.collect())
    }
}
