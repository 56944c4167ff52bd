//! Keeps the rows of a result in their order, in a temporary file once they are many.

use bytes::Bytes;
use sql_types::{Result, Value};

use super::memory::{Memory, row_bytes};
use super::sorter::{Sorted, Sorter};
use crate::settings::Settings;

/// A batch takes further rows until it has this size.
const BATCH_BYTES: usize = 4 << 20;

/// Rows that are read later, within the memory that a statement may use.
pub struct Spool(Sorter);

/// The rows of a [`Spool`].
pub struct Spooled(Sorted);

impl Spool {
    /// An empty one.
    pub fn new(settings: &Settings) -> Spool {
        Spool(Sorter::new(&Memory::new(settings), None))
    }

    /// Adds a row.
    pub fn push(&mut self, row: &[Value]) -> Result<()> {
        // The sort is stable, so equal keys keep the order.
        self.0.push(Bytes::new(), row.to_vec())
    }

    /// Ends the writing.
    pub fn finish(self) -> Result<Spooled> {
        self.0.finish().map(Spooled)
    }
}

impl Spooled {
    /// The next few megabytes of rows, or `None` at the end.
    pub fn next_batch(&mut self) -> Result<Option<Vec<Vec<Value>>>> {
        let (mut rows, mut bytes) = (Vec::new(), 0);
        while bytes < BATCH_BYTES
            && let Some((_, row)) = self.0.next()?
        {
            bytes += row_bytes(&[], &row);
            rows.push(row);
        }
        Ok(Some(rows).filter(|rows| !rows.is_empty()))
    }
}
