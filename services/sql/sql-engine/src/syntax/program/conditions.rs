//! Conditions, and the statements CALL, SIGNAL, RESIGNAL and GET DIAGNOSTICS.

use super::code::Expression;
use super::{expression_before, value_query};
use crate::syntax::cursor::{Cursor, Name};
use sql_query::syntax::Token;
use sql_types::{Error, Level, Result, SqlMode};

/// The items of a condition that SIGNAL can set.
const ITEMS: &[&str] = &[
    "CLASS_ORIGIN",
    "SUBCLASS_ORIGIN",
    "MESSAGE_TEXT",
    "MYSQL_ERRNO",
    "CONSTRAINT_CATALOG",
    "CONSTRAINT_SCHEMA",
    "CONSTRAINT_NAME",
    "CATALOG_NAME",
    "SCHEMA_NAME",
    "TABLE_NAME",
    "COLUMN_NAME",
    "CURSOR_NAME",
];

/// What a handler is declared for.
#[derive(Clone, PartialEq, Eq)]
pub enum Condition {
    Code(u64),
    State(String),
    Warning,
    NotFound,
    Exception,
}

pub struct Call {
    pub name: Name,
    /// Each with the variable that it is, if it is one.
    pub arguments: Vec<(Expression, Option<Target>)>,
}

/// Where a statement puts a value.
#[derive(Clone)]
pub enum Target {
    User(String),
    /// A variable of the running program, or `NEW.column`.
    Local(Vec<String>),
    /// A `?` of a prepared CALL.
    Placeholder,
}

/// SIGNAL or RESIGNAL.
pub struct Signal {
    pub is_resignal: bool,
    pub raised: Raised,
    pub items: Vec<(&'static str, Expression)>,
}

pub enum Raised {
    /// The condition that is being handled.
    Same,
    State(String),
    /// Compiling a body replaces the name.
    Named(String),
}

pub struct GetDiagnostics {
    pub is_stacked: bool,
    /// The number of a condition. Without one, the items are those of the statement.
    pub condition: Option<Expression>,
    pub items: Vec<(Target, &'static str)>,
}

impl Condition {
    /// How closely it describes a condition, if it does. MySQL takes a number before an SQLSTATE,
    /// and that before a class.
    pub fn rank(&self, level: Level, error: &Error) -> Option<u8> {
        let class = &error.sqlstate()[..2];
        let (rank, matches) = match self {
            Condition::Code(code) => (0, *code == u64::from(error.code)),
            Condition::State(state) => (1, state == error.sqlstate()),
            Condition::Warning => (2, class == "01" || level == Level::Warning),
            Condition::NotFound => (2, class == "02"),
            Condition::Exception => (2, !matches!(class, "01" | "02") && level == Level::Error),
        };
        matches.then_some(rank)
    }
}

/// Reads an error number or `SQLSTATE '…'`.
pub fn value(cursor: &mut Cursor) -> Result<Condition> {
    if cursor.sees("SQLSTATE") {
        return state(cursor).map(Condition::State);
    }
    match cursor.number()? {
        0 => Err(Error::new(1525, "Incorrect CONDITION value: '0'")),
        code => Ok(Condition::Code(code)),
    }
}

pub fn undefined(name: &str) -> Error {
    Error::new(1319, format!("Undefined CONDITION: {name}"))
}

/// Reads what follows CALL.
pub fn call(cursor: &mut Cursor, mode: SqlMode) -> Result<Call> {
    let (name, mut arguments) = (cursor.name()?, Vec::new());
    if cursor.take_token(&Token::LParen) && !cursor.take_token(&Token::RParen) {
        arguments = cursor.list(|cursor| {
            let mut ahead = cursor.clone();
            let variable = match ahead.peek() {
                Token::Placeholder(_) => {
                    ahead.advance();
                    Some(Target::Placeholder)
                }
                _ => target(&mut ahead).ok(),
            };
            let value = value_query(&expression_before(cursor, &[])?, mode)?;
            Ok((value, variable.filter(|_| ahead.position() == cursor.position())))
        })?;
        cursor.expect_token(&Token::RParen)?;
    }
    Ok(Call { name, arguments })
}

/// Reads what follows SIGNAL or RESIGNAL.
pub fn signal(cursor: &mut Cursor, is_resignal: bool, mode: SqlMode) -> Result<Signal> {
    let raised = match () {
        () if cursor.sees("SQLSTATE") => Raised::State(state(cursor)?),
        () if is_resignal && !cursor.sees_identifier() => Raised::Same,
        () => Raised::Named(cursor.identifier()?),
    };
    let mut items: Vec<(&str, Expression)> = Vec::new();
    let mut has_more = cursor.take("SET");
    while has_more {
        let item = cursor.expect_any(ITEMS)?;
        if items.iter().any(|(known, _)| *known == item) {
            return Err(Error::new(1641, format!("Duplicate condition information item '{item}'")));
        }
        cursor.expect_token(&Token::Eq)?;
        items.push((item, simple_value(cursor, mode)?));
        has_more = cursor.take_token(&Token::Comma);
    }
    Ok(Signal { is_resignal, raised, items })
}

/// Reads what follows GET.
pub fn diagnostics(cursor: &mut Cursor, mode: SqlMode) -> Result<GetDiagnostics> {
    let is_stacked = cursor.take_any(&["CURRENT", "STACKED"]) == Some("STACKED");
    cursor.expect("DIAGNOSTICS")?;
    let condition = cursor.take("CONDITION").then(|| simple_value(cursor, mode)).transpose()?;
    let items = cursor.list(|cursor| {
        let target = target(cursor)?;
        cursor.expect_token(&Token::Eq)?;
        let item = match condition {
            Some(_) => cursor.take_any(ITEMS).or_else(|| cursor.take_any(&["RETURNED_SQLSTATE"])),
            None => cursor.take_any(&["NUMBER", "ROW_COUNT"]),
        };
        Ok((target, item.ok_or_else(|| cursor.error())?))
    })?;
    Ok(GetDiagnostics { is_stacked, condition, items })
}

fn state(cursor: &mut Cursor) -> Result<String> {
    cursor.expect_any(&["SQLSTATE VALUE", "SQLSTATE"])?;
    let state = cursor.string()?;
    let is_valid = state.bytes().all(|it| it.is_ascii_digit() || it.is_ascii_uppercase());
    match is_valid && state.len() == 5 && !state.starts_with("00") {
        true => Ok(state),
        false => Err(Error::new(1407, format!("Bad SQLSTATE: '{state:.64}'"))),
    }
}

fn target(cursor: &mut Cursor) -> Result<Target> {
    if let Some(name) = cursor.take_variable('@') {
        return Ok(Target::User(name));
    } else if !cursor.sees_identifier() {
        return Err(cursor.error());
    }
    let Name { database, name } = cursor.name()?;
    Ok(Target::Local(database.into_iter().chain([name]).collect()))
}

/// A literal or a variable.
fn simple_value(cursor: &mut Cursor, mode: SqlMode) -> Result<Expression> {
    let start = cursor.clone();
    if cursor.take_variable('$').is_some() {
        if cursor.take_token(&Token::Period) {
            cursor.word()?;
        }
    } else if cursor.literal().is_err() {
        *cursor = start.clone();
        target(cursor)?;
    }
    value_query(&cursor.text_since(&start), mode)
}
