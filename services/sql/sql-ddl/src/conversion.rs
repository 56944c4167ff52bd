//! Which values of existing rows may be affected when ALTER TABLE changes or adds a column.
//!
//! [`sql_types::alter`] converts them as MySQL does.

use super::alter::{has_rows, holds_the_same};
use super::operation::Operation;
use sql_engine::schema::expression::inputs;
use sql_query::schema::{Column, Table};
use sql_types::{Charset, Error, FLOATING, Kind, Result, SqlMode, Type};

/// Whether a MySQL replica may convert the values of a column to others than this server does.
pub(crate) fn is_uncertain(old: &Table, new: &Table) -> bool {
    let differs = |from: &Type, to: &Type| match to.kind {
        Kind::Time => from.is_string() && !matches!(from.kind, Kind::Enum | Kind::Set),
        // MySQL keeps the values, unless something else in the statement makes it copy the table.
        Kind::Float | Kind::Double if from.kind == to.kind && to.scale < FLOATING => {
            (from.length, from.scale) != (to.length, to.scale)
        }
        // A code that gbk leaves unassigned becomes `?` in MySQL, and a private character here.
        _ if is_gbk(from) && to.is_text() && !is_gbk(to) => true,
        // MySQL may keep the spaces with which it has padded the text.
        Kind::Char => from.kind == Kind::Char && from.is_text() && !to.is_text(),
        // MySQL cuts such a text in the middle of a character.
        _ => {
            from.is_text()
                && from.is_blob()
                && to.is_blob()
                && to.collation.charset().max_bytes() > 1
                && to.max_bytes() < from.max_bytes()
        }
    };
    let is_changed =
        |from: &Column| new.columns.iter().any(|to| to.id == from.id && differs(&from.ty, &to.ty));
    old.columns.iter().any(is_changed)
}

fn is_gbk(ty: &Type) -> bool {
    ty.is_text() && ty.collation.charset() == Charset::Gbk
}

/// The column whose new type may give a stored generated column other values here. The other
/// server may keep the old ones, because it needs no copy for that change.
pub(crate) fn retyped_input<'a>(
    old: &Table,
    new: &'a Table,
    column: &Column,
) -> Option<&'a Column> {
    let generated = column.generated.as_ref().filter(|it| it.stored)?;
    let may_be_kept = |input: &&Column| {
        old.columns.iter().find(|it| it.id == input.id).is_some_and(
            |Column { ty: from, .. }| {
                let (to, is_real) = (&input.ty, matches!(from.kind, Kind::Float | Kind::Double));
                from.kind == to.kind
                    && (from.collation != to.collation
                        || is_real && from.scale != to.scale
                        || !to.labels().starts_with(from.labels()))
            },
        )
    };
    inputs(new, &generated.expression).find(may_be_kept).or_else(|| reread_input(old, new, column))
}

/// An input that gives an existing generated column something else, although its values stay: it
/// has the name that another column had, other leading zeros, or a default that `DEFAULT()` reads.
fn reread_input<'a>(old: &Table, new: &'a Table, column: &Column) -> Option<&'a Column> {
    let sql = &column.generated.as_ref().filter(|_| column.id.0 < old.next_column_id)?.expression;
    let mut involved = inputs(new, sql).chain([column]).filter_map(|it| it.generated.as_ref());
    let reads_defaults = involved.any(|it| it.expression.contains("default("));
    let padding = |it: &Column| it.ty.zerofill.then_some(it.ty.length);
    let default = |it: &Column| match &it.default {
        Some(sql_query::schema::ColumnDefault::Value(value)) if reads_defaults => {
            Some(value.clone())
        }
        _ => None,
    };
    inputs(new, sql).find(|now| {
        old.column_named(&now.name).map(|at| &old.columns[at]).is_some_and(|before| {
            before.id != now.id
                || padding(before) != padding(now)
                || default(before) != default(now)
        })
    })
}

/// The generated column with a new type that a stored column is or reads. Whether the other server
/// computes the stored values again depends on its algorithm.
pub(crate) fn retyped_generated<'a>(
    old: &Table,
    new: &'a Table,
    column: &'a Column,
) -> Option<&'a Column> {
    let generated = column.generated.as_ref().filter(|it| it.stored)?;
    let mut involved = [column].into_iter().chain(inputs(new, &generated.expression));
    involved.find(|it| it.generated.is_some() && is_retyped(old, it))
}

/// Whether a generated column gets a new type or reads something else, so that it may have other
/// values.
pub(crate) fn retypes_generated(old: &Table, new: &Table) -> bool {
    let mut parts = new.indexes.iter().flat_map(|it| &it.parts);
    let indexes_virtual = parts.any(|it| new.columns[new.position(it.column)].is_virtual());
    new.columns.iter().any(|it| {
        indexes_virtual && shows_nulls(old, it)
            || it.generated.is_some() && is_retyped(old, it)
            || reread_input(old, new, it).is_some()
    })
}

/// Whether a column is generated, and a new type of its own or of an input may change its values.
pub(crate) fn is_affected(old: &Table, new: &Table, column: &Column) -> bool {
    column.generated.as_ref().is_some_and(|generated| {
        is_retyped(old, column)
            || inputs(new, &generated.expression).any(|it| is_retyped(old, it))
            || reread_input(old, new, column).is_some()
    })
}

/// Whether a generated column may get other values in any way: it or an input is new, or has
/// another type or expression, loses its NULLs or gets ids. MySQL also gives the table's collation
/// to the texts that an expression makes.
pub fn may_change(old: &Table, new: &Table, column: &Column) -> bool {
    let sql = |it: &Column| it.generated.as_ref().map(|it| it.expression.clone());
    let is_redefined = |now: &Column| {
        old.columns.iter().find(|it| it.id == now.id).is_none_or(|before| {
            is_retyped(old, now)
                || sql(before) != sql(now)
                || before.ty.nullable && !now.ty.nullable
                || shows_nulls(old, now)
                || before.auto_increment != now.auto_increment
        })
    };
    sql(column).is_some_and(|sql| inputs(new, &sql).chain([column]).any(is_redefined))
        || old.collation != new.collation
        || reread_input(old, new, column).is_some()
}

fn is_retyped(old: &Table, Column { id, ty, .. }: &Column) -> bool {
    let before = old.columns.iter().find(|it| it.id == *id);
    before.is_some_and(|it| !holds_the_same(&it.ty, ty) || !holds_the_same(ty, &it.ty))
}

/// Whether a virtual column becomes nullable. Until then, it has shown a computed NULL as a zero.
fn shows_nulls(old: &Table, column: &Column) -> bool {
    let was_not_null = |it: &Column| it.id == column.id && !it.ty.nullable;
    column.is_virtual() && column.ty.nullable && old.columns.iter().any(was_not_null)
}

/// Refuses to fill a new column with empty geometries, or with zero dates if the mode forbids them.
pub(super) async fn check_added_zeros(op: &Operation<'_>, old: &Table, new: &Table) -> Result<()> {
    let forbids = op.cx.mode.is_strict() && op.cx.mode.has(SqlMode::NO_ZERO_DATE);
    let gets_zeros = |column: &&Column| {
        let is_date = matches!(column.ty.kind, Kind::Date | Kind::DateTime);
        column.id.0 >= old.next_column_id
            && (is_date && forbids || column.ty.is_spatial())
            && !column.ty.nullable
            && column.default.is_none()
            && column.generated.is_none()
    };
    let Some(column) = new.columns.iter().find(gets_zeros) else {
        return Ok(());
    };
    if !has_rows(op, old).await? {
        return Ok(());
    } else if column.ty.is_spatial() {
        return Err(Error::new(1138, "Invalid use of NULL value"));
    }
    let (kind, zero, name) = (column.ty.name(), column.ty.zero().to_text(op.cx), &column.name);
    Err(Error::new(1292, format!("Incorrect {kind} value: '{zero}' for column '{name}' at row 1")))
}
