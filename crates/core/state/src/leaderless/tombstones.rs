//! The index of tombstones: keys of leaderless buckets that were deleted or will expire.
//!
//! A deleted key keeps its version vector as a tombstone, so that older values are recognised as obsolete.
//! If the tombstone were removed too early, a node that was away would bring the key back. Each such key
//! has a row in this index, with the time from which it may be collected.
//!
//! Anti-entropy collects tombstones (`node/tasks/leaderless/anti_entropy.rs`). It scans this index, and
//! once a tombstone has had its grace period of a minute ([`is_over`]) and every node has confirmed it, the replicas delete it with
//! [`Step::Forget`](super::Step::Forget).

use super::value;
use crate::changes::{Change, Changes, RowKey};
use crate::keyspace::Bucket;
use crate::keyspace::bucket::LEADERLESS_END;
use crate::keyspace::row::{self, Kind, Row};
use algorithms::versions::Versions;
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, Key, Stamp};

/// The bucket that these rows lie in.
pub const BUCKET: Bucket = Bucket(LEADERLESS_END + 1);
/// How long what is on its way to some replica may take, in milliseconds: far longer than anybody waits.
const GRACE_MS: u64 = 60_000;

/// Where the row of a key lies.
pub(super) fn place(bucket: Bucket, key: &[u8]) -> RowKey {
    let mut out = Writer::with_capacity(2 + key.len());
    out.u16(bucket.0);
    out.raw(key);
    row::place(BUCKET, &out.finish())
}

/// A row's key and value: which key it is about, and from when on it may go, in milliseconds since the Unix
/// epoch.
pub fn read(name: &Bytes, value: Bytes) -> Result<(Bucket, Key, u64), DecodeError> {
    let mut name = Reader::new(name.clone());
    let bucket = Bucket(name.u16()?);
    Ok((bucket, name.rest(), Reader::new(value).u64()?))
}

/// Whether nothing is left at this time but the memory of what was.
pub fn is_over(versions: &Versions, now_ms: u64) -> bool {
    value::ends_ms(versions).is_some_and(|end| end.saturating_add(GRACE_MS) <= now_ms)
}

/// A replica was one thing and is another.
pub(super) fn change(
    (bucket, key): (Bucket, &[u8]),
    (before, after): (&Versions, &Versions),
    stamp: Stamp,
    changes: &mut Changes,
) {
    match value::ends_ms(after) {
        Some(end) => {
            let mut out = Writer::with_capacity(8);
            out.u64(end.max(stamp.millis()).saturating_add(GRACE_MS));
            let (expires_at_ms, kind, value) = (None, Kind::String, out.finish());
            let row = Row { stamp, expires_at_ms, kind, value };
            changes.push(Change::Put(place(bucket, key), row.encode()));
        }
        None if value::ends_ms(before).is_some() => {
            changes.push(Change::Delete(place(bucket, key)));
        }
        None => {}
    }
}
