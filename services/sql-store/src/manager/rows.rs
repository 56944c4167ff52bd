//! The newest versions of the rows that the manager has written.
//!
//! The manager is the only writer of rows, so these are never out of date. They save a locking
//! read its request to the bucket, and the writer its read of the versions that it replaces.

use crate::layout::{Field, Version};
use bytes::Bytes;
use quick_cache::{Weighter, unsync};

/// Larger versions are not kept.
const VERSION_BYTES_MAX: usize = 16 << 10;
/// The most bytes of versions in one reply.
const REPLY_BYTES_MAX: usize = 1 << 20;
/// What an entry needs besides its key and its version.
const ENTRY_BYTES: usize = 128;

/// Encoded versions by their keys in the bucket.
pub struct Rows(unsync::Cache<Bytes, Bytes, BySize>);

#[derive(Clone)]
struct BySize;

impl Rows {
    pub fn new(bytes: usize) -> Rows {
        Rows(unsync::Cache::with_weighter(bytes / (4 * ENTRY_BYTES), bytes as u64, BySize))
    }

    pub fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.0.get(key).cloned()
    }

    /// The versions of keys, as far as they are known and fit a reply.
    pub fn for_reply<'a>(&self, keys: impl Iterator<Item = &'a Bytes>) -> Vec<Option<Bytes>> {
        let mut bytes = 0;
        let fits = |version: &Bytes, bytes: &mut usize| {
            *bytes += version.len();
            *bytes <= REPLY_BYTES_MAX
        };
        keys.map(|key| self.get(key).filter(|version| fits(version, &mut bytes))).collect()
    }

    /// Call this before a write that is not noted with [`Rows::written`].
    pub fn forget(&mut self, key: &Bytes) {
        self.0.remove(key);
    }

    /// Notes a write before its locks are released. A tombstone is not kept, because the collector
    /// deletes it later.
    pub fn written(&mut self, key: &Bytes, version: &Bytes) {
        let has_value = || Version::decode(version.clone()).is_ok_and(|it| it.value.is_some());
        self.0.remove(key);
        if version.len() <= VERSION_BYTES_MAX && has_value() {
            // The copy has no spare capacity, so its weight is what it takes.
            self.0.insert(Bytes::copy_from_slice(key), Bytes::copy_from_slice(version));
        }
    }
}

impl Weighter<Bytes, Bytes> for BySize {
    fn weight(&self, key: &Bytes, version: &Bytes) -> u64 {
        (ENTRY_BYTES + key.len() + version.len()) as u64
    }
}
