//! The row cache: the latest value of each recently used key, or the fact that it has none.
//!
//! Hash tables map keys to slots in a ring. When the rows exceed the budget, a hand moves around
//! the ring and evicts the first row that was not used since its last pass (CLOCK; Corbató, 1968).
//! The ring is divided into segments, each with its own hash table.

use super::index::{Hash, PARTS, Table};
use bytes::Bytes;

/// Bytes of a row besides its key and value.
const ROW_BYTES: usize = 112;

#[derive(Clone, Debug)]
struct Slot {
    key: SlotKey,
    value: Option<Bytes>,
    used: bool,
}

/// Bytes of a key that fit into its slot, where comparing it costs no further cache miss.
const SHORT_KEY_BYTES: usize = 46;

#[derive(Clone, Debug)]
enum SlotKey {
    Short(u8, [u8; SHORT_KEY_BYTES]),
    Long(Box<[u8]>),
}

impl SlotKey {
    fn new(key: &[u8]) -> SlotKey {
        let mut bytes = [0; SHORT_KEY_BYTES];
        let Some(short) = bytes.get_mut(..key.len()) else { return SlotKey::Long(key.into()) };
        short.copy_from_slice(key);
        SlotKey::Short(key.len() as u8, bytes)
    }
}

impl std::ops::Deref for SlotKey {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match self {
            SlotKey::Short(length, bytes) => &bytes[..usize::from(*length)],
            SlotKey::Long(bytes) => bytes,
        }
    }
}

/// Loads rows into the processor's cache, by reading a byte of each key and value, and each value's
/// reference count.
pub(super) fn touch(rows: &[(&[u8], Option<&Bytes>)]) {
    let first = |bytes: &[u8]| bytes.first().copied().unwrap_or_default();
    let value = |value: &Bytes| first(value) ^ u8::from(value.is_unique());
    let row = |(key, of): &(&[u8], Option<&Bytes>)| first(key) ^ of.map_or(0, value);
    std::hint::black_box(rows.iter().fold(0, |all, it| all ^ row(it)));
}

/// A map of bounded size from keys to their values. `None` means that the key has no row.
#[derive(Clone, Debug)]
pub(super) struct Cache {
    segments: Vec<Segment>,
    /// The segment that the hand is in.
    hand: usize,
    bytes: usize,
    bytes_max: usize,
    seed: u64,
}

/// A part of the ring, and the table of its keys.
#[derive(Clone, Debug, Default)]
struct Segment {
    table: Table,
    slots: Vec<Option<Slot>>,
    vacant: Vec<u32>,
    hand: usize,
}

fn cost(key: &[u8], value: &Option<Bytes>) -> usize {
    ROW_BYTES + key.len() + value.as_ref().map_or(0, Bytes::len)
}

impl Cache {
    pub fn new(bytes_max: usize, seed: u64) -> Cache {
        Cache { segments: vec![Segment::default(); PARTS], hand: 0, bytes: 0, bytes_max, seed }
    }

    pub fn bytes(&self) -> usize {
        self.bytes
    }

    pub fn len(&self) -> usize {
        self.segments.iter().map(|segment| segment.slots.len() - segment.vacant.len()).sum()
    }

    fn slot(&mut self, hash: Hash, key: &[u8]) -> Option<&mut Slot> {
        let Segment { table, slots, .. } = &mut self.segments[hash.part()];
        let is = |slot: u32| slots[slot as usize].as_ref().is_some_and(|slot| *slot.key == *key);
        let slot = table.find(hash, is)?;
        slots[slot as usize].as_mut()
    }

    /// Prefetches the rows with these hashes into the processor's cache. A lookup has three
    /// dependent memory accesses: the table, the slot, and the key with its value. Doing each step
    /// for all keys together lets their cache misses overlap.
    pub fn warm(&self, hashes: &[Hash]) {
        let marked = hashes.iter().map(|hash| {
            let segment = &self.segments[hash.part()];
            Some((segment, segment.table.likely(*hash)? as usize))
        });
        let marked: Vec<_> = marked.flatten().collect();
        let slots = marked.iter().filter_map(|(segment, slot)| segment.slots[*slot].as_ref());
        touch(&slots.map(|slot| (&*slot.key, slot.value.as_ref())).collect::<Vec<_>>());
    }

    /// Returns the cached value of `key`, and marks it as used.
    pub fn get(&mut self, hash: Hash, key: &[u8]) -> Option<&Option<Bytes>> {
        let slot = self.slot(hash, key)?;
        slot.used = true;
        Some(&slot.value)
    }

    /// Updates `key` if it is cached, and returns whether it was.
    pub fn update(&mut self, hash: Hash, key: &[u8], value: &Option<Bytes>) -> bool {
        let Some(slot) = self.slot(hash, key) else { return false };
        let before = std::mem::replace(&mut slot.value, value.clone());
        self.bytes -= before.as_ref().map_or(0, Bytes::len);
        self.bytes += value.as_ref().map_or(0, Bytes::len);
        self.shrink();
        true
    }

    /// Inserts or updates `key`.
    pub fn insert(&mut self, hash: Hash, key: &[u8], value: Option<Bytes>) {
        let cost = cost(key, &value);
        if !self.update(hash, key, &value) && cost <= self.bytes_max {
            let slot = Slot { key: SlotKey::new(key), value, used: false };
            self.segments[hash.part()].insert(hash, slot);
            self.bytes += cost;
            self.shrink();
        }
    }

    fn shrink(&mut self) {
        while self.bytes > self.bytes_max {
            let segment = &mut self.segments[self.hand];
            match segment.sweep(self.seed) {
                Some(slot) => self.bytes -= cost(&slot.key, &slot.value),
                None if segment.hand == 0 => self.hand = (self.hand + 1) % PARTS,
                None => {}
            }
        }
    }
}

impl Segment {
    fn insert(&mut self, hash: Hash, slot: Slot) {
        let number = self.vacant.pop().unwrap_or_else(|| {
            self.slots.push(None);
            (self.slots.len() - 1) as u32
        });
        self.slots[number as usize] = Some(slot);
        self.table.insert(hash, number);
    }

    /// Advances the hand by one slot, and returns the slot if it was evicted. The hand is at 0
    /// after a full pass.
    fn sweep(&mut self, seed: u64) -> Option<Slot> {
        let number = self.hand;
        self.hand = if number + 1 < self.slots.len() { number + 1 } else { 0 };
        let place = self.slots.get_mut(number)?;
        let slot = place.take_if(|slot| !std::mem::take(&mut slot.used))?;
        self.table.remove(Hash::of(&slot.key, seed), number as u32);
        self.vacant.push(number as u32);
        Some(slot)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Random;
    use std::collections::BTreeMap;

    #[test]
    fn what_is_cached_is_what_was_noted_last() {
        let mut random = Random::new(3);
        let mut cache = Cache::new(40 * (ROW_BYTES + 8), 9);
        let mut model: BTreeMap<Bytes, Option<Bytes>> = BTreeMap::new();
        let mut hits = 0;
        for step in 0..50_000u64 {
            let number = random.below(100) as u8;
            let key = Bytes::from(vec![number; usize::from(number)]);
            let value = random
                .chance(3, 4)
                .then(|| Bytes::from(vec![step as u8; random.below(9) as usize]));
            match random.below(3) {
                0 => {
                    cache.update(Hash::of(&key, 9), &key, &value);
                    model.insert(key, value);
                }
                1 => {
                    cache.insert(Hash::of(&key, 9), &key, value.clone());
                    model.insert(key, value);
                }
                _ => {
                    if let Some(found) = cache.get(Hash::of(&key, 9), &key) {
                        assert_eq!(Some(found), model.get(&key));
                        hits += 1;
                    }
                }
            }
            assert!(cache.bytes() <= 40 * (ROW_BYTES + 8));
        }
        assert!(hits > 1000, "{hits} hits");
        let slots = cache.segments.iter().flat_map(|segment| segment.slots.iter().flatten());
        let counted: usize = slots.map(|slot| cost(&slot.key, &slot.value)).sum();
        assert_eq!(counted, cache.bytes());
    }

    #[test]
    fn rows_in_use_stay() {
        let mut cache = Cache::new(10 * (ROW_BYTES + 1), 0);
        let hot = Bytes::from_static(b"h");
        let hash = |key: &[u8]| Hash::of(key, 0);
        cache.insert(hash(&hot), &hot, None);
        for n in 0..100u8 {
            assert!(cache.get(hash(&hot), &hot).is_some(), "lost after {n}");
            let other = Bytes::from(vec![n + 128]);
            cache.insert(hash(&other), &other, None);
        }
        assert!(cache.len() <= 10);
    }
}
