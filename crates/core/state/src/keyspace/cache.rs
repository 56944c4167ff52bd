//! The size limit that makes a database or bucket a cache, and what a full one refuses.

use super::{Bucket, Op};
use base::Refusal;
use base::codec::{DecodeError, Reader, Writer};

/// Redis' reply to a write for which there is no room.
pub const OUT_OF_MEMORY: &str = "OOM command not allowed when used memory > 'maxmemory'.";
/// The refusal of a whole batch for that reason.
pub const FULL: Refusal = Refusal::Invalid(OUT_OF_MEMORY);
/// The reply to a write for which the disks have no room.
pub const DISK_FULL: &str = "OOM the disk is full: not done; reads and deletes still work, and writes \
                             resume once space is free";

/// How large a cache may be, and what happens then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct CacheLimit {
    /// The bytes of keys and values in one replica.
    pub bytes: u64,
    /// Which keys are evicted.
    pub policy: Policy,
}

/// Redis' `maxmemory-policy`. Its number is part of the format of the cluster's map.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Policy {
    /// None: writes that add data are refused.
    NoEviction = 0,
    /// The least recently used keys.
    AllKeysLru = 1,
    /// The least recently used keys that have a TTL.
    VolatileLru = 2,
    /// The keys that expire first.
    VolatileTtl = 3,
}

impl Policy {
    /// All of them.
    pub const ALL: [Policy; 4] =
        [Policy::NoEviction, Policy::AllKeysLru, Policy::VolatileLru, Policy::VolatileTtl];

    /// The policy that is nearest to one of Redis, whose name may be in any case.
    pub fn named(name: &[u8]) -> Option<Policy> {
        match &name.to_ascii_lowercase()[..] {
            b"allkeys-lfu" | b"allkeys-random" => Some(Policy::AllKeysLru),
            b"volatile-lfu" | b"volatile-random" => Some(Policy::VolatileLru),
            name => Policy::ALL.into_iter().find(|it| it.name().as_bytes() == name),
        }
    }

    /// Its name in Redis.
    pub fn name(self) -> &'static str {
        match self {
            Policy::NoEviction => "noeviction",
            Policy::AllKeysLru => "allkeys-lru",
            Policy::VolatileLru => "volatile-lru",
            Policy::VolatileTtl => "volatile-ttl",
        }
    }
}

impl CacheLimit {
    pub(crate) fn encode(self, out: &mut Writer) {
        out.u64(self.bytes);
        out.u8(self.policy as u8);
    }

    pub(crate) fn decode(reader: &mut Reader) -> Result<CacheLimit, DecodeError> {
        let (bytes, number) = (reader.u64()?, reader.u8()?);
        match Policy::ALL.get(usize::from(number)) {
            Some(&policy) => Ok(CacheLimit { bytes, policy }),
            None => Err(DecodeError::unknown("eviction policy", number)),
        }
    }
}

impl Op {
    /// The bucket to which an operation other than a command adds data, if it is sent in `bucket`.
    pub(crate) fn plainly_fills(&self, bucket: Bucket) -> Option<Bucket> {
        match self {
            Op::Copy { bucket, .. } => Some(*bucket),
            Op::Set { .. }
            | Op::SetMany { .. }
            | Op::CompareAndSet { value: Some(_), .. }
            | Op::Append(..)
            | Op::SetRange { .. }
            | Op::Add(..)
            | Op::AddDecimal(..) => Some(bucket),
            _ => None,
        }
    }
}
