//! A transaction that changes the catalog.

use super::stored::{self, GENERATION, Key, LOG_LENGTH, Record};
use super::{Cache, Catalog, Object, StoredTable};
use sql_query::schema::TableName;
use sql_query::store_error;
use sql_store::{Locked, Mode, Store, Transaction, Wait};
use sql_types::{Collation, Error, Result};
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// Edits hold the catalog's lock only for their commit, so a long wait means a fault.
const LOCK_WAIT: Duration = Duration::from_secs(60);

/// Changes of the catalog. There is one edit at a time in the cluster.
pub struct Edit {
    txn: Transaction,
    /// The newest catalog with this edit's changes and generation.
    catalog: Catalog,
    changed: BTreeSet<Key>,
    /// The catalog without them. A definition in it proves that all nodes can read its format.
    before: Arc<Catalog>,
    /// Whether nodes of an earlier release may write index entries. Then no index gets a revision.
    pub has_older_writers: bool,
    /// Whether a node may be of an earlier release, which cannot read all definitions.
    pub has_older_readers: bool,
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
        Ok(Edit {
            txn: txn.clone(),
            catalog,
            changed: BTreeSet::new(),
            before,
            has_older_writers: false,
            has_older_readers: false,
        })
    }

    pub fn catalog(&self) -> &Catalog {
        &self.catalog
    }

    pub fn transaction(&self) -> &Transaction {
        &self.txn
    }

    pub fn put(&mut self, record: Record) -> Result<()> {
        if self.has_older_readers && names_chinese(&record.encode()) && !has_chinese(&self.catalog)
        {
            return Err(needs_upgrade("The character sets gbk and gb18030"));
        }
        if self.has_older_readers
            && matches!(&record, Record::Table(stored) if stored.has_search_format())
            && !self
                .before
                .objects
                .values()
                .filter_map(Object::as_table)
                .any(|it| it.has_search_format())
        {
            return Err(needs_upgrade("FULLTEXT indexes and partitions"));
        }
        let key = record.key();
        self.txn.put(key.bytes(), record.encode()).map_err(store_error)?;
        self.catalog.apply(&key, Some(record))?;
        self.changed.insert(key);
        Ok(())
    }

    pub fn put_table(&mut self, mut stored: StoredTable) -> Result<()> {
        if self.has_older_writers {
            Arc::make_mut(&mut stored.table).indexes.iter_mut().for_each(|it| it.revision = 0);
        }
        self.put(Record::Table(stored))
    }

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
        txn.change_catalog();
        txn.commit().await.map(drop).map_err(store_error)
    }
}

/// The error for something that cannot be stored yet. `what` is the feature, in the plural.
pub fn needs_upgrade(what: &str) -> Error {
    let message = format!(
        "{what} can be used once all nodes are up and upgraded; start those that are down, and \
         finish any upgrade"
    );
    Error::new(1235, message)
}

/// Whether an encoded record names gbk, gb18030 or one of their collations, in any of its parts.
fn names_chinese(record: &[u8]) -> bool {
    let mut strings = record.split(|byte| *byte == b'"').filter_map(|it| str::from_utf8(it).ok());
    let is_one = |name: &str| {
        Collation::ALL
            .iter()
            .filter(|it| it.charset().hides_ascii())
            .any(|it| [it.name(), it.charset().name(), &format!("{it:?}")].contains(&name))
    };
    strings.any(|it| (it.starts_with("gb") || it.starts_with("Gb")) && is_one(it))
}

/// Whether such a record has been stored already. There is no downgrade afterwards.
fn has_chinese(catalog: &Catalog) -> bool {
    let tables = catalog.objects.values().filter_map(Object::as_table);
    let columns =
        tables.flat_map(|stored| &stored.table.columns).map(|column| &column.ty.collation);
    columns.chain(catalog.databases.values()).any(|it| it.charset().hides_ascii())
}
