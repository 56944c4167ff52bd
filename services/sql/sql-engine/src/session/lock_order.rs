//! The order in which a statement takes the metadata locks of several tables.
//!
//! All statements take them in the order of the names. But a trigger, or the next statement of a
//! transaction, may go on to any table. Under a steady stream of those, DDL and LOCK TABLES would
//! lose a deadlock at every attempt. So their next attempt begins with the table of the last loss.

use sql_query::schema::TableName;
use sql_query::store_error;
use sql_types::Error;
use std::cmp::Reverse;

/// How often a statement is run when it loses a deadlock or its locks, and once more for each table
/// that has been moved.
const ATTEMPTS: usize = 5;
const MOVED_MAX: usize = 64;

/// It lasts for the attempts at one statement.
#[derive(Default)]
pub struct LockOrder {
    /// The tables that go first, from the last to the first of them.
    moved: Vec<TableName>,
}

impl LockOrder {
    /// Puts names into the order in which they are to be locked.
    pub fn sort<'a>(&self, names: impl Iterator<Item = &'a TableName>) -> Vec<&'a TableName> {
        let mut names = Vec::from_iter(names);
        names.sort_by_key(|name| Reverse(self.moved.iter().position(|it| it == *name)));
        names
    }

    /// Learns from the failure to lock a table, and returns it as the statement's error.
    pub fn note(&mut self, name: &TableName, error: sql_store::Error) -> Error {
        if matches!(error, sql_store::Error::Deadlock) {
            self.moved.retain(|it| it != name);
            if self.moved.len() == MOVED_MAX {
                self.moved.remove(0);
            }
            self.moved.push(name.clone());
        }
        store_error(error)
    }

    /// Whether a statement is run again after so many attempts.
    pub fn retries(&self, error: &Error, attempts: usize) -> bool {
        error.is_deadlock() && attempts < ATTEMPTS + self.moved.len()
    }
}
