//! Finds the tables that the triggers of a table use, also through routines.
//!
//! A body cannot be planned outside of a call, so its names are found by their place in its text.
//! All tables that an UPDATE or a DELETE joins count as written.

use crate::catalog::Catalog;
use crate::catalog::programs::StoredProgram;
use crate::syntax::cursor::Cursor;
use crate::syntax::program::Kind;
use sql_query::schema::TableName;
use sql_query::syntax::{Token, tokenize};
use sql_types::Result;
use std::collections::{BTreeMap, BTreeSet};

const MODIFIERS: &[&str] = &["IGNORE", "LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED", "QUICK", "INTO"];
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
    let mut pending = Vec::from_iter(catalog.programs.triggers_of(table));
    let (mut tables, mut seen) = (BTreeMap::new(), BTreeSet::new());
    while let Some(program) = pending.pop() {
        if !seen.insert(program.key()) {
            continue;
        }
        for (name, used) in names(program)? {
            match used {
                Use::Routine(kind) => pending.extend(catalog.programs.get(kind, &name)),
                Use::Table(writes) if catalog.objects.contains_key(&name) => {
                    *tables.entry(name).or_default() |= writes;
                }
                Use::Table(_) => {}
            }
        }
    }
    Ok(tables)
}

fn names(program: &StoredProgram) -> Result<Vec<(TableName, Use)>> {
    let text = program.body.as_bytes();
    let tokens = tokenize(text, program.sql_mode())?;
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
        } else if cursor.take_any(&["UPDATE", "DELETE"]).is_some() {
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
            let name = take_name(&mut cursor, &program.name.database);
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
