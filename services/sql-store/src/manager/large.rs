//! Writes the rows of a large transaction, while other transactions commit.
//!
//! A large transaction commits by one small write, which reserves a timestamp for it that lies far
//! ahead. Its versions are then written at that timestamp in bounded steps. They are provisional:
//! every snapshot finds them too new, and reads the versions that they have replaced. Other commits
//! use the timestamps in between, and the transaction's locks keep them off its rows. When all is
//! written, the writer *publishes* it by advancing the timestamp to the reserved one.
//!
//! A step touches neither the head nor the epoch. It is conditional on the transaction's
//! [`Progress`], so it happens exactly once, even if a replaced manager attempts it too.

use super::Manager;
use super::batch::{Batch, STEPS_REPLACED};
use super::writer::Replaced;
use crate::layout::{
    self, BATCHES, BUCKET, EVENTS, Field, Head, KeyWrite, Progress, RESERVED_STRIDE, Reserved,
    Staged,
};
use crate::{Error, Options, Result};
use bytes::Bytes;
use handle::db::Transaction;

/// How many steps of all large transactions run at once.
pub const STEPS_AT_ONCE: usize = 2;

/// Timestamps are published in order. The distance grows with the square of the size, so the stream
/// of smaller transactions that finish meanwhile does not use it up.
pub fn choose_timestamp(head: &Head, staged: Staged, options: &Options) -> u64 {
    let chunks = (staged.write_chunks + staged.event_chunks).min(1 << 14);
    let wanted = head.applied.timestamp + 1 + chunks * chunks * options.timestamps_ahead;
    let mut timestamp = wanted.next_multiple_of(RESERVED_STRIDE);
    // One of about the same size must leave as many timestamps for the time after its publication.
    let distance = (wanted - head.applied.timestamp).next_multiple_of(RESERVED_STRIDE);
    while head.reserved.iter().any(|other| other.timestamp.abs_diff(timestamp) < distance / 2) {
        timestamp += distance;
    }
    timestamp
}

/// Writes what is left of a transaction. It has committed, so there is no giving up.
pub async fn write_all(manager: &Manager, reserved: Reserved) -> std::result::Result<(), Replaced> {
    loop {
        let result = {
            let _turn = manager.large_steps.acquire().await;
            manager.db.transact(|txn| step(manager, reserved, txn)).await
        };
        match result {
            Ok(true) => return Ok(()),
            Ok(false) => {}
            Err(error) => {
                let is_current = manager.confirm().await.is_ok();
                if manager.stop.is_set() {
                    return Err(Replaced);
                }
                let mut pause = manager.options.tick() / 10;
                if let (Error::Internal(why), true) = (error, is_current) {
                    tracing::error!("a committed SQL transaction cannot be applied yet: {why}");
                    pause = manager.options.client_timeout;
                }
                manager.db.sleep(pause).await;
            }
        }
    }
}

/// Returns whether nothing was left to do.
async fn step(manager: &Manager, reserved: Reserved, txn: Transaction) -> Result<bool> {
    let Reserved { holder, timestamp, staged, .. } = reserved;
    // Only the publication deletes it, so a successor has finished the work.
    let progress =
        txn.get(&BUCKET, layout::progress_key(holder)).await?.ok_or_else(super::replaced)?;
    let Progress { chunk, row } = Progress::decode(progress)?;
    if chunk == staged.write_chunks + staged.event_chunks {
        return Ok(true);
    }
    let (key, mut batch) = (layout::staged_key(holder, chunk), Batch::default());
    let missing = || Error::Internal(format!("its chunk {chunk} is missing"));
    let content = txn.get(&BUCKET, &key).await?.ok_or_else(missing)?;
    let mut next = Progress { chunk: chunk + 1, row: 0 };
    if let Some(index) = chunk.checked_sub(staged.write_chunks) {
        batch.writes.push((layout::numbered(EVENTS, &[timestamp, index]), Some(content)));
    } else {
        let rows = Vec::<KeyWrite>::decode(content)?;
        let rest = rows.get(row as usize..).ok_or_else(missing)?;
        let stored = replaced_versions(manager, rest).await?;
        if stored.len() < rest.len() {
            next = Progress { chunk, row: row + stored.len() as u64 };
        }
        batch.add_rows(&rest[..stored.len()], stored, timestamp)?;
        let cached = &mut manager.state().rows;
        batch.rows.iter().for_each(|(key, _)| cached.forget(key));
    }
    batch.writes.extend((next.chunk > chunk).then_some((key, None)));
    batch.set(layout::progress_key(holder), &next);
    batch.seal(layout::numbered(BATCHES, &[timestamp, 0, chunk, row]));
    batch.write_into(&txn);
    Ok(false)
}

/// The stored versions of as many of the first rows as fit one write. Usually that is all of them.
async fn replaced_versions(manager: &Manager, rows: &[KeyWrite]) -> Result<Vec<Option<Bytes>>> {
    let mut count = rows.len();
    let found = loop {
        let keys = Vec::from_iter(rows[..count].iter().map(|(key, _)| layout::data_key(key)));
        match manager.db.get_many(&BUCKET, keys).await {
            // The values are too large for one reply.
            Err(handle::db::Error::Refused(_)) if count > 1 => count /= 2,
            found => break found?,
        }
    };
    let (mut stored, mut bytes) = (Vec::new(), 0);
    for version in found.into_iter().map(|it| it.map(|it| it.value)) {
        bytes += version.as_ref().map_or(0, Bytes::len);
        if !stored.is_empty() && bytes > STEPS_REPLACED * manager.options.step_bytes {
            break;
        }
        stored.push(version);
    }
    Ok(stored)
}
