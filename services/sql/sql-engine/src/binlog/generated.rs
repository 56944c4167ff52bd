//! Finds the settings under which a row's generated columns get the values that it has.
//!
//! A MySQL replica computes stored generated columns again, whatever values an event has. Those of
//! dates depend on `time_zone` and `sql_mode`, and a row does not remember which it was written
//! with. So settings are tried until some give its values, and the binlog carries these.

use super::expressions;
use crate::schema::expression;
use crate::session::Session;
use crate::session::binlog::{Analysis, Generator, Zones};
use sql_query::schema::{Column, Table};
use sql_query::{Environment, TableWriter};
use sql_store::{Isolation, Transaction};
use sql_types::{Context, Kind, Result, SqlMode, TimeZone, Value};
use std::collections::btree_map::Entry;
use std::sync::Arc;

/// No zone has this name, so a MySQL replica stops at it.
const NO_ZONE: &str = "generated columns would differ";
pub(crate) const UTC: &str = "+00:00";
const NO_ZEROS: u64 = SqlMode::NO_ZERO_DATE.0 | SqlMode::NO_ZERO_IN_DATE.0;
const DATE_MODES: [u64; 3] =
    [NO_ZEROS, SqlMode::ALLOW_INVALID_DATES.0, SqlMode::TIME_TRUNCATE_FRACTIONAL.0];
/// The name of each function or type of dates has one of these.
const DATE_WORDS: [&str; 11] =
    ["date", "time", "year", "quarter", "month", "week", "day", "hour", "minute", "second", "_tz"];
const TABLES_KEPT: usize = 8;
pub(crate) const BATCH_ROWS: usize = 256;

/// The time zone and the mode that a MySQL replica needs for a change, if it needs any.
pub(crate) fn settings_to_log(
    session: &mut Session,
    txn: &Transaction,
    table: &Arc<Table>,
    (before, after): (Option<&[Value]>, Option<&[Value]>),
) -> Result<Option<(String, SqlMode)>> {
    let Some(table) = definition(session, table) else { return Ok(None) };
    let columns = stored_columns(&table);
    let (is_given, row) = (has_given_values(session), after.or(before).unwrap_or_default());
    let stop = after.map(|_| (NO_ZONE.into(), SqlMode(0)));
    if columns.is_empty() {
        return Ok(None);
    }
    let Analysis { zones, has_dates, .. } = *analysis(session, &table)?;
    let uses_system = zones == Zones::System
        || zones == Zones::Names && expressions::has_system_zone(&table, row);
    if after.is_some() && uses_system {
        return Ok(stop);
    }
    // A row that is repeated after ALTER TABLE has not been computed again.
    let may_differ = session.replay.copies_rows
        || before == after
        || expressions::matches_patterns(&table)
            && session.variables.context(0).mode.has(SqlMode::NO_BACKSLASH_ESCAPES);
    if !has_dates && !is_given && !may_differ && zones == Zones::Offsets {
        return Ok(None);
    }
    let excluded = modes_that_damage_indexes(&table, before.into_iter().chain(after).flatten());
    Ok(match find_settings(session, txn, &table, (row, &columns), excluded)? {
        Some((zone, mode)) if zones == Zones::Names => {
            expressions::zone_name(&zone).map(|name| (name, mode)).or(stop)
        }
        Some(settings) => has_dates.then_some(settings),
        None => stop,
    })
}

/// NO_ZERO_DATE changes what a virtual column makes of a zero TIMESTAMP. MySQL would miss the index
/// entry that it has made without that mode, and go on showing a deleted row.
fn modes_that_damage_indexes<'a>(
    table: &Table,
    mut values: impl Iterator<Item = &'a Value>,
) -> SqlMode {
    let mut parts = table.indexes.iter().flat_map(|it| &it.parts);
    let is_at_risk = values.any(|it| matches!(it, Value::Timestamp(time) if time.is_zero()))
        && parts.any(|it| table.columns[table.position(it.column)].is_virtual());
    if is_at_risk { SqlMode::NO_ZERO_DATE } else { SqlMode(0) }
}

/// An import or a restore writes through a definition in which the stored columns are ordinary.
fn has_given_values(session: &Session) -> bool {
    let is_import = session.replay.copies_rows && session.tables.overlay.is_some();
    is_import || session.variables.keeps_generated
}

/// The definition that a replica has of a written table, if it has generated columns.
pub(crate) fn definition(session: &Session, table: &Arc<Table>) -> Option<Arc<Table>> {
    let defined = has_given_values(session).then(|| session.catalog().table(&table.name)).flatten();
    let table = defined.map(|it| &it.table).filter(|it| it.id == table.id).unwrap_or(table);
    table.columns.iter().any(|it| it.generated.is_some()).then(|| Arc::clone(table))
}

/// Analyzes a table's generated columns. The result is kept, because it takes binding each
/// expression of the table.
pub(crate) fn analysis(session: &mut Session, table: &Arc<Table>) -> Result<Arc<Analysis>> {
    let kept = &mut session.binlog.analyses;
    if let Some(found) = kept.iter().find(|it| Arc::ptr_eq(&it.table, table)) {
        return Ok(Arc::clone(found));
    }
    let (mut unlisted, mut inputs) = (Vec::new(), Vec::new());
    for (at, column) in table.columns.iter().enumerate() {
        let Some(generated) = &column.generated else { continue };
        unlisted.extend(expressions::unlisted_call(table, column)?.map(|_| at));
        let given =
            expression::inputs(table, &generated.expression).filter(|it| it.generated.is_none());
        inputs.push((at, given.map(|it| table.position(it.id)).collect()));
    }
    let zones = if has_stored(table) { expressions::zones(table)? } else { Zones::Offsets };
    let (has_dates, table) = (involves_dates(table), Arc::clone(table));
    kept.truncate(TABLES_KEPT - 1);
    kept.insert(0, Arc::new(Analysis { table, unlisted, inputs, has_dates, zones }));
    Ok(Arc::clone(&kept[0]))
}

/// A time zone and a mode under which some generated columns get the values that a row has. The mode
/// has none of the `excluded` flags.
pub(crate) fn find_settings(
    session: &mut Session,
    txn: &Transaction,
    table: &Arc<Table>,
    (row, columns): (&[Value], &[usize]),
    excluded: SqlMode,
) -> Result<Option<(String, SqlMode)>> {
    let mut generator = take_generator(session, table);
    let mut found = None;
    let own = session.variables.context(0);
    let others = std::iter::once_with(|| candidates(&own, involves_dates(table))).flatten();
    for (zone, mode) in [generator.last.clone()].into_iter().chain(others) {
        let mode = SqlMode(mode.0 & !excluded.0);
        let context = &mut Context::new(0, 0);
        (context.zone, context.mode) = (TimeZone::parse(&zone)?, mode);
        let writer = match generator.writers.entry(zone.clone()) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => entry.insert(isolated_writer(session, table, context)?),
        };
        let environment = Environment { session, transaction: txn, context };
        if writer.first_stale(environment, row, columns).is_none() {
            generator.last = (zone, mode);
            found = Some(generator.last.clone());
            break;
        }
    }
    keep_generator(session, generator);
    Ok(found)
}

/// The least valid date that an expression reads or makes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum DatesMet {
    /// All of them exist.
    Valid,
    /// A text or a number is no date in any mode, or the expression fails under some mode, as
    /// `d = '0000-00-00'` does.
    Unreadable,
    /// Only some modes accept one.
    Invalid,
}

/// Computes some generated columns of a row under the most lenient mode and under the strictest.
pub(crate) fn dates_met(
    session: &mut Session,
    txn: &Transaction,
    table: &Arc<Table>,
    (row, columns): (&[Value], &[usize]),
) -> Result<DatesMet> {
    let mut generator = take_generator(session, table);
    let writer = match generator.writers.entry(UTC.into()) {
        Entry::Occupied(entry) => entry.into_mut(),
        Entry::Vacant(entry) => {
            entry.insert(isolated_writer(session, table, &expressions::binding_context())?)
        }
    };
    let mut makes_one = false;
    let [lenient, strict] = [SqlMode::ALLOW_INVALID_DATES, SqlMode(NO_ZEROS)].map(|mode| {
        let context = &mut Context::new(0, 0);
        context.mode = mode;
        let environment = Environment { session, transaction: txn, context };
        makes_one |= writer.makes_irregular_date(environment, row, columns).ok()?;
        // A function names the date that it refuses. A conversion to a column may only say that it cuts.
        let warnings = context.take_warnings();
        let refusals = warnings.iter().filter(|it| it.error.message.starts_with("Incorrect date"));
        Some((refusals.count(), warnings.len()))
    });
    keep_generator(session, generator);
    Ok(match lenient.zip(strict) {
        _ if makes_one => DatesMet::Invalid,
        Some((lenient, strict)) if strict > lenient => DatesMet::Invalid,
        Some((_, (0, _))) => DatesMet::Valid,
        _ => DatesMet::Unreadable,
    })
}

fn take_generator(session: &mut Session, table: &Arc<Table>) -> Generator {
    let known = &mut session.binlog.generators;
    match known.iter().position(|it| Arc::ptr_eq(&it.table, table)) {
        Some(at) => known.remove(at),
        None => {
            let last = (UTC.into(), SqlMode(0));
            Generator { table: Arc::clone(table), writers: Default::default(), last }
        }
    }
}

fn keep_generator(session: &mut Session, generator: Generator) {
    session.binlog.generators.truncate(TABLES_KEPT - 1);
    session.binlog.generators.insert(0, generator);
}

/// The position of a stored generated column of `old` that `new` has too, and a row whose value there
/// is not what the settings of `cx` give. Nobody may write the table.
pub async fn stale_value(
    session: &mut Session,
    cx: &mut Context,
    old: &Table,
    new: &Table,
) -> Result<Option<(usize, Vec<Value>)>> {
    // Any value that a source has stored may be stale, for example after one of its triggers.
    let columns = if session.replay.copies_rows { kept(old, new) } else { may_be_stale(old, new) };
    if columns.is_empty() {
        return Ok(None);
    }
    // A column that becomes nullable may have zeros, of which a copy makes NULLs.
    let mut table = old.clone();
    for column in table.columns.iter_mut().filter(|it| it.generated.is_some()) {
        column.ty.nullable |= new.columns.iter().any(|it| it.id == column.id && it.ty.nullable);
    }
    let (reader, mut after) = (isolated_writer(session, &table, cx)?, None::<bytes::Bytes>);
    loop {
        session.process().check()?;
        let transaction = &session.store().begin(Isolation::ReadCommitted);
        let environment = Environment { session, transaction, context: cx };
        let rows = reader.read_rows(environment, after.as_deref(), BATCH_ROWS, false).await?;
        for row in &rows {
            let environment = Environment { session, transaction, context: cx };
            if let Some(at) = reader.first_stale(environment, &row.values, &columns) {
                return Ok(Some((at, row.values.clone())));
            }
        }
        let Some(last) = rows.last() else { return Ok(None) };
        after = Some(last.key.clone());
    }
}

/// The positions in `old` of the columns that [`stale_value`] looks at for a client's statement.
pub fn may_be_stale(old: &Table, new: &Table) -> Vec<usize> {
    let divides = expression::generated(old).any(|it| it.contains('/'));
    let is_at_risk = depends_on_writer(old) || divides || gains_nulls(old, new);
    if is_at_risk { kept(old, new) } else { Vec::new() }
}

/// The positions in `old` of the stored columns that `new` has too.
fn kept(old: &Table, new: &Table) -> Vec<usize> {
    let mut columns = stored_columns(old);
    columns.retain(|at| new.columns.iter().any(|kept| kept.id == old.columns[*at].id));
    columns
}

/// Whether the stored values of a table may depend on the settings of the session that wrote them.
fn depends_on_writer(table: &Table) -> bool {
    let is_padded = |it: &Column| it.ty.kind == Kind::Char && it.ty.is_text();
    involves_dates(table)
        || expressions::matches_patterns(table)
        || expression::generated(table).any(|it| expression::inputs(table, it).any(is_padded))
}

/// Whether a generated column becomes nullable in a table with stored ones. Those may have values
/// that come from its zeros.
pub fn gains_nulls(old: &Table, new: &Table) -> bool {
    let mut strict = old.columns.iter().filter(|it| it.generated.is_some() && !it.ty.nullable);
    has_stored(old)
        && strict.any(|before| new.columns.iter().any(|it| it.id == before.id && it.ty.nullable))
}

/// Whether a table has stored generated columns.
pub fn has_stored(table: &Table) -> bool {
    table.columns.iter().any(|it| it.generated.as_ref().is_some_and(|it| it.stored))
}

fn stored_columns(table: &Table) -> Vec<usize> {
    let is_stored = |at: &usize| table.columns[*at].generated.as_ref().is_some_and(|it| it.stored);
    (0..table.columns.len()).filter(is_stored).collect()
}

/// Whether a generated column may read or make a date.
pub fn involves_dates(table: &Table) -> bool {
    let mut dates = table.columns.iter().filter(|column| column.ty.is_temporal());
    let expressions = || expression::generated(table);
    expressions().any(has_date_word)
        || dates.any(|date| {
            date.generated.is_some() || expressions().any(|it| expression::mentions(it, &date.name))
        })
}

/// Whether an expression may call a function of dates. A column such as `updated_by` does not count.
pub fn has_date_word(sql: &str) -> bool {
    let has_word = |text: &str| DATE_WORDS.iter().any(|word| text.contains(word));
    let without_names = || {
        let names = expression::columns(sql).into_iter().map(|it| crate::text::quote_name(&it));
        names.fold(sql.to_owned(), |rest, name| rest.replace(&name, ""))
    };
    has_word(sql) && has_word(&without_names())
}

/// A writer that is not bound to other tables.
pub fn isolated_writer(session: &mut Session, table: &Table, cx: &Context) -> Result<TableWriter> {
    let table = Table { foreign_keys: Vec::new(), temporary: true, ..table.clone() };
    TableWriter::new(Arc::new(table), session, cx)
}

/// Offsets come before names, because a MySQL replica knows those only from its time zone tables.
fn candidates(own: &Context, has_dates: bool) -> impl Iterator<Item = (String, SqlMode)> + use<> {
    let own_zone = super::logged_zone(own);
    let offset = |quarters: i32| {
        let sign = if quarters < 0 { '-' } else { '+' };
        format!("{sign}{:02}:{:02}", quarters.abs() / 4, quarters.abs() % 4 * 15)
    };
    let offsets = (-12..=14).map(|hours| 4 * hours).chain((-48..56).filter(|it| it % 4 != 0));
    let names = std::iter::once_with(TimeZone::all_named).flatten().map(|zone| zone.to_string());
    let first = Some(own_zone.clone()).filter(|zone| zone.starts_with(['+', '-']));
    let zones = first.into_iter().chain(offsets.map(offset)).chain([own_zone]).chain(names);
    let own_mode = DATE_MODES.iter().fold(0, |all, mode| all | own.mode.0 & mode);
    let modes = move |zone: String| {
        [0, own_mode].into_iter().chain(DATE_MODES).map(move |it| (zone.clone(), SqlMode(it)))
    };
    zones.flat_map(modes).take(if has_dates { usize::MAX } else { 0 })
}
