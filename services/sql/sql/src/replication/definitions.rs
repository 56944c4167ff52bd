//! Gives the text of a replicated definition the meaning that it had on the source.

use super::determinism::is_word;
use sql_engine::syntax::change::Change;
use sql_engine::syntax::column::ColumnSpec;
use sql_engine::syntax::cursor::Cursor;
use sql_engine::syntax::definition::Definition;
use sql_engine::syntax::{self, Statement};
use sql_query::syntax::{byte_range, tokenize};
use sql_replication::Query;
use sql_replication::replica::dialect;
use sql_types::{Error, Kind, Result, SqlMode};

/// What the type JSON is another name for on MariaDB.
const MARIADB_JSON: &[u8] = b"LONGTEXT CHARACTER SET utf8mb4 COLLATE utf8mb4_bin";

/// The text that means here what `text` meant on the source.
pub fn translate(query: &Query, text: &[u8]) -> Result<Vec<u8>> {
    let tokens = tokenize(text, query.mode)?;
    let mut cursor = Cursor::new(text, &tokens);
    let kind = cursor
        .take_any(&["CREATE", "ALTER"])
        .and_then(|_| cursor.take_any(&["TABLE", "DATABASE", "SCHEMA"]));
    let Some(kind) = kind else { return Ok(text.to_vec()) };
    let text = dialect::with_collations(text, query.mode, query.utf8mb4_collation)?;
    if kind != "TABLE" || !query.is_mariadb {
        return Ok(text);
    }
    if dialect::has_mariadb_key(&text, query.mode)? {
        return Err(Error::unsupported("MariaDB's own forms of foreign keys"));
    }
    with_json_as_text(dialect::with_text_defaults(&text, query.mode)?, query.mode)
}

/// The word JSON may also be a name. It is a type where replacing it leaves one JSON column fewer.
fn with_json_as_text(mut text: Vec<u8>, mode: SqlMode) -> Result<Vec<u8>> {
    let count = |text: &[u8]| match syntax::parse(text, mode) {
        Ok(Statement::Definition(it)) => {
            Some(columns(&it).filter(|it| it.ty.kind == Kind::Json).count())
        }
        _ => None,
    };
    let tokens = tokenize(&text, mode)?;
    for place in tokens.iter().rev().filter(|it| is_word(it, "JSON")).map(byte_range) {
        let replaced = [&text[..place.start], MARIADB_JSON, &text[place.end..]].concat();
        if count(&replaced).zip(count(&text)).is_some_and(|(after, before)| after < before) {
            text = replaced;
        }
    }
    Ok(text)
}

pub fn columns(definition: &Definition) -> impl Iterator<Item = &ColumnSpec> {
    definition.changes().iter().filter_map(|change| match change {
        Change::AddColumn(column, _) | Change::ReplaceColumn(_, column, _) => Some(column),
        _ => None,
    })
}
