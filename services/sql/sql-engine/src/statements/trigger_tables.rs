//! Finds the tables that the triggers of a table use, also through routines and views.
//!
//! A body cannot be planned outside of a call, so its names are found by their place in its text.
//! All tables that an UPDATE or a DELETE joins count as written.

use crate::catalog::programs::StoredProgram;
use crate::catalog::{Catalog, Object};
use crate::syntax::cursor::Cursor;
use crate::syntax::program::Kind;
use sql_query::schema::TableName;
use sql_query::syntax::{Token, tokenize};
use sql_types::{Result, SqlMode};
use std::collections::{BTreeMap, BTreeSet};

const MODIFIERS: &[&str] = &["IGNORE", "LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED", "INTO"];
/// The words after which a comma no longer separates tables.
const CLAUSES: &[&str] = &[
    "SELECT",
    "SET",
    "WHERE",
    "GROUP BY",
    "ORDER BY",
    "LIMIT",
    "VALUES",
    "KEY UPDATE",
    "FOR UPDATE",
];

/// What a body does with a name.
enum Use {
    /// Whether it writes the table.
    Table(bool),
    Routine(Kind),
}

/// Returns the existing tables and views, and whether each is written.
pub fn find(catalog: &Catalog, table: &TableName) -> Result<BTreeMap<TableName, bool>> {
    let of_program = |it: &StoredProgram| names(&it.body, it.sql_mode(), &it.name.database);
    let (mut pending, mut tables, mut seen) = (Vec::new(), BTreeMap::new(), BTreeSet::new());
    for trigger in catalog.programs.triggers_of(table) {
        pending.extend(of_program(trigger)?);
    }
    while let Some((name, used)) = pending.pop() {
        match used {
            Use::Routine(kind) => {
                if let Some(routine) = catalog.programs.get(kind, &name)
                    && seen.insert(routine.key())
                {
                    pending.extend(of_program(routine)?);
                }
            }
            Use::Table(writes) => {
                let Some(object) = catalog.objects.get(&name) else { continue };
                if let (Object::View(stored), false) = (object, tables.contains_key(&name)) {
                    let database = stored.view.default_database.as_ref().unwrap_or(&name.database);
                    let found = names(&stored.view.query, SqlMode::default(), database);
                    pending.extend(found.unwrap_or_default());
                }
                *tables.entry(name).or_default() |= writes;
            }
        }
    }
    Ok(tables)
}

fn names(text: &str, mode: SqlMode, database: &str) -> Result<Vec<(TableName, Use)>> {
    let text = text.as_bytes();
    let tokens = tokenize(text, mode)?;
    let (mut cursor, mut found) = (Cursor::new(text, &tokens), Vec::new());
    // Within a list of tables, `list` says whether they are written.
    let (mut list, mut outer_lists, mut expected) = (None, Vec::new(), None);
    while cursor.peek() != &Token::EOF {
        let is_call = cursor.peek_at(1) == &Token::LParen;
        if cursor.take_token(&Token::SemiColon) || cursor.take_any(CLAUSES).is_some() {
            (list, expected) = (None, None);
        } else if cursor.take_any(MODIFIERS).is_some() {
        } else if !is_call && cursor.take_any(&["INSERT", "REPLACE"]).is_some() {
            expected = Some(Use::Table(true));
        } else if cursor
            .take_any(&["UPDATE", "DELETE LOW_PRIORITY QUICK", "DELETE QUICK", "DELETE"])
            .is_some()
        {
            (list, expected) = (Some(true), Some(Use::Table(true)));
        } else if cursor.take_any(&["FROM", "JOIN", "STRAIGHT_JOIN", "TABLE"]).is_some() {
            expected = Some(Use::Table(*list.get_or_insert(false)));
        } else if cursor.take_token(&Token::Comma) || !is_call && cursor.take("USING") {
            expected = list.map(Use::Table);
        } else if cursor.take("CALL") {
            expected = Some(Use::Routine(Kind::Procedure));
        } else if cursor.take_token(&Token::LParen) {
            outer_lists.push(list);
            list = list.filter(|_| expected.is_some());
        } else if cursor.take_token(&Token::RParen) {
            (list, expected) = (outer_lists.pop().flatten(), None);
        } else {
            let name = take_name(&mut cursor, database);
            let call = (cursor.peek() == &Token::LParen).then_some(Use::Routine(Kind::Function));
            found.extend(name.zip(expected.take().or(call)));
        }
    }
    Ok(found)
}

/// Skips a name with its database, or else one token.
fn take_name(cursor: &mut Cursor, database: &str) -> Option<TableName> {
    let (first, second) = (cursor.peek(), (cursor.peek_at(1), cursor.peek_at(2)));
    cursor.advance();
    let Token::Word(first) = first else { return None };
    let (Token::Period, Token::Word(second)) = second else {
        return Some(TableName { database: database.to_owned(), name: first.value.clone() });
    };
    cursor.advance();
    cursor.advance();
    Some(TableName { database: first.value.clone(), name: second.value.clone() })
}
