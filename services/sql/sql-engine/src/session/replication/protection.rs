//! Keeps clients from changing the databases that an import fills or that a replica follows, while
//! the cluster's other databases stay in use.
//!
//! The catalog has the marks, so a writer needs no request to know of them. They lie among the global
//! variables, under names that no variable can have.

use crate::catalog::stored::{Key, Record};
use crate::catalog::{Catalog, Edit};
use crate::session::Session;
use sql_replication::replica::Filter;
use sql_types::{Error, Result};
use std::collections::BTreeSet;

/// A database's name follows.
const IMPORTING: &str = "importing ";
/// `+` and a name follow for one database, `*` for all, and `-` and a name for an exception from that.
const FOLLOWING: &str = "following ";

/// Marks these databases as being imported, and no others.
pub async fn mark_imported(session: &mut Session, databases: &BTreeSet<String>) -> Result<()> {
    store(session, IMPORTING, databases).await
}

/// Marks the databases that pass a filter as followed, or without a filter none.
pub async fn mark_followed(session: &mut Session, filter: Option<&Filter>) -> Result<()> {
    let mut marks = BTreeSet::new();
    if let Some(filter) = filter {
        let named = filter.databases.iter().chain(filter.tables.iter().map(|it| &it.database));
        marks.extend(named.map(|name| format!("+{name}")));
        let mut others = Vec::from_iter(&filter.ignored_databases);
        if marks.is_empty() {
            marks.insert("*".to_owned());
            others.extend(&filter.own_databases);
        }
        marks.extend(others.iter().map(|name| format!("-{name}")));
    }
    store(session, FOLLOWING, &marks).await
}

/// Lets clients write to the followed databases.
pub(crate) fn release_followed(edit: &mut Edit) -> Result<()> {
    replace(edit, FOLLOWING, &BTreeSet::new())
}

/// Whether the replica protects single databases.
pub(crate) fn has_followed(catalog: &Catalog) -> bool {
    marks(catalog, FOLLOWING).next().is_some()
}

/// Whether a database gets its changes from a source.
pub fn is_followed(catalog: &Catalog, database: &str) -> bool {
    let has =
        |sign: char| marks(catalog, FOLLOWING).any(|it| it.strip_prefix(sign) == Some(database));
    (has('+') || marks(catalog, FOLLOWING).any(|it| it == "*")) && !has('-')
}

/// Fails if a client is about to change a marked database.
pub fn check(session: &Session, database: &str) -> Result<()> {
    let message = if session.access.caller().is_none() {
        return Ok(());
    } else if marks(&session.catalog, IMPORTING).any(|it| it == database) {
        format!(
            "The import of the database '{database}' is incomplete. Let it finish, run it again to \
             resume it, or give it up with RESET REPLICA ALL"
        )
    } else if is_followed(&session.catalog, database) {
        format!(
            "The database '{database}' is read-only while the cluster follows its source. Write \
             there, or take the database over with SWITCHOVER"
        )
    } else {
        return Ok(());
    };
    Err(Error::new(1290, message))
}

fn marks<'a>(catalog: &'a Catalog, prefix: &'static str) -> impl Iterator<Item = &'a str> {
    catalog.globals.keys().filter_map(move |name| name.strip_prefix(prefix))
}

async fn store(session: &mut Session, prefix: &'static str, all: &BTreeSet<String>) -> Result<()> {
    let mut edit = session.edit_catalog().await?;
    if marks(edit.catalog(), prefix).eq(all.iter().map(String::as_str)) {
        edit.transaction().rollback().await;
        return Ok(());
    }
    replace(&mut edit, prefix, all)?;
    edit.commit().await?;
    session.refresh().await
}

fn replace(edit: &mut Edit, prefix: &'static str, wanted: &BTreeSet<String>) -> Result<()> {
    let marked = BTreeSet::from_iter(marks(edit.catalog(), prefix).map(String::from));
    for mark in marked.difference(wanted) {
        edit.remove(Key::Global(format!("{prefix}{mark}")))?;
    }
    for mark in wanted.difference(&marked) {
        edit.put(Record::Global { name: format!("{prefix}{mark}"), value: true.into() })?;
    }
    Ok(())
}
