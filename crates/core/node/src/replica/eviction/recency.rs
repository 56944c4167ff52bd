//! When keys were last used, in a table of fixed size.
//!
//! A key has one of four entries that its hash selects, and replaces the oldest of them. So the table
//! forgets the keys that were used longest ago, which then count as used when they were last written.

use base::Stamp;
use base::checksum::hash64;

const WAYS: usize = 4;
/// An entry has so many bits of the key's hash, below the time in milliseconds.
const TAG_BITS: u32 = 20;
const TAG_MASK: u64 = (1 << TAG_BITS) - 1;

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Recency(Vec<[u64; WAYS]>);

impl Recency {
    /// A table with about so many entries. The number of its sets is a power of two.
    pub fn new(entries: usize) -> Recency {
        Recency(vec![[0; WAYS]; (entries / WAYS * 3 / 4).next_power_of_two()])
    }

    /// Takes the newest times from a table of any size.
    pub fn take_over(&mut self, former: &Recency) {
        let (sets, former_sets) = (self.0.len(), former.0.len());
        for set in 0..sets.max(former_sets) {
            for entry in former.0[set % former_sets].into_iter().filter(|entry| *entry != 0) {
                let oldest = self.0[set % sets].iter_mut().min().expect("a set has entries");
                *oldest = entry.max(*oldest);
            }
        }
    }

    pub fn touch(&mut self, key: &[u8], now: Stamp) {
        let (set, tag) = self.locate(key);
        let rank = |entry: &&mut u64| (**entry & TAG_MASK != tag, **entry);
        if let Some(entry) = self.0[set].iter_mut().min_by_key(rank) {
            *entry = (now.millis() << TAG_BITS) | tag;
        }
    }

    /// When a key was last used, or 0 if that is not known.
    pub fn used_ms(&self, key: &[u8]) -> u64 {
        let (set, tag) = self.locate(key);
        let entries = self.0[set].iter().filter(|entry| **entry & TAG_MASK == tag);
        entries.max().map_or(0, |it| it >> TAG_BITS)
    }

    fn locate(&self, key: &[u8]) -> (usize, u64) {
        // The seed differs from that of the rows' order, of which a shard has only a narrow range.
        let hash = hash64(key, 1);
        ((hash >> TAG_BITS) as usize % self.0.len(), hash & TAG_MASK)
    }
}
