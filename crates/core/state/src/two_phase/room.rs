//! Whether a participant has room for more data in a bucket.
//!
//! Only its leader knows that, but the client's node executes the transaction. So the transaction asks
//! for one more row with its locks. No replica stores that row, and it is absent if there is room.

use super::SPACE;
use super::place::TAG_ROOM;
use crate::changes::RowKey;
use crate::keyspace::{Bucket, Rows};
use base::Bytes;

/// What keeps a bucket from taking more data.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shortage {
    /// See [`Rows::is_full`].
    pub in_cache: bool,
    /// See [`Rows::is_disk_full`].
    pub on_disk: bool,
}

impl Shortage {
    /// The place of the row that tells about a bucket.
    pub fn at(bucket: Bucket) -> RowKey {
        let [high, low] = bucket.0.to_be_bytes();
        RowKey { space: SPACE, key: Bytes::copy_from_slice(&[TAG_ROOM, high, low]) }
    }

    /// The bucket that a row tells about, if it is such a row.
    pub fn bucket_of(at: &RowKey) -> Option<Bucket> {
        match at.key[..] {
            [TAG_ROOM, high, low] if at.space == SPACE => {
                Some(Bucket(u16::from_be_bytes([high, low])))
            }
            _ => None,
        }
    }

    /// Adds what one shard has answered.
    pub fn add(&mut self, row: &[u8]) {
        self.in_cache |= row.first() == Some(&1);
        self.on_disk |= row.get(1) == Some(&1);
    }

    pub(super) fn row(rows: &dyn Rows, bucket: Bucket) -> Option<Bytes> {
        let flags = [rows.is_full(bucket), rows.is_disk_full(bucket)];
        flags.contains(&true).then(|| Bytes::copy_from_slice(&flags.map(u8::from)))
    }
}
