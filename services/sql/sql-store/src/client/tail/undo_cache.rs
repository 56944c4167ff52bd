//! A node's cache of the undo blocks that its old snapshots have read.
//!
//! A query through an index meets the rows of one block in many of its requests. A block never
//! changes, so it can be kept for as long as there is room.

use crate::layout::undo::Replaced;
use bytes::Bytes;
use kit::metrics::{Counter, Registry};
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

/// A block by the timestamp of its transaction and by its last key.
type Name = (u64, Bytes);

pub struct UndoCache {
    blocks: BTreeMap<Name, Arc<[Replaced]>>,
    /// Their names and sizes, oldest first.
    order: VecDeque<(Name, usize)>,
    bytes: usize,
    bytes_max: usize,
    /// The blocks that were read from the shards.
    fetched: Counter,
}

impl UndoCache {
    pub fn new(bytes_max: usize, registry: &Registry) -> UndoCache {
        let help = "Blocks of replaced rows that old SQL snapshots have read from the shards.";
        let fetched = registry.counter("underpin_sql_undo_blocks_read_total", help, &[]);
        UndoCache { blocks: BTreeMap::new(), order: VecDeque::new(), bytes: 0, bytes_max, fetched }
    }

    /// The version of a key that the transaction of a timestamp has replaced.
    pub fn get(&self, timestamp: u64, key: &Bytes) -> Option<Bytes> {
        let ((found, _), block) = self.blocks.range((timestamp, key.clone())..).next()?;
        Replaced::find(block, key).filter(|_| *found == timestamp).cloned()
    }

    pub fn insert(&mut self, timestamp: u64, block: Arc<[Replaced]>) {
        self.fetched.add(1);
        let size = |it: &Replaced| size_of::<Replaced>() + it.key.len() + it.version.len();
        let (Some(last), bytes) = (block.last(), block.iter().map(size).sum::<usize>()) else {
            return;
        };
        let name = (timestamp, last.key.clone());
        if self.blocks.contains_key(&name) {
            return;
        }
        self.order.push_back((name.clone(), bytes));
        self.blocks.insert(name, block);
        self.bytes += bytes;
        while let Some((name, bytes)) = self.order.pop_front_if(|_| self.bytes > self.bytes_max) {
            self.blocks.remove(&name);
            self.bytes -= bytes;
        }
    }
}
