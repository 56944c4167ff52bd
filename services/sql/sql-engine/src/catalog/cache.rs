//! A node's copy of the catalog.

use super::Catalog;
use super::stored::{self, ENTRIES, GENERATION, Key, LOG_LENGTH, Record};
use handle::locked;
use sql_query::store_error;
use sql_store::{Direction, Isolation, KeyRange, Store, Transaction, View};
use sql_types::Result;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

/// The newest catalog that this node has read.
#[derive(Default)]
pub struct Cache {
    current: Mutex<Arc<Catalog>>,
    /// Held while changes are read, so that many sessions read them once.
    loading: tokio::sync::Mutex<()>,
}

impl Cache {
    /// The copy as it is, which may be stale.
    pub fn current(&self) -> Arc<Catalog> {
        Arc::clone(&locked(&self.current))
    }

    /// The catalog at `version` or later.
    pub(crate) async fn at_least(&self, store: &Store, version: u64) -> Result<Arc<Catalog>> {
        let known = self.current();
        if known.version >= version {
            return Ok(known);
        }
        let _loading = self.loading.lock().await;
        let known = self.current();
        if known.version >= version {
            return Ok(known);
        }
        let loaded = Arc::new(load(&store.begin(Isolation::RepeatableRead), &known).await?);
        *locked(&self.current) = Arc::clone(&loaded);
        Ok(loaded)
    }
}

async fn load(txn: &Transaction, known: &Catalog) -> Result<Catalog> {
    let version = txn.snapshot().await.map_err(store_error)?.catalog_version;
    let generation = txn.get(&GENERATION, View::Snapshot).await.map_err(store_error)?;
    let generation = stored::generation(generation)?;
    let behind = generation.checked_sub(known.generation);
    let catalog = if known.generation > 0 && behind.is_some_and(|behind| behind <= LOG_LENGTH) {
        load_changes(txn, known, generation).await?
    } else {
        load_all(txn).await?
    };
    Ok(Catalog { version, generation, ..catalog })
}

async fn load_all(txn: &Transaction) -> Result<Catalog> {
    let mut catalog = Catalog::default();
    let mut scan = txn.scan(KeyRange::of_prefix(ENTRIES), Direction::Forward, View::Snapshot);
    while let Some((_, value)) = scan.next().await.map_err(store_error)? {
        let record: Record = stored::decode(&value)?;
        catalog.apply(&record.key(), Some(record))?;
    }
    Ok(catalog)
}

async fn load_changes(txn: &Transaction, known: &Catalog, generation: u64) -> Result<Catalog> {
    let log: Vec<_> = (known.generation + 1..=generation).map(stored::log_key).collect();
    let mut changed = BTreeSet::new();
    for keys in txn.get_many(&log, View::Snapshot).await.map_err(store_error)? {
        changed.extend(stored::decode::<Vec<Key>>(&keys.unwrap_or_default())?);
    }
    let keys: Vec<_> = changed.iter().map(Key::bytes).collect();
    let values = txn.get_many(&keys, View::Snapshot).await.map_err(store_error)?;
    let mut catalog = known.clone();
    for (key, value) in changed.iter().zip(values) {
        catalog.apply(key, value.map(|value| stored::decode(&value)).transpose()?)?;
    }
    Ok(catalog)
}
