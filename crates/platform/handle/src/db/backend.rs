//! The requests that a [`Database`](super::Database) is made of.
//!
//! Each is tried once and answered within its `timeout`. Retries and transactions are built on top,
//! so they are the same code on every backend.

use super::{Bucket, Change, Error, Version, Versioned};
use crate::word::Word;
use crate::world::Later;
use base::{ClusterVersion, KeyRange};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A store that answers the requests: a node of the cluster, or [`Memory`](super::Memory).
pub trait Backend: Send + Sync + 'static {
    /// Reads keys as of one instant.
    fn get(
        &self,
        bucket: Bucket,
        keys: Vec<Bytes>,
        timeout: Duration,
    ) -> Later<Result<Vec<Option<Versioned>>, Error>>;

    /// Reads the first entries of a range, about `limit` of them.
    fn scan(
        &self,
        bucket: Bucket,
        keys: KeyRange,
        limit: usize,
        timeout: Duration,
    ) -> Later<Result<Page, Error>>;

    /// Reads the last entries of a range in descending order, about `limit` of them.
    fn scan_backward(
        &self,
        bucket: Bucket,
        keys: KeyRange,
        limit: usize,
        timeout: Duration,
    ) -> Later<Result<Page, Error>>;

    /// The shards of a range that is not empty; see [`Database::shards`](super::Database::shards).
    fn shards(
        &self,
        _bucket: Bucket,
        keys: KeyRange,
        _timeout: Duration,
    ) -> Later<Result<Vec<Shard>, Error>> {
        Box::pin(async { Ok(vec![Shard { keys, leader: None, bytes: 0 }]) })
    }

    /// See [`Database::move_leader`](super::Database::move_leader).
    fn move_leader(
        &self,
        _bucket: Bucket,
        _key: Bytes,
        _node: u64,
        _timeout: Duration,
    ) -> Later<Result<(), Error>> {
        Box::pin(async { Err(Error::Refused("this store has no leaders".into())) })
    }

    /// See [`Database::sizes`](super::Database::sizes). This default reads all the keys.
    fn sizes(
        &self,
        bucket: Bucket,
        ranges: Vec<KeyRange>,
        timeout: Duration,
    ) -> Later<Result<Vec<u64>, Error>> {
        let scan = |keys| self.scan(bucket.clone(), keys, usize::MAX, timeout);
        let pages = Vec::from_iter(ranges.into_iter().map(scan));
        Box::pin(async {
            let mut sizes = Vec::new();
            for page in pages {
                let entries = page.await?.entries.into_iter();
                sizes.push(entries.map(|(key, value)| (key.len() + value.len()) as u64).sum());
            }
            Ok(sizes)
        })
    }

    /// How far the logs are that hold a range.
    fn position(
        &self,
        bucket: Bucket,
        keys: KeyRange,
        timeout: Duration,
    ) -> Later<Result<Position, Error>>;

    /// The changes after a position, as soon as there are any or `wait` has passed.
    fn changes(
        &self,
        bucket: Bucket,
        prefix: Bytes,
        after: Position,
        wait: Duration,
        timeout: Duration,
    ) -> Later<Result<Changes, Error>>;

    /// Applies all writes if all reads still hold, and answers [`Error::Conflict`] otherwise.
    fn commit(&self, commit: Commit, timeout: Duration) -> Later<Result<(), Error>>;

    /// Deletes all keys of the range's first shard at once, if that shard lies wholly inside the range.
    /// Returns whether it has done so.
    fn empty_shard(
        &self,
        _bucket: Bucket,
        _keys: KeyRange,
        _timeout: Duration,
    ) -> Later<Result<bool, Error>> {
        Box::pin(async { Ok(false) })
    }

    /// Writes a key that has the expected version, and returns its new version. `rest` commits
    /// atomically with it, and does not write the same key.
    fn compare_and_set(
        &self,
        bucket: Bucket,
        key: Bytes,
        expected: Version,
        write: Write,
        rest: Commit,
        timeout: Duration,
    ) -> Later<Result<Version, Error>>;

    /// Adds to a counter, and returns its new value.
    fn add(
        &self,
        bucket: Bucket,
        key: Bytes,
        amount: i64,
        timeout: Duration,
    ) -> Later<Result<i64, Error>>;

    /// The cluster's time since the Unix epoch.
    fn time(&self, timeout: Duration) -> Later<Result<Duration, Error>>;

    /// See [`Database::is_cut_off`](super::Database::is_cut_off).
    fn is_cut_off(&self) -> bool {
        false
    }

    /// See [`Database::check_room`](super::Database::check_room).
    fn lacks_room(&self) -> bool {
        false
    }

    /// The same store for [essential](super::Database::essential) writes, if that makes a difference.
    fn essential(&self) -> Option<Arc<dyn Backend>> {
        None
    }

    /// See [`Database::cluster_version`](super::Database::cluster_version).
    fn cluster_version(&self) -> ClusterVersion {
        ClusterVersion::LATEST
    }

    /// The requests about logs.
    fn logs(&self) -> &dyn super::log::LogBackend;
}

/// What happens to a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Write {
    /// The key gets a value.
    Set {
        /// The value.
        value: Bytes,
        /// After this time the key is deleted. Use it to collect garbage: a range may show an
        /// expired key for a few more seconds.
        ttl: Option<Duration>,
    },
    /// The key is deleted.
    Delete,
}

impl Write {
    /// Sets a value that does not expire.
    pub fn set(value: impl Word) -> Write {
        Write::Set { value: value.into_bytes(), ttl: None }
    }

    /// Sets a value that expires after `ttl`.
    pub fn set_with_ttl(value: impl Word, ttl: Duration) -> Write {
        Write::Set { value: value.into_bytes(), ttl: Some(ttl) }
    }

    /// What the key holds afterwards.
    pub fn value(&self) -> Option<Bytes> {
        match self {
            Write::Set { value, .. } => Some(value.clone()),
            Write::Delete => None,
        }
    }
}

/// The end of a transaction.
#[derive(Clone, Debug, Default)]
pub struct Commit {
    /// Keys that must still have these versions.
    pub keys: Vec<(Bucket, Bytes, Version)>,
    /// Ranges in which nothing may have changed.
    pub ranges: Vec<RangeRead>,
    /// The writes. No key appears twice.
    pub writes: Vec<(Bucket, Bytes, Write)>,
}

/// A range that a transaction has read.
#[derive(Clone, Debug)]
pub struct RangeRead {
    /// Its bucket.
    pub bucket: Bucket,
    /// Its keys.
    pub keys: KeyRange,
    /// How far the logs were before it was read.
    pub before: Position,
}

/// A place in the logs of a bucket: the last stamp of each shard, by the shard's number. It is empty
/// while the bucket does not exist.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Position(pub BTreeMap<u64, u64>);

/// The part of a range that one shard holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shard {
    /// Its keys within the range.
    pub keys: KeyRange,
    /// The [id](crate::peers::Node::id) of the node that leads it, if that is known.
    pub leader: Option<u64>,
    /// The size of the whole shard when it was last reported, or 0 if this node has not been told.
    pub bytes: u64,
}

/// The first entries of a range, or the last ones in descending order.
#[derive(Clone, Debug, Default)]
pub struct Page {
    /// Keys and values, in order.
    pub entries: Vec<(Bytes, Bytes)>,
    /// If anything may be left: the start of the rest, or its end after a backward scan.
    pub next: Option<Bytes>,
}

/// What a watch is told.
#[derive(Clone, Debug, Default)]
pub struct Changes {
    /// The changes. Those of one key are in order.
    pub changes: Vec<Change>,
    /// Earlier changes are no longer known, so the caller must read the keys again.
    pub missed: bool,
    /// Where the next request continues.
    pub position: Position,
}
