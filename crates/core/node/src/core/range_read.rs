//! A slice of a client's range read, as work that any thread can do.

use base::Bytes;
use state::kv::{Progress, Walker};
use storage::engine::{Passed, Pinned};
use storage::tables::{DATA_ID_BYTES, Tables, TablesError};

/// The rows of a slice, and the walk that takes them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeRead {
    /// The rows.
    pub rows: Pinned,
    /// The walk so far.
    pub walker: Walker,
}

impl RangeRead {
    /// Merges, checks and collects the rows. `tables` are as for [`Pinned::read`].
    pub fn run(self, tables: Option<(&dyn Tables, u64)>) -> Result<Walked, TablesError> {
        let RangeRead { rows, mut walker } = self;
        let mut finished = None;
        let (boundary, passed) = rows.read(tables, |key, row| {
            finished = walker.feed_range(&key[DATA_ID_BYTES..], row);
            finished.is_none()
        })?;
        let boundary = boundary.map(|key| Bytes::copy_from_slice(&key[DATA_ID_BYTES..]));
        let progress = finished.unwrap_or_else(|| walker.feed(std::iter::empty(), boundary));
        Ok(Walked { walker, progress, passed })
    }
}

/// A walk after one more slice.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Walked {
    pub(crate) walker: Walker,
    pub(crate) progress: Progress,
    /// The tombstones in the slice.
    pub passed: Passed,
}
