//! Makes a MySQL replica stop at a row whose generated columns it may compute otherwise, although it
//! has the right time zone and mode.

use super::known;
use crate::schema::{expression, is_hidden};
use crate::session::binlog::Zones;
use sql_query::expression_calls;
use sql_query::schema::{Column, Generated, Table};
use sql_types::{Context, Result, SqlMode, Value};
use std::sync::Arc;

/// Whether the values of a generated column need the checks of this module.
pub fn concern(table: &Arc<Table>, column: &Column) -> Result<bool> {
    let converts = |it: &Generated| it.stored && it.expression.contains("convert_tz");
    Ok(column.generated.as_ref().is_some_and(converts) || unlisted_call(table, column)?.is_some())
}

/// The call of a generated column that is not [known] to have the same result on MySQL.
pub fn unlisted_call(table: &Arc<Table>, column: &Column) -> Result<Option<String>> {
    if column.generated.is_none() || is_hidden(column) {
        return Ok(None);
    }
    known::unlisted(table, column, &binding_context())
}

/// An expression may have a date that only a lenient mode accepts.
pub fn binding_context() -> Context {
    let mut cx = Context::default();
    cx.mode = SqlMode::ALLOW_INVALID_DATES;
    cx
}

/// Which time zones a table's generated columns need.
pub fn zones(table: &Arc<Table>) -> Result<Zones> {
    let mut needed = Zones::Offsets;
    for sql in expression::generated(table).filter(|it| it.contains("convert_tz")) {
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
pub(crate) fn has_system_zone(table: &Table, row: &[Value]) -> bool {
    let conversions = expression::generated(table).filter(|it| it.contains("convert_tz"));
    let inputs = conversions.flat_map(expression::columns);
    inputs.filter_map(|name| row.get(table.column_named(&name)?)).any(names_system)
}

/// Whether a value is the word SYSTEM, or a document that has this string.
fn names_system(value: &Value) -> bool {
    let text = value.to_text(&Context::default()).to_ascii_uppercase();
    text.trim() == "SYSTEM" || text.contains("\"SYSTEM\"")
}

/// A name for a zone, so that a replica without time zone tables stops at it.
pub(crate) fn zone_name(zone: &str) -> Option<String> {
    if !zone.starts_with(['+', '-']) {
        return Some(zone.into());
    }
    let hours: i32 = zone.strip_suffix(":00")?.parse().ok()?;
    Some(if hours == 0 { "UTC".into() } else { format!("Etc/GMT{:+}", -hours) })
}

/// Whether a generated column may depend on `NO_BACKSLASH_ESCAPES`.
pub(crate) fn matches_patterns(table: &Table) -> bool {
    expression::generated(table).any(|it| it.to_ascii_lowercase().contains("like"))
}
