//! Producers that outlive the deletion of their topic.
//!
//! A log takes only 0 as a new producer's first sequence number, which shows a lost first batch. But
//! a producer goes on counting when its topic is deleted and created again, and Kafka lets it. So in
//! a topic whose name was in use before, the log gets sequence numbers that count from where the
//! producer has begun. That beginning is a row, and never changes.
//!
//! A node must not send such a batch with its own numbers because it has not seen the row yet:
//!
//! - An idempotent producer then writes under an alias, and the log never gets to know its own id. A
//!   batch with that id is refused, and its node finds the row.
//! - A transactional producer needs its id for the markers. So each has a row before its first batch,
//!   even if it begins with 0.

use crate::catalog::{TOPICS, decode_row, encode_row, id_key};
use crate::{Error, Partition, Result, Topics};
use base::Bytes;
use handle::db::Transaction;
use handle::db::log::{Append, Appended, Producer, Rejection};
use handle::locked;
use std::collections::BTreeMap;
use std::sync::Mutex;

/// Makes an alias of an id. Kafka's ids are not negative, so none has this bit. No producer has
/// the id of a [stamp](crate::commits), so the aliases of those are free for lent ids.
const ALIAS: u64 = 1 << 63;
/// The cache is emptied at this size.
const CACHED_MAX: usize = 10_000;
/// What a log answers an unknown producer that does not begin with 0.
const UNKNOWN: Rejection = Rejection::OutOfSequence { expected: 0 };

/// Where a producer has begun in a partition.
#[derive(Clone, Copy, Debug)]
struct Beginning {
    epoch: u16,
    sequence: u32,
}

/// The rows that this node has read, by key. `None` says that the log knows the producer's own id.
#[derive(Debug, Default)]
pub(crate) struct Beginnings(Mutex<BTreeMap<Vec<u8>, Option<Beginning>>>);

/// Appends a producer's batch to a topic that was created again.
pub(crate) async fn append(
    topics: &Topics,
    partition: &Partition,
    by: Producer,
    append: Append,
) -> Result<Appended> {
    let key = key_of(partition, by);
    if by.transaction.is_some() {
        return append_transactional(topics, partition, &key, by, append).await;
    }
    let first = match find(topics, &key).await? {
        Some(first) => first,
        None => match partition.send(&append).await {
            Err(Error::Rejected(UNKNOWN)) => begin(topics, &key, by).await?,
            result => return result.inspect(|_| topics.0.beginnings.insert(&key, None)),
        },
    };
    partition.send(&Append { producer: Some(first.shift(by)), ..append }).await
}

/// A producer as the log sees it, if this node knows that without a request.
pub(crate) fn in_log(partition: &Partition, by: Producer) -> Option<Producer> {
    if !partition.topic().is_recreated {
        return Some(by);
    }
    let first = partition.topics().0.beginnings.get(&key_of(partition, by))?;
    Some(first.map_or(by, |first| first.shift(by)))
}

fn key_of(partition: &Partition, by: Producer) -> Vec<u8> {
    let place = [&partition.index().to_be_bytes()[..], &by.id.to_be_bytes()].concat();
    let mut key = [id_key("sequence", partition.topic().id), place].concat();
    if by.transaction.is_none() {
        key.extend(by.epoch.to_be_bytes());
    }
    key
}

async fn append_transactional(
    topics: &Topics,
    partition: &Partition,
    key: &[u8],
    by: Producer,
    append: Append,
) -> Result<Appended> {
    let first = match find(topics, key).await? {
        Some(first) => first,
        None => begin(topics, key, by).await?,
    };
    partition.send(&Append { producer: Some(first.shift(by)), ..append }).await
}

async fn find(topics: &Topics, key: &[u8]) -> Result<Option<Beginning>> {
    if let Some(known) = topics.0.beginnings.get(key) {
        return Ok(known);
    }
    let row = topics.database().get(&TOPICS, key.to_vec()).await?;
    let first = row.map(|row| Beginning::decode(row.value)).transpose()?;
    Ok(first.inspect(|first| topics.0.beginnings.insert(key, Some(*first))))
}

/// Where a producer has begun, which is with this batch if it has no row yet.
async fn begin(topics: &Topics, key: &[u8], by: Producer) -> Result<Beginning> {
    let new = Beginning { epoch: by.epoch, sequence: by.sequence };
    let store = |txn: Transaction| async move {
        if let Some(row) = txn.get(&TOPICS, key.to_vec()).await? {
            return Beginning::decode(row);
        }
        txn.set(&TOPICS, key.to_vec(), new.encode());
        Ok(new)
    };
    let first = topics.database().transact(store).await?;
    topics.0.beginnings.insert(key, Some(first));
    Ok(first)
}

impl Beginning {
    /// The producer as the log sees it. A later epoch begins with 0 by itself.
    fn shift(self, by: Producer) -> Producer {
        let first = if by.epoch == self.epoch { self.sequence } else { 0 };
        let id = if by.transaction.is_some() { by.id } else { by.id | ALIAS };
        Producer { id, sequence: by.sequence.wrapping_sub(first) & i32::MAX as u32, ..by }
    }

    fn encode(self) -> Bytes {
        encode_row(|row| {
            row.u32(self.epoch.into());
            row.u32(self.sequence);
            row.u64(0); // The format has an offset here, which is not used.
        })
    }

    fn decode(row: Bytes) -> Result<Beginning> {
        decode_row("a producer's first sequence number", row, |row| {
            let (epoch, sequence, _offset) = (row.u32()? as u16, row.u32()?, row.u64()?);
            Ok(Beginning { epoch, sequence })
        })
    }
}

impl Beginnings {
    fn get(&self, key: &[u8]) -> Option<Option<Beginning>> {
        locked(&self.0).get(key).copied()
    }

    fn insert(&self, key: &[u8], first: Option<Beginning>) {
        let mut all = locked(&self.0);
        if all.len() >= CACHED_MAX {
            all.clear();
        }
        all.insert(key.to_vec(), first);
    }
}
