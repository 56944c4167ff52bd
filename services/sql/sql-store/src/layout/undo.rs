//! The versions that a large transaction has replaced. They lie in *undo blocks* of neighboring rows,
//! each under the transaction's timestamp and its last key.
//!
//! A block is written before the rows that refer to it. Two attempts at a transaction can cut their
//! blocks differently, so blocks may overlap, and their keys end with a random number.

use crate::layout::{self, BUCKET, Decoded, Field, UNDO_BLOCKS, fields};
use crate::{Options, Result};
use bytes::Bytes;
use handle::db::{Database, Range};
use std::collections::VecDeque;

/// A block has up to this part of a chunk, since a read of one row fetches all of it.
const BLOCKS_IN_CHUNK: usize = 32;
/// A reader of many rows fetches up to so many blocks at once.
const BLOCKS_AHEAD_MAX: usize = 16;

/// An entry of a block.
pub struct Replaced {
    pub key: Bytes,
    pub version: Bytes,
    pub is_deleted: bool,
}

fields!(Replaced: key, version, is_deleted);

impl Replaced {
    /// The version of a key in a block.
    pub fn find<'a>(block: &'a [Replaced], key: &Bytes) -> Option<&'a Bytes> {
        block.binary_search_by(|entry| entry.key.cmp(key)).ok().map(|at| &block[at].version)
    }
}

/// Takes the replaced versions of one transaction in the order of their keys.
pub struct UndoWriter<'a> {
    db: &'a Database,
    options: &'a Options,
    timestamp: u64,
    block: Vec<Replaced>,
    block_bytes: usize,
    writes: Vec<(Bytes, Bytes)>,
    write_bytes: usize,
}

impl<'a> UndoWriter<'a> {
    pub fn new(db: &'a Database, options: &'a Options, timestamp: u64) -> Self {
        let (block, block_bytes, writes, write_bytes) = Default::default();
        UndoWriter { db, options, timestamp, block, block_bytes, writes, write_bytes }
    }

    pub async fn add(&mut self, key: &Bytes, version: Bytes, is_deleted: bool) -> Result<()> {
        assert!(self.block.last().is_none_or(|last| last.key < key), "an undo block is not sorted");
        let (bytes, chunk_bytes) = (key.len() + version.len(), self.options.chunk_bytes());
        if self.block_bytes + bytes > chunk_bytes / BLOCKS_IN_CHUNK {
            self.end_block();
            // Most chunks replace about as much as they write, and need only one write.
            if self.write_bytes > chunk_bytes * 3 / 2 {
                self.finish().await?;
            }
        }
        self.block.push(Replaced { key: key.clone(), version, is_deleted });
        self.block_bytes += bytes;
        Ok(())
    }

    /// Stores all that has been added.
    pub async fn finish(&mut self) -> Result<()> {
        self.end_block();
        self.write_bytes = 0;
        layout::set_all(self.db, &std::mem::take(&mut self.writes)).await
    }

    fn end_block(&mut self) {
        let (block, timestamp) = (std::mem::take(&mut self.block), self.timestamp);
        let Some(last) = block.last() else { return };
        self.write_bytes += std::mem::take(&mut self.block_bytes);
        let key = [&block_key(timestamp, &last.key)[..], &self.db.random().to_be_bytes()];
        self.writes.push((key.concat().into(), layout::compress(block.encode())));
    }
}

/// Reads the blocks of one transaction in the order of their keys.
pub struct UndoReader<'a> {
    db: &'a Database,
    timestamp: u64,
    /// Blocks that were fetched before they were needed, each with its key.
    ahead: VecDeque<(Bytes, Bytes)>,
    /// How many blocks the next request takes. It grows while all are used.
    count: usize,
}

impl<'a> UndoReader<'a> {
    pub fn new(db: &'a Database, timestamp: u64) -> Self {
        UndoReader { db, timestamp, ahead: VecDeque::new(), count: 1 }
    }

    /// The block that has a key, or `None` if it has been collected. Keys come in ascending order.
    pub async fn block_of(&mut self, key: &Bytes) -> Result<Option<Vec<Replaced>>> {
        let first = block_key(self.timestamp, key);
        let mut rest = Range::between(&first, layout::numbered(UNDO_BLOCKS, &[self.timestamp + 1]));
        // Where blocks overlap, the key may lie in one that an earlier call has passed.
        let mut is_from_ahead = !self.ahead.is_empty();
        loop {
            while self.ahead.pop_front_if(|(found, _)| *found < first).is_some() {
                self.count = (self.count / 2).max(1);
            }
            if self.ahead.is_empty() {
                self.ahead = self.db.range(&BUCKET, &rest.clone().limit(self.count)).await?.into();
                (self.count, is_from_ahead) = ((2 * self.count).min(BLOCKS_AHEAD_MAX), false);
            }
            let Some((found, stored)) = self.ahead.pop_front() else { return Ok(None) };
            let block = decode(stored)?;
            if Replaced::find(&block, key).is_some() {
                return Ok(Some(block));
            } else if is_from_ahead {
                self.ahead.clear();
            } else {
                rest = rest.after(found);
            }
        }
    }
}

pub fn decode(block: Bytes) -> Decoded<Vec<Replaced>> {
    Vec::decode(layout::decompress(block)?)
}

fn block_key(timestamp: u64, last: &[u8]) -> Bytes {
    [&[UNDO_BLOCKS][..], &timestamp.to_be_bytes(), last].concat().into()
}
