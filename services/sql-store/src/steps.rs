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
//! replaced manager attempts it. Other writes to its shards wait for it, so it has few rows.

use crate::batch::{Batch, replaced_versions};
use crate::layout::{self, BATCHES, BUCKET, EVENTS, Field, KeyWrite, Progress, Reserved};
use crate::{Error, Options, Result};
use bytes::Bytes;
use futures_util::future::join;
use handle::db::Database;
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
    /// Writes what is left of a transaction, up to the first error. Meeting another writer is one.
    pub async fn write(&self, db: &Database, options: &Options, reserved: Reserved) -> Result<()> {
        let (bucket, key) = (BUCKET, layout::progress_key(reserved.holder));
        // Only the publication deletes it.
        let stored = db.get(&bucket, &key).await?.ok_or_else(overtaken)?;
        let (mut version, progress) = (stored.version, Progress::decode(stored.value)?);
        let mut rest = Rest { db, options, reserved, progress, rows: None };
        let mut next = rest.take_step().await?;
        while let Some(batch) = next {
            let (_turn, expected) = (self.0.acquire().await, [(key.clone(), version)]);
            // No two steps have a row in common, so the next one can be read meanwhile.
            let write = db.commit_if(&bucket, &expected, |txn| batch.write_into(txn));
            let (written, read) = join(write, rest.take_step()).await;
            version = match written {
                Err(handle::db::Error::Conflict) => return Err(overtaken()),
                written => written?,
            };
            next = read?;
        }
        Ok(())
    }
}

/// The part of a transaction that is in no step yet.
struct Rest<'a> {
    db: &'a Database,
    options: &'a Options,
    reserved: Reserved,
    progress: Progress,
    /// Those of the current chunk, once it has been read.
    rows: Option<Vec<KeyWrite>>,
}

impl Rest<'_> {
    /// The writes of the next step, which are right only if the stored progress is still before it.
    async fn take_step(&mut self) -> Result<Option<Batch>> {
        let Reserved { holder, timestamp, staged, .. } = self.reserved;
        let Progress { chunk, row } = self.progress;
        if chunk == staged.write_chunks + staged.event_chunks {
            return Ok(None);
        }
        let (mut batch, mut next) = (Batch::default(), Progress { chunk: chunk + 1, row: 0 });
        if let Some(index) = chunk.checked_sub(staged.write_chunks) {
            let events = self.read_chunk().await?;
            batch.writes.push((layout::numbered(EVENTS, &[timestamp, index]), Some(events)));
        } else {
            let rows = match self.rows.take() {
                Some(rows) => rows,
                None => Vec::decode(self.read_chunk().await?)?,
            };
            let short = || Error::Internal(format!("its chunk {chunk} has no row {row}"));
            let rest = rows.get(row as usize..).ok_or_else(short)?;
            // Equal parts leave no step of a few rows at the chunk's end.
            let steps = rest.len().div_ceil(self.options.step_rows).max(1);
            let part = &rest[..rest.len().div_ceil(steps)];
            let stored = replaced_versions(self.db, self.options, part).await?;
            let count = stored.len();
            batch.add_rows(&rest[..count], stored, timestamp)?;
            if count < rest.len() {
                (next, self.rows) = (Progress { chunk, row: row + count as u64 }, Some(rows));
            }
        }
        batch
            .writes
            .extend((next.chunk > chunk).then(|| (layout::staged_key(holder, chunk), None)));
        batch.set(layout::progress_key(holder), &next);
        batch.seal(layout::numbered(BATCHES, &[timestamp, 0, chunk, row]));
        self.progress = next;
        Ok(Some(batch))
    }

    async fn read_chunk(&self) -> Result<Bytes> {
        let (holder, chunk) = (self.reserved.holder, self.progress.chunk);
        if let Some(found) = self.db.get(&BUCKET, layout::staged_key(holder, chunk)).await? {
            return Ok(found.value);
        }
        match layout::read::<Progress>(self.db, layout::progress_key(holder)).await? {
            Some(stored) if stored.chunk <= chunk => {
                Err(Error::Internal(format!("its chunk {chunk} is missing")))
            }
            _ => Err(overtaken()),
        }
    }
}

fn overtaken() -> Error {
    Error::Unavailable("another node has gone on with the transaction".into())
}
