//! A node's cache of the values that its snapshots have read.
//!
//! Keys are hashed into slots. With each snapshot, the manager says which slots were written since
//! the node last asked. A value that was read at one snapshot is also the value at another if its
//! slot was not written between the two, so the cache never returns a stale value.

use crate::layout::{Decoded, Field, fields};
use crate::message::Newest;
use base::codec::{Reader, Writer};
use bytes::Bytes;
use quick_cache::{Weighter, unsync};
use std::collections::VecDeque;

const SLOTS: usize = 1 << 18;
/// How many writes the manager remembers. A node that has missed more distrusts its whole cache.
const WRITES_REMEMBERED: usize = 1 << 15;
/// The manager remembers so much of each written key, for the [range caches](crate::range_cache).
const PREFIX_BYTES: usize = 64;
/// The most prefixes in one reply. If there are more, they are shortened until they coincide.
const PREFIXES_MAX: usize = 1_024;
/// What an entry needs besides its key and its value.
const ENTRY_BYTES: usize = 128;

/// The manager remembers the last write of one key for so many bytes of a node's cache.
const BYTES_FOR_KEY: usize = 128;

/// What the manager learns about a written key.
#[derive(Clone, Debug)]
pub struct Written {
    pub hash: u64,
    prefix: Bytes,
}

/// When keys were last written, by their hashes. The [nodes' versions](crate::rows) are checked
/// against it. Keys that share a hash only hide each other's versions.
pub struct LastWrites {
    timestamps: unsync::Cache<u64, u64>,
    /// It may lack the writes up to this timestamp.
    complete_after: u64,
}

/// The latest writes, as the manager knows them.
pub struct RecentWrites {
    /// Oldest first.
    writes: VecDeque<Write>,
    /// It has every write with a later timestamp.
    complete_after: u64,
}

struct Write {
    timestamp: u64,
    slot: u64,
    prefix: Bytes,
}

pub struct Cache {
    /// Each value with the timestamp of the snapshot that read it.
    values: unsync::Cache<Bytes, (Option<Bytes>, u64), BySize>,
    /// For each slot, a timestamp that no known write of it is later than. Empty until it is used.
    written: Vec<u64>,
    /// All writes after the first timestamp and up to the second are known.
    known: (u64, u64),
}

#[derive(Clone)]
struct BySize;

fields!(Written: hash, prefix);

impl Written {
    pub fn of(key: &Bytes) -> Written {
        Written { hash: hash(key), prefix: key.slice(..key.len().min(PREFIX_BYTES)) }
    }
}

impl LastWrites {
    pub fn new(cache_bytes: usize) -> LastWrites {
        LastWrites {
            timestamps: unsync::Cache::new(cache_bytes / BYTES_FOR_KEY),
            complete_after: 0,
        }
    }

    pub fn get(&self, key: &[u8]) -> Newest {
        self.by_hash(hash(key))
    }

    /// Notes a write before it happens, and returns what was known before.
    pub fn replace(&mut self, hash: u64, timestamp: u64) -> Newest {
        let before = self.by_hash(hash);
        self.timestamps.insert(hash, timestamp);
        before
    }

    /// Call this before the locks of a transaction are released whose keys were not noted.
    pub fn miss(&mut self, timestamp: u64) {
        self.complete_after = timestamp;
    }

    fn by_hash(&self, hash: u64) -> Newest {
        let known = self.timestamps.get(&hash).filter(|it| **it > self.complete_after);
        known.map_or(Newest::Unknown, |timestamp| Newest::WrittenAt(*timestamp))
    }
}

impl RecentWrites {
    pub fn after(timestamp: u64) -> RecentWrites {
        RecentWrites { writes: VecDeque::new(), complete_after: timestamp }
    }

    /// Call this before the timestamp is given out as a snapshot.
    pub fn add(&mut self, key: &Written, timestamp: u64) {
        if self.writes.len() == WRITES_REMEMBERED
            && let Some(forgotten) = self.writes.pop_front()
        {
            self.complete_after = self.complete_after.max(forgotten.timestamp);
        }
        let (slot, prefix) = (key.hash % SLOTS as u64, Bytes::copy_from_slice(&key.prefix));
        self.writes.push_back(Write { timestamp, slot, prefix });
    }

    /// The same for a timestamp whose keys are not known.
    pub fn miss(&mut self, timestamp: u64) {
        self.complete_after = self.complete_after.max(timestamp);
    }

    /// The slots that were written after `since` and up to `until`, if they are all known.
    pub fn between(&self, since: u64, until: u64) -> Option<Vec<u64>> {
        Some(self.all_between(since, until)?.map(|write| write.slot).collect())
    }

    /// Prefixes of the keys of those writes.
    pub fn prefixes_between(&self, since: u64, until: u64) -> Option<Vec<Bytes>> {
        Some(self.all_between(since, until)?.map(|write| write.prefix.clone()).collect())
    }

    fn all_between(&self, since: u64, until: u64) -> Option<impl Iterator<Item = &Write>> {
        let end_of = |timestamp| self.writes.partition_point(|it| it.timestamp <= timestamp);
        let are_known = since == until || (self.complete_after..until).contains(&since);
        are_known.then(|| self.writes.range(end_of(since)..end_of(until)))
    }
}

/// Shortens prefixes until they are few enough for a reply.
pub fn shortened(mut prefixes: Vec<Bytes>) -> Vec<Bytes> {
    if prefixes.len() > PREFIXES_MAX {
        prefixes.sort_unstable();
    }
    let mut length = PREFIX_BYTES;
    while prefixes.len() > PREFIXES_MAX {
        prefixes.iter_mut().for_each(|prefix| prefix.truncate(length));
        prefixes.dedup();
        length -= length.div_ceil(4);
    }
    prefixes
}

impl Cache {
    pub fn new(bytes: usize) -> Cache {
        let values = unsync::Cache::with_weighter(bytes / (4 * ENTRY_BYTES), bytes as u64, BySize);
        Cache { values, written: Vec::new(), known: (0, 0) }
    }

    /// The timestamp after which it needs to be told of writes.
    pub fn known_until(&self) -> u64 {
        self.known.1
    }

    /// Takes the slots that were written from an earlier [`Cache::known_until`] up to `timestamp`.
    pub fn learn(&mut self, timestamp: u64, slots: Option<Vec<u64>>) {
        self.written.resize(SLOTS, 0);
        for slot in slots.iter().flatten() {
            let written = &mut self.written[*slot as usize % SLOTS];
            *written = timestamp.max(*written);
        }
        let from = if slots.is_some() { self.known.0 } else { timestamp.max(self.known.0) };
        self.known = (from, timestamp.max(self.known.1));
    }

    /// What a key holds at a snapshot that has been learned, if that is known.
    pub fn get(&self, key: &[u8], timestamp: u64) -> Option<Option<Bytes>> {
        let (value, read_at) = self.values.get(key)?;
        let last_write = self.written[slot(key)].max(self.known.0);
        (*read_at == timestamp || last_write <= timestamp.min(*read_at)).then(|| value.clone())
    }

    /// Keeps what a snapshot has read. It copies the bytes, which may be part of a large reply.
    pub fn insert(&mut self, key: &[u8], value: Option<&[u8]>, timestamp: u64) {
        let value = value.map(Bytes::copy_from_slice);
        self.values.insert(Bytes::copy_from_slice(key), (value, timestamp));
    }
}

impl Weighter<Bytes, (Option<Bytes>, u64)> for BySize {
    fn weight(&self, key: &Bytes, (value, _): &(Option<Bytes>, u64)) -> u64 {
        (ENTRY_BYTES + key.len() + value.as_ref().map_or(0, Bytes::len)) as u64
    }
}

fn slot(key: &[u8]) -> usize {
    hash(key) as usize % SLOTS
}

fn hash(key: &[u8]) -> u64 {
    xxhash_rust::xxh3::xxh3_64(key)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_serves_the_snapshots_that_no_write_separates_from_it() {
        let (mut writes, mut cache) = (RecentWrites::after(0), Cache::new(1 << 20));
        writes.add(&Written::of(&"a".into()), 1);
        cache.learn(1, writes.between(0, 1));
        cache.insert(b"a", Some(b"one"), 1);
        cache.insert(b"b", None, 1);
        writes.add(&Written::of(&"b".into()), 2);
        cache.learn(2, writes.between(1, 2));
        assert_eq!(cache.get(b"a", 2), Some(Some("one".into())));
        assert_eq!(cache.get(b"a", 0), None);
        assert_eq!((cache.get(b"b", 1), cache.get(b"b", 2)), (Some(None), None));
    }

    #[test]
    fn a_node_that_missed_writes_distrusts_what_it_had() {
        let (mut writes, mut cache) = (RecentWrites::after(0), Cache::new(1 << 20));
        cache.learn(0, writes.between(0, 0));
        cache.insert(b"a", None, 0);
        writes.add(&Written::of(&"a".into()), 1);
        (0..WRITES_REMEMBERED).for_each(|_| writes.add(&Written::of(&"b".into()), 2));
        assert_eq!(writes.between(0, 2), None);
        cache.learn(2, None);
        assert_eq!(cache.get(b"a", 2), None);
    }
}
