//! Gives replicas and changefeeds the same result of a schema change as this cluster has.
//!
//! A statement is [checked](check_statement) before it runs, and so is each [new definition](check_table).
//! Where a replica could compute other rows, [`repeat`] logs them after the statement. The checks for
//! single rows are in `crate::binlog`, and those of this cluster as a replica in `crate::replication`.

pub(crate) mod changefeeds;
mod clauses;
pub(crate) mod defaults;
mod field;
pub mod instants;
mod offsets;
pub(crate) mod portable;
pub mod repeat;
pub(crate) mod replayable;

use super::operation::Operation;
use super::switch::Findings;
use super::{alter, conversion, dates, numbering};
use sql_engine::binlog::{followers, generated};
use sql_engine::catalog::StoredTable;
use sql_engine::syntax::change::Change;
use sql_engine::syntax::definition::Definition;
use sql_query::schema::{Column, Table};
use sql_types::{Error, Result, SqlMode, TimeZone};

pub(crate) fn check_statement(op: &Operation, definition: &Definition) -> Result<()> {
    replayable::check(op, definition)?;
    offsets::check(op, definition)?;
    let Definition::AlterTable(name, changes) = definition else { return Ok(()) };
    clauses::check(op, name, changes)
}

/// Checks a CREATE TABLE, whose `old` has no columns, or an ALTER TABLE.
pub(crate) fn check_table(
    op: &Operation,
    old: &Table,
    new: &Table,
    changes: &[Change],
) -> Result<()> {
    field::check(op, old, new).and_then(|()| portable::check(op, old, new, changes))
}

/// Checks an ALTER TABLE before it touches rows, and notes in `new` what must be logged after it.
pub(crate) async fn prepare(
    op: &mut Operation<'_>,
    old: &Table,
    new: &mut StoredTable,
    changes: &[Change],
) -> Result<()> {
    let table = &*new.table;
    check_table(op, old, table, changes)?;
    portable::check_rows(op, old, table).await?;
    let mut has_instants = !instants::at_risk(&op.cx.zone.to_string(), old, table).is_empty();
    if has_instants && !instants::needs_zone(old, table, changes) {
        (op.cx.zone, has_instants) = (TimeZone::default(), false);
    }
    if may_repeat(op, table) {
        followers::protect(op.session, || {
            if !alter::breaks_cascades(op.session.catalog(), old, table, changes) {
                return Ok(());
            }
            Err(Error::unsupported(
                "renaming and copying the parent of a cascading foreign key at once, after which a \
                 MySQL replica would run no cascades; use RENAME TABLE for the new name",
            ))
        })?;
        let is_retyped = |it: &Column| conversion::retyped_input(old, table, it).is_some();
        let may_lose_dates =
            dates::needs_own_mode(table) && !dates::at_risk(op.cx.mode, old, table).is_empty();
        new.unlogged_defaults = defaults::added(old, table);
        new.repeats_rows = !new.unlogged_defaults.is_empty()
            || numbering::may_differ(op, old, table)
            || conversion::is_uncertain(old, table)
            || table.columns.iter().any(is_retyped)
            || (has_instants || may_lose_dates) && instants::may_convert(old, table, changes)
            || generated::gains_nulls(old, table) && alter::copies(old, table, changes)
            || portable::has_uncertain_default(op, old, table, changes)?;
    }
    Ok(())
}

/// Tells changefeeds what an ALTER TABLE has done to the rows, and returns the mode to log it with.
pub(crate) async fn finish(
    op: &mut Operation<'_>,
    old: &StoredTable,
    new: &mut StoredTable,
    Findings { is_stale, has_warned, has_removed, has_other_values, has_invalid_date }: Findings,
    is_converted: bool,
) -> Result<SqlMode> {
    let is_retyped = |it| conversion::retyped_generated(&old.table, &new.table, it).is_some();
    let may_have_invalid_date = has_invalid_date
        || !is_converted && !dates::at_risk(op.cx.mode, &old.table, &new.table).is_empty();
    let may_differ = is_stale
        || has_other_values && new.table.columns.iter().any(is_retyped)
        || has_warned && may_have_invalid_date;
    new.repeats_rows |= may_differ && may_repeat(op, &new.table);
    if !old.table.temporary {
        let reuses_name = changefeeds::reuses_name(old, new);
        let (old, table) = (&old.table, &new.table);
        let is_refilled = old.name != table.name
            || reuses_name
            || has_removed
            || has_other_values
            || has_warned && has_invalid_date
            || is_stale && is_converted
            || changefeeds::changes_values(old, table, has_warned)
            // Repeated rows bring the keys of a table that had none.
            || (sql_replication::row_key(old).is_some() || !new.repeats_rows)
                && changefeeds::changes_key(op, old, table).await?;
        if is_refilled {
            // The new records would have the default's values, and the logged updates deny that.
            if !new.unlogged_defaults.is_empty()
                && changefeeds::is_published(op, &table.name).await?
            {
                return Err(Error::unsupported(
                    "a new column whose default varies, together with a change that a changefeed \
                     must publish all rows for; use two statements",
                ));
            }
            changefeeds::emptied(op, &old.name)?;
            changefeeds::filled(op, table).await?;
            new.former_columns.clear();
        }
    }
    let (mode, is_lossy) = (op.cx.mode, has_warned && !op.cx.mode.is_strict());
    Ok(if is_lossy { mode } else { dates::logged_mode(mode, &new.table) })
}

/// Whether the statement can log the table's rows. The applier leaves that to its source.
fn may_repeat(op: &Operation, table: &Table) -> bool {
    op.session.variables.logs_changes && !op.session.replay.is_replicated() && !table.temporary
}
