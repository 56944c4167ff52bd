//! Completes the rows of a source that logs only some columns, or only the changes to a document.

use sql_engine::session::Session;
use sql_query::schema::{Column, ColumnDefault};
use sql_query::{Environment, TableWriter};
use sql_replication::RowChange;
use sql_replication::replica::Changes;
use sql_store::Transaction;
use sql_types::{Context, Error, Result, Value};
use std::borrow::Cow;
use std::sync::Arc;

/// Whether the old rows of an event have all stored columns.
pub fn has_whole_rows(changes: &Changes) -> bool {
    changes.gaps.before.iter().all(|at| changes.table.columns[*at].is_virtual())
}

/// The change with this number, with all its values. Those that its old row has stay as they are,
/// so that they are compared with the stored ones.
pub async fn fill<'a>(
    (session, transaction, context): (&mut Session, &Transaction, &mut Context),
    writer: &TableWriter,
    changes: &'a Changes,
    number: usize,
) -> Result<Cow<'a, RowChange>> {
    let (gaps, columns) = (&changes.gaps, &changes.table.columns);
    if gaps.before.is_empty() && gaps.after.is_empty() && gaps.edits.is_empty() {
        return Ok(Cow::Borrowed(&changes.rows[number]));
    }
    let RowChange { mut before, mut after } = changes.rows[number].clone();
    if let Some(before) = &mut before {
        let mut stored = None;
        if !has_whole_rows(changes) {
            let environment = Environment { session, transaction, context };
            stored = Some(writer.row_by_key(environment, before, &gaps.before).await?);
        }
        for &at in &gaps.before {
            before[at] =
                stored.as_ref().map_or_else(|| columns[at].ty.zero(), |row| row[at].clone());
        }
    }
    if let Some(after) = &mut after {
        for &at in &gaps.after {
            after[at] =
                before.as_ref().map_or_else(|| default(&columns[at]), |row| Ok(row[at].clone()))?;
        }
        for (&(_, at), edits) in gaps.edits.range((number, 0)..(number + 1, 0)) {
            let Some(Value::Json(mut document)) = before.as_ref().map(|row| row[at].clone()) else {
                let message =
                    format!("column '{}' has no JSON document to change", columns[at].name);
                return Err(Error::new(3648, message));
            };
            edits.iter().try_for_each(|edit| edit.apply(Arc::make_mut(&mut document)))?;
            after[at] = Value::Json(document);
        }
    }
    Ok(Cow::Owned(RowChange { before, after }))
}

/// The value of a column that a new row lacks.
fn default(column: &Column) -> Result<Value> {
    let is_computed = column.auto_increment.is_some() || column.generated.is_some();
    match &column.default {
        Some(ColumnDefault::Value(value)) => Ok(value.clone()),
        None if !is_computed || column.is_virtual() => {
            Ok(if column.ty.nullable { Value::Null } else { column.ty.zero() })
        }
        _ => Err(Error::unsupported(format!(
            "a new row without the computed column '{}'; set binlog_row_image=FULL on the source",
            column.name
        ))),
    }
}
