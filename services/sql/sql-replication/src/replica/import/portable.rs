//! The definitions that mean the same in every dialect and under all settings: they only add,
//! subtract, multiply and compare integers, and a view passes other columns on as they are.
//!
//! Whatever is not known here counts as not plain, so nothing is lost by leaving a case out.

use sql_query::partition::Source;
use sql_query::schema::{Column, ColumnDefault, Table, same_name};
use sql_query::syntax::{Token, byte_range, tokenize};
use sql_types::SqlMode;
use std::collections::BTreeMap;
use std::sync::Arc;

const OPERATORS: [&str; 12] = ["+", "-", "*", "=", "<>", "<", "<=", ">", ">=", "is", "not", "null"];
const CONNECTIVES: [&str; 2] = ["and", "or"];
/// What separates the expressions and the tables of a query.
const SEPARATORS: [&str; 7] = [",", "as", "from", "left", "join", "on", "where"];

/// The tables of all databases, by their names in lower case.
pub type Tables = BTreeMap<String, Vec<Arc<Table>>>;

enum Part {
    /// A quoted name in lower case, without its qualifiers.
    Name(String),
    /// A whole number or a parenthesis.
    Neutral,
    /// Any other token, in lower case.
    Other(String),
}

/// Describes each expression of a table that is not plain.
pub fn other_expressions(table: &Table) -> Vec<String> {
    let is_integer = |name: &str| is_integer_in(&[table], name);
    let is_plain = |sql: &str| parts(sql.as_bytes()).is_some_and(|it| computes(&it, &is_integer));
    let mut found = Vec::new();
    for column in &table.columns {
        let generated = column.generated.as_ref().map(|it| &it.expression);
        if let Some(sql) = generated.or(computed_default(column))
            && !(column.ty.is_integer() && is_plain(sql))
            && !(column.ty.is_blob() && is_ascii_literal(sql))
        {
            found.push(format!("the expression of {}", column.name));
        }
    }
    for check in table.checks.iter().filter(|it| it.enforced) {
        if !is_plain(&check.expression) && !is_of_json(&check.expression) {
            found.push(format!("the check {}", check.name));
        }
    }
    if let Some(Source::Expression(sql)) = table.partitioning.as_ref().map(|it| &it.source)
        && !is_plain(sql)
    {
        found.push("the expression of its partitions".into());
    }
    found
}

/// Whether what SHOW CREATE VIEW has printed is one plain SELECT of these tables.
pub fn is_view(text: &[u8], tables: &Tables) -> bool {
    let parts = parts(text).unwrap_or_default();
    let Some(start) = parts.windows(2).position(|it| it[0].is(&["as"])) else { return false };
    let ([_, select], query) = parts[start..].split_first_chunk().expect("a window has two");
    let mut read = Vec::new();
    for at in (0..query.len()).filter(|at| query[*at].is(&["from", "join"])) {
        match query[at + 1..].iter().find(|it| !matches!(it, Part::Neutral)) {
            Some(Part::Name(name)) if tables.contains_key(name) => {
                read.extend(tables[name].iter().map(|it| &**it));
            }
            _ => return false,
        }
    }
    let is_integer = |name: &str| is_integer_in(&read, name);
    let only_names = |item: &[Part]| item.iter().all(|it| !matches!(it, Part::Other(_)));
    let mut items = query.split(|it| it.is(&SEPARATORS));
    select.is(&["select"]) && items.all(|it| only_names(it) || computes(it, &is_integer))
}

fn computed_default(column: &Column) -> Option<&String> {
    match &column.default {
        Some(ColumnDefault::Expression(sql)) => Some(sql),
        _ => None,
    }
}

/// MariaDB's literal default of a TEXT or a BLOB is such an expression here.
fn is_ascii_literal(sql: &str) -> bool {
    let tokens = tokenize(sql.as_bytes(), SqlMode::default()).unwrap_or_default();
    sql.is_ascii()
        && matches!(&tokens[..], [it] if matches!(it.token, Token::SingleQuotedString(_)))
}

/// MariaDB's type JSON has this check, which changes no value.
fn is_of_json(sql: &str) -> bool {
    let mut parts = parts(sql.as_bytes()).unwrap_or_default();
    parts.retain(|it| !matches!(it, Part::Neutral));
    matches!(&parts[..], [call, Part::Name(_)] if call.is(&["json_valid"]))
}

fn computes(parts: &[Part], is_integer: &dyn Fn(&str) -> bool) -> bool {
    parts.iter().all(|part| match part {
        Part::Name(name) => is_integer(name),
        Part::Neutral => true,
        Part::Other(_) => part.is(&OPERATORS) || part.is(&CONNECTIVES),
    })
}

/// Whether there are columns of this name, and all of them are integers.
fn is_integer_in(tables: &[&Table], name: &str) -> bool {
    let columns = tables.iter().flat_map(|it| &it.columns);
    let mut named = columns.filter(|it| same_name(&it.name, name)).peekable();
    named.peek().is_some() && named.all(|it| it.ty.is_integer())
}

fn parts(text: &[u8]) -> Option<Vec<Part>> {
    let (tokens, mut parts) = (tokenize(text, SqlMode::default()).ok()?, Vec::new());
    for (at, token) in tokens.iter().enumerate() {
        parts.push(match (&token.token, tokens.get(at + 1).map(|it| &it.token)) {
            (Token::Period, _) | (Token::Word(_), Some(Token::Period)) => continue,
            // A quoted name before a parenthesis is that of a stored function.
            (Token::Word(word), next)
                if word.quote_style == Some('`') && next != Some(&Token::LParen) =>
            {
                Part::Name(word.value.to_lowercase())
            }
            (Token::Number(digits), _) if digits.parse::<i64>().is_ok() => Part::Neutral,
            (Token::LParen | Token::RParen, _) => Part::Neutral,
            _ => Part::Other(String::from_utf8_lossy(&text[byte_range(token)]).to_lowercase()),
        });
    }
    Some(parts)
}

impl Part {
    fn is(&self, words: &[&str]) -> bool {
        matches!(self, Part::Other(word) if words.contains(&word.as_str()))
    }
}
