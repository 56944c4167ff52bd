//! Finds the invalid dates with which the source may have had other results.
//!
//! A server clears them if it [copies the table](crate::ddl::dates), which no event shows.

use super::definitions::count_to_two;
use crate::binlog::doubts;
use crate::binlog::generated::{BATCH_ROWS, depends_on_zeros, isolated_writer};
use crate::ddl::dates;
use crate::schema::expression;
use crate::session::Session;
use crate::text::quote_name;
use replication::{Query, Setting};
use sql_query::Environment;
use sql_query::schema::{Column, Table};
use sql_store::{Isolation, Transaction};
use sql_types::{Error, Result, Value};
use std::sync::Arc;

/// Fails if a statement is not strict, and a row has a date that its mode forbids.
pub async fn check(session: &mut Session, query: &Query, old: &Table, new: &Table) -> Result<()> {
    let columns = dates::at_risk(query.mode, old, new);
    if columns.is_empty()
        || query.settings.contains(&Setting::Cluster)
        || session.replication.replays_saved()
    {
        return Ok(());
    }
    let context = &mut session.new_context().quiet();
    let (reader, mut after) = (isolated_writer(session, old, context)?, None::<bytes::Bytes>);
    loop {
        session.process.check()?;
        let transaction = &session.store.begin(Isolation::ReadCommitted);
        let environment = Environment { session, transaction, context };
        let rows = reader.read_rows(environment, after.as_deref(), BATCH_ROWS, false).await?;
        for &at in &columns {
            let column @ Column { name, .. } = &old.columns[at];
            for value in rows.iter().map(|row| &row.values[at]) {
                if dates::is_cleared(value, column, context) {
                    return Err(Error::unsupported(format!(
                        "altering a table with {} in the column {name}, which the source clears if \
                         it copies the table; run the statement here, skip it and COMPARE WITH \
                         REPLICATION SOURCE",
                        value.to_sql(context)
                    )));
                }
            }
        }
        let Some(last) = rows.last() else { return Ok(()) };
        after = Some(last.key.clone());
    }
}

/// An input of a computed column that may have a day which does not exist, or one of the year 0.
/// MariaDB's functions treat these otherwise than MySQL's.
pub async fn doubtful_input<'a>(
    session: &mut Session,
    (old, new): (&Table, &'a Table),
    column: &Column,
) -> Result<Option<&'a Column>> {
    let Some(sql) = expression::of_column(column) else { return Ok(None) };
    for input in Vec::from_iter(expression::inputs(new, sql).filter(|it| it.ty.has_date())) {
        let is_plain = expression::of_column(input).is_none();
        if input.id.0 >= old.next_column_id && is_plain && input.absent_value.is_null() {
            continue;
        }
        let is_same = |it: &&Column| it.id == input.id && it.ty == input.ty;
        let Some(before) = old.columns.iter().find(is_same) else { return Ok(Some(input)) };
        let d = quote_name(&before.name);
        let condition =
            format!("YEAR({d}) * MONTH({d}) * DAY({d}) = 0 OR DAY({d}) > DAY(LAST_DAY({d}))");
        if count_to_two(session, old, &condition).await? > 0 {
            return Ok(Some(input));
        }
    }
    Ok(None)
}

/// Fails if an event of MariaDB gives such a date to a virtual column. What the column then shows
/// depends on the reader's mode, so no value in the event proves that both sides agree.
pub fn check_row(
    session: &Session,
    table: &Table,
    before: Option<&[Value]>,
    after: Option<&[Value]>,
) -> Result<()> {
    let Some(row) = after.filter(|_| session.replication.applies_mariadb) else { return Ok(()) };
    let is_new =
        |at: usize| row[at].is_irregular_date() && before.is_none_or(|it| it[at] != row[at]);
    if !(0..row.len()).any(is_new) {
        return Ok(());
    }
    table.columns.iter().try_for_each(|column| check_inputs(table, column, is_new))
}

/// Fails if a column is virtual, and the date at the position of one of its inputs is irregular.
pub fn check_inputs(
    table: &Table,
    column: &Column,
    is_irregular: impl Fn(usize) -> bool,
) -> Result<()> {
    let Some(sql) = expression::of_column(column).filter(|_| column.is_virtual()) else {
        return Ok(());
    };
    let found =
        expression::inputs_when_read(table, sql).find(|it| is_irregular(table.position(it.id)));
    found.map_or(Ok(()), |input| Err(unreadable(column, &input.name)))
}

/// Checks a row of the source whose value in the uncertain column `at` some mode gives here too. If
/// the column is virtual, that must be so for readers with other modes as well. `computed` is the
/// definition by which the row's value is computed.
pub fn check_other_modes(
    session: &mut Session,
    txn: &Transaction,
    [table, computed]: [&Arc<Table>; 2],
    row: &[Value],
    at: usize,
) -> Result<()> {
    let column = &table.columns[at];
    if let Some(input) = doubts::unverifiable_date(table, column, row)? {
        return Err(unreadable(column, &input.name));
    }
    if session.replication.applies_mariadb
        && column.is_virtual()
        && depends_on_zeros(session, txn, computed, (row, &[at]))?
    {
        return Err(unreadable(column, "a text or a number"));
    }
    Ok(())
}

fn unreadable(column: &Column, input: &str) -> Error {
    Error::unsupported(format!(
        "the virtual column {} over a zero or invalid date in {input}, which the source may \
         compute otherwise; make it a stored column, or use NULL for such dates",
        column.name
    ))
}
