//! How many bytes the pages of each large value have, which the row of its key does not say.
//!
//! The pages of a deleted value are swept bit by bit. They stop counting at once, since other keys
//! would otherwise be evicted for them.

use base::KeyRange;
use state::keyspace::row::{self, ValueId};
use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

/// A value with less than one in so many bytes of the limit is not listed, which bounds the list.
const LISTED_MAX: u64 = 1 << 20;

/// See the [module](self).
#[derive(Debug)]
pub(super) struct Values {
    listed: BTreeMap<ValueId, i64>,
    listed_bytes_min: i64,
    /// The mean size of the values that the hand has last left out.
    unlisted_bytes: i64,
    /// The value in whose middle the hand stands, and the bytes that it has passed of it.
    passing: Option<(ValueId, i64)>,
    /// Deleted values that may still have pages, each with the last slice that began before.
    released: BTreeMap<ValueId, u64>,
}

impl Values {
    /// The values of a cache that may have so many bytes in all shards together.
    pub fn new(whole_bytes: u64) -> Values {
        Values {
            listed: BTreeMap::new(),
            listed_bytes_min: (whole_bytes / LISTED_MAX).max(1) as i64,
            unlisted_bytes: 0,
            passing: None,
            released: BTreeMap::new(),
        }
    }

    pub fn bytes_of(&self, id: ValueId) -> u64 {
        self.listed.get(&id).copied().unwrap_or(0).max(self.unlisted_bytes) as u64
    }

    pub fn is_released(&self, id: ValueId) -> bool {
        self.released.contains_key(&id)
    }

    /// A page of a value has grown or shrunk.
    pub fn add(&mut self, id: ValueId, bytes: i64) {
        *self.listed.entry(id).or_default() += bytes;
    }

    /// A value has been deleted after the slice of this number began. Returns the bytes that it had.
    pub fn release(&mut self, id: ValueId, slice: u64) -> u64 {
        let is_new = self.released.insert(id, slice).is_none();
        let bytes = if is_new { self.bytes_of(id) } else { 0 };
        self.listed.remove(&id);
        bytes
    }

    /// The slice of this number has found these values in `range`. Returns the bytes that count.
    pub fn measured(
        &mut self,
        slice: u64,
        range: &KeyRange,
        mut found: BTreeMap<ValueId, i64>,
    ) -> i64 {
        let counted = found.iter().filter(|(id, _)| !self.is_released(**id)).map(|it| it.1).sum();
        let next = match range.end.as_deref().map(row::value_of_page) {
            Some(None) => return counted, // Pages lie behind all keys.
            next => next.flatten(),
        };
        if let Some((id, bytes)) = self.passing.take() {
            *found.entry(id).or_default() += bytes;
        }
        self.passing = next.and_then(|id| found.remove_entry(&id));
        let first = row::value_of_page(&range.start);
        let passed = (first.map_or(Unbounded, Included), next.map_or(Unbounded, Excluded));
        let is_swept = |id: &ValueId, since: &mut u64| *since < slice && !found.contains_key(id);
        self.released.extract_if(passed, is_swept).for_each(drop);
        found.retain(|id, _| !self.is_released(*id));
        self.listed.extract_if(passed, |_, _| true).for_each(drop);
        let small = found.extract_if(.., |_, bytes| *bytes < self.listed_bytes_min);
        let small = Vec::from_iter(small.map(|it| it.1).filter(|bytes| *bytes > 0));
        if !small.is_empty() {
            self.unlisted_bytes = small.iter().sum::<i64>() / small.len() as i64;
        }
        self.listed.extend(found);
        counted
    }
}
