//! Turns the spans of a scan into pages of rows or index entries.

use std::collections::VecDeque;

use bytes::Bytes;
use futures_util::future::try_join_all;
use sql_store::{Transaction, View};
use sql_types::{Kind, Result};

use crate::errors::store_error;
use crate::exec::found::Found;
use crate::exec::locking::Locking;
use crate::exec::reads::{Entries, found_points};
use crate::exec::span::{KEYS_PER_REQUEST, RANGES_AT_ONCE, SHORT_PAGE_ROWS, Span};
use crate::ir::Scan;
use crate::layout::{PRIMARY, successor};

pub(super) struct Reader<'p> {
    scan: &'p Scan,
    /// The keys that have not been opened, in the order of the scan.
    pub spans: VecDeque<Span>,
    /// Ranges that have been opened, each with its index and with what was read ahead.
    opened: VecDeque<(usize, Entries, sql_store::Scan)>,
    pub locking: Option<Locking>,
    /// Whether index entries may be out of date. An entry of the snapshot is, if the transaction
    /// has changed a row that another had changed since the snapshot.
    pub verifies: bool,
    /// How many more rows the query is expected to take.
    pub wanted: Option<usize>,
    /// How many keys the last request with a limit took. Requests grow while rows fail to match.
    pub step: usize,
    /// Whether its ranges may be read together with the keys between them.
    pub reads_ahead: bool,
    /// Whether a key that is looked up stays unlocked if it does not exist.
    pub spares_missing: bool,
}

impl<'p> Reader<'p> {
    pub fn new(scan: &'p Scan) -> Reader<'p> {
        let (spans, opened, locking, verifies, wanted, step) = Default::default();
        let (reads_ahead, spares_missing) = (false, false);
        Reader { scan, spans, opened, locking, verifies, wanted, step, reads_ahead, spares_missing }
    }

    pub fn is_finished(&self) -> bool {
        self.spans.is_empty() && self.opened.is_empty()
    }

    /// Forgets the keys that are left, and begins with small requests again.
    pub fn clear(&mut self) {
        self.opened.clear();
        self.spans.clear();
        self.step = 1;
    }

    /// Takes the range whose first page has been used up, if its rows need no other request.
    pub fn take_long_range(&mut self) -> Option<(usize, sql_store::Scan)> {
        let has_rows = |index| index == PRIMARY || (self.scan.covering && !self.verifies);
        let long = self.opened.pop_front_if(|(index, ahead, scan)| {
            ahead.is_empty() && !scan.is_finished() && has_rows(*index)
        });
        long.map(|(index, _, scan)| (index, scan))
    }

    pub fn view(&self) -> View {
        if self.locking.is_some() { View::Newest } else { View::Snapshot }
    }

    fn shows_replaced(&self, index: usize) -> bool {
        self.verifies && index != PRIMARY && self.scan.layout.indexes[index].unique
    }

    /// Returns how many keys to read next.
    fn next_step(&mut self) -> usize {
        let wanted = self.wanted.unwrap_or(KEYS_PER_REQUEST).max(1);
        self.step = wanted.max(2 * self.step).min(KEYS_PER_REQUEST);
        self.step
    }

    /// Reads the next rows or entries. Also returns whether they were looked up by their keys.
    pub async fn read(&mut self, transaction: &Transaction) -> Result<(Vec<Found>, bool)> {
        let points = self.has_points_next();
        let read = if points {
            self.read_points(transaction).await?
        } else {
            self.read_page(transaction).await?
        };
        let Some((index, entries)) = read else { return Ok((Vec::new(), points)) };
        Ok((self.rows_of(index, entries)?, points))
    }

    pub fn has_points_next(&self) -> bool {
        self.opened.is_empty() && self.spans.front().is_some_and(|span| span.point)
    }

    pub fn rows_of(&self, index: usize, entries: Entries) -> Result<Vec<Found>> {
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

    /// Takes the next keys to look up, which are of one index.
    pub fn take_points(&mut self) -> (usize, Vec<Bytes>) {
        let (index, step) = (self.spans[0].index, self.next_step());
        let count =
            self.spans.iter().take(step).take_while(|s| s.point && s.index == index).count();
        (index, self.spans.drain(..count).map(|span| span.range.start).collect())
    }

    async fn read_points(&mut self, transaction: &Transaction) -> Result<Option<Page>> {
        let (index, mut keys) = self.take_points();
        let values = match self.locking {
            Some(locking) if self.spares_missing => {
                Box::pin(locking.lock_existing(&mut keys, transaction)).await?
            }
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
        let direction = self.scan.direction();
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
                    rest.start = successor(&last);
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
        if self.reads_ahead && count > 1 {
            let ranges = Vec::from_iter(spans.iter().map(|span| &span.range));
            transaction.read_ahead(&ranges).await.map_err(store_error)?;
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
}

/// Keys and values with the index that they belong to.
type Page = (usize, Entries);

/// Whether the rows between two ranges may be too large to be read on the chance that it pays.
pub(super) fn may_have_large_rows(scan: &Scan) -> bool {
    let is_large = |kind| matches!(kind, Kind::MediumText | Kind::LongText | Kind::Json);
    scan.layout.table.columns.iter().any(|column| is_large(column.ty.kind))
}
