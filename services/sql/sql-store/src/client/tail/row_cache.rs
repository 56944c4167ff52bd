//! A node's cache of the values that it has read by key.
//!
//! An entry is the newest version of its key that is not in the tail. So it is right for every
//! snapshot from its timestamp on that finds no version in the tail.
//!
//! A miss costs several times as much as a hit, so the entries are packed into a queue of segments,
//! and take about 35 bytes beyond their keys and values. Room is made by emptying the oldest segment.
//! Its entries that have been read meanwhile move to the newest one (CLOCK).
//!
//! ```text
//! entry = timestamp: u64, length of the key: u16, length of the value: u32, key, value
//! ```

use super::value::Value;
use bytes::{Buf, BufMut, Bytes};
use std::cell::Cell;
use std::collections::{HashMap, VecDeque};
use std::hash::{BuildHasher, RandomState};

const HEADER_BYTES: usize = 14;
/// What an entry takes in the index, on average.
const INDEX_BYTES: usize = 20;
/// The length of the value of a key that does not exist.
const ABSENT: u32 = u32::MAX;
/// A larger entry has a segment to itself.
const SEGMENT_BYTES: usize = 64 << 10;
/// One insert moves the entries of at most so many segments, and evicts those of further ones.
const SEGMENTS_MOVED_MAX: usize = 4;
/// The index has parts, so that none takes long to grow.
const PARTS: usize = 256;

pub struct RowCache {
    /// By the hashes of the keys. Two keys with the same hash displace each other.
    index: Vec<HashMap<u32, Place>>,
    hasher: RandomState,
    /// Oldest first.
    segments: VecDeque<Vec<u8>>,
    /// The number of the oldest segment.
    first: u32,
    /// How many of the oldest segments are void.
    void_count: usize,
    /// The weight of all entries, and of those that are neither replaced nor void.
    bytes: usize,
    valid_bytes: usize,
    bytes_max: usize,
}

struct Place {
    segment: u32,
    offset: u16,
    is_used: Cell<bool>,
}

#[derive(Clone, Copy)]
struct Entry<'a> {
    timestamp: u64,
    key: &'a [u8],
    value: Option<&'a [u8]>,
}

/// A part of the index, and the key in it.
type Hash = (usize, u32);

impl RowCache {
    pub fn new(bytes_max: usize) -> RowCache {
        RowCache {
            index: Vec::from_iter((0..PARTS).map(|_| HashMap::new())),
            hasher: RandomState::new(),
            segments: VecDeque::new(),
            first: 0,
            void_count: 0,
            bytes: 0,
            valid_bytes: 0,
            bytes_max,
        }
    }

    pub fn get(&self, key: &[u8], timestamp: u64) -> Option<Value> {
        let (place, entry) = self.find(self.hash(key))?;
        (entry.key == key && entry.timestamp <= timestamp).then(|| {
            place.is_used.set(true);
            Value { timestamp: entry.timestamp, bytes: entry.value.map(Bytes::copy_from_slice) }
        })
    }

    pub fn insert(&mut self, key: &[u8], value: &Value) {
        self.put(self.hash(key), key, value);
    }

    /// Takes a version that has left the tail, if its key is cached.
    pub fn update(&mut self, key: &[u8], value: &Value) {
        let hash = self.hash(key);
        if self.find(hash).is_some_and(|(_, entry)| entry.key == key) {
            self.put(hash, key, value);
        }
    }

    /// Later inserts give the memory back.
    pub fn void(&mut self) {
        (self.void_count, self.valid_bytes) = (self.segments.len(), 0);
    }

    fn hash(&self, key: &[u8]) -> Hash {
        let hash = self.hasher.hash_one(key);
        ((hash >> 32) as usize % PARTS, hash as u32)
    }

    /// The entry with a hash, unless it is void.
    fn find(&self, (part, hash): Hash) -> Option<(&Place, Entry<'_>)> {
        let place = self.index[part].get(&hash)?;
        let at = Some(self.position(place)).filter(|at| *at >= self.void_count)?;
        Some((place, Entry::read(&self.segments[at][place.offset.into()..])))
    }

    fn position(&self, place: &Place) -> usize {
        place.segment.wrapping_sub(self.first) as usize
    }

    fn put(&mut self, hash: Hash, key: &[u8], value: &Value) {
        let new = Entry { timestamp: value.timestamp, key, value: value.bytes.as_deref() };
        let mut is_used = false;
        if let Some((place, old)) = self.find(hash) {
            let (at, offset, weight) = (self.position(place), place.offset.into(), old.weight());
            if weight == new.weight() && old.key == key {
                return new.write(&mut self.segments[at][offset..]);
            }
            is_used = place.is_used.get();
            self.valid_bytes -= weight;
        }
        if key.len() > u16::MAX.into() || new.weight() > self.bytes_max / 2 {
            self.index[hash.0].remove(&hash.1);
            return;
        }
        self.append(hash, new, is_used);
        self.make_room();
    }

    fn append(&mut self, (part, hash): Hash, entry: Entry<'_>, is_used: bool) {
        let size = self.segment_bytes();
        let is_open = self.segments.len() > self.void_count
            && self.segments.back().is_some_and(|last| last.len() + entry.size() <= size);
        if !is_open {
            self.segments.back_mut().into_iter().for_each(Vec::shrink_to_fit);
            self.segments.push_back(Vec::with_capacity(size.max(entry.size())));
        }
        let at = self.segments.len() - 1;
        let (segment, offset) =
            (self.first.wrapping_add(at as u32), self.segments[at].len() as u16);
        entry.write(&mut self.segments[at]);
        self.index[part].insert(hash, Place { segment, offset, is_used: is_used.into() });
        self.bytes += entry.weight();
        self.valid_bytes += entry.weight();
    }

    fn segment_bytes(&self) -> usize {
        SEGMENT_BYTES.min(self.bytes_max / 16)
    }

    /// Also gives memory back while more than a third of it holds replaced or void entries.
    fn make_room(&mut self) {
        for passed in 0.. {
            let is_wasteful = self.bytes > self.valid_bytes * 3 / 2 + 2 * self.segment_bytes();
            match (self.bytes > self.bytes_max, passed < SEGMENTS_MOVED_MAX) {
                (true, may_move) => {
                    self.empty_oldest(|is_used| (is_used && may_move).then_some(false))
                }
                (false, true) if is_wasteful => self.empty_oldest(Some),
                (false, _) => return,
            }
        }
    }

    /// `keeps` gets whether an entry has been used, and says as what it stays.
    fn empty_oldest(&mut self, keeps: impl Fn(bool) -> Option<bool>) {
        let segment = self.segments.pop_front().expect("the entries lie in segments");
        let (number, is_void, mut offset) = (self.first, self.void_count > 0, 0);
        (self.first, self.void_count) = (number.wrapping_add(1), self.void_count.saturating_sub(1));
        while offset < segment.len() {
            let entry = Entry::read(&segment[offset..]);
            let (part, hash) = self.hash(entry.key);
            let is_here = |it: &&Place| (it.segment, it.offset.into()) == (number, offset);
            let is_used = self.index[part].get(&hash).filter(is_here).map(|it| it.is_used.get());
            self.bytes -= entry.weight();
            offset += entry.size();
            let Some(is_used) = is_used else { continue };
            self.valid_bytes -= if is_void { 0 } else { entry.weight() };
            match keeps(is_used).filter(|_| !is_void) {
                Some(is_used) => self.append((part, hash), entry, is_used),
                None => drop(self.index[part].remove(&hash)),
            }
        }
    }
}

impl Entry<'_> {
    fn read(mut bytes: &[u8]) -> Entry<'_> {
        let (timestamp, key_length) = (bytes.get_u64_le(), bytes.get_u16_le());
        let value_length = bytes.get_u32_le();
        let (key, rest) = bytes.split_at(key_length.into());
        let value = (value_length != ABSENT).then(|| &rest[..value_length as usize]);
        Entry { timestamp, key, value }
    }

    fn write(self, mut out: impl BufMut) {
        out.put_u64_le(self.timestamp);
        out.put_u16_le(self.key.len() as u16);
        out.put_u32_le(self.value.map_or(ABSENT, |value| value.len() as u32));
        out.put_slice(self.key);
        out.put_slice(self.value.unwrap_or_default());
    }

    fn size(self) -> usize {
        HEADER_BYTES + self.key.len() + self.value.map_or(0, <[u8]>::len)
    }

    fn weight(self) -> usize {
        self.size() + INDEX_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Random;

    fn value(timestamp: u64, length: usize) -> Value {
        Value { timestamp, bytes: Some(vec![timestamp as u8; length].into()) }
    }

    fn allocated(cache: &RowCache) -> usize {
        cache.segments.iter().map(Vec::capacity).sum()
    }

    #[test]
    fn it_has_the_last_version_of_a_key_or_none() {
        for bytes_max in [0, 300, 20_000, 2 << 20] {
            let (mut cache, mut model) = (RowCache::new(bytes_max), HashMap::new());
            let (mut random, mut hits) = (Random::new(1), 0);
            cache.first = u32::MAX - 3;
            for step in 1..30_000 {
                let key = random.below(200).to_be_bytes();
                let new = match random.below(200) {
                    0 => value(step, 70_000),
                    1..20 => Value { timestamp: step, bytes: None },
                    _ => value(step, 20 * random.below(4) as usize),
                };
                match random.below(1_000) {
                    0 => {
                        cache.void();
                        model.clear();
                    }
                    1..300 => {
                        cache.insert(&key, &new);
                        model.insert(key, new);
                    }
                    300..600 => {
                        cache.update(&key, &new);
                        model.entry(key).and_modify(|old| *old = new);
                    }
                    _ => {
                        let Some(found) = cache.get(&key, step) else { continue };
                        assert_eq!(Some(&found), model.get(&key));
                        assert_eq!(cache.get(&key, found.timestamp - 1), None);
                        hits += 1;
                    }
                }
                assert!(cache.valid_bytes <= cache.bytes && cache.bytes <= bytes_max);
                assert!(allocated(&cache) <= bytes_max + cache.segment_bytes());
            }
            assert!(hits >= [bytes_max / 30, 5_000].into_iter().min().unwrap(), "{hits} hits");
        }
    }

    #[test]
    fn rows_in_use_stay_while_others_pass() {
        let mut cache = RowCache::new(100_000);
        cache.insert(b"hot", &value(1, 200));
        for number in 0..10_000_u64 {
            assert!(cache.get(b"hot", 1).is_some(), "lost after {number} rows");
            cache.insert(&number.to_be_bytes(), &value(1, 200));
        }
        let kept = (0..10_000_u64).filter(|it| cache.get(&it.to_be_bytes(), 1).is_some()).count();
        assert!(kept * 208 > 75_000, "{kept} rows");
    }

    #[test]
    fn rows_that_change_their_size_do_not_fill_it() {
        let mut cache = RowCache::new(1 << 30);
        for step in 0..100_000_u64 {
            cache.insert(&(step % 1_000).to_be_bytes(), &value(step, 100 + step as usize % 7));
        }
        assert!(allocated(&cache) < 500_000, "{} bytes", allocated(&cache));
        assert!((0..1_000_u64).all(|it| cache.get(&it.to_be_bytes(), u64::MAX).is_some()));
    }
}
