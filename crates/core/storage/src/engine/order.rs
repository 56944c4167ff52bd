//! The order of a memtable's rows, which is sorted lazily.
//!
//! Writes and point reads find rows by their hashes, so only scans and the flush need the order.
//! Rows are therefore grouped into *leaves* of about a hundred. The leaves are in order, but the
//! rows within a leaf are not. A new row is appended to its leaf, which touches one place in memory
//! where a tree would touch five. A leaf is sorted when it is split, and a read sorts a copy of it.

use std::cmp::Ordering;

/// Rows of a leaf at most. Sorting them takes some microseconds.
const LEAF_ROWS: usize = 128;

/// The first bytes of a key, padded with zeros. They are stored with the row's number, so that most
/// comparisons need not read the row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Head([u64; 3]);

impl Head {
    fn of(key: &[u8]) -> Head {
        let mut bytes = [0; 24];
        let shown = key.len().min(bytes.len());
        bytes[..shown].copy_from_slice(&key[..shown]);
        let (words, _) = bytes.as_chunks();
        Head(std::array::from_fn(|at| u64::from_be_bytes(words[at])))
    }
}

/// A row's number, with the first bytes of its key.
#[derive(Clone, Copy, Debug)]
struct Place {
    head: Head,
    row: u32,
}

/// Row numbers in the order of their keys. The caller supplies a function that returns a row's key.
#[derive(Clone, Debug, Default)]
pub(super) struct Order {
    leaves: Vec<Vec<Place>>,
    /// The first row of each leaf but the first, as it was when the leaf was made.
    bounds: Vec<Place>,
    rows: usize,
}

/// The leaves that hold a range.
struct Span<'a> {
    leaves: &'a [Vec<Place>],
    /// Rows of the first leaf that lie before the range.
    from: usize,
    /// Rows of the last leaf that lie after it.
    until: usize,
    /// Rows in it.
    rows: usize,
}

impl Order {
    pub fn len(&self) -> usize {
        self.rows
    }

    /// Adds a row whose key is not here yet.
    pub fn insert<'k>(&mut self, row: u32, key_of: impl Fn(u32) -> &'k [u8]) {
        let key = key_of(row);
        let place = Place { head: Head::of(key), row };
        if self.leaves.is_empty() {
            self.leaves.push(Vec::with_capacity(LEAF_ROWS));
        }
        let at = self.leaf(key, &key_of);
        let leaf = &mut self.leaves[at];
        leaf.push(place);
        self.rows += 1;
        if leaf.len() == LEAF_ROWS {
            sort(leaf, &key_of);
            let mut upper = Vec::with_capacity(LEAF_ROWS);
            upper.extend(leaf.drain(LEAF_ROWS / 2..));
            self.bounds.insert(at, upper[0]);
            self.leaves.insert(at + 1, upper);
        }
    }

    /// The leaf in which `key` has its place.
    fn leaf<'k>(&self, key: &[u8], key_of: &impl Fn(u32) -> &'k [u8]) -> usize {
        let head = Head::of(key);
        self.bounds.partition_point(|bound| {
            bound.head.cmp(&head).then_with(|| key_of(bound.row).cmp(key)) != Ordering::Greater
        })
    }

    /// All rows from the key `start` on and before `end`, in order.
    pub fn range<'k>(
        &'k self,
        start: &[u8],
        end: Option<&[u8]>,
        key_of: impl Fn(u32) -> &'k [u8] + Copy + 'k,
    ) -> impl Iterator<Item = u32> + 'k {
        let Span { leaves, from, rows, .. } = self.span(start, end, key_of);
        leaves.iter().flat_map(move |leaf| sorted(leaf, key_of)).skip(from).take(rows)
    }

    /// The same rows in descending order.
    pub fn range_backward<'k>(
        &'k self,
        start: &[u8],
        end: Option<&[u8]>,
        key_of: impl Fn(u32) -> &'k [u8] + Copy + 'k,
    ) -> impl Iterator<Item = u32> + 'k {
        let Span { leaves, until, rows, .. } = self.span(start, end, key_of);
        leaves.iter().rev().flat_map(move |leaf| sorted(leaf, key_of).rev()).skip(until).take(rows)
    }

    fn span<'k>(
        &'k self,
        start: &[u8],
        end: Option<&[u8]>,
        key_of: impl Fn(u32) -> &'k [u8] + Copy,
    ) -> Span<'k> {
        let first = self.leaf(start, &key_of);
        let last = end.map_or(self.bounds.len(), |end| self.leaf(end, &key_of));
        let leaves = self.leaves.get(first..=last).unwrap_or_default();
        let from = self.before(leaves.first(), start, key_of);
        let until = end.map_or(0, |end| {
            let last = leaves.last();
            last.map_or(0, Vec::len) - self.before(last, end, key_of)
        });
        let rows: usize = leaves.iter().map(Vec::len).sum();
        Span { leaves, from, until, rows: rows.saturating_sub(from + until) }
    }

    /// How many rows of a leaf stand before `key`.
    fn before<'k>(
        &self,
        leaf: Option<&Vec<Place>>,
        key: &[u8],
        key_of: impl Fn(u32) -> &'k [u8],
    ) -> usize {
        let is_before = |place: &&Place| key_of(place.row) < key;
        leaf.map_or(0, |leaf| leaf.iter().filter(is_before).count())
    }
}

fn sorted<'k>(
    leaf: &[Place],
    key_of: impl Fn(u32) -> &'k [u8],
) -> impl DoubleEndedIterator<Item = u32> {
    let mut places = leaf.to_vec();
    sort(&mut places, &key_of);
    places.into_iter().map(|place| place.row)
}

fn sort<'k>(places: &mut [Place], key_of: &impl Fn(u32) -> &'k [u8]) {
    // Keys with equal heads can still differ in later bytes, or in trailing zeros.
    places.sort_unstable_by(|a, b| {
        a.head.cmp(&b.head).then_with(|| key_of(a.row).cmp(key_of(b.row)))
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::Random;
    use std::collections::BTreeMap;
    use std::collections::btree_map::Entry;

    /// Keys that share none, some or all of their first bytes, and some that only zeros tell apart.
    fn key(random: &mut Random) -> Vec<u8> {
        let mut key = vec![b'k'; [0, 1, 9, 30][random.below(4) as usize]];
        let mut tail = random.below(4_000).to_be_bytes()[6..].to_vec();
        tail.resize(random.below(5) as usize, 0);
        key.extend(tail);
        key
    }

    #[test]
    fn every_range_is_what_a_tree_says() {
        let mut random = Random::new(5);
        let (mut keys, mut order, mut tree) = (Vec::new(), Order::default(), BTreeMap::new());
        for step in 0..20_000 {
            let new = key(&mut random);
            if let Entry::Vacant(place) = tree.entry(new) {
                let row = keys.len() as u32;
                keys.push(place.key().clone());
                order.insert(row, |row| &keys[row as usize][..]);
                place.insert(row);
            }
            if step % 50 == 0 {
                let (start, end) = (key(&mut random), key(&mut random));
                let end = random.chance(3, 4).then_some(end).filter(|end| *end >= start);
                let key_of = |row: u32| &keys[row as usize][..];
                let found: Vec<u32> = order.range(&start, end.as_deref(), key_of).collect();
                let first = start.clone();
                let inside = tree
                    .range(start..)
                    .take_while(|(k, _)| end.as_ref().is_none_or(|end| *k < end));
                assert_eq!(found, inside.map(|(_, row)| *row).collect::<Vec<u32>>());
                let backward = order.range_backward(&first, end.as_deref(), key_of);
                assert!(backward.eq(found.into_iter().rev()));
            }
        }
        assert_eq!(order.len(), tree.len());
        assert!(order.leaves.len() > 20, "{} leaves", order.leaves.len());
    }
}
