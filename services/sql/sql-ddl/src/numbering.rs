//! Gives the rows of a table the ids of a new AUTO_INCREMENT column.
//!
//! InnoDB numbers rows in the order of its clustered index, and so does this. A table without a
//! key has the order in which its rows reached the server, which may be another on a replica. So
//! the rows of such a table are [repeated](super::replica_safety::repeat) in the binlog.

use super::operation;
use super::operation::Operation;
use sql_engine::syntax::change::Change;
use sql_query::schema::{AutoIncrement, Column, IndexId, Table};
use sql_query::{layout, store_error};
use sql_types::Result;

/// The column that is AUTO_INCREMENT in `new` and not in `old`.
pub fn column<'a>(old: &Table, new: &'a Table) -> Option<&'a Column> {
    let counts = |column: &&Column| column.auto_increment.is_some();
    let known = old.columns.iter().find(counts).map(|column| column.id);
    new.columns.iter().find(counts).filter(|column| Some(column.id) != known)
}

/// InnoDB's clustered index: the primary key, or else the first unique key that could be one.
pub(crate) fn order(table: &Table) -> Option<IndexId> {
    sql_engine::binlog::row_key(table).map(|index| index.id)
}

/// Whether every server has that index. With several unique keys, it depends on their history.
/// MySQL reads a partitioned table one partition after the other.
pub fn has_certain_order(table: &Table) -> bool {
    let Some(first) = order(table).filter(|_| table.partitioning.is_none()) else { return false };
    let mut rest = table.clone();
    rest.indexes.retain(|index| index.id != first);
    table.primary_key().is_some() || order(&rest).is_none()
}

/// Whether the ids follow those of a column that is no longer AUTO_INCREMENT, and stays. Each
/// server then goes on from its own counter.
pub(crate) fn continues(old: &Table, new: &Table) -> bool {
    let former = old.columns.iter().find(|it| it.auto_increment.is_some());
    former.is_some_and(|former| new.columns.iter().any(|it| it.id == former.id))
}

/// Lets the ids begin at the number of the AUTO_INCREMENT option, or after the former column's.
pub(super) async fn begin(
    op: &Operation<'_>,
    old: &Table,
    new: &Table,
    changes: &[Change],
) -> Result<()> {
    let last = match (column(old, new), operation::next_id(changes)) {
        (Some(_), Some(first @ 2..)) => first - 1,
        (Some(_), None) if continues(old, new) => {
            let former = layout::auto_increment_counter(old.id);
            op.session.engine().store.counter(&former).await.map_err(store_error)?
        }
        _ => return Ok(()),
    };
    let counter = layout::auto_increment_counter(new.id);
    op.txn.set_counter(&counter, last).await.map_err(store_error)
}

/// Whether a replica might give other ids.
pub(super) fn may_differ(op: &Operation, old: &Table, new: &Table) -> bool {
    let Some(column) = column(old, new) else { return false };
    let settings = &op.session.variables.settings;
    let is_consecutive = (settings.auto_increment_increment, settings.auto_increment_offset)
        == (1, 1)
        && column.auto_increment == Some(AutoIncrement::Sequential);
    !is_consecutive || !has_certain_order(old) || continues(old, new)
}
