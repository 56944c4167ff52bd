//! Builds indexes while their table is written.
//!
//! 1. Under the table's metadata lock, the indexes enter the catalog as write-only. Every later
//!    writer maintains them, and no earlier one is still running.
//! 2. The rows are read in batches. Each batch locks its rows, adds their entries and records how
//!    far the build has come, in one transaction.
//! 3. Under the metadata lock again, the indexes become public. If a unique index met a duplicate,
//!    or the statement was killed, they are dropped instead.
//!
//! Whoever builds holds a named lock. Each node that sees a build in the catalog waits for that
//! lock, and carries on from the recorded place if the build is still there when it gets it. Two
//! builders at once do no harm, because adding an entry twice changes nothing.

use super::batch_size::{BATCH_ROWS_FIRST, next_written_batch};
use super::operation::Operation;
use super::retry::{OWNER_WAIT, RETRY_PAUSE, finish_watched, is_transient, lock_as_owner};
use crate::table_definition::draft::Draft;
use crate::table_definition::indexes;
use handle::locked;
use serde::{Deserialize, Serialize};
use sql_engine::catalog::stored::{self, progress_key};
use sql_engine::catalog::{Build, Catalog, StoredTable};
use sql_engine::engine::Engine;
use sql_engine::schema::is_hidden;
use sql_engine::session::Session;
use sql_query::schema::{Index, IndexId, IndexState, Table, TableId};
use sql_query::{TableWriter, layout, store_error};
use sql_store::{Isolation, Mode, Transaction, View, Wait};
use sql_types::{Error, Result, SqlMode};
use std::sync::Arc;
use std::time::Duration;

/// How far a build has come.
#[derive(Default, Serialize, Deserialize)]
struct Progress {
    /// Tells this build from an earlier one of the same table.
    next_index_id: u32,
    /// The key of the last row that is done.
    after: Option<Vec<u8>>,
    rows: u64,
}

/// Builds the indexes that `new` has and `old` does not. The table's metadata lock is held.
pub async fn start(op: &mut Operation<'_>, old: &StoredTable, mut new: StoredTable) -> Result<()> {
    let table = Arc::make_mut(&mut new.table);
    for index in table.indexes.iter_mut().filter(|index| index.id.0 >= old.table.next_index_id) {
        index.state = IndexState::WriteOnly;
    }
    // An index that the new ones replace is needed until they are public.
    let is_replaced = |index: &&Index| !table.indexes.iter().any(|kept| kept.id == index.id);
    let replaced: Vec<_> = old.table.indexes.iter().filter(is_replaced).cloned().collect();
    table.indexes.extend(replaced);
    new.implicit_indexes.clone_from(&old.implicit_indexes);
    let statement = String::from_utf8_lossy(op.text).into_owned();
    new.build = Some(Build {
        statement,
        database: op.session.database.clone(),
        origin: op.session.replay.origin.clone(),
        is_unlogged: !op.session.variables.logs_changes,
        mode: Some(op.cx.mode.0),
    });
    let _owner = lock_as_owner(op.session.store(), &owner_lock(&new.table)).await?;
    let mut edit = op.edit().await?;
    edit.put_table(new.clone())?;
    op.session.replay.store_checkpoint(edit.transaction()).await?;
    edit.commit().await?;
    op.session.replay.note_stored();
    run(op, &new).await
}

/// Has the builds in a catalog finished if their owners die.
pub fn watch(engine: &Arc<Engine>, catalog: &Catalog) {
    let tables = catalog.objects.values().filter_map(|object| object.as_table());
    for stored in tables.filter(|stored| stored.build.is_some()) {
        let lock = owner_lock(&stored.table);
        if !locked(&engine.watched).insert(lock.clone()) {
            continue;
        }
        let (engine, stored) = (Arc::clone(engine), Arc::clone(stored));
        engine.store.database().clone().spawn(async move {
            finish_watched(&engine, "sql-build", &lock, || take_over(&engine, &stored)).await;
        });
    }
}

async fn take_over(engine: &Arc<Engine>, stored: &StoredTable) -> Result<()> {
    let owner = engine.store.session();
    let _owner = lock_as_owner(&owner, &owner_lock(&stored.table)).await?;
    let mut session = Session::internal(Arc::clone(engine)).await?;
    let Some(build) =
        stored.build.as_ref().filter(|_| is_running(session.catalog(), &stored.table))
    else {
        return Ok(());
    };
    tracing::info!(table = stored.table.name.name, "resuming an index build");
    session.database.clone_from(&build.database);
    session.replay.origin.clone_from(&build.origin);
    session.variables.logs_changes = !build.is_unlogged;
    let (text, mut cx) = (build.statement.as_bytes(), session.new_context());
    cx.mode = build.mode.map_or(cx.mode, SqlMode);
    session.process().begin(Some(text), session.database.as_deref());
    let result = run(&mut Operation::new(&mut session, &mut cx, text), stored).await;
    result.inspect_err(|error| tracing::info!(%error, "a resumed index build has failed"))
}

/// Steps 2 and 3.
async fn run(op: &mut Operation<'_>, stored: &StoredTable) -> Result<()> {
    let filled = fill(op, &stored.table).await;
    op.session.process().forget_interruption();
    let _limit = op.session.process().suspend_limit();
    loop {
        op.restart().await;
        match finish(op, stored, filled.is_ok()).await {
            // The session could never publish. Another builder takes over.
            Err(error) if op.session.locks.are_lost().await => return Err(error),
            Err(error) if is_transient(&error) => tokio::time::sleep(RETRY_PAUSE).await,
            result => return filled.and(result),
        }
    }
}

async fn fill(op: &mut Operation<'_>, table: &Arc<Table>) -> Result<()> {
    op.session.tables.overlay = Some(Arc::clone(table));
    let unrelated = Arc::new(Table { foreign_keys: Vec::new(), ..Table::clone(table) });
    let (writer, mut size) = (TableWriter::new(unrelated, op.session, op.cx)?, BATCH_ROWS_FIRST);
    let usual_wait = op.session.variables.settings.lock_wait;
    loop {
        op.session.process().check()?;
        // A batch that waits while it holds locks could make a client's transaction the victim of
        // a deadlock. So it gives way, and only a batch of one row waits.
        let wait = if size == 1 { Duration::from_secs(1) } else { Duration::ZERO };
        op.session.variables.settings.lock_wait = wait;
        let txn = op.session.store().begin(Isolation::ReadCommitted);
        let result = batch(op, &txn, &writer, table, size).await;
        op.session.variables.settings.lock_wait = usual_wait;
        txn.rollback().await;
        match result {
            Ok(None) => return Ok(()),
            Ok(Some(next)) => size = next,
            Err(error) if matches!(error.code, 1205 | 3572) => size = size.div_ceil(4),
            Err(error) if is_transient(&error) => tokio::time::sleep(RETRY_PAUSE).await,
            Err(error) => return Err(error),
        }
    }
}

/// Returns the size of the next batch, or `None` if there is none.
async fn batch(
    op: &mut Operation<'_>,
    txn: &Transaction,
    writer: &TableWriter,
    table: &Table,
    size: usize,
) -> Result<Option<usize>> {
    let key = progress_key(table.id);
    // The last step takes this lock too, so no batch commits after it.
    let wait = Wait::For(Duration::from_secs(10));
    txn.lock(std::slice::from_ref(&key), Mode::Exclusive, wait).await.map_err(store_error)?;
    op.session.catch_up(txn.catalog_version()).await?;
    if !is_running(op.session.catalog(), table) {
        return Ok(None);
    }
    let found = txn.get(&key, View::Newest).await.map_err(store_error)?;
    let found = found.map(|bytes| stored::decode::<Progress>(&bytes)).transpose()?;
    let done = found.filter(|done| done.next_index_id == table.next_index_id).unwrap_or_default();
    op.show_progress("building index", table, done.rows);
    let rows = writer.read_rows(op.environment(txn), done.after.as_deref(), size, true).await?;
    let Some(last) = rows.last() else { return Ok(None) };
    for index in table.indexes.iter().filter(|index| index.state != IndexState::Public) {
        // Whoever writes one of these entries has locked its row, or its key if that is unique.
        if index.fulltext.is_none() {
            txn.fill_unread(layout::index_range(table.id, index.id));
        }
        writer.backfill(op.environment(txn), index.id, &rows).await?;
    }
    let (after, count) = (Some(last.key.to_vec()), done.rows + rows.len() as u64);
    let progress = Progress { next_index_id: table.next_index_id, after, rows: count };
    txn.put(key, stored::encode(&progress)).map_err(store_error)?;
    txn.commit().await.map_err(store_error)?;
    Ok(Some(next_written_batch(table, &rows)))
}

async fn finish(op: &mut Operation<'_>, stored: &StoredTable, succeeded: bool) -> Result<()> {
    let (table, key) = (&stored.table, progress_key(stored.table.id));
    op.lock_table(&table.name).await?;
    op.txn
        .lock(std::slice::from_ref(&key), Mode::Exclusive, OWNER_WAIT)
        .await
        .map_err(store_error)?;
    let mut edit = op.edit().await?;
    if !is_running(edit.catalog(), table) {
        let indexes = edit.catalog().table(&table.name).map_or(&[][..], |it| &it.table.indexes);
        let exists = pending(table).all(|id| indexes.iter().any(|index| index.id == id));
        let failed = || Error::internal("another node has taken the build over, and it failed");
        return if exists { Ok(()) } else { Err(failed()) };
    }
    // The catalog has the revisions of the indexes, which may differ from the statement's.
    let current = Arc::clone(edit.catalog().base_table(&table.name)?);
    let mut draft = Draft::new(&current, op.cx);
    if succeeded {
        draft.table.indexes.iter_mut().for_each(|index| index.state = IndexState::Public);
        indexes::drop_redundant(&mut draft);
    } else {
        let Table { columns, indexes, .. } = &mut draft.table;
        indexes.retain(|index| index.state == IndexState::Public);
        let is_indexed = |id| indexes.iter().flat_map(|i| &i.parts).any(|part| part.column == id);
        columns.retain(|column| !is_hidden(column) || is_indexed(column.id));
    }
    let mut new = StoredTable { build: None, ..draft.into_stored() };
    destroy_dropped_indexes(op, table, &new.table);
    op.txn.delete(key).map_err(store_error)?;
    if succeeded {
        new.complete_indexes(pending(table), edit.catalog().generation);
    }
    edit.put_table(new)?;
    if succeeded { op.publish(edit).await } else { edit.commit().await }
}

fn pending(table: &Table) -> impl Iterator<Item = IndexId> {
    table.indexes.iter().filter(|index| index.state != IndexState::Public).map(|index| index.id)
}

/// What tells one build from all others.
fn identity(table: &Table) -> (TableId, u32) {
    (table.id, table.next_index_id)
}

fn is_running(catalog: &Catalog, table: &Table) -> bool {
    let stored = catalog.table(&table.name);
    stored.is_some_and(|it| it.build.is_some() && identity(&it.table) == identity(table))
}

fn owner_lock(table: &Table) -> Vec<u8> {
    format!("build\0{}\0{}", table.id.0, table.next_index_id).into_bytes()
}

/// Has the entries of the indexes that `new` lacks removed when the operation commits.
pub fn destroy_dropped_indexes(op: &Operation, old: &Table, new: &Table) {
    for index in old.indexes.iter().filter(|index| !new.indexes.iter().any(|i| i.id == index.id)) {
        op.txn.destroy_range(layout::index_range(old.id, index.id));
    }
}
