//! Keeps the messages that SQL sends to a partition in order, without relying on clocks.
//!
//! Timers alone cannot do that. A clock may step back between two messages, and a scan may pass the
//! place of a timer just before it is added, and then find the next one. So the messages get
//! consecutive ids, and none is released while the one before it waits and is due no later.
//!
//! Messages that are due at once have a sequence of their own, which long delays do not interrupt.

use super::rows::{self, BUCKET, Clock, NEXT_IDS, Timer};
use super::{Held, State, Waiting, waiting};
use crate::catalog::{decode_row, encode_row};
use crate::records::Batch;
use crate::{Partition, Result};
use handle::db::Transaction;
use std::collections::BTreeSet;

/// Stores batches of one record, each with its due time, behind those of earlier calls.
pub async fn store_in(
    txn: &Transaction,
    to: &Partition,
    messages: &[(u64, &Batch)],
    (now_ms, random): (u64, u64),
) -> Result<()> {
    let topic = to.topic().id;
    let key = rows::key(NEXT_IDS, topic, to.index().into());
    // Of two messages with the same time, the one that had to wait for it was stored first.
    let first = u128::from(now_ms) << 64 | u128::from(random >> 2);
    let (mut later, mut at_once) = match txn.get(&BUCKET, &key).await? {
        Some(row) => decode_row("the next ids", row, |row| Ok((row.u128()?, row.u128()?)))?,
        None => (first, first | 1 << 63),
    };
    let now_ms = match txn.get(&BUCKET, previous_key(topic, at_once)).await? {
        Some(row) => Waiting::decode(State::Delayed, row)?.due_ms.max(now_ms),
        None => now_ms,
    };
    for &(due_ms, batch) in messages {
        let id = if due_ms > now_ms { &mut later } else { &mut at_once };
        let message = waiting(to, *id, State::Delayed, now_ms, due_ms.max(now_ms));
        let message = Waiting { bytes: batch.bytes().len() as u32, ..message };
        rows::insert(txn, topic, &message);
        Timer::of(topic, &message).set_body(txn, batch);
        *id += 1;
    }
    let ids = encode_row(|row| [later, at_once].into_iter().for_each(|id| row.u128(id)));
    txn.set(&BUCKET, key, ids);
    Ok(())
}

impl Held {
    /// The earliest time of a message that is missing among these, and must precede one of them.
    pub(super) async fn overlooked_ms(&self, due: &[Timer]) -> Result<Option<u64>> {
        let ids: BTreeSet<u128> = due.iter().map(|timer| timer.id).collect();
        let heads =
            Vec::from_iter(due.iter().filter(|it| it.id > 0 && !ids.contains(&(it.id - 1))));
        if heads.is_empty() {
            return Ok(None);
        }
        // A message is stored no later than its successor, so this needs no transaction.
        let keys = Vec::from_iter(heads.iter().map(|head| previous_key(head.topic, head.id)));
        let mut times = Vec::new();
        for (head, row) in heads.iter().zip(self.db().get_many(&BUCKET, keys).await?) {
            let Some(row) = row else { continue };
            let previous = Waiting::decode(State::Delayed, row.value)?;
            // The restores of earlier versions could write a row after its timer had fired.
            let timer = Timer::of(head.topic, &previous).key(Clock::Release);
            if previous.partition == head.partition
                && previous.due_ms <= head.due_ms
                && self.db().get(&BUCKET, timer).await?.is_some()
            {
                times.push(previous.due_ms);
            }
        }
        Ok(times.into_iter().min())
    }
}

fn previous_key(topic: u128, id: u128) -> bytes::Bytes {
    rows::key(State::Delayed.tag(), topic, id.wrapping_sub(1))
}
