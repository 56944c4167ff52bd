//! What stands in for the stamps of deleted batches, so that their messages are not sent again.
//!
//! | key in `_topics` | value |
//! | --- | --- |
//! | `sent/ID` partition `s` | the last stamp that DeleteRecords has removed before the cursor had passed it |
//! | `sent/ID` partition `r` | the [`Deleted`] messages that a restore has brought |

use super::queue::{Cursor, cursor_before};
use super::{Stamp, visit_stamped};
use crate::catalog::{TOPICS, decode_row, encode_row, id_key};
use crate::{Error, Partition, Result};
use base::Bytes;
use handle::db::log::LogId;
use handle::db::{Database, Transaction};
use serde::{Deserialize, Serialize};

/// Messages that a backup has in a queue, but that were delivered and deleted before it could copy
/// their batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deleted {
    /// The producer in that queue's cursor. The queue of another cluster has another.
    pub producer: u64,
    /// The last commit of the backup.
    pub timestamp: u64,
    /// Those of its messages are deleted that are among the first so many of the queue.
    pub released: u64,
}

/// A batch with a stamp.
#[derive(Clone, Copy, Debug)]
pub(super) struct Stamped {
    pub offset: u64,
    pub stamp: Stamp,
    pub count: u32,
}

impl Deleted {
    /// What a restore has stored for the queue with this cursor, unless the cursor has passed it.
    pub async fn behind(db: &Database, log: LogId, cursor: &Cursor) -> Result<Option<Deleted>> {
        let row = db.get(&TOPICS, key(log, b'r')).await?;
        let deleted = row.map(|row| Deleted::decode(row.value)).transpose()?;
        Ok(deleted.filter(|it| it.producer == cursor.producer && it.released > cursor.released))
    }

    /// Tells the partition's queue to skip them.
    pub async fn store(&self, db: &Database, log: LogId) -> Result<()> {
        Ok(db.set(&TOPICS, key(log, b'r'), self.encode()).await?)
    }

    pub(crate) fn encode(&self) -> Bytes {
        let numbers = [self.producer, self.timestamp, self.released];
        encode_row(|row| numbers.into_iter().for_each(|number| row.varint(number)))
    }

    pub(crate) fn decode(row: Bytes) -> Result<Deleted> {
        decode_row("the count of deleted messages of SQL", row, |row| {
            let (producer, timestamp, released) = (row.varint()?, row.varint()?, row.varint()?);
            Ok(Deleted { producer, timestamp, released })
        })
    }
}

impl Stamped {
    fn encode(&self) -> Bytes {
        encode_row(|row| {
            row.varint(self.offset);
            row.varint(self.stamp.timestamp);
            row.u32(self.stamp.sequence);
            row.u32(self.count);
        })
    }

    fn decode(row: Bytes) -> Result<Stamped> {
        decode_row("the stamp of a deleted batch", row, |row| {
            let offset = row.varint()?;
            let stamp = Stamp { timestamp: row.varint()?, sequence: row.u32()? };
            Ok(Stamped { offset, stamp, count: row.u32()? })
        })
    }
}

/// The last stamp that DeleteRecords has removed from an offset on, with its number of messages.
pub async fn deleted_stamp(db: &Database, log: LogId, from: u64) -> Result<Option<(Stamp, u32)>> {
    let row = db.get(&TOPICS, key(log, b's')).await?;
    let last = row.map(|row| Stamped::decode(row.value)).transpose()?;
    Ok(last.filter(|it| it.offset >= from).map(|it| (it.stamp, it.count)))
}

/// Call this before the records up to an offset are deleted. It keeps their last stamp if the
/// partition's queue may still need it.
pub(crate) async fn keep_stamp(db: &Database, of: &Partition, until: u64) -> Result<()> {
    let Some(cursor) = cursor_before(db, of.id(), u64::MAX).await? else { return Ok(()) };
    let mut last = None;
    visit_stamped(of, cursor.offset..until, &mut |batch| last = Some(batch)).await?;
    let Some(last) = last else { return Ok(()) };
    let keep = |txn: Transaction| async move {
        let kept = txn.get(&TOPICS, key(of.id(), b's')).await?.map(Stamped::decode).transpose()?;
        if kept.is_none_or(|kept| kept.offset < last.offset) {
            txn.set(&TOPICS, key(of.id(), b's'), last.encode());
        }
        Ok::<_, Error>(())
    };
    db.essential().transact(keep).await
}

fn key(log: LogId, kind: u8) -> Vec<u8> {
    [&id_key("sent", log.set)[..], &log.partition.to_be_bytes(), &[kind]].concat()
}
