//! Logs a new column whose default, such as `(UUID())`, has another value each time.
//!
//! A MySQL replica refuses to add one. So the binlog has the statement without such defaults, then
//! an update of each row to its values, which [`repeat`](super::repeat) logs, and then the defaults.

use sql_engine::syntax::varying::{is_word, varying_part};
use sql_engine::text::{quote_name, quote_names};
use sql_query::schema::{Column, ColumnDefault, ColumnId, Table};
use sql_query::syntax::{Token, byte_range, tokenize};
use sql_types::{Result, SqlMode};

/// The columns with such a default that `new` has and `old` does not.
pub fn added(old: &Table, new: &Table) -> Vec<ColumnId> {
    varying(new).map(|(column, _)| column.id).filter(|id| id.0 >= old.next_column_id).collect()
}

/// An ALTER TABLE without such defaults in the definitions of its columns.
pub fn remove(text: &[u8], mode: SqlMode) -> Result<Vec<u8>> {
    let (tokens, mut text) = (tokenize(text, mode)?, text.to_vec());
    for at in 1..tokens.len().saturating_sub(1) {
        if !is_word(&tokens[at], "DEFAULT")
            || tokens[at + 1].token != Token::LParen
            || is_word(&tokens[at - 1], "SET")
        {
            continue;
        }
        let mut depth = 0;
        let closes = |end: &usize| {
            depth += i32::from(tokens[*end].token == Token::LParen);
            depth -= i32::from(tokens[*end].token == Token::RParen);
            depth == 0
        };
        let clause = &tokens[at..=(at + 1..tokens.len()).find(closes).unwrap_or(at)];
        if varying_part(clause).is_some() {
            clause.iter().for_each(|token| text[byte_range(token)].fill(b' '));
        }
    }
    Ok(text)
}

/// The statement that sets all such defaults of a table.
pub fn restore(table: &Table) -> String {
    let clause = |(column, sql): (&Column, &str)| {
        format!("ALTER {} SET DEFAULT ({sql})", quote_name(&column.name))
    };
    let name = quote_names([&*table.name.database, &*table.name.name], ".");
    format!("ALTER TABLE {name} {}", Vec::from_iter(varying(table).map(clause)).join(", "))
}

fn varying(table: &Table) -> impl Iterator<Item = (&Column, &str)> {
    table.columns.iter().filter_map(|column| {
        let Some(ColumnDefault::Expression(sql)) = &column.default else { return None };
        varying_part(&tokenize(sql.as_bytes(), SqlMode::default()).ok()?)?;
        Some((column, sql.as_str()))
    })
}
