//! The *tail*: the versions that are published, and that the shards may not have yet.
//!
//! Each node keeps a copy, which the manager's answers bring up to date. A reader looks here first,
//! and only then reads the shards. So a version that it misses here was in the shards by then.
//!
//! The caches of [rows](row_cache), of [ranges](range_cache) and of the [ends] of tables lie below the
//! tail, in place of the shards. A version that leaves the tail updates them. They are void once the
//! node has missed a version, as it does those of a large transaction.

mod block;
mod ends;
mod range_cache;
mod row_cache;
mod undo_cache;
mod value;

pub use block::Block;
pub use range_cache::Cached;
pub use value::Value;

use crate::layout::positions::Positions;
use crate::layout::{Decoded, Field, KeyWrite};
use crate::message::Update;
use crate::{Direction, Options};
use base::KeyRange;
use bytes::Bytes;
use ends::Ends;
use kit::metrics::{Gauge, Registry};
use kit::resources::Resources;
use range_cache::RangeCache;
use row_cache::RowCache;
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};
use undo_cache::UndoCache;

/// The memory budget is charged in these steps.
const CHARGE_BYTES: usize = 1 << 20;

pub struct Tail {
    /// The versions of each key, oldest first.
    versions: BTreeMap<Bytes, Vec<Value>>,
    /// Each version up to this timestamp is here or in the shards.
    known_until: u64,
    applied: Positions,
    /// No version with a later timestamp has left, or has been missed.
    left_until: u64,
    /// Counts the times that versions have left, or have been missed.
    trims: u64,
    rows: RowCache,
    ranges: RangeCache,
    ends: Ends,
    pub undo: UndoCache,
    bytes: usize,
    gauge: Gauge,
    resources: Resources,
}

/// What a snapshot sees of the tail, at the beginning of a range.
pub struct Overlay {
    pub versions: Vec<(Bytes, Value)>,
    /// The last key that it covers, unless it covers the whole range.
    pub last: Option<Bytes>,
    pub mark: Mark,
}

/// Tells whether the tail has lost versions since an [`Overlay`] was taken.
#[derive(Clone, Copy)]
pub struct Mark(u64);

impl Tail {
    pub fn new(options: &Options, registry: &Registry) -> Tail {
        let help = "Memory of the committed SQL rows that the shards may not have yet.";
        Tail {
            versions: BTreeMap::new(),
            known_until: 0,
            applied: Positions::default(),
            left_until: 0,
            trims: 0,
            rows: RowCache::new(options.cache_bytes),
            ranges: RangeCache::new(options.range_cache_bytes, registry),
            ends: Ends::default(),
            undo: UndoCache::new(options.undo_cache_bytes, registry),
            bytes: 0,
            gauge: registry.gauge("underpin_sql_tail_bytes", help, &[]),
            resources: options.resources.clone(),
        }
    }

    pub fn known_until(&self) -> u64 {
        self.known_until
    }

    /// Takes what the manager has sent, unless something before it is missing. Updates may come in
    /// any order, and more than once.
    pub fn learn(&mut self, update: Update) -> Decoded<()> {
        let (before, Update { after, until, complete_after, batches, applied, .. }) =
            (self.known_until, update);
        if after > before {
            return Ok(());
        }
        let new = batches.into_iter().filter(|(timestamp, _)| *timestamp > before);
        let decode = |(timestamp, rows)| Ok((timestamp, Vec::<KeyWrite>::decode(rows)?));
        let batches = new.map(decode).collect::<Decoded<Vec<_>>>()?;
        let (missed, charged) = (complete_after.min(until), self.bytes / CHARGE_BYTES);
        if missed > before {
            self.left_until = missed;
            self.trims += 1;
            self.rows.void();
            self.ends.void();
            self.ranges.void_before(missed);
        }
        self.known_until = until.max(before);
        let applied = self.applied.max(&applied);
        let has_applied = batches.first().is_some_and(|(first, _)| *first <= applied.greatest());
        for (timestamp, rows) in batches {
            for (key, bytes) in rows {
                let value = Value { timestamp, bytes };
                self.bytes += value.weight(&key);
                self.versions.entry(key).or_insert_with(|| Vec::with_capacity(1)).push(value);
            }
        }
        if has_applied || applied != self.applied {
            self.applied = applied;
            self.trim();
        }
        self.gauge.set(self.bytes as u64);
        if self.bytes / CHARGE_BYTES != charged {
            self.resources.hold("sql-tail", self.bytes / CHARGE_BYTES * CHARGE_BYTES);
        }
        Ok(())
    }

    /// What a key holds at a snapshot, if that is known without the shards.
    ///
    /// A value from a cached range may be older than its timestamp says. It is used only if that
    /// timestamp is at most `ranges_until`.
    pub fn get(&self, key: &[u8], timestamp: u64, ranges_until: Option<u64>) -> Option<Value> {
        self.check_known(timestamp);
        let own = self.versions.get(key).and_then(|versions| visible(versions, timestamp));
        own.cloned()
            .or_else(|| self.rows.get(key, timestamp))
            .or_else(|| self.ranges.get(key, timestamp.min(ranges_until?)))
            .or_else(|| self.ends.contains(key).then(Value::default))
    }

    /// Caches what a snapshot has read from the shards, after [`Tail::get`] had no answer.
    pub fn keep(&mut self, key: &[u8], value: &Value, timestamp: u64) {
        if self.left_until <= timestamp {
            self.rows.insert(key, value);
        }
    }

    /// A mark for [`Tail::keep_end`], unless it knows an empty range with the same end.
    pub fn lacks_end(&self, keys: &KeyRange) -> Option<Mark> {
        keys.end.as_ref().is_some_and(|end| !self.ends.has(end)).then_some(Mark(self.trims))
    }

    /// A read since a mark has found nothing stored in a range, not even a tombstone.
    pub fn keep_end(&mut self, KeyRange { start, end }: KeyRange, Mark(trims): Mark) {
        if let Some(end) = end.filter(|_| trims == self.trims) {
            self.ends.insert(start, end);
        }
    }

    /// Passes at most `count` keys of a range that is not empty.
    pub fn overlay(
        &self,
        keys: &KeyRange,
        direction: Direction,
        timestamp: u64,
        count: usize,
    ) -> Overlay {
        self.check_known(timestamp);
        let end = keys.end.as_deref().map_or(Unbounded, Excluded);
        let mut within = self.versions.range::<[u8], _>((Included(&keys.start[..]), end));
        let mut entries = std::iter::from_fn(|| match direction {
            Direction::Forward => within.next(),
            Direction::Backward => within.next_back(),
        });
        let (mut versions, mut last) = (Vec::new(), None);
        for (key, all) in entries.by_ref().take(count) {
            versions.extend(visible(all, timestamp).map(|value| (key.clone(), value.clone())));
            last = Some(key);
        }
        Overlay { versions, last: entries.next().and(last).cloned(), mark: Mark(self.trims) }
    }

    /// Whether a range has a version after a timestamp, or such versions have left the tail.
    pub fn may_have_changed(&self, keys: &KeyRange, since: u64) -> bool {
        let end = keys.end.as_deref().map_or(Unbounded, Excluded);
        let mut within = self.versions.range::<[u8], _>((Included(&keys.start[..]), end));
        self.left_until > since
            || within.any(|(_, all)| all.last().is_some_and(|it| it.timestamp > since))
    }

    /// The cached ranges. An [`Overlay`] that was taken earlier must be laid over them.
    pub fn ranges(&self) -> &RangeCache {
        &self.ranges
    }

    /// Whether it can cache the ranges that a snapshot reads.
    pub fn keeps_ranges(&self, timestamp: u64) -> bool {
        self.ranges.is_enabled() && self.left_until <= timestamp
    }

    /// Caches what a snapshot has read from the shards since a mark.
    pub fn keep_block(&mut self, block: Block, Mark(trims): Mark) {
        if trims == self.trims && self.keeps_ranges(block.read_at) {
            self.ranges.insert(block);
        }
    }

    /// Moves the versions that the shards have into the caches.
    fn trim(&mut self) {
        let mut left = Vec::new();
        self.versions.retain(|key, versions| {
            let position = self.applied.of(key);
            let applied = versions.drain(..versions.partition_point(|it| it.timestamp <= position));
            let last = applied.fold(None, |_, value| {
                self.bytes -= value.weight(key);
                Some(value)
            });
            left.extend(last.map(|value| (key.clone(), value)));
            !versions.is_empty()
        });
        self.trims += u64::from(!left.is_empty());
        for (key, value) in &left {
            self.left_until = self.left_until.max(value.timestamp);
            self.rows.update(key, value);
        }
        self.ranges.update(&left);
        self.ends.update(&left);
    }

    fn check_known(&self, timestamp: u64) {
        let known = self.known_until;
        assert!(timestamp <= known, "snapshot {timestamp} is past the tail, which ends at {known}");
    }
}

fn visible(versions: &[Value], timestamp: u64) -> Option<&Value> {
    versions[..versions.partition_point(|it| it.timestamp <= timestamp)].last()
}
