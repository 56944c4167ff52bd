//! Refuses a cascading foreign key or a rollback on a table whose engine ignores it on the source.
//!
//! A session may have a default engine of its own, which no event has. But a table shows its engine
//! whenever it gets rows, because only an engine with transactions commits by XID. A cascade needs
//! rows, so it is never too late to stop then.

use sql_ddl::table_definition::draft::names_other_engine;
use sql_engine::catalog::StoredTable;
use sql_engine::session::Session;
use sql_engine::syntax::change::Change;
use sql_engine::syntax::definition::Definition;
use sql_query::schema::{ForeignKey, Table};
use sql_replication::replica;
use sql_replication::{Query, Setting};
use sql_types::{Error, Result};

/// Gives a new table that names no engine the source's default. All but InnoDB count as MyISAM.
pub fn add_default(query: &Query, definition: &mut Definition) {
    let Definition::CreateTable(table) = definition else { return };
    if table.like.is_none()
        && names_other_engine(&table.changes).is_none()
        && query.settings.contains(&Setting::OtherDefaultEngine)
    {
        table.changes.push(Change::Engine("MyISAM".into()));
    }
}

/// Checks the foreign keys that a definition adds.
pub fn check_keys(has_other_engine: bool, changes: &[Change]) -> Result<()> {
    let adds_key = changes.iter().any(|it| matches!(it, Change::AddForeignKey(_)));
    if has_other_engine && adds_key { Err(ignored()) } else { Ok(()) }
}

/// A table that is converted to InnoDB does not get the foreign keys that it has ignored.
pub async fn check_conversion(
    session: &Session,
    old: &StoredTable,
    changes: &[Change],
) -> Result<()> {
    if names_other_engine(changes) != Some(false) || !has_cascades(&old.table) {
        return Ok(());
    }
    let shown = replica::source_definition(&session.engine().replication.replica, &old.table.name);
    let count = old.table.foreign_keys.len();
    let has_them = shown.await.is_ok_and(|text| text.matches(" FOREIGN KEY (").count() >= count);
    if has_them { Ok(()) } else { Err(ignored()) }
}

/// Checks the tables that a statement has written before it was rolled back. A source logs such a
/// statement only if its transaction has also written a table that keeps the rows.
pub async fn check_rollback(session: &Session, written: &[&Table]) -> Result<()> {
    for Table { name, .. } in written {
        let shown = replica::source_definition(&session.engine().replication.replica, name);
        if session.catalog().table(name).is_some_and(|it| it.has_other_engine)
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

/// Checks a table whose engine has no transactions on the source, and remembers that.
pub async fn note_other(session: &mut Session, table: &Table) -> Result<()> {
    if has_cascades(table) {
        let Error { code, message, .. } = ignored();
        return Err(Error::new(
            code,
            format!("{message}; run COPY TABLE for it, and START REPLICA"),
        ));
    }
    if session.catalog().table(&table.name).is_some_and(|it| !it.has_other_engine) {
        let shown = replica::source_definition(&session.engine().replication.replica, &table.name);
        if shown.await.is_ok_and(|text| text.contains("\n) ENGINE=BLACKHOLE")) {
            return Err(Error::unsupported(
                "rows that the source's engine BLACKHOLE discards; leave the table out with a filter",
            ));
        }
        sql_ddl::amend(session, table, |stored| stored.has_other_engine = true).await?;
    }
    Ok(())
}

fn has_cascades(table: &Table) -> bool {
    table.foreign_keys.iter().any(ForeignKey::changes_rows)
}

fn ignored() -> Error {
    Error::unsupported("a foreign key on a table whose engine ignores it on the source")
}
