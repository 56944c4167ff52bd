//! What a session counts while a statement runs.

use crate::digests::Shape;
use crate::index_use::IndexKey;
use sql_query::schema::Table;
use sql_types::Error;
use std::sync::Arc;

/// The work of the running statement, with that of the programs that it calls.
#[derive(Default)]
pub struct Work {
    /// It is missing for a statement that is not summed up, such as one with a syntax error.
    pub shape: Option<Arc<Shape>>,
    pub rows_sent: u64,
    pub scans_table: bool,
    /// The index whose use was noted last. A join reads the same one for each of its rows.
    pub last_index: Option<IndexKey>,
    /// Warnings from places that do not have the statement's context.
    pub warnings: Vec<Error>,
}

/// The changes of rows that the analyzer has not heard of.
#[derive(Default)]
pub struct Changes(pub Vec<TableChanges>);

pub struct TableChanges {
    pub table: Arc<Table>,
    pub rows: u64,
    /// The inserted rows less the deleted ones.
    pub growth: i64,
}

impl Changes {
    pub fn add(&mut self, table: &Arc<Table>, rows: u64, growth: i64) {
        match self.0.iter_mut().rfind(|it| it.table.id == table.id) {
            Some(known) => (known.rows, known.growth) = (known.rows + rows, known.growth + growth),
            None => self.0.push(TableChanges { table: Arc::clone(table), rows, growth }),
        }
    }

    /// Call this after a rollback. The rows still count as changed, since a procedure may have
    /// committed some of them before.
    pub fn undo(&mut self) {
        self.0.iter_mut().for_each(|it| it.growth = 0);
    }

    pub fn growth_of(&self, table: &Table) -> i64 {
        self.0.iter().find(|it| it.table.id == table.id).map_or(0, |it| it.growth)
    }
}
