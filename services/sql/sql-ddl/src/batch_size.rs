//! Chooses how many rows one transaction of a copy or an index build handles.

use sql_query::StoredRow;
use sql_query::schema::Table;

/// How many bytes of rows one transaction should handle.
const BATCH_BYTES: usize = 4 << 20;

/// The same if each word of a row becomes a key.
const SEARCHED_BATCH_BYTES: usize = 128 << 10;

const BATCH_ROWS_MAX: usize = 2_000;

/// The same for rows that are written, which fill some large steps. A writer of one of these rows may
/// wait for their batch.
const WRITTEN_ROWS_MAX: usize = 16_384;

/// The size of the first batch, before the size of the rows is known.
pub const BATCH_ROWS_FIRST: usize = 32;

/// The size of the batch that follows these rows.
pub fn next_batch(rows: &[StoredRow]) -> usize {
    fitting(BATCH_BYTES, rows).min(BATCH_ROWS_MAX)
}

/// The same for rows that are written to the indexes of `table`.
pub(crate) fn next_written_batch(table: &Table, rows: &[StoredRow]) -> usize {
    let is_searched = table.indexes.iter().any(|index| index.fulltext.is_some());
    fitting(if is_searched { SEARCHED_BATCH_BYTES } else { BATCH_BYTES }, rows)
}

fn fitting(batch_bytes: usize, rows: &[StoredRow]) -> usize {
    let bytes: usize = rows.iter().flat_map(|row| &row.values).map(|value| value.size()).sum();
    (batch_bytes * rows.len() / bytes.max(1)).clamp(1, WRITTEN_ROWS_MAX.min(8 * rows.len().max(1)))
}
