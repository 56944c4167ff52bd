//! Buckets that have shards of their own, each of which owns a range of positions.
//!
//! A key's position is either its hash, which spreads keys evenly, or the key itself, which keeps
//! neighbors together. The bucket's number says which, so no replica needs a catalog.
//!
//! *System buckets* are ordered buckets that hold the state of services. Their names begin with `_`, and
//! their numbers have a range of their own, so they never shift the numbers of users' buckets. Clients
//! cannot create, list, select or drop them.

use super::cursor::{Cursor, slot};
use super::{Bucket, BucketKind};
use base::key::VALUE_BYTES_MAX;
use base::{Bytes, KeyRange};

/// The longest string from cluster version 0.4 on, unless the configuration lowers it. Until then, and
/// for the elements of collections, the limit is [`VALUE_BYTES_MAX`].
pub const STRING_BYTES_MAX: usize = 16 << 20;
/// The same in a system bucket, whose values are a client's with what a service adds to them.
pub const SYSTEM_VALUE_BYTES_MAX: usize = STRING_BYTES_MAX + (128 << 10);

/// Whether a bucket has shards of its own.
pub fn is_sharded(bucket: Bucket) -> bool {
    matches!(bucket.kind(), BucketKind::Hashed | BucketKind::Ordered | BucketKind::System)
}

/// Whether a bucket's keys lie in their own order.
pub fn is_ordered(bucket: Bucket) -> bool {
    matches!(bucket.kind(), BucketKind::Ordered | BucketKind::System)
}

/// Whether a bucket holds the state of a service.
pub fn is_system(bucket: Bucket) -> bool {
    bucket.kind() == BucketKind::System
}

/// The longest string of a bucket from cluster version 0.4 on.
pub fn string_bytes_max(bucket: Bucket) -> usize {
    match bucket {
        _ if is_system(bucket) => SYSTEM_VALUE_BYTES_MAX,
        _ if bucket.is_database() || is_sharded(bucket) => STRING_BYTES_MAX,
        _ => VALUE_BYTES_MAX,
    }
}

/// Whether these keys are deleted without being read, and are all counted as if they existed. Services
/// collect their garbage that way, and need no count. Their values have no pages that must go too.
pub fn is_bulk_delete(bucket: Bucket, keys: &[Bytes]) -> bool {
    keys.len() > 1 && is_system(bucket)
}

/// Calls `with` with a key's position among all of its bucket: positions are compared as bytes.
pub fn at_position<T>(bucket: Bucket, key: &[u8], with: impl FnOnce(&[u8]) -> T) -> T {
    match is_ordered(bucket) {
        true => with(key),
        false => with(&slot(key).to_be_bytes()),
    }
}

/// The last position up to a key's at which a span may begin.
pub fn boundary(bucket: Bucket, key: &Bytes) -> Bytes {
    match is_ordered(bucket) {
        true => key.clone(),
        false => Cursor::at(slot(key)).position(),
    }
}

/// The positions that keys with this beginning may have.
pub fn of_prefix(bucket: Bucket, prefix: &[u8]) -> KeyRange {
    match is_ordered(bucket) {
        true => KeyRange::of_prefix(prefix),
        false => KeyRange::all(),
    }
}

/// Where the spans of a new bucket begin that is spread over so many shards by a hash. Each begins with a
/// step of a walk (see [`scan`](crate::kv::scan)), so that no page has keys of two shards.
pub fn even_starts(shards: u16) -> Vec<Vec<u8>> {
    (0..shards.max(1)).map(|shard| even_start(shard, shards).position().to_vec()).collect()
}

/// Where one of them does.
pub(crate) fn even_start(shard: u16, shards: u16) -> Cursor {
    Cursor::at(u64::from(shard) * (Cursor::END.0 / u64::from(shards.max(1))))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyspace::bucket::{HASHED, ORDERED};

    #[test]
    fn a_hash_spreads_keys_evenly_and_order_keeps_neighbours_together() {
        let starts = even_starts(8);
        let mut counts = [0; 8];
        for key in 0..8_000 {
            let key = format!("user:{key}");
            let at = at_position(Bucket(HASHED), key.as_bytes(), |at| {
                starts.partition_point(|start| &start[..] <= at) - 1
            });
            counts[at] += 1;
        }
        assert!(counts.iter().all(|count| (850..1150).contains(count)), "{counts:?}");
        let ordered = |key: &[u8]| at_position(Bucket(ORDERED), key, <[u8]>::to_vec);
        assert!(ordered(b"user:1") < ordered(b"user:2"));
    }
}
