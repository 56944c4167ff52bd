//! Reads and trims the change feed. An entry is stored in chunks below its sequence number.
//! That of a large transaction is numbered after its events are stored, and only points to them.

mod saved;

use crate::layout::{self, BUCKET, EVENTS, FEED, FEED_START, FeedChunk, Field};
use crate::manager::collector::delete_keys;
use crate::{Error, FeedEntry, Result};
use bytes::Bytes;
use handle::db::Database;
use std::time::Duration;

pub const CHUNK_BYTES: usize = 256 << 10;
/// The most chunks in one request.
const PAGE_CHUNKS: usize = 128;
/// The most keys that one write deletes.
const KEYS_IN_DELETE: usize = 500;

/// Some of the entries from `first` to `last`, at least one. All of them must have been applied.
pub async fn read(db: &Database, first: u64, last: u64) -> Result<Vec<FeedEntry>> {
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
            if let Some(timestamp) = stored_at {
                if entries.is_empty() {
                    let events = read_large(db, timestamp, chunks).await?;
                    let time = Duration::from_millis(time_ms);
                    entries.push(FeedEntry { sequence, offset, time, events });
                }
                return Ok(entries);
            }
            pieces.push(events);
            if pieces.len() as u64 == chunks {
                let events = std::mem::take(&mut pieces).concat().into();
                let time = Duration::from_millis(time_ms);
                entries.push(FeedEntry { sequence, offset, time, events });
            }
        }
    }
    Ok(entries)
}

pub async fn start(db: &Database) -> Result<u64> {
    Ok(layout::read(db, FEED_START).await?.unwrap_or(1))
}

/// Deletes the entries before a sequence number, all of which must have been applied.
pub async fn trim(db: &Database, before: u64) -> Result<()> {
    db.transact(|txn| async move {
        let start = txn.get(&BUCKET, FEED_START).await?.map(u64::decode).transpose()?;
        if start.unwrap_or(1) < before {
            txn.set(&BUCKET, FEED_START, before.encode());
        }
        Ok::<(), Error>(())
    })
    .await?;
    let mut range = layout::numbered_range(FEED, 0, before).limit(KEYS_IN_DELETE);
    loop {
        let page = db.range(&BUCKET, &range).await?;
        let Some((last, _)) = page.last() else { return Ok(()) };
        range = range.after(last.clone());
        // A pointer goes after what it points to.
        let mut keys = Vec::new();
        for (key, chunk) in page {
            if let FeedChunk { stored_at: Some(at), chunks, .. } = FeedChunk::decode(chunk)? {
                keys.extend((0..chunks).map(|index| layout::numbered(EVENTS, &[at, index])));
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
    let oldest_ms = db.time().await?.saturating_sub(retention).as_millis() as u64;
    let first = start(db).await?;
    let kept = search(db, first, last, |chunk| chunk.time_ms >= oldest_ms).await?;
    let kept = kept.map_or(last + 1, |(sequence, _)| sequence);
    if kept > first { trim(db, kept).await } else { Ok(()) }
}

/// The first entry from which on `holds` is true, with its offset. The binary search begins with
/// the oldest entry, which is often the one.
pub async fn search(
    db: &Database,
    first: u64,
    last: u64,
    holds: impl Fn(&FeedChunk) -> bool,
) -> Result<Option<(u64, u64)>> {
    let (mut low, mut high, mut probe, mut found) = (first, last + 1, first, None);
    while low < high {
        match layout::read(db, layout::numbered(FEED, &[probe, 0])).await?.filter(&holds) {
            Some(chunk) => (high, found) = (probe, Some((probe, chunk.offset))),
            None => low = probe + 1,
        }
        probe = low.midpoint(high);
    }
    Ok(found)
}

async fn read_large(db: &Database, timestamp: u64, chunks: u64) -> Result<Bytes> {
    let mut range = layout::numbered_range(EVENTS, timestamp, timestamp + 1).limit(PAGE_CHUNKS);
    let (mut events, mut count) = (Vec::new(), 0);
    while count < chunks {
        let page = db.range(&BUCKET, &range).await?;
        let Some((last_key, _)) = page.last() else { return Err(trimmed(db).await) };
        range = range.after(last_key.clone());
        for (_, piece) in page {
            events.extend_from_slice(&Bytes::decode(piece)?);
            count += 1;
        }
    }
    Ok(events.into())
}

async fn trimmed(db: &Database) -> Error {
    start(db).await.map_or_else(|error| error, |first| Error::Trimmed { first })
}
