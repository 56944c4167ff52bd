//! Reads and trims the change feed.
//!
//! Events are stored with their commit, and [an index](runs) numbers them afterwards. The entries
//! from before the slots were opened are stored in chunks below their numbers instead. Among those,
//! the entry of a large transaction only points to its events.

mod entry;
pub mod gaps;
pub mod runs;
mod saved;

pub use entry::FeedEntry;

use crate::layout::{
    self, BUCKET, EVENTS, FEED, FEED_START, FeedChunk, Field, RUNS, delete_keys, slots,
};
use crate::{Error, Result};
use base::KeyRange;
use bytes::Bytes;
use entry::{Chunks, Home, PART_CHUNKS};
use handle::db::Database;
use runs::{Indexed, Place, Run};
use std::collections::BTreeMap;
use std::time::Duration;

/// Each chunk of an entry but its last has exactly this size. Readers derive its length from that.
pub const CHUNK_BYTES: usize = 256 << 10;
/// The most chunks in one request.
const PAGE_CHUNKS: usize = 128;
/// A read takes further entries until it has so many of them, or so many bytes.
const PAGE_ENTRIES: usize = 1_024;
const PAGE_BYTES: usize = 2 << 20;
/// The most runs in one request.
const PAGE_RUNS: usize = 64;
/// The most keys that one write deletes.
const KEYS_IN_DELETE: usize = 500;

/// Where an entry of the feed begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FeedPlace {
    /// Its [sequence number](FeedEntry::sequence).
    pub sequence: u64,
    /// Its [offset](FeedEntry::offset).
    pub offset: u64,
    /// When it was committed, since the Unix epoch. It is `None` for the next entry to be written.
    pub time: Option<Duration>,
}

impl FeedPlace {
    /// Whether it is committed at this time or later, or not yet.
    pub fn is_since(&self, time: Duration) -> bool {
        self.time.is_none_or(|own| own >= time)
    }
}

/// Some of the entries from `first` to `last`, at least one. The stored head must have them all.
pub async fn read(db: &Database, first: u64, last: u64) -> Result<Vec<FeedEntry>> {
    let (mut indexed, mut bytes) = (Vec::new(), 0);
    'runs: for (_, run) in db.range(&BUCKET, &runs_from(first).limit(PAGE_RUNS)).await? {
        for entry in Run::decode(run)?.entries().into_iter().filter(|it| it.sequence >= first) {
            let is_next = entry.sequence == first + indexed.len() as u64 && entry.sequence <= last;
            match &entry.place {
                _ if !is_next || indexed.len() == PAGE_ENTRIES || bytes >= PAGE_BYTES => {
                    break 'runs;
                }
                Place::Large { chunks } if indexed.is_empty() => {
                    let chunks = Chunks::all(Home::Timestamp(entry.timestamp), *chunks);
                    return Ok(vec![entry.with_events(Bytes::new()).open(db, chunks).await?]);
                }
                Place::Large { .. } => break 'runs,
                Place::Batch(range) => bytes += range.len(),
            }
            indexed.push(entry);
        }
    }
    if indexed.is_empty() {
        read_chunks(db, first, last).await
    } else {
        read_batches(db, &indexed).await
    }
}

/// The runs that have this entry or later ones.
fn runs_from(sequence: u64) -> handle::db::Range {
    layout::numbered_range(RUNS, sequence, u64::MAX)
}

async fn read_batches(db: &Database, indexed: &[Indexed]) -> Result<Vec<FeedEntry>> {
    let mut timestamps = Vec::from_iter(indexed.iter().map(|entry| entry.timestamp));
    timestamps.dedup();
    let keys = timestamps.iter().map(|timestamp| slots::events_key(*timestamp));
    let mut found = layout::read_many(db, &Vec::from_iter(keys.chain([FEED_START.into()]))).await?;
    // A run stays until its last entry is trimmed.
    let first = found.pop().flatten().map(u64::decode).transpose()?.unwrap_or(1);
    let (batches, mut entries) =
        (BTreeMap::from_iter(timestamps.into_iter().zip(found)), Vec::new());
    for entry in indexed {
        match (&entry.place, &batches[&entry.timestamp]) {
            (Place::Batch(bytes), Some(stored)) if entry.sequence >= first => {
                entries.push(entry.with_events(runs::events_in(stored, bytes)?));
            }
            _ => return Err(trimmed(db).await),
        }
    }
    Ok(entries)
}

async fn read_chunks(db: &Database, first: u64, last: u64) -> Result<Vec<FeedEntry>> {
    let mut range = layout::numbered_range(FEED, first, last + 1).limit(PAGE_CHUNKS);
    let (mut entries, mut pieces) = (Vec::new(), Vec::new());
    while entries.is_empty() {
        let page = db.range(&BUCKET, &range).await?;
        let Some((last_key, _)) = page.last() else { return Err(trimmed(db).await) };
        range = range.after(last_key.clone());
        for (key, chunk) in page {
            let sequence = first + entries.len() as u64;
            if key != layout::numbered(FEED, &[sequence, pieces.len() as u64]) {
                return Err(trimmed(db).await);
            }
            let FeedChunk { offset, time_ms, chunks, events, stored_at } =
                FeedChunk::decode(chunk)?;
            let entry = |events| FeedEntry::whole(sequence, offset, time_ms, events);
            if stored_at.is_some() || chunks > PART_CHUNKS {
                if entries.is_empty() {
                    let home = stored_at.map_or(Home::Sequence(sequence), Home::Timestamp);
                    entries.push(entry(Bytes::new()).open(db, Chunks::all(home, chunks)).await?);
                }
                return Ok(entries);
            }
            pieces.push(events);
            if pieces.len() as u64 == chunks {
                entries.push(entry(std::mem::take(&mut pieces).concat().into()));
            }
        }
    }
    Ok(entries)
}

/// The keys of the feed's events and of its index.
pub fn ranges() -> Vec<KeyRange> {
    let own = [EVENTS, FEED, RUNS].map(|prefix| KeyRange::of_prefix(&[prefix]));
    own.into_iter().chain(slots::events_before(u64::MAX)).collect()
}

pub async fn start(db: &Database) -> Result<u64> {
    Ok(layout::read(db, FEED_START).await?.unwrap_or(1))
}

/// Deletes the entries before a sequence number, all of which the stored head must have.
pub async fn trim(db: &Database, before: u64) -> Result<()> {
    db.transact(|txn| async move {
        let start = txn.get(&BUCKET, FEED_START).await?.map(u64::decode).transpose()?;
        if start.unwrap_or(1) < before {
            txn.set(&BUCKET, FEED_START, before.encode());
        }
        Ok::<(), Error>(())
    })
    .await?;
    trim_chunks(db, before).await?;
    let runs = layout::numbered_range(RUNS, 0, before);
    let Some((_, last)) = db.range(&BUCKET, &runs.clone().reverse().limit(1)).await?.pop() else {
        return Ok(());
    };
    // Timestamps ascend with the feed. The runs go last, so that a later trim finds what is left.
    let end = Run::decode(last)?.entries().last().map_or(0, |entry| entry.timestamp + 1);
    let large = layout::numbered_range(EVENTS, 0, end);
    for mut keys in slots::events_before(end).chain([large, runs].map(|it| it.keys().clone())) {
        while let Some(rest) = db.drop_part(&BUCKET, keys, KEYS_IN_DELETE).await? {
            keys = rest;
        }
    }
    Ok(())
}

async fn trim_chunks(db: &Database, before: u64) -> Result<()> {
    let mut range = layout::numbered_range(FEED, 0, before).limit(KEYS_IN_DELETE);
    loop {
        let page = db.range(&BUCKET, &range).await?;
        let Some((last, _)) = page.last() else { return Ok(()) };
        range = range.after(last.clone());
        // A pointer goes after what it points to.
        let mut keys = Vec::new();
        for (key, chunk) in page {
            if let FeedChunk { stored_at: Some(at), chunks, .. } = FeedChunk::decode(chunk)? {
                keys.extend(large_keys(at, chunks));
            }
            keys.push(key);
        }
        for piece in keys.chunks(KEYS_IN_DELETE) {
            delete_keys(db, piece).await?;
        }
    }
}

/// Deletes the entries up to `last` that are older than `retention`.
pub async fn expire(db: &Database, last: u64, retention: Duration) -> Result<()> {
    let oldest = db.time().await?.saturating_sub(retention);
    let first = start(db).await?;
    let kept = search(db, first, last, |place| place.is_since(oldest)).await?;
    let kept = kept.map_or(last + 1, |place| place.sequence);
    if kept > first { trim(db, kept).await } else { Ok(()) }
}

/// The first entry from which on `holds` is true. The binary search begins with
/// the oldest entry, which is often the one.
pub async fn search(
    db: &Database,
    first: u64,
    last: u64,
    holds: impl Fn(&FeedPlace) -> bool,
) -> Result<Option<FeedPlace>> {
    let (mut low, mut high, mut probe, mut found) = (first, last + 1, first, None);
    while low < high {
        match place_of(db, probe).await?.filter(&holds) {
            Some(place) => (high, found) = (probe, Some(place)),
            None => low = probe + 1,
        }
        probe = low.midpoint(high);
    }
    Ok(found)
}

/// It is `None` for an entry that the index does not have yet, and may be for a trimmed one.
pub async fn place_of(db: &Database, sequence: u64) -> Result<Option<FeedPlace>> {
    let place = |offset, ms| FeedPlace { sequence, offset, time: Some(Duration::from_millis(ms)) };
    if let Some((_, run)) = db.range(&BUCKET, &runs_from(sequence).limit(1)).await?.pop()
        && let Some(entry) = Run::decode(run)?.entries().iter().find(|it| it.sequence == sequence)
    {
        return Ok(Some(place(entry.offset, entry.time_ms)));
    }
    let chunk: Option<FeedChunk> = layout::read(db, layout::numbered(FEED, &[sequence, 0])).await?;
    Ok(chunk.map(|chunk| place(chunk.offset, chunk.time_ms)))
}

fn large_keys(timestamp: u64, chunks: u64) -> impl Iterator<Item = Bytes> {
    (0..chunks).map(move |index| layout::numbered(EVENTS, &[timestamp, index]))
}

async fn trimmed(db: &Database) -> Error {
    start(db).await.map_or_else(|error| error, |first| Error::Trimmed { first })
}
