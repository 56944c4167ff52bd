//! The source's stored programs, views and indexes that could not be created here.
//!
//! The rows that programs change are replicated, so the replica goes on without them, and its status
//! names them. A note is written or removed before the applier's position passes its statement.

use super::state::{self, BUCKET};
use crate::binlog::query::Query;
use crate::database_error;
use crate::replica::sql_text::subject::{self, Subject};
use handle::db::Database;
use serde::{Deserialize, Serialize};
use sql_query::schema::TableName;
use sql_types::{Error, Result};
use std::collections::BTreeSet;

const KEY: &str = "missing programs";
/// With more than these, the replica stops.
const PROGRAMS_MAX: usize = 2000;

/// A program that the source has and this cluster lacks.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MissingProgram {
    /// Such as `TRIGGER`.
    pub kind: String,
    /// Its database and name.
    pub name: TableName,
    /// That of a trigger.
    pub table: Option<TableName>,
    /// Why it could not be created.
    pub reason: String,
}

impl MissingProgram {
    fn is(&self, kind: &str, name: &TableName) -> bool {
        key(&self.kind, &self.name) == key(kind, name)
    }
}

/// Only the names of triggers are case-sensitive.
fn key(kind: &str, TableName { database, name }: &TableName) -> [String; 3] {
    let name = if kind == "TRIGGER" { name.clone() } else { name.to_lowercase() };
    [kind.into(), database.clone(), name]
}

/// The program that a statement defines, changes or drops.
pub fn program_name(query: &Query) -> Option<TableName> {
    if let Subject::Program(program) = Subject::of(query) { Some(program.name) } else { None }
}

/// Says that the replica goes on without a view of the source.
pub fn warn_of_view(view: &TableName, error: &Error) {
    let view = format!("{}.{}", view.database, view.name);
    tracing::warn!(view, %error, "the SQL replica goes on without a view of its source");
}

/// Says that the replica goes on without an index of the source.
pub fn warn_of_index(table: &TableName, error: &Error) {
    let table = format!("{}.{}", table.database, table.name);
    tracing::warn!(table, %error, "the SQL replica goes on without an index of its source");
}

pub async fn all(db: &Database) -> Result<Vec<MissingProgram>> {
    Ok(state::read(db, KEY).await?.unwrap_or_default())
}

pub async fn add(db: &Database, programs: Vec<MissingProgram>) -> Result<()> {
    let all = merged(all(db).await?, programs);
    if all.len() > PROGRAMS_MAX {
        return Err(Error::unsupported(format!(
            "more than {PROGRAMS_MAX} stored programs that cannot be created here; leave their \
             databases out with a filter"
        )));
    }
    state::write(db, KEY, &all).await
}

/// Of several notes about one program, the last stays.
fn merged(known: Vec<MissingProgram>, new: Vec<MissingProgram>) -> Vec<MissingProgram> {
    let shorten =
        |it: MissingProgram| MissingProgram { reason: format!("{:.200}", it.reason), ..it };
    let (all, mut seen) = (known.into_iter().chain(new.into_iter().map(shorten)), BTreeSet::new());
    let mut all = Vec::from_iter(all.rev().filter(|it| seen.insert(key(&it.kind, &it.name))));
    all.reverse();
    all
}

/// Removes the programs that a definition drops, and lets triggers follow their tables' names.
pub async fn follow(db: &Database, query: &Query, subject: &Subject) -> Result<()> {
    let begins =
        |verb| subject::names(query).first().is_some_and(|it| it.eq_ignore_ascii_case(verb));
    let matters = match subject {
        Subject::Program(program) => program.verb == "DROP",
        Subject::Database(_) => begins("DROP"),
        Subject::Tables(tables) => tables.names.len() > 1,
        Subject::Dropped(_) => true,
        Subject::Rows(_) | Subject::Other => false,
    };
    let before = if matters { all(db).await? } else { Vec::new() };
    let mut after = before.clone();
    after.retain(|it| match subject {
        Subject::Program(program) => !it.is(program.kind, &program.name),
        Subject::Database(name) => it.name.database != *name,
        Subject::Dropped(tables) => !it.table.iter().any(|table| tables.names.contains(table)),
        _ => true,
    });
    if let Subject::Tables(tables) = subject {
        for [old, new] in tables.names.as_chunks().0 {
            let tables = after.iter_mut().filter_map(|it| it.table.as_mut());
            tables.filter(|it| **it == *old).for_each(|it| it.clone_from(new));
        }
    }
    if after == before { Ok(()) } else { state::write(db, KEY, &after).await }
}

pub async fn forget(db: &Database) -> Result<()> {
    db.delete(&BUCKET, KEY).await.map_err(database_error)
}

#[cfg(test)]
#[test]
fn a_later_note_replaces_that_of_the_same_program() {
    let note = |kind: &str, name: &str| {
        let name = TableName { database: "d".into(), name: name.into() };
        MissingProgram { kind: kind.into(), name, table: None, reason: String::new() }
    };
    let known = vec![note("EVENT", "e"), note("TRIGGER", "t")];
    let all = merged(known, vec![note("TRIGGER", "T"), note("EVENT", "E"), note("FUNCTION", "e")]);
    assert_eq!(Vec::from_iter(all.iter().map(|it| &*it.name.name)), ["t", "T", "E", "e"]);
}
