//! The size of a cache, as the sum of the ranges of rows that the hand has measured.
//!
//! A change whose size is known corrects its range at once. The others show when the hand comes by again.

use base::{Bytes, KeyRange};
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Sizes {
    /// The bytes of each range, by its first place. One of them begins at the empty place.
    ranges: BTreeMap<Bytes, i64>,
    total: i64,
}

impl Sizes {
    pub fn new() -> Sizes {
        Sizes { ranges: [(Bytes::new(), 0)].into(), total: 0 }
    }

    pub fn total(&self) -> u64 {
        self.total.max(0) as u64
    }

    /// A row has grown or shrunk.
    pub fn add(&mut self, place: &[u8], bytes: i64) {
        let mut before = self.ranges.range_mut::<[u8], _>((Unbounded, Included(place)));
        *before.next_back().expect("a range begins at the empty place").1 += bytes;
        self.total += bytes;
    }

    /// The rows in `places`, which had so many bytes, no longer count.
    pub fn remove(&mut self, places: &KeyRange, bytes: u64) {
        let mut left = bytes as i64;
        let until = places.end.as_ref().map_or(Unbounded, Excluded);
        for (start, had) in self.ranges.range_mut::<Bytes, _>((Unbounded, until)).rev() {
            let taken = left.min(*had).max(0);
            (*had, left, self.total) = (*had - taken, left - taken, self.total - taken);
            if *start <= places.start {
                break;
            }
        }
    }

    /// The rows from `start`, where a range begins, up to `end` have so many bytes.
    ///
    /// A range that reaches beyond `end` keeps what this measurement does not account for, but never
    /// more than it had. So the total errs on the low side, where no key is evicted without need.
    pub fn measured(&mut self, start: &Bytes, end: Option<&Bytes>, bytes: u64) {
        let until = end.map_or(Unbounded, Excluded);
        let covered = Vec::from_iter(
            self.ranges.range::<Bytes, _>((Included(start), until)).map(|it| it.0.clone()),
        );
        let former = Vec::from_iter(covered.iter().filter_map(|place| self.ranges.remove(place)));
        let (had, bytes) = (former.iter().sum::<i64>(), bytes as i64);
        self.ranges.insert(start.clone(), bytes);
        self.total += bytes - had;
        if let Some(end) = end.filter(|end| !self.ranges.contains_key(*end)) {
            let rest = (had - bytes).min(former.last().copied().unwrap_or(0)).max(0);
            self.ranges.insert(end.clone(), rest);
            self.total += rest;
        }
    }
}
