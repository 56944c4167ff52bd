//! Gives the rows of a table the ids of a new AUTO_INCREMENT column.
//!
//! InnoDB numbers rows in the order of its clustered index, and so does this. A table without a
//! key has the order in which its rows reached the server, which may be another on a replica. So
//! such a statement is followed in the binlog by an update of each row to itself. A MySQL replica
//! then has the same row under each id. An Underpin replica checks that it has, or stops.

use super::batch_size::{BATCH_ROWS_FIRST, next_batch};
use super::operation;
use super::operation::Operation;
use crate::binlog;
use crate::catalog::{StoredTable, metadata_lock};
use crate::schema::indexes;
use crate::syntax::change::Change;
use bytes::Bytes;
use sql_query::schema::{AutoIncrement, Column, Index, IndexId, IndexPart, Table};
use sql_query::{StoredRow, TableWriter, layout, store_error};
use sql_store::{Isolation, Mode, Wait};
use sql_types::{Error, Level, Result};
use std::sync::Arc;
use std::time::Duration;

/// The end of a statement in the binlog after which its table's rows are repeated.
pub const ROWS_FOLLOW: &[u8] = b"\n/* the numbered rows follow */";
/// How often a batch is tried, and the pause between the attempts.
const ATTEMPTS: u32 = 60;
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The column that is AUTO_INCREMENT in `new` and not in `old`.
pub fn column<'a>(old: &Table, new: &'a Table) -> Option<&'a Column> {
    let counts = |column: &&Column| column.auto_increment.is_some();
    let known = old.columns.iter().find(counts).map(|column| column.id);
    new.columns.iter().find(counts).filter(|column| Some(column.id) != known)
}

/// InnoDB's clustered index: the primary key, or else the first unique key that could be one.
pub fn order(table: &Table) -> Option<IndexId> {
    let is_whole = |part: &IndexPart| {
        let column = indexes::column_of(table, part);
        part.prefix.is_none() && !column.ty.nullable && !column.is_virtual()
    };
    let could_be_primary = |index: &&Index| index.unique && index.parts.iter().all(is_whole);
    table.primary_key().or_else(|| table.indexes.iter().find(could_be_primary)).map(|it| it.id)
}

/// Lets the ids begin at the number of the AUTO_INCREMENT option.
pub(super) async fn begin(
    op: &Operation<'_>,
    old: &Table,
    new: &Table,
    changes: &[Change],
) -> Result<()> {
    let (Some(_), Some(first @ 2..)) = (column(old, new), operation::next_id(changes)) else {
        return Ok(());
    };
    let counter = layout::auto_increment_counter(new.id);
    op.txn.set_counter(&counter, first - 1).await.map_err(store_error)
}

/// Whether a replica might give other ids. The applier leaves it to its source to repeat the rows.
pub(super) fn repeats_rows(op: &Operation, old: &StoredTable, new: &Table) -> bool {
    let Some(column) = column(&old.table, new) else { return false };
    let variables = &op.session.variables;
    let is_consecutive = variables.settings.auto_increment_increment == 1
        && column.auto_increment == Some(AutoIncrement::Sequential);
    let is_certain = is_consecutive && order(&old.table).is_some();
    !is_certain && variables.logs_changes && op.session.replication.origin.is_none()
}

/// Logs an update of each row to itself. The statement has succeeded, so a failure is a warning.
pub(super) async fn repeat_rows(op: &mut Operation<'_>, table: &Table) {
    op.session.overlay = None;
    let (mut after, mut size, mut attempt) = (None, BATCH_ROWS_FIRST, 1);
    loop {
        match repeat_batch(op, table, after.as_ref(), size).await {
            Ok(rows) => {
                let Some(last) = rows.last() else { return };
                (after, size, attempt) = (Some(last.key.clone()), next_batch(&rows), 1);
            }
            Err(_) if attempt < ATTEMPTS && op.session.process.check().is_ok() => {
                (size, attempt) = (1, attempt + 1);
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            Err(error) => {
                let message = format!(
                    "The ids of table '{}' are not all in the binlog, so compare the table with \
                     its replicas: {}",
                    table.name.name, error.message
                );
                tracing::warn!("{message}");
                return op.cx.record(Level::Warning, Error::new(1592, message));
            }
        }
    }
}

/// The rows are locked, so their updates lie in the right order among those of other sessions.
async fn repeat_batch(
    op: &mut Operation<'_>,
    table: &Table,
    after: Option<&Bytes>,
    size: usize,
) -> Result<Vec<StoredRow>> {
    op.session.process.check()?;
    let txn = op.session.store.begin(Isolation::ReadCommitted);
    let wait = Wait::For(op.session.variables.metadata_lock_wait());
    txn.lock_name(&metadata_lock(&table.name), Mode::Shared, wait).await.map_err(store_error)?;
    op.session.catch_up(txn.catalog_version()).await?;
    let current = op.session.catalog.table(&table.name).filter(|it| it.table.id == table.id);
    let current = current.ok_or_else(|| Error::new(1412, "its definition has changed again"))?;
    let table = Arc::clone(&current.table);
    let reader = TableWriter::new(Arc::clone(&table), op.session, op.cx)?;
    let rows = reader.read_rows(op.environment(&txn), after.map(|it| &it[..]), size, true).await?;
    for StoredRow { values, .. } in &rows {
        binlog::row_changed(op.session, &txn, &table, (Some(values), Some(values)))?;
    }
    txn.commit().await.map(|_| rows).map_err(store_error)
}
