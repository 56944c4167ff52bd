//! DROP PARTITION and TRUNCATE PARTITION.
//!
//! The rows of a partition lie among all others. So the table is [rebuilt](super::rebuild) without
//! them, and one transaction puts the copy in its place. That takes bounded memory, fires no
//! trigger and survives a crash. A row that is written meanwhile goes with its partition, because
//! the statement takes effect at its end, which is also its place in the binlog.

use super::operation::Operation;
use super::replica_safety::changefeeds;
use super::{drop, rebuild};
use crate::table_definition::partitions::clause;
use sql_engine::catalog::StoredTable;
use sql_engine::catalog::stored::{Alteration, RowWork};
use sql_engine::syntax::change::{Change, Requirement};
use sql_engine::syntax::cursor::Name;
use sql_engine::syntax::table::partition::PartitionChange;
use sql_query::partition::Partitioner;
use sql_query::schema::same_name;
use sql_types::Result;

/// The partitions whose rows a statement removes, if it is such a statement. No names stand for all.
pub fn emptied(changes: &[Change]) -> Option<&[String]> {
    let is_copied = changes.iter().any(|it| matches!(it, Change::Requires(Requirement::Copy)));
    match clause(changes)? {
        // With ALGORITHM=COPY, MySQL keeps the rows, and fails unless other partitions take them.
        PartitionChange::Drop(_) if is_copied => None,
        PartitionChange::Drop(names) | PartitionChange::Truncate(names) => Some(names),
        _ => None,
    }
}

/// Removes the rows of partitions, and alters the table. Its metadata lock is held.
pub async fn remove_rows(
    op: &mut Operation<'_>,
    name: &Name,
    old: &StoredTable,
    mut alteration: Alteration,
    partitions: &[String],
) -> Result<()> {
    if partitions.is_empty() || Partitioner::selecting(&old.table, partitions)?.selects_all() {
        changefeeds::emptied(op, &old.table.name)?;
        return drop::truncate(op, name).await;
    }
    if let Some(known) = &mut alteration.new.statistics {
        for (name, rows) in &mut known.partitions {
            if partitions.iter().any(|it| same_name(it, name)) {
                known.rows = known.rows.saturating_sub(std::mem::take(rows));
            }
        }
    }
    alteration.emptied_partitions = partitions.to_vec();
    rebuild::start(op, old, alteration, RowWork::Copy, false).await.map(|_| ())
}
