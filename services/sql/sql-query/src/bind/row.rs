//! Binds the expressions of a table's definition: defaults, generated columns and checks.
//!
//! Their slots are the positions of the table's columns, so they are evaluated on a row itself.

use std::sync::Arc;

use resources::memory::Charge;
use sql_types::{Context, Kind, Result, SqlMode, Type};

use super::binder::Binder;
use super::bindings::Bindings;
use super::call_log::BoundCall;
use super::convertible::check_literals;
use super::forms::FormCheck;
use super::origin::Text;
use super::scope::{Clause, Scope};
use super::source::table_fields;
use crate::indexed::{may_differ, neutral, outside_utc};
use crate::ir::{Expr, JsonKey, JsonNumber, Op, slots_of};
use crate::schema::Table;
use crate::syntax::statement::{parse_expression, parse_rows};

/// What [`describe_expression`] found.
#[derive(Clone, Debug)]
pub struct ExpressionInfo {
    /// The type of the result.
    pub ty: Type,
    /// The positions of the columns that it reads, in ascending order.
    pub columns: Vec<usize>,
    /// Whether the result depends on nothing but those columns.
    pub deterministic: bool,
}

/// Checks an expression for use in the definition of `table`. Subqueries, variables and aggregates
/// are refused.
pub fn describe_expression(sql: &str, table: &Table, cx: &Context) -> Result<ExpressionInfo> {
    let expr = row_expression(sql, &Arc::new(table.clone()), cx)?;
    let (ty, deterministic) = (expr.ty.clone(), !expr.waits && !expr.is_nondeterministic());
    Ok(ExpressionInfo { ty, columns: slots_of([&expr]), deterministic })
}

/// Fails if a new expression has a literal that the character set of its operation cannot hold.
/// Its other faults are left to [`describe_expression`].
pub fn check_new_expression(sql: &str, table: &Table, cx: &Context) -> Result<()> {
    if sql.is_ascii() {
        return Ok(());
    }
    let table = Arc::new(table.clone());
    match bind(sql, &table, cx, Text::NewDefinition, &mut Bindings::default()) {
        Ok(expr) => check_literals(&expr, None),
        Err(error) if row_expression(sql, &table, cx).is_ok() => Err(error),
        Err(_) => Ok(()),
    }
}

/// Returns whether an expression of a table's definition may depend on the session's time zone.
pub fn may_use_zone(sql: &str, table: &Table) -> bool {
    // A TIME that is read as a date gets the session's current day.
    let has_time = |it: &Expr| it.ty.kind == Kind::Time;
    let cx = outside_utc();
    let expr = row_expression(sql, &Arc::new(table.clone()), &cx);
    expr.map_or(true, |it| may_differ(&it, &cx) || it.has_part(has_time))
}

pub(crate) fn row_expression(sql: &str, table: &Arc<Table>, cx: &Context) -> Result<Expr> {
    bind(sql, table, cx, Text::Definition, &mut Bindings::default())
}

/// Returns the calls in an expression of a table's definition.
pub fn expression_calls(sql: &str, table: &Arc<Table>, cx: &Context) -> Result<Vec<BoundCall>> {
    let mut bindings = Bindings::default();
    bindings.effects.log = Some(Vec::new());
    bind(sql, table, cx, Text::Definition, &mut bindings)?;
    Ok(bindings.effects.log.unwrap_or_default())
}

/// Names a part of such an expression that [`expression_calls`] does not describe, if it has one.
pub fn unusual_form(sql: &str, table: &Arc<Table>, cx: &Context) -> Result<Option<&'static str>> {
    let (syntax, neutral) = (parse_expression(sql.as_bytes(), SqlMode::default())?, neutral(cx));
    let bindings = &mut Bindings::default();
    let mut binder = row_binder(table, &neutral, bindings);
    let type_of = |part| Some(binder.expression(part).ok()?.ty.clone());
    Ok(FormCheck(type_of).check_form(&syntax).err())
}

fn bind(
    sql: &str,
    table: &Arc<Table>,
    cx: &Context,
    text: Text,
    bindings: &mut Bindings,
) -> Result<Expr> {
    let (syntax, neutral) = (parse_expression(sql.as_bytes(), SqlMode::default())?, neutral(cx));
    let mut binder = row_binder(table, &neutral, bindings);
    binder.origin.text = text;
    binder.expression(&syntax)
}

fn row_binder<'a>(table: &Arc<Table>, cx: &'a Context, bindings: &'a mut Bindings) -> Binder<'a> {
    bindings.slots.allocate(table.columns.len());
    let mut binder = Binder::new(None, cx, bindings);
    let fields = table_fields(table, &table.name.name, 0);
    binder.scopes.enter(Scope { fields, ..Scope::new(Clause::Assignment) });
    binder
}

/// Returns the generated columns by position, in the order in which they are computed.
pub(crate) fn generated_columns(
    table: &Arc<Table>,
    cx: &Context,
    only_virtual: bool,
) -> Result<Vec<(usize, Expr)>> {
    let mut computed = Vec::new();
    for (at, column) in table.columns.iter().enumerate() {
        if let Some(generated) = column.generated.as_ref().filter(|g| !(only_virtual && g.stored)) {
            let value = row_expression(&generated.expression, table, cx)?;
            let store = Op::Store(column.name.clone());
            computed.push((at, Expr::new(store, vec![value], column.ty.clone())));
        }
    }
    Ok(computed)
}

/// Returns the generated columns that hold texts and numbers from JSON. `virtuals` have been bound
/// already.
pub(super) fn json_columns(
    table: &Arc<Table>,
    virtuals: &[(usize, Expr)],
    cx: &Context,
) -> (Vec<JsonKey>, Vec<JsonNumber>) {
    if !table.columns.iter().any(|column| column.ty.kind == Kind::Json) {
        return Default::default();
    }
    let mut all = virtuals.to_vec();
    for (at, column) in table.columns.iter().enumerate() {
        if let Some(generated) = column.generated.as_ref().filter(|it| it.stored)
            && (column.ty.is_text() || column.ty.is_numeric())
            && let Ok(value) = row_expression(&generated.expression, table, cx)
        {
            let store = Op::Store(column.name.clone());
            all.push((at, Expr::new(store, vec![value], column.ty.clone())));
        }
    }
    let keys = all.iter().filter_map(|(at, it)| JsonKey::of(*at, it));
    (keys.collect(), all.iter().filter_map(|(at, it)| JsonNumber::of(*at, it)).collect())
}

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
