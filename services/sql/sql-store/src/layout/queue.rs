//! Queues: messages that commit with a transaction, and are read in the order of the commits.
//!
//! Until its commit, a message is a write under a reserved key. So savepoints, prepared branches
//! and large transactions treat it like any other write. It takes no lock. The commit does not
//! store it as a version of that key, but under its queue and its [`Position`], which begins with
//! the commit's timestamp. Nothing is added at or before a timestamp that has been published, so
//! up to there a queue changes only by the removals of its reader.
//!
//! The store gives no meaning to a queue's name, its messages or its reader's *cursor*.

use crate::layout::{BUCKET, CURSORS, MESSAGES, QUEUES_ENABLED};
use bytes::Bytes;
use handle::db::{Database, Error, Range, Transaction};
use kit::backup::{Row, Snapshot};
use kit::cli::report::Failed;

/// No other key of a transaction may begin with this.
const PREFIX: &[u8] = b"\0queue/";
/// How many messages of a backup's snapshot are read at first.
const FIRST_SAVED: usize = 256;

/// The place of a message in its queue. The default lies before all messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The timestamp of its commit.
    pub timestamp: u64,
    /// The place of that commit in its batch.
    pub commit: u64,
    /// It rises with each message of a transaction.
    pub index: u64,
}

/// The stored messages of one queue, and its reader's cursor.
#[derive(Clone, Debug)]
pub struct Queue {
    db: Database,
    name: Bytes,
}

impl Queue {
    /// The queue with this name, which has at most 255 bytes.
    pub fn new(db: &Database, name: Bytes) -> Queue {
        Queue { db: db.clone(), name }
    }

    /// Whether transactions may use queues.
    pub async fn are_enabled(db: &Database) -> Result<bool, Error> {
        Ok(db.get(&BUCKET, QUEUES_ENABLED).await?.is_some())
    }

    /// Records that queues are in use, so that the nodes deliver their messages.
    pub async fn enable(db: &Database) -> Result<(), Error> {
        db.set(&BUCKET, QUEUES_ENABLED, vec![1]).await
    }

    /// Whether any queue has a message.
    pub async fn any_is_filled(db: &Database) -> Result<bool, Error> {
        Ok(!db.range(&BUCKET, &Range::prefix(vec![MESSAGES]).limit(1)).await?.is_empty())
    }

    /// The names of the queues that have a cursor.
    pub async fn with_cursors(db: &Database) -> Result<Vec<Bytes>, Error> {
        let rows = db.range(&BUCKET, &Range::prefix(vec![CURSORS])).await?;
        Ok(rows.into_iter().map(|(key, _)| key.slice(1..)).collect())
    }

    /// The queues of a backup's snapshot whose names begin with a prefix, and that have a cursor and
    /// messages behind it. `last` tells the position of a decoded cursor.
    pub fn behind_in<C>(
        snapshot: &mut dyn Snapshot,
        prefix: &[u8],
        decode: impl Fn(Bytes) -> Result<C, Failed>,
        last: impl Fn(&C) -> Position,
    ) -> Result<Vec<(Bytes, C)>, Failed> {
        let (first, mut behind) = (snapshot.scan(&BUCKET, &[MESSAGES], FIRST_SAVED)?, Vec::new());
        if first.is_empty() {
            return Ok(behind);
        }
        for (key, cursor) in
            snapshot.scan(&BUCKET, &[&[CURSORS][..], prefix].concat(), usize::MAX)?
        {
            let (name, cursor) = (key.slice(1..), decode(cursor)?);
            let passed = stored_key(&name, last(&cursor));
            let own = &passed[..passed.len() - size_of::<[u64; 3]>()];
            let is_later = |row: &Row| row.0.starts_with(own) && row.0 > passed;
            // Messages before the cursor stay until their reader has removed them.
            let (mut has_later, mut limit) = (first.iter().any(is_later), FIRST_SAVED);
            let mut has_all = first.len() < limit;
            while !has_later && !has_all {
                let rows = snapshot.scan(&BUCKET, own, limit)?;
                (has_later, has_all) = (rows.iter().any(is_later), rows.len() < limit);
                limit *= 4;
            }
            behind.extend(has_later.then_some((name, cursor)));
        }
        Ok(behind)
    }

    /// The first messages after a position, up to a timestamp that has been published.
    pub async fn read(
        &self,
        after: Position,
        until: u64,
        limit: usize,
    ) -> Result<Vec<(Position, Bytes)>, Error> {
        let last = Position { timestamp: until, commit: u64::MAX, index: u64::MAX };
        let rows = self.db.range(&BUCKET, &self.between(after, last).limit(limit)).await?;
        Ok(rows.into_iter().map(|(key, message)| (position_in(&key), message)).collect())
    }

    /// Removes the messages after one position and up to another, and returns their number.
    pub async fn remove(&self, after: Position, last: Position) -> Result<usize, Error> {
        self.db.delete_range(&BUCKET, &self.between(after, last)).await
    }

    /// Removes messages as part of a transaction. Returns false, and removes none, if one is gone.
    pub async fn take_in(&self, txn: &Transaction, positions: &[Position]) -> Result<bool, Error> {
        let keys = Vec::from_iter(positions.iter().map(|it| stored_key(&self.name, *it)));
        let has_all = txn.get_many(&BUCKET, keys.clone()).await?.iter().all(Option::is_some);
        keys.into_iter().filter(|_| has_all).for_each(|key| txn.delete(&BUCKET, key));
        Ok(has_all)
    }

    /// Its cursor.
    pub async fn cursor(&self) -> Result<Option<Bytes>, Error> {
        Ok(self.db.get(&BUCKET, self.cursor_key()).await?.map(|row| row.value))
    }

    /// The same as part of a transaction.
    pub async fn cursor_in(&self, txn: &Transaction) -> Result<Option<Bytes>, Error> {
        txn.get(&BUCKET, self.cursor_key()).await
    }

    /// Sets its cursor as part of a transaction.
    pub fn set_cursor_in(&self, txn: &Transaction, cursor: Bytes) {
        txn.set(&BUCKET, self.cursor_key(), cursor);
    }

    /// Deletes its cursor.
    pub async fn delete_cursor(&self) -> Result<(), Error> {
        self.db.delete(&BUCKET, self.cursor_key()).await
    }

    fn between(&self, after: Position, last: Position) -> Range {
        let behind = |position| [&stored_key(&self.name, position)[..], &[0]].concat();
        Range::between(behind(after), behind(last.max(after)))
    }

    fn cursor_key(&self) -> Bytes {
        [&[CURSORS][..], &self.name].concat().into()
    }
}

/// The key under which a transaction keeps a message until it commits.
pub(crate) fn uncommitted_key(queue: &[u8], index: u64) -> Bytes {
    assert!(queue.len() <= u8::MAX.into(), "a queue's name has {} bytes", queue.len());
    [PREFIX, queue, &index.to_be_bytes()].concat().into()
}

pub(crate) fn is_message(key: &[u8]) -> bool {
    key.starts_with(PREFIX)
}

/// The queue and the stored key of a transaction's write, if that is a message.
pub(crate) fn place(key: &[u8], timestamp: u64, commit: u64) -> Option<(Bytes, Bytes)> {
    let (queue, index) = key.strip_prefix(PREFIX)?.split_last_chunk()?;
    let position = Position { timestamp, commit, index: u64::from_be_bytes(*index) };
    Some((Bytes::copy_from_slice(queue), stored_key(queue, position)))
}

/// The names of the queues that have messages. It reads one message of each.
pub(crate) async fn list(db: &Database) -> Result<Vec<Bytes>, Error> {
    let (mut names, mut range) = (Vec::new(), Range::prefix(vec![MESSAGES]).limit(1));
    while let Some((key, _)) = db.range(&BUCKET, &range).await?.pop() {
        let name = key.slice(2..key.len() - size_of::<[u64; 3]>());
        let end = Position { timestamp: u64::MAX, commit: u64::MAX, index: u64::MAX };
        range = range.after(stored_key(&name, end));
        names.push(name);
    }
    Ok(names)
}

fn stored_key(queue: &[u8], position: Position) -> Bytes {
    let numbers = [position.timestamp, position.commit, position.index].map(u64::to_be_bytes);
    [&[MESSAGES, queue.len() as u8][..], queue, numbers.as_flattened()].concat().into()
}

fn position_in(key: &[u8]) -> Position {
    let numbers = key.as_rchunks().1.last_chunk().copied().unwrap_or_default();
    let [timestamp, commit, index] = numbers.map(u64::from_be_bytes);
    Position { timestamp, commit, index }
}
