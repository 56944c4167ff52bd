//! What ALTER TABLE does to stored dates that its mode forbids, such as `2020-02-31`.
//!
//! MySQL refuses or clears them if it copies the table, and keeps them otherwise. A MySQL replica
//! may choose another algorithm than this cluster has.

use super::alter::{holds_the_same, mysql_may_copy};
use super::conversion::may_change;
use super::operation::Operation;
use sql_engine::binlog::generated;
use sql_engine::schema::expression;
use sql_engine::syntax::change::Change;
use sql_engine::syntax::definition::Definition;
use sql_engine::syntax::{self, Statement};
use sql_query::schema::{Column, Table};
use sql_types::{Charset, Context, Kind, SqlMode, Value, store};

/// Whether such dates stay as they are, as when MySQL makes the change without looking at them.
pub(crate) fn are_kept(op: &Operation, old: &Table, new: &Table) -> bool {
    let is_strict = op.cx.mode.is_strict();
    let is_in_place = |column: &Column| {
        let Some(before) = old.columns.iter().find(|it| it.id == column.id) else { return true };
        let (from, to) = (&before.ty, &column.ty);
        // MySQL converts some texts in place. If a source had made a copy, its strict statement
        // would have failed at such a date.
        let keeps_text = match is_strict {
            true => op.session.replay.copies_rows,
            false => {
                [from, to].map(|it| it.collation.charset()) == [Charset::Utf8mb3, Charset::Utf8mb4]
            }
        };
        (holds_the_same(from, to) || keeps_text && from.is_text() && to.is_text())
            && (to.nullable || !from.nullable || is_strict)
    };
    new.columns.iter().filter(|it| it.generated.is_none()).all(is_in_place)
        && (is_strict || !adds_computed(old, new))
}

/// Changes the definition through which rows are copied, so that the generated columns of a table
/// with dates are not computed again without need. MySQL does not do that in place either.
pub(crate) fn keep_generated(op: &Operation, old: &Table, target: &mut Table) {
    let table = &*target;
    let changes = |it: &Column| it.generated.is_some() && may_change(old, table, it);
    if !generated::involves_dates(table)
        || adds_computed(old, table)
        || asks_for_copy(op, old, table)
        || generated::gains_nulls(old, table)
        || table.columns.iter().any(changes)
    {
        return;
    }
    let is_needed = |column: &Column| {
        !column.ty.nullable
            || table.partitioning.is_some()
            || table.indexes.iter().flat_map(|it| &it.parts).any(|it| it.column == column.id)
            || table.checks.iter().any(|it| expression::mentions(&it.expression, &column.name))
    };
    let needs_virtuals = table.columns.iter().any(|it| it.is_virtual() && is_needed(it));
    for column in &mut target.columns {
        column.generated.take_if(|it| it.stored);
        if let Some(unused) = column.generated.as_mut().filter(|_| !needs_virtuals) {
            unused.expression = "NULL".into();
        }
    }
}

/// Whether MySQL copies the table for a clause other than those that redefine columns. A rebuild
/// that another node has taken over has only the statement's text.
fn asks_for_copy(op: &Operation, old: &Table, new: &Table) -> bool {
    let mut changes = match syntax::parse(op.text, op.cx.mode) {
        Ok(Statement::Definition(Definition::AlterTable(_, changes))) => changes,
        _ => return true,
    };
    changes.retain(|it| !matches!(it, Change::ReplaceColumn(..)));
    mysql_may_copy(old, new, &changes) || old.primary_key().is_some() && new.primary_key().is_none()
}

/// Whether a new column stores the results of an expression, for which MySQL copies the table.
fn adds_computed(old: &Table, new: &Table) -> bool {
    let mut added = new.columns.iter().filter(|it| it.id.0 >= old.next_column_id);
    added.any(|it| !it.is_virtual() && expression::of_column(it).is_some())
}

/// The positions in `old` of the columns in which a copy under this mode could clear a date.
pub fn at_risk(mode: SqlMode, old: &Table, new: &Table) -> Vec<usize> {
    let forbids = mode.has(SqlMode::NO_ZERO_IN_DATE) || !mode.has(SqlMode::ALLOW_INVALID_DATES);
    let stays = |from: &Column| {
        let is_same =
            |to: &Column| to.id == from.id && to.ty.kind == from.ty.kind && to.generated.is_none();
        matches!(from.ty.kind, Kind::Date | Kind::DateTime) && new.columns.iter().any(is_same)
    };
    let all = 0..old.columns.len();
    all.filter(|at| forbids && !mode.is_strict() && stays(&old.columns[*at])).collect()
}

/// Whether a copy under the mode of `cx` clears a column's date. `cx` must be quiet.
pub(crate) fn is_cleared(value: &Value, Column { ty, name, .. }: &Column, cx: &Context) -> bool {
    !store(value.clone(), ty, name, 1, cx).is_ok_and(|stored| stored == *value)
}

/// Whether a table has expressions, whose results may depend on the modes for dates.
pub(crate) fn needs_own_mode(table: &Table) -> bool {
    table.columns.iter().any(|it| expression::of_column(it).is_some())
        || table.checks.iter().any(|it| generated::has_date_word(&it.expression))
}

/// The mode to log for a statement that has cut or replaced no value. Under it, a MySQL replica
/// keeps all dates even if it copies the table.
pub(crate) fn logged_mode(mode: SqlMode, table: &Table) -> SqlMode {
    if needs_own_mode(table) || !table.columns.iter().any(|it| it.ty.has_date()) {
        return mode;
    }
    let zeros = SqlMode::NO_ZERO_DATE.0 | SqlMode::NO_ZERO_IN_DATE.0 | SqlMode::TRADITIONAL.0;
    SqlMode(mode.0 & !zeros | SqlMode::ALLOW_INVALID_DATES.0)
}
