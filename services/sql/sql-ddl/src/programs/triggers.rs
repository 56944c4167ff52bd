//! CREATE TRIGGER and DROP TRIGGER.
//!
//! Both take the table's metadata lock. So they wait for the transactions that have written it, and
//! every later write on any node is planned with the new catalog.

use crate::operation::Operation;
use sql_engine::access;
use sql_engine::catalog::programs::{self, Detail, StoredProgram, Trigger};
use sql_engine::catalog::stored::Record;
use sql_engine::catalog::{Catalog, Edit};
use sql_engine::syntax::program::code::Source;
use sql_engine::syntax::program::{Kind, ProgramChange, TriggerSpec};
use sql_query::schema::{Table, TableName, same_name};
use sql_types::{Error, Result};

pub async fn create(
    op: &mut Operation<'_>,
    change: &ProgramChange,
    name: TableName,
    spec: &TriggerSpec,
) -> Result<()> {
    let database = spec.table.database.clone().unwrap_or_else(|| name.database.clone());
    let table = TableName { database, name: spec.table.name.clone() };
    if table.database != name.database {
        return Err(wrong_schema());
    } else if op.session.tables.is_temporary(&table) {
        let message = format!("Trigger's '{}' is view or temporary table", table.name);
        return Err(Error::new(1361, message));
    }
    op.session.access().require(&access::TRIGGER, &table)?;
    op.session.locks.check_write(&table)?;
    op.lock(|catalog| [table.clone()].into_iter().chain(table_of(catalog, &name)).collect())
        .await?;
    let mut edit = op.edit().await?;
    check_fields(spec, &edit.catalog().base_table(&table)?.table)?;
    match edit.catalog().programs.get(Kind::Trigger, &name).cloned() {
        Some(old) if change.header.replaces => super::remove(&mut edit, &old)?,
        Some(old) => return already_exists(op, change, &old, &table),
        None => {}
    }
    let order = make_room(&mut edit, &table, spec)?;
    let trigger = Trigger { table: table.name, timing: spec.timing, event: spec.event, order };
    let program = super::define(op, &edit, (change, name), (&spec.body, Detail::Trigger(trigger)))?;
    super::check_code(&spec.code, &program)?;
    let definer = program.definer.clone();
    edit.put(Record::Program(program))?;
    super::publish(op, edit, &definer).await
}

pub async fn drop(op: &mut Operation<'_>, name: &TableName, if_exists: bool) -> Result<()> {
    if let Some(table) = table_of(op.session.catalog(), name) {
        op.session.access().require(&access::TRIGGER, &table)?;
        op.session.locks.check_write(&table)?;
    }
    op.lock(|catalog| table_of(catalog, name).into_iter().collect()).await?;
    let mut edit = op.edit().await?;
    let Some(found) = edit.catalog().programs.get(Kind::Trigger, name).cloned() else {
        return op.tolerate(if_exists, programs::missing(Kind::Trigger, name));
    };
    let table = found.table();
    if table != table_of(op.session.catalog(), name) {
        // It was created meanwhile, so its table is not locked. The statement runs again.
        op.session.refresh().await?;
        return Err(Error::deadlock());
    }
    table.iter().try_for_each(|table| op.session.access().require(&access::TRIGGER, table))?;
    super::remove(&mut edit, &found)?;
    op.publish(edit).await
}

/// Removes the triggers of a table that is dropped.
pub fn drop_all(edit: &mut Edit, table: &TableName) -> Result<()> {
    let all = edit.catalog().programs.triggers_of(table).to_vec();
    all.iter().try_for_each(|trigger| super::remove(edit, trigger))
}

/// Lets the triggers of a table follow its new name.
pub fn rename_table(edit: &mut Edit, old: &TableName, new: &TableName) -> Result<()> {
    for trigger in edit.catalog().programs.triggers_of(old).to_vec() {
        if old.database != new.database {
            return Err(wrong_schema());
        }
        amend(edit, &trigger, |trigger| trigger.table.clone_from(&new.name))?;
    }
    Ok(())
}

fn amend(
    edit: &mut Edit,
    program: &StoredProgram,
    change: impl FnOnce(&mut Trigger),
) -> Result<()> {
    let mut program = program.clone();
    if let Detail::Trigger(trigger) = &mut program.detail {
        change(trigger);
    }
    edit.put(Record::Program(program))
}

fn table_of(catalog: &Catalog, trigger: &TableName) -> Option<TableName> {
    catalog.programs.get(Kind::Trigger, trigger)?.table()
}

fn check_fields(spec: &TriggerSpec, table: &Table) -> Result<()> {
    for variable in spec.code.fields.iter().map(|at| &spec.code.variables[*at]) {
        if let (Source::Field(row), None) = (&variable.source, table.column_named(&variable.name)) {
            return Err(Error::unknown_column(&variable.name, row.name()));
        }
    }
    Ok(())
}

/// Returns the order of a new trigger, and moves those that follow it.
fn make_room(edit: &mut Edit, table: &TableName, spec: &TriggerSpec) -> Result<u32> {
    let mut peers = edit.catalog().programs.triggers_of(table).to_vec();
    peers.retain(|it| {
        it.trigger().is_some_and(|it| (it.timing, it.event) == (spec.timing, spec.event))
    });
    let order_of = |peer: &StoredProgram| peer.trigger().map_or(0, |it| it.order);
    let Some((name, follows)) = &spec.neighbor else {
        return Ok(peers.last().map_or(0, |last| order_of(last) + 1));
    };
    let Some(at) = peers.iter().position(|it| same_name(&it.name.name, name)) else {
        let message = format!(
            "Referenced trigger '{name}' for the given action time and event type does not exist."
        );
        return Err(Error::new(3011, message));
    };
    for peer in &peers[at + usize::from(*follows)..] {
        amend(edit, peer, |trigger| trigger.order += 1)?;
    }
    Ok(order_of(&peers[at]) + u32::from(*follows))
}

fn already_exists(
    op: &Operation,
    change: &ProgramChange,
    old: &StoredProgram,
    table: &TableName,
) -> Result<()> {
    let TableName { database, name } = &old.name;
    if !change.is_conditional {
        return Err(Error::new(1359, "Trigger already exists"));
    } else if old.table().as_ref() != Some(table) {
        let message = format!(
            "Trigger '{database}'.'{name}' already exists on a different table. The 'IF NOT \
             EXISTS' clause is only supported for triggers associated with the same table."
        );
        return Err(Error::new(4100, message));
    }
    let message =
        format!("Trigger '{name}' already exists on the table '{database}'.'{}'.", table.name);
    op.tolerate(true, Error::new(4099, message))
}

fn wrong_schema() -> Error {
    Error::new(1435, "Trigger in wrong schema")
}
