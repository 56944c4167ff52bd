//! Repairs the [outdated](sql_query::revision) indexes in place, while their tables are written.
//!
//! 1. It waits until an upgrade is finalized, and then for the table's open transactions. From here
//!    on, nobody writes a stale entry.
//! 2. The entries are read in batches, and the stale ones are deleted.
//! 3. The rows are read in batches, and the missing entries are added.
//! 4. The index gets the current revision, unless two rows have the same unique value. Then it
//!    stays outdated, and is tried again later.
//!
//! No row changes, so the binlog gets nothing. Every step can be repeated: after a crash, the node
//! that gets the repair's named lock begins that index again.

use super::retry::{RETRY_PAUSE, finish_watched, is_transient, lock_as_owner};
use bytes::Bytes;
use kit::ClusterVersion;
use sql_engine::catalog::{Catalog, Edit, StoredTable, metadata_lock};
use sql_engine::engine::Engine;
use sql_engine::session::Session;
use sql_query::revision::{REVISION, is_outdated, is_readable};
use sql_query::schema::{Index, IndexId, IndexState, Table, TableId, TableName};
use sql_query::{Environment, TableWriter, store_error};
use sql_store::{Isolation, Mode, Transaction, Wait};
use sql_types::{Error, Result};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const OWNER_LOCK: &[u8] = b"index repair";
const BATCH_ROWS: usize = 256;
/// The pause before the repair is tried again.
const POLL: Duration = Duration::from_secs(1);
/// The rest after a failure doubles up to this, unless the attempt itself took long.
const REST_MAX: Duration = Duration::from_secs(60);
const REST_FACTOR: u32 = 10;
/// Statements queue behind a request for the exclusive metadata lock, so it waits only briefly.
const LOCK_WAIT: Duration = Duration::from_secs(1);
const LOCK_ATTEMPTS: u32 = 6;

/// The repair of one index.
struct Repair {
    table: TableName,
    table_id: TableId,
    index: IndexId,
    index_name: String,
}

#[derive(Clone, Copy)]
enum Pass {
    RemoveStale,
    AddMissing,
}

/// What one batch has found.
#[derive(Default)]
struct Batch {
    /// The last key that it has read, unless the pass is over.
    last: Option<Bytes>,
    duplicate: Option<Error>,
}

/// Has the outdated indexes of a catalog repaired.
pub fn watch(engine: &Arc<Engine>, catalog: &Catalog) {
    if needed(catalog).is_empty() || !handle::locked(&engine.watched).insert(OWNER_LOCK.into()) {
        return;
    }
    let engine = Arc::clone(engine);
    engine.store.database().clone().spawn(async move {
        finish_watched(&engine, "sql-repair", OWNER_LOCK, || repair_all(&engine)).await;
        watch(&engine, &engine.catalog.current());
    });
}

fn indexes(catalog: &Catalog) -> impl Iterator<Item = (&Table, &Index)> {
    catalog
        .tables()
        .flat_map(|stored| stored.table.indexes.iter().map(move |index| (&*stored.table, index)))
}

fn needed(catalog: &Catalog) -> Vec<Repair> {
    let outdated = indexes(catalog)
        .filter(|(table, index)| index.state == IndexState::Public && is_outdated(table, index));
    let repair = |(table, index): (&Table, &Index)| Repair {
        table: table.name.clone(),
        table_id: table.id,
        index: index.id,
        index_name: index.name.clone(),
    };
    outdated.map(repair).collect()
}

async fn repair_all(engine: &Arc<Engine>) -> Result<()> {
    // The previous release may have another evaluator, and the cluster can still go back to it.
    while engine.context.cluster_version() < ClusterVersion::LATEST {
        sleep(POLL).await;
    }
    let owner = engine.store.session();
    let _owner = lock_as_owner(&owner, OWNER_LOCK).await?;
    let mut rests = base::Backoff::new(POLL, REST_MAX);
    loop {
        let repairs = needed(&*engine.newest_catalog().await?);
        if repairs.is_empty() {
            return Ok(());
        }
        let mut wasted = None;
        for repair in repairs {
            let (began, index) = (Instant::now(), &repair.index_name);
            let table = format!("{}.{}", repair.table.database, repair.table.name);
            match repair.run(engine).await {
                Ok(()) => tracing::info!(table, index, "an index on an expression is up to date"),
                // The next round finds the table under its new name or id, if it still exists.
                Err(error) if error.code == 1412 => sleep(RETRY_PAUSE).await,
                Err(error) => {
                    tracing::warn!(table, index, %error, "an index cannot be repaired yet");
                    *wasted.get_or_insert(Duration::ZERO) += began.elapsed();
                }
            }
        }
        if let Some(wasted) = wasted {
            sleep(rests.advance().max(wasted * REST_FACTOR)).await;
        }
    }
}

impl Repair {
    async fn run(&self, engine: &Arc<Engine>) -> Result<()> {
        let session = &mut Session::internal(Arc::clone(engine)).await?;
        let text = format!("REPAIR TABLE {}", sql_engine::text::quote_name(&self.table.name));
        session.process().begin(Some(text.as_bytes()), Some(&self.table.database));
        self.lock_table(session).await?.rollback().await;
        self.pass(session, Pass::RemoveStale).await?;
        self.pass(session, Pass::AddMissing).await?;
        let txn = self.lock_table(session).await?;
        let result = self.publish(engine, &txn).await;
        txn.rollback().await;
        result
    }

    /// Returns a transaction that holds the table's metadata lock exclusively.
    async fn lock_table(&self, session: &mut Session) -> Result<Transaction> {
        let (lock, mut attempt) = (metadata_lock(&self.table), 1);
        loop {
            let txn = session.store().begin(Isolation::ReadCommitted);
            let locked = txn.lock_name(&lock, Mode::Exclusive, Wait::For(LOCK_WAIT)).await;
            let Err(error) = locked else { return Ok(txn) };
            txn.rollback().await;
            if attempt == LOCK_ATTEMPTS {
                return Err(store_error(error));
            }
            sleep(attempt * LOCK_WAIT).await;
            attempt += 1;
        }
    }

    /// Goes through the whole index or table, and then fails if it has met a duplicate.
    async fn pass(&self, session: &mut Session, pass: Pass) -> Result<()> {
        let (mut after, mut size, mut duplicate) = (None::<Bytes>, BATCH_ROWS, None);
        loop {
            session.process().check()?;
            // As in a build, a batch gives way to clients, and only a batch of one row waits.
            session.variables.settings.lock_wait =
                if size == 1 { LOCK_WAIT } else { Duration::ZERO };
            let txn = session.store().begin(Isolation::ReadCommitted);
            let result = self.batch(session, &txn, pass, after.as_deref(), size).await;
            txn.rollback().await;
            match result {
                Ok(Batch { last: None, .. }) => return duplicate.map_or(Ok(()), Err),
                Ok(batch) => {
                    duplicate = duplicate.or(batch.duplicate);
                    (after, size) = (batch.last, BATCH_ROWS.min(4 * size));
                }
                Err(error) if matches!(error.code, 1205 | 3572) => size = size.div_ceil(4),
                Err(error) if is_transient(&error) => sleep(RETRY_PAUSE).await,
                Err(error) => return Err(error),
            }
        }
    }

    async fn batch(
        &self,
        session: &mut Session,
        txn: &Transaction,
        pass: Pass,
        after: Option<&[u8]>,
        size: usize,
    ) -> Result<Batch> {
        let lock = metadata_lock(&self.table);
        txn.lock_name(&lock, Mode::Shared, Wait::For(LOCK_WAIT)).await.map_err(store_error)?;
        session.catch_up(txn.catalog_version()).await?;
        let table = Table::clone(&self.find(session.catalog())?.table);
        let table = Arc::new(Table { foreign_keys: Vec::new(), ..table });
        let context = &mut session.new_context();
        let writer = TableWriter::new(table, session, context)?;
        let mut batch = Batch::default();
        let environment = Environment { session, transaction: txn, context };
        if let Pass::RemoveStale = pass {
            batch.last = writer.remove_stale_entries(environment, self.index, after, size).await?;
        } else {
            let rows = writer.read_rows(environment, after, size, false).await?;
            batch.last = rows.last().map(|row| row.key.clone());
            let environment = Environment { session, transaction: txn, context };
            for row in writer.lock_unindexed(environment, self.index, &rows).await? {
                let environment = Environment { session, transaction: txn, context };
                match writer.backfill(environment, self.index, &[row]).await {
                    Err(error) if error.code == 1062 => batch.duplicate = Some(error),
                    result => result?,
                }
            }
        }
        txn.commit().await.map(|_| batch).map_err(store_error)
    }

    async fn publish(&self, engine: &Engine, txn: &Transaction) -> Result<()> {
        let mut edit = Edit::begin(&engine.store, &engine.catalog, txn).await?;
        let old = Arc::clone(self.find(edit.catalog())?);
        let mut new = StoredTable::clone(&old);
        for index in Arc::make_mut(&mut new.table).indexes.iter_mut() {
            if index.id == self.index {
                if !is_readable(&old.table, index) {
                    // An older snapshot has the stale entries.
                    new.complete_since = edit.catalog().generation;
                }
                index.revision = REVISION;
            }
        }
        edit.put_table(new)?;
        edit.commit().await
    }

    fn find<'a>(&self, catalog: &'a Catalog) -> Result<&'a Arc<StoredTable>> {
        let has_index = |table: &Table| table.indexes.iter().any(|index| index.id == self.index);
        let stored = catalog.table(&self.table);
        let stored = stored.filter(|it| it.table.id == self.table_id && has_index(&it.table));
        stored.ok_or_else(|| Error::new(1412, "The table's definition has changed meanwhile"))
    }
}
