//! Keeps an ALTER TABLE from moving the TIMESTAMPs of a MySQL replica.
//!
//! When MySQL copies a table, it converts each TIMESTAMP to local time and back. That moves the
//! values of an hour that the clocks repeat. So a statement that does not depend on its time zone
//! runs in UTC, and is logged that way. Any other is followed by [its rows](super::repeat).

use crate::alter::{copies, is_kept, mysql_may_copy};
use sql_engine::syntax::change::Change;
use sql_engine::syntax::column::DefaultSpec;
use sql_query::schema::{Column, ColumnDefault, Index, Table};
use sql_query::{has_offset, may_use_zone};
use sql_types::Kind;

/// The stored TIMESTAMP columns that stay such, before and after a change. There are none unless
/// the value of `time_zone` names a zone whose clocks may have been set back.
pub fn at_risk<'a>(zone: &str, old: &'a Table, new: &'a Table) -> Vec<(&'a Column, &'a Column)> {
    if zone.starts_with(['+', '-']) || matches!(zone, "SYSTEM" | "UTC" | "Etc/UTC" | "GMT") {
        return Vec::new();
    }
    let is_stored = |it: &&Column| is_timestamp(it) && !it.is_virtual();
    let pair = |from: &'a Column| {
        Some((from, new.columns.iter().filter(is_stored).find(|it| it.id == from.id)?))
    };
    old.columns.iter().filter(is_stored).filter_map(pair).collect()
}

/// Whether MySQL may convert the rows.
pub(crate) fn may_convert(old: &Table, new: &Table, changes: &[Change]) -> bool {
    mysql_may_copy(old, new, changes) || copies(old, new, changes)
}

/// Whether the new definition, the rows or an error may depend on the statement's time zone. Text can
/// have an offset, so that holds for any conversion to a date or a time.
pub fn needs_zone(old: &Table, new: &Table, changes: &[Change]) -> bool {
    let before = |column: &Column| old.columns.iter().find(|it| it.id == column.id);
    let is_computed = |column: &Column| match (&column.generated, before(column)) {
        (Some(generated), _) => column.ty.is_temporal() || may_use_zone(&generated.expression, new),
        (None, Some(before)) => {
            before.ty.kind != column.ty.kind && (before.ty.is_temporal() || column.ty.is_temporal())
        }
        (None, None) => match column.default {
            Some(ColumnDefault::Now) => !is_timestamp(column),
            Some(ColumnDefault::Expression(_)) => true,
            _ => false,
        },
    };
    let has_local_time = |change: &Change| match change.new_default() {
        Some((name, DefaultSpec::Literal(value, _))) if !value.is_null() => {
            new.column_named(name).is_none_or(|at| is_timestamp(&new.columns[at]))
                || has_offset(value)
        }
        _ => matches!(change, Change::Partitions(_)),
    };
    // The error of a duplicate shows the key.
    let may_show_time = |key: &Index| {
        let mut columns = key.parts.iter().map(|it| &new.columns[new.position(it.column)]);
        let is_changed = |column: &Column| before(column).is_none_or(|it| it.ty != column.ty);
        key.unique
            && columns.clone().any(is_timestamp)
            && (!is_kept(old, key) || columns.any(is_changed))
    };
    new.columns.iter().any(is_computed)
        || new.checks.iter().any(|it| may_use_zone(&it.expression, new))
        || changes.iter().any(has_local_time)
        || new.indexes.iter().any(may_show_time)
}

fn is_timestamp(column: &Column) -> bool {
    column.ty.kind == Kind::Timestamp
}
