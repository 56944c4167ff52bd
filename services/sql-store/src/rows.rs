//! The versions of rows that this node has written or has read under a lock.
//!
//! The manager tells the timestamp of a key's last write. A version that has this timestamp is the
//! newest. That saves a locking read its request to the bucket, and a batch its read of the versions
//! that it replaces.

use crate::layout::Version;
use crate::message::Newest;
use bytes::Bytes;
use quick_cache::{Weighter, unsync};

/// Larger versions are not kept.
const VERSION_BYTES_MAX: usize = 16 << 10;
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

    /// The newest version of a locked key, if this node or the manager has it.
    pub fn newest(&self, key: &[u8], told: Newest) -> Option<Bytes> {
        match told {
            Newest::Unknown => None,
            Newest::Version(version) => Some(version),
            Newest::WrittenAt(timestamp) => {
                let version = self.0.get(key)?;
                (Version::peek(version)?.0 == timestamp).then(|| version.clone())
            }
        }
    }

    /// The version must have been published, since the timestamps of others can be used again. A
    /// tombstone is not kept, because the collector deletes it later.
    pub fn keep(&mut self, key: &[u8], version: &[u8]) {
        self.0.remove(key);
        if version.len() <= VERSION_BYTES_MAX
            && matches!(Version::peek(version), Some((_, Some(_))))
        {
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
