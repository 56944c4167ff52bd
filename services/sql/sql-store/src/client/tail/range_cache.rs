//! A node's cache of the ranges that its snapshots have read.
//!
//! A request for a range costs as much as a hundred rows, and a join may need thousands. So the
//! node keeps what it has read as disjoint [`Block`]s, each with all rows between two keys. They
//! answer any range within those keys, in either direction.
//!
//! A block has the rows of the shards as one snapshot saw them. With the tail laid over it, it is
//! right for that snapshot and for all later ones.
//!
//! A new block takes in the other rows of those that it overlaps, so ranges that are read in any order
//! end up as few long blocks.

use super::block::Block;
use super::value::Value;
use crate::Direction;
use base::KeyRange;
use bytes::Bytes;
use kit::metrics::{Counter, Gauge, Registry};
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// How many blocks one search passes, for the end of a gap or for a block to evict.
const SEARCHED_BLOCKS: usize = 32;

pub struct RangeCache {
    /// By their first keys.
    blocks: BTreeMap<Bytes, Arc<Block>>,
    bytes: usize,
    bytes_max: usize,
    /// Eviction goes around the keys, and continues after this one (CLOCK).
    hand: Bytes,
    /// Some writes up to this timestamp were missed, so blocks that were read earlier are void.
    valid_from: u64,
    metrics: Metrics,
}

/// What the cache has at the beginning of a range.
pub enum Cached {
    Block(Arc<Block>),
    /// The first keys of the range, which must be requested.
    Gap(KeyRange),
}

struct Metrics {
    hits: Counter,
    misses: Counter,
    bytes: Gauge,
}

impl RangeCache {
    pub fn new(bytes_max: usize, registry: &Registry) -> RangeCache {
        let reads = |outcome| {
            let help = "Parts of ranges that SQL queries have found in the cache, or requested.";
            registry.counter("underpin_sql_range_cache_reads_total", help, &[("outcome", outcome)])
        };
        let help = "Memory of the ranges that SQL queries have read.";
        let bytes = registry.gauge("underpin_sql_range_cache_bytes", help, &[]);
        RangeCache {
            blocks: BTreeMap::new(),
            bytes: 0,
            bytes_max,
            hand: Bytes::new(),
            valid_from: 0,
            metrics: Metrics { hits: reads("hit"), misses: reads("miss"), bytes },
        }
    }

    pub fn is_enabled(&self) -> bool {
        self.bytes_max > 0
    }

    pub(super) fn void_before(&mut self, timestamp: u64) {
        self.valid_from = timestamp;
    }

    /// Takes versions that have left the tail, in the order of their keys. A block that is written
    /// often and never read is discarded instead.
    pub(super) fn update(&mut self, mut versions: &[(Bytes, Value)]) {
        while let Some((key, _)) = versions.first() {
            let before = self.blocks.range::<Bytes, _>(..=key).next_back();
            let Some((_, block)) = before.filter(|(_, block)| block.keys.contains(key)) else {
                versions = &versions[1..];
                continue;
            };
            let block = Arc::clone(block);
            let count = versions.partition_point(|(key, _)| block.keys.contains(key));
            self.remove(&block.keys.start);
            if block.read_at >= self.valid_from {
                block.with(&versions[..count]).into_iter().for_each(|it| self.add(it));
            }
            versions = &versions[count..];
        }
        self.metrics.bytes.set(self.bytes as u64);
    }

    /// Looks for the first keys of a range that is not empty, as a snapshot sees them.
    pub fn find(&self, keys: &KeyRange, direction: Direction, timestamp: u64) -> Cached {
        if let Some(block) = self.first_block(keys, direction, timestamp) {
            block.is_used.store(true, Relaxed);
            self.metrics.hits.add(1);
            return Cached::Block(Arc::clone(block));
        }
        self.metrics.misses.add(1);
        let ends_gap = |block: &&Arc<Block>| block.is_long() && self.serves(block, keys, timestamp);
        let (inner, mut gap) = (self.beginning_in(keys), keys.clone());
        match direction {
            Direction::Forward => {
                let next = inner.take(SEARCHED_BLOCKS).find(ends_gap);
                gap.end = next.map(|block| block.keys.start.clone()).or(gap.end);
            }
            Direction::Backward => {
                let next = inner.rev().take(SEARCHED_BLOCKS).find(ends_gap);
                gap.start = next.and_then(|block| block.keys.end.clone()).unwrap_or(gap.start);
            }
        }
        Cached::Gap(gap)
    }

    /// Whether it has the lowest keys of a range that is not empty.
    pub fn has_start(&self, keys: &KeyRange, timestamp: u64) -> bool {
        self.first_block(keys, Direction::Forward, timestamp).is_some()
    }

    /// What a key holds at a snapshot, if a block has it.
    pub(super) fn get(&self, key: &[u8], timestamp: u64) -> Option<Value> {
        let block = self.block_at(key)?;
        let value = Some(block.get(key)).filter(|it| it.timestamp <= timestamp)?;
        block.is_used.store(true, Relaxed);
        Some(value)
    }

    /// Keeps a block, and joins it with its neighbours.
    pub(super) fn insert(&mut self, block: Block) {
        if !self.admits(&block) {
            return;
        }
        let KeyRange { start, end } = block.keys.clone();
        // Blocks that only touch are joined if both are short. With newer rows in it, the result
        // would be of no use to the snapshot that has just read.
        let joins = |other: &&Arc<Block>| {
            self.serves(other, &other.keys, block.read_at)
                && (!other.is_long() && !block.is_long() || !other.keys.and(&block.keys).is_empty())
        };
        let before = self.blocks.range::<Bytes, _>(..&start).next_back().map(|(_, it)| it);
        let before = before.filter(|it| it.keys.end.as_ref().is_none_or(|end| *end >= start));
        let before = before.filter(joins).cloned();
        let after = end.as_ref().and_then(|end| self.block_at(end)).filter(joins).cloned();
        if before.is_none() && after.is_none() {
            self.discard(&block.keys);
            return self.add(block);
        }
        let before =
            before.as_deref().map(|it| (it, KeyRange { end: Some(start), ..it.keys.clone() }));
        let after = after
            .as_deref()
            .zip(end)
            .map(|(it, start)| (it, KeyRange { start, ..it.keys.clone() }));
        let parts =
            Vec::from_iter(before.into_iter().chain([(&block, block.keys.clone())]).chain(after));
        let is_used = parts.iter().any(|(part, _)| part.is_used.load(Relaxed));
        parts.iter().for_each(|(_, keys)| self.discard(keys));
        for joined in Block::join(&parts) {
            joined.is_used.store(is_used, Relaxed);
            self.add(joined);
        }
    }

    fn admits(&self, block: &Block) -> bool {
        block.bytes() <= self.bytes_max / 8
    }

    /// Keeps a block that overlaps no other.
    fn add(&mut self, block: Block) {
        if !self.admits(&block) {
            return;
        }
        self.bytes += block.bytes();
        while self.bytes > self.bytes_max {
            self.evict();
        }
        self.blocks.insert(block.keys.start.clone(), Arc::new(block));
        self.metrics.bytes.set(self.bytes as u64);
    }

    fn serves(&self, block: &Block, keys: &KeyRange, timestamp: u64) -> bool {
        block.read_at >= self.valid_from && block.newest_in(keys) <= timestamp
    }

    /// The block whose range has a key, unless it is void.
    fn block_at(&self, key: &[u8]) -> Option<&Arc<Block>> {
        let (_, block) = self.blocks.range::<[u8], _>((Unbounded, Included(key))).next_back()?;
        (block.keys.contains(key) && block.read_at >= self.valid_from).then_some(block)
    }

    fn first_block(&self, keys: &KeyRange, direction: Direction, at: u64) -> Option<&Arc<Block>> {
        let bound = match direction {
            Direction::Forward => Included(&keys.start[..]),
            Direction::Backward => keys.end.as_deref().map_or(Unbounded, Excluded),
        };
        let (_, block) = self.blocks.range::<[u8], _>((Unbounded, bound)).next_back()?;
        let reaches = match (direction, &block.keys.end) {
            (_, None) => true,
            (Direction::Forward, Some(end)) => *end > keys.start,
            (Direction::Backward, Some(end)) => keys.end.as_ref().is_some_and(|own| end >= own),
        };
        (reaches && self.serves(block, keys, at)).then_some(block)
    }

    fn beginning_in(&self, keys: &KeyRange) -> impl DoubleEndedIterator<Item = &Arc<Block>> {
        let end = keys.end.as_deref().map_or(Unbounded, Excluded);
        self.blocks.range::<[u8], _>((Included(&keys.start[..]), end)).map(|(_, block)| block)
    }

    /// Removes the blocks that overlap a range.
    fn discard(&mut self, keys: &KeyRange) {
        let end = keys.end.as_deref().map_or(Unbounded, Excluded);
        while let Some((start, block)) = self.blocks.range::<[u8], _>((Unbounded, end)).next_back()
            && block.keys.end.as_ref().is_none_or(|end| *end > keys.start)
        {
            self.remove(&start.clone());
        }
    }

    fn evict(&mut self) {
        let after = self.blocks.range::<[u8], _>((Excluded(&self.hand[..]), Unbounded));
        for (start, block) in after.chain(&self.blocks).take(SEARCHED_BLOCKS) {
            self.hand = start.clone();
            if !block.is_used.swap(false, Relaxed) {
                break;
            }
        }
        self.remove(&self.hand.clone());
    }

    fn remove(&mut self, start: &[u8]) {
        self.bytes -= self.blocks.remove(start).expect("the block has just been found").bytes();
    }
}
