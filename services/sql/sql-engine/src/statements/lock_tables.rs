//! LOCK TABLES: finds the stored tables behind its names, and has the session lock them.

use super::trigger_tables;
use crate::access;
use crate::catalog::Object;
use crate::session::lock_order::LockOrder;
use crate::session::{Session, locks};
use crate::syntax::cursor::Name;
use crate::text::quote_name;
use sql_query::schema::TableName;
use sql_types::Result;
use std::collections::BTreeMap;

pub async fn run(session: &mut Session, wanted: &[(Name, bool)]) -> Result<()> {
    session.transactions.commit().await?;
    session.locks.unlock_named_tables().await;
    let mut tables = BTreeMap::new();
    for (name, writes) in wanted {
        let name = session.resolve(name)?;
        if !session.tables.is_temporary(&name) {
            session.access().require_in_database(&access::LOCK, &name)?;
            session.access().require_if_strict(&access::SELECT, &name)?;
            for name in with_base_tables(session, name).await? {
                *tables.entry(name).or_default() |= *writes;
            }
        }
    }
    add_tables_of_triggers(session, &mut tables).await?;
    let (mut attempt, mut order) = (1, LockOrder::default());
    loop {
        match locks::lock_tables(session, tables.clone(), &mut order).await {
            Err(error) if order.retries(&error, attempt) => attempt += 1,
            done => return done,
        }
    }
}

/// Adds what the triggers of the written tables use, and what the triggers of those use.
async fn add_tables_of_triggers(
    session: &mut Session,
    tables: &mut BTreeMap<TableName, bool>,
) -> Result<()> {
    let mut pending = Vec::from_iter(tables.iter().filter(|it| *it.1).map(|it| it.0.clone()));
    while let Some(table) = pending.pop() {
        for (used, writes) in trigger_tables::find(session.catalog(), &table)? {
            if session.tables.is_temporary(&used) {
                continue;
            }
            for name in with_base_tables(session, used).await? {
                let is_written = tables.entry(name.clone()).or_default();
                if writes && !std::mem::replace(is_written, true) {
                    pending.push(name);
                }
            }
        }
    }
    Ok(())
}

/// Returns a name and, if it is that of a view, the names of the tables that the view reads.
async fn with_base_tables(session: &mut Session, name: TableName) -> Result<Vec<TableName>> {
    session.refresh().await?;
    let mut names = Vec::new();
    if let Ok(Object::View(_)) = session.catalog().object(&name) {
        let (database, view) = (quote_name(&name.database), quote_name(&name.name));
        let (text, cx) = (format!("SELECT 1 FROM {database}.{view}"), session.new_context());
        // The session cannot use a view that it cannot plan, so there is nothing to protect.
        match sql_query::parse(text.as_bytes(), cx.mode)?.plan(session, &cx, &[]) {
            Ok(plan) => names.extend(plan.tables().iter().map(|(table, _)| table.name.clone())),
            Err(error) if error.is_interruption() => return Err(error),
            Err(_) => {}
        }
    }
    names.push(name);
    Ok(names)
}
