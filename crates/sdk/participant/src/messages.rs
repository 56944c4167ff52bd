//! The local message table: an outbox at the sender, and an inbox at the receiver.

use crate::call::{Error, Outcome, Result};
use crate::sql::{self, Connection, Table};

const NAME_BYTES_MAX: usize = 255;
const ID_BYTES_MAX: usize = 128;

/// Adds messages to an outbox table, by default `underpin_outbox`. `underpin outbox init` creates
/// the table, and `underpin outbox relay` delivers its rows.
#[derive(Clone, Debug)]
pub struct Outbox {
    table: Table,
}

/// Remembers the ids of handled messages, so that each takes effect once. The default table is
/// `underpin_inbox`.
#[derive(Clone, Debug)]
pub struct Inbox {
    table: Table,
}

impl Default for Outbox {
    fn default() -> Outbox {
        Outbox::new(Table::known("underpin_outbox"))
    }
}

impl Outbox {
    /// An outbox in this table.
    pub fn new(table: Table) -> Outbox {
        Outbox { table }
    }

    /// Adds a message in the connection's open transaction, and returns the message's id. Messages
    /// with the same key are delivered in order.
    pub fn add(
        &self,
        db: &mut impl Connection,
        topic: &str,
        key: &str,
        payload: &str,
    ) -> Result<String> {
        if topic.len().max(key.len()) > NAME_BYTES_MAX {
            return Err(Error::Invalid(format!(
                "topic and key have at most {NAME_BYTES_MAX} bytes"
            )));
        }
        let (id, table) = (uuid::Uuid::new_v4().to_string(), &self.table);
        let sql = format!(
            "INSERT INTO {table} (message_id, topic, message_key, payload) VALUES (?, ?, ?, ?)"
        );
        db.change(&sql, &[&id, topic, key, payload])?;
        Ok(id)
    }
}

impl Default for Inbox {
    fn default() -> Inbox {
        Inbox::new(Table::known("underpin_inbox"))
    }
}

impl Inbox {
    /// An inbox in this table.
    pub fn new(table: Table) -> Inbox {
        Inbox { table }
    }

    /// Creates the table if it does not exist.
    pub fn create_table(&self, db: &mut impl Connection) -> Result<()> {
        let (table, key) = (&self.table, db.dialect().key_type());
        db.run(&format!(
            "CREATE TABLE IF NOT EXISTS {table} (message_id {key}(128) PRIMARY KEY, \
             create_time TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP)"
        ))
    }

    /// Runs `work` in a local transaction, unless the message has been handled before.
    pub fn handle<C: Connection>(
        &self,
        db: &mut C,
        message_id: &str,
        work: impl FnOnce(&mut C) -> Result<()>,
    ) -> Result<Outcome> {
        if message_id.is_empty() || message_id.len() > ID_BYTES_MAX {
            return Err(Error::Invalid(format!("a message id has 1 to {ID_BYTES_MAX} bytes")));
        }
        let claim = |db: &mut C| sql::insert_new(db, &self.table, &[("message_id", message_id)]);
        sql::transaction(db, claim, |db, is_new| match is_new {
            true => work(db).map(|()| Outcome::Applied),
            false => Ok(Outcome::Repeated),
        })
    }

    /// Like [`handle`](Self::handle). If `work` returns [`Error::Failure`], its changes are undone
    /// and `compensate` runs with the reason in the same transaction. It usually adds a message to
    /// this service's outbox that tells the sender to undo its part.
    pub fn handle_or_compensate<C: Connection>(
        &self,
        db: &mut C,
        message_id: &str,
        work: impl FnOnce(&mut C) -> Result<()>,
        compensate: impl FnOnce(&mut C, &str) -> Result<()>,
    ) -> Result<Outcome> {
        self.handle(db, message_id, |db| {
            db.run("SAVEPOINT underpin_inbox")?;
            match work(db) {
                Err(Error::Failure(reason)) => {
                    db.run("ROLLBACK TO SAVEPOINT underpin_inbox")?;
                    compensate(db, &reason)
                }
                result => result,
            }
        })
    }
}
