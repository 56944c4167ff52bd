//! Reads a bucket's row and a key's head in one round trip, and lets a write rely on both.
//!
//! A write's transaction assumes the head instead of reading it. Where the head lies in one shard
//! with the bucket's row, the commit also has a *fence*: a condition that fails if the bucket has
//! been deleted. The writer then need not [look afterwards](super::buckets). If an assumption is
//! wrong, the transaction runs again, reads the head, and has no fence.

use super::first_shard::FirstShard;
use super::keys::{FILES, bucket_key, head_key, tombstone_key};
use super::shared_reads::SharedReads;
use base::KeyRange;
use bytes::Bytes;
use futures_util::future::join;
use handle::db::{Database, Error, Transaction, Versioned};
use std::time::Duration;

/// An older fence could miss a tombstone that has come and expired again.
const FENCE_LASTS: Duration = Duration::from_secs(60);

/// What a request will do with a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Intent {
    Read,
    Write,
}

/// Reads the rows that the requests of one node begin with.
#[derive(Default)]
pub struct Reader {
    shared: SharedReads,
    first_shard: FirstShard,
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

impl Reader {
    /// A bucket's row, with every change that was acknowledged before this call.
    pub async fn bucket(&self, db: &Database, name: &str) -> Result<Option<Bytes>, Error> {
        Ok(self.shared.get(db, &bucket_key(name)).await?.map(|row| row.value))
    }

    /// The same, and the head of a key in that bucket.
    pub async fn bucket_and_head(
        &self,
        db: &Database,
        name: &str,
        key: &str,
        intent: Intent,
    ) -> Result<(Option<Bytes>, Prefetched), Error> {
        let head = head_key(name, key);
        // The buckets' rows and their tombstones come before all heads.
        let Some(shard) = self.first_shard.keys(db).filter(|keys| keys.contains(&head)) else {
            let (bucket, row) = join(self.bucket(db, name), db.get(&FILES, &head)).await;
            return Ok((bucket?, Prefetched { head: Found { key: head, row: row? }, fence: None }));
        };
        let mut keys = vec![head, bucket_key(name)];
        keys.extend((intent == Intent::Write).then(|| tombstone_key(name)));
        let until = db.now() + FENCE_LASTS;
        let rows = db.get_many(&FILES, &keys).await?;
        let mut found = keys.into_iter().zip(rows).map(|(key, row)| Found { key, row });
        let [Some(head), Some(bucket), tombstone] = [found.next(), found.next(), found.next()]
        else {
            unreachable!("each key has an answer");
        };
        let (row, tombstone) = (bucket.value(), tombstone.filter(|_| bucket.row.is_some()));
        let fence = tombstone.map(|tombstone| Fence { bucket, tombstone, shard, until });
        Ok((row, Prefetched { head, fence }))
    }
}

impl Prefetched {
    /// Whether it has the head of this key.
    pub fn is_of(&self, bucket: &str, key: &str) -> bool {
        self.head.key == head_key(bucket, key)
    }

    /// The head's row, if the key has one.
    pub fn head(&self) -> Option<Bytes> {
        self.head.value()
    }

    /// Saves a transaction the read of the head.
    pub fn assume_head(&self, txn: &Transaction) {
        self.head.assume(txn);
    }

    /// Call this last in a transaction. Returns whether its commit proves that the bucket exists.
    pub fn fence(&self, txn: &Transaction, bucket: &str, now: Duration) -> bool {
        let is_valid = |fence: &&Fence| now < fence.until && fence.bucket.key == bucket_key(bucket);
        let Some(fence) = self.fence.as_ref().filter(is_valid) else { return false };
        // A commit across shards locks its conditions, and a commit in one shard waits for every
        // lock on its own. The two kinds have different rows, so that small uploads never wait for
        // large ones.
        match txn.lies_within(&FILES, &fence.shard) {
            true => fence.bucket.assume(txn),
            false => fence.tombstone.assume(txn),
        }
    }
}

impl Found {
    fn value(&self) -> Option<Bytes> {
        self.row.as_ref().map(|row| row.value.clone())
    }

    fn assume(&self, txn: &Transaction) -> bool {
        txn.assume(&FILES, &self.key, self.row.clone())
    }
}
