//! Finds the virtual columns that a MySQL replica may compute otherwise from a zero or invalid date.
//!
//! What such a column shows depends on its reader's mode, so a value that both servers give under
//! one mode proves nothing. That holds for the calls that are not [known](super::known).

use super::expressions::binding_context;
use super::generated::{self, DatesMet};
use crate::schema::expression;
use crate::session::Session;
use sql_query::schema::Table;
use sql_query::{BoundCall, expression_calls};
use sql_store::Transaction;
use sql_types::{Result, Value};
use std::sync::Arc;

/// Whether the column `at`, whose calls are not all known, is virtual and meets such a date in a row.
pub fn is_unverifiable(
    session: &mut Session,
    txn: &Transaction,
    table: &Arc<Table>,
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
        match generated::dates_met(session, txn, table, (row, &virtuals))? {
            DatesMet::Valid => return Ok(false),
            DatesMet::Unreadable => {}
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
