//! The parts of a stored program's or a table's definition, in a form that is the same whichever
//! server has printed it.

use sql_engine::schema::programs::declared_type;
use sql_engine::syntax::definition::Definition;
use sql_engine::syntax::program::event::{EventClauses, ScheduleSpec};
use sql_engine::syntax::program::{Action, RoutineSpec, event_name, timing_name};
use sql_engine::syntax::varying::is_word;
use sql_engine::syntax::{self, Statement};
use sql_query::schema::{ColumnDefault, Table};
use sql_query::syntax::{Token, byte_range, tokenize};
use sql_replication::replica::ProgramParts;
use sql_types::{Collation, Context, Error, Result, SqlMode};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Reads what SHOW CREATE has printed.
pub fn of_program(text: &[u8], mode: SqlMode) -> Result<ProgramParts> {
    let wrong = || Error::syntax("the source has shown no definition of a stored program");
    let Statement::Definition(Definition::Program(change)) = syntax::parse(text, mode)? else {
        return Err(wrong());
    };
    match &change.action {
        Action::CreateRoutine(spec) => of_routine(spec, mode),
        Action::CreateEvent(clauses) => of_event(clauses, mode),
        Action::CreateTrigger(spec) => Ok(ProgramParts::from([
            ("timing", format!("{} {}", timing_name(spec.timing), event_name(spec.event))),
            ("body", words(spec.body.as_bytes(), mode)?),
        ])),
        _ => Err(wrong()),
    }
}

/// The table that SHOW CREATE TABLE has printed.
pub fn table(text: &[u8], cx: &Context) -> Result<Arc<Table>> {
    let Statement::Definition(Definition::CreateTable(spec)) = syntax::parse(text, cx.mode)? else {
        return Err(Error::syntax("the server has shown no definition of a table"));
    };
    Ok(super::dry_run::table("", &spec, cx)?.table)
}

/// The defaults and the checks in what SHOW CREATE TABLE has printed.
pub fn of_table(text: &[u8], cx: &Context) -> Result<BTreeSet<String>> {
    let (table, mut rules) = (table(text, cx)?, BTreeSet::new());
    for column in &table.columns {
        let name = column.name.to_lowercase();
        let default = match &column.default {
            Some(ColumnDefault::Value(value)) if !value.is_null() => Some(value.to_sql(cx)),
            Some(ColumnDefault::Now) => Some("now".into()),
            Some(ColumnDefault::Expression(sql)) => Some(essence(sql)?),
            _ => None,
        };
        rules.extend(default.map(|it| format!("default {it} of {name}")));
        if let Some(generated) = &column.generated {
            rules.insert(format!("expression {} of {name}", essence(&generated.expression)?));
        }
        rules.extend(column.on_update_now.then(|| format!("ON UPDATE of {name}")));
    }
    for check in table.checks.iter().filter(|it| it.enforced) {
        let condition = essence(&check.expression)?;
        // This is a part of MariaDB's type JSON.
        if !(condition.starts_with("json_valid ") && condition.split(' ').count() == 2) {
            rules.insert(format!("check {condition}"));
        }
    }
    Ok(rules)
}

/// An expression without the parentheses and the character sets that servers add, and with one name
/// for each clock. MySQL prints IN with one value as a comparison.
fn essence(sql: &str) -> Result<String> {
    let tokens = tokenize(sql.as_bytes(), SqlMode::default())?;
    let is_in_with_one = |at: usize| {
        let mut marks = tokens.iter().skip(at + 2).map(|it| &it.token);
        let end = marks.find(|it| matches!(it, Token::LParen | Token::RParen | Token::Comma));
        end == Some(&Token::RParen) && is_word(&tokens[at], "IN")
    };
    let words = tokens.iter().enumerate().filter_map(|(at, it)| match &it.token {
        _ if is_word(it, "NOT") && is_in_with_one(at + 1) => None,
        _ if is_in_with_one(at) => {
            Some(if at > 0 && is_word(&tokens[at - 1], "NOT") { "<>" } else { "=" }.into())
        }
        Token::LParen | Token::RParen => None,
        Token::Word(word) if word.quote_style.is_none() && word.value.starts_with('_') => None,
        Token::Word(word) => Some(match (&*word.value.to_lowercase(), word.quote_style) {
            ("current_timestamp" | "localtime" | "localtimestamp", None) => "now".into(),
            ("current_date", None) => "curdate".into(),
            ("current_time", None) => "curtime".into(),
            (name, _) => name.into(),
        }),
        _ => Some(String::from_utf8_lossy(&sql.as_bytes()[byte_range(it)]).into_owned()),
    });
    Ok(Vec::from_iter(words).join(" "))
}

fn of_routine(spec: &RoutineSpec, mode: SqlMode) -> Result<ProgramParts> {
    let result = spec.returns.as_ref().map(|ty| declared_type("", ty, Collation::DEFAULT));
    // MariaDB prints a display width for each integer.
    let result = result.transpose()?.map(|ty| match ty.is_integer() {
        true => format!("{:?}", ty.range()),
        false => ty.sql(),
    });
    Ok(ProgramParts::from([
        ("parameters", words(spec.parameter_text.as_bytes(), mode)?),
        ("result", result.unwrap_or_default()),
        ("SQL SECURITY", (spec.characteristics.runs_as_invoker == Some(true)).to_string()),
        ("body", words(spec.body.as_bytes(), mode)?),
    ]))
}

/// Its status is left out, because a replica's events are disabled.
fn of_event(clauses: &EventClauses, mode: SqlMode) -> Result<ProgramParts> {
    let part = |text: &Option<Vec<u8>>| words(text.as_deref().unwrap_or_default(), mode);
    let schedule = match &clauses.schedule {
        Some(ScheduleSpec::At(at)) => words(at, mode)?,
        Some(ScheduleSpec::Every { amount, unit, starts, ends }) => {
            format!("{} {unit} {} {}", words(amount, mode)?, part(starts)?, part(ends)?)
        }
        None => String::new(),
    };
    Ok(ProgramParts::from([
        ("schedule", schedule),
        ("ON COMPLETION", (clauses.is_preserved == Some(true)).to_string()),
        ("body", words(clauses.body.as_deref().unwrap_or_default().as_bytes(), mode)?),
    ]))
}

/// A text without its spaces and comments.
fn words(text: &[u8], mode: SqlMode) -> Result<String> {
    let tokens = tokenize(text, mode)?;
    Ok(format!("{:?}", Vec::<&Token>::from_iter(tokens.iter().map(|it| &it.token))))
}

#[cfg(test)]
#[test]
fn an_in_with_one_value_is_what_mysql_prints_for_it() {
    let essence = |sql| essence(sql).unwrap();
    assert_eq!(essence("`a` in ('x')"), essence("(`a` = _utf8mb4'x')"));
    assert_eq!(essence("`a` not in ('x')"), essence("(`a` <> _utf8mb4'x')"));
    assert_eq!(essence("`a` not in (1, 2)"), "a not in 1 , 2");
}
