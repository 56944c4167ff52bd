//! The stored form of defaults, generated columns and checks.
//!
//! Migration tools read these texts back and look for column names in backticks. So the form is
//! close to MySQL's: columns in backticks, other words in lower case, spaces around operators, and
//! parentheses around the whole unless it is one operand. MySQL also puts every inner operation
//! in parentheses; that is left out.

use crate::syntax::cursor::{bare_word, is_string};
use crate::text::{quote_name, quote_string};
use sql_query::schema::{Column, ColumnDefault, Table, TableName, same_name};
use sql_query::syntax::{
    Token, TokenWithSpan, byte_range, is_reserved, portable, string_bytes, tokenize,
};
use sql_query::{BoundCall, expression_calls};
use sql_types::{Argument, Charset, Context, Error, Kind, Result, SqlMode, Value};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The `div_precision_increment` with which all definitions divide, so that every session computes
/// the same values. MySQL takes that of the session that opens the table.
const DIVISION_DIGITS: u8 = 4;

/// The stored form of an expression over the columns of `table`.
pub fn normalize(source: &[u8], table: &Table, cx: &Context) -> Result<String> {
    let source = portable(source, cx.mode)?;
    let source = source.as_bytes();
    let all = tokenize(source, SqlMode::default())?;
    let mut tokens = &all[..];
    while tokens.len() > 2 && closing(tokens, 0) == Some(tokens.len() - 1) {
        tokens = &tokens[1..tokens.len() - 1];
    }
    let (mut text, mut after_operand, mut glued) = (String::new(), false, true);
    for (at, token) in tokens.iter().enumerate() {
        let next = tokens.get(at + 1).map_or(&Token::EOF, |next| &next.token);
        // The table's name is left out, because the expression outlives it.
        let is_qualifier = |name: &Token, period: &Token| {
            period == &Token::Period
                && matches!(name, Token::Word(it) if it.value == table.name.name)
        };
        let before =
            |steps: usize| at.checked_sub(steps).map_or(&Token::EOF, |it| &tokens[it].token);
        if is_qualifier(&token.token, next) && before(1) != &Token::Period
            || is_qualifier(before(1), &token.token) && before(2) != &Token::Period
        {
            continue;
        }
        let typed = String::from_utf8_lossy(&source[byte_range(token)]);
        let is_call = next == &Token::LParen && !is_operator_word(&typed);
        let (word, is_operand) = match &token.token {
            Token::Word(word) if matches!(word.quote_style, Some('`' | '"')) => {
                (quote_name(column_name(table, &word.value).unwrap_or(&word.value)), true)
            }
            // The N of a national string is read as an introducer.
            Token::Word(word) if word.value.starts_with('_') && is_string(next) => {
                (word.value.to_lowercase(), false)
            }
            Token::Word(_) => {
                let may_be_column = !(after_operand
                    || is_call
                    || is_string(next)
                    || is_reserved(&typed)
                    || is_keyword_position(&tokens[..at]));
                match column_name(table, &typed).filter(|_| may_be_column) {
                    Some(name) => (quote_name(name), true),
                    None => (typed.to_lowercase(), false),
                }
            }
            string if is_string(string) => {
                let before = tokens[..at].last().map_or(&Token::EOF, |before| &before.token);
                (literal(before, string, cx.collation.charset()), true)
            }
            Token::Neq => ("<>".into(), false),
            Token::DoublePipe => ("or".into(), false),
            other => (typed.to_string(), matches!(other, Token::Number(..) | Token::RParen)),
        };
        if !glued && !matches!(token.token, Token::Comma | Token::RParen | Token::Period) {
            text.push(' ');
        }
        glued = match token.token {
            Token::LParen | Token::Comma | Token::Period => true,
            Token::Minus => !after_operand && next != &Token::Minus,
            Token::Word(_) => is_call || (word.starts_with('_') && is_string(next)),
            _ => false,
        };
        text += &word;
        after_operand = is_operand;
    }
    let is_call = bare_word(&tokens[0].token).is_some_and(|word| !is_operator_word(word))
        && closing(tokens, 1) == Some(tokens.len() - 1);
    let text = if tokens.len() == 1 || is_call { text } else { format!("({text})") };
    if cx.div_precision_increment != DIVISION_DIGITS && divides(&text, table, cx) {
        return Err(Error::unsupported(
            "a division in a table's definition while div_precision_increment is not 4",
        ));
    }
    sql_query::check_new_expression(&text, table, cx).map(|()| text)
}

/// Fails if a table's definition would divide with other digits than a new global setting gives.
pub(crate) fn check_division_digits(digits: &Value, table: &Table) -> Result<()> {
    let (mut all, cx) = (of_table(table), Context::default());
    if *digits == Value::UInt(DIVISION_DIGITS.into()) || !all.any(|it| divides(it, table, &cx)) {
        return Ok(());
    }
    let TableName { database, name } = &table.name;
    Err(Error::unsupported(format!(
        "a global div_precision_increment other than 4 while the definition of {database}.{name} \
         has a division"
    )))
}

/// Whether a stored expression divides exact numbers.
fn divides(text: &str, table: &Table, cx: &Context) -> bool {
    let is_exact = |it: &Argument| !matches!(it.ty.kind, Kind::Float | Kind::Double);
    let is_division = |call: &BoundCall| call.name == "/" && call.arguments.iter().all(is_exact);
    text.contains('/')
        && expression_calls(text, &Arc::new(table.clone()), cx)
            .map_or(true, |calls| calls.iter().any(is_division))
}

/// The columns that an expression reads, directly or through generated columns.
pub fn inputs<'a>(table: &'a Table, sql: &str) -> impl Iterator<Item = &'a Column> + use<'a> {
    inputs_through(table, sql, |_| true)
}

/// Like [`inputs`], but without those that only a stored column has.
pub(crate) fn inputs_when_read<'a>(
    table: &'a Table,
    sql: &str,
) -> impl Iterator<Item = &'a Column> + use<'a> {
    inputs_through(table, sql, Column::is_virtual)
}

fn inputs_through<'a>(
    table: &'a Table,
    sql: &str,
    follows: fn(&Column) -> bool,
) -> impl Iterator<Item = &'a Column> + use<'a> {
    let (mut pending, mut found) = (vec![sql], BTreeSet::new());
    while let Some(sql) = pending.pop() {
        for at in columns(sql).iter().filter_map(|name| table.column_named(name)) {
            if found.insert(at) && follows(&table.columns[at]) {
                pending.extend(table.columns[at].generated.as_ref().map(|it| &*it.expression));
            }
        }
    }
    found.into_iter().map(move |at| &table.columns[at])
}

/// The expression of a generated column, or else of a column's default.
pub fn of_column(column: &Column) -> Option<&str> {
    match (&column.generated, &column.default) {
        (Some(generated), _) => Some(&generated.expression),
        (None, Some(ColumnDefault::Expression(sql))) => Some(sql),
        _ => None,
    }
}

/// The expressions of a table's generated columns, defaults and checks.
pub fn of_table(table: &Table) -> impl Iterator<Item = &str> {
    table.columns.iter().filter_map(of_column).chain(table.checks.iter().map(|it| &*it.expression))
}

/// Those of its generated columns.
pub fn generated(table: &Table) -> impl Iterator<Item = &str> {
    table.columns.iter().filter_map(|it| Some(&*it.generated.as_ref()?.expression))
}

/// Whether a stored expression names a column.
pub fn mentions(expression: &str, column: &str) -> bool {
    columns(expression).iter().any(|name| same_name(name, column))
}

/// The columns that a stored expression names.
pub fn columns(expression: &str) -> Vec<String> {
    let tokens = sql_query::syntax::tokens(expression.as_bytes(), SqlMode::default());
    let quoted = |token: TokenWithSpan| match token.token {
        Token::Word(word) if word.quote_style == Some('`') => Some(word.value),
        _ => None,
    };
    tokens.map_while(Result::ok).filter_map(quoted).collect()
}

fn column_name<'a>(table: &'a Table, name: &str) -> Option<&'a str> {
    table.column_named(name).map(|position| &*table.columns[position].name)
}

/// A stored expression is read as UTF-8, so a string in another character set must name it.
fn literal(before: &Token, token: &Token, connection: Charset) -> String {
    let is_continued = is_string(before) || bare_word(before).is_some_and(|it| it.starts_with('_'));
    let is_other = (connection.is_recoded() || connection == Charset::Binary) && !is_continued;
    match String::from_utf8(string_bytes(token).unwrap_or_default()) {
        Ok(text) if is_other && !text.is_ascii() => {
            let bytes = crate::text::hex(&connection.encode(text.as_bytes()));
            format!("_{} {bytes}", connection.name())
        }
        Ok(text) => quote_string(&text),
        Err(error) => crate::text::hex(error.as_bytes()),
    }
}

fn is_operator_word(word: &str) -> bool {
    let words = "and or not xor in between like regexp div when then else case is interval binary";
    words.split(' ').any(|known| known.eq_ignore_ascii_case(word))
}

/// Whether the word after `before` is a type or a unit, even if a column has the same name.
fn is_keyword_position(before: &[TokenWithSpan]) -> bool {
    let is_one_of = |token: &TokenWithSpan, words: &[&str]| {
        bare_word(&token.token).is_some_and(|w| words.iter().any(|k| k.eq_ignore_ascii_case(w)))
    };
    match before {
        [.., call, open] if open.token == Token::LParen => {
            is_one_of(call, &["extract", "timestampdiff", "timestampadd", "get_format"])
        }
        // The first word of an escape of ODBC.
        [.., open] if open.token == Token::LBrace => true,
        [.., last] => is_one_of(last, &["as", "collate", "using"]),
        [] => false,
    }
}

/// The place of the parenthesis that closes the one at `open`, if there is one at `open`.
fn closing(tokens: &[TokenWithSpan], open: usize) -> Option<usize> {
    if tokens.get(open)?.token != Token::LParen {
        return None;
    }
    let mut depth = 0;
    (open..tokens.len()).find(|at| {
        depth += i32::from(tokens[*at].token == Token::LParen);
        depth -= i32::from(tokens[*at].token == Token::RParen);
        depth == 0
    })
}
