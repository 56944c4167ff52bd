//! The rows that the hand of a cache passes in one step, without their values.

use base::{Bytes, Stamp};
use state::RowKey;
use state::keyspace::row::{self, ValueId};
use state::kv::Bucket;
use std::collections::BTreeMap;

/// A slice ends after so many bytes, if it has enough rows to choose victims from.
pub(super) const SLICE_BYTES: u64 = 1 << 20;
const ROWS_MIN: u64 = 64;
/// It ends after so many rows in any case.
const ROWS_MAX: u64 = 2_000;

/// A slice, while it is read and afterwards.
#[derive(Debug)]
pub(crate) struct Slice {
    pub bucket: Bucket,
    pub(super) number: u64,
    /// Where the next one begins, unless this one reaches the end of the bucket.
    pub(super) end: Option<Bytes>,
    pub(super) keys: Vec<Sample>,
    /// The other rows, which hold the pages of large values.
    pub(super) pages: u64,
    pub(super) page_bytes: u64,
    /// The bytes of those pages, by their values.
    pub(super) values: BTreeMap<ValueId, i64>,
    pub(super) bytes: u64,
}

/// The row of a key.
#[derive(Debug)]
pub(super) struct Sample {
    pub place: Bytes,
    pub version: Stamp,
    pub expires_at_ms: Option<u64>,
    pub bytes: u64,
    /// Its value, if that has pages.
    pub value: Option<ValueId>,
}

impl Slice {
    pub(super) fn new(bucket: Bucket, number: u64) -> Slice {
        let (keys, values) = Default::default();
        Slice { bucket, number, end: None, keys, pages: 0, page_bytes: 0, values, bytes: 0 }
    }

    /// Takes the next rows, which are all rows before `until`. Returns whether it has enough.
    pub fn feed(
        &mut self,
        rows: impl Iterator<Item = (Bytes, Bytes)>,
        until: Option<&Bytes>,
    ) -> bool {
        for (place, stored) in rows {
            let bytes = (place.len() + stored.len()) as u64;
            self.bytes += bytes;
            if let Some(id) = row::value_of_page(&place) {
                (self.pages, self.page_bytes) = (self.pages + 1, self.page_bytes + bytes);
                *self.values.entry(id).or_default() += bytes as i64;
            } else if let Some(version) = row::key_in(&place).and(row::version_of(&stored)) {
                // A copy, so that the key does not keep a block of the tables in memory.
                let at =
                    RowKey { space: row::space(self.bucket), key: Bytes::copy_from_slice(&place) };
                let (expires_at_ms, value) =
                    (row::ends_ms(&at, &stored), row::value_id_of_key(&at, &stored));
                self.keys.push(Sample { place: at.key, version, expires_at_ms, bytes, value });
            }
        }
        self.end = until.map(|place| Bytes::copy_from_slice(place));
        let rows = self.keys.len() as u64 + self.pages;
        rows >= ROWS_MAX || rows >= ROWS_MIN && self.bytes >= SLICE_BYTES
    }
}
