//! Refuses a replicated statement whose meaning depended on a setting that the applier lacks.
//!
//! A setting stops the replica only at the statements that it could have affected.

use super::determinism::{is_word, refuse};
use super::{collations, mariadb};
use crate::binlog::comments;
use crate::schema::expression;
use crate::syntax::cursor::is_string;
use crate::syntax::varying::is_call;
use replication::{Query, Setting};
use sql_query::schema::{Column, ColumnDefault, Table};
use sql_query::syntax::{Token, TokenWithSpan, string_bytes};
use sql_query::{BoundCall, Call, Plan, expression_calls};
use sql_types::{Collation, Context, Error, Kind, Result, SqlMode, Value};
use std::sync::Arc;

/// The functions that write the names of days and months.
const LOCALIZED: [&str; 4] = ["DATE_FORMAT", "DAYNAME", "FROM_UNIXTIME", "MONTHNAME"];
const CATALOG: &str = "the source's own catalog";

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
    // Without IGNORE, a row that fails a check stops the replica anyway.
    if query.settings.contains(&Setting::NoChecks)
        && tokens.iter().any(|it| is_word(it, "IGNORE"))
        && tables.iter().any(|(table, is_written)| *is_written && !table.checks.is_empty())
    {
        return refuse(Some("check_constraint_checks".into()));
    }
    // MariaDB's JSON is such a text, with a check that the definition here may lack.
    let may_be_json = |table: &Table, Column { name, ty, .. }: &Column| {
        (ty.kind, ty.collation) == (Kind::LongText, Collation::Utf8mb4Bin)
            && !table.checks.iter().any(|it| expression::mentions(&it.expression, name))
    };
    if query.is_mariadb
        && tokens.iter().any(|it| is_word(it, "IGNORE"))
        && tables.iter().any(|(table, is_written)| {
            *is_written && table.columns.iter().any(|it| may_be_json(table, it))
        })
    {
        return refuse(Some("which rows IGNORE skips for invalid JSON".into()));
    }
    check_expressions(query, tokens)
}

/// Checks a statement that computes values.
pub fn check_expressions(query: &Query, tokens: &[TokenWithSpan]) -> Result<()> {
    let has = |word: &str| tokens.iter().any(|it| is_word(it, word));
    let number = query.connection_collation;
    if Collation::from_id(number).is_none() && tokens.iter().any(|it| is_string(&it.token)) {
        return refuse(Some(format!("the collation number {number}")));
    }
    if query.is_mariadb && has("JSON_TABLE") {
        return refuse(Some("MariaDB's own JSON_TABLE()".into()));
    }
    let lacks_escape = || {
        let is_open = |pair: &[TokenWithSpan]| {
            is_word(&pair[0], "ESCAPE")
                && string_bytes(&pair[1].token).is_none_or(|it| it.is_empty())
        };
        query.mode.has(SqlMode::NO_BACKSLASH_ESCAPES) && !has("ESCAPE")
            || tokens.windows(2).any(is_open)
    };
    if query.is_mariadb && has("LIKE") && lacks_escape() {
        return refuse(Some("MariaDB's own LIKE, which keeps the backslash as its escape".into()));
    }
    let is_in_catalog = has("SELECT") && query.database.as_deref().is_some_and(is_catalog);
    refuse(catalog_part(tokens).or(is_in_catalog.then(|| CATALOG.into())))?;
    let tests_null = |pair: &[TokenWithSpan]| is_word(&pair[0], "IS") && is_word(&pair[1], "NULL");
    let calls = |name| (0..tokens.len()).any(|at| is_call(&tokens[at..], name));
    let matters = |setting: &Setting| match setting {
        Setting::ThreadSpecific => Some(
            "a temporary table or the connection's id, as the source also says of a DELETE with a join",
        ),
        Setting::AutoIsNull if tokens.windows(2).any(tests_null) => Some("sql_auto_is_null"),
        Setting::Locale if LOCALIZED.into_iter().any(calls) => Some("lc_time_names"),
        Setting::EmptyStringIsNull if has_empty_string(tokens) => Some("EMPTY_STRING_IS_NULL"),
        Setting::SimultaneousAssignment if has("UPDATE") => Some("SIMULTANEOUS_ASSIGNMENT"),
        _ => None,
    };
    refuse(query.settings.iter().find_map(matters).map(String::from))
}

/// Checks for the calls that depend on something that no event has.
pub fn check_calls(query: &Query, plan: &Plan) -> Result<()> {
    if query.is_mariadb && plan.has_call(Call::AssignedCondition) {
        return refuse(Some("the order of tables, since their join reads assigned columns".into()));
    }
    let reasons = [
        (Call::Week, "default_week_format"),
        (Call::GroupConcat, "group_concat_max_len and the order of rows in GROUP_CONCAT()"),
        (Call::JsonArrayAgg, "the order of rows in JSON_ARRAYAGG()"),
        (Call::AssignedValue, "the order of tables, since their values read assigned columns"),
    ];
    refuse(reasons.into_iter().find(|(call, _)| plan.has_call(*call)).map(|(_, it)| it.into()))
}

/// Checks the defaults and generated columns that a statement may compute.
pub fn check_columns(
    query: &Query,
    tokens: &[TokenWithSpan],
    tables: &[(Arc<Table>, bool)],
    cx: &Context,
) -> Result<()> {
    let has = |word: &str| tokens.iter().any(|it| is_word(it, word));
    let begins = |word| is_word(&tokens[0], word);
    let takes_defaults = begins("INSERT") || begins("REPLACE") || has("DEFAULT");
    for (table, is_written) in tables {
        for column in &table.columns {
            let is_computed = match &column.generated {
                Some(generated) => !generated.stored || *is_written && !begins("DELETE"),
                None => *is_written && takes_defaults,
            };
            if is_computed {
                refuse(statement_dependency(query, table, column, cx)?)?;
            }
        }
    }
    Ok(())
}

/// What may give a column's default or generated value another result on the source.
pub fn column_dependency(
    is_mariadb: bool,
    table: &Arc<Table>,
    column: &Column,
    cx: &Context,
) -> Result<Option<String>> {
    let calls = column_calls(table, column, cx)?;
    let setting = |call: &BoundCall| match (&*call.name, &call.arguments[..]) {
        ("/", _) => Some("div_precision_increment"),
        ("week", [_]) => Some("default_week_format"),
        ("extract", [unit, _]) if unit.constant.as_ref()?.as_str() == Some("WEEK") => {
            Some("default_week_format")
        }
        _ => None,
    };
    let reason = calls.iter().find_map(setting).map(String::from);
    let reason = reason.or_else(|| {
        let differing = mariadb::differing_call(&calls);
        differing.or_else(|| collations::default_comparison(&calls)).filter(|_| is_mariadb)
    });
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
        && column_calls(table, column, cx)?.iter().any(writes_names)
    {
        return Ok(Some(format!("lc_time_names in the column {}", column.name)));
    }
    column_dependency(query.is_mariadb, table, column, cx)
}

/// Why a text that names a database which describes the server has another result here.
fn catalog_part(tokens: &[TokenWithSpan]) -> Option<String> {
    let names =
        |it: &TokenWithSpan| matches!(&it.token, Token::Word(word) if is_catalog(&word.value));
    tokens.iter().any(names).then(|| CATALOG.into())
}

fn is_catalog(name: &str) -> bool {
    ["information_schema", "performance_schema"].iter().any(|it| it.eq_ignore_ascii_case(name))
}

pub fn has_empty_string(tokens: &[TokenWithSpan]) -> bool {
    tokens.iter().any(|it| string_bytes(&it.token).is_some_and(|bytes| bytes.is_empty()))
}

/// The calls in a column's default or generated value.
fn column_calls(table: &Arc<Table>, column: &Column, cx: &Context) -> Result<Vec<BoundCall>> {
    match (&column.generated, &column.default) {
        (Some(generated), _) => expression_calls(&generated.expression, table, cx),
        (_, Some(ColumnDefault::Expression(sql))) => expression_calls(sql, table, cx),
        _ => Ok(Vec::new()),
    }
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
