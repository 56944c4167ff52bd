//! Copies or checks all rows of a table for ALTER TABLE, while the table is written.
//!
//! 1. Under the table's metadata lock, the [`Rebuild`] enters the catalog. Every later writer notes
//!    the keys of the rows that it changes in a change log, and no earlier one is still running.
//! 2. The rows are read from snapshots in [batches], without locks. Each batch records how far the
//!    work has come.
//! 3. The rows in the change log are handled again, until few are left.
//! 4. Under the metadata lock again, the rest of the log is handled, and one transaction publishes
//!    the definition and logs the statement. So the binlog has all earlier changes before it.
//!
//! Writers work with the old definition until the end. As in MySQL, a row that the new one does not
//! allow fails the statement and not its writer. The rebuild is then marked as failed, and removed
//! once the transactions that may write to its log have ended.
//!
//! Whoever rebuilds holds a named lock. Each node that sees the rebuild waits for that lock, and
//! carries on if the rebuild is still there. Two at once do no harm, because each batch locks the
//! record of the progress. A replicated statement is taken back instead: its applier runs it again,
//! and must not apply later changes before it. So is one that a restore has brought, since the backup
//! may have been chosen to undo it.

mod batches;

use super::operation::Operation;
use super::retry::{OWNER_WAIT, RETRY_PAUSE, is_transient, lock_as_owner};
use super::{alter, copy, references, switch};
use batches::{TAKEN_OVER, Worker, lock_progress};
use handle::locked;
use kit::resources::tasks::supervise;
use kit::role::BUCKET as MARKS;
use sql_engine::catalog::stored::{Alteration, Rebuild, RowWork, StoredStatement, progress_key};
use sql_engine::catalog::{Catalog, StoredTable, metadata_lock};
use sql_engine::engine::Engine;
use sql_engine::scratch;
use sql_engine::session::Session;
use sql_query::schema::{Table, TableId};
use sql_query::{layout, store_error};
use sql_store::{Mode, Wait};
use sql_types::{Error, Result, SqlMode, TimeZone};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

/// Statements queue behind a request for the metadata lock, so a removal waits only briefly.
const REMOVAL_WAIT: Duration = Duration::from_millis(200);
/// That time doubles with each attempt up to this, because other DDL waits for the removal.
const REMOVAL_WAIT_MAX: Duration = Duration::from_secs(60);
/// The pause before a node tries again to finish or remove a rebuild.
const TAKEOVER_PAUSE: Duration = Duration::from_secs(2);

/// Runs a rebuild, and returns how many rows it has converted. The metadata locks are held.
pub async fn start(
    op: &mut Operation<'_>,
    old: &StoredTable,
    mut alteration: Alteration,
    rows: RowWork,
    checks_generated: bool,
) -> Result<u64> {
    let id = op.new_table_id().await?;
    alteration.new.last_rebuild = Some(id);
    if rows != RowWork::Check {
        Arc::make_mut(&mut alteration.new.table).id = id;
    }
    let statement = StoredStatement {
        text: op.text.to_vec(),
        database: op.session.database.clone(),
        is_replicated: op.session.replay.is_replicated(),
        logs_changes: op.session.variables.logs_changes,
        foreign_key_checks: op.session.variables.settings.foreign_key_checks,
        mode: op.cx.mode.0,
        time_zone: op.cx.zone.to_string(),
        collation: op.cx.collation,
        now_micros: op.cx.now_micros,
    };
    let rebuild = Rebuild { id, rows, alteration, checks_generated, statement, has_failed: false };
    let _owner = lock_as_owner(op.session.store(), &owner_lock(id)).await?;
    let marked = op.session.engine().store.database().set(&MARKS, mark(id), "").await;
    marked.map_err(|error| store_error(error.into()))?;
    let mut edit = op.edit().await?;
    if rebuild.alteration.name != old.table.name {
        edit.check_vacant(&rebuild.alteration.name)?;
    }
    edit.put_table(StoredTable { rebuild: Some(Box::new(rebuild.clone())), ..old.clone() })?;
    op.session.locks.fence(edit.transaction());
    match edit.commit().await {
        Ok(()) => run(op, &old.table, &rebuild).await,
        // It may have committed all the same.
        Err(error) => give_up(op, &old.table, id, error).await,
    }
}

/// Has the rebuilds in a catalog finished or removed if their owners do not.
pub fn watch(engine: &Arc<Engine>, catalog: &Catalog) {
    for stored in catalog.objects.values().filter_map(|object| object.as_table()) {
        let Some(id) = stored.rebuild.as_ref().map(|rebuild| rebuild.id) else { continue };
        if !locked(&engine.watched).insert(owner_lock(id)) {
            continue;
        }
        let (engine, table) = (Arc::clone(engine), Arc::clone(&stored.table));
        engine.store.database().clone().spawn(async move {
            let finish = || async {
                let mut waits = base::Backoff::new(REMOVAL_WAIT, REMOVAL_WAIT_MAX);
                loop {
                    match take_over(&engine, &table, id, waits.advance()).await {
                        Ok(true) => return,
                        Ok(false) => {}
                        Err(error) => tracing::debug!(%error, "a rebuild cannot be resumed yet"),
                    }
                    sleep(TAKEOVER_PAUSE).await;
                }
            };
            supervise("sql-rebuild", finish).await;
            drop(engine.store.database().delete(&MARKS, mark(id)).await);
            locked(&engine.watched).remove(&owner_lock(id));
        });
    }
}

/// Returns whether the rebuild has left the catalog.
async fn take_over(
    engine: &Arc<Engine>,
    old: &Arc<Table>,
    id: TableId,
    removal_wait: Duration,
) -> Result<bool> {
    let _owner = lock_as_owner(&engine.store.session(), &owner_lock(id)).await?;
    let Some(rebuild) = find(&*engine.newest_catalog().await?, old, id).cloned() else {
        return Ok(true);
    };
    let (mut session, statement) =
        (Session::internal(Arc::clone(engine)).await?, &rebuild.statement);
    session.database.clone_from(&statement.database);
    session.variables.logs_changes = statement.logs_changes;
    session.variables.settings.foreign_key_checks = statement.foreign_key_checks;
    let (text, mut cx) = (&statement.text[..], session.new_context());
    (cx.mode, cx.zone) = (SqlMode(statement.mode), TimeZone::parse(&statement.time_zone)?);
    (cx.collation, cx.now_micros) = (statement.collation, statement.now_micros);
    session.process().begin(Some(text), session.database.as_deref());
    let op = &mut Operation::new(&mut session, &mut cx, text);
    let table = format!("{}.{}", old.name.database, old.name.name);
    let marked = engine.store.database().get(&MARKS, mark(id)).await;
    let is_restored = marked.map_err(|error| store_error(error.into()))?.is_none();
    if rebuild.has_failed || statement.is_replicated || is_restored {
        mark_failed(op, old, id).await?;
        remove(op, old, id, removal_wait).await?;
    } else {
        tracing::info!(table, "resuming an ALTER TABLE");
        if let Err(error) = run(op, old, &rebuild).await {
            tracing::warn!(table, %error, "a resumed ALTER TABLE has failed");
        }
    }
    Ok(find(&*engine.newest_catalog().await?, old, id).is_none())
}

/// Steps 2 to 4.
async fn run(op: &mut Operation<'_>, old: &Arc<Table>, rebuild: &Rebuild) -> Result<u64> {
    match complete(op, old, rebuild).await {
        // After this error, the applier runs its statement again.
        Err(error) if error.code == TAKEN_OVER && rebuild.statement.is_replicated => {
            give_up(op, old, rebuild.id, Error::deadlock()).await
        }
        Err(error) => give_up(op, old, rebuild.id, error).await,
        done => done,
    }
}

async fn complete(op: &mut Operation<'_>, old: &Arc<Table>, rebuild: &Rebuild) -> Result<u64> {
    let mut worker = Worker::new(op, old, rebuild)?;
    worker.read_table(op).await?;
    loop {
        op.restart().await;
        worker.catch_up(op).await?;
        let locked = lock_tables(op, old, rebuild).await;
        let result = match locked {
            // As in MySQL, the statement fails when `lock_wait_timeout` has passed.
            Err(error) if error.code == 1205 => return Err(error),
            Err(error) => Err(error),
            Ok(()) => finish(op, &mut worker, old, rebuild).await,
        };
        match result {
            // An applier may have been replaced, and a session without its locks cannot publish.
            Err(error)
                if is_transient(&error)
                    && !rebuild.statement.is_replicated
                    && !op.session.locks.are_lost().await => {}
            result => return result,
        }
        op.restart().await;
        sleep(RETRY_PAUSE).await;
    }
}

async fn lock_tables(op: &mut Operation<'_>, old: &Table, rebuild: &Rebuild) -> Result<()> {
    let Alteration { name, may_rename, parents, .. } = &rebuild.alteration;
    let new_name = may_rename.then_some(name);
    let wanted = |catalog: &Catalog| alter::locked_tables(catalog, &old.name, new_name, parents);
    op.lock_during(Some(rebuild.id), wanted).await
}

/// Step 4, once the tables are locked.
async fn finish(
    op: &mut Operation<'_>,
    worker: &mut Worker<'_>,
    old: &Table,
    rebuild: &Rebuild,
) -> Result<u64> {
    let (id, alteration, txn) = (rebuild.id, &rebuild.alteration, op.txn.clone());
    let new = &alteration.new;
    lock_progress(op, &txn, old, rebuild).await?;
    // The tables that foreign keys connect with this one may have changed meanwhile.
    let strict = rebuild.statement.foreign_key_checks;
    let mut checked = Table::clone(&new.table);
    checked.foreign_keys.retain(|key| key.parent != old.name);
    references::check(op.session.catalog(), old, &mut checked, strict)?;
    worker.empty_log(op).await?;
    let progress = lock_progress(op, &txn, old, rebuild).await?;
    let is_read_only = op.session.catalog().globals.get("super_read_only") == Some(&true.into());
    if is_read_only && !rebuild.statement.is_replicated {
        let message = "The server was made read-only before this ALTER TABLE had ended";
        return Err(Error::new(1290, message));
    }
    txn.delete(progress_key(id)).map_err(store_error)?;
    txn.destroy_range(layout::copy_ranges(id).1);
    if rebuild.rows != RowWork::Check {
        copy_counters(op, old, &new.table).await?;
    }
    let stored = Arc::clone(op.session.catalog().base_table(&old.name)?);
    let is_converted = rebuild.rows == RowWork::Convert;
    switch::run(op, &stored, alteration.clone(), progress.findings, is_converted).await?;
    Ok(if is_converted { progress.rows } else { 0 })
}

async fn copy_counters(op: &mut Operation<'_>, old: &Table, new: &Arc<Table>) -> Result<()> {
    if old.primary_key().is_none() && new.primary_key().is_none() {
        let [from, to] = [old.id, new.id].map(layout::row_id_counter);
        copy::counter(op, &from, &to).await?;
    }
    if copy::keeps_counter(old, new) {
        let last = op.session.engine().store.counter(&layout::auto_increment_counter(old.id)).await;
        switch::set_next_id(op, new, last.map_err(store_error)?.saturating_add(1)).await?;
    }
    Ok(())
}

/// Takes the rebuild back and returns `error`, unless it turns out to have succeeded.
async fn give_up(op: &mut Operation<'_>, old: &Table, id: TableId, error: Error) -> Result<u64> {
    op.session.process().forget_interruption();
    let _limit = op.session.process().suspend_limit();
    // The client may be told of a failure only when no other node can finish the work.
    while let Err(error) = mark_failed(op, old, id).await {
        if !is_transient(&error) {
            return Err(error);
        }
        sleep(RETRY_PAUSE).await;
    }
    let mut tables = op.session.catalog().objects.values().filter_map(|object| object.as_table());
    if tables.any(|stored| stored.last_rebuild == Some(id)) {
        return Ok(0);
    }
    if let Err(error) = remove(op, old, id, REMOVAL_WAIT).await {
        tracing::debug!(%error, "a failed rebuild is removed later");
    }
    op.restart().await;
    Err(error)
}

/// Stops all work on a rebuild, and brings the session's catalog up to date.
async fn mark_failed(op: &mut Operation<'_>, old: &Table, id: TableId) -> Result<()> {
    op.restart().await;
    // Another builder holds this lock from its last look at the catalog until it has published.
    op.txn.lock(&[progress_key(id)], Mode::Exclusive, OWNER_WAIT).await.map_err(store_error)?;
    let mut edit = op.edit().await?;
    if find(edit.catalog(), old, id).is_some_and(|rebuild| !rebuild.has_failed) {
        let mut stored = StoredTable::clone(edit.catalog().base_table(&old.name)?);
        stored.rebuild.iter_mut().for_each(|rebuild| rebuild.has_failed = true);
        edit.put_table(stored)?;
        edit.commit().await?;
    }
    op.restart().await;
    op.session.refresh().await
}

/// Removes a failed rebuild with its data.
async fn remove(op: &mut Operation<'_>, old: &Table, id: TableId, wait: Duration) -> Result<()> {
    let (lock, key, wait) = (metadata_lock(&old.name), progress_key(id), Wait::For(wait));
    op.txn.lock_name(&lock, Mode::Exclusive, wait).await.map_err(store_error)?;
    op.txn.lock(std::slice::from_ref(&key), Mode::Exclusive, wait).await.map_err(store_error)?;
    let mut edit = op.edit().await?;
    if find(edit.catalog(), old, id).is_none() {
        op.restart().await;
        return Ok(());
    }
    let stored = StoredTable::clone(edit.catalog().base_table(&old.name)?);
    edit.put_table(StoredTable { rebuild: None, ..stored })?;
    scratch::destroy(&op.txn, id);
    op.txn.delete(key).map_err(store_error)?;
    for counter in [layout::auto_increment_counter(id), layout::row_id_counter(id)] {
        op.txn.set_counter(&counter, 0).await.map_err(store_error)?;
    }
    edit.commit().await
}

/// The key of a row which says that a rebuild was begun in this cluster. No restore brings it back.
fn mark(id: TableId) -> String {
    format!("local/sql-rebuild/{}", id.0)
}

fn find<'a>(catalog: &'a Catalog, old: &Table, id: TableId) -> Option<&'a Rebuild> {
    catalog.table(&old.name)?.rebuild.as_deref().filter(|rebuild| rebuild.id == id)
}

fn owner_lock(id: TableId) -> Vec<u8> {
    format!("rebuild\0{}", id.0).into_bytes()
}
