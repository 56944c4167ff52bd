//! The ends of the tables that a node appends to.
//!
//! An insert must read its key, and a new key is in no cache. So the node remembers from which key on
//! the shards have nothing of a table. A version that leaves the tail moves that border past itself.

use super::value::Value;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Unbounded};

/// With more, all are forgotten. Each costs one request to learn again.
const ENDS_MAX: usize = 4_096;

/// The first key of each empty range, by the key after it.
#[derive(Default)]
pub struct Ends(BTreeMap<Bytes, Bytes>);

impl Ends {
    /// Whether it knows an empty range that ends before this key.
    pub fn has(&self, end: &[u8]) -> bool {
        self.0.contains_key(end)
    }

    pub fn insert(&mut self, start: Bytes, end: Bytes) {
        if self.0.len() >= ENDS_MAX {
            self.void();
        }
        self.0.insert(end, start);
    }

    /// Whether a key is known to have no version outside the tail.
    pub fn contains(&self, key: &[u8]) -> bool {
        let next = self.0.range::<[u8], _>((Excluded(key), Unbounded)).next();
        next.is_some_and(|(_, start)| &start[..] <= key)
    }

    /// Takes versions that have left the tail, in the order of their keys.
    pub fn update(&mut self, versions: &[(Bytes, Value)]) {
        for (end, start) in &mut self.0 {
            let before = &versions[..versions.partition_point(|(key, _)| key < end)];
            if let Some((last, _)) = before.last().filter(|(key, _)| *key >= *start) {
                *start = [&last[..], &[0]].concat().into();
            }
        }
    }

    pub fn void(&mut self) {
        self.0.clear();
    }
}
