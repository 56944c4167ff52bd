//! The values that existing rows get when ALTER TABLE changes or adds a column.
//!
//! Most are stored as an INSERT would store them. But MySQL converts some types by another way when
//! it copies a table: the integer 2 becomes the ENUM label `'2'`, and not the second label.

use super::operation::Operation;
use sql_query::schema::{Column, IndexId, Table};
use sql_query::{StoredRow, layout, store_error};
use sql_store::{Direction, View};
use sql_types::{Context, Error, Json, Kind, Result, SqlMode, Type, Value};

/// Gives the values of rows of `old` the form from which they are stored into `new`.
pub fn prepare(
    mut rows: Vec<StoredRow>,
    old: &Table,
    new: &Table,
    cx: &mut Context,
) -> Result<Vec<StoredRow>> {
    cx.strict = cx.mode.is_strict();
    for (at, from) in old.columns.iter().enumerate() {
        let is_changed = |to: &&Column| to.id == from.id && to.ty.kind != from.ty.kind;
        let Some(to) = new.columns.iter().find(is_changed) else { continue };
        for value in rows.iter_mut().map(|row| &mut row.values[at]).filter(|it| !it.is_null()) {
            *value = source(std::mem::take(value), &from.ty, &to.ty, cx)?;
        }
    }
    Ok(rows)
}

/// Refuses to fill a new column with zero dates if the mode forbids them.
pub async fn check_added_dates(op: &Operation<'_>, old: &Table, new: &Table) -> Result<()> {
    let gets_zeros = |column: &&Column| {
        column.id.0 >= old.next_column_id
            && matches!(column.ty.kind, Kind::Date | Kind::DateTime)
            && !column.ty.nullable
            && column.default.is_none()
            && column.generated.is_none()
    };
    let forbids = op.cx.mode.is_strict() && op.cx.mode.has(SqlMode::NO_ZERO_DATE);
    let Some(column) = new.columns.iter().find(gets_zeros).filter(|_| forbids) else {
        return Ok(());
    };
    let rows = layout::index_range(old.id, IndexId::PRIMARY);
    let mut rows = op.txn.scan(rows, Direction::Forward, View::Newest).expecting(1);
    if rows.next().await.map_err(store_error)?.is_none() {
        return Ok(());
    }
    let (kind, zero, name) = (column.ty.name(), column.ty.zero().to_text(op.cx), &column.name);
    Err(Error::new(1292, format!("Incorrect {kind} value: '{zero}' for column '{name}' at row 1")))
}

fn source(value: Value, from: &Type, to: &Type, cx: &Context) -> Result<Value> {
    let is_number = from.is_numeric() || from.kind == Kind::Year;
    Ok(match &value {
        _ if is_number && (to.is_string() || to.kind == Kind::Json) => value.displayed(from, cx),
        Value::Bits(_) if !to.is_blob() => value.to_u64(cx)?.into(),
        Value::Text(_) if to.kind == Kind::Bit => value.to_decimal(cx)?.truncate(0).into(),
        Value::Json(_) if to.is_string() => value.displayed(from, cx),
        // As text, 2.5 is rounded to 3 and not to the even 2.
        Value::Json(json) if to.is_integer() && matches!(**json, Json::Double(_)) => {
            value.displayed(from, cx)
        }
        _ => value,
    })
}
