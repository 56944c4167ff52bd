//! A node's cache of the ranges that its snapshots have read.
//!
//! A request for a range costs as much as a hundred rows, and a join may need thousands. So the
//! node keeps what it has read as disjoint [`Block`]s, each with all rows between two keys. They
//! answer any range within those keys, in either direction.
//!
//! With each snapshot, the manager says which keys were written since the node last asked, and the
//! blocks around them are discarded. So a block that is still here is right for every snapshot from
//! the one that read it up to the newest that the node has taken.

mod block;

pub use block::{Block, Row};

use crate::Direction;
use base::KeyRange;
use bytes::Bytes;
use kit::metrics::{Counter, Gauge, Registry};
use std::collections::{BTreeMap, VecDeque};
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// How many written keys are kept for the reads that were under way when they became known.
const WRITES_REMEMBERED: usize = 1_024;
/// How many blocks one search passes, for the end of a gap or for a block to evict.
const SEARCHED_BLOCKS: usize = 32;

pub struct RangeCache {
    /// By their first keys.
    blocks: BTreeMap<Bytes, Arc<Block>>,
    bytes: usize,
    bytes_max: usize,
    /// Eviction goes around the keys, and continues after this one (CLOCK).
    hand: Bytes,
    /// The writes up to this timestamp are known.
    known_until: u64,
    /// Some writes up to this timestamp were missed, so blocks that were read earlier are void.
    valid_from: u64,
    /// Prefixes of written keys, each with the snapshot that brought it, oldest first.
    writes: VecDeque<(u64, Bytes)>,
    /// `writes` has every known write with a later timestamp.
    complete_after: u64,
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
            known_until: 0,
            valid_from: 0,
            writes: VecDeque::new(),
            complete_after: 0,
            metrics: Metrics { hits: reads("hit"), misses: reads("miss"), bytes },
        }
    }

    /// The timestamp after which it needs to be told of writes.
    pub fn known_until(&self) -> u64 {
        self.known_until
    }

    /// Takes prefixes of all keys that were written from an earlier [`RangeCache::known_until`] up
    /// to `timestamp`, or `None` if those are not known.
    pub fn learn(&mut self, timestamp: u64, prefixes: Option<Vec<Bytes>>) {
        if timestamp <= self.known_until {
            return;
        }
        self.known_until = timestamp;
        let Some(prefixes) = prefixes else {
            (self.valid_from, self.complete_after) = (timestamp, timestamp);
            return self.writes.clear();
        };
        for prefix in prefixes {
            self.discard(&KeyRange::of_prefix(&prefix));
            if self.writes.len() == WRITES_REMEMBERED
                && let Some((forgotten, _)) = self.writes.pop_front()
            {
                self.complete_after = forgotten;
            }
            self.writes.push_back((timestamp, prefix));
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
        let ends_gap = |block: &&Arc<Block>| block.is_long() && self.serves(block, timestamp);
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

    /// Whether it can keep what a snapshot reads.
    pub fn accepts(&self, timestamp: u64) -> bool {
        self.bytes_max > 0 && (self.complete_after..=self.known_until).contains(&timestamp)
    }

    /// Keeps a block in place of those that it overlaps, unless it has been written to since.
    pub fn insert(&mut self, block: Block) {
        let KeyRange { start, .. } = &block.keys;
        let mut later = self.writes.iter().rev().take_while(|(at, _)| *at > block.read_at);
        if !self.accepts(block.read_at)
            || block.bytes() > self.bytes_max / 8
            || later.any(|(_, prefix)| block.keys.contains(prefix) || start.starts_with(prefix))
        {
            return;
        }
        self.discard(&block.keys);
        self.bytes += block.bytes();
        while self.bytes > self.bytes_max {
            self.evict();
        }
        self.blocks.insert(start.clone(), Arc::new(block));
        self.metrics.bytes.set(self.bytes as u64);
    }

    fn serves(&self, block: &Block, timestamp: u64) -> bool {
        block.read_at >= self.valid_from && (block.read_at..=self.known_until).contains(&timestamp)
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
        (reaches && self.serves(block, at)).then_some(block)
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
