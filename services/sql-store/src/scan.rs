//! Reads a range page by page, and lays the transaction's own writes over it.

use crate::client::{Client, Pin};
use crate::layout::{self, BUCKET, Field, KeyWrite, Version};
use crate::{Direction, Isolation, Mode, Result, Savepoint, Snapshot, Transaction, View};
use base::KeyRange;
use bytes::{Buf, Bytes};
use std::collections::VecDeque;
use std::sync::Arc;

const FIRST_PAGE_ROWS: usize = 128;
const LONG_SCAN_ROWS: usize = 512;
/// Pages stop growing at about this size.
const PAGE_BYTES: usize = 2 << 20;

/// The keys and values of a range. It sees only those writes of its transaction that were made
/// before it was opened, so a statement may change the rows that it scans.
pub struct Scan {
    txn: Transaction,
    /// What has not been read yet.
    rest: KeyRange,
    direction: Direction,
    view: View,
    opened_at: Savepoint,
    /// Set by the first read. The inner `None` stands for the newest state.
    source: Option<Option<Arc<Pin>>>,
    page_rows: usize,
    rows_read: usize,
    shows_replaced: bool,
    ready: VecDeque<(Bytes, Bytes)>,
}

impl Scan {
    pub(crate) fn new(txn: Transaction, rest: KeyRange, direction: Direction, view: View) -> Scan {
        let (opened_at, ready) = (txn.savepoint(), VecDeque::new());
        Scan {
            page_rows: FIRST_PAGE_ROWS.min(txn.session().client.options.page_rows_max),
            txn,
            rest,
            direction,
            view,
            opened_at,
            source: None,
            rows_read: 0,
            shows_replaced: false,
            ready,
        }
    }

    /// Sets the size of the first page. Later pages grow by themselves.
    #[must_use]
    pub fn expecting(self, rows: usize) -> Scan {
        Scan { page_rows: rows.clamp(1, self.client().options.page_rows_max), ..self }
    }

    /// Also returns the stored values that the transaction has replaced or deleted. A key can then
    /// come twice in a row, within one page.
    #[must_use]
    pub fn showing_replaced(self, shows_replaced: bool) -> Scan {
        Scan { shows_replaced, ..self }
    }

    /// The next key with its value.
    pub async fn next(&mut self) -> Result<Option<(Bytes, Bytes)>> {
        self.fill().await?;
        Ok(self.ready.pop_front())
    }

    /// The next keys with their values. It is empty only at the end.
    pub async fn next_page(&mut self) -> Result<Vec<(Bytes, Bytes)>> {
        self.fill().await?;
        Ok(std::mem::take(&mut self.ready).into())
    }

    /// Whether it is known, without another request, that nothing is left.
    pub fn is_finished(&self) -> bool {
        self.ready.is_empty() && self.rest.is_empty()
    }

    /// All that is left.
    pub async fn collect(mut self) -> Result<Vec<(Bytes, Bytes)>> {
        let mut all = Vec::new();
        loop {
            match self.next_page().await? {
                page if page.is_empty() => return Ok(all),
                page => all.extend(page),
            }
        }
    }

    /// The keys after the last page.
    pub fn rest(&self) -> &KeyRange {
        &self.rest
    }

    /// Whether it has read so many rows that asking other nodes for the rest may pay.
    pub fn is_long(&self) -> bool {
        self.rows_read >= LONG_SCAN_ROWS.min(self.client().options.page_rows_max)
    }

    /// Makes it end after its last page.
    pub fn close(&mut self) {
        self.rest.end = Some(Bytes::new());
    }

    /// A scan of other keys that sees the same state.
    pub(crate) fn part(&self, rest: KeyRange) -> Scan {
        let (txn, source) = (self.txn.clone(), self.source.clone());
        Scan { txn, rest, source, ready: VecDeque::new(), ..*self }
    }

    /// The snapshot that it reads, if another node could go on from the end of its last page.
    pub(crate) fn portable_snapshot(&self) -> Option<Snapshot> {
        let is_plain = self.direction == Direction::Forward && !self.shows_replaced;
        let is_portable = is_plain && self.ready.is_empty() && self.rest.end.is_some();
        self.pin().filter(|_| is_portable).map(|pin| pin.snapshot)
    }

    /// Whether it would see a write of its transaction in a range that is not empty.
    pub(crate) fn has_writes_in(&self, keys: &KeyRange) -> Result<bool> {
        self.txn.with_buffer(|it| !it.range(keys, self.direction, self.opened_at, 1).is_empty())
    }

    /// Fails if versions of its snapshot may have been collected, or its transaction has ended.
    pub(crate) async fn check_snapshot(&self) -> Result<()> {
        self.txn.with_buffer(|_| ())?;
        let Some(pin) = self.pin() else { return Ok(()) };
        self.txn.note(pin.check().await)
    }

    pub(crate) fn client(&self) -> &Arc<Client> {
        &self.txn.session().client
    }

    fn pin(&self) -> Option<&Pin> {
        self.source.as_ref().and_then(Option::as_deref)
    }

    async fn fill(&mut self) -> Result<()> {
        while self.ready.is_empty() && !self.rest.is_empty() {
            let result = Box::pin(self.read_page()).await;
            self.txn.note(result)?;
        }
        Ok(())
    }

    async fn read_page(&mut self) -> Result<()> {
        if self.source.is_none() {
            if (self.view, self.txn.isolation()) == (View::Snapshot, Isolation::Serializable) {
                self.txn.lock_range(self.rest.clone(), Mode::Shared, self.txn.lock_wait()).await?;
            }
            self.source = Some(self.txn.source(self.view).await?);
        }
        let own = self.txn.with_buffer(|buffer| {
            buffer.range(&self.rest, self.direction, self.opened_at, self.page_rows)
        })?;
        // The page ends where either list ends, unless that list is complete.
        let mut covered = self.up_to(own.last().map(|(key, _)| &key[..]), own.len());
        let stored = self.read_stored(&covered).await?;
        covered = covered.and(&self.up_to(stored.last().map(|(key, _)| &key[1..]), stored.len()));

        self.rows_read += stored.len();
        let bytes: usize = stored.iter().map(|(key, value)| key.len() + value.len()).sum();
        let rows_that_fit = (PAGE_BYTES * stored.len()).checked_div(bytes).unwrap_or(usize::MAX);
        let rows_max = self.client().options.page_rows_max;
        self.page_rows = (self.page_rows * 4).min(rows_that_fit).clamp(1, rows_max);

        let own: Vec<_> = own.into_iter().filter(|(key, _)| covered.contains(key)).collect();
        self.ready = match self.pin().filter(|pin| own.is_empty() && are_visible(&stored, pin)) {
            Some(pin) => pin.check().await.map(|()| unwrapped(stored).into())?,
            None => {
                let stored = self.resolve(stored).await?;
                let merged = merge(stored, own, self.direction, self.shows_replaced);
                merged.into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
            }
        };
        match (self.direction, covered.end) {
            (Direction::Forward, Some(end)) => self.rest.start = end,
            (Direction::Forward, None) => self.rest.end = Some(Bytes::new()),
            (Direction::Backward, _) => self.rest.end = Some(covered.start),
        }
        Ok(())
    }

    /// The part of the rest about which a page of `count` keys tells everything.
    fn up_to(&self, last: Option<&[u8]>, count: usize) -> KeyRange {
        let mut covered = self.rest.clone();
        if let Some(last) = last.filter(|_| count >= self.page_rows) {
            match self.direction {
                Direction::Forward => covered.end = Some([last, &[0]].concat().into()),
                Direction::Backward => covered.start = Bytes::copy_from_slice(last),
            }
        }
        covered
    }

    /// The bucket's keys with their newest versions.
    async fn read_stored(&self, range: &KeyRange) -> Result<Vec<(Bytes, Bytes)>> {
        let (db, range) = (self.txn.database(), layout::stored_range(range).limit(self.page_rows));
        let range = if self.direction == Direction::Backward { range.reverse() } else { range };
        Ok(db.range(&BUCKET, &range).await?)
    }

    async fn resolve(&self, stored: Vec<(Bytes, Bytes)>) -> Result<Vec<KeyWrite>> {
        let (mut keys, mut newest) = (Vec::new(), Vec::new());
        for (mut key, stored) in stored {
            key.advance(1);
            keys.push(key);
            newest.push(Some(Version::decode(stored)?));
        }
        let values = self.txn.resolve(&keys, newest, self.pin()).await?;
        Ok(keys.into_iter().zip(values).collect())
    }
}

/// Whether a snapshot sees the newest version of each key, as it does in most pages.
fn are_visible(stored: &[(Bytes, Bytes)], pin: &Pin) -> bool {
    let is_visible = |(timestamp, _)| timestamp <= pin.snapshot.timestamp;
    stored.iter().all(|(_, version)| Version::peek(version).is_some_and(is_visible))
}

/// Turns the bucket's keys and versions into keys and values, in place.
fn unwrapped(mut stored: Vec<(Bytes, Bytes)>) -> Vec<(Bytes, Bytes)> {
    stored.retain_mut(|(key, version)| {
        let Some((_, Some(start))) = Version::peek(version) else { return false };
        key.advance(1);
        version.advance(start);
        true
    });
    stored
}

fn merge(
    stored: Vec<KeyWrite>,
    mut own: Vec<KeyWrite>,
    direction: Direction,
    shows_replaced: bool,
) -> Vec<KeyWrite> {
    if own.is_empty() {
        return stored;
    }
    // The sort is stable, so an own write comes before the value that it replaces.
    own.extend(stored);
    own.sort_by(|(one, _), (other, _)| match direction {
        Direction::Forward => one.cmp(other),
        Direction::Backward => other.cmp(one),
    });
    if !shows_replaced {
        own.dedup_by(|(one, _), (other, _)| one == other);
    }
    own
}
