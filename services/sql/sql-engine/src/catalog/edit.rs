//! A transaction that changes the catalog.

use super::stored::{self, GENERATION, Key, LOG_LENGTH, Record};
use super::{Cache, Catalog, StoredTable};
use sql_query::schema::TableName;
use sql_query::store_error;
use sql_store::{Locked, Mode, Store, Transaction, Wait};
use sql_types::{Error, Result};
use std::collections::BTreeSet;
use std::time::Duration;

/// Edits hold the catalog's lock only for their commit, so a long wait means a fault.
const LOCK_WAIT: Duration = Duration::from_secs(60);

/// Changes of the catalog. There is one edit at a time in the cluster.
pub struct Edit {
    txn: Transaction,
    /// The newest catalog with this edit's changes and generation.
    catalog: Catalog,
    changed: BTreeSet<Key>,
    only_removes: bool,
}

impl Edit {
    /// Begins an edit within `txn`, which should hold the metadata locks already.
    pub async fn begin(store: &Store, cache: &Cache, txn: &Transaction) -> Result<Edit> {
        Edit::begin_within(LOCK_WAIT, store, cache, txn).await
    }

    /// The same for a client's statement, which may wait for FLUSH TABLES WITH READ LOCK.
    pub async fn begin_within(
        wait: Duration,
        store: &Store,
        cache: &Cache,
        txn: &Transaction,
    ) -> Result<Edit> {
        let locked = txn.lock_and_get(&[GENERATION], Mode::Exclusive, Wait::For(wait)).await;
        let Some(Locked::Value(generation)) = locked.map_err(store_error)?.pop() else {
            return Err(Error::internal("the lock of the catalog was skipped"));
        };
        let before = cache.at_least(store, txn.catalog_version()).await?;
        let mut catalog = Catalog::clone(&before);
        if catalog.generation != stored::generation(generation)? {
            // Another edit has committed, so this transaction has lost its lock.
            return Err(Error::deadlock());
        }
        catalog.generation += 1;
        let (txn, changed) = (txn.clone(), BTreeSet::new());
        Ok(Edit { txn, catalog, changed, only_removes: true })
    }

    /// The catalog with the changes so far.
    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    /// The transaction that stores the changes.
    pub fn transaction(&self) -> &Transaction {
        &self.txn
    }

    /// The entries that it changes.
    pub fn changed(&self) -> impl Iterator<Item = &Key> {
        self.changed.iter()
    }

    /// The database of each definition that it changes.
    pub fn changed_databases(&self) -> impl Iterator<Item = &str> {
        self.changed.iter().filter_map(|key| match key {
            Key::Database(name) => Some(name.as_str()),
            Key::Object(name) => Some(name.database.as_str()),
            Key::Program(key) => Some(key.database.as_str()),
            Key::Global(_) => None,
        })
    }

    /// Adds or replaces an entry.
    pub fn put(&mut self, record: Record) -> Result<()> {
        let key = record.key();
        self.txn.put(key.bytes(), record.encode()).map_err(store_error)?;
        self.catalog.apply(&key, Some(record))?;
        self.only_removes = false;
        self.changed.insert(key);
        Ok(())
    }

    /// Adds or replaces a table.
    pub fn put_table(&mut self, stored: StoredTable) -> Result<()> {
        self.put(Record::Table(stored))
    }

    /// Removes an entry.
    pub fn remove(&mut self, key: Key) -> Result<()> {
        self.txn.delete(key.bytes()).map_err(store_error)?;
        self.catalog.apply(&key, None)?;
        self.changed.insert(key);
        Ok(())
    }

    /// Fails unless a table or view can be created under this name.
    pub fn check_vacant(&self, name: &TableName) -> Result<()> {
        self.catalog.collation_of(&name.database)?;
        match self.catalog.objects.contains_key(name) {
            true => Err(Error::table_exists(&name.name)),
            false => Ok(()),
        }
    }

    /// Commits the transaction.
    pub async fn commit(self) -> Result<()> {
        let (txn, generation) = (self.txn, self.catalog.generation);
        txn.put(GENERATION, stored::encode(&generation)).map_err(store_error)?;
        txn.put(stored::log_key(generation), stored::encode(&self.changed)).map_err(store_error)?;
        if generation > LOG_LENGTH {
            txn.delete(stored::log_key(generation - LOG_LENGTH)).map_err(store_error)?;
        }
        if self.only_removes {
            txn.use_reserve();
        }
        txn.change_catalog();
        txn.commit().await.map(drop).map_err(store_error)
    }
}
