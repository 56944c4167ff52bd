//! The tables that only one session sees.

use crate::catalog::StoredTable;
use sql_query::schema::{Table, TableId, TableName};
use sql_types::Value;
use std::collections::BTreeMap;
use std::sync::Arc;

#[derive(Default)]
pub struct LocalTables {
    temporary: BTreeMap<TableName, Arc<StoredTable>>,
    /// Scratch tables whose data is removed when no transaction is open.
    discarded: Vec<TableId>,
    /// A table that the running DDL statement is making. It hides any other of its name.
    pub overlay: Option<Arc<Table>>,
    /// Whether the overlay gets new rows, as from CREATE TABLE ... SELECT, and not another table's.
    pub is_filling: bool,
    /// The result of a SHOW statement while its WHERE clause is applied.
    pub listing: Option<(Arc<Table>, Vec<Vec<Value>>)>,
}

impl LocalTables {
    pub fn temporary(&self, name: &TableName) -> Option<&Arc<StoredTable>> {
        self.temporary.get(name)
    }

    pub fn is_temporary(&self, name: &TableName) -> bool {
        self.temporary.contains_key(name)
    }

    /// The overlay or the temporary table of this name.
    pub fn find(&self, name: &TableName) -> Option<&Arc<Table>> {
        let overlay = self.overlay.as_ref().filter(|it| it.name == *name);
        overlay.or_else(|| Some(&self.temporary(name)?.table))
    }

    /// Adds a temporary table, whose data then stays.
    pub fn add(&mut self, stored: StoredTable) {
        self.keep(stored.table.id);
        self.temporary.insert(stored.table.name.clone(), Arc::new(stored));
    }

    /// Removes a temporary table, and discards its data.
    pub fn remove(&mut self, name: &TableName) {
        self.discarded.extend(self.temporary.remove(name).map(|stored| stored.table.id));
    }

    pub fn discard(&mut self, id: TableId) {
        self.discarded.push(id);
    }

    /// Undoes [`LocalTables::discard`].
    pub fn keep(&mut self, id: TableId) {
        self.discarded.retain(|it| *it != id);
    }

    pub(super) fn take_discarded(&mut self) -> Vec<TableId> {
        std::mem::take(&mut self.discarded)
    }

    /// The tables whose data is removed when the session ends.
    pub(super) fn into_ids(self) -> Vec<TableId> {
        self.temporary.values().map(|stored| stored.table.id).chain(self.discarded).collect()
    }
}
