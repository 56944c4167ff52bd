//! ALTER TABLE, RENAME TABLE and ALTER DATABASE.
//!
//! ALTER TABLE computes the new definition, and then chooses the cheapest of three algorithms.
//!
//! | algorithm | when |
//! | --- | --- |
//! | instant: only the definition changes | the stored rows can be read with it |
//! | in place: an index [`build`] | the statement only adds indexes |
//! | copy | everything else |
//!
//! A copy, and a check of all rows, is a [`rebuild`] during which writes go on. In the few cases
//! that [`reason_to_lock`] names, the statement keeps its lock instead, and uses [`copy`].

use super::operation::Operation;
use super::replica_safety::{self, changefeeds};
use super::switch::{self, Findings};
use super::{
    build, conversion, copy, create, numbering, operation, partitions, rebuild, references,
};
use crate::table_definition;
use crate::table_definition::draft::check_name;
use sql_engine::binlog::generated;
use sql_engine::catalog::stored::{Alteration, Key, Record, RowWork};
use sql_engine::catalog::{Catalog, Object, StoredTable, StoredView};
use sql_engine::syntax::change::{Change, Requirement};
use sql_engine::syntax::cursor::Name;
use sql_engine::syntax::table::partition::PartitionChange;
use sql_engine::{access, schema};
use sql_query::schema::{Column, ColumnDefault, Index, IndexId, Table, TableName};
use sql_query::{Outcome, layout, store_error};
use sql_store::{Direction, View};
use sql_types::{Collation, Error, Kind, Result, Type};
use std::collections::BTreeSet;
use std::sync::Arc;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Algorithm {
    Instant,
    InPlace,
    Copy,
}

pub(crate) async fn database(
    op: &mut Operation<'_>,
    name: Option<&str>,
    collation: Option<Collation>,
) -> Result<u64> {
    let name = op.session.database_or_current(name)?;
    op.session.access().require_database(&access::ALTER, &name)?;
    let mut edit = op.edit().await?;
    let collation = collation.unwrap_or(edit.catalog().collation_of(&name)?).name().to_owned();
    edit.put(Record::Database { name: name.clone(), collation })?;
    op.publish_database(edit, &name).await.map(|()| 1)
}

pub(crate) async fn table(
    op: &mut Operation<'_>,
    name: &Name,
    changes: &[Change],
) -> Result<Outcome> {
    let (written, name) = (name, op.session.resolve(name)?);
    let (old, alteration) = define(op, &name, changes).await?;
    if requires(changes, Requirement::Instant)
        && matches!(table_definition::partitions::clause(changes), Some(PartitionChange::Drop(_)))
    {
        return Err(not_instant());
    }
    if let Some(emptied) = partitions::emptied(changes) {
        Box::pin(partitions::remove_rows(op, written, &old, alteration, emptied)).await?;
        return Ok(operation::records(0, op.cx));
    }
    let (new, strict) = (&alteration.new.table, op.session.variables.settings.foreign_key_checks);
    let unchecked = unchecked(&old.table, new, strict);
    let mut algorithm = choose(op, &old.table, new, changes).await?;
    // A copy computes stored generated columns again, and MySQL may choose another algorithm.
    let may_be_stale = (algorithm == Algorithm::Copy || mysql_may_copy(&old.table, new, changes))
        && !generated::may_be_stale(&old.table, new).is_empty();
    // An index build repeats no rows. A changefeed needs them all again if they get a key.
    if algorithm == Algorithm::InPlace
        && (may_be_stale
            || alteration.new.repeats_rows
            || changefeeds::changes_key(op, &old.table, new).await?
                && changefeeds::is_published(op, &name).await?)
    {
        algorithm = Algorithm::Copy;
    }
    // A wider type needs no copy, unless the column is generated: its values may have been cut.
    let is_copied = algorithm == Algorithm::Copy || conversion::retypes_generated(&old.table, new);
    let is_forced = requires(changes, Requirement::Rebuild);
    if requires(changes, Requirement::Instant)
        && (algorithm != Algorithm::Instant || unchecked.is_some() || is_forced)
    {
        return Err(not_instant());
    }
    if is_copied || is_forced || may_be_stale || unchecked.is_some() {
        let has_rows = has_rows(op, &old.table).await?;
        match reason_to_lock(&old.table, &alteration.new, unchecked.as_ref()) {
            None if has_rows && !requires(changes, Requirement::Lock) => {
                let rows = match () {
                    () if is_copied => RowWork::Convert,
                    () if is_forced => RowWork::Copy,
                    () => RowWork::Check,
                };
                let count = rebuild::start(op, &old, alteration, rows, may_be_stale).await?;
                return Ok(operation::records(count, op.cx));
            }
            Some(reason)
                if requires(changes, Requirement::NoLock) && (is_copied || unchecked.is_some()) =>
            {
                let message =
                    format!("LOCK=NONE is not supported. Reason: {reason}. Try LOCK=SHARED.");
                return Err(Error::new(1846, message));
            }
            _ => {}
        }
    }
    if algorithm == Algorithm::InPlace {
        return build::start(op, &old, alteration.new).await.map(|()| operation::records(0, op.cx));
    }
    let is_stale =
        may_be_stale && generated::stale_value(op.session, op.cx, &old.table, new).await?.is_some();
    let (mut alteration, warnings, mut count) = (alteration, op.cx.warning_count(), 0);
    let mut findings = Findings { is_stale, ..Findings::default() };
    if is_copied {
        let new = &mut alteration.new.table;
        count = copy_locked(op, &old.table, new, changes, &mut findings).await?;
    }
    if let Some(unchecked) = unchecked {
        copy::validate(op, &alteration.new.table, unchecked).await?;
    }
    findings.has_warned = op.cx.warning_count() > warnings;
    switch::run(op, &old, alteration, findings, is_copied).await?;
    Ok(operation::records(count, op.cx))
}

fn not_instant() -> Error {
    Error::new(1845, "ALGORITHM=INSTANT is not supported for this operation. Try ALGORITHM=COPY.")
}

pub(crate) async fn rename(op: &mut Operation<'_>, pairs: &[(Name, Name)]) -> Result<()> {
    let mut names = Vec::new();
    for (old, new) in pairs {
        let (old, new) = (op.session.resolve(old)?, op.session.resolve(new)?);
        check_rename(op, &old, &new)?;
        op.session.locks.check_write(&old)?;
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
                let strict = op.session.variables.settings.foreign_key_checks;
                references::check_as_parent(edit.catalog(), (&new, &*stored), strict)?;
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

/// Takes the locks, and returns the table with what the statement makes of it.
async fn define(
    op: &mut Operation<'_>,
    name: &TableName,
    changes: &[Change],
) -> Result<(Arc<StoredTable>, Alteration)> {
    let new_name = check_privileges(op, name, changes)?;
    let may_rename = changes.iter().any(|change| {
        matches!(change, Change::Rename(_) | Change::RenameColumn(..) | Change::ReplaceColumn(..))
    });
    let mut parents = BTreeSet::new();
    if !op.session.tables.is_temporary(name) {
        op.session.locks.check_write(name)?;
        parents = create::parents(op, name, changes)?;
        op.lock(|catalog| locked_tables(catalog, name, may_rename.then_some(&new_name), &parents))
            .await?;
    }
    let old = op.session.base_table(name)?;
    let mut new = table_definition::apply(&old, op.cx, changes)?;
    let (table, strict) =
        (Arc::make_mut(&mut new.table), op.session.variables.settings.foreign_key_checks);
    references::check(op.session.catalog(), &old.table, table, strict)?;
    conversion::check_added_zeros(op, &old.table, table).await?;
    replica_safety::prepare(op, &old.table, &mut new, changes).await?;
    if !op.session.catalog().objects.contains_key(&new_name) {
        references::check_as_parent(op.session.catalog(), (&new_name, &new), strict)?;
    }
    let next_id = operation::next_id(changes);
    let (name, emptied_partitions) = (new_name, Vec::new());
    Ok((old, Alteration { new, name, next_id, may_rename, parents, emptied_partitions }))
}

/// Returns the name that the table is going to have.
fn check_privileges(op: &Operation, name: &TableName, changes: &[Change]) -> Result<TableName> {
    let mut new_name = name.clone();
    for change in changes {
        if let Change::Rename(to) = change {
            new_name = op.session.resolve(to)?;
        }
    }
    if op.session.tables.is_temporary(name) {
        op.session.access().require_in_database(&access::TEMPORARY, &new_name)?;
        if new_name != *name && op.session.tables.is_temporary(&new_name) {
            return Err(Error::table_exists(&new_name.name));
        }
        return Ok(new_name);
    }
    let by_index = only_changes_indexes(changes) && op.session.access().may(&access::INDEX, name);
    op.session.access().require(if by_index { &access::INDEX } else { &access::ALTER }, name)?;
    if let Some(PartitionChange::Drop(_) | PartitionChange::Truncate(_)) =
        table_definition::partitions::clause(changes)
    {
        op.session.access().require(&access::DROP, name)?;
    }
    if new_name != *name {
        check_rename(op, name, &new_name)?;
    }
    Ok(new_name)
}

/// The tables that an ALTER TABLE locks. It has a `new_name` if it may rename anything.
pub(super) fn locked_tables(
    catalog: &Catalog,
    name: &TableName,
    new_name: Option<&TableName>,
    parents: &BTreeSet<TableName>,
) -> BTreeSet<TableName> {
    &new_name.map_or_else(|| [name.clone()].into(), |new| related(catalog, name, new)) | parents
}

/// Why writes must wait while the rows are copied or checked, if they must.
fn reason_to_lock(
    old: &Table,
    new: &StoredTable,
    unchecked: Option<&Table>,
) -> Option<&'static str> {
    Some(match () {
        () if old.temporary => "the table is temporary",
        () if unchecked.is_some_and(|it| !it.foreign_keys.is_empty()) => {
            "Adding foreign keys needs foreign_key_checks=OFF"
        }
        // The ids must follow the order of the rows as they are when the statement is logged.
        () if numbering::column(old, &new.table).is_some() => {
            "Adding an auto-increment column requires a lock"
        }
        () if !new.unlogged_defaults.is_empty() => "a new default has another value each time",
        () => return None,
    })
}

/// Gives `new` an id of its own and the rows of `old`, and returns their number.
async fn copy_locked(
    op: &mut Operation<'_>,
    old: &Arc<Table>,
    new: &mut Arc<Table>,
    changes: &[Change],
    findings: &mut Findings,
) -> Result<u64> {
    let id = op.new_table_id().await?;
    Arc::make_mut(new).id = id;
    op.session.engine().scratch.mark(op.session.store(), id).await?;
    // The session removes the copy after the statement, unless its mark is taken off by then.
    op.session.tables.discard(id);
    numbering::begin(op, old, new, changes).await?;
    copy::rows(op, (old, new), findings).await
}

/// The tables whose definitions change when a table or its columns are renamed.
fn related(catalog: &Catalog, old: &TableName, new: &TableName) -> BTreeSet<TableName> {
    let mut names = references::children(catalog, old);
    names.extend([old.clone(), new.clone()]);
    names
}

fn check_rename(op: &Operation, old: &TableName, new: &TableName) -> Result<()> {
    check_name(&new.name, 1103, "table")?;
    let access = op.session.access();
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
    let is_empty = !has_rows(op, old).await?;
    let keeps_ids = new.indexes.iter().all(|i| is_kept(old, i) || i.id.0 >= old.next_index_id);
    Ok(match () {
        () if is_empty && keeps_ids => Algorithm::Instant,
        () if only_adds_indexes(changes) && !old.temporary => Algorithm::InPlace,
        () => Algorithm::Copy,
    })
}

pub(super) async fn has_rows(op: &Operation<'_>, table: &Table) -> Result<bool> {
    let rows = layout::index_range(table.id, IndexId::PRIMARY);
    let mut rows = op.txn.scan(rows, Direction::Forward, View::Newest).expecting(1);
    Ok(rows.next().await.map_err(store_error)?.is_some())
}

/// Whether the rows of a stored table are converted, and their generated columns computed again.
pub fn copies(old: &Table, new: &Table, changes: &[Change]) -> bool {
    let keeps_indexes = new.indexes.iter().all(|index| is_kept(old, index));
    !(keeps_rows(old, new) && (keeps_indexes || only_adds_indexes(changes)))
        || conversion::retypes_generated(old, new)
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
                | Change::Partitions(PartitionChange::By(_) | PartitionChange::Remove)
                | Change::Requires(Requirement::Copy)
        )
    };
    // InnoDB rebuilds no table with a FULLTEXT index in place.
    let rebuilds = |change: &Change| {
        matches!(
            change,
            Change::AddColumn(..)
                | Change::DropColumn(_)
                | Change::Engine(_)
                | Change::StorageOption(..)
                | Change::Requires(Requirement::Rebuild)
        )
    };
    changes.iter().any(copies)
        || (changes.len() > 1 || old.partitioning.is_some()) && virtuals(old) != virtuals(new)
        || old.indexes.iter().any(|it| it.fulltext.is_some()) && changes.iter().any(rebuilds)
}

/// When MySQL copies a table under a new name, InnoDB lets its children refer to the old one.
pub fn breaks_cascades(catalog: &Catalog, old: &Table, new: &Table, changes: &[Change]) -> bool {
    let rebuilds = |it: &Change| matches!(it, Change::Engine(_));
    changes.iter().any(|it| matches!(it, Change::Rename(_)))
        && (mysql_may_copy(old, new, changes)
            || !keeps_rows(old, new)
            || changes.iter().any(rebuilds))
        && catalog.cascades_from(&old.name)
}

fn keeps_rows(old: &Table, new: &Table) -> bool {
    let parts = |table: &Table| table.primary_key().map(|key| key.parts.clone());
    parts(old) == parts(new) && new.columns.iter().all(|column| reads_old_rows(old, column))
}

fn only_adds_indexes(changes: &[Change]) -> bool {
    changes.iter().all(|change| matches!(change, Change::AddIndex(_) | Change::Requires(_)))
}

fn only_changes_indexes(changes: &[Change]) -> bool {
    let about_index =
        |c: &Change| matches!(c, Change::AddIndex(_) | Change::DropIndex(_) | Change::Requires(_));
    changes.iter().all(about_index) && !requires(changes, Requirement::Rebuild)
}

fn requires(changes: &[Change], requirement: Requirement) -> bool {
    changes.iter().any(|change| matches!(change, Change::Requires(it) if *it == requirement))
}

/// Whether the entries of an index are in place.
pub(super) fn is_kept(old: &Table, index: &Index) -> bool {
    old.indexes.iter().any(|known| known.id == index.id && known.parts == index.parts)
}

/// Whether the stored rows and index entries of `old` are right for a column as they are.
fn reads_old_rows(old: &Table, column: &Column) -> bool {
    let generated = |c: &Column| c.generated.as_ref().map(|g| (g.expression.clone(), g.stored));
    let Some(before) = old.columns.iter().find(|known| known.id == column.id) else {
        return column.auto_increment.is_none()
            && (column.ty.nullable || !column.ty.is_spatial())
            && !matches!(column.default, Some(ColumnDefault::Expression(_)))
            && column.generated.as_ref().is_none_or(|it| !it.stored && column.ty.nullable);
    };
    holds_the_same(&before.ty, &column.ty)
        && (column.ty.nullable || !before.ty.nullable)
        && (column.auto_increment.is_none() || before.auto_increment.is_some())
        && generated(before) == generated(column)
}

/// Whether the stored values of one type stay valid under another.
pub fn holds_the_same(old: &Type, new: &Type) -> bool {
    let labels = |ty: &Type| ty.labels.as_deref().cloned().unwrap_or_default();
    (old.kind, old.unsigned, old.scale, old.collation, old.spatial)
        == (new.kind, new.unsigned, new.scale, new.collation, new.spatial)
        && match new.kind {
            Kind::VarChar => old.length <= new.length,
            Kind::Enum | Kind::Set => labels(new).starts_with(&labels(old)),
            _ => new.is_integer() || old.length == new.length,
        }
}

/// The new definition with only the constraints that the rows have not been checked against.
pub(super) fn unchecked(old: &Table, new: &Table, foreign_key_checks: bool) -> Option<Table> {
    let mut table = new.clone();
    table.foreign_keys.retain(|key| foreign_key_checks && !references::is_in(old, key));
    // The same text means something else once a name has gone to another column.
    let has_moved =
        |it: &&Column| old.column_named(&it.name).is_some_and(|at| old.columns[at].id != it.id);
    let moved = Vec::from_iter(new.columns.iter().filter(has_moved));
    let was_checked = |sql: &str| {
        old.checks.iter().any(|it| it.enforced && it.expression == sql)
            && !moved.iter().any(|it| schema::expression::mentions(sql, &it.name))
    };
    table.checks.retain(|check| check.enforced && !was_checked(&check.expression));
    table.partitioning.take_if(|_| {
        moved.is_empty() && !table_definition::partitions::may_lack_partition(old, new)
    });
    let has_constraints = !table.foreign_keys.is_empty() || !table.checks.is_empty();
    (has_constraints || table.partitioning.is_some()).then_some(table)
}
