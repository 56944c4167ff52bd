//! What the catalog's tables tell about sizes, cardinalities and histograms.
//!
//! The numbers are those that the planner has. A size is that of keys and values, before
//! compression and replication.

use sql_engine::access;
use sql_engine::catalog::StoredTable;
use sql_engine::listing::{Row, row};
use sql_engine::session::Session;
use sql_query::schema::{Index, Statistics};
use sql_types::{Json, Value};

/// TABLE_ROWS, AVG_ROW_LENGTH, DATA_LENGTH, MAX_DATA_LENGTH, INDEX_LENGTH and DATA_FREE.
pub fn sizes(stored: &StoredTable, known: &Statistics, rows: u64) -> Row {
    let entries = known.entry_bytes.iter();
    let entries = entries.filter(|(id, _)| stored.table.indexes.iter().any(|it| it.id == *id));
    let entry_bytes: u64 = entries.map(|(_, bytes)| bytes).sum();
    let [data, indexes] = [known.row_bytes, entry_bytes].map(|bytes| bytes.saturating_mul(rows));
    row![rows, known.row_bytes, data, 0_u64, indexes, 0_u64]
}

/// The number of distinct values of the first parts of an index.
pub fn cardinality(known: &Statistics, index: &Index, parts: usize) -> i64 {
    let is_key = index.fulltext.is_some() || (index.unique && parts == index.parts.len());
    let counted = known.distinct_prefixes(index.id, parts);
    counted.unwrap_or(if is_key { known.rows } else { 0 }) as i64
}

/// The rows of COLUMN_STATISTICS. They hold values of the table, so they need SELECT.
pub fn histograms(session: &Session, stored: &StoredTable) -> Vec<Row> {
    let name = &stored.table.name;
    let shown = stored.current_histograms().filter(|_| session.access().may(&access::SELECT, name));
    let rows = shown.map(|(position, histogram)| {
        let json = Json::parse(&histogram.json).map_or(Value::Null, Value::from);
        row![&*name.database, &*name.name, &*stored.table.columns[position].name, json]
    });
    rows.collect()
}
