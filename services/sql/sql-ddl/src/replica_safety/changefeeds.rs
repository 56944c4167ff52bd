//! Tells changefeeds what a statement does to rows without writing them one by one.
//!
//! Rows that come under a new name or get other values are recorded in the statement's own
//! transaction, as insertions that replicas skip. If they are too many, the changefeed takes a snapshot.

use crate::copy::Batches;
use crate::operation::Operation;
use sql_engine::binlog;
use sql_engine::catalog::StoredTable;
use sql_engine::schema::{expression, is_hidden};
use sql_query::schema::{Column, Table, TableName, same_name};
use sql_replication::source::{Notice, Recorder};
use sql_types::{Kind, Result, Type, Value};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The most bytes of values that a statement records for one table.
const TABLE_BYTES_MAX: usize = 32 << 20;

/// Records that no rows are left under a name.
pub fn emptied(op: &Operation, name: &TableName) -> Result<()> {
    notify(op, &Notice::Emptied(name.clone()))
}

/// Records all rows of a locked table as new ones.
pub async fn filled(op: &mut Operation<'_>, table: &Arc<Table>) -> Result<()> {
    if !op.session.variables.logs_changes {
        return Ok(());
    }
    let is_published = is_published(op, &table.name).await?;
    let (start, mut bytes) = (op.txn.savepoint(), 0);
    let mut batches = Batches::new(op, table, "recording rows for changefeeds")?;
    while let Some((_, rows)) = batches.next(op).await? {
        bytes += rows.iter().flat_map(|row| &row.values).map(Value::size).sum::<usize>();
        if !is_published || bytes > TABLE_BYTES_MAX {
            op.txn.rollback_to(start);
            return notify(op, &Notice::Unrecorded(table.name.clone()));
        }
        for row in &rows {
            binlog::for_changefeeds(op.session, &op.txn, table, (None, Some(&row.values)))?;
        }
    }
    Ok(())
}

/// Whether a changefeed has a table.
pub async fn is_published(op: &Operation<'_>, name: &TableName) -> Result<bool> {
    let feeds = op.session.engine().replication.changefeeds.list().await?;
    Ok(feeds.iter().any(|feed| feed.includes(name)))
}

/// Whether a column may have other values under its name than were published. `has_warned` says
/// that the statement has cut or replaced a value.
pub fn changes_values(old: &Table, new: &Table, has_warned: bool) -> bool {
    let expression = |it: &Column| it.generated.as_ref().map(|it| it.expression.clone());
    new.columns.iter().any(|to| {
        old.columns.iter().find(|from| same_name(&from.name, &to.name)).is_some_and(|from| {
            from.id != to.id
                || from.auto_increment.is_none() && to.auto_increment.is_some()
                || to.generated.is_some() && expression(from) != expression(to)
                || from.ty != to.ty && (has_warned || !keeps_values(&from.ty, &to.ty))
                || from.ty != to.ty && rewrites_key(new, &from.ty, to)
                || pads_otherwise(new, &from.ty, to)
        })
    })
}

/// Updates the names of the former columns, and returns whether a column has taken one of them. A
/// sink still has the former column's values under that name.
pub fn reuses_name(old: &StoredTable, new: &mut StoredTable) -> bool {
    let names = |table: &Table| {
        let shown = table.columns.iter().filter(|it| !is_hidden(it));
        BTreeSet::from_iter(shown.map(|it| it.name.to_lowercase()))
    };
    let current = names(&new.table);
    new.former_columns = &(&old.former_columns | &names(&old.table)) - &current;
    // The rows of a new default that varies are all logged as updates.
    new.unlogged_defaults.is_empty() && !old.former_columns.is_disjoint(&current)
}

/// Whether a generated column reads a number that gets other leading zeros, which needs no copy.
fn pads_otherwise(table: &Table, from: &Type, to: &Column) -> bool {
    let width = |ty: &Type| ty.zerofill.then_some(ty.length);
    width(from) != width(&to.ty)
        && expression::generated(table).any(|it| expression::mentions(it, &to.name))
}

/// Whether equal values in a column's new type give records other keys.
fn rewrites_key(table: &Table, from: &Type, to: &Column) -> bool {
    let has_other_text = match to.ty.kind {
        Kind::Decimal | Kind::Timestamp => from.scale != to.ty.scale,
        Kind::Set => !to.ty.labels().starts_with(from.labels()),
        _ => false,
    };
    let mut key = sql_replication::row_key(table).into_iter().flat_map(|key| &key.parts);
    has_other_text && key.any(|part| part.column == to.id)
}

/// Whether records get other keys, in the table's changefeeds or else in a future one.
pub async fn changes_key(op: &Operation<'_>, old: &Table, new: &Table) -> Result<bool> {
    let names = |table: &Table, takes_unique_key: bool| {
        let key =
            if takes_unique_key { sql_replication::row_key(table) } else { table.primary_key() };
        let parts = key.into_iter().flat_map(|key| &key.parts);
        Vec::from_iter(parts.map(|part| table.columns[table.position(part.column)].name.clone()))
    };
    let differs = |takes_unique_key| names(old, takes_unique_key) != names(new, takes_unique_key);
    if differs(true) == differs(false) {
        return Ok(differs(true));
    }
    let mut feeds = op.session.engine().replication.changefeeds.list().await?;
    feeds.retain(|feed| feed.includes(&old.name));
    Ok(feeds.is_empty() && differs(true) || feeds.iter().any(|it| differs(it.takes_unique_keys)))
}

/// Whether each value is kept or else causes a warning.
fn keeps_values(from: &Type, to: &Type) -> bool {
    match (from.kind, to.kind) {
        (_, Kind::Enum | Kind::Set) => {
            let labels = |ty: &Type| ty.labels.as_deref().cloned().unwrap_or_default();
            from.kind == to.kind && labels(from).iter().all(|it| labels(to).contains(it))
        }
        // It removes the spaces at the end of a text, and pads a binary string.
        (_, Kind::Char) => {
            from.kind == Kind::Char
                && from.is_text() == to.is_text()
                && (to.is_text() || from.length == to.length)
        }
        // Records have another form for one bit, and another unit for more than three digits.
        (Kind::Bit, Kind::Bit) => from.length == to.length,
        (Kind::DateTime, Kind::DateTime) => {
            from.scale <= to.scale && (from.scale > 3) == (to.scale > 3)
        }
        _ if from.is_string() && to.is_string() => from.is_text() == to.is_text(),
        _ => from.is_integer() && to.is_integer() || from.kind == to.kind && from.scale <= to.scale,
    }
}

fn notify(op: &Operation, notice: &Notice) -> Result<()> {
    if op.session.variables.logs_changes { Recorder::notice(&op.txn, notice) } else { Ok(()) }
}
