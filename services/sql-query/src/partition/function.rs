//! The expression of RANGE, LIST and HASH, and the constants that define partitions.

use std::sync::Arc;

use sql_types::{Context, Error, Kind, Result, SqlMode, Value, convert};

use crate::bind::row::row_expression;
use crate::expr::{Expr, Op, Slot};
use crate::schema::Table;
use crate::syntax::statement::parse_expression;
use crate::syntax::tree::{self as ast, Literal};

const ARITHMETIC: &[&str] =
    &["+", "-", "*", "div", "%", "mod", "neg", "abs", "ceil", "ceiling", "floor"];
const OF_DATES: &[&str] = &[
    "datediff",
    "day",
    "dayofmonth",
    "dayofweek",
    "dayofyear",
    "month",
    "quarter",
    "to_days",
    "to_seconds",
    "weekday",
    "year",
    "yearweek",
];
const OF_TIMES: &[&str] = &["hour", "microsecond", "minute", "second", "time_to_sec"];

/// Computes a constant in the definition of one of `table`'s partitions.
pub fn constant(sql: &str, table: &Arc<Table>, cx: &Context) -> Result<Value> {
    let expr = row_expression(sql, table, cx)?;
    if let Some(&at) = crate::expr::slots_of([&expr]).first() {
        return Err(Error::unknown_column(&table.columns[at].name, "partition function"));
    }
    Ok(match compute(&expr, &|_| &Value::Null, cx)? {
        Value::Bits(bytes) => Value::Binary(bytes),
        value if expr.ty.is_temporal() && !value.is_null() => value.to_text(cx).into(),
        value => value,
    })
}

/// Fails if MySQL does not allow a function in a constant that defines a partition.
pub fn check_bound(sql: &[u8], mode: SqlMode) -> Result<()> {
    let is_allowed = |name: &str| {
        let lists = [ARITHMETIC, OF_DATES, OF_TIMES, &["extract", "unix_timestamp"]];
        lists.iter().any(|names| names.contains(&name))
    };
    let has_other = has_part(&parse_expression(sql, mode)?, |part| match part {
        ast::Expr::Call(call) => !is_allowed(&call.name),
        ast::Expr::Literal(Literal::Boolean(_)) => true,
        ast::Expr::Cast(_) | ast::Expr::Interval(..) => true,
        _ => false,
    });
    if has_other { Err(not_allowed()) } else { Ok(()) }
}

/// Fails if a new partition function has a DATEDIFF of a constant, which MySQL does not allow.
pub fn check_function(sql: &[u8], mode: SqlMode) -> Result<()> {
    let is_constant = |it: &ast::Expr| {
        matches!(it, ast::Expr::Literal(_) | ast::Expr::Introduced(_) | ast::Expr::Temporal(_))
    };
    let has_constant = has_part(&parse_expression(sql, mode)?, |part| match part {
        ast::Expr::Call(call) => call.name == "datediff" && call.args.iter().any(is_constant),
        _ => false,
    });
    if has_constant { Err(not_of_columns()) } else { Ok(()) }
}

/// Searches an expression and the arguments of its calls.
fn has_part(expr: &ast::Expr, is_it: impl Fn(&ast::Expr) -> bool) -> bool {
    let mut pending = vec![expr];
    while let Some(part) = pending.pop() {
        if is_it(part) {
            return true;
        } else if let ast::Expr::Call(call) = part {
            pending.extend(&call.args);
        }
    }
    false
}

pub(super) fn bind(sql: &str, table: &Arc<Table>, cx: &Context) -> Result<Expr> {
    let expr = row_expression(sql, table, cx)?;
    check(&expr, table)?;
    match expr.as_slot() {
        _ if !expr.reads(|_| true) => Err(not_of_columns()),
        _ if expr.ty.is_integer() || expr.ty.kind == Kind::Year => Ok(expr),
        Some(at) => Err(wrong_column_type(&table.columns[at].name)),
        None => Err(Error::new(1491, "The PARTITION function returns the wrong type")),
    }
}

pub(super) fn compute<'v>(
    expr: &Expr,
    column: &dyn Fn(Slot) -> &'v Value,
    cx: &Context,
) -> Result<Value> {
    let argument = |at: usize| compute(&expr.args[at], column, cx);
    match &expr.op {
        Op::Slot(slot) => Ok(column(*slot).clone()),
        Op::Constant(value) => Ok(value.clone()),
        Op::Call(_, function) if function.deterministic => {
            function.call(&(0..expr.args.len()).map(argument).collect::<Result<Vec<_>>>()?, cx)
        }
        Op::Call(..) => Err(not_of_columns()),
        Op::Convert => convert(argument(0)?, &expr.ty, cx),
        Op::Retype => argument(0),
        _ => Err(not_allowed()),
    }
}

pub(super) fn wrong_column_type(name: &str) -> Error {
    Error::new(
        1659,
        format!("Field '{name}' is of a not allowed type for this type of partitioning"),
    )
}

/// Allows the functions that MySQL does, on the kinds of columns for which no setting matters.
fn check(expr: &Expr, table: &Table) -> Result<()> {
    expr.args.iter().try_for_each(|arg| check(arg, table))?;
    let name = match &expr.op {
        Op::Slot(_) | Op::Constant(_) | Op::Convert => return Ok(()),
        Op::Call(_, function) if !function.deterministic => return Err(not_of_columns()),
        Op::Call(name, _) => name.as_str(),
        _ => return Err(not_allowed()),
    };
    let kinds: &[Kind] = match name {
        _ if ARITHMETIC.contains(&name) => {
            let has_zone = expr.args.iter().any(|arg| arg.ty.kind == Kind::Timestamp);
            return if has_zone { Err(not_of_columns()) } else { Ok(()) };
        }
        _ if OF_DATES.contains(&name) => &[Kind::Date, Kind::DateTime],
        _ if OF_TIMES.contains(&name) => &[Kind::Time, Kind::DateTime],
        "extract" if crate::bind::dependent_call(name, &expr.args).is_some() => &[],
        "extract" => &[Kind::Date, Kind::DateTime, Kind::Time],
        "unix_timestamp" => &[Kind::Timestamp],
        _ => return Err(not_allowed()),
    };
    let is_other = |at: Slot| !kinds.contains(&table.columns[at].ty.kind);
    if expr.reads(is_other) || !expr.reads(|_| true) { Err(not_of_columns()) } else { Ok(()) }
}

fn not_allowed() -> Error {
    Error::new(1564, "This partition function is not allowed")
}

fn not_of_columns() -> Error {
    let message = "Constant, random or timezone-dependent expressions in (sub)partitioning \
                   function are not allowed";
    Error::new(1486, message)
}
