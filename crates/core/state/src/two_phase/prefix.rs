//! A range of keys that a transaction locks as a whole, including keys that do not exist yet.

use crate::changes::RowKey;
use crate::keyspace::guarded::Guarded;
use crate::keyspace::sharded::is_ordered;
use crate::keyspace::{Bucket, row};
use base::{Bytes, KeyRange};

/// All keys of a bucket that begin with something, those to come included. Among what a transaction holds
/// it stands as a key of [`Bucket::range`].
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Prefix {
    /// The bucket.
    pub bucket: Bucket,
    /// What they begin with, or their exact bounds: see [`Guarded`].
    pub start: Bytes,
}

impl Prefix {
    /// The one that a key stands for, if it does.
    pub fn of(at: &RowKey) -> Option<Prefix> {
        let bucket = row::bucket_of(at.space)?.of_range()?;
        Some(Prefix { bucket, start: row::key_of_place(&at.key).ok()?.1 })
    }

    /// The key that stands for it.
    pub fn place(&self) -> RowKey {
        row::place(self.bucket.range(), &self.start)
    }

    /// Whether a key is one of them; one that is empty stands for its space.
    pub fn meets(&self, at: &RowKey) -> bool {
        let keys = Guarded::decode(&self.start);
        let begins = || row::key_in(&at.key).is_some_and(|key| keys.contains(key));
        at.space == row::space(self.bucket) && (at.key.is_empty() || begins())
    }

    /// The positions that they may have.
    pub fn positions(&self) -> KeyRange {
        if is_ordered(self.bucket) { Guarded::decode(&self.start).keys() } else { KeyRange::all() }
    }
}
