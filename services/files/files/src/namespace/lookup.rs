//! Reads a bucket's row and a key's head in one round trip, and lets a write rely on both.
//!
//! A write's transaction assumes the head instead of reading it. Where the head lies in one shard
//! with the bucket's row, the commit also has a *fence*: a condition that fails if the bucket has
//! been deleted. The writer then need not [look afterwards](super::buckets). If an assumption is
//! wrong, the transaction runs again, reads the head, and has no fence.

use super::rows::Row;
use super::{Bucket, FILES, Head, Namespace, Object, bucket_key, head_key, tombstone_key};
use crate::error::Result;
use base::KeyRange;
use bytes::Bytes;
use futures_util::future::join;
use handle::db::{Transaction, Versioned};
use std::sync::Arc;
use std::time::Duration;

/// An older fence could miss a tombstone that has come and expired again.
const FENCE_LASTS: Duration = Duration::from_secs(60);

/// What a request will do with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intent {
    Read,
    Write,
}

/// A bucket, and what was read beside it.
#[derive(Default)]
pub struct Lookup {
    pub bucket: Option<Bucket>,
    pub prefetched: Option<Arc<Prefetched>>,
}

/// The rows for one key, as they were at some time since its request arrived.
pub struct Prefetched {
    head: Found,
    fence: Option<Fence>,
}

/// The rows that a bucket's deletion changes, as of an instant at which the bucket existed.
struct Fence {
    bucket: Found,
    tombstone: Found,
    /// The keys of the shard in which they lie.
    shard: KeyRange,
    until: Duration,
}

struct Found {
    key: Bytes,
    row: Option<Versioned>,
}

impl Namespace {
    /// Reads a bucket and the head of a key in it.
    pub async fn look_up(&self, name: &str, key: &str, intent: Intent) -> Result<Lookup> {
        let (bucket, head) = (bucket_key(name), head_key(name, key));
        // The buckets' rows and their tombstones come before all heads.
        let Some(shard) = self.first_shard.keys(&self.db).filter(|keys| keys.contains(&head))
        else {
            let (bucket, row) = join(self.bucket(name), self.db.get(&FILES, &head)).await;
            let prefetched = Prefetched { head: Found { key: head, row: row? }, fence: None };
            return Ok(Lookup { bucket: bucket?, prefetched: Some(Arc::new(prefetched)) });
        };
        let mut keys = vec![head, bucket];
        keys.extend((intent == Intent::Write).then(|| tombstone_key(name)));
        let until = self.db.now() + FENCE_LASTS;
        let rows = self.db.get_many(&FILES, &keys).await?;
        let mut found = keys.into_iter().zip(rows).map(|(key, row)| Found { key, row });
        let [Some(head), Some(row), tombstone] = [found.next(), found.next(), found.next()] else {
            unreachable!("each key has an answer");
        };
        let Some(stored) = &row.row else { return Ok(Lookup::default()) };
        let bucket = Some(Bucket::decode(stored.value.clone())?);
        let fence = tombstone.map(|tombstone| Fence { bucket: row, tombstone, shard, until });
        Ok(Lookup { bucket, prefetched: Some(Arc::new(Prefetched { head, fence })) })
    }

    /// Saves a transaction the read of the head, if this request has prefetched one.
    pub(super) fn assume_head(&self, txn: &Transaction) {
        if let Some(prefetched) = &self.prefetched {
            prefetched.head.assume(txn);
        }
    }

    /// Call this last in a transaction. Returns whether its commit proves that `bucket` exists.
    pub(super) fn fence(&self, txn: &Transaction, bucket: &Bucket) -> bool {
        let fence = self.prefetched.as_ref().and_then(|it| it.fence.as_ref());
        let is_valid = |fence: &&Fence| {
            self.db.now() < fence.until && fence.bucket.key == bucket_key(&bucket.name)
        };
        let Some(fence) = fence.filter(is_valid) else { return false };
        // A commit across shards locks its conditions, and a commit in one shard waits for every
        // lock on its own. The two kinds have different rows, so that small uploads never wait for
        // large ones.
        match txn.lies_within(&FILES, &fence.shard) {
            true => fence.bucket.assume(txn),
            false => fence.tombstone.assume(txn),
        }
    }
}

impl Prefetched {
    /// Whether it has the head of this key.
    pub fn is_of(&self, bucket: &str, key: &str) -> bool {
        self.head.key == head_key(bucket, key)
    }

    /// The latest version, which may be a delete marker.
    pub fn latest(&self) -> Result<Option<Object>> {
        let head = self.head.row.as_ref().map(|row| Head::decode(row.value.clone()));
        Ok(head.transpose()?.map(|head| head.latest))
    }
}

impl Found {
    fn assume(&self, txn: &Transaction) -> bool {
        txn.assume(&FILES, &self.key, self.row.clone())
    }
}
