//! An entry of the feed. A large one is read in parts, so that no reader holds all of it.

use super::{CHUNK_BYTES, trimmed};
use crate::layout::{self, BUCKET, Decoded, EVENTS, FEED, FeedChunk, Field};
use crate::{Error, Result};
use bytes::Bytes;
use handle::db::{Database, Range};
use std::time::Duration;

/// A part of a large entry has at least so many chunks, unless it is the last.
pub(super) const PART_CHUNKS: u64 = 4;

/// The events of one committed transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeedEntry {
    /// Its place in commit order: 1, 2, 3 and so on, without gaps.
    pub sequence: u64,
    /// The length of all events of all earlier entries.
    pub offset: u64,
    /// When it was committed, since the Unix epoch.
    pub time: Duration,
    /// The length of all its events.
    pub length: u64,
    /// Its events, concatenated in the order in which they were appended. A large entry has only
    /// their first part here, which may end within an event. [`FeedEntry::read_on`] adds the next.
    pub events: Bytes,
    pub(super) unread: Option<Chunks>,
}

/// The stored chunks of an entry from `next` on. All but the last have [`CHUNK_BYTES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Chunks {
    pub home: Home,
    pub next: u64,
    pub count: u64,
}

/// What the chunks of an entry are stored under.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Home {
    Timestamp(u64),
    Sequence(u64),
}

impl FeedEntry {
    /// Whether some of its events have not been read yet.
    pub fn has_more(&self) -> bool {
        self.unread.is_some()
    }

    pub(super) fn whole(sequence: u64, offset: u64, time_ms: u64, events: Bytes) -> FeedEntry {
        let (time, length) = (Duration::from_millis(time_ms), events.len() as u64);
        FeedEntry { sequence, offset, time, length, events, unread: None }
    }

    /// Gives an entry without events the first part of its chunks.
    pub(super) async fn open(mut self, db: &Database, chunks: Chunks) -> Result<FeedEntry> {
        self.unread = Some(chunks);
        self.read_on(db).await?;
        self.length = self.events.len() as u64;
        if self.has_more() {
            let Some(last) = db.get(&BUCKET, chunks.key(chunks.count - 1)).await? else {
                return Err(trimmed(db).await);
            };
            let last_bytes = chunks.events(last.value)?.len() as u64;
            self.length = (chunks.count - 1) * CHUNK_BYTES as u64 + last_bytes;
        }
        Ok(self)
    }

    /// Appends the next part to `events`, from whose start the caller removes what it has used. It
    /// fails with [`crate::Error::Trimmed`] if the entry has been deleted meanwhile. The entry stays as it
    /// is if the call fails or is dropped.
    pub async fn read_on(&mut self, db: &Database) -> Result<()> {
        let Some(mut chunks) = self.unread else { return Ok(()) };
        // The parts grow while an event is incomplete, so that a long one is copied only a few times.
        let wanted = PART_CHUNKS.max((self.events.len() / CHUNK_BYTES) as u64);
        let (end, mut parts) = (chunks.count.min(chunks.next + wanted), vec![self.events.clone()]);
        while chunks.next < end {
            let range = Range::between(chunks.key(chunks.next), chunks.key(end));
            let page = db.range(&BUCKET, &range.limit(PART_CHUNKS as usize)).await?;
            if page.is_empty() {
                return Err(trimmed(db).await);
            }
            for (key, stored) in page {
                if key != chunks.key(chunks.next) {
                    return Err(trimmed(db).await);
                }
                let events = chunks.events(stored)?;
                chunks.next += 1;
                if chunks.next < chunks.count && events.len() != CHUNK_BYTES {
                    let (sequence, bytes) = (self.sequence, events.len());
                    let message =
                        format!("entry {sequence} of the feed has a chunk of {bytes} bytes");
                    return Err(Error::Internal(message));
                }
                parts.push(events);
            }
        }
        (self.events, self.unread) =
            (parts.concat().into(), (end < chunks.count).then_some(chunks));
        Ok(())
    }
}

impl Chunks {
    pub fn all(home: Home, count: u64) -> Chunks {
        Chunks { home, next: 0, count }
    }

    pub fn key(&self, index: u64) -> Bytes {
        match self.home {
            Home::Timestamp(timestamp) => layout::numbered(EVENTS, &[timestamp, index]),
            Home::Sequence(sequence) => layout::numbered(FEED, &[sequence, index]),
        }
    }

    /// The bytes of events in one of them.
    pub fn events(&self, stored: Bytes) -> Decoded<Bytes> {
        match self.home {
            Home::Timestamp(_) => <Bytes as Field>::decode(stored),
            Home::Sequence(_) => FeedChunk::decode(stored).map(|chunk| chunk.events),
        }
    }
}
