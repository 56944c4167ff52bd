//! A sent message as rows of `_held`. Like a committed half message, it has only the pieces of its
//! record and a timer.

use crate::held::rows::{BODY, BUCKET, Clock, Timer, prefix};
use crate::records::Batch;
use crate::{Error, Partition, Result};
use handle::db::{self, Range, Transaction};
use xxhash_rust::xxh3::xxh3_64;

const HASH_BYTES: usize = 7;
const TIME_BITS: u32 = 44;
const COUNTER_BITS: u32 = 28;

/// A message's id, which also says when it is due.
#[derive(Clone, Copy, Debug)]
pub struct Id(u128);

impl Id {
    /// For a key without waiting messages. The counter begins at random in the first quarter of its
    /// range, so that a clock that steps back does not bring an id again.
    pub fn first(key: &[u8], now_ms: u64, random: u64) -> Id {
        let hash = u128::from(xxh3_64(key) >> 8);
        let counter = u128::from(random >> (64 + 2 - COUNTER_BITS));
        Id((hash << TIME_BITS | u128::from(now_ms)) << COUNTER_BITS | counter)
    }

    pub fn next(self) -> Result<Id> {
        let next = Id(self.0.wrapping_add(1));
        let why = "too many messages with this key have waited in a row; try again";
        match next.due_ms() == self.due_ms() {
            true => Ok(next),
            false => Err(Error::Failed(db::Error::NotDone(why.into()))),
        }
    }

    fn due_ms(self) -> u64 {
        (self.0 >> COUNTER_BITS) as u64 & ((1 << TIME_BITS) - 1)
    }

    fn timer(self, to: &Partition, bytes: usize) -> Timer {
        let (topic, partition) = (to.topic().id, to.index());
        Timer { due_ms: self.due_ms(), id: self.0, topic, partition, bytes: bytes as u32 }
    }
}

/// The latest message with this key whose release has not finished.
pub async fn last_waiting(txn: &Transaction, to: &Partition, key: &[u8]) -> Result<Option<Id>> {
    let bodies = prefix(BODY, to.topic().id);
    let of_key = Range::prefix([&bodies[..], &xxh3_64(key).to_be_bytes()[..HASH_BYTES]].concat());
    let found = txn.range(&BUCKET, &of_key.reverse().limit(1)).await?.pop();
    let id = found.and_then(|(key, _)| key.get(bodies.len()..)?.first_chunk().copied());
    let Some(id) = id.map(|id| Id(u128::from_be_bytes(id))) else { return Ok(None) };
    // The random id of a delayed or half message may begin with the same bytes.
    Ok(txn.get(&BUCKET, id.timer(to, 0).key(Clock::Release)).await?.map(|_| id))
}

pub fn insert(txn: &Transaction, to: &Partition, id: Id, batch: &Batch) {
    let timer = id.timer(to, batch.bytes().len());
    timer.set_body(txn, batch);
    timer.set(txn, Clock::Release);
}
