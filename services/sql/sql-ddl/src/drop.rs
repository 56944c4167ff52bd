//! DROP DATABASE, DROP TABLE and TRUNCATE.

use super::operation::Operation;
use super::replica_safety::changefeeds;
use super::{programs, references};
use sql_engine::catalog::stored::Key;
use sql_engine::catalog::{Catalog, Edit, Object, StoredTable};
use sql_engine::syntax::cursor::Name;
use sql_engine::text::quote_names;
use sql_engine::{access, scratch};
use sql_query::schema::{Table, TableName};
use sql_types::{Error, Result};
use std::collections::BTreeSet;
use std::sync::Arc;

/// Returns how many tables and views the database had.
pub async fn database(op: &mut Operation<'_>, name: &str, if_exists: bool) -> Result<u64> {
    op.session.access().require_database(&access::DROP, name)?;
    let names = |catalog: &Catalog| catalog.objects_in(name).map(|o| o.name().clone()).collect();
    op.lock(names).await?;
    let mut edit = op.edit().await?;
    if !edit.catalog().databases.contains_key(name) {
        let message = format!("Can't drop database '{name}'; database doesn't exist");
        return op.tolerate(if_exists, Error::new(1008, message)).map(|()| 0);
    }
    let names: BTreeSet<TableName> = names(edit.catalog());
    let dropped = remove(op, &mut edit, &names)?;
    dropped.iter().try_for_each(|table| changefeeds::emptied(op, &table.name))?;
    programs::drop_all(&mut edit, name)?;
    edit.remove(Key::Database(name.to_owned()))?;
    op.publish_database(edit, name).await?;
    scratch::forget_counters(op.session.store(), &dropped).await;
    op.session.database.take_if(|current| current == name);
    Ok(names.len() as u64)
}

pub async fn tables(
    op: &mut Operation<'_>,
    names: &[Name],
    only_temporary: bool,
    if_exists: bool,
) -> Result<()> {
    let (mut temporary, mut stored) = (BTreeSet::new(), BTreeSet::new());
    for name in names {
        let name = op.session.resolve(name)?;
        let repeated = Error::new(1066, format!("Not unique table/alias: '{}'", name.name));
        let is_temporary = op.session.tables.is_temporary(&name);
        if !is_temporary && !only_temporary {
            op.session.access().require(&access::DROP, &name)?;
            op.session.locks.check_write(&name)?;
            op.session.catalog().check_not_built_in(&name.database)?;
        }
        // A function or a trigger must not take a table away from the statement that runs it.
        let in_use = &op.session.programs.tables_in_use;
        if op.session.tables.temporary(&name).is_some_and(|it| in_use.contains(&it.table.id)) {
            return Err(Error::new(1137, format!("Can't reopen table: '{}'", name.name)));
        }
        if !(if is_temporary { &mut temporary } else { &mut stored }).insert(name) {
            return Err(repeated);
        }
    }
    if !only_temporary {
        op.lock(|_| stored.clone()).await?;
    }
    let logged = logged_drop(&stored, op.session.database.as_deref(), if_exists);
    let exists = |name: &TableName| !only_temporary && op.session.catalog().table(name).is_some();
    let (stored, missing): (BTreeSet<_>, BTreeSet<_>) = stored.into_iter().partition(exists);
    if !missing.is_empty() {
        op.tolerate(if_exists, unknown_tables(&missing))?;
    }
    if !stored.is_empty() {
        let mut edit = op.edit().await?;
        let dropped = remove(op, &mut edit, &stored)?;
        op.publish_text(edit, logged.as_bytes()).await?;
        scratch::forget_counters(op.session.store(), &dropped).await;
    }
    temporary.iter().for_each(|name| op.session.tables.remove(name));
    Ok(())
}

/// Gives the table a new id, and with it an empty range of keys and new counters.
pub async fn truncate(op: &mut Operation<'_>, name: &Name) -> Result<()> {
    let name = op.session.resolve(name)?;
    if !op.session.tables.is_temporary(&name) {
        op.session.access().require(&access::DROP, &name)?;
        op.session.locks.check_write(&name)?;
        op.lock(|_| [name.clone()].into()).await?;
    }
    let (old, id) = (op.session.base_table(&name)?, op.new_table_id().await?);
    let table = Arc::new(Table { id, ..Table::clone(&old.table) });
    let mut new = StoredTable { table, statistics: None, ..StoredTable::clone(&old) };
    if old.table.temporary {
        op.session.engine().scratch.mark(op.session.store(), id).await?;
        op.session.tables.remove(&name);
        op.session.tables.add(new);
        return Ok(());
    }
    let mut edit = op.edit().await?;
    if op.session.variables.settings.foreign_key_checks
        && let Some((child, key)) = references::referrer(edit.catalog(), &name, |c| *c == name)
    {
        let message = format!(
            "Cannot truncate a table referenced in a foreign key constraint (`{}`.`{}`, \
             CONSTRAINT `{}`)",
            child.name.database, child.name.name, key.name
        );
        return Err(Error::new(1701, message));
    }
    new.complete_since = edit.catalog().generation;
    scratch::destroy(&op.txn, old.table.id);
    edit.put_table(new)?;
    op.publish(edit).await?;
    scratch::forget_counters(op.session.store(), &[Arc::clone(&old.table)]).await;
    Ok(())
}

pub fn unknown_tables(names: &BTreeSet<TableName>) -> Error {
    let names: Vec<_> = names.iter().map(|n| format!("{}.{}", n.database, n.name)).collect();
    Error::new(1051, format!("Unknown table '{}'", names.join(",")))
}

/// The statement for the binlog. It leaves out the temporary tables, because a replica would drop
/// the stored tables that they hide.
pub fn logged_drop(stored: &BTreeSet<TableName>, current: Option<&str>, if_exists: bool) -> String {
    let quote = |TableName { database, name }: &TableName| {
        let database = Some(&**database).filter(|it| Some(*it) != current);
        quote_names(database.into_iter().chain([&**name]), ".")
    };
    let names = Vec::from_iter(stored.iter().map(quote)).join(",");
    let condition = if if_exists { "IF EXISTS " } else { "" };
    format!("DROP TABLE {condition}{names} /* generated by server */")
}

/// Removes tables and views, and returns the tables.
pub fn remove(
    op: &Operation,
    edit: &mut Edit,
    names: &BTreeSet<TableName>,
) -> Result<Vec<Arc<Table>>> {
    let mut tables = Vec::new();
    for name in names {
        if let Some(Object::Table(stored)) = edit.catalog().objects.get(name) {
            if op.session.variables.settings.foreign_key_checks
                && let Some((child, key)) =
                    references::referrer(edit.catalog(), name, |child| names.contains(child))
            {
                let message = format!(
                    "Cannot drop table '{}' referenced by a foreign key constraint '{}' on table \
                     '{}'.",
                    name.name, key.name, child.name.name
                );
                return Err(Error::new(3730, message));
            }
            scratch::destroy(&op.txn, stored.table.id);
            tables.push(Arc::clone(&stored.table));
        }
        programs::triggers::drop_all(edit, name)?;
        edit.remove(Key::Object(name.clone()))?;
    }
    Ok(tables)
}
