//! ALTER TABLE, RENAME TABLE and ALTER DATABASE.
//!
//! ALTER TABLE computes the new definition, and then chooses the cheapest of three algorithms.
//!
//! | algorithm | when | writes |
//! | --- | --- | --- |
//! | instant: only the definition changes | the stored rows can be read with it | wait for a moment |
//! | in place: an index [`build`] | the statement only adds indexes | go on |
//! | [`copy`] | everything else | wait until the copy is done |
//!
//! A new check or foreign key reads all rows, and writes wait for that too.

use super::operation::Operation;
use super::retry::OWNER_WAIT;
use super::{
    build, changefeeds, conversion, copy, create, defaults, numbering, operation, references,
    repeat,
};
use crate::binlog::generated;
use crate::catalog::stored::{Key, Record};
use crate::catalog::{Catalog, Object, StoredTable, StoredView};
use crate::results::Collected;
use crate::schema::draft::check_name;
use crate::syntax::change::{Change, Requirement};
use crate::syntax::cursor::Name;
use crate::text::quote_name;
use crate::{access, schema, scratch};
use sql_query::schema::{Column, ColumnDefault, Index, IndexId, Table, TableName};
use sql_query::{Outcome, layout, store_error};
use sql_store::{Direction, Mode, View};
use sql_types::{Collation, Error, Kind, Result, Type};
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Algorithm {
    Instant,
    InPlace,
    Copy,
}

pub async fn database(
    op: &mut Operation<'_>,
    name: Option<&str>,
    collation: Option<Collation>,
) -> Result<u64> {
    let name = op.session.database_or_current(name)?;
    op.session.access.require_database(&access::ALTER, &name)?;
    let mut edit = op.edit().await?;
    let collation = collation.unwrap_or(edit.catalog().collation_of(&name)?).name().to_owned();
    edit.put(Record::Database { name, collation })?;
    op.publish(edit).await.map(|()| 1)
}

pub async fn table(op: &mut Operation<'_>, name: &Name, changes: &[Change]) -> Result<Outcome> {
    let name = op.session.resolve(name)?;
    let new_name = lock(op, &name, changes).await?;
    let old = op.session.base_table(&name)?;
    let mut new = schema::apply(&old, op.cx, changes)?;
    let (table, strict) =
        (Arc::make_mut(&mut new.table), op.session.variables.settings.foreign_key_checks);
    references::check(&op.session.catalog, &old.table, table, strict)?;
    conversion::check_added_dates(op, &old.table, table).await?;
    let unchecked = unchecked(&old.table, table, strict);
    let mut algorithm = choose(op, &old.table, table, changes).await?;
    // A copy computes stored generated columns again, and MySQL may choose another algorithm.
    let is_stale = (algorithm == Algorithm::Copy || mysql_may_copy(&old.table, table, changes))
        && generated::stale_column(op.session, op.cx, &old.table, table).await?.is_some();
    let changes_key = changefeeds::changes_key(op, &old.table, table).await?;
    // A changefeed needs all rows again if they get a key, which an index build does not record.
    if algorithm == Algorithm::InPlace
        && (is_stale || changes_key && changefeeds::is_published(op, &name).await?)
    {
        algorithm = Algorithm::Copy;
    }
    // The applier leaves it to its source to repeat the rows.
    let may_repeat = op.session.variables.logs_changes
        && op.session.replication.origin.is_none()
        && !table.temporary;
    if may_repeat {
        new.unlogged_defaults = defaults::added(&old.table, table);
    }
    new.repeats_rows = may_repeat
        && (is_stale
            || !new.unlogged_defaults.is_empty()
            || numbering::may_differ(op, &old.table, table)
            || !conversion::uncertain(&old.table, table, false).is_empty()
            || table
                .columns
                .iter()
                .any(|it| conversion::retyped_input(&old.table, table, it).is_some()));
    let warnings = op.cx.warning_count();
    check_requirements(changes, algorithm, unchecked.is_some())?;
    if algorithm == Algorithm::InPlace {
        return build::start(op, &old, new).await.map(|()| operation::records(0, op.cx));
    }
    if algorithm == Algorithm::Copy {
        table.id = op.new_table_id().await?;
        op.session.engine.scratch.mark(&op.session.store, table.id).await?;
        // The session removes the copy after the statement, unless its mark is taken off by then.
        op.session.discarded.push(table.id);
        numbering::begin(op, &old.table, table, changes).await?;
    }
    let copied = if algorithm == Algorithm::Copy {
        copy::rows(op, &old.table, &new.table).await?
    } else {
        0
    };
    if let Some(unchecked) = unchecked {
        copy::validate(op, &new.table, unchecked).await?;
    }
    if let Some(next) = operation::next_id(changes) {
        set_next_id(op, &new.table, next).await?;
    }
    Arc::make_mut(&mut new.table).name = new_name;
    if !old.table.temporary {
        let (old, table) = (&old.table, &new.table);
        let is_refilled = old.name != table.name
            || is_stale && algorithm == Algorithm::Copy
            || changefeeds::changes_values(old, table, op.cx.warning_count() > warnings)
            // Repeated rows bring the keys of a table that had none.
            || changes_key && (replication::row_key(old).is_some() || !new.repeats_rows);
        if is_refilled {
            changefeeds::emptied(op, &old.name)?;
            changefeeds::filled(op, table).await?;
        }
    }
    replace(op, &old, new).await.map(|()| operation::records(copied, op.cx))
}

pub async fn rename(op: &mut Operation<'_>, pairs: &[(Name, Name)]) -> Result<()> {
    let mut names = Vec::new();
    for (old, new) in pairs {
        let (old, new) = (op.session.resolve(old)?, op.session.resolve(new)?);
        check_rename(op, &old, &new)?;
        names.push((old, new));
    }
    op.lock(|catalog| names.iter().flat_map(|(old, new)| related(catalog, old, new)).collect())
        .await?;
    let mut edit = op.edit().await?;
    let involved = BTreeSet::from_iter(names.iter().flat_map(|(a, b)| [a.clone(), b.clone()]));
    let tables = |catalog: &Catalog| {
        Vec::from_iter(involved.iter().filter_map(|it| Some(Arc::clone(&catalog.table(it)?.table))))
    };
    let before = tables(edit.catalog());
    for (old, new) in names {
        let object = edit.catalog().object(&old)?.clone();
        edit.check_vacant(&new)?;
        match object {
            Object::Table(stored) => {
                let mut renamed = StoredTable::clone(&stored);
                Arc::make_mut(&mut renamed.table).name = new;
                references::store(&mut edit, Some(&stored.table), renamed)?;
            }
            Object::View(stored) => {
                let mut renamed = StoredView::clone(&stored);
                Arc::make_mut(&mut renamed.view).name = new;
                edit.remove(Key::Object(old))?;
                edit.put(Record::View(renamed))?;
            }
        }
    }
    let after = tables(edit.catalog());
    let is_among = |all: &[Arc<Table>], table: &Table| {
        all.iter().any(|it| it.id == table.id && it.name == table.name)
    };
    for table in before.iter().filter(|it| !is_among(&after, it)) {
        changefeeds::emptied(op, &table.name)?;
    }
    for table in after.iter().filter(|it| !is_among(&before, it)) {
        changefeeds::filled(op, table).await?;
    }
    op.publish(edit).await
}

/// Checks the privileges, takes the locks, and returns the name that the table is going to have.
async fn lock(op: &mut Operation<'_>, name: &TableName, changes: &[Change]) -> Result<TableName> {
    let mut new_name = name.clone();
    for change in changes {
        if let Change::Rename(to) = change {
            new_name = op.session.resolve(to)?;
        }
    }
    if op.session.temporary.contains_key(name) {
        op.session.access.require_in_database(&access::TEMPORARY, &new_name)?;
        if new_name != *name && op.session.temporary.contains_key(&new_name) {
            return Err(Error::table_exists(&new_name.name));
        }
        return Ok(new_name);
    }
    let about_index =
        |c: &Change| matches!(c, Change::AddIndex(_) | Change::DropIndex(_) | Change::Requires(_));
    let by_index = changes.iter().all(about_index) && op.session.access.may(&access::INDEX, name);
    op.session.access.require(if by_index { &access::INDEX } else { &access::ALTER }, name)?;
    if new_name != *name {
        check_rename(op, name, &new_name)?;
    }
    let parents = create::parents(op, name, changes)?;
    let may_rename = |change: &Change| {
        matches!(change, Change::Rename(_) | Change::RenameColumn(..) | Change::ReplaceColumn(..))
    };
    let renames = changes.iter().any(may_rename);
    op.lock(|catalog| {
        let own = if renames { related(catalog, name, &new_name) } else { [name.clone()].into() };
        &own | &parents
    })
    .await?;
    Ok(new_name)
}

/// The tables whose definitions change when a table or its columns are renamed.
fn related(catalog: &Catalog, old: &TableName, new: &TableName) -> BTreeSet<TableName> {
    let mut names = references::children(catalog, old);
    names.extend([old.clone(), new.clone()]);
    names
}

fn check_rename(op: &Operation, old: &TableName, new: &TableName) -> Result<()> {
    check_name(&new.name, 1103, "table")?;
    let access = &op.session.access;
    access.require(&access::ALTER, old)?;
    access.require(&access::DROP, old)?;
    access.require(&access::CREATE, new)?;
    access.require_if_strict(&access::INSERT, new)
}

async fn choose(
    op: &Operation<'_>,
    old: &Table,
    new: &Table,
    changes: &[Change],
) -> Result<Algorithm> {
    if !keeps_rows(old, new) {
        return Ok(Algorithm::Copy);
    }
    if new.indexes.iter().all(|index| is_kept(old, index)) {
        return Ok(Algorithm::Instant);
    }
    let rows = layout::index_range(old.id, IndexId::PRIMARY);
    let mut rows = op.txn.scan(rows, Direction::Forward, View::Newest).expecting(1);
    let is_empty = rows.next().await.map_err(store_error)?.is_none();
    let keeps_ids = new.indexes.iter().all(|i| is_kept(old, i) || i.id.0 >= old.next_index_id);
    Ok(match () {
        () if is_empty && keeps_ids => Algorithm::Instant,
        () if only_adds_indexes(changes) && !old.temporary => Algorithm::InPlace,
        () => Algorithm::Copy,
    })
}

/// Whether a stored table that has rows is copied.
pub fn copies(old: &Table, new: &Table, changes: &[Change]) -> bool {
    let keeps_indexes = new.indexes.iter().all(|index| is_kept(old, index));
    !(keeps_rows(old, new) && (keeps_indexes || only_adds_indexes(changes)))
}

/// Whether MySQL may copy the table for changes that need no copy here.
pub fn mysql_may_copy(old: &Table, new: &Table, changes: &[Change]) -> bool {
    let virtuals = |table: &Table| {
        Vec::from_iter(table.columns.iter().filter(|it| it.is_virtual()).map(|it| it.id))
    };
    let copies = |change: &Change| {
        matches!(
            change,
            Change::ReplaceColumn(..)
                | Change::AddForeignKey(_)
                | Change::AddCheck { .. }
                | Change::SetEnforced(..)
                | Change::Convert(_)
                | Change::Requires(Requirement::Copy)
        )
    };
    changes.iter().any(copies) || changes.len() > 1 && virtuals(old) != virtuals(new)
}

fn keeps_rows(old: &Table, new: &Table) -> bool {
    let parts = |table: &Table| table.primary_key().map(|key| key.parts.clone());
    parts(old) == parts(new) && new.columns.iter().all(|column| reads_old_rows(old, column))
}

fn only_adds_indexes(changes: &[Change]) -> bool {
    changes.iter().all(|change| matches!(change, Change::AddIndex(_) | Change::Requires(_)))
}

/// Whether the entries of an index are in place.
fn is_kept(old: &Table, index: &Index) -> bool {
    old.indexes.iter().any(|known| known.id == index.id && known.parts == index.parts)
}

/// Whether the stored rows and index entries of `old` are right for a column as they are.
fn reads_old_rows(old: &Table, column: &Column) -> bool {
    let generated = |c: &Column| c.generated.as_ref().map(|g| (g.expression.clone(), g.stored));
    let Some(before) = old.columns.iter().find(|known| known.id == column.id) else {
        return column.auto_increment.is_none()
            && !matches!(column.default, Some(ColumnDefault::Expression(_)))
            && column.generated.as_ref().is_none_or(|it| !it.stored && column.ty.nullable);
    };
    holds_the_same(&before.ty, &column.ty)
        && (column.ty.nullable || !before.ty.nullable)
        && (column.auto_increment.is_none() || before.auto_increment.is_some())
        && generated(before) == generated(column)
}

pub(super) fn holds_the_same(old: &Type, new: &Type) -> bool {
    let labels = |ty: &Type| ty.labels.as_deref().cloned().unwrap_or_default();
    (old.kind, old.unsigned, old.scale, old.collation)
        == (new.kind, new.unsigned, new.scale, new.collation)
        && match new.kind {
            Kind::VarChar => old.length <= new.length,
            Kind::Enum | Kind::Set => labels(new).starts_with(&labels(old)),
            _ => new.is_integer() || old.length == new.length,
        }
}

/// The new definition with only the constraints that the rows have not been checked against.
fn unchecked(old: &Table, new: &Table, foreign_key_checks: bool) -> Option<Table> {
    let mut table = new.clone();
    table.foreign_keys.retain(|key| foreign_key_checks && !references::is_in(old, key));
    table.checks.retain(|check| {
        check.enforced && !old.checks.iter().any(|c| c.enforced && c.expression == check.expression)
    });
    (!table.foreign_keys.is_empty() || !table.checks.is_empty()).then_some(table)
}

fn check_requirements(changes: &[Change], algorithm: Algorithm, validates: bool) -> Result<()> {
    let blocks = algorithm == Algorithm::Copy || validates;
    for change in changes {
        let (code, refused) = match change {
            Change::Requires(Requirement::Instant) if blocks || algorithm == Algorithm::InPlace => {
                (1845, "ALGORITHM=INSTANT is not supported for this operation. Try ALGORITHM=COPY.")
            }
            Change::Requires(Requirement::NoLock) if blocks => {
                (1846, "LOCK=NONE is not supported. Reason: writes must wait. Try LOCK=SHARED.")
            }
            _ => continue,
        };
        return Err(Error::new(code, refused));
    }
    Ok(())
}

/// Sets the next id, but not below those that are in use.
async fn set_next_id(op: &mut Operation<'_>, table: &Arc<Table>, next: u64) -> Result<()> {
    let Some(column) = table.columns.iter().find(|column| column.auto_increment.is_some()) else {
        return Ok(());
    };
    let [column, database, name] =
        [&column.name, &table.name.database, &table.name.name].map(|name| quote_name(name));
    let query = format!("SELECT {column} FROM {database}.{name} ORDER BY {column} DESC LIMIT 1");
    op.session.overlay = Some(Arc::clone(table));
    let plan = sql_query::parse(query.as_bytes(), op.cx.mode)?.plan(op.session, op.cx, &[])?;
    let (txn, mut found) = (op.txn.clone(), Collected::default());
    txn.begin_statement();
    plan.execute(op.environment(&txn), &[], &mut found).await?;
    let highest = found.rows.first().map_or(Ok(0), |row| row[0].to_i64(op.cx))?;
    let last = u64::try_from(highest).unwrap_or(0).max(next.saturating_sub(1));
    txn.set_counter(&layout::auto_increment_counter(table.id), last).await.map_err(store_error)
}

/// Puts the new definition in place of the old one, and has the data removed that only that had.
async fn replace(op: &mut Operation<'_>, old: &StoredTable, mut new: StoredTable) -> Result<()> {
    let (old_id, new_id) = (old.table.id, new.table.id);
    if old.table.temporary {
        op.session.discarded.retain(|id| *id != new_id);
        op.session.discarded.extend((old_id != new_id).then_some(old_id));
        op.session.temporary.remove(&old.table.name);
        op.session.temporary.insert(new.table.name.clone(), Arc::new(new));
        return Ok(());
    }
    if old_id == new_id {
        build::destroy_dropped_indexes(op, &old.table, &new.table);
    } else {
        op.session.engine.scratch.unmark(&op.txn, new_id).await?;
        scratch::destroy(&op.txn, old_id);
    }
    let (table, repeats) = (Arc::clone(&new.table), new.repeats_rows);
    let _owner = if repeats {
        let lock = repeat::owner_lock(&table);
        let locked = op.session.store.lock_name(&lock, Mode::Exclusive, OWNER_WAIT).await;
        Some(locked.map_err(store_error)?)
    } else {
        None
    };
    let mut edit = op.edit().await?;
    if old_id != new_id || !new.table.indexes.iter().all(|index| is_kept(&old.table, index)) {
        new.complete_since = edit.catalog().generation;
    }
    let text = match new.unlogged_defaults.is_empty() {
        true => op.text.to_vec(),
        false => defaults::remove(op.text, op.cx.mode)?,
    };
    references::store(&mut edit, Some(&old.table), new)?;
    op.publish_text(edit, &[&text[..], if repeats { repeat::ROWS_FOLLOW } else { b"" }].concat())
        .await?;
    if old_id != new_id {
        op.session.discarded.retain(|id| *id != new_id);
        scratch::forget_counters(&op.session.store, &[Arc::clone(&old.table)]).await;
    }
    // The statement has succeeded, and another session logs the rows if this one cannot.
    if repeats && let Err(error) = repeat::run(op.session, &table).await {
        tracing::debug!(%error, "the rows of an altered table are logged later");
    }
    Ok(())
}
