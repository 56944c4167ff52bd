//! Refuses an ALTER TABLE in which MariaDB may fill existing rows with other values than MySQL.

use super::definitions::count_to_two;
use crate::session::Session;
use crate::text::quote_name;
use sql_query::schema::{Column, ColumnDefault, Table};
use sql_types::{Error, Result, Value};

pub async fn check(session: &mut Session, old: &Table, new: &Table) -> Result<()> {
    for column in &new.columns {
        let (condition, what) = match old.columns.iter().find(|it| it.id == column.id) {
            // Unless MariaDB copies the table, a NULL becomes the former default and not zero.
            Some(before) if before.ty.nullable && !column.ty.nullable && has_default(before) => {
                (format!("{} IS NULL", quote_name(&before.name)), "its former default for NULL")
            }
            None if is_negative_zero(column) => ("TRUE".into(), "0 for -0"),
            _ => continue,
        };
        if count_to_two(session, old, &condition).await? > 0 {
            return Err(Error::unsupported(format!(
                "filling the column {}, in which MariaDB may store {what}; give the rows the \
                 source's values here, run the statement here and skip it",
                column.name
            )));
        }
    }
    Ok(())
}

/// Whether a column has a default other than NULL and its type's zero.
fn has_default(column: &Column) -> bool {
    match &column.default {
        Some(ColumnDefault::Value(value)) => *value != Value::Null && *value != column.ty.zero(),
        other => other.is_some(),
    }
}

fn is_negative_zero(column: &Column) -> bool {
    match column.default {
        Some(ColumnDefault::Value(Value::Double(it))) => it == 0.0 && it.is_sign_negative(),
        Some(ColumnDefault::Value(Value::Float(it))) => it == 0.0 && it.is_sign_negative(),
        _ => false,
    }
}
