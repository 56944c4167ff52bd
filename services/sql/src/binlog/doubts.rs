//! Makes a MySQL replica stop at a row whose stored generated columns it may compute otherwise,
//! although it has the right time zone and mode.

use crate::schema::expression;
use sql_query::schema::{Column, ColumnDefault, Table};
use sql_query::{describe_expression, expression_calls};
use sql_types::{Context, Kind, Result, Value};
use std::ops::Range;
use std::sync::Arc;

/// The magnitudes that no server writes with an exponent.
const PLAIN: Range<f64> = 1e-4..1e11;
/// MySQL writes a number with an exponent if it would take more characters.
const NUMBER_CHARS_MAX: usize = 22;
/// The calls that make no text of a number.
const NUMERIC: &str = "+,-,*,/,div,%,mod,=,<>,<,<=,>,>=,<=>,between,in,isnull,case,store,cast,\
    as operand,abs,sign,floor,ceil,ceiling,round,truncate,sqrt,greatest,least,pow,power,exp,ln,log,\
    sin,cos,radians,degrees,point,if,ifnull,coalesce,nullif,from_unixtime,sec_to_time";

/// What the generated columns of a table need to know about time zones.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Zones {
    Offsets,
    /// A MySQL replica computes NULL unless its time zone tables are loaded.
    Names,
    /// Each server has its own.
    System,
}

/// Whether the values of a new column need the checks of this module.
pub fn concern(table: &Table, column: &Column) -> bool {
    stores_text_of_real(table, column)
        || column
            .generated
            .as_ref()
            .is_some_and(|it| it.stored && it.expression.contains("convert_tz"))
}

/// Whether a string or a document is filled by an expression that reads a FLOAT or a DOUBLE.
pub fn stores_text_of_real(table: &Table, column: &Column) -> bool {
    let sql = match (&column.generated, &column.default) {
        (Some(generated), _) if generated.stored => &generated.expression,
        (None, Some(ColumnDefault::Expression(sql))) => sql,
        _ => return false,
    };
    (column.ty.is_string() || column.ty.kind == Kind::Json)
        && expression::inputs(table, sql).any(is_real)
}

pub fn zones(table: &Arc<Table>) -> Result<Zones> {
    let mut needed = Zones::Offsets;
    for sql in expressions(table).filter(|it| it.contains("convert_tz")) {
        let calls = expression_calls(sql, table, &Context::default())?;
        // A zone that is computed, as by IFNULL, may be any constant of the expression.
        let mut constants = calls.iter().flat_map(|it| &it.arguments).flat_map(|it| &it.constant);
        let computed = if constants.any(names_system) { Zones::System } else { Zones::Names };
        let conversions = calls.iter().filter(|it| it.name == "convert_tz");
        for zone in conversions.flat_map(|it| it.arguments.iter().skip(1)) {
            needed = needed.max(match zone.constant.as_ref().and_then(Value::as_str) {
                Some(name) if name.starts_with(['+', '-']) => Zones::Offsets,
                Some(name) if name.eq_ignore_ascii_case("SYSTEM") => Zones::System,
                Some(_) => Zones::Names,
                None => computed,
            });
        }
    }
    Ok(needed)
}

/// Whether a column of this row gives the zone SYSTEM to a generated column.
pub fn has_system_zone(table: &Table, row: &[Value]) -> bool {
    let conversions = expressions(table).filter(|it| it.contains("convert_tz"));
    let inputs = conversions.flat_map(|it| expression::columns(it));
    inputs.filter_map(|name| row.get(table.column_named(&name)?)).any(names_system)
}

/// Whether a value is the word SYSTEM, or a document that has this string.
fn names_system(value: &Value) -> bool {
    let text = value.to_text(&Context::default()).to_ascii_uppercase();
    text.trim() == "SYSTEM" || text.contains("\"SYSTEM\"")
}

/// A name for a zone, so that a replica without time zone tables stops at it.
pub fn zone_name(zone: &str) -> Option<String> {
    if !zone.starts_with(['+', '-']) {
        return Some(zone.into());
    }
    let hours: i32 = zone.strip_suffix(":00")?.parse().ok()?;
    Some(if hours == 0 { "UTC".into() } else { format!("Etc/GMT{:+}", -hours) })
}

/// Whether a generated column has made text of a number that MySQL may write with an exponent.
pub fn prints_extreme(table: &Arc<Table>, row: &[Value]) -> Result<bool> {
    if !table.columns.iter().any(is_real) {
        return Ok(false);
    }
    let extremes = table.columns.iter().zip(row).filter(|(_, value)| is_extreme(value));
    let extremes = Vec::from_iter(extremes.map(|(column, _)| &column.name));
    for (column, value) in table.columns.iter().zip(row) {
        let Some(sql) = column.generated.as_ref().map(|it| &it.expression) else { continue };
        let is_long = value.as_str().is_some_and(has_long_fraction);
        if !is_long && !extremes.iter().any(|name| expression::mentions(sql, name)) {
            continue;
        }
        let prints = expression_calls(sql, table, &Context::default())?.iter().any(|call| {
            call.arguments.iter().any(|it| matches!(it.ty.kind, Kind::Float | Kind::Double))
                && (!NUMERIC.split(',').any(|it| it == call.name)
                    || call.arguments.iter().any(|it| it.ty.is_string()))
        });
        let result = describe_expression(sql, table, &Context::default())?.ty.kind;
        if prints || column.ty.is_string() && matches!(result, Kind::Float | Kind::Double) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Whether a generated column may depend on `NO_BACKSLASH_ESCAPES`.
pub fn matches_patterns(table: &Table) -> bool {
    expressions(table).any(|it| it.to_ascii_lowercase().contains("like"))
}

fn expressions(table: &Table) -> impl Iterator<Item = &String> {
    table.columns.iter().filter_map(|it| Some(&it.generated.as_ref()?.expression))
}

fn is_real(column: &Column) -> bool {
    matches!(column.ty.kind, Kind::Float | Kind::Double)
}

fn is_extreme(value: &Value) -> bool {
    matches!(value, Value::Float(_) | Value::Double(_))
        && value.to_f64(&Context::default()).is_ok_and(|it| it != 0.0 && !PLAIN.contains(&it.abs()))
}

fn has_long_fraction(text: &str) -> bool {
    let mut numbers = text.split(|it: char| !it.is_ascii_digit() && it != '.' && it != '-');
    numbers.any(|it| it.len() > NUMBER_CHARS_MAX && it.contains("0.000"))
}
