//! How far the shards have the published commits. That differs between ranges of keys while a shard
//! is down, or after a large transaction has had its keys applied early.

use crate::layout::fields;
use base::KeyRange;
use bytes::Bytes;
use std::collections::BTreeSet;

/// A timestamp for each key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Positions {
    first: u64,
    /// The keys from which on another timestamp holds, in ascending order.
    steps: Vec<(Bytes, u64)>,
}

fields!(Positions: first, steps);

impl Positions {
    pub fn everywhere(timestamp: u64) -> Positions {
        Positions { first: timestamp, steps: Vec::new() }
    }

    pub fn of(&self, key: &[u8]) -> u64 {
        let before = self.steps.partition_point(|(start, _)| start[..] <= *key);
        self.steps[..before].last().map_or(self.first, |(_, timestamp)| *timestamp)
    }

    pub fn least(&self) -> u64 {
        self.steps.iter().map(|(_, timestamp)| *timestamp).fold(self.first, u64::min)
    }

    pub fn greatest(&self) -> u64 {
        self.steps.iter().map(|(_, timestamp)| *timestamp).fold(self.first, u64::max)
    }

    pub fn least_in(&self, keys: &KeyRange) -> u64 {
        let inner = self.steps.iter().filter(|(start, _)| keys.contains(start));
        inner.map(|(_, timestamp)| *timestamp).fold(self.of(&keys.start), u64::min)
    }

    /// The number of ranges with a timestamp of their own.
    pub fn ranges(&self) -> usize {
        self.steps.len() + 1
    }

    /// The greater timestamp for each key.
    pub fn max(&self, other: &Positions) -> Positions {
        self.combined(other, u64::max)
    }

    /// The same, but with at most this timestamp.
    pub fn at_most(&self, timestamp: u64) -> Positions {
        self.combined(&Positions::everywhere(timestamp), u64::min)
    }

    /// The same, but with at least this timestamp for some keys.
    pub fn raised(&self, keys: &KeyRange, timestamp: u64) -> Positions {
        self.max(&Positions::split(keys, timestamp, 0))
    }

    /// The same, but with 0 for some keys.
    pub fn without(&self, keys: &KeyRange) -> Positions {
        self.combined(&Positions::split(keys, 0, u64::MAX), u64::min)
    }

    fn split(keys: &KeyRange, inside: u64, outside: u64) -> Positions {
        if keys.is_empty() {
            return Positions::everywhere(outside);
        }
        let mut steps = vec![(keys.start.clone(), inside)];
        steps.extend(keys.end.clone().map(|end| (end, outside)));
        Positions { first: outside, steps }
    }

    fn combined(&self, other: &Positions, choose: fn(u64, u64) -> u64) -> Positions {
        let at = |key: &[u8]| choose(self.of(key), other.of(key));
        let mut result = Positions::everywhere(at(b""));
        let starts = self.steps.iter().chain(&other.steps).map(|(start, _)| start);
        for start in BTreeSet::from_iter(starts) {
            if at(start) != result.of(start) {
                result.steps.push((Bytes::copy_from_slice(start), at(start)));
            }
        }
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::Field;

    fn keys(start: &'static str, end: &'static str) -> KeyRange {
        KeyRange { start: start.into(), end: Some(end.into()) }
    }

    #[test]
    fn ranges_have_their_own_timestamps_until_the_others_catch_up() {
        let early = Positions::everywhere(3).raised(&keys("", "d"), 9);
        let held = Positions::everywhere(7).without(&keys("c", "f")).max(&early);
        assert_eq!(["a", "c", "d", "f"].map(|key| held.of(key.as_bytes())), [9, 9, 3, 7]);
        assert_eq!((held.least(), held.greatest(), held.ranges()), (3, 9, 3));
        assert_eq!([keys("a", "d"), keys("a", "e")].map(|it| held.least_in(&it)), [9, 3]);
        assert_eq!(held.max(&Positions::everywhere(9)), Positions::everywhere(9));
        assert_eq!(held.encode(), b"\x01\x09\x02\x01d\x03\x01f\x07"[..]);
    }
}
