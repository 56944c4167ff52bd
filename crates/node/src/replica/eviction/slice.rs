//! The rows that the hand of a cache passes in one step, without their values.

use base::{Bytes, Stamp};
use state::RowKey;
use state::keyspace::row;
use state::kv::Bucket;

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
    pub(super) bytes: u64,
}

/// The row of a key.
#[derive(Debug)]
pub(super) struct Sample {
    pub place: Bytes,
    pub version: Stamp,
    pub expires_at_ms: Option<u64>,
    pub bytes: u64,
    /// See [`row::pages_made`].
    pub pages: u32,
}

impl Slice {
    pub(super) fn new(bucket: Bucket, number: u64) -> Slice {
        Slice { bucket, number, end: None, keys: Vec::new(), pages: 0, page_bytes: 0, bytes: 0 }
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
            match row::key_in(&place).and(row::version_of(&stored)) {
                Some(version) => {
                    // A copy, so that the key does not keep a block of the tables in memory.
                    let at = RowKey {
                        space: row::space(self.bucket),
                        key: Bytes::copy_from_slice(&place),
                    };
                    let (expires_at_ms, pages) =
                        (row::ends_ms(&at, &stored), row::pages_made(&stored));
                    self.keys.push(Sample { place: at.key, version, expires_at_ms, bytes, pages });
                }
                None => (self.pages, self.page_bytes) = (self.pages + 1, self.page_bytes + bytes),
            }
        }
        self.end = until.map(|place| Bytes::copy_from_slice(place));
        let rows = self.keys.len() as u64 + self.pages;
        rows >= ROWS_MAX || rows >= ROWS_MIN && self.bytes >= SLICE_BYTES
    }
}
