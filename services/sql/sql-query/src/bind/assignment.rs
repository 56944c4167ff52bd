//! Binds the values that are assigned to columns.

use sql_types::{Error, Kind, Type};

use crate::ir::{Expr, Op};
use crate::schema::Table;

/// A DATE column that is copied into a wide number gets a time. A computed date does not.
pub(crate) fn copied_form(value: Expr, column: &Type) -> Expr {
    let is_date = value.as_slot().is_some() && value.ty.kind == Kind::Date;
    let with_time = Type::datetime(0).with_nullable(value.ty.nullable);
    if is_date && column.takes_date_with_time() { value.converted(&with_time) } else { value }
}

/// Unlike a bit literal, a BIT value is stored as a number, except into TEXT and BLOB.
pub(crate) fn stored_form(value: Expr, column: &Type) -> Expr {
    let value = returned_form(value);
    let number = Type::unsigned_bigint().with_nullable(value.ty.nullable);
    if value.ty.kind == Kind::Bit && !column.is_blob() { value.converted(&number) } else { value }
}

pub(crate) fn generated_column(table: &Table, at: usize) -> Error {
    let (column, table) = (&table.columns[at].name, &table.name.name);
    let message = format!(
        "The value specified for generated column '{column}' in table '{table}' is not allowed."
    );
    Error::new(3105, message)
}

pub(crate) fn wrong_value_count(row: usize) -> Error {
    Error::new(1136, format!("Column count doesn't match value count at row {row}"))
}

/// An ENUM or a SET that a stored function returns is assigned as its text, even to a number.
pub(crate) fn returned_form(value: Expr) -> Expr {
    if !matches!((&value.op, value.ty.kind), (Op::Stored(_), Kind::Enum | Kind::Set)) {
        return value;
    }
    let text = Type::varchar(value.ty.characters() as u32, value.ty.collation);
    let text = Type { coercibility: value.ty.coercibility, ..text.with_nullable(true) };
    value.converted(&text)
}
