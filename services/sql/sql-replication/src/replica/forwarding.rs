//! A connection over which a session of the replica runs statements on the source.

use crate::binlog::{ReadExt, text};
use crate::replica::client::connection::{Connection, Flavor, malformed};
use crate::replica::client::login;
use crate::replica::client::options::Source;
use crate::replica::client::position::Mark;
use base::codec::Reader;
use bytes::Bytes;
use sql_query::Outcome;
use sql_types::Result;
use std::time::Duration;

const FOUND_ROWS: u32 = 1 << 1;
const STATUS_IN_TRANSACTION: u16 = 1;
/// A statement may wait for locks and then work for long.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(3600);

/// A session on the source, as the user of `CHANGE REPLICATION SOURCE TO`.
pub struct Upstream {
    source: Source,
    connection: Connection,
    /// Whether a transaction is open, if the answer to the last [`Upstream::send`] has told.
    in_transaction: Option<bool>,
}

/// How the source has answered a statement.
pub enum Answer {
    /// What it did, and the number of its warnings.
    Done(Outcome, u16),
    /// Rows follow.
    Rows,
}

impl Upstream {
    /// With `found_rows`, an UPDATE reports the rows that it matched.
    pub async fn connect(source: Source, found_rows: bool) -> Result<Upstream> {
        let connection = login::connect(&source, if found_rows { FOUND_ROWS } else { 0 }).await?;
        Ok(Upstream { source, connection, in_transaction: None })
    }

    /// Whether it leads to this source, and has not been closed from there.
    pub fn is_usable_for(&mut self, source: &Source) -> bool {
        self.source == *source && !self.connection.has_ended()
    }

    /// Whether the source has `utf8mb4_0900_ai_ci`.
    pub fn knows_default_collation(&self) -> bool {
        matches!(self.connection.flavor, Flavor::MySql | Flavor::Underpin)
    }

    /// The source that it leads to.
    pub fn source(&self) -> &Source {
        &self.source
    }

    /// Runs a short statement with a small result. NULL is an empty text.
    pub async fn query(&mut self, statement: &str) -> Result<Vec<Vec<String>>> {
        self.connection.timeout = login::TIMEOUT;
        self.connection.query(statement).await
    }

    /// Sends a client's statement.
    pub async fn send(&mut self, statement: &[u8]) -> Result<Answer> {
        (self.connection.timeout, self.in_transaction) = (STATEMENT_TIMEOUT, None);
        let Some(packet) = self.connection.send_query(statement).await? else {
            return Ok(Answer::Rows);
        };
        let mut input = Reader::new(packet.slice(1..));
        let mut read = || Ok((input.packed()?, input.packed()?, input.u16()?, input.u16()?));
        let (affected_rows, insert_id, status, warnings) = read().map_err(malformed)?;
        self.in_transaction = Some(status & STATUS_IN_TRANSACTION != 0);
        let info = text(&input.packed_bytes().unwrap_or_default());
        Ok(Answer::Done(Outcome { affected_rows, insert_id, info, ..Outcome::default() }, warnings))
    }

    /// Whether a transaction is open, if the answer to the last [`Upstream::send`] has told.
    pub fn in_transaction(&self) -> Option<bool> {
        self.in_transaction
    }

    /// The next row after [`Answer::Rows`].
    pub async fn next_row(&mut self) -> Result<Option<Vec<Option<Bytes>>>> {
        self.connection.next_row().await
    }

    /// A mark behind everything that has been committed.
    pub async fn mark(&mut self) -> Result<Mark> {
        self.connection.timeout = login::TIMEOUT;
        Mark::read(&mut self.connection).await
    }
}
