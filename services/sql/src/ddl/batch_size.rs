//! Chooses how many rows one transaction of a copy or an index build handles.

use sql_query::StoredRow;

/// How many bytes of rows one transaction should handle.
const BATCH_BYTES: usize = 4 << 20;

const BATCH_ROWS_MAX: usize = 2_000;

/// The size of the first batch, before the size of the rows is known.
pub const BATCH_ROWS_FIRST: usize = 32;

/// The size of the batch that follows these rows.
pub fn next_batch(rows: &[StoredRow]) -> usize {
    let bytes: usize = rows.iter().flat_map(|row| &row.values).map(|value| value.size()).sum();
    (BATCH_BYTES * rows.len() / bytes.max(1)).clamp(1, BATCH_ROWS_MAX.min(4 * rows.len().max(1)))
}
