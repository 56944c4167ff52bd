//! The rows of the bucket `_queues`. Each key begins with the topic's id, the group's name and a
//! zero byte, so that one group's transactions usually stay on one shard.
//!
//! | rest of the key | value |
//! | --- | --- |
//! | `c`, partition | the cursor: the first offset that the group has not reached |
//! | `m`, partition, offset | the [`Entry`] of a message that is not acknowledged |
//! | `t`, time, partition, offset | its position, for the time at which it becomes visible |
//! | `k`, hash of a key | in a FIFO topic, the position of the last entry with that key |
//! | `d`, partition, offset | a dead letter |
//! | `f` | the filter that the group's consumers use |

use super::{Position, Receipt};
use crate::Result;
use crate::catalog::{decode_row, encode_row};
use base::codec::{DecodeError, Reader, Writer};
use bytes::Bytes;
use handle::db::{Bucket, Database, Range, Transaction};

pub const BUCKET: Bucket = Bucket::system("_queues");
pub const ENTRY: u8 = b'm';
pub const DEAD: u8 = b'd';
pub const FILTER: u8 = b'f';

/// The keys of one group on one topic.
#[derive(Clone, Debug)]
pub struct Keys(Bytes);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Entry {
    pub position: Position,
    /// How often it was delivered.
    pub attempts: u32,
    /// That of its latest delivery.
    pub token: u64,
    /// `None` while it waits behind another message with its key.
    pub visible_ms: Option<u64>,
    /// Whether the server may still extend the invisibility of this delivery.
    pub renewable: bool,
    /// The hash of its key, if it is ordered.
    pub order: Option<u128>,
    /// The next message with that key.
    pub next: Option<Position>,
    /// For a replayed dead letter, its offset in the dead letters' topic.
    pub copy: Option<u64>,
}

impl Entry {
    pub fn new(position: Position) -> Entry {
        let (visible_ms, order, next, copy) = (None, None, None, None);
        Entry { position, attempts: 0, token: 0, visible_ms, renewable: false, order, next, copy }
    }

    pub fn is_held_by(&self, receipt: &Receipt) -> bool {
        self.attempts > 0 && self.token == receipt.token
    }

    fn encode(&self) -> Bytes {
        encode_row(|row| {
            self.position.write(row);
            row.u32(self.attempts);
            row.u64(self.token);
            row.option(self.visible_ms, Writer::u64);
            row.bool(self.renewable);
            row.option(self.order, Writer::u128);
            row.option(self.next, |row, next| next.write(row));
            row.option(self.copy, Writer::u64);
        })
    }

    pub fn decode(row: Bytes) -> Result<Entry> {
        decode_row("a queue's entry", row, |row| {
            Ok(Entry {
                position: Position::read(row)?,
                attempts: row.u32()?,
                token: row.u64()?,
                visible_ms: row.option(Reader::u64)?,
                renewable: row.bool()?,
                order: row.option(Reader::u128)?,
                next: row.option(Position::read)?,
                copy: row.option(Reader::u64)?,
            })
        })
    }
}

impl Position {
    pub(super) fn write(self, row: &mut Writer) {
        row.u32(self.partition);
        row.u64(self.offset);
    }

    pub(super) fn read(row: &mut Reader) -> std::result::Result<Position, DecodeError> {
        Ok(Position { partition: row.u32()?, offset: row.u64()? })
    }

    pub(super) fn decode(row: Bytes) -> Result<Position> {
        decode_row("a position", row, Position::read)
    }

    fn encode(self) -> Bytes {
        encode_row(|row| self.write(row))
    }

    fn sortable(self) -> Vec<u8> {
        [&self.partition.to_be_bytes()[..], &self.offset.to_be_bytes()].concat()
    }
}

impl Keys {
    pub fn new(topic: u128, group: &str) -> Keys {
        Keys([&topic.to_be_bytes(), group.as_bytes(), &[0]].concat().into())
    }

    pub fn all(&self) -> Range {
        Range::prefix(&self.0)
    }

    pub fn prefix(&self, tag: u8) -> Bytes {
        self.key(tag, &[])
    }

    pub fn cursor(&self, partition: u32) -> Bytes {
        self.key(b'c', &partition.to_be_bytes())
    }

    pub fn entry(&self, position: Position) -> Bytes {
        self.key(ENTRY, &position.sortable())
    }

    pub fn dead(&self, position: Position) -> Bytes {
        self.key(DEAD, &position.sortable())
    }

    pub fn last_with(&self, order: u128) -> Bytes {
        self.key(b'k', &order.to_be_bytes())
    }

    /// The first key of the timers at this time.
    pub fn timers_at(&self, time_ms: u64) -> Bytes {
        self.key(b't', &time_ms.to_be_bytes())
    }

    pub async fn read(&self, txn: &Transaction, position: Position) -> Result<Option<Entry>> {
        txn.get(&BUCKET, self.entry(position)).await?.map(Entry::decode).transpose()
    }

    /// Writes an entry, and moves its timer.
    pub fn write(&self, txn: &Transaction, old: Option<&Entry>, new: &Entry) {
        let is_same = old.is_none_or(|old| old.position == new.position);
        assert!(is_same, "{new:?} would remove the timer of {old:?}");
        let is_later = old.is_none_or(|old| old.attempts <= new.attempts && old.order == new.order);
        assert!(is_later, "{new:?} would forget the deliveries or the key of {old:?}");
        txn.set(&BUCKET, self.entry(new.position), new.encode());
        let (before, after) = (old.and_then(|old| self.timer(old)), self.timer(new));
        if before != after {
            before.into_iter().for_each(|key| txn.delete(&BUCKET, key));
            after.into_iter().for_each(|key| txn.set(&BUCKET, key, new.position.encode()));
        }
    }

    /// Makes an entry the last one with its key. Returns whether it must wait for another.
    pub async fn link(&self, txn: &Transaction, entry: &Entry) -> Result<bool> {
        let Some(key) = entry.order.map(|order| self.last_with(order)) else { return Ok(false) };
        let last = txn.get(&BUCKET, &key).await?.map(Position::decode).transpose()?;
        txn.set(&BUCKET, key, entry.position.encode());
        let Some(last) = last else { return Ok(false) };
        let Some(last) = self.read(txn, last).await? else { return Ok(false) };
        self.write(txn, Some(&last), &Entry { next: Some(entry.position), ..last });
        Ok(true)
    }

    /// Deletes an entry. Returns whether that has made the next one with its key visible.
    pub async fn remove(&self, txn: &Transaction, entry: &Entry, now_ms: u64) -> Result<bool> {
        txn.delete(&BUCKET, self.entry(entry.position));
        self.timer(entry).into_iter().for_each(|key| txn.delete(&BUCKET, key));
        if let Some(next) = entry.next
            && let Some(next) = self.read(txn, next).await?
        {
            self.write(txn, Some(&next), &Entry { visible_ms: Some(now_ms), ..next });
            return Ok(true);
        }
        entry.order.into_iter().for_each(|order| txn.delete(&BUCKET, self.last_with(order)));
        Ok(false)
    }

    fn timer(&self, entry: &Entry) -> Option<Vec<u8>> {
        Some([&self.timers_at(entry.visible_ms?)[..], &entry.position.sortable()].concat())
    }

    fn key(&self, tag: u8, rest: &[u8]) -> Bytes {
        [&self.0[..], &[tag], rest].concat().into()
    }
}

/// The groups that have rows on a topic. It reads one row of each.
pub async fn groups(db: &Database, topic: u128) -> Result<Vec<String>> {
    let prefix = topic.to_be_bytes();
    let (mut range, mut names) = (Range::prefix(prefix.to_vec()).limit(1), Vec::new());
    while let Some((key, _)) = db.range(&BUCKET, &range).await?.pop() {
        let name = key[prefix.len()..].split(|byte| *byte == 0).next().unwrap_or_default();
        range = range.after([&prefix, name, &[1]].concat());
        names.push(String::from_utf8_lossy(name).into_owned());
    }
    Ok(names)
}
