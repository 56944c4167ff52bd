//! The queue in which SQL keeps the committed messages of a partition, and that queue's cursor.
//!
//! The store of SQL owns the keys of queues. This file owns the name of a partition's queue and the
//! value of its cursor.

use crate::Result;
use crate::catalog::{decode_row, encode_row};
use base::Bytes;
use handle::db::Database;
use handle::db::log::LogId;
use kit::backup::Snapshot;
use kit::cli::report::{Exit, Failed};
use sql_store::{Position, Queue};
use std::collections::BTreeMap;

const PREFIX: &[u8] = b"p";

/// How much of a queue its partition is known to have.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cursor {
    /// The last of those messages.
    pub last: Position,
    /// How many there have ever been.
    pub released: u64,
    /// No batch with a later message lies before this offset.
    pub offset: u64,
    /// The producer as which the log knows the queue.
    pub producer: u64,
    /// How many messages had been released when that producer began.
    pub began: u64,
}

impl Cursor {
    /// The producer's sequence number for the next message.
    pub fn sequence(&self) -> u32 {
        (self.released - self.began) as u32
    }

    /// The cursor behind further messages.
    #[must_use]
    pub fn after(self, messages: &[(Position, Bytes)]) -> Cursor {
        let last = messages.last().map_or(self.last, |(position, _)| *position);
        Cursor { last, released: self.released + messages.len() as u64, ..self }
    }

    /// Its stored form.
    pub fn encode(&self) -> Bytes {
        let Cursor { last, released, offset, producer, began } = *self;
        let numbers = [last.timestamp, last.commit, last.index, released, offset, producer, began];
        encode_row(|out| numbers.into_iter().for_each(|number| out.varint(number)))
    }

    /// The inverse of [`Cursor::encode`].
    pub fn decode(row: Bytes) -> Result<Cursor> {
        decode_row("the cursor of a queue of SQL", row, |from| {
            let (timestamp, commit, index) = (from.varint()?, from.varint()?, from.varint()?);
            let (released, offset) = (from.varint()?, from.varint()?);
            let (producer, began) = (from.varint()?, from.varint()?);
            let last = Position { timestamp, commit, index };
            Ok(Cursor { last, released, offset, producer, began })
        })
    }
}

/// The name of a partition's queue.
pub fn queue_name(log: LogId) -> Bytes {
    [PREFIX, &log.key()[..]].concat().into()
}

/// The inverse of [`queue_name`].
pub fn log_of_queue(name: &[u8]) -> Option<LogId> {
    LogId::of_key(name.strip_prefix(PREFIX)?)
}

/// The partitions for which a snapshot has messages behind their queue's cursor, each with that
/// cursor. A queue without a cursor has sent nothing.
pub fn queued(snapshot: &mut dyn Snapshot) -> std::result::Result<BTreeMap<LogId, Cursor>, Failed> {
    let decode = |row| Cursor::decode(row).map_err(|why| Failed::new(Exit::No, why.to_string()));
    let behind = Queue::behind_in(snapshot, PREFIX, decode, |cursor| cursor.last)?.into_iter();
    Ok(behind.filter_map(|(name, cursor)| Some((log_of_queue(&name)?, cursor))).collect())
}

/// The stored cursor of a partition's queue, unless it has passed all commits up to a timestamp.
pub async fn cursor_before(db: &Database, log: LogId, timestamp: u64) -> Result<Option<Cursor>> {
    let queue = Queue::new(db, queue_name(log));
    let cursor = queue.cursor().await?.map(Cursor::decode).transpose()?.unwrap_or_default();
    Ok((!queue.read(cursor.last, timestamp, 1).await?.is_empty()).then_some(cursor))
}
