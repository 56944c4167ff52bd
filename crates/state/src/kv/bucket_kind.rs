//! The kinds of buckets. A bucket's number encodes its kind, so a replica needs no catalog to know it.

use super::sharded::{END, HASHED, ORDERED, SYSTEM};
use super::{BUCKETS, Bucket};
use crate::copies;

/// How a bucket stores and replicates its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BucketKind {
    /// One of the sixteen databases, which share a shard.
    Database,
    /// Replicated on a hash ring, with version vectors.
    Leaderless,
    /// Replicated on a hash ring, with Paxos for each key.
    Paxos,
    /// Sharded by the hash of its keys.
    Hashed,
    /// Sharded by the order of its keys.
    Ordered,
    /// An ordered bucket that holds the state of a service.
    System,
    /// Not a bucket of clients: locks, users, scripts, or the ranges of another bucket.
    Internal,
}

impl Bucket {
    /// Its kind.
    #[inline]
    pub fn kind(self) -> BucketKind {
        match self.0 {
            ..BUCKETS => BucketKind::Database,
            copies::FIRST..copies::END => BucketKind::Leaderless,
            copies::REGISTERS..copies::REGISTERS_END => BucketKind::Paxos,
            HASHED..ORDERED => BucketKind::Hashed,
            ORDERED..SYSTEM => BucketKind::Ordered,
            SYSTEM..END => BucketKind::System,
            _ => BucketKind::Internal,
        }
    }

    /// Whether it is one of the sixteen databases.
    #[inline]
    pub fn is_database(self) -> bool {
        self.kind() == BucketKind::Database
    }
}
