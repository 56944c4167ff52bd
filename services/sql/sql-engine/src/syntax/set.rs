//! The SET statement.

use super::cursor::{Cursor, bare_word};
use sql_query::syntax::Token;
use sql_types::{Charset, Collation, Error, Result, Value};

pub enum Assignment {
    User(String, Vec<u8>),
    System(Scope, String, Source),
    /// SET NAMES.
    Names(Collation),
    /// SET CHARACTER SET.
    CharacterSet(Charset),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    Session,
    Global,
    /// SET TRANSACTION without a scope.
    NextTransaction,
}

/// The new value of a system variable.
pub enum Source {
    Default,
    Constant(Value),
    Expression(Vec<u8>),
}

/// Reads what follows SET.
pub(crate) fn parse(cursor: &mut Cursor) -> Result<Vec<Assignment>> {
    if let Some(feature) = cursor.take_any(&["ROLE", "DEFAULT ROLE", "RESOURCE GROUP"]) {
        return Err(Error::unsupported(format!("SET {feature}")));
    }
    let mut ahead = cursor.clone();
    let scope = scope_keyword(&mut ahead);
    if ahead.take("TRANSACTION") {
        *cursor = ahead;
        let scope = scope.unwrap_or(Scope::NextTransaction);
        return cursor.list(|cursor| characteristic(cursor, scope));
    }
    // A scope keyword applies to the following assignments too.
    let mut scope = Scope::Session;
    cursor.list(|cursor| assignment(cursor, &mut scope))
}

fn scope_named(word: &str) -> Option<Scope> {
    match &*word.to_ascii_uppercase() {
        "GLOBAL" | "PERSIST" => Some(Scope::Global),
        "SESSION" | "LOCAL" => Some(Scope::Session),
        _ => None,
    }
}

fn scope_keyword(cursor: &mut Cursor) -> Option<Scope> {
    scope_named(&cursor.keyword()).inspect(|_| cursor.advance())
}

fn characteristic(cursor: &mut Cursor, scope: Scope) -> Result<Assignment> {
    let (name, value) = if cursor.take("ISOLATION LEVEL") {
        let levels = ["READ UNCOMMITTED", "READ COMMITTED", "REPEATABLE READ", "SERIALIZABLE"];
        ("transaction_isolation", cursor.expect_any(&levels)?.replace(' ', "-").into())
    } else {
        let read_only = cursor.expect_any(&["READ ONLY", "READ WRITE"])? == "READ ONLY";
        ("transaction_read_only", read_only.into())
    };
    Ok(Assignment::System(scope, name.into(), Source::Constant(value)))
}

fn assignment(cursor: &mut Cursor, scope: &mut Scope) -> Result<Assignment> {
    if cursor.take("NAMES") {
        let mut text =
            super::column::CollationSpec { charset: Some(charset(cursor)?), collation: None };
        if !cursor.take("COLLATE DEFAULT") {
            text.take(cursor)?;
        }
        return Ok(Assignment::Names(text.resolve()?.unwrap_or_default()));
    }
    if cursor.take_any(&["CHARACTER SET", "CHAR SET", "CHARSET"]).is_some() {
        return Ok(Assignment::CharacterSet(charset(cursor)?));
    }
    if let Some(name) = cursor.take_variable('@') {
        equals(cursor)?;
        return Ok(Assignment::User(name, cursor.expression()?));
    }
    let (scope, name) = match cursor.take_variable('$') {
        Some(word) if cursor.take_token(&Token::Period) => {
            (scope_named(&word).ok_or_else(|| cursor.error())?, cursor.word()?)
        }
        Some(name) => (Scope::Session, name),
        None => {
            *scope = scope_keyword(cursor).unwrap_or(*scope);
            (*scope, cursor.word()?)
        }
    };
    equals(cursor)?;
    Ok(Assignment::System(scope, name.to_lowercase(), source(cursor)?))
}

fn charset(cursor: &mut Cursor) -> Result<Charset> {
    if cursor.take("DEFAULT") {
        return Ok(Charset::Utf8mb4);
    }
    Charset::from_name(&cursor.word_or_string()?)
}

fn equals(cursor: &mut Cursor) -> Result<()> {
    if cursor.take_token(&Token::Assignment) { Ok(()) } else { cursor.expect_token(&Token::Eq) }
}

/// A single word is a text here, as in `SET autocommit = OFF`.
fn source(cursor: &mut Cursor) -> Result<Source> {
    if !matches!(cursor.peek_at(1), Token::Comma | Token::EOF) {
        return Ok(Source::Expression(cursor.expression()?));
    }
    if cursor.take("DEFAULT") {
        return Ok(Source::Default);
    }
    let mut ahead = cursor.clone();
    if let Ok(value) = ahead.literal() {
        *cursor = ahead;
        return Ok(Source::Constant(value));
    }
    if cursor.sees_identifier() || bare_word(cursor.peek()).is_some() {
        return Ok(Source::Constant(cursor.word()?.into()));
    }
    Ok(Source::Expression(cursor.expression()?))
}
