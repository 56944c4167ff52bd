//! Keeps clients from changing the tables of an unfinished import.
//!
//! The catalog has a mark for each of its databases, so a writer needs no request to know of it.
//! The marks lie among the global variables, under names that no variable can have.

use crate::catalog::stored::{Key, Record};
use crate::session::Session;
use sql_query::schema::TableName;
use sql_types::{Error, Result};
use std::collections::BTreeSet;

const PREFIX: &str = "importing ";

/// Marks these databases, and no others.
pub async fn mark(session: &mut Session, databases: &BTreeSet<String>) -> Result<()> {
    let wanted = BTreeSet::from_iter(databases.iter().map(|it| format!("{PREFIX}{it}")));
    let mut edit = session.edit_catalog().await?;
    let names = edit.catalog().globals.keys().filter(|it| it.starts_with(PREFIX));
    let marked = BTreeSet::from_iter(names.cloned());
    if marked == wanted {
        edit.transaction().rollback().await;
        return Ok(());
    }
    for name in marked.difference(&wanted) {
        edit.remove(Key::Global(name.clone()))?;
    }
    for name in wanted.difference(&marked) {
        edit.put(Record::Global { name: name.clone(), value: true.into() })?;
    }
    edit.commit().await?;
    session.refresh().await
}

/// Fails if a client is about to change a table in a marked database.
pub fn check(session: &Session, TableName { database, .. }: &TableName) -> Result<()> {
    let mut marked = session.catalog.globals.keys().filter_map(|it| it.strip_prefix(PREFIX));
    if !marked.any(|it| it == database.as_str()) || session.access.caller().is_none() {
        return Ok(());
    }
    let message = format!(
        "The import of the database '{database}' is incomplete. Let it finish, run it again to \
         resume it, or give it up with RESET REPLICA ALL"
    );
    Err(Error::new(1290, message))
}
