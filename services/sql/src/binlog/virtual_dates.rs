//! Finds the virtual columns that another server may compute otherwise from a zero or invalid date.
//!
//! What such a column shows depends on its reader's mode, so a value that both servers give under
//! one mode proves nothing. With MariaDB that holds for every function of dates, and with MySQL for
//! the calls that are not [known](super::known).

use super::doubts::binding_context;
use super::generated::{self, DatesMet};
use crate::schema::expression;
use crate::session::Session;
use sql_query::schema::{Column, Table};
use sql_query::{BoundCall, expression_calls};
use sql_store::Transaction;
use sql_types::{Error, Result, Value};
use std::sync::Arc;

/// Fails if an event of MariaDB gives such a date to a virtual column.
pub fn check_mariadb_row(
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
    found.map_or(Ok(()), |_| Err(unreadable(column)))
}

/// Whether the column `at`, whose calls are not all known, is virtual and meets such a date in a row.
/// `computed` is the definition by which the row's value is computed.
pub fn is_unverifiable(
    session: &mut Session,
    txn: &Transaction,
    [table, computed]: [&Arc<Table>; 2],
    row: &[Value],
    at: usize,
) -> Result<bool> {
    let column = &table.columns[at];
    let is_at_risk = column.is_virtual() && generated::analysis(session, table)?.has_dates;
    let Some(sql) = expression::of_column(column).filter(|_| is_at_risk) else { return Ok(false) };
    let inputs =
        Vec::from_iter(expression::inputs_when_read(table, sql).map(|it| table.position(it.id)));
    let virtuals = inputs.iter().copied().filter(|at| table.columns[*at].is_virtual());
    let virtuals = Vec::from_iter(virtuals.chain([at]));
    let irregular =
        Vec::from_iter(inputs.iter().copied().filter(|at| row[*at].is_irregular_date()));
    if irregular.is_empty() {
        match generated::dates_met(session, txn, computed, (row, &virtuals))? {
            DatesMet::Valid => return Ok(false),
            DatesMet::Unreadable if !session.replication.applies_mariadb => {}
            _ => return Ok(true),
        }
    }
    let mut calls = Vec::new();
    for sql in virtuals.iter().filter_map(|at| expression::of_column(&table.columns[*at])) {
        calls.extend(expression_calls(sql, table, &binding_context())?);
    }
    let is_zero = |at: &usize| row[*at] == table.columns[*at].ty.zero();
    Ok(match irregular[..] {
        [] => calls.iter().any(mixes_types),
        _ => !(irregular.iter().all(is_zero) && keeps_zeros(&calls)),
    })
}

/// Whether a call chooses between a date and a varying text or number.
fn mixes_types(call: &BoundCall) -> bool {
    chooses_dates(call)
        && call.arguments.iter().any(|it| !it.ty.has_date() && it.constant.is_none())
}

fn chooses_dates(call: &BoundCall) -> bool {
    matches!(&*call.name, "case" | "least" | "greatest" | "nullif")
        && call.arguments.iter().any(|it| it.ty.has_date())
}

/// Both servers treat the zero date alike in a single call on dates. It may have constants too,
/// unless it can return one. STR_TO_DATE makes a new date of its argument's text.
fn keeps_zeros(calls: &[BoundCall]) -> bool {
    let [call] = calls else { return calls.is_empty() };
    let allows_constants = call.name == "nullif" || !chooses_dates(call);
    call.name != "str_to_date"
        && call
            .arguments
            .iter()
            .all(|it| it.ty.has_date() || allows_constants && it.constant.is_some())
}

/// The error with which a replica stops at such a column.
pub fn unreadable(column: &Column) -> Error {
    Error::unsupported(format!(
        "the virtual column {} over a zero or invalid date, which the source may compute \
         otherwise; make it a stored column, or keep such dates out of its inputs and constants",
        column.name
    ))
}
