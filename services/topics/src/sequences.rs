//! Idempotent producers that outlive the deletion of their topic.
//!
//! A log takes only 0 as a new producer's first sequence number, which shows a lost first batch. But
//! a producer goes on counting when its topic is deleted and created again, and Kafka lets it. So in
//! a topic whose name was in use before, such a producer writes under an alias, with sequence numbers
//! that count from where it has begun. That beginning is a row, and never changes.
//!
//! The log never gets to know the producer's own id. A node that has not read the row yet therefore
//! has the batch refused, and then finds the row.

use crate::catalog::{TOPICS, decode_row, encode_row, id_key};
use crate::{Error, Partition, Result, Topics};
use base::codec::Reader;
use handle::db::Transaction;
use handle::db::log::{Append, Appended, Producer, Rejection};
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// Makes an alias of an id. Kafka's ids are not negative, so none has this bit.
const ALIAS: u64 = 1 << 63;
/// The cache is emptied at this size.
const CACHED_MAX: usize = 10_000;

/// The rows that this node has read, by key.
#[derive(Debug, Default)]
pub(crate) struct Beginnings(Mutex<BTreeMap<Vec<u8>, u32>>);

/// Appends the batch of a producer without transactions to a topic that was created again.
pub(crate) async fn append(
    topics: &Topics,
    partition: &Partition,
    by: Producer,
    append: Append,
) -> Result<Appended> {
    let (db, cache) = (topics.database(), &topics.0.beginnings);
    let parts =
        [&partition.index().to_be_bytes()[..], &by.id.to_be_bytes(), &by.epoch.to_be_bytes()];
    let key = &[id_key("sequence", partition.topic().id), parts.concat()].concat();
    let known = cache.locked().get(key).copied();
    let first = match known {
        Some(first) => first,
        None => {
            if by.sequence != 0 || db.get(&TOPICS, key.clone()).await?.is_none() {
                match partition.send(&append).await {
                    Err(Error::Rejected(Rejection::OutOfSequence { expected: 0 })) => {}
                    result => return result,
                }
            }
            let first = db.transact(|txn| begin(txn, key, by.sequence)).await?;
            cache.insert(key.clone(), first);
            first
        }
    };
    let sequence = by.sequence.wrapping_sub(first) & i32::MAX as u32;
    let producer = Some(Producer { id: by.id | ALIAS, sequence, ..by });
    partition.send(&Append { producer, ..append }).await
}

/// Where a producer has begun, which is at `sequence` if it has no row yet.
async fn begin(txn: Transaction, key: &[u8], sequence: u32) -> Result<u32> {
    if let Some(row) = txn.get(&TOPICS, key.to_vec()).await? {
        return decode_row("a producer's first sequence number", row, Reader::u32);
    }
    txn.set(&TOPICS, key.to_vec(), encode_row(|row| row.u32(sequence)));
    Ok(sequence)
}

impl Beginnings {
    fn insert(&self, key: Vec<u8>, first: u32) {
        let mut all = self.locked();
        if all.len() >= CACHED_MAX {
            all.clear();
        }
        all.insert(key, first);
    }

    fn locked(&self) -> MutexGuard<'_, BTreeMap<Vec<u8>, u32>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
