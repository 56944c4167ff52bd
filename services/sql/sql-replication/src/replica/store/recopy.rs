//! The tables that are to be copied from the source again.
//!
//! The applier adds a table when it cannot be sure to reproduce a schema change, and so does
//! `COPY TABLE`. From then on, the table keeps its old rows and its events are skipped. The
//! [copier](crate::replica::apply::recopier) takes a snapshot of the source. The applier keeps the table's row
//! events from behind that snapshot, and the copier applies them once its copy is in place.
//!
//! No binlog has the rows that a cascade changes, so tables that cascades link are copied together.
//!
//! This state lies beside the applier's position, and the same lock guards it.

use super::relay::Relayed;
use super::state::RECOPY;
use crate::binlog::event::Event;
use crate::replica::client::catalog::path;
use crate::replica::client::filter::Filter;
use crate::replica::client::position::place;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use sql_query::schema::TableName;
use sql_query::store_error;
use sql_store::{Isolation, KeyRange, Store, Transaction, View};
use sql_types::Result;
use std::collections::{BTreeMap, BTreeSet};

const CHUNK_BYTES: usize = 256 << 10;

#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recopy {
    /// By their quoted names.
    tables: BTreeMap<String, PendingCopy>,
    snapshot: Option<SourceSnapshot>,
}

/// A table or a view that is not the source's until it has been copied again.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingCopy {
    /// Its name.
    pub name: TableName,
    /// Why it is copied.
    pub reason: String,
    /// Since when it is behind, in seconds since the Unix epoch.
    pub since_seconds: u64,
    /// Whether a skipped statement has named it, and so may have dropped or renamed it. Any other
    /// table that the source lacks may be the cluster's own, and stays.
    pub may_be_dropped: bool,
}

/// A foreign key between two tables here.
pub struct ForeignKey {
    /// The name of its constraint.
    pub name: String,
    /// The table that has it.
    pub child: TableName,
    /// The table that it refers to.
    pub parent: TableName,
    /// The columns that it refers to.
    pub parent_columns: Vec<String>,
    /// Whether it has `CASCADE` or `SET NULL`.
    pub cascades: bool,
}

/// The snapshot that the copier reads.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
struct SourceSnapshot {
    id: u64,
    file: String,
    offset: u64,
    /// The number of the next chunk of deferred events.
    next_chunk: u64,
}

impl Recopy {
    pub async fn newest(store: &Store) -> Result<Recopy> {
        Recopy::read(&store.begin(Isolation::ReadCommitted), View::Snapshot).await
    }

    /// Call this with the lock of [`Applied`].
    pub async fn load(txn: &Transaction) -> Result<Recopy> {
        Recopy::read(txn, View::Newest).await
    }

    pub async fn read(txn: &Transaction, view: View) -> Result<Recopy> {
        let stored = txn.get(&RECOPY, view).await.map_err(store_error)?;
        stored.map_or_else(|| Ok(Recopy::default()), |bytes| crate::decode(&bytes))
    }

    pub fn write(&self, txn: &Transaction) -> Result<()> {
        if self.is_empty() { txn.delete(RECOPY) } else { txn.put(RECOPY, crate::encode(self)) }
            .map_err(store_error)
    }

    pub fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }

    pub fn get(&self, name: &TableName) -> Option<&PendingCopy> {
        if self.is_empty() { None } else { self.tables.get(&path(name)) }
    }

    pub fn has(&self, name: &TableName) -> bool {
        self.get(name).is_some()
    }

    pub fn tables(&self) -> impl Iterator<Item = &PendingCopy> {
        self.tables.values()
    }

    pub fn names(&self) -> BTreeSet<TableName> {
        self.tables().map(|it| it.name.clone()).collect()
    }

    /// A table that is there already keeps its reason.
    pub fn add(&mut self, table: PendingCopy) {
        let table = PendingCopy { reason: format!("{:.400}", table.reason), ..table };
        let may_be_dropped = table.may_be_dropped;
        self.tables.entry(path(&table.name)).or_insert(table).may_be_dropped |= may_be_dropped;
    }

    /// Adds a table for the sake of one that is there.
    pub fn add_beside(&mut self, name: &TableName, known: &TableName) {
        let Some(since_seconds) = self.get(known).map(|it| it.since_seconds) else { return };
        let reason = format!("a foreign key or a statement links it with {}", path(known));
        self.add(PendingCopy { name: name.clone(), reason, since_seconds, may_be_dropped: false });
    }

    /// Adds the tables that cascades link with these, and forgets those that the filter leaves out.
    pub fn complete(&mut self, keys: &[ForeignKey], filter: &Filter) {
        self.tables.retain(|_, it| filter.has_table(&it.name));
        let links = keys.iter().filter(|key| key.cascades);
        let links = links.flat_map(|key| [(&key.child, &key.parent), (&key.parent, &key.child)]);
        let mut linked = BTreeMap::<_, Vec<_>>::new();
        links.for_each(|(from, to)| linked.entry(from).or_default().push(to));
        let mut open = Vec::from_iter(self.names());
        while let Some(known) = open.pop() {
            for &other in linked.get(&known).into_iter().flatten() {
                if !self.has(other) && filter.has_table(other) {
                    self.add_beside(other, &known);
                    open.push(other.clone());
                }
            }
        }
    }

    pub fn snapshot_id(&self) -> Option<u64> {
        self.snapshot.as_ref().map(|it| it.id)
    }

    pub fn set_snapshot(&mut self, id: u64, file: String, offset: u64) {
        self.snapshot = Some(SourceSnapshot { id, file, offset, next_chunk: 0 });
    }

    /// Forgets the snapshot with its deferred events. Its copier then begins again.
    pub fn discard_snapshot(&mut self, txn: &Transaction) {
        if let Some(snapshot) = self.snapshot.take() {
            txn.destroy_range(deferred_range(snapshot.id));
        }
    }

    /// Whether there is a snapshot that lacks this transaction.
    pub fn is_after_snapshot(&self, relayed: &Relayed) -> bool {
        let end = place(&relayed.file, relayed.offset);
        self.snapshot.as_ref().is_some_and(|it| end > place(&it.file, it.offset))
    }

    /// Keeps events for the copier.
    pub fn defer(&mut self, txn: &Transaction, events: &[Event]) -> Result<()> {
        let snapshot = self.snapshot.as_mut().expect("only events after a snapshot are deferred");
        let bytes = Vec::from_iter(events.iter().map(Event::encode)).concat();
        for chunk in bytes.chunks(CHUNK_BYTES) {
            let key = [&deferred_prefix(snapshot.id)[..], &snapshot.next_chunk.to_be_bytes()];
            txn.put(key.concat().into(), Bytes::copy_from_slice(chunk)).map_err(store_error)?;
            snapshot.next_chunk += 1;
        }
        Ok(())
    }
}

/// The keys whose values together are the deferred events, in order.
pub fn deferred_range(snapshot: u64) -> KeyRange {
    KeyRange::of_prefix(&deferred_prefix(snapshot))
}

fn deferred_prefix(snapshot: u64) -> Vec<u8> {
    format!("r/deferred/{snapshot:016x}/").into_bytes()
}

/// Says that readers of a column may see other values here than on the source.
pub fn warn_of_virtual_column(table: &TableName, column: &str) {
    tracing::warn!(
        table = format!("{}.{}", table.database, table.name),
        column,
        "the SQL replica computes a virtual column itself, and its source may compute other values; \
         COMPARE WITH REPLICATION SOURCE checks them"
    );
}

#[cfg(test)]
#[test]
fn tables_that_cascades_link_are_copied_together() {
    let name = |name: &str| TableName { database: "d".into(), name: name.into() };
    let key = |(child, parent, cascades): (&str, &str, bool)| ForeignKey {
        name: String::new(),
        child: name(child),
        parent: name(parent),
        parent_columns: Vec::new(),
        cascades,
    };
    let keys = [("b", "a", true), ("c", "a", true), ("d", "c", true), ("b", "e", false)].map(key);
    let (mut recopy, reason) = (Recopy::default(), String::new());
    recopy.add(PendingCopy { name: name("b"), reason, since_seconds: 1, may_be_dropped: true });
    recopy.complete(&keys, &Filter::default());
    let found = Vec::from_iter(recopy.tables().map(|it| (&*it.name.name, it.may_be_dropped)));
    assert_eq!(found, [("a", false), ("b", true), ("c", false), ("d", false)]);
}
