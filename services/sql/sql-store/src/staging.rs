//! Makes the body of a commit. That of a large transaction is *staged*: it is written into the
//! bucket in chunks, which have no effect until it commits.

use crate::layout::feed::CHUNK_BYTES;
use crate::layout::{self, Field, HolderId, KeyWrite, Staged, fits, queue, size};
use crate::message::Body;
use crate::{EVENT_BYTES_MAX, KeyRange, Options, Result};
use bytes::{Bytes, BytesMut};
use handle::db::Database;

/// Takes the writes of one commit in order, and then its events.
pub struct Stager<'a> {
    db: &'a Database,
    options: &'a Options,
    holder: HolderId,
    staged: Staged,
    writes: Vec<KeyWrite>,
    write_bytes: usize,
    events: BytesMut,
    /// Chunks that have no write yet.
    chunks: Vec<(Bytes, Bytes)>,
    /// The first and the last key of its rows.
    bounds: Option<(Bytes, Bytes)>,
}

impl<'a> Stager<'a> {
    /// The holder must exist at the manager before anything is added.
    pub fn new(db: &'a Database, options: &'a Options, holder: HolderId) -> Stager<'a> {
        let (staged, writes, write_bytes, events, chunks, bounds) = Default::default();
        Stager { db, options, holder, staged, writes, write_bytes, events, chunks, bounds }
    }

    pub async fn add_writes(&mut self, mut writes: Vec<KeyWrite>) -> Result<()> {
        self.write_bytes += writes.iter().map(size).sum::<usize>();
        let mut keys = writes.iter().map(|(key, _)| key).filter(|key| !queue::is_message(key));
        for key in keys.next().into_iter().chain(keys.next_back()) {
            self.bounds.get_or_insert((key.clone(), Bytes::new())).1 = key.clone();
        }
        self.writes.append(&mut writes);
        if self.is_large() { Box::pin(self.stage_writes(false)).await } else { Ok(()) }
    }

    pub async fn add_event(&mut self, event: &[u8]) -> Result<()> {
        let bytes = self.staged.event_bytes as usize + self.events.len() + event.len();
        fits("transaction's binlog", bytes, EVENT_BYTES_MAX)?;
        for piece in event.chunks(CHUNK_BYTES) {
            self.events.extend_from_slice(piece);
            if self.is_large() && self.events.len() >= CHUNK_BYTES {
                Box::pin(self.stage_all_but(CHUNK_BYTES - 1)).await?;
            }
        }
        Ok(())
    }

    /// A range that has all its rows.
    pub fn keys(&self) -> KeyRange {
        let (start, last) = self.bounds.clone().unwrap_or_default();
        KeyRange { start, end: Some([&last[..], &[0]].concat().into()) }
    }

    pub async fn into_body(self) -> Result<Body> {
        if self.is_large() {
            return Box::pin(self.into_staged()).await.map(Body::Staged);
        }
        Ok(Body::Inline { writes: self.writes, events: self.events.freeze() })
    }

    /// Stages it even if it is small.
    pub async fn into_staged(mut self) -> Result<Staged> {
        self.stage_all_but(0).await?;
        self.flush().await.map(|()| self.staged)
    }

    fn is_large(&self) -> bool {
        let bytes = self.write_bytes + self.events.len();
        // Only a small transaction may use the reserve of a full disk, and only for one step.
        self.staged != Staged::default()
            || bytes > self.options.small_bytes
            || bytes > self.options.step_bytes && self.db.check_room().is_err()
    }

    /// Unless they `are_all`, it keeps the writes that do not fill a chunk.
    async fn stage_writes(&mut self, are_all: bool) -> Result<()> {
        while !self.writes.is_empty() {
            let mut bytes = 0;
            let fitting = self.writes.iter().take_while(|(key, value)| {
                bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
                bytes <= self.options.chunk_bytes()
            });
            let count = fitting.count();
            if count == self.writes.len() && !are_all {
                break;
            }
            let rest = self.writes.split_off(count.max(1));
            let chunk = std::mem::replace(&mut self.writes, rest).encode();
            self.put(chunk).await?;
            self.staged.write_chunks += 1;
        }
        Ok(())
    }

    /// Leaves at most so many bytes of events. Every chunk of them but the last is full.
    async fn stage_all_but(&mut self, event_bytes: usize) -> Result<()> {
        self.stage_writes(true).await?;
        while self.events.len() > event_bytes {
            let chunk = self.events.split_to(self.events.len().min(CHUNK_BYTES)).freeze();
            self.put(chunk.encode()).await?;
            self.staged.event_chunks += 1;
            self.staged.event_bytes += chunk.len() as u64;
        }
        Ok(())
    }

    async fn put(&mut self, chunk: Bytes) -> Result<()> {
        let index = self.staged.write_chunks + self.staged.event_chunks;
        self.chunks.push((layout::staged_key(self.holder, index), layout::compress(chunk)));
        let bytes: usize = self.chunks.iter().map(|(_, chunk)| chunk.len()).sum();
        if bytes >= self.options.chunk_bytes() { self.flush().await } else { Ok(()) }
    }

    async fn flush(&mut self) -> Result<()> {
        self.db.check_room()?;
        layout::set_all(self.db, &std::mem::take(&mut self.chunks)).await
    }
}
