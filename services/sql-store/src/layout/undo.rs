//! The versions that a large transaction has replaced. They lie in *undo blocks* of neighboring rows,
//! each under the transaction's timestamp and its last key.
//!
//! A block is written before the rows that refer to it. Two attempts at a transaction can cut their
//! blocks differently, so blocks may overlap, and their keys end with a random number.

use crate::layout::{self, BUCKET, Decoded, Field, UNDO_BLOCKS, fields};
use crate::{Options, Result};
use bytes::Bytes;
use handle::db::{Database, Range};

/// A block has up to this part of a chunk, since a read of one row fetches all of it.
const BLOCKS_IN_CHUNK: usize = 32;

/// An entry of a block.
pub struct Replaced {
    pub key: Bytes,
    pub version: Bytes,
    pub is_deleted: bool,
}

fields!(Replaced: key, version, is_deleted);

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

/// The versions that the transaction of a timestamp has replaced, for keys in ascending order. Returns
/// `None` if they have been collected.
pub async fn read(db: &Database, timestamp: u64, keys: &[&Bytes]) -> Result<Option<Vec<Bytes>>> {
    let (mut versions, mut block) = (Vec::with_capacity(keys.len()), Vec::<Replaced>::new());
    for key in keys {
        let end = layout::numbered(UNDO_BLOCKS, &[timestamp + 1]);
        let mut later = None;
        let at = loop {
            if let Ok(at) = block.binary_search_by(|entry| entry.key.cmp(key)) {
                break at;
            }
            let blocks = later.unwrap_or_else(|| Range::between(block_key(timestamp, key), &end));
            let Some((found, stored)) = db.range(&BUCKET, &blocks.clone().limit(1)).await?.pop()
            else {
                return Ok(None);
            };
            (later, block) = (Some(blocks.after(found)), decode(stored)?);
        };
        versions.push(block[at].version.clone());
    }
    Ok(Some(versions))
}

pub fn decode(block: Bytes) -> Decoded<Vec<Replaced>> {
    Vec::decode(layout::decompress(block)?)
}

fn block_key(timestamp: u64, last: &[u8]) -> Bytes {
    [&[UNDO_BLOCKS][..], &timestamp.to_be_bytes(), last].concat().into()
}
