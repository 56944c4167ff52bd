//! Stored programs: the statements that define them, and the language of their bodies.

pub mod code;
mod compiler;
pub(crate) mod conditions;
mod declarations;
pub mod event;
mod simple;
pub mod text;

pub use simple::check_within_statement;

use super::account::{self, User};
use super::column::{self, TypeSpec};
use super::cursor::{Cursor, Name};
use code::{Code, Expression};
use event::EventClauses;
use serde::{Deserialize, Serialize};
use sql_query::syntax::{Token, tokenize};
use sql_query::{Timing, TriggerEvent};
use sql_types::{Error, Result, SqlMode};

/// Each kind has its own names within a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Kind {
    Function,
    Procedure,
    Trigger,
    Event,
}

/// What a body is for. That of an event is like a procedure's.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    Procedure,
    Function,
    Trigger(Timing, TriggerEvent),
}

/// CREATE, ALTER or DROP of a stored program.
pub struct ProgramChange {
    pub header: Header,
    pub name: Name,
    /// IF EXISTS or IF NOT EXISTS.
    pub is_conditional: bool,
    pub action: Action,
}

/// The words up to the kind.
pub struct Header {
    pub verb: &'static str,
    pub kind: Kind,
    /// OR REPLACE, which only MariaDB has.
    pub replaces: bool,
    pub definer: Option<User>,
}

pub enum Action {
    CreateRoutine(RoutineSpec),
    CreateTrigger(TriggerSpec),
    CreateEvent(EventClauses),
    AlterRoutine(Characteristics),
    AlterEvent(EventClauses),
    Drop,
}

pub struct RoutineSpec {
    pub parameters: Vec<Parameter>,
    /// What stands between the parentheses.
    pub parameter_text: String,
    pub returns: Option<TypeSpec>,
    pub characteristics: Characteristics,
    pub body: String,
    pub code: Code,
}

pub struct TriggerSpec {
    pub timing: Timing,
    pub event: TriggerEvent,
    pub table: Name,
    /// Another trigger, and whether this one follows or precedes it.
    pub neighbor: Option<(String, bool)>,
    pub body: String,
    pub code: Code,
}

#[derive(Clone)]
pub struct Parameter {
    pub name: String,
    pub mode: ParameterMode,
    pub ty: TypeSpec,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ParameterMode {
    In,
    Out,
    InOut,
}

/// The characteristics that a statement names.
#[derive(Default)]
pub struct Characteristics {
    pub comment: Option<String>,
    pub is_deterministic: Option<bool>,
    /// Such as `READS SQL DATA`.
    pub data_access: Option<&'static str>,
    pub runs_as_invoker: Option<bool>,
}

impl Kind {
    pub const ALL: [Kind; 4] = [Kind::Function, Kind::Procedure, Kind::Trigger, Kind::Event];

    pub fn name(self) -> &'static str {
        match self {
            Kind::Function => "FUNCTION",
            Kind::Procedure => "PROCEDURE",
            Kind::Trigger => "TRIGGER",
            Kind::Event => "EVENT",
        }
    }

    /// Skips the name of a kind if one comes next.
    pub fn take(cursor: &mut Cursor) -> Option<Kind> {
        Kind::ALL.into_iter().find(|kind| cursor.take(kind.name()))
    }
}

pub fn timing_name(timing: Timing) -> &'static str {
    if timing == Timing::Before { "BEFORE" } else { "AFTER" }
}

pub fn event_name(event: TriggerEvent) -> &'static str {
    match event {
        TriggerEvent::Insert => "INSERT",
        TriggerEvent::Update => "UPDATE",
        TriggerEvent::Delete => "DELETE",
    }
}

pub(crate) fn undeclared(name: &str) -> Error {
    Error::new(1327, format!("Undeclared variable: {name}"))
}

/// Reads a statement if it is about a stored program. A body ends where its syntax says so.
pub(crate) fn parse(cursor: &mut Cursor, mode: SqlMode) -> Result<Option<ProgramChange>> {
    let Some(header) = header(cursor)? else { return Ok(None) };
    let is_conditional = match header.verb {
        "CREATE" => cursor.take("IF NOT EXISTS"),
        verb => verb == "DROP" && cursor.take("IF EXISTS"),
    };
    let name = cursor.name()?;
    let action = match (header.verb, header.kind) {
        ("DROP", _) => Action::Drop,
        ("CREATE", Kind::Event) => Action::CreateEvent(event::clauses(cursor, true, mode)?),
        ("CREATE", Kind::Trigger) => Action::CreateTrigger(trigger(cursor, mode)?),
        ("CREATE", kind) => Action::CreateRoutine(routine(cursor, kind, mode)?),
        (_, Kind::Event) => Action::AlterEvent(event::clauses(cursor, false, mode)?),
        (_, Kind::Trigger) => return Err(cursor.error()),
        _ => Action::AlterRoutine(characteristics(cursor, false)?),
    };
    Ok(Some(ProgramChange { header, name, is_conditional, action }))
}

/// Reads the beginning of a statement if it is about a stored program.
pub fn header(cursor: &mut Cursor) -> Result<Option<Header>> {
    let mut ahead = cursor.clone();
    let Some(verb) = ahead.take_any(&["CREATE", "ALTER", "DROP"]) else { return Ok(None) };
    let replaces = verb == "CREATE" && ahead.take("OR REPLACE");
    let is_named = verb != "DROP" && ahead.take("DEFINER");
    let definer = is_named.then(|| account::user(ahead.skip_equals())).transpose()?;
    let Some(kind) = Kind::take(&mut ahead) else { return Ok(None) };
    *cursor = ahead;
    Ok(Some(Header { verb, kind, replaces, definer }))
}

/// Compiles the stored texts of a program.
pub fn compile(purpose: Purpose, parameters: &str, body: &str, mode: SqlMode) -> Result<Code> {
    let tokens = tokenize(parameters.as_bytes(), mode)?;
    let mut cursor = Cursor::new(parameters.as_bytes(), &tokens);
    let parameters = match cursor.is_done() {
        true => Vec::new(),
        false => cursor.list(|cursor| parameter(cursor, purpose, mode))?,
    };
    let tokens = tokenize(body.as_bytes(), mode)?;
    let mut cursor = Cursor::new(body.as_bytes(), &tokens);
    let code = compiler::compile(&mut cursor, purpose, parameters, mode)?;
    cursor.expect_end().map(|()| code)
}

/// The query that computes an expression.
pub(crate) fn value_query(text: &[u8], mode: SqlMode) -> Result<Expression> {
    let text = [b"SELECT (", text, b") LIMIT 1"].concat();
    Ok(Box::new(sql_query::parse(&text, mode)?.for_assignment()))
}

fn routine(cursor: &mut Cursor, kind: Kind, mode: SqlMode) -> Result<RoutineSpec> {
    let purpose = if kind == Kind::Function { Purpose::Function } else { Purpose::Procedure };
    if kind == Kind::Function && cursor.sees("RETURNS") {
        return Err(Error::unsupported("loadable functions"));
    }
    cursor.expect_token(&Token::LParen)?;
    let (start, mut parameters) = (cursor.clone(), Vec::new());
    if cursor.peek() != &Token::RParen {
        parameters = cursor.list(|cursor| parameter(cursor, purpose, mode))?;
    }
    let parameter_text = text::between(&start, cursor, true)?;
    cursor.expect_token(&Token::RParen)?;
    let mut returns = None;
    if kind == Kind::Function {
        cursor.expect("RETURNS")?;
        returns = Some(variable_type(cursor, mode)?);
    }
    let characteristics = characteristics(cursor, true)?;
    let (body, code) = body(cursor, purpose, parameters.clone(), mode)?;
    Ok(RoutineSpec { parameters, parameter_text, returns, characteristics, body, code })
}

fn parameter(cursor: &mut Cursor, purpose: Purpose, mode: SqlMode) -> Result<Parameter> {
    let modes: &[&str] = if purpose == Purpose::Function { &[] } else { &["IN", "OUT", "INOUT"] };
    let direction = match cursor.take_any(modes) {
        Some("OUT") => ParameterMode::Out,
        Some("INOUT") => ParameterMode::InOut,
        _ => ParameterMode::In,
    };
    Ok(Parameter { name: cursor.identifier()?, mode: direction, ty: variable_type(cursor, mode)? })
}

fn variable_type(cursor: &mut Cursor, mode: SqlMode) -> Result<TypeSpec> {
    let mut ty = column::data_type(cursor, mode)?;
    loop {
        if cursor.take("BINARY") {
            ty.binary = true;
        } else if !ty.text.take(cursor)? {
            return ty.text.resolve().map(|_| ty);
        }
    }
}

fn characteristics(cursor: &mut Cursor, creates: bool) -> Result<Characteristics> {
    let mut all = Characteristics::default();
    let accesses = ["CONTAINS SQL", "NO SQL", "READS SQL DATA", "MODIFIES SQL DATA"];
    loop {
        if cursor.peek_at(1) == &Token::Colon {
            return Ok(all);
        } else if cursor.take("COMMENT") {
            all.comment = Some(cursor.string()?);
        } else if cursor.take("SQL SECURITY") {
            all.runs_as_invoker = Some(cursor.expect_any(&["DEFINER", "INVOKER"])? == "INVOKER");
        } else if let Some(access) = cursor.take_any(&accesses) {
            all.data_access = Some(access);
        } else if creates && let Some(it) = cursor.take_any(&["DETERMINISTIC", "NOT DETERMINISTIC"])
        {
            all.is_deterministic = Some(it == "DETERMINISTIC");
        } else if !cursor.take("LANGUAGE") {
            return Ok(all);
        } else if !cursor.take("SQL") {
            return Err(Error::unsupported("stored programs in other languages than SQL"));
        }
    }
}

fn trigger(cursor: &mut Cursor, mode: SqlMode) -> Result<TriggerSpec> {
    let is_before = cursor.expect_any(&["BEFORE", "AFTER"])? == "BEFORE";
    let timing = if is_before { Timing::Before } else { Timing::After };
    let event = match cursor.expect_any(&["INSERT", "UPDATE", "DELETE"])? {
        "INSERT" => TriggerEvent::Insert,
        "UPDATE" => TriggerEvent::Update,
        _ => TriggerEvent::Delete,
    };
    cursor.expect("ON")?;
    let table = cursor.name()?;
    cursor.expect("FOR EACH ROW")?;
    let neighbor = match cursor.take_any(&["FOLLOWS", "PRECEDES"]) {
        Some(side) => Some((cursor.word_or_string()?, side == "FOLLOWS")),
        None => None,
    };
    let (body, code) = body(cursor, Purpose::Trigger(timing, event), Vec::new(), mode)?;
    Ok(TriggerSpec { timing, event, table, neighbor, body, code })
}

/// The text and the code of the body that comes next.
fn body(
    cursor: &mut Cursor,
    purpose: Purpose,
    parameters: Vec<Parameter>,
    mode: SqlMode,
) -> Result<(String, Code)> {
    let start = cursor.clone();
    let code = compiler::compile(cursor, purpose, parameters, mode)?;
    Ok((text::between(&start, cursor, false)?, code))
}

/// The text of an expression, which ends before a comma, a closing parenthesis, a semicolon or one
/// of `ends`.
fn expression_before(cursor: &mut Cursor, ends: &[&str]) -> Result<Vec<u8>> {
    let (start, mut depth, mut cases) = (cursor.clone(), 0_usize, 0_usize);
    // Where an operand must follow, END and DO are the names of variables or columns.
    let mut expects_operand = true;
    loop {
        let may_end = depth == 0 && cases == 0 && !expects_operand;
        match cursor.peek() {
            Token::EOF | Token::SemiColon => break,
            Token::Comma | Token::RParen if depth == 0 => break,
            _ if may_end && ends.iter().any(|end| cursor.sees(end)) => break,
            Token::LParen => depth += 1,
            Token::RParen => depth -= 1,
            _ if depth == 0 && cursor.sees("CASE") => cases += 1,
            _ if depth == 0 && !expects_operand && cursor.sees("END") => {
                cases = cases.saturating_sub(1)
            }
            _ => {}
        }
        expects_operand = is_operator(cursor);
        cursor.advance();
    }
    let text = cursor.text_since(&start);
    if text.is_empty() { Err(cursor.error()) } else { cursor.checked_expression(text) }
}

/// Whether an operand must follow the next token.
fn is_operator(cursor: &Cursor) -> bool {
    use Token::{Div, Eq, Gt, GtEq, Lt, LtEq, Minus, Mul, Neq, Period, Plus};
    let words = ["CASE", "WHEN", "THEN", "ELSE", "AND", "OR", "NOT", "BETWEEN"];
    matches!(cursor.peek(), Eq | Neq | Lt | LtEq | Gt | GtEq | Plus | Minus | Mul | Div | Period)
        || words.iter().any(|word| cursor.sees(word))
}
