//! The locking read of index ranges under READ COMMITTED.
//!
//! InnoDB moves a cursor over the range, which holds uncommitted rows too. It waits at each row
//! that another transaction writes, keeps the locks of the rows that match, and locks no gaps.
//! After a wait, it finds whatever has been committed ahead of the cursor meanwhile.
//!
//! This module gets the same rows a page at a time. It asks where the first uncommitted write is,
//! reads up to there, and locks the rows that match without waiting. If that fails, or if a row has
//! changed since the question, it takes a single row, waits for it, and reads the rest again.

use std::collections::VecDeque;

use bytes::Bytes;
use futures_util::future::try_join_all;
use sql_store::{KeyRange, Transaction, View, Wait, Writers};
use sql_types::{Error, Result};

use super::batches::announce;
use super::found::{Found, with_rows};
use super::locking::Locking;
use super::run::Run;
use super::span::{KEYS_PER_REQUEST, RANGES_AT_ONCE, SHORT_PAGE_ROWS, Span, only};
use crate::errors::store_error;
use crate::ir::{OnConflict, Scan};
use crate::layout::PRIMARY;

/// MySQL's error for a lock that is taken, if the request does not wait.
const WOULD_WAIT: u16 = 3572;

pub(super) struct RangeWalk<'p> {
    scan: &'p Scan,
    locking: Locking,
    /// How many rows the next step reads at most.
    page_rows: usize,
    /// How many ranges the next step reads at most.
    ranges_max: usize,
    /// The position of the last row that has matched.
    last: Option<Bytes>,
}

/// The rows from the cursor on.
struct Page {
    rows: Vec<Found>,
    /// No row is left out up to the far end of this range.
    reach: KeyRange,
}

impl<'p> RangeWalk<'p> {
    pub fn new(scan: &'p Scan, locking: Locking, wanted: Option<usize>) -> RangeWalk<'p> {
        let page_rows = wanted.unwrap_or(KEYS_PER_REQUEST).clamp(1, KEYS_PER_REQUEST);
        RangeWalk { scan, locking, page_rows, ranges_max: RANGES_AT_ONCE, last: None }
    }

    /// Returns some locked rows from the front of `spans`, and removes the keys that it has passed.
    /// The first span is not a point.
    pub async fn step(
        &mut self,
        spans: &mut VecDeque<Span>,
        wanted: Option<usize>,
        run: &mut Run<'_>,
    ) -> Result<Vec<Found>> {
        let (transaction, index) = (run.transaction, spans[0].index);
        let ranges = spans.iter().take(self.ranges_max);
        let ranges = ranges.take_while(|span| !span.point && span.index == index);
        let mut ranges: Vec<KeyRange> = ranges.map(|span| span.range.clone()).collect();
        let is_semi_consistent = index == PRIMARY
            && self.scan.lock.is_some_and(|lock| lock.conflict == OnConflict::WaitIfMatching);
        let asked = if is_semi_consistent { &[] } else { &ranges[..] };
        let Writers { first, timestamp } = self.find_writers(asked, transaction).await?;
        if let Some((at, written)) = first {
            ranges.truncate(at + 1);
            ranges[at] = ranges[at].and(&self.before(&written));
            ranges.retain(|range| !range.is_empty());
            if ranges.is_empty() {
                if index == PRIMARY && written == only(&written.start) {
                    let row = Found::new(self.scan, index, written.start, Bytes::new())?;
                    return self.wait_for(row, spans, run).await;
                }
                // A lock that is kept on an index entry would block the holder of its row.
                ranges.push(written);
                Writers::wait(transaction, &ranges, self.locking.wait)
                    .await
                    .map_err(store_error)?;
            }
        }

        let mut page = self.read(index, &ranges, transaction).await?;
        let mut first_is_written = false;
        if index != PRIMARY && !page.rows.is_empty() {
            first_is_written = !self.read_rows(&mut page, transaction).await?;
        }
        let has_changed = transaction.has_read_past(timestamp);
        if has_changed && ranges.len() > 1 {
            // The ranges were read at different instants, so a row may have moved between them.
            self.ranges_max = 1;
            return Ok(Vec::new());
        }
        if first_is_written {
            return self.wait_for(page.rows.swap_remove(0), spans, run).await;
        }
        if has_changed {
            page.truncate(1);
            self.page_rows = 1;
        }
        self.lock(page, timestamp, spans, wanted, run).await
    }

    async fn find_writers(
        &self,
        ranges: &[KeyRange],
        transaction: &Transaction,
    ) -> Result<Writers> {
        Writers::find(transaction, ranges, self.scan.direction()).await.map_err(store_error)
    }

    /// Reads the ranges, as far as their first pages join up.
    async fn read(
        &mut self,
        index: usize,
        ranges: &[KeyRange],
        transaction: &Transaction,
    ) -> Result<Page> {
        let most = if ranges.len() > 1 { SHORT_PAGE_ROWS } else { KEYS_PER_REQUEST };
        let (page_rows, direction) = (self.page_rows.min(most), self.scan.direction());
        let reads = ranges.iter().map(|range| async move {
            let scan = transaction.scan(range.clone(), direction, View::Newest);
            let mut scan = scan.expecting(page_rows);
            Ok((scan.next_page().await?, scan.is_finished()))
        });
        let pages = try_join_all(reads).await.map_err(store_error)?;
        self.page_rows = (4 * self.page_rows).min(KEYS_PER_REQUEST);
        self.ranges_max = (2 * self.ranges_max).min(RANGES_AT_ONCE);
        let mut page = Page { rows: Vec::new(), reach: ranges[ranges.len() - 1].clone() };
        for (entries, is_finished) in pages {
            for (key, data) in entries {
                page.rows.push(Found::new(self.scan, index, key, data)?);
            }
            if !is_finished {
                page.truncate(page.rows.len());
                self.ranges_max = 1;
                break;
            }
        }
        Ok(page)
    }

    /// Reads the rows that index entries point to, up to the first that another transaction writes.
    /// Returns false if that is the first of all.
    async fn read_rows(&self, page: &mut Page, transaction: &Transaction) -> Result<bool> {
        let ranges: Vec<KeyRange> = page.rows.iter().map(|row| only(&row.key)).collect();
        match self.find_writers(&ranges, transaction).await?.first {
            Some((0, _)) => return Ok(false),
            Some((at, _)) => page.truncate(at),
            None => {}
        }
        let keys: Vec<Bytes> = page.rows.iter().map(|row| row.key.clone()).collect();
        let stored = transaction.get_many(&keys, View::Newest).await.map_err(store_error)?;
        for (row, data) in page.rows.iter_mut().zip(stored) {
            if let Some(data) = data {
                (row.data, row.whole) = (data, true);
            }
        }
        Ok(true)
    }

    /// Locks the rows of a page that match. `timestamp` is that of the state that was read.
    async fn lock(
        &mut self,
        page: Page,
        timestamp: u64,
        spans: &mut VecDeque<Span>,
        wanted: Option<usize>,
        run: &mut Run<'_>,
    ) -> Result<Vec<Found>> {
        let Page { rows, mut reach } = page;
        let (mut matching, mut announced) = (Vec::<Found>::new(), 0);
        let has_subquery = self.scan.filter.as_ref().is_some_and(|it| it.waits);
        for (at, row) in rows.iter().enumerate() {
            if let Some(last) = matching.last()
                && wanted.is_some_and(|wanted| matching.len() >= wanted)
            {
                reach = only(last.position());
                self.page_rows = self.page_rows.min(SHORT_PAGE_ROWS);
                break;
            }
            if has_subquery && at >= announced {
                let wanted = wanted.map(|wanted| wanted.saturating_sub(matching.len()));
                announced = at + announce(self.scan, &rows[at..], wanted, run);
            }
            if row.may_match(self.scan, run).await? {
                matching.push(row.clone());
            }
        }
        if !matching.is_empty() {
            let keys: Vec<Bytes> = matching.iter().map(|row| row.key.clone()).collect();
            let at_once = Locking { wait: Wait::No, ..self.locking };
            match at_once.lock_and_get(&keys, run.transaction).await {
                Ok(newest) if !run.transaction.has_read_past(timestamp) => {
                    self.last = matching.last().map(|row| row.position().clone());
                    matching = with_rows(matching, newest).collect();
                }
                Err(error) if error.code != WOULD_WAIT => return Err(error),
                _ => return self.wait_for(matching.swap_remove(0), spans, run).await,
            }
        }
        self.pass(&reach, spans);
        Ok(matching)
    }

    /// Moves the cursor to one row, and waits for its lock. As in InnoDB, that lock is kept even if
    /// the row then does not match.
    async fn wait_for(
        &mut self,
        row: Found,
        spans: &mut VecDeque<Span>,
        run: &mut Run<'_>,
    ) -> Result<Vec<Found>> {
        self.page_rows = self.page_rows.min(SHORT_PAGE_ROWS);
        self.pass(&only(row.position()), spans);
        let key = std::slice::from_ref(&row.key);
        let newest = self.locking.lock_and_get(key, run.transaction).await?;
        let Some(row) = with_rows(vec![row], newest).next() else { return Ok(Vec::new()) };
        if let Some((index, _)) = row.entry {
            // A row that has moved ahead of the cursor comes when its turn in the order has come.
            row.load(self.scan, run)?;
            let entry = self.scan.layout.entry(index, &row.key, &run.slots[self.scan.first..]);
            if spans.iter().any(|span| span.range.contains(&entry.key)) {
                return Ok(Vec::new());
            }
            if self.scan.saves_sort {
                return self.keep_order(row, entry.key, run).await;
            }
        }
        Ok(vec![row])
    }

    /// Fails if a row that was waited for now belongs before one that has been returned. InnoDB
    /// reports a deadlock then, because the waiting cursor has locked the row's old entry.
    async fn keep_order(
        &mut self,
        row: Found,
        position: Bytes,
        run: &mut Run<'_>,
    ) -> Result<Vec<Found>> {
        if !row.may_match(self.scan, run).await? {
            return Ok(Vec::new());
        }
        let passed = self.last.replace(row.position().clone());
        if passed.is_some_and(|passed| self.before(&only(&passed)).contains(&position)) {
            return Err(Error::deadlock());
        }
        Ok(vec![row])
    }

    /// Removes the keys up to the far end of `reach`.
    fn pass(&self, reach: &KeyRange, spans: &mut VecDeque<Span>) {
        let rest = if self.scan.backward { below(reach) } else { above(reach) };
        while let Some(span) = spans.front_mut() {
            span.range = span.range.and(&rest);
            if !span.range.is_empty() {
                break;
            }
            spans.pop_front();
        }
    }

    /// Returns the keys that the cursor passes before it comes to a range.
    fn before(&self, range: &KeyRange) -> KeyRange {
        if self.scan.backward { above(range) } else { below(range) }
    }
}

impl Page {
    /// Keeps the first rows, and leaves all that follows them to a later step.
    fn truncate(&mut self, count: usize) {
        self.rows.truncate(count);
        if let Some(last) = self.rows.last() {
            self.reach = only(last.position());
        }
    }
}

fn below(range: &KeyRange) -> KeyRange {
    KeyRange { start: Bytes::new(), end: Some(range.start.clone()) }
}

fn above(range: &KeyRange) -> KeyRange {
    KeyRange { start: range.end.clone().expect("a range within an index has an end"), end: None }
}
