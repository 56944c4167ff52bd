//! Reads a range page by page, and lays the tail and the transaction's own writes over it.

use crate::client::node::{Client, Pin};
use crate::client::tail::Block;
use crate::client::tail::Cached;
use crate::client::tail::{Mark, Overlay};
use crate::client::versions;
use crate::layout::{self, BUCKET, Field, Row, Version, merge, size};
use crate::lock::Target;
use crate::{Direction, Isolation, Mode, Result, Savepoint, Snapshot, Transaction, View, locked};
use base::KeyRange;
use bytes::{Buf, Bytes};
use handle::Pending;
use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;

const FIRST_PAGE_ROWS: usize = 128;
const LONG_SCAN_ROWS: usize = 512;
/// Pages stop growing at about this size.
const PAGE_BYTES: usize = 2 << 20;
/// A scan that has read more lets other tasks run before each page, even if that is cached.
const BYTES_WITHOUT_WAITING: usize = 1 << 20;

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
    read: Amount,
    shows_replaced: bool,
    ready: VecDeque<(Bytes, Bytes)>,
}

/// All rows that the shards have in some keys.
struct Page {
    rows: Vec<Row>,
    keys: KeyRange,
    read: Amount,
    /// The greatest timestamp of their versions, unless they are cached.
    newest: u64,
}

/// What had to be read for some rows, with the versions that the scan does not see.
#[derive(Clone, Copy, Default)]
pub(crate) struct Amount {
    pub keys: usize,
    pub bytes: usize,
}

impl Amount {
    fn of(rows: &[Row]) -> Amount {
        let bytes = rows.iter().map(|(key, value)| key.len() + value.len()).sum();
        Amount { keys: rows.len(), bytes }
    }

    fn add(&mut self, more: Amount) {
        *self = Amount { keys: self.keys + more.keys, bytes: self.bytes + more.bytes };
    }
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
            read: Amount::default(),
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
        self.read.keys >= LONG_SCAN_ROWS.min(self.client().options.page_rows_max)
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
        self.txn
            .with_buffer(|it| Ok(!it.range(keys, self.direction, self.opened_at, 1)?.0.is_empty()))
    }

    /// Fails if versions of its snapshot may have been collected, or its transaction has ended.
    pub(crate) async fn check_snapshot(&self) -> Result<()> {
        self.txn.with_buffer(|_| Ok(()))?;
        let Some(pin) = self.pin() else { return Ok(()) };
        self.txn.note(pin.check().await)
    }

    /// Reads the first page of a range that is not empty, only to have it cached.
    pub(crate) async fn cache_page(mut self) -> Result<Amount> {
        let result = self.read_page().await;
        self.txn.note(result).map(|()| self.read)
    }

    pub(crate) fn client(&self) -> &Arc<Client> {
        &self.txn.session().client
    }

    fn pin(&self) -> Option<&Pin> {
        self.source.as_ref().and_then(Option::as_deref)
    }

    async fn fill(&mut self) -> Result<()> {
        while self.ready.is_empty() && !self.rest.is_empty() {
            let result = self.read_page().await;
            self.txn.note(result)?;
        }
        Ok(())
    }

    fn read_page(&mut self) -> Pending<'_, Result<()>> {
        Box::pin(async move {
            if self.source.is_none() {
                if (self.view, self.txn.isolation()) == (View::Snapshot, Isolation::Serializable) {
                    self.txn
                        .lock_range(self.rest.clone(), Mode::Shared, self.txn.lock_wait())
                        .await?;
                }
                self.source = Some(self.txn.source(self.view).await?);
            }
            let (own, has_more) = self.txn.with_buffer(|buffer| {
                buffer.range(&self.rest, self.direction, self.opened_at, self.page_rows)
            })?;
            // The page ends where either list ends, unless that list is complete.
            let mut covered = self.rest.clone();
            if let Some((last, _)) = own.last().filter(|_| has_more) {
                covered = up_to(covered, last, self.direction);
            }
            let Page { rows, keys: covered, read, .. } = self.read_committed(covered).await?;
            self.read.add(read);
            let rows_max = self.client().options.page_rows_max;
            self.page_rows = (self.page_rows * 4).min(rows_that_fit(read)).clamp(1, rows_max);

            let own = own.into_iter().filter(|(key, _)| covered.contains(key)).collect();
            self.ready = merge(rows, own, self.direction, self.shows_replaced).into();
            pass(&mut self.rest, &covered, self.direction);
            Ok(())
        })
    }

    /// The first committed rows of a range: those of the shards, with the tail laid over them.
    async fn read_committed(&self, mut keys: KeyRange) -> Result<Page> {
        let own_pin;
        let pin = match self.pin() {
            Some(pin) => pin,
            None => {
                let read = std::iter::once(Target::range(&keys));
                own_pin = Box::pin(self.txn.pin_newest(read)).await?;
                &own_pin
            }
        };
        let (timestamp, direction) = (pin.snapshot.timestamp, self.direction);
        let Overlay { mut versions, last, mark } =
            locked(&self.client().tail).overlay(&keys, direction, timestamp, self.page_rows);
        if let Some(last) = last {
            keys = up_to(keys, &last, direction);
        }
        let mut page = match self.pin() {
            Some(pin) => self.read_cached(keys, pin, mark).await?,
            None => self.request(keys, self.page_rows, pin).await?,
        };
        pin.check().await?;
        versions.retain(|(key, _)| page.keys.contains(key));
        if self.pin().is_none() {
            let timestamps = versions.iter().map(|(_, value)| value.timestamp);
            self.txn.note_read(timestamps.fold(page.newest, u64::max));
        }
        let writes = Vec::from_iter(versions.into_iter().map(|(key, value)| (key, value.bytes)));
        page.read.add(Amount { keys: writes.len(), bytes: writes.iter().map(size).sum() });
        page.rows = merge(page.rows, writes, direction, false);
        Ok(page)
    }

    /// The first rows that the shards have. Only the gaps between cached blocks are requested.
    async fn read_cached(&self, keys: KeyRange, pin: &Pin, mark: Mark) -> Result<Page> {
        let (tail, direction) = (&self.client().tail, self.direction);
        let (mut rows, mut rest, mut has_waited) = (Vec::new(), keys.clone(), false);
        let mut read = Amount::default();
        while !rest.is_empty() && read.keys < self.page_rows {
            let (count, before) = (self.page_rows - read.keys, rows.len());
            let cached = locked(tail).ranges().find(&rest, direction, pin.snapshot.timestamp);
            match cached {
                Cached::Block(block) => {
                    block.read(&rest, direction, count, &mut rows);
                    read.add(Amount::of(&rows[before..]));
                    match rows.last().filter(|_| read.keys == self.page_rows) {
                        Some((last, _)) => pass_key(&mut rest, last, direction),
                        None => pass(&mut rest, &block.keys, direction),
                    }
                }
                Cached::Gap(gap) => {
                    let mut page = Box::pin(self.request(gap, count, pin)).await?;
                    self.keep(&page, pin, mark);
                    read.add(page.read);
                    if before == 0 {
                        rows = page.rows;
                    } else {
                        rows.append(&mut page.rows);
                    }
                    pass(&mut rest, &page.keys, direction);
                    has_waited = true;
                }
            }
        }
        if !has_waited && self.read.bytes > BYTES_WITHOUT_WAITING {
            yield_now().await;
        }
        let keys = match direction {
            _ if rest.is_empty() => keys,
            Direction::Forward => KeyRange { end: Some(rest.start), ..keys },
            Direction::Backward => KeyRange { start: rest.end.unwrap_or_default(), ..keys },
        };
        Ok(Page { rows, keys, read, newest: 0 })
    }

    /// Caches a page, unless this scan alone would displace most of the cache.
    fn keep(&self, page: &Page, pin: &Pin, mark: Mark) {
        let (client, timestamp) = (self.client(), pin.snapshot.timestamp);
        if self.read.bytes < client.options.range_cache_bytes / 2
            && locked(&client.tail).keeps_ranges(timestamp)
        {
            for block in Block::cut(&page.keys, &page.rows, self.direction, timestamp) {
                locked(&client.tail).keep_block(block, mark);
            }
        }
    }

    /// Reads the first `count` keys of a range from the bucket. Some of them may have no row.
    async fn request(&self, mut keys: KeyRange, count: usize, pin: &Pin) -> Result<Page> {
        let range = layout::stored_range(&keys).limit(count);
        let range = if self.direction == Direction::Backward { range.reverse() } else { range };
        let stored = self.txn.database().range(&BUCKET, &range).await?;
        if let Some((last, _)) = stored.last().filter(|_| stored.len() >= count) {
            keys = up_to(keys, &last[1..], self.direction);
        }
        let read = Amount::of(&stored);
        let (rows, newest) = match newest_in(&stored).filter(|it| *it <= pin.snapshot.timestamp) {
            // In most pages, the snapshot sees the newest version of each key.
            Some(newest) => (unwrapped(stored), newest),
            None => self.resolve(stored, pin).await?,
        };
        Ok(Page { rows, keys, read, newest })
    }

    async fn resolve(&self, stored: Vec<(Bytes, Bytes)>, pin: &Pin) -> Result<(Vec<Row>, u64)> {
        let (mut keys, mut newest) = (Vec::new(), Vec::new());
        for (mut key, stored) in stored {
            key.advance(1);
            keys.push(key);
            newest.push(Some(Version::decode(stored)?));
        }
        let values = versions::resolve(self.client(), &keys, newest, pin).await?;
        let newest = values.iter().map(|value| value.timestamp).fold(0, u64::max);
        let rows = keys.into_iter().zip(values).filter_map(|(key, it)| Some((key, it.bytes?)));
        Ok((rows.collect(), newest))
    }
}

/// How many rows like those that were read make a page.
pub(crate) fn rows_that_fit(read: Amount) -> usize {
    (PAGE_BYTES * read.keys).checked_div(read.bytes).unwrap_or(usize::MAX)
}

/// The part of a range that ends with the key `last`.
fn up_to(mut keys: KeyRange, last: &[u8], direction: Direction) -> KeyRange {
    match direction {
        Direction::Forward => keys.end = Some([last, &[0]].concat().into()),
        Direction::Backward => keys.start = Bytes::copy_from_slice(last),
    }
    keys
}

/// Moves the beginning of `rest` to the end of `passed`.
fn pass(rest: &mut KeyRange, passed: &KeyRange, direction: Direction) {
    match (direction, &passed.end) {
        (Direction::Forward, Some(end)) => rest.start = end.clone(),
        (Direction::Forward, None) => rest.end = Some(Bytes::new()),
        (Direction::Backward, _) => rest.end = Some(passed.start.clone()),
    }
}

fn pass_key(rest: &mut KeyRange, key: &[u8], direction: Direction) {
    pass(rest, &up_to(KeyRange::all(), key, direction), direction);
}

async fn yield_now() {
    let mut has_yielded = false;
    poll_fn(|context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await
}

/// The greatest timestamp of some stored versions, unless one cannot be read.
fn newest_in(stored: &[(Bytes, Bytes)]) -> Option<u64> {
    stored.iter().try_fold(0, |newest, (_, version)| Some(Version::peek(version)?.0.max(newest)))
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
