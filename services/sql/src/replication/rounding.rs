//! Statements that MariaDB has run under `TIME_ROUND_FRACTIONAL`.
//!
//! Even in that mode, it cuts the fraction of a second off in many places where MySQL rounds it: on
//! the way to a date or a number, for a default, and at the end of the year 9999. So no statement is
//! run here that may round one.

use super::definitions::count_to_two;
use super::determinism::refuse;
use crate::schema::expression;
use crate::session::Session;
use replication::Query;
use sql_query::schema::{Column, Table};
use sql_types::{Error, Result, SqlMode, Type};

/// Checks a statement event that changes rows.
pub fn check_change(query: &Query) -> Result<()> {
    refuse(rounds(query).then(|| "TIME_ROUND_FRACTIONAL".into()))
}

/// Checks a definition for a fraction that is not zero. Any number or string may be read as a time.
pub fn check_constants(query: &Query) -> Result<()> {
    let begins_fraction = |text: &[u8]| match text {
        [b'0'..=b'9' | b'.', b'e' | b'E', b'-', b'0'..=b'9', ..] => true,
        [b'.', fraction @ ..] => {
            fraction.iter().take_while(|it| it.is_ascii_digit()).any(|it| *it != b'0')
        }
        _ => false,
    };
    let has_fraction = || (0..query.text.len()).any(|at| begins_fraction(&query.text[at..]));
    if rounds(query) && has_fraction() { Err(refusal("a constant")) } else { Ok(()) }
}

/// Checks the values that an ALTER TABLE converts or computes.
pub async fn check_alter(
    session: &mut Session,
    query: &Query,
    old: &Table,
    new: &Table,
) -> Result<()> {
    let before = |column: &Column| old.columns.iter().find(|it| it.id == column.id);
    let is_retyped = |column: &Column| {
        before(column)
            .is_some_and(|it| (it.ty.kind, it.ty.scale) != (column.ty.kind, column.ty.scale))
    };
    let may_round = |column: &&Column| match (before(column), &column.generated) {
        (None, _) => expression::of_column(column).is_some(),
        (Some(before), Some(_)) => {
            expression::of_column(before) != expression::of_column(column)
                || new.columns.iter().any(is_retyped)
        }
        (Some(before), None) => is_retyped(column) && may_lose_fraction(&before.ty, &column.ty),
    };
    match new.columns.iter().filter(|_| rounds(query)).find(may_round) {
        Some(column) if count_to_two(session, old, "TRUE").await? > 0 => {
            Err(refusal(&format!("the column {}", column.name)))
        }
        _ => Ok(()),
    }
}

fn rounds(query: &Query) -> bool {
    query.is_mariadb && !query.mode.has(SqlMode::TIME_TRUNCATE_FRACTIONAL)
}

fn may_lose_fraction(from: &Type, to: &Type) -> bool {
    if from.is_temporal() { from.scale > 0 } else { to.is_temporal() }
}

fn refusal(what: &str) -> Error {
    Error::unsupported(format!(
        "rounding the fractions of a second in {what} under TIME_ROUND_FRACTIONAL; run the \
         statement here, skip it and COMPARE WITH REPLICATION SOURCE"
    ))
}
