//! Refuses the calls of FIELD that a table's definition would compute otherwise than MySQL.
//!
//! There, FIELD compares as `=` does, because stored values were computed by that rule. A table that
//! has such a call already remains alterable, and can be restored.

use crate::operation::Operation;
use sql_engine::restore::STAGED;
use sql_query::schema::Table;
use sql_query::{BoundCall, expression_calls};
use sql_types::{Context, Error, Result};
use std::sync::Arc;

/// Checks a CREATE TABLE, whose `old` has no columns, or an ALTER TABLE.
pub fn check(op: &Operation, old: &Table, new: &Table) -> Result<()> {
    if op.session.variables.is_restoring || new.name.name.starts_with(STAGED) {
        return Ok(());
    }
    let (before, after) = (uncertain(old, op.cx), uncertain(new, op.cx));
    // Renaming a column changes the texts, but not their number.
    match after.iter().find(|it| after.len() > before.len() && !before.contains(it)) {
        Some(expression) => Err(Error::unsupported(format!(
            "FIELD of dates, of JSON or of several collations in a table's definition; use CAST, \
             or give the first argument a COLLATE, in {expression}"
        ))),
        None => Ok(()),
    }
}

/// The expressions with such a call. Those of indexes are generated columns too.
fn uncertain<'a>(table: &'a Table, cx: &Context) -> Vec<&'a str> {
    let is_uncertain = |text: &&str| {
        text.contains("field")
            && expression_calls(text, &Arc::new(table.clone()), cx)
                .is_ok_and(|calls| calls.iter().any(BoundCall::is_uncertain_field))
    };
    sql_engine::schema::expression::of_table(table).filter(is_uncertain).collect()
}
