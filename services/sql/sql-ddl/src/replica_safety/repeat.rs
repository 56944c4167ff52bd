//! Logs the rows of an altered table, where a replica could compute others.
//!
//! The statement is followed in the binlog by an update of each row to itself. A MySQL replica
//! takes these rows over or stops. An Underpin replica checks that it has them, or stops.
//!
//! The statement marks the table in the catalog, and the mark is taken off after the last row.
//! Whoever logs the rows holds a named lock. Each node that sees the mark waits for that lock, and
//! begins again if the mark is still there when it gets it. Logging a row twice does no harm.
//!
//! That changes if the updates bring the values of a [new default](super::defaults). A replica can
//! apply each only once, and no other change of the row before it. So the table's writers
//! [wait](sql_engine::session::binlog::await_defaults), and each batch stores how far the work has come.

use super::defaults;
use crate::batch_size::{BATCH_ROWS_FIRST, next_batch};
use crate::retry::{OWNER_WAIT, RETRY_PAUSE, finish_watched, is_transient, lock_as_owner};
use bytes::Bytes;
use handle::locked;
use sql_engine::binlog;
use sql_engine::catalog::stored::progress_key;
use sql_engine::catalog::{Catalog, Edit, StoredTable, metadata_lock};
use sql_engine::engine::Engine;
use sql_engine::session::Session;
use sql_engine::session::binlog::lacks_defaults;
use sql_query::schema::Table;
use sql_query::{Environment, StoredRow, TableWriter, store_error};
use sql_store::{Isolation, Mode, View, Wait};
use sql_types::{Result, SqlMode};
use std::sync::Arc;

/// The end of a statement in the binlog after which its table's rows are repeated.
pub const ROWS_FOLLOW: &[u8] = b"\n/* the numbered rows follow */";
/// How often a batch is tried before the work is left to another session.
const ATTEMPTS: u32 = 60;

/// The name of the lock that is held while the rows of a table are logged.
pub(crate) fn owner_lock(table: &Table) -> Vec<u8> {
    format!("repeat\0{}", table.id.0).into_bytes()
}

/// Logs the rows of a marked table, and takes the mark off. The caller holds the owner's lock.
pub(crate) async fn run(session: &mut Session, table: &Table) -> Result<()> {
    session.tables.overlay = None;
    session.refresh().await?;
    let (mut after, mut size, mut attempt) = (None, BATCH_ROWS_FIRST, 1);
    loop {
        match batch(session, table, after.as_ref(), size).await {
            Ok(rows) => {
                let Some(last) = rows.last() else { break };
                (after, size, attempt) = (Some(last.key.clone()), next_batch(&rows), 1);
            }
            Err(error) if is_transient(&error) && attempt < ATTEMPTS => {
                (size, attempt) = (1, attempt + 1);
                tokio::time::sleep(RETRY_PAUSE).await;
            }
            Err(error) => return Err(error),
        }
    }
    unmark(session, table).await
}

/// Takes the mark off, and logs the defaults that the statement was logged without.
async fn unmark(session: &mut Session, table: &Table) -> Result<()> {
    let (engine, txn) = (session.engine(), session.store().begin(Isolation::ReadCommitted));
    let key = progress_key(table.id);
    txn.lock(std::slice::from_ref(&key), Mode::Exclusive, OWNER_WAIT).await.map_err(store_error)?;
    let mut edit = Edit::begin(&engine.store, &engine.catalog, &txn).await?;
    let found = edit.catalog().entry_of(table);
    let Some(mut stored) = found.map(|it| StoredTable::clone(it)) else { return Ok(()) };
    if !std::mem::take(&mut stored.unlogged_defaults).is_empty() {
        txn.delete(key).map_err(store_error)?;
        let (mut cx, text) = (session.new_context(), defaults::restore(&stored.table));
        // The text is written for the default syntax, and its defaults have been checked already.
        cx.mode = SqlMode::ALLOW_INVALID_DATES;
        let database = Some(table.name.database.clone());
        binlog::definition(session, &cx, &txn, (database, text.as_bytes())).await?;
    }
    edit.put_table(StoredTable { repeats_rows: false, ..stored })?;
    edit.commit().await?;
    session.refresh().await
}

/// Has the rows of the marked tables in a catalog logged if their statements fail to.
pub(crate) fn watch(engine: &Arc<Engine>, catalog: &Catalog) {
    for stored in catalog.tables().filter(|stored| stored.repeats_rows) {
        let lock = owner_lock(&stored.table);
        if !locked(&engine.watched).insert(lock.clone()) {
            continue;
        }
        let (engine, table) = (Arc::clone(engine), Arc::clone(&stored.table));
        engine.store.database().clone().spawn(async move {
            finish_watched(&engine, "sql-repeat", &lock, || take_over(&engine, &table)).await;
            // A later statement may have marked the table while it counted as watched.
            if let Ok(catalog) = engine.newest_catalog().await {
                watch(&engine, &catalog);
            }
        });
    }
}

async fn take_over(engine: &Arc<Engine>, table: &Table) -> Result<()> {
    let (owner, lock) = (engine.store.session(), owner_lock(table));
    let _owner = lock_as_owner(&owner, &lock).await?;
    let mut session = Session::internal(Arc::clone(engine)).await?;
    session.refresh().await?;
    let Some(marked) =
        session.catalog().tables().find(|it| it.table.id == table.id && it.repeats_rows)
    else {
        return Ok(());
    };
    let table = Arc::clone(&marked.table);
    tracing::info!(table = table.name.name, "logging the rows of an altered table");
    run(&mut session, &table).await
}

/// Unless writers wait anyway, the rows are locked, so that their updates lie in the right order
/// among those of other sessions.
async fn batch(
    session: &mut Session,
    table: &Table,
    after: Option<&Bytes>,
    size: usize,
) -> Result<Vec<StoredRow>> {
    session.process().check()?;
    let txn = session.store().begin(Isolation::ReadCommitted);
    let wait = Wait::For(session.variables.metadata_lock_wait());
    let (is_written, key) = (!lacks_defaults(session.catalog(), table), progress_key(table.id));
    let mut after = after.cloned();
    if is_written {
        txn.lock_name(&metadata_lock(&table.name), Mode::Shared, wait)
            .await
            .map_err(store_error)?;
    } else {
        txn.lock(std::slice::from_ref(&key), Mode::Exclusive, wait).await.map_err(store_error)?;
        after = txn.get(&key, View::Newest).await.map_err(store_error)?;
    }
    session.catch_up(txn.catalog_version()).await?;
    let current = session.catalog().entry_of(table);
    // Another session may have finished the work.
    let Some(stored) = current.filter(|it| it.repeats_rows).cloned() else { return Ok(Vec::new()) };
    let table = Arc::clone(&stored.table);
    let context = &mut session.new_context();
    let reader = TableWriter::new(Arc::clone(&table), session, context)?;
    let environment = Environment { session, transaction: &txn, context };
    let rows = reader.read_rows(environment, after.as_deref(), size, is_written).await?;
    if let Some(last) = rows.last().filter(|_| !is_written) {
        txn.put(key, last.key.clone()).map_err(store_error)?;
    }
    for StoredRow { values, .. } in &rows {
        let mut before = values.clone();
        for at in stored.unlogged_defaults.iter().map(|id| table.position(*id)) {
            before[at] = table.columns[at].absent_value.clone();
        }
        binlog::row_changed(session, &txn, &table, (Some(&before), Some(values)))?;
    }
    txn.commit().await.map(|_| rows).map_err(store_error)
}
