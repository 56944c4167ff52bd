//! Where the journal of a large value is stored.
//!
//! Its head and its segments have the places of pages, with numbers that no tree reaches. The index
//! lists the values that have a journal, so that the leader finds them to fold them.

use super::large::ValueId;
use super::{TAG_JOURNAL, big_endian, page};
use crate::changes::{RowKey, Space};
use crate::keyspace::Bucket;
use base::codec::{Reader, Writer};
use base::{Bytes, Key};

/// Segments reuse this many numbers. A value whose pages have reached it gets no further edits.
pub(crate) const NUMBERS: u32 = 1 << 30;

pub(crate) fn head(bucket: Bucket, value_id: ValueId) -> RowKey {
    page(bucket, value_id, u32::MAX)
}

pub(crate) fn segment(bucket: Bucket, value_id: ValueId, number: u64) -> RowKey {
    page(bucket, value_id, 2 * NUMBERS + (number % u64::from(NUMBERS)) as u32)
}

/// The row which says that the value of `key` has a journal.
pub(crate) fn index(bucket: Bucket, value_id: ValueId, key: &[u8]) -> RowKey {
    let mut out = Writer::with_capacity(19 + key.len());
    out.u8(TAG_JOURNAL);
    out.raw(&bucket.0.to_be_bytes());
    out.raw(&value_id.slot.to_be_bytes());
    out.raw(&value_id.id.to_be_bytes());
    out.raw(key);
    RowKey { space: Space::SHARD, key: out.finish() }
}

/// What such a row says, if it is one.
pub(crate) fn of_index(index: &Bytes) -> Option<(Bucket, ValueId, Key)> {
    let mut reader = Reader::new(index.clone());
    reader.u8().ok().filter(|tag| *tag == TAG_JOURNAL)?;
    let bucket = Bucket(reader.u16().ok()?.swap_bytes());
    let (slot, id) = (big_endian(&mut reader).ok()?, big_endian(&mut reader).ok()?);
    Some((bucket, ValueId { slot, id }, reader.rest()))
}
