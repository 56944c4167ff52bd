//! Refuses a cascading foreign key or a rollback on a table whose engine ignores it on the source.
//!
//! A session may have a default engine of its own, which no event has. The receiver asks the
//! source for a table's engine, but the table may be gone, converted or hidden by then. A table
//! also shows its engine whenever it gets rows, because only an engine with transactions commits
//! by XID. A cascade needs rows, so it is never too late to stop then.

use crate::catalog::StoredTable;
use crate::ddl;
use crate::schema::draft::names_other_engine;
use crate::session::Session;
use crate::syntax::change::Change;
use crate::syntax::definition::Definition;
use replication::replica::Probe;
use replication::{Query, Setting};
use sql_query::schema::{ForeignKey, ReferentialAction, Table};
use sql_types::{Error, Result, SqlMode};

/// Leaves out the foreign keys of a new table whose statement names an engine that ignores them.
/// Without NO_ENGINE_SUBSTITUTION, the source must confirm that it has used that engine.
pub fn ignore_keys(query: &Query, definition: &mut Definition) {
    let Definition::CreateTable(table) = definition else { return };
    table.ignores_foreign_keys = names_other_engine(&table.changes) == Some(true)
        && table.changes.iter().any(|change| matches!(change, Change::AddForeignKey(_)))
        && (query.mode.has(SqlMode::NO_ENGINE_SUBSTITUTION)
            || query.settings.contains(&Setting::OtherEngine));
}

/// Gives a new table that names no engine the one that it has on the source, or else the source's
/// default. All but InnoDB count as MyISAM.
pub fn add_default(query: &Query, definition: &mut Definition) {
    let Definition::CreateTable(table) = definition else { return };
    let is_other = |setting: &Setting| match setting {
        Setting::OtherDefaultEngine | Setting::OtherEngine => true,
        // The rows of a query come without an event that shows the engine.
        Setting::UnknownEngine => table.query.is_some(),
        _ => false,
    };
    if table.like.is_none()
        && names_other_engine(&table.changes).is_none()
        && query.settings.iter().any(is_other)
    {
        table.changes.push(Change::Engine("MyISAM".into()));
    }
}

/// Checks the foreign keys that a definition adds.
pub fn check_keys(has_other_engine: bool, changes: &[Change]) -> Result<()> {
    let cascades = |change: &Change| match change {
        Change::AddForeignKey(key) => writes(key.on_delete) || writes(key.on_update),
        _ => false,
    };
    match has_other_engine && changes.iter().any(cascades) {
        true => Err(ignored("if it is InnoDB, run the statement here and skip it")),
        false => Ok(()),
    }
}

/// A table that is converted to InnoDB does not get the foreign keys that it has ignored.
pub async fn check_conversion(
    session: &Session,
    query: &Query,
    old: &StoredTable,
    changes: &[Change],
) -> Result<()> {
    if names_other_engine(changes) != Some(false) || !has_cascades(&old.table) {
        return Ok(());
    }
    let replica = &session.engine.replication.replica;
    let shown = async { Probe::connect(replica, &old.table.name).await?.definition().await };
    let has_them = match shown.await {
        Ok(text) => text.matches(" FOREIGN KEY (").count() >= old.table.foreign_keys.len(),
        Err(_) => !query.settings.contains(&Setting::UnknownEngine),
    };
    let advice = "drop the keys here that the source lacks, or skip the statement if it has all";
    if has_them { Ok(()) } else { Err(ignored(advice)) }
}

/// Checks the tables that a statement has written before it was rolled back. A source logs such a
/// statement only if its transaction has also written a table that keeps the rows.
pub async fn check_rollback(session: &Session, written: &[&Table]) -> Result<()> {
    let replica = &session.engine.replication.replica;
    for Table { name, .. } in written {
        let shown = async { Probe::connect(replica, name).await?.definition().await };
        if session.catalog.table(name).is_some_and(|it| it.has_other_engine)
            || !shown.await.is_ok_and(|text| text.contains("\n) ENGINE=InnoDB"))
        {
            return Err(Error::unsupported(format!(
                "rolling back a statement event on {}.{}, which the source does not show as \
                 InnoDB, so it may have kept the rows; set binlog_format=ROW on the source",
                name.database, name.name
            )));
        }
    }
    Ok(())
}

/// Checks a table whose engine may have no transactions on the source.
pub fn check_written(table: &Table) -> Result<()> {
    if has_cascades(table) { Err(ignored("drop the key here")) } else { Ok(()) }
}

/// Checks a table whose engine has no transactions on the source, and remembers that.
pub async fn note_other(session: &mut Session, table: &Table) -> Result<()> {
    check_written(table)?;
    if session.catalog.table(&table.name).is_some_and(|it| !it.has_other_engine) {
        let replica = &session.engine.replication.replica;
        let shown = async { Probe::connect(replica, &table.name).await?.definition().await };
        if shown.await.is_ok_and(|text| text.contains("\n) ENGINE=BLACKHOLE")) {
            return Err(Error::unsupported(
                "rows that the source's engine BLACKHOLE discards; leave the table out with a filter",
            ));
        }
        ddl::amend(session, table, |stored| stored.has_other_engine = true).await?;
    }
    Ok(())
}

fn has_cascades(table: &Table) -> bool {
    table.foreign_keys.iter().any(ForeignKey::changes_rows)
}

fn writes(action: ReferentialAction) -> bool {
    matches!(action, ReferentialAction::Cascade | ReferentialAction::SetNull)
}

fn ignored(advice: &str) -> Error {
    Error::unsupported(format!(
        "a cascading foreign key on a table whose engine ignores it on the source; {advice}"
    ))
}
