//! Keeps the caches of a shard within their size limits. All of this is in the leader's memory.
//!
//! `SET` does not read what it replaces, so nobody knows a cache's exact size. A *hand* therefore goes
//! round its rows like that of a clock, one slice at a time. Each slice is measured (`sizes`, `values`).
//! Keys lie in the order of their hashes, so a slice is also a random sample, and its least recently used
//! keys (`recency`) are the victims while the cache is too large. Redis samples in the same way.
//!
//! Writes pay for the hand's movement: it goes round once while an eighth of the limit is written. If it
//! falls behind, writes to the cache wait for it.
//!
//! An eviction is a command that the leader executes (`write/evict.rs`), and the log gets the deletions.
//! A new leader measures the cache again, and begins with the times of the last writes.

mod cache;
mod recency;
mod sizes;
mod slice;
#[cfg(test)]
mod tests;
mod values;

pub(crate) use slice::Slice;

use base::{KeyRange, Stamp};
use cache::Cache;
use slice::Sample;
use state::keyspace::cache::CacheLimit;
use state::keyspace::row;
use state::kv::{Batch, Bucket, Op};
use state::{Change, Changes, RowKey};
use std::collections::BTreeMap;
use storage::engine::Lookup;

/// The caches in one shard.
#[derive(Debug, Default)]
pub(crate) struct Caches {
    /// This shard's part of each limit, and the bytes of the whole limit.
    limits: BTreeMap<Bucket, (CacheLimit, u64)>,
    /// Empty unless this replica leads.
    led: BTreeMap<Bucket, Cache>,
    /// The number of the last slice that was asked for. That of an earlier leadership is ignored.
    slices: u64,
}

impl Caches {
    /// Takes the limits of a new map. Victims that were chosen under another limit are spared.
    pub fn set_limits(&mut self, limits: BTreeMap<Bucket, (CacheLimit, u64)>) {
        self.led.retain(|bucket, cache| {
            let Some((limit, whole_bytes)) = limits.get(bucket) else { return false };
            cache.set_limit(*limit, *whole_bytes);
            true
        });
        self.limits = limits;
    }

    /// Forgets what was measured, since this replica's role or its rows have changed.
    pub fn forget(&mut self) {
        self.led.clear();
    }

    /// Whether this replica leads no cache.
    pub fn is_empty(&self) -> bool {
        self.led.is_empty()
    }

    /// About how many bytes a cache has here.
    pub fn used_bytes(&self, bucket: Bucket) -> u64 {
        self.led.get(&bucket).map_or(0, Cache::used_bytes)
    }

    /// Whether a cache is over its limit and has nothing to evict.
    pub fn is_full(&self, bucket: Bucket) -> bool {
        self.led.get(&bucket).is_some_and(Cache::is_full)
    }

    /// Whether a batch adds data to such a cache.
    pub fn refuse(&self, batch: &Batch) -> bool {
        self.led.values().any(Cache::is_full) && batch.fills().any(|it| self.is_full(it))
    }

    /// Whether a batch must wait, because it may add data to a cache whose hand has fallen behind.
    pub fn delay(&self, batch: &Batch) -> bool {
        let is_behind = |bucket| self.led.get(bucket).is_some_and(Cache::is_behind);
        batch.ops.iter().any(|(bucket, op)| is_behind(bucket) && op.grows())
    }

    /// The same for a transaction that locks these rows to write them.
    pub fn delay_locks(&self, rows: &[RowKey]) -> bool {
        let mut caches = rows.iter().filter_map(|at| self.led.get(&row::bucket_of(at.space)?));
        caches.any(Cache::is_behind)
    }

    /// Whether a key is still to be evicted.
    pub fn is_victim(&self, bucket: Bucket, at: &RowKey) -> bool {
        self.led.get(&bucket).is_some_and(|cache| cache.is_victim(&at.key))
    }

    /// Notes that a request uses its keys. As in Redis, asking for a key's type or TTL is no use of it.
    pub fn touch(&mut self, batch: &Batch, now: Stamp) {
        batch.ops.iter().for_each(|(bucket, op)| self.touch_op(*bucket, op, now));
    }

    /// The same for one operation.
    pub fn touch_op(&mut self, bucket: Bucket, op: &Op, now: Stamp) {
        if let Some(cache) = self.led.get_mut(&bucket)
            && !matches!(op, Op::Exists(_) | Op::Type(_) | Op::TimeToLive(_) | Op::ExpiresAt(_))
        {
            op.keys().for_each(|key| cache.recency.touch(key, now));
        }
    }

    /// The same for the rows that a request across shards locks.
    pub fn touch_rows(&mut self, rows: &[RowKey], now: Stamp) {
        for at in rows {
            if let Some((cache, key)) = self.of(at).zip(row::key_in(&at.key)) {
                cache.recency.touch(key, now);
            }
        }
    }

    /// Follows changes that are about to be written, and counts the evictions among them.
    pub fn note(
        &mut self,
        changes: &Changes,
        mut look_up: impl FnMut(&RowKey) -> Lookup,
        evicted_keys: &mut BTreeMap<Bucket, u64>,
    ) {
        for change in changes {
            let (at, new) = match change {
                Change::Put(at, row) => (at, Some(row)),
                Change::Delete(at) => (at, None),
                Change::Reset(space) => {
                    self.led.retain(|bucket, _| row::space(*bucket) != *space);
                    continue;
                }
            };
            if let Some((bucket, value)) = new.and(row::released_value(at))
                && let Some(cache) = self.led.get_mut(&bucket)
            {
                cache.release(bucket, value);
            } else if let Some(bucket) = row::bucket_of(at.space)
                && let Some(cache) = self.led.get_mut(&bucket)
                && cache.note(&at.key, look_up(at), new)
            {
                *evicted_keys.entry(bucket).or_default() += 1;
            }
        }
    }

    /// The slices that a leader wants to read now, each with the rows from which it is cut.
    pub fn next_slices(
        &mut self,
        may_evict: bool,
        now: Stamp,
        is_round: bool,
    ) -> Vec<(Slice, KeyRange)> {
        let mut wanted = Vec::new();
        for (bucket, (limit, whole_bytes)) in &self.limits {
            let cache = self.led.entry(*bucket).or_insert_with(|| Cache::new(*limit, *whole_bytes));
            if is_round {
                cache.spare_overdue(now);
            }
            if cache.wants_slice(is_round, may_evict) {
                self.slices += 1;
                wanted.push((Slice::new(*bucket, self.slices), cache.begin_slice(self.slices)));
            }
        }
        wanted
    }

    /// Whether this shard has no cache at all.
    pub fn are_unlimited(&self) -> bool {
        self.limits.is_empty()
    }

    /// Takes a slice that has been read, and returns the batch that evicts its victims.
    pub fn found(&mut self, may_evict: bool, slice: Slice, now: Stamp) -> Option<Batch> {
        let bucket = slice.bucket;
        let samples = self.led.get_mut(&bucket)?.found(slice, now, may_evict);
        let victim = |it: Sample| Some((row::key_of_place(&it.place).ok()?.1, it.version));
        Some(state::redis::eviction(bucket, samples.into_iter().filter_map(victim)))
            .filter(|batch| !batch.ops.is_empty())
    }

    fn of(&mut self, at: &RowKey) -> Option<&mut Cache> {
        self.led.get_mut(&row::bucket_of(at.space)?)
    }
}
