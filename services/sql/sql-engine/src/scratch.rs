//! Data that no entry of the catalog names: temporary tables, and copies that are under way.
//!
//! Such data is marked with the node that writes it. When the node has restarted, it removes
//! whatever still has its mark before it sets a new one.

use crate::catalog::stored::{scratch_key, scratch_prefix};
use bytes::Bytes;
use sql_query::schema::{Table, TableId};
use sql_query::{layout, store_error};
use sql_store::{Direction, Isolation, KeyRange, Store, Transaction, View};
use sql_types::Result;
use std::sync::Arc;
use tokio::sync::OnceCell;

/// The scratch data of one node.
pub struct Scratch {
    store: Store,
    node: u64,
    /// Set when the scratch data of earlier processes has been removed.
    swept: OnceCell<()>,
}

impl Scratch {
    /// It sends no request until it is used.
    pub fn new(store: Store, node: u64) -> Scratch {
        Scratch { store, node, swept: OnceCell::new() }
    }

    /// Marks a table's data, before any is written.
    pub async fn mark(&self, session: &sql_store::Session, id: TableId) -> Result<()> {
        self.sweep_once().await?;
        let txn = session.begin(Isolation::ReadCommitted);
        let key = scratch_key(self.node, id);
        txn.put(key, Bytes::from_static(&[1])).map_err(store_error)?;
        txn.commit().await.map(drop).map_err(store_error)
    }

    /// Takes the mark off in the transaction that enters the table into the catalog.
    pub async fn unmark(&self, txn: &Transaction, id: TableId) -> Result<()> {
        let key = scratch_key(self.node, id);
        lock_marks(txn, std::slice::from_ref(&key)).await?;
        txn.delete(key).map_err(store_error)
    }

    /// Removes the data of those tables that still have their mark.
    pub async fn discard(&self, ids: &[TableId]) -> Result<()> {
        let txn = self.store.begin(Isolation::ReadCommitted);
        let keys: Vec<_> = ids.iter().map(|id| scratch_key(self.node, *id)).collect();
        // The lock waits for a commit with an unknown outcome that takes the mark off.
        let marked = lock_marks(&txn, &keys).await?;
        for ((id, key), _) in ids.iter().zip(keys).zip(marked).filter(|(_, marked)| *marked) {
            destroy(&txn, *id);
            txn.delete(key).map_err(store_error)?;
            for counter in [layout::auto_increment_counter(*id), layout::row_id_counter(*id)] {
                txn.set_counter(&counter, 0).await.map_err(store_error)?;
            }
        }
        txn.commit().await.map(drop).map_err(store_error)
    }

    /// Removes what the node's earlier processes left behind.
    pub(crate) async fn sweep_once(&self) -> Result<()> {
        let sweep = || async {
            let prefix = scratch_prefix(self.node);
            let txn = self.store.begin(Isolation::ReadCommitted);
            let marks = txn.scan(KeyRange::of_prefix(&prefix), Direction::Forward, View::Snapshot);
            let marks = marks.collect().await.map_err(store_error)?;
            let ids = marks.iter().filter_map(|(key, _)| key.last_chunk().copied());
            let ids: Vec<_> = ids.map(|id| TableId(u64::from_be_bytes(id))).collect();
            if ids.is_empty() { Ok(()) } else { self.discard(&ids).await }
        };
        self.swept.get_or_try_init(sweep).await.map(drop)
    }
}

/// Has a table's rows and index entries removed when `txn` commits.
pub fn destroy(txn: &Transaction, id: TableId) {
    txn.destroy_range(layout::table_range(id));
}

/// Removes the counters of tables that are gone. A counter that stays takes only a few bytes.
pub async fn forget_counters(store: &sql_store::Session, tables: &[Arc<Table>]) {
    let txn = store.begin(Isolation::ReadCommitted);
    let mut counters = Vec::new();
    for table in tables {
        if table.columns.iter().any(|column| column.auto_increment.is_some()) {
            counters.push(layout::auto_increment_counter(table.id));
        }
        if table.primary_key().is_none() {
            counters.push(layout::row_id_counter(table.id));
        }
    }
    futures_util::future::join_all(counters.iter().map(|name| txn.set_counter(name, 0))).await;
}

/// Returns which of the marks exist.
async fn lock_marks(txn: &Transaction, keys: &[Bytes]) -> Result<Vec<bool>> {
    let wait = sql_store::Wait::For(std::time::Duration::from_secs(60));
    let found = txn.lock_and_get(keys, sql_store::Mode::Exclusive, wait).await;
    let is_set = |mark| matches!(mark, sql_store::Locked::Value(Some(_)));
    Ok(found.map_err(store_error)?.into_iter().map(is_set).collect())
}
