//! A Merkle tree over a node's replicas, with which two nodes find the keys in which they differ.
//!
//! Keys are ordered by a hash. The hashes are divided into 256 *parts*, whose keys all have the same nodes,
//! and each part into 64 *leaves*. Every part and leaf has a checksum and a count, which each write updates:
//!
//! ```text
//! two nodes compare   256 parts  ->  64 leaves of each that differs  ->  the keys of each leaf that differs
//! ```
//!
//! Among a million keys, finding one that differs means comparing about 60 others. A checksum does not
//! include the time of the local write, so equal replicas have equal checksums.

use crate::changes::{Change, Changes, RowKey};
use crate::keyspace::row::{self, Kind, Row};
use crate::keyspace::{Bucket, Rows, cursor};
use base::checksum::hash64;
use base::codec::{Reader, Writer};
use base::{Bytes, Key, Stamp};

/// The bucket that sums lie in, by names of their own.
pub const BUCKET: Bucket = Bucket(crate::keyspace::bucket::LEADERLESS_END);
/// Parts of a bucket.
pub const PARTS: u16 = 256;
/// Leaves of a part.
pub const LEAVES: u16 = 64;

const PART_BITS: u32 = 55;
const LEAF_BITS: u32 = 49;

/// The part that a key lies in.
pub fn part(key: &[u8]) -> u16 {
    (cursor::slot(key) >> PART_BITS) as u16
}

/// The part that a position in a walk lies in.
pub fn part_at(cursor: cursor::Cursor) -> u16 {
    (cursor.0 >> PART_BITS) as u16
}

/// The leaf that a key lies in, counted over all parts.
pub fn leaf(key: &[u8]) -> u16 {
    (cursor::slot(key) >> LEAF_BITS) as u16
}

/// Where the keys of a leaf begin; the next leaf's do where it ends.
pub fn begin(leaf: u16) -> cursor::Cursor {
    cursor::Cursor(u64::from(leaf) << LEAF_BITS)
}

/// The name of a part's sum.
pub fn part_name(bucket: Bucket, part: u16) -> Key {
    name(bucket, b'p', part)
}

/// The name of a leaf's sum.
pub fn leaf_name(bucket: Bucket, leaf: u16) -> Key {
    name(bucket, b'l', leaf)
}

/// The bucket that the sum of this name is of.
pub fn bucket_of(name: &Key) -> Option<Bucket> {
    let mut name = Reader::new(name.clone());
    name.u8().and_then(|_level| name.u16()).ok().map(Bucket)
}

fn name(bucket: Bucket, level: u8, number: u16) -> Key {
    let mut out = Writer::with_capacity(5);
    out.u8(level);
    out.u16(bucket.0);
    out.u16(number);
    out.finish()
}

/// What lies in a part or a leaf.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Sum {
    /// Of all replicas.
    pub sum: u64,
    /// How many there are.
    pub count: u64,
}

impl Sum {
    /// As it is kept; of nothing, there is no row.
    pub fn read(value: Option<Bytes>) -> Sum {
        let mut r = Reader::new(value.unwrap_or_default());
        Sum { sum: r.u64().unwrap_or(0), count: r.u64().unwrap_or(0) }
    }

    fn write(self) -> Bytes {
        let mut out = Writer::with_capacity(16);
        out.u64(self.sum);
        out.u64(self.count);
        out.finish()
    }
}

/// The sum of one replica.
pub fn of(key: &[u8], versions: &[u8]) -> u64 {
    hash64(versions, hash64(key, 0))
}

/// Where the sums lie that a key counts in.
pub(super) fn places(bucket: Bucket, key: &[u8]) -> [RowKey; 2] {
    [part_name(bucket, part(key)), leaf_name(bucket, leaf(key))]
        .map(|name| row::place(BUCKET, &name))
}

/// A replica was one thing and is another.
pub(super) fn change(
    bucket: Bucket,
    key: &[u8],
    (before, after): (Option<&Bytes>, Option<&Bytes>),
    stamp: Stamp,
    rows: &dyn Rows,
    changes: &mut Changes,
) {
    for place in places(bucket, key) {
        let row = rows.get(&place).map(|row| Row::of_table(&place, row).value);
        let mut sum = Sum::read(row);
        if let Some(before) = before {
            sum.sum = sum.sum.wrapping_sub(of(key, before));
            sum.count -= 1;
        }
        if let Some(after) = after {
            sum.sum = sum.sum.wrapping_add(of(key, after));
            sum.count += 1;
        }
        changes.push(match sum.count {
            0 => Change::Delete(place),
            _ => {
                let value = sum.write();
                Change::Put(
                    place,
                    Row { stamp, expires_at_ms: None, kind: Kind::String, value }.encode(),
                )
            }
        });
    }
}
