//! The outbox table in MySQL, MariaDB or PostgreSQL.

use crate::database::Database;
use participant::{Dialect, Error, Result, Table};
use postgres::fallible_iterator::FallibleIterator;
use std::time::Duration;

/// An open outbox table.
pub struct Outbox {
    db: Database,
    table: Table,
}

/// A row of the table.
#[derive(Clone, Debug, Default)]
pub struct Message {
    pub id: i64,
    /// Stays the same when the row is delivered again. The receiver's inbox remembers it.
    pub message_id: String,
    pub topic: String,
    pub key: String,
    pub payload: String,
    /// Deliveries that did not succeed, for whatever reason.
    pub attempts: u32,
    /// Those of them that the destination answered with an error about this message.
    pub failures: u32,
    pub last_error: String,
}

/// How many rows there are of each kind.
#[derive(Clone, Copy, Debug)]
pub struct Counts {
    pub pending: i64,
    /// Pending rows whose delivery has been tried.
    pub retrying: i64,
    pub set_aside: i64,
}

/// The statements that create the table. They can be run again.
pub fn schema(dialect: Dialect, table: &Table) -> Vec<String> {
    let name = table.unqualified();
    let (id, uuid, text) = match dialect {
        Dialect::MySql => ("AUTO_INCREMENT", "(UUID())", "LONGTEXT"),
        Dialect::Postgres => ("GENERATED ALWAYS AS IDENTITY", "gen_random_uuid()", "TEXT"),
    };
    let columns = format!(
        "CREATE TABLE IF NOT EXISTS {table} (
    id BIGINT {id} PRIMARY KEY,
    message_id VARCHAR(128) NOT NULL DEFAULT {uuid},
    topic VARCHAR(255) NOT NULL,
    message_key VARCHAR(255) NOT NULL,
    payload {text} NOT NULL,
    create_time TIMESTAMP NOT NULL DEFAULT CURRENT_TIMESTAMP,
    attempts INT NOT NULL DEFAULT 0,
    failures INT NOT NULL DEFAULT 0,
    retry_at_ms BIGINT NOT NULL DEFAULT 0,
    set_aside INT NOT NULL DEFAULT 0,
    last_error VARCHAR(300) NOT NULL DEFAULT ''"
    );
    match dialect {
        Dialect::MySql => vec![format!(
            "{columns},
    INDEX pending (set_aside, id),
    INDEX waiting (retry_at_ms, message_key)
) ENGINE = InnoDB CHARACTER SET utf8mb4 COLLATE utf8mb4_bin"
        )],
        Dialect::Postgres => vec![
            format!("{columns}\n)"),
            format!("CREATE INDEX IF NOT EXISTS {name}_pending ON {table} (set_aside, id)"),
            format!(
                "CREATE INDEX IF NOT EXISTS {name}_waiting ON {table} (message_key, retry_at_ms) \
                 WHERE retry_at_ms > 0"
            ),
            format!(
                "CREATE OR REPLACE FUNCTION {table}_notify() RETURNS trigger LANGUAGE plpgsql AS
    $$ BEGIN PERFORM pg_notify(TG_TABLE_NAME, ''); RETURN NULL; END $$"
            ),
            format!(
                "CREATE OR REPLACE TRIGGER notify_relay AFTER INSERT ON {table}
    FOR EACH STATEMENT EXECUTE FUNCTION {table}_notify()"
            ),
        ],
    }
}

impl Outbox {
    /// Connects to the database.
    pub fn open(url: &str, table: &Table) -> Result<Outbox> {
        Ok(Outbox { db: Database::open(url)?, table: table.clone() })
    }

    /// Creates the table if it does not exist.
    pub fn create(&mut self) -> Result<()> {
        let statements = schema(self.db.get().dialect(), &self.table);
        statements.iter().try_for_each(|statement| self.db.get().run(statement))
    }

    /// Asks PostgreSQL to say when rows are inserted.
    pub fn listen(&mut self) -> Result<()> {
        match self.db {
            Database::MySql(_) => Ok(()),
            Database::Postgres(_) => {
                self.db.get().run(&format!("LISTEN {}", self.table.unqualified()))
            }
        }
    }

    /// Waits for `limit`, or until PostgreSQL says that rows were inserted.
    pub fn wait(&mut self, limit: Duration) -> Result<()> {
        match &mut self.db {
            Database::MySql(_) => std::thread::sleep(limit),
            Database::Postgres(client) => {
                client.notifications().timeout_iter(limit).next()?;
            }
        }
        Ok(())
    }

    /// The oldest pending rows, leaving out the keys that wait for a retry.
    pub fn due(&mut self, now_ms: u64, limit: usize) -> Result<Vec<Message>> {
        if let Database::Postgres(client) = &mut self.db {
            // This query covers them, and they would pile up while the relay is busy.
            client.notifications().iter().count()?;
        }
        let condition = format!(
            "set_aside = 0 AND NOT EXISTS (SELECT 1 FROM {} waiting WHERE \
             waiting.message_key = message.message_key AND waiting.retry_at_ms > {now_ms})",
            self.table
        );
        self.select(&condition, limit)
    }

    /// The oldest rows that are set aside, or those that are pending.
    pub fn list(&mut self, set_aside: bool, limit: usize) -> Result<Vec<Message>> {
        self.select(&format!("set_aside = {}", u8::from(set_aside)), limit)
    }

    /// Deletes rows that were delivered.
    pub fn delete(&mut self, ids: &[i64]) -> Result<()> {
        if ids.is_empty() {
            return Ok(());
        }
        self.db.get().run(&format!("DELETE FROM {} WHERE {}", self.table, among(ids)))
    }

    /// Stores a row's counts and error. It is retried at `retry_at_ms`, or else set aside.
    pub fn note_failure(&mut self, message: &Message, retry_at_ms: Option<u64>) -> Result<()> {
        let Message { id, attempts, failures, last_error, .. } = message;
        let sql = format!(
            "UPDATE {} SET attempts = {attempts}, failures = {failures}, retry_at_ms = {}, \
             set_aside = {}, last_error = ? WHERE id = {id}",
            self.table,
            retry_at_ms.unwrap_or(0),
            u8::from(retry_at_ms.is_none()),
        );
        let error: String = last_error.chars().filter(|c| !c.is_control()).take(300).collect();
        self.db.get().change(&sql, &[&error]).map(drop)
    }

    /// Makes these rows pending and due, or all that have failed if `ids` is empty.
    pub fn retry(&mut self, ids: &[i64]) -> Result<u64> {
        let rows = if ids.is_empty() { "attempts > 0".into() } else { among(ids) };
        let set = "attempts = 0, failures = 0, retry_at_ms = 0, set_aside = 0";
        self.db.get().change(&format!("UPDATE {} SET {set} WHERE {rows}", self.table), &[])
    }

    /// Deletes those of these rows that are set aside.
    pub fn discard(&mut self, ids: &[i64]) -> Result<u64> {
        let sql = format!("DELETE FROM {} WHERE set_aside = 1 AND {}", self.table, among(ids));
        self.db.get().change(&sql, &[])
    }

    /// Counts the rows.
    pub fn counts(&mut self) -> Result<Counts> {
        let conditions = ["set_aside = 0", "set_aside = 0 AND attempts > 0", "set_aside = 1"];
        let counts = conditions.map(|condition| format!("COUNT(CASE WHEN {condition} THEN 1 END)"));
        let sql = format!("SELECT {} FROM {}", counts.join(", "), self.table);
        let [pending, retrying, set_aside] = columns(self.db.get().rows(&sql, &[])?.concat())?;
        Ok(Counts {
            pending: number(&pending)?,
            retrying: number(&retrying)?,
            set_aside: number(&set_aside)?,
        })
    }

    fn select(&mut self, condition: &str, limit: usize) -> Result<Vec<Message>> {
        let sql = format!(
            "SELECT id, message_id, topic, message_key, payload, attempts, failures, last_error \
             FROM {} message WHERE {condition} ORDER BY id LIMIT {limit}",
            self.table
        );
        let message = |row| {
            let [id, message_id, topic, key, payload, attempts, failures, last_error] =
                columns(row)?;
            let (id, attempts, failures) = (number(&id)?, number(&attempts)?, number(&failures)?);
            Ok(Message { id, message_id, topic, key, payload, attempts, failures, last_error })
        };
        self.db.get().rows(&sql, &[])?.into_iter().map(message).collect()
    }
}

fn among(ids: &[i64]) -> String {
    format!("id IN ({})", ids.iter().map(i64::to_string).collect::<Vec<_>>().join(", "))
}

fn columns<const N: usize>(row: Vec<String>) -> Result<[String; N]> {
    row.try_into().map_err(|_| Error::Invalid(format!("expected a row with {N} columns")))
}

fn number<T: std::str::FromStr>(text: &str) -> Result<T> {
    text.parse().map_err(|_| Error::Invalid(format!("the table has {text:?} in place of a count")))
}
