//! The index of the segment files.
//!
//! A block is a run of batches that lie together in one file. It is the unit of the index, of
//! retention, of compaction and of catching up. A file is deleted with the last of its blocks,
//! unless it is [open](crate::place) for large batches.

use crate::codec::structs;
use crate::machine::{Effects, FileChange, Table};
use std::collections::BTreeMap;

/// The number of the first file for large batches. Those below are allocated when a write is applied.
pub const PLACED_SEGMENTS: u64 = 1 << 63;

/// Where a frame begins.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Place {
    /// The file's number in its log.
    pub segment: u64,
    /// The first byte.
    pub position: u64,
}

structs!(Place { segment, position });

/// A part of a segment file that consists of whole frames.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Extent {
    /// The file's number in its log. A number is never used again.
    pub segment: u64,
    /// The first byte.
    pub position: u64,
    /// The number of bytes.
    pub length: u64,
}

impl Extent {
    /// The position behind its last byte.
    pub fn end(self) -> u64 {
        self.position.saturating_add(self.length)
    }
}

/// A run of batches in one file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Block {
    /// The offset of its first batch.
    pub from: u64,
    /// The offset behind its last batch.
    pub until: u64,
    pub extent: Extent,
    /// The largest timestamp of its records, or `None` if it has only markers.
    pub time_max: Option<i64>,
    /// When its first and its last batch were appended, by the cluster's clock.
    pub first_ms: u64,
    pub last_ms: u64,
}

structs!(Block { from, until, extent, time_max, first_ms, last_ms });

/// The blocks of a log. Their offsets do not overlap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Blocks {
    by_offset: BTreeMap<u64, Block>,
    /// How many bytes of each file belong to a block.
    live: BTreeMap<u64, u64>,
    /// The sum of those.
    bytes: u64,
    /// The end of the newest place that a write has named.
    pub open: Option<Place>,
}

impl Blocks {
    /// A write names a place that ends here. The files before it can get no more blocks.
    pub fn open_until(&mut self, end: Place, effects: &mut Effects) {
        // A place that only closes files may have waited while later ones were named.
        if Some(end) <= self.open {
            return;
        }
        let old = self.open.replace(end).map_or(PLACED_SEGMENTS, |open| open.segment);
        effects.put(Table::OpenSegment, 0, &end);
        let unused = old + u64::from(self.live_bytes(old) > 0)..end.segment;
        if !unused.is_empty() {
            effects.files.push(FileChange::Remove(unused));
        }
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn first(&self) -> Option<&Block> {
        self.by_offset.values().next()
    }

    pub fn last(&self) -> Option<&Block> {
        self.by_offset.values().next_back()
    }

    /// The blocks that have offsets at or after this one, in order.
    pub fn starting_at(&self, offset: u64) -> impl Iterator<Item = &Block> {
        let holder = self.by_offset.range(..=offset).next_back();
        let from = holder.filter(|(_, block)| offset < block.until).map_or(offset, |(at, _)| *at);
        self.by_offset.range(from..).map(|(_, block)| block)
    }

    pub fn segments(&self) -> impl Iterator<Item = u64> {
        self.live.keys().copied()
    }

    pub fn live_bytes(&self, segment: u64) -> u64 {
        self.live.get(&segment).copied().unwrap_or(0)
    }

    /// Takes a block from its row, or a longer version of a known one.
    pub fn load(&mut self, block: Block) {
        let known = self.by_offset.insert(block.from, block).map_or(0, |it| it.extent.length);
        *self.live.entry(block.extent.segment).or_default() += block.extent.length - known;
        self.bytes += block.extent.length - known;
    }

    pub fn put(&mut self, block: Block, effects: &mut Effects) {
        effects.put(Table::Blocks, block.from, &block);
        self.load(block);
    }

    pub fn remove(&mut self, from: u64, effects: &mut Effects) {
        let Some(Block { extent, .. }) = self.by_offset.remove(&from) else { return };
        effects.delete(Table::Blocks, from);
        self.bytes -= extent.length;
        let live = self.live.get_mut(&extent.segment).expect("a block's bytes are counted");
        *live -= extent.length;
        if *live == 0 {
            self.live.remove(&extent.segment);
            if self.open.is_none_or(|open| open.segment != extent.segment) {
                effects.files.push(FileChange::Remove(extent.segment..extent.segment + 1));
            }
        }
    }
}
