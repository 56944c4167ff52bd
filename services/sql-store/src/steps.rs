//! Writes the rows of a large transaction, while other transactions commit.
//!
//! A large transaction commits by one small write, which reserves a timestamp for it that lies far
//! ahead. Its versions are then written at that timestamp in bounded steps. They are provisional:
//! every snapshot finds them too new, and reads the versions that they have replaced. Other commits
//! use the timestamps in between, and the transaction's locks keep them off its rows. When all is
//! written, the manager *publishes* it by advancing the timestamp to the reserved one.
//!
//! A step touches neither the head nor the epoch. It is conditional on the transaction's
//! [`Progress`], so it happens exactly once, whether the transaction's node, the manager or a
//! replaced manager attempts it.

use crate::batch::{Batch, STEPS_REPLACED};
use crate::layout::{self, BATCHES, BUCKET, EVENTS, Field, KeyWrite, Progress, Reserved};
use crate::{Error, Options, Result};
use bytes::Bytes;
use handle::db::{Database, Transaction};
use tokio::sync::Semaphore;

/// How many steps of all large transactions run at once.
const STEPS_AT_ONCE: usize = 2;

/// Makes large transactions take turns, so that a smaller one ends first.
pub struct Steps(Semaphore);

impl Default for Steps {
    fn default() -> Steps {
        Steps(Semaphore::new(STEPS_AT_ONCE))
    }
}

impl Steps {
    /// Writes what is left of a transaction, up to the first error.
    pub async fn write(&self, db: &Database, options: &Options, reserved: Reserved) -> Result<()> {
        loop {
            let _turn = self.0.acquire().await;
            if db.transact(|txn| step(db, options, reserved, txn)).await? {
                return Ok(());
            }
        }
    }
}

/// Returns whether nothing was left to do.
async fn step(
    db: &Database,
    options: &Options,
    reserved: Reserved,
    txn: Transaction,
) -> Result<bool> {
    let Reserved { holder, timestamp, staged, .. } = reserved;
    // Only the publication deletes it, so somebody else has finished the work.
    let published = || Error::Unavailable("the transaction has been published".into());
    let progress = txn.get(&BUCKET, layout::progress_key(holder)).await?.ok_or_else(published)?;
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
        let stored = replaced_versions(db, options, rest).await?;
        if stored.len() < rest.len() {
            next = Progress { chunk, row: row + stored.len() as u64 };
        }
        batch.add_rows(&rest[..stored.len()], stored, timestamp)?;
    }
    batch.writes.extend((next.chunk > chunk).then_some((key, None)));
    batch.set(layout::progress_key(holder), &next);
    batch.seal(layout::numbered(BATCHES, &[timestamp, 0, chunk, row]));
    batch.write_into(&txn);
    Ok(false)
}

/// The stored versions of as many of the first rows as fit one write. Usually that is all of them.
async fn replaced_versions(
    db: &Database,
    options: &Options,
    rows: &[KeyWrite],
) -> Result<Vec<Option<Bytes>>> {
    let mut count = rows.len();
    let found = loop {
        let keys = Vec::from_iter(rows[..count].iter().map(|(key, _)| layout::data_key(key)));
        match db.get_many(&BUCKET, keys).await {
            // The values are too large for one reply.
            Err(handle::db::Error::Refused(_)) if count > 1 => count /= 2,
            found => break found?,
        }
    };
    let (mut stored, mut bytes) = (Vec::new(), 0);
    for version in found.into_iter().map(|it| it.map(|it| it.value)) {
        bytes += version.as_ref().map_or(0, Bytes::len);
        if !stored.is_empty() && bytes > STEPS_REPLACED * options.step_bytes {
            break;
        }
        stored.push(version);
    }
    Ok(stored)
}
