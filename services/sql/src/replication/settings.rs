//! Refuses a replicated statement whose meaning depended on a setting that the applier lacks.
//!
//! A setting stops the replica only at the statements that it could have affected.

use super::determinism::{is_word, refuse};
use super::{collations, mariadb};
use crate::binlog::{comments, generated, known};
use crate::schema::expression;
use crate::syntax::cursor::is_string;
use replication::{Query, Setting};
use sql_query::BoundCall;
use sql_query::schema::{Column, ColumnDefault, Table};
use sql_query::syntax::{TokenWithSpan, string_bytes};
use sql_types::{Collation, Context, Error, Kind, Result, Type, Value};
use std::sync::Arc;

/// Checks that the text of any statement is read here as it was on the source.
pub fn check_text(query: &Query) -> Result<()> {
    let (text, number) = (&query.text, query.client_collation);
    if !text.is_ascii() && Collation::from_id(number).is_none() && !is_utf8(number) {
        return Err(Error::unsupported(format!(
            "statements in the character set of the collation number {number}; connect to the \
             source with utf8mb4"
        )));
    } else if query.settings.contains(&Setting::Oracle) {
        return Err(Error::unsupported("statements that were run with sql_mode=ORACLE"));
    }
    comments::check(text, query.mode, query.is_mariadb)
}

/// Checks a statement that changes rows. `tables` are those that it reads or writes.
pub fn check_change(
    query: &Query,
    tokens: &[TokenWithSpan],
    tables: &[(Arc<Table>, bool)],
) -> Result<()> {
    let mut types = tables.iter().flat_map(|(table, _)| &table.columns).map(|column| &column.ty);
    if query.settings.contains(&Setting::PaddedChars)
        && types.any(|ty| ty.kind == Kind::Char && ty.is_text())
    {
        return refuse(Some("PAD_CHAR_TO_FULL_LENGTH".into()));
    }
    let written = || tables.iter().filter(|(_, is_written)| *is_written).map(|(table, _)| &**table);
    // Any stored value may be stale, and servers differ in which updates compute it again.
    if tokens.iter().any(|it| is_word(it, "UPDATE") || is_word(it, "REPLACE"))
        && written().any(generated::has_stored)
    {
        return refuse(Some("when a server computes stored generated columns again".into()));
    }
    if written()
        .flat_map(|it| &it.columns)
        .any(|it| it.auto_increment.is_some() && it.default.is_some())
    {
        return refuse(Some("the default of an AUTO_INCREMENT column".into()));
    }
    // MariaDB's JSON is such a text, with a check that the definition here may lack.
    let may_be_json = |table: &Table, Column { name, ty, .. }: &Column| {
        (ty.kind, ty.collation) == (Kind::LongText, Collation::Utf8mb4Bin)
            && !table.checks.iter().any(|it| expression::mentions(&it.expression, name))
    };
    if query.is_mariadb
        && tokens.iter().any(|it| is_word(it, "IGNORE"))
        && written().any(|table| table.columns.iter().any(|it| may_be_json(table, it)))
    {
        return refuse(Some("which rows IGNORE skips for invalid JSON".into()));
    }
    check_expressions(query, tokens)
}

/// Checks the settings under which a statement of a narrow shape may have another meaning.
fn check_expressions(query: &Query, tokens: &[TokenWithSpan]) -> Result<()> {
    let number = query.connection_collation;
    let charset = |id| Collation::from_id(id).map(Collation::charset);
    if charset(number).is_none() && tokens.iter().any(|it| is_string(&it.token)) {
        return refuse(Some(format!("the collation number {number}")));
    }
    let is_converted = charset(query.client_collation) != charset(number);
    if is_converted && !query.text.is_ascii() {
        return refuse(Some("a character_set_connection that is not the client's".into()));
    }
    let tests_null = |pair: &[TokenWithSpan]| is_word(&pair[0], "IS") && is_word(&pair[1], "NULL");
    let updates = || tokens.iter().any(|it| is_word(it, "UPDATE"));
    let matters = |setting: &Setting| match setting {
        Setting::ThreadSpecific => Some(
            "a temporary table or the connection's id, as the source also says of a DELETE with a join",
        ),
        Setting::AutoIsNull if tokens.windows(2).any(tests_null) => Some("sql_auto_is_null"),
        Setting::EmptyStringIsNull if has_empty_string(tokens) => Some("EMPTY_STRING_IS_NULL"),
        Setting::SimultaneousAssignment if updates() => Some("SIMULTANEOUS_ASSIGNMENT"),
        _ => None,
    };
    refuse(query.settings.iter().find_map(matters).map(String::from))
}

/// What may give a column's default or generated value another result on the source.
pub fn column_dependency(
    is_mariadb: bool,
    table: &Arc<Table>,
    column: &Column,
    cx: &Context,
) -> Result<Option<String>> {
    let mut reason = known::dependency(table, column, cx)?;
    if reason.is_none() && is_mariadb {
        let calls = known::calls(table, column, cx)?;
        reason = mariadb::differing_call(&calls).or_else(|| collations::default_comparison(&calls));
    }
    Ok(reason.map(|it| format!("{it} in the column {}", column.name)))
}

/// The same for a value that a statement has computed, whose `lc_time_names` is known.
pub fn statement_dependency(
    query: &Query,
    table: &Arc<Table>,
    column: &Column,
    cx: &Context,
) -> Result<Option<String>> {
    if query.settings.contains(&Setting::Locale)
        && known::calls(table, column, cx)?.iter().any(writes_names)
    {
        return Ok(Some(format!("lc_time_names in the column {}", column.name)));
    }
    let is_char = |ty: &Type| ty.kind == Kind::Char && ty.is_text();
    if query.settings.contains(&Setting::PaddedChars)
        && table.columns.iter().any(|it| is_char(&it.ty))
        && (column.generated.is_some()
            || matches!(column.default, Some(ColumnDefault::Expression(_))))
    {
        return Ok(Some(format!("PAD_CHAR_TO_FULL_LENGTH in the column {}", column.name)));
    }
    column_dependency(query.is_mariadb, table, column, cx)
}

pub fn has_empty_string(tokens: &[TokenWithSpan]) -> bool {
    tokens.iter().any(|it| string_bytes(&it.token).is_some_and(|bytes| bytes.is_empty()))
}

/// Whether a call may write the name of a day or a month.
fn writes_names(call: &BoundCall) -> bool {
    match (&*call.name, &call.arguments[..]) {
        ("dayname" | "monthname", _) => true,
        ("date_format" | "from_unixtime", [_, format]) => {
            let format = format.constant.as_ref().and_then(Value::as_str);
            format.is_none_or(|it| ["%a", "%b", "%M", "%W"].iter().any(|name| it.contains(name)))
        }
        _ => false,
    }
}

/// Whether a number is that of one of MySQL's or MariaDB's collations of utf8mb3 and utf8mb4.
fn is_utf8(collation: u16) -> bool {
    matches!(collation, 76 | 192..=215 | 223..=247 | 255..=323 | 576..=610 | 2048..=2559)
}
