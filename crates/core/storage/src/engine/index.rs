//! Hash tables that map a key to the position of its row in a list.
//!
//! They use open addressing. Each entry stores part of its key's hash, so a lookup reads only rows
//! that very likely match, and a resize reads none. A resize moves all entries while the caller
//! waits, so each table covers only one [part](Hash::part) of the keys. The hash seed affects only
//! speed, since the tables are never iterated.

use base::checksum::hash64;

/// The highest bits of a hash name the part.
const PART_BITS: u32 = 6;
/// How many parts keys fall into.
pub(super) const PARTS: usize = 1 << PART_BITS;

const FREE: Entry = Entry { hash: 0, row: u32::MAX };

/// A key's hash.
#[derive(Clone, Copy, Debug)]
pub struct Hash(u64);

impl Hash {
    pub(super) fn of(key: &[u8], seed: u64) -> Hash {
        Hash(hash64(key, seed))
    }

    /// The part of all keys that this one belongs to.
    pub(super) fn part(self) -> usize {
        (self.0 >> (64 - PART_BITS)) as usize
    }
}

/// The number of a row, and the lowest bits of its key's hash.
#[derive(Clone, Copy, Debug)]
struct Entry {
    hash: u32,
    row: u32,
}

/// A hash table of row numbers, with linear probing.
#[derive(Clone, Debug, Default)]
pub(super) struct Table {
    /// Its length is zero or a power of two.
    entries: Vec<Entry>,
    taken: usize,
}

impl Table {
    /// The row of a key with this hash; `is` tells whether a row is the key's.
    pub fn find(&self, hash: Hash, is: impl Fn(u32) -> bool) -> Option<u32> {
        let (hash, mask) = (hash.0 as u32, self.entries.len().checked_sub(1)?);
        let mut place = hash as usize & mask;
        loop {
            let entry = self.entries[place];
            if entry.row == FREE.row {
                return None;
            }
            if entry.hash == hash && is(entry.row) {
                return Some(entry.row);
            }
            place = (place + 1) & mask;
        }
    }

    /// The first row whose stored hash matches, without comparing keys.
    pub fn likely(&self, hash: Hash) -> Option<u32> {
        self.find(hash, |_| true)
    }

    /// Inserts the row of a key that is not in the table.
    pub fn insert(&mut self, hash: Hash, row: u32) {
        if (self.taken + 1) * 4 > self.entries.len() * 3 {
            let larger = vec![FREE; (self.entries.len() * 2).max(8)];
            let before = std::mem::replace(&mut self.entries, larger);
            before
                .into_iter()
                .filter(|entry| entry.row != FREE.row)
                .for_each(|entry| self.put(entry));
        }
        self.taken += 1;
        self.put(Entry { hash: hash.0 as u32, row });
    }

    fn put(&mut self, entry: Entry) {
        let mask = self.entries.len() - 1;
        let mut place = entry.hash as usize & mask;
        while self.entries[place].row != FREE.row {
            place = (place + 1) & mask;
        }
        self.entries[place] = entry;
    }

    /// Removes a row, which must be present, and moves later entries back into the hole (Knuth,
    /// volume 3, algorithm 6.4R).
    pub fn remove(&mut self, hash: Hash, row: u32) {
        let mask = self.entries.len() - 1;
        let mut hole = hash.0 as usize & mask;
        while self.entries[hole].row != row {
            assert!(self.entries[hole].row != FREE.row, "row {row} has an entry");
            hole = (hole + 1) & mask;
        }
        let mut next = (hole + 1) & mask;
        while self.entries[next].row != FREE.row {
            let home = self.entries[next].hash as usize & mask;
            if (next.wrapping_sub(home) & mask) >= (next.wrapping_sub(hole) & mask) {
                self.entries[hole] = self.entries[next];
                hole = next;
            }
            next = (next + 1) & mask;
        }
        self.entries[hole] = FREE;
        self.taken -= 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Random;

    #[test]
    fn each_key_has_its_row_until_that_is_removed() {
        let keys: Vec<[u8; 8]> = (0..5_000_u64).map(u64::to_be_bytes).collect();
        let hash = |row: u32| Hash::of(&keys[row as usize], 7);
        let (mut table, mut random) = (Table::default(), Random::new(1));
        let mut there = vec![false; keys.len()];
        for _ in 0..50_000 {
            let row = random.below(keys.len() as u64) as u32;
            let found = table.find(hash(row), |other| keys[other as usize] == keys[row as usize]);
            assert_eq!(found, there[row as usize].then_some(row));
            match found {
                Some(_) if random.chance(1, 2) => table.remove(hash(row), row),
                Some(_) => continue,
                None => table.insert(hash(row), row),
            }
            there[row as usize] = found.is_none();
        }
        assert_eq!(table.taken, there.iter().filter(|there| **there).count());
    }
}
