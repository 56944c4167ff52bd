//! How transactions are laid out in the system bucket `_transactions`.
//!
//! A gid hashes to one of 16 slots, and every key of a transaction begins with its slot. A row and
//! its index entries are therefore neighbors, and one commit on one shard usually writes them all.
//!
//! | key | value | exists |
//! | --- | --- | --- |
//! | slot `r` gid | the [`Row`], as JSON | until the retention after it has finished |
//! | slot `c` inverted creation time, gid | empty | as long as the row |
//! | slot `t` time, gid | empty | until it has finished; this is its timer |
//! | slot `s` inverted creation time, gid | empty | while it is stuck |
//!
//! The scanner reads only timers that are due, so waiting transactions cost it nothing.

use crate::error::{Error, Result};
use crate::transaction::Transaction;
use bytes::Bytes;
use futures_util::future::try_join_all;
use handle::db::{self, Bucket, Database, Range, Write};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The bucket of transactions and topics.
pub const BUCKET: Bucket = Bucket::system("_transactions");
/// How many slots there are. It is part of the stored format.
pub const SLOTS: u8 = 16;
/// The largest row that a client's request may produce.
pub const ROW_BYTES_MAX: usize = 768 << 10;

/// A stored transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Row {
    /// A random number, by which a writer recognizes its own write after an unknown outcome.
    pub write_id: u64,
    /// The time in the key of its timer. It is never later than the transaction's `wake_ms`.
    pub timer_ms: Option<u64>,
    pub txn: Transaction,
}

/// An index of transactions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Index {
    /// All transactions, newest first.
    Created,
    /// Unfinished transactions, by the time of their timers.
    Timers,
    /// Stuck transactions, newest first.
    Stuck,
}

/// An entry of an index, without its slot: eight bytes to sort by, then the gid.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry(pub Bytes);

impl Row {
    /// Reads a stored row.
    pub fn decode(gid: &str, value: &[u8]) -> Result<Row> {
        serde_json::from_slice(value).map_err(|error| {
            Error::Unavailable(format!("the row of transaction {gid:?} cannot be read: {error}"))
        })
    }

    /// The bytes to store.
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("a row has only string keys").into()
    }

    /// Its entry in an index, if it has one.
    pub fn entry(&self, index: Index) -> Option<Entry> {
        let newest_first = !self.txn.created_ms;
        let order = match index {
            Index::Created => Some(newest_first),
            Index::Timers => self.timer_ms,
            Index::Stuck => self.txn.stuck.then_some(newest_first),
        };
        order.map(|order| Entry::new(order, &self.txn.gid))
    }
}

impl Index {
    fn key(self, slot: u8, entry: &[u8]) -> Bytes {
        let tag = match self {
            Index::Created => b'c',
            Index::Timers => b't',
            Index::Stuck => b's',
        };
        [&[slot, tag], entry].concat().into()
    }

    /// The key of an entry.
    pub fn key_of(self, entry: &Entry) -> Bytes {
        self.key(slot(&entry.gid()), &entry.0)
    }

    /// The first entries of one slot that lie after `after` and before `before`.
    pub async fn read(
        self,
        db: &Database,
        slot: u8,
        (after, before): (&Entry, &Entry),
        limit: usize,
    ) -> Result<Vec<Entry>> {
        let range = Range::between(self.key(slot, &after.0), self.key(slot, &before.0));
        let range = range.after(self.key(slot, &after.0)).limit(limit);
        let entries = db.range(&BUCKET, &range).await?;
        Ok(entries.into_iter().map(|(key, _)| Entry(key.slice(2..))).collect())
    }

    /// The first entries of all slots that lie after `after`, in order.
    pub async fn merge(self, db: &Database, after: &Entry, limit: usize) -> Result<Vec<Entry>> {
        let end = Entry::at(u64::MAX);
        let slots = (0..SLOTS).map(|slot| self.read(db, slot, (after, &end), limit));
        let mut entries = try_join_all(slots).await?.concat();
        entries.sort();
        entries.truncate(limit);
        Ok(entries)
    }
}

impl Entry {
    /// The place before all entries with this sort value.
    pub fn at(order: u64) -> Entry {
        Entry::new(order, "")
    }

    fn new(order: u64, gid: &str) -> Entry {
        Entry([&order.to_be_bytes(), gid.as_bytes()].concat().into())
    }

    /// The gid of its transaction.
    pub fn gid(&self) -> String {
        String::from_utf8_lossy(self.0.get(8..).unwrap_or_default()).into_owned()
    }
}

/// The key of a transaction's row.
pub fn row_key(gid: &str) -> Bytes {
    [&[slot(gid), b'r'], gid.as_bytes()].concat().into()
}

/// Reads one transaction.
pub async fn get(db: &Database, gid: &str) -> Result<Option<Transaction>> {
    let found = db.get(&BUCKET, row_key(gid)).await?;
    found.map(|found| Ok(Row::decode(gid, &found.value)?.txn)).transpose()
}

/// Replaces a row, whose encoding is `value`, and brings its index entries up to date.
pub fn put(to: &db::Transaction, old: Option<&Row>, new: &Row, value: Bytes, retention: Duration) {
    let finished = new.txn.status.is_final();
    let write = |value: Bytes| Write::Set { value, ttl: finished.then_some(retention) };
    to.write(&BUCKET, row_key(&new.txn.gid), write(value));
    for index in [Index::Created, Index::Timers, Index::Stuck] {
        let (before, after) = (old.and_then(|old| old.entry(index)), new.entry(index));
        if before == after && !finished {
            continue;
        }
        if let Some(entry) = before {
            to.delete(&BUCKET, index.key_of(&entry));
        }
        if let Some(entry) = after {
            to.write(&BUCKET, index.key_of(&entry), write(Bytes::new()));
        }
    }
}

fn slot(gid: &str) -> u8 {
    base::checksum::hash64(gid.as_bytes(), 0).to_le_bytes()[0] % SLOTS
}

impl From<db::Error> for Error {
    fn from(error: db::Error) -> Error {
        Error::Unavailable(format!("{error}; send the request again"))
    }
}
