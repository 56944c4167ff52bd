//! A loose index scan, which returns only the ends of each group of entries.
//!
//! It reads a short page, and jumps over the rest of the group in which the page ends. Where groups
//! are small, its pages grow, so it never costs much more than reading every entry.

use std::collections::VecDeque;

use bytes::Bytes;
use sql_store::{Direction, KeyRange, View};
use sql_types::Result;

use super::found::Found;
use super::run::Run;
use super::span::{KEYS_PER_REQUEST, Span};
use crate::errors::store_error;
use crate::ir::{Loose, Scan};
use crate::layout::Decoder;
use crate::plan::key_parts;

/// A request costs about as much as this many entries.
const PAGE_ROWS_MIN: usize = 48;
/// The search for the far end of a group begins with a page of this size.
const END_PAGE_ROWS: usize = 2;

pub(super) struct LooseScan<'p> {
    scan: &'p Scan,
    loose: Loose,
    /// Decodes the columns that make a group.
    decoder: Decoder,
    page_rows: usize,
    /// Rows that have passed the filter.
    ready: VecDeque<Found>,
}

impl<'p> LooseScan<'p> {
    pub fn new(scan: &'p Scan, loose: Loose) -> LooseScan<'p> {
        let parts = key_parts(&scan.layout, scan.probes[0].index).take(loose.parts);
        let decoder =
            Decoder::new(&scan.layout.table, |at| parts.clone().any(|it| it.column == at));
        LooseScan { scan, loose, decoder, page_rows: PAGE_ROWS_MIN, ready: VecDeque::new() }
    }

    /// Puts the next row into the slots. `spans` are in the direction of the scan.
    pub async fn next(&mut self, spans: &mut VecDeque<Span>, run: &mut Run<'_>) -> Result<bool> {
        loop {
            if let Some(row) = self.ready.pop_front() {
                return row.load(self.scan, run).map(|()| true);
            }
            let Some(span) = spans.front_mut() else { return Ok(false) };
            run.pause().await?;
            match self.read_page(span, run).await? {
                Some(rest) if !rest.is_empty() => span.range = rest,
                _ => drop(spans.pop_front()),
            }
        }
    }

    /// Takes the ends of the groups that begin on the next page. Returns what is left of the span.
    async fn read_page(&mut self, span: &Span, run: &mut Run<'_>) -> Result<Option<KeyRange>> {
        let (backward, Loose { needs_first, needs_last, .. }) = (self.scan.backward, self.loose);
        let needs_far = if backward { needs_first } else { needs_last };
        let keys = run.transaction.scan(span.range.clone(), direction(backward), View::Snapshot);
        let mut keys = keys.expecting(self.page_rows);
        let page = keys.next_page().await.map_err(store_error)?;
        let Some((last, _)) = page.last() else { return Ok(None) };
        let mut rest = beyond(&span.range, &KeyRange::of_prefix(last), backward);
        // Most entries are passed over, so each is decoded only when it is looked at.
        let (mut rows, mut groups, index) = (&page[..], 0, span.index);
        while let Some((key, data)) = rows.first() {
            let first = Found::new(self.scan, index, key.clone(), data.clone())?;
            let group = self.group_of(&first, index)?;
            let (own, later) = rows.split_at(rows.partition_point(|(key, _)| group.contains(key)));
            let mut members = own.iter();
            rows = later;
            let goes_on = rows.is_empty() && !keys.is_finished();
            groups += 1;
            if !self.take_first(members.by_ref(), index, run).await? {
                continue;
            }
            let unread = if goes_on { Some(rest.and(&group)) } else { None };
            if needs_far && !self.take_far_end(unread, index, run).await? {
                self.take_first(members.rev(), index, run).await?;
            }
            if goes_on {
                rest = beyond(&rest, &group, backward);
            }
        }
        // A page within one group whose rows all fail calls for longer pages too.
        let is_slow = groups > 2 || self.ready.is_empty();
        self.page_rows =
            if is_slow { (4 * self.page_rows).min(KEYS_PER_REQUEST) } else { PAGE_ROWS_MIN };
        Ok((!keys.is_finished()).then_some(rest))
    }

    /// Searches the unread part of a group from its other end.
    async fn take_far_end(
        &mut self,
        unread: Option<KeyRange>,
        index: usize,
        run: &mut Run<'_>,
    ) -> Result<bool> {
        let Some(unread) = unread.filter(|range| !range.is_empty()) else { return Ok(false) };
        let keys = run.transaction.scan(unread, direction(!self.scan.backward), View::Snapshot);
        let mut keys = keys.expecting(END_PAGE_ROWS);
        while let Some(row) = keys.next().await.map_err(store_error)? {
            if self.take_first(std::iter::once(&row), index, run).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Makes rows ready up to the first that is an end of its group. Returns whether there is one.
    async fn take_first(
        &mut self,
        rows: impl Iterator<Item = &(Bytes, Bytes)>,
        index: usize,
        run: &mut Run<'_>,
    ) -> Result<bool> {
        for (key, data) in rows {
            let row = Found::new(self.scan, index, key.clone(), data.clone())?;
            run.pause().await?;
            run.rows_examined += 1;
            row.load(self.scan, run)?;
            let is_null = |column: usize| run.slots[self.scan.first + column].is_null();
            let is_end = !self.loose.operand.is_some_and(is_null);
            if let Some(filter) = &self.scan.filter
                && !run.holds(filter).await?
            {
                continue;
            }
            // A group that has only NULLs needs a row too, and one is enough.
            if is_end || !self.ends_with_group_of(&row)? {
                self.ready.push_back(row);
            }
            if is_end {
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn ends_with_group_of(&self, row: &Found) -> Result<bool> {
        let Some(last) = self.ready.back() else { return Ok(false) };
        Ok(self.group_of(last, self.scan.probes[0].index)?.contains(row.position()))
    }

    /// Returns the keys of a row's group. They always include the row's own.
    fn group_of(&self, row: &Found, index: usize) -> Result<KeyRange> {
        let layout = &self.scan.layout;
        let mut values = vec![sql_types::Value::Null; layout.table.columns.len()];
        self.decoder.decode(&row.data, &mut values)?;
        let mut prefix = layout.indexes[index].prefix.to_vec();
        for part in key_parts(layout, index).take(self.loose.parts) {
            layout.encode_part(part, &values[part.column], &mut prefix);
        }
        let position: &Bytes = row.position();
        Ok(KeyRange::of_prefix(if position.starts_with(&prefix) { &prefix } else { position }))
    }
}

fn direction(backward: bool) -> Direction {
    if backward { Direction::Backward } else { Direction::Forward }
}

/// Returns the part of `range` that a scan reaches after it has passed `passed`.
fn beyond(range: &KeyRange, passed: &KeyRange, backward: bool) -> KeyRange {
    range.and(&match backward {
        true => KeyRange { start: Bytes::new(), end: Some(passed.start.clone()) },
        false => KeyRange { start: passed.end.clone().expect("an index has an end"), end: None },
    })
}
