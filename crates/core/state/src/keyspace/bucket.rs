//! The kinds of buckets. A bucket's number encodes its kind, so a replica needs no catalog to know it.

/// One of the buckets that a `kv` shard holds. The sixteen default buckets are 0 to 15.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bucket(pub u16);

/// How many default buckets there are.
pub const BUCKETS: u16 = 16;

/// Beyond all buckets: see [`Bucket::range`].
const RANGES: u16 = 1 << 14;

/// The first bucket without a leader.
pub const LEADERLESS: u16 = 1_000;
/// The first bucket after them.
pub const LEADERLESS_END: u16 = 2_000;
/// The first bucket whose replicas agree on every change.
pub const PAXOS: u16 = 3_000;
/// The first bucket after them.
pub const PAXOS_END: u16 = 4_000;
/// The first bucket that is spread by a hash of its keys.
pub const HASHED: u16 = 5_000;
/// The first bucket that is spread in the order of its keys.
pub const ORDERED: u16 = 10_000;
/// The first system bucket.
pub const SYSTEM: u16 = 15_000;
/// The first bucket after them.
pub const END: u16 = 16_000;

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
            LEADERLESS..LEADERLESS_END => BucketKind::Leaderless,
            PAXOS..PAXOS_END => BucketKind::Paxos,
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

    /// What stands for ranges of this bucket's keys: there a "key" is what all of a range begin with, and
    /// its version is as new as the newest change among them.
    ///
    /// A [`Condition`](super::Condition) on it holds if none of these keys was written, made or deleted after its version,
    /// which no row tells: only the leader knows, by what changed lately.
    pub fn range(self) -> Bucket {
        Bucket(self.0 | RANGES)
    }

    /// The bucket whose ranges this stands for, if it does.
    pub fn of_range(self) -> Option<Bucket> {
        let of = self.0.checked_sub(RANGES)?;
        let has_ranges = matches!(
            Bucket(of).kind(),
            BucketKind::Database | BucketKind::Hashed | BucketKind::Ordered | BucketKind::System
        );
        has_ranges.then_some(Bucket(of))
    }
}
