//! Binds the values that are assigned to columns.

use resources::memory::Charge;
use sql_types::{Context, Error, Kind, Result, SqlMode, Type};

use super::scope::{Clause, Scope};
use super::{Binder, Bindings, returned_form};
use crate::ir::Expr;
use crate::schema::Table;
use crate::syntax::statement::parse_rows;

/// Parses and binds a chunk of the rows that a long INSERT has kept as text.
pub(crate) fn bulk_rows(
    chunk: &[u8],
    mode: SqlMode,
    table: &Table,
    columns: &[usize],
    cx: &Context,
    bindings: &mut Bindings,
) -> Result<(Vec<Vec<Option<Expr>>>, Charge)> {
    let (rows, charge) = parse_rows(chunk, mode)?;
    let (mut binder, mut bound) = (Binder::new(None, cx, bindings), Vec::new());
    binder.scopes.enter(Scope::new(Clause::Assignment));
    for row in &rows {
        let values = row.iter().zip(columns).map(|(value, &at)| binder.assigned(value, table, at));
        bound.push(values.collect::<Result<_>>()?);
    }
    Ok((bound, charge))
}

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
