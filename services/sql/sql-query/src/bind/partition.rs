//! Binds and checks the PARTITION BY clause of a table, and the constants that define partitions.

use std::sync::Arc;

use sql_types::{Context, Error, Kind, Result, SqlMode, Value};

use super::row::{generated_columns, row_expression};
use crate::indexed::{differing_columns, outside_utc};
use crate::ir::partition::{Partitioner, compute, not_allowed, not_of_columns};
use crate::ir::{Expr, Op, Slot, slots_of};
use crate::schema::partitioning::Source;
use crate::schema::{Column, Table};
use crate::syntax::statement::parse_expression;
use crate::syntax::tree as ast;
use crate::syntax::tree::Literal;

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

impl Partitioner {
    /// Returns `None` for a table without partitions, and MySQL's error for a wrong definition.
    pub fn new(table: &Arc<Table>) -> Result<Option<Partitioner>> {
        let Some(definition) = &table.partitioning else { return Ok(None) };
        let (function, columns) = match &definition.source {
            Source::Expression(sql) => {
                let function = bind(sql, table, &Context::new(0, 0))?;
                let columns = slots_of([&function]);
                (Some(function), columns)
            }
            Source::Columns(names) => (None, columns(table, names, definition.is_hashed())?),
        };
        check_zone(table, &columns)?;
        Partitioner::of(table, definition, function, columns).map(Some)
    }

    /// Returns a partitioner for only the named partitions of a table.
    pub fn selecting(table: &Arc<Table>, names: &[impl AsRef<str>]) -> Result<Partitioner> {
        match (&table.partitioning, Partitioner::new(table)?) {
            (Some(definition), Some(all)) => all.select(definition, names),
            _ => Err(Error::new(1747, "PARTITION () clause on non partitioned table")),
        }
    }
}

/// Computes a constant in the definition of one of `table`'s partitions.
pub fn constant(sql: &str, table: &Arc<Table>, cx: &Context) -> Result<Value> {
    let expr = row_expression(sql, table, cx)?;
    if let Some(&at) = slots_of([&expr]).first() {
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

fn bind(sql: &str, table: &Arc<Table>, cx: &Context) -> Result<Expr> {
    let expr = row_expression(sql, table, cx)?;
    check(&expr, table)?;
    match expr.as_slot() {
        _ if !expr.reads(|_| true) => Err(not_of_columns()),
        _ if expr.ty.is_integer() || expr.ty.kind == Kind::Year => Ok(expr),
        Some(at) => Err(wrong_column_type(&table.columns[at].name)),
        None => Err(Error::new(1491, "The PARTITION function returns the wrong type")),
    }
}

fn wrong_column_type(name: &str) -> Error {
    let message = format!("Field '{name}' is of a not allowed type for this type of partitioning");
    Error::new(1659, message)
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
    let is_week = |unit: &Expr| {
        unit.as_constant().and_then(Value::as_str).is_some_and(|it| it.eq_ignore_ascii_case("week"))
    };
    let kinds: &[Kind] = match name {
        _ if ARITHMETIC.contains(&name) => {
            let has_zone = expr.args.iter().any(|arg| arg.ty.kind == Kind::Timestamp);
            return if has_zone { Err(not_of_columns()) } else { Ok(()) };
        }
        _ if OF_DATES.contains(&name) => &[Kind::Date, Kind::DateTime],
        _ if OF_TIMES.contains(&name) => &[Kind::Time, Kind::DateTime],
        // In MySQL, the number of a week depends on `default_week_format`.
        "extract" if is_week(&expr.args[0]) => &[],
        "extract" => &[Kind::Date, Kind::DateTime, Kind::Time],
        "unix_timestamp" => &[Kind::Timestamp],
        _ => return Err(not_allowed()),
    };
    let is_other = |at: Slot| !kinds.contains(&table.columns[at].ty.kind);
    if expr.reads(is_other) || !expr.reads(|_| true) { Err(not_of_columns()) } else { Ok(()) }
}

/// Refuses a virtual column that would put a row into another partition for each time zone.
fn check_zone(table: &Arc<Table>, columns: &[usize]) -> Result<()> {
    if !columns.iter().any(|&at| table.columns[at].is_virtual()) {
        return Ok(());
    }
    let abroad = outside_utc();
    let differing = differing_columns(&generated_columns(table, &abroad, true)?, &abroad);
    let Some(&at) = columns.iter().find(|&at| differing.contains(at)) else { return Ok(()) };
    Err(Error::unsupported(format!(
        "partitioning by the virtual column {}, which may depend on the time zone; make it STORED",
        table.columns[at].name
    )))
}

/// Returns the positions of the columns of COLUMNS or KEY.
fn columns(table: &Table, names: &[String], is_key: bool) -> Result<Vec<usize>> {
    let missing =
        || Error::new(1488, "Field in list of fields for partition function not found in table");
    let positions = names.iter().map(|name| table.column_named(name).ok_or_else(missing));
    let mut positions = positions.collect::<Result<Vec<usize>>>()?;
    if names.is_empty() {
        let is_whole = |it: &crate::schema::IndexPart| {
            it.prefix.is_none() && !table.columns[table.position(it.column)].ty.nullable
        };
        let unique = || table.indexes.iter().find(|it| it.unique && it.parts.iter().all(is_whole));
        let key = table.primary_key().or_else(unique).ok_or_else(missing)?;
        positions.extend(key.parts.iter().map(|part| table.position(part.column)));
    }
    if is_key {
        // MySQL hashes the columns in the table's order, however they are listed.
        positions.sort_unstable();
    }
    for Column { name, ty, .. } in positions.iter().map(|&at| &table.columns[at]) {
        let is_ordered = matches!(
            ty.kind,
            Kind::Char | Kind::VarChar | Kind::Date | Kind::DateTime | Kind::Time
        );
        if ty.is_blob() || ty.kind == Kind::Json {
            return Err(Error::new(1502, "A BLOB field is not allowed in partition function"));
        } else if !(is_key || is_ordered || ty.is_integer()) {
            return Err(wrong_column_type(name));
        }
    }
    Ok(positions)
}
