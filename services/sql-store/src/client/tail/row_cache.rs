//! A node's cache of the values that it has read by key.
//!
//! An entry is the newest version of its key that is not in the tail. So it is right for every
//! snapshot from its timestamp on that finds no version in the tail.

use super::Value;
use bytes::Bytes;
use quick_cache::{Weighter, unsync};

/// What an entry needs besides its key and its value.
const ENTRY_BYTES: usize = 128;

pub struct RowCache {
    /// Each value with its generation.
    values: unsync::Cache<Bytes, (Value, u64), BySize>,
    /// The entries of earlier generations are void.
    generation: u64,
}

#[derive(Clone)]
struct BySize;

impl RowCache {
    pub fn new(bytes: usize) -> RowCache {
        let values = unsync::Cache::with_weighter(bytes as u64, BySize);
        RowCache { values, generation: 0 }
    }

    pub fn get(&self, key: &[u8], timestamp: u64) -> Option<&Value> {
        let (value, generation) = self.values.get(key)?;
        (*generation == self.generation && value.timestamp <= timestamp).then_some(value)
    }

    /// It copies the bytes, which may be part of a large reply.
    pub fn insert(&mut self, key: &[u8], value: &Value) {
        let value = Value { bytes: value.bytes.as_deref().map(Bytes::copy_from_slice), ..*value };
        self.values.insert(Bytes::copy_from_slice(key), (value, self.generation));
    }

    /// Takes a version that has left the tail, if its key is cached.
    pub fn update(&mut self, key: &[u8], value: &Value) {
        if self.values.peek(key).is_some_and(|(_, generation)| *generation == self.generation) {
            self.insert(key, value);
        }
    }

    pub fn void(&mut self) {
        self.generation += 1;
    }
}

impl Weighter<Bytes, (Value, u64)> for BySize {
    fn weight(&self, key: &Bytes, (value, _): &(Value, u64)) -> u64 {
        (ENTRY_BYTES + key.len() + value.bytes.as_ref().map_or(0, Bytes::len)) as u64
    }
}
