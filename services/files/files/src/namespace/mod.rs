//! Buckets, objects and multipart uploads as rows of one system bucket.
//!
//! | key | value |
//! | --- | --- |
//! | `b` bucket | a [`Bucket`] |
//! | `d` bucket | the tombstone of a bucket: the time of its deletion, in decimal milliseconds |
//! | `o` bucket 0 key | a [`Head`]: the latest version of a key, which may be a delete marker |
//! | `v` bucket 0 key 0 sequence | an older [`Object`]; the sequence is inverted, so newest first |
//! | `u` bucket 0 key 0 upload | an [`Upload`] |
//! | `p` upload number | a [`Part`] |
//! | `n` kind bucket | the counters of its [`quota`] |
//! | `f` | a mark that only 0.2 writes and reads |
//!
//! Neither names nor keys contain a zero byte, so rows are in the order that listings need, and the
//! history of a key does not slow down a listing of objects. Each row that names a blob owns one
//! reference to it, and gives that up in the transaction that deletes the row.

pub mod acl;
mod buckets;
pub mod count;
pub mod events;
mod first_shard;
mod keys;
pub mod listing;
pub mod lock;
pub mod lookup;
pub mod multipart;
pub mod objects;
pub mod quota;
pub mod restore;
pub mod rows;
mod shared_reads;
#[cfg(test)]
mod tests;
mod versions;

use crate::error::Result;
pub use buckets::Lookup;
use chunks::{Redundancy, Store};
use handle::db::Database;
pub use keys::{FILES, head_key};
use keys::{bucket_key, history_prefix, part_key, parts_prefix};
use keys::{tombstone_key, upload_key, version_key};
pub use rows::{Bucket, Content, Head, Object, Part, Upload, VersionId, Versioning};
use std::sync::Arc;
pub use versions::Versions;

/// All buckets and objects. It checks no permissions, and is cheap to clone.
#[derive(Clone)]
pub struct Namespace {
    pub db: Database,
    pub chunks: Store,
    /// For buckets that name none.
    pub redundancy: kit::Live<Redundancy>,
    pub events: events::Events,
    /// What the request that uses this clone has [looked up](Namespace::look_up).
    pub prefetched: Option<Arc<lookup::Prefetched>>,
    reader: Arc<lookup::Reader>,
}

impl Namespace {
    pub fn new(
        db: Database,
        chunks: Store,
        redundancy: kit::Live<Redundancy>,
        events: events::Events,
    ) -> Namespace {
        Namespace { db, chunks, redundancy, events, prefetched: None, reader: Arc::default() }
    }

    /// The same namespace for deletions, which a full disk must not refuse.
    pub fn essential(&self) -> Namespace {
        Namespace { db: self.db.essential(), ..self.clone() }
    }

    /// The cluster's time.
    pub async fn now_ms(&self) -> Result<u64> {
        Ok(self.db.time().await?.as_millis() as u64)
    }

    /// How new objects of a bucket are stored.
    pub fn redundancy_of(&self, bucket: &Bucket) -> Redundancy {
        bucket.redundancy.unwrap_or_else(|| self.redundancy.get())
    }
}
