//! Notes what a session with `sql_log_bin = 0` changes, so that a replay of the binlog can tell that
//! its result would be wrong.

use crate::catalog::stored::Key;
use sql_query::schema::TableName;
use sql_query::store_error;
use sql_store::{Gap, Transaction};
use sql_types::Result;

/// What was changed without the binlog.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Unlogged {
    /// The database.
    pub database: String,
    /// The table or view, or `None` for the database itself and for its stored programs.
    pub object: Option<String>,
}

impl Unlogged {
    /// Reads a gap that this module has noted.
    pub fn of(gap: &Gap) -> Unlogged {
        let subject = String::from_utf8_lossy(&gap.subject);
        let mut names = subject.split('\0').filter(|name| !name.is_empty()).map(str::to_owned);
        Unlogged { database: names.next().unwrap_or_default(), object: names.next() }
    }
}

/// Notes a change of a table's rows.
pub(crate) fn note_rows(txn: &Transaction, table: &TableName) -> Result<()> {
    note(txn, &table.database, &table.name)
}

/// Notes a change of an entry of the catalog.
pub fn note_definition(txn: &Transaction, entry: &Key) -> Result<()> {
    match entry {
        Key::Object(name) => note(txn, &name.database, &name.name),
        Key::Database(database) => note(txn, database, ""),
        Key::Program(program) => note(txn, &program.database, ""),
        Key::Global(_) => Ok(()),
    }
}

fn note(txn: &Transaction, database: &str, object: &str) -> Result<()> {
    txn.note_gap([database, "\0", object, "\0"].concat().into()).map_err(store_error)
}
