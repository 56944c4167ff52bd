//! A sent message as rows of `_held`. Like a committed half message, it has only the pieces of its
//! record and a timer. Their layout is the stored format that `held/rows.rs` describes.

use crate::catalog::encode_row;
use crate::held::BUCKET;
use crate::records::Batch;
use crate::{Error, Partition, Result};
use handle::db::{self, Range, Transaction};
use xxhash_rust::xxh3::xxh3_64;

const PIECE_BYTES: usize = 1 << 20;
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

    fn timer_key(self, topic: u128) -> Vec<u8> {
        let due = self.due_ms().to_be_bytes();
        [&b"t"[..], &due, &self.0.to_be_bytes(), &topic.to_be_bytes()].concat()
    }
}

/// The latest message with this key whose release has not finished.
pub async fn last_waiting(txn: &Transaction, topic: u128, key: &[u8]) -> Result<Option<Id>> {
    let prefix = body_prefix(topic, &xxh3_64(key).to_be_bytes()[..HASH_BYTES]);
    let found = txn.range(&BUCKET, &Range::prefix(prefix).reverse().limit(1)).await?.pop();
    let id = found.and_then(|(key, _)| key.get(17..)?.first_chunk().copied());
    let Some(id) = id.map(|id| Id(u128::from_be_bytes(id))) else { return Ok(None) };
    // The random id of a delayed or half message may begin with the same bytes.
    Ok(txn.get(&BUCKET, id.timer_key(topic)).await?.map(|_| id))
}

pub fn insert(txn: &Transaction, to: &Partition, id: Id, batch: &Batch) {
    let topic = to.topic().id;
    let prefix = body_prefix(topic, &id.0.to_be_bytes());
    for (number, piece) in (0_u32..).zip(batch.bytes().chunks(PIECE_BYTES)) {
        let key = [&prefix[..], &number.to_be_bytes()].concat();
        txn.set(&BUCKET, key, encode_row(|row| row.raw(piece)));
    }
    let timer = encode_row(|row| {
        row.u64(id.due_ms());
        row.u128(id.0);
        row.u128(topic);
        row.u32(to.index());
        row.u32(batch.bytes().len() as u32);
    });
    txn.set(&BUCKET, id.timer_key(topic), timer);
}

fn body_prefix(topic: u128, id: &[u8]) -> Vec<u8> {
    [&b"b"[..], &topic.to_be_bytes(), id].concat()
}
