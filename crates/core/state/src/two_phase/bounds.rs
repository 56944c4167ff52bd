//! The key ranges that a shard owns.
//!
//! A split or a merge is a transaction that moves a range from one shard to another. Each shard stores
//! its bounds in a row, which changes in the same step as the keys, and refuses requests for keys
//! outside them.

use super::place::{FORMAT, SPACE, TAG_BOUNDS};
use crate::changes::{Change, RowKey};
use crate::keyspace::cursor::Cursor;
use crate::keyspace::sharded::{is_ordered, is_sharded};
use crate::keyspace::{Rows, row, rows};
use crate::kv::pack::{decode_range, encode_range};
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, Key, KeyRange};

/// The positions that a shard has, once some have come or gone; in order, and apart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Bounds(pub(super) Vec<KeyRange>);

impl Bounds {
    /// Where a shard has them, if some keys have come or gone.
    pub fn at() -> RowKey {
        RowKey { space: SPACE, key: Bytes::from_static(&[TAG_BOUNDS]) }
    }

    pub(super) fn read(rows: &dyn Rows) -> Option<Bounds> {
        rows::read(rows, &Bounds::at(), Bounds::decode)
    }

    pub(super) fn put(&self) -> Change {
        let mut out = Writer::new();
        out.u8(FORMAT);
        out.u32(self.0.len() as u32);
        self.0.iter().for_each(|range| encode_range(range, &mut out));
        Change::Put(Bounds::at(), out.finish())
    }

    pub(super) fn decode(row: Bytes) -> Result<Bounds, DecodeError> {
        let mut reader = Reader::new(row);
        match reader.u8()? {
            FORMAT => {}
            seen => return Err(DecodeError::unknown("format of a shard's bounds", seen)),
        }
        let count = reader.count(2)?;
        let ranges = (0..count).map(|_| decode_range(&mut reader)).collect::<Result<_, _>>()?;
        reader.end()?;
        Ok(Bounds(ranges))
    }

    /// Whether nothing is left.
    pub fn are_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether nothing is missing.
    pub fn are_all(&self) -> bool {
        self.0 == [KeyRange::all()]
    }

    /// Adds what a shard has within `span`, by its row; one without a row has all of that.
    pub fn add(&mut self, row: Option<Bytes>, span: &KeyRange) -> Result<(), DecodeError> {
        let bounds = row.map_or_else(|| Ok(Bounds(vec![KeyRange::all()])), Bounds::decode)?;
        let within = bounds.0.iter().map(|range| range.and(span));
        within.filter(|range| !range.is_empty()).for_each(|range| self.take(range));
        Ok(())
    }

    /// Whether nothing of a range is missing.
    pub fn cover(&self, range: &KeyRange) -> bool {
        self.around(&range.start).is_some_and(|around| around.and(range) == *range)
    }

    /// Whether nothing is there outside a range.
    pub fn lie_within(&self, range: &KeyRange) -> bool {
        self.0.iter().all(|own| own.and(range) == *own)
    }

    /// Whether something of a range is there.
    pub fn meet(&self, range: &KeyRange) -> bool {
        self.0.iter().any(|own| !own.and(range).is_empty())
    }

    /// The range that a key lies in.
    pub fn around(&self, key: &[u8]) -> Option<&KeyRange> {
        self.0.iter().find(|range| range.contains(key))
    }

    /// The range in which the last keys before `end` lie; without an end, the last keys of all.
    pub fn before(&self, end: Option<&Key>) -> Option<&KeyRange> {
        self.0.iter().find(|range| match end {
            Some(end) => range.start < end && range.end.as_ref().is_none_or(|own| end <= own),
            None => range.end.is_none(),
        })
    }

    /// The first key from `key` on that it may have.
    pub fn next(&self, key: &Key) -> Option<Key> {
        let left = KeyRange { start: key.clone(), end: None };
        let mut parts = self.0.iter().map(|range| range.and(&left));
        parts.find(|part| !part.is_empty()).map(|part| part.start)
    }

    pub(super) fn give(&mut self, gone: &KeyRange) {
        let before = KeyRange { start: Bytes::new(), end: Some(gone.start.clone()) };
        let behind = gone.end.clone().map(|start| KeyRange { start, end: None });
        let parts = self.0.iter().flat_map(|range| {
            let behind = behind.as_ref().map(|behind| range.and(behind));
            [Some(range.and(&before)), behind].into_iter().flatten()
        });
        self.0 = parts.filter(|part| !part.is_empty()).collect();
    }

    pub(super) fn take(&mut self, new: KeyRange) {
        self.0.push(new);
        self.0.sort_by(|one, other| one.start.cmp(&other.start));
        let mut joined: Vec<KeyRange> = Vec::new();
        for range in self.0.drain(..) {
            match joined.last_mut() {
                Some(last) if last.end.as_ref().is_none_or(|end| range.start <= *end) => {
                    let ends = last.end.clone().zip(range.end);
                    last.end = ends.map(|(one, other)| one.max(other));
                }
                _ => joined.push(range),
            }
        }
        self.0 = joined;
    }
}

/// Whether a row says which keys its shard has.
pub fn is_bounds(at: &RowKey) -> bool {
    at.space == SPACE && at.key.first() == Some(&TAG_BOUNDS)
}

/// Where a row lies among those of its bucket, if it is a key's of a bucket with shards of its own.
pub fn position(at: &RowKey) -> Option<Key> {
    let bucket = row::bucket_of(at.space).filter(|bucket| is_sharded(*bucket))?;
    let (slot, key) = row::key_of_place(&at.key).ok()?;
    Some(if is_ordered(bucket) { key } else { Cursor(slot).position() })
}
