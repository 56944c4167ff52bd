//! Writes the rows of a large transaction, while other transactions commit.
//!
//! A large transaction commits by one small write, which reserves a timestamp for it that lies far
//! ahead. Its versions are then written at that timestamp in sorted steps, each for one shard. They
//! are provisional: every snapshot finds them too new, and reads the versions that they have replaced.
//! Other commits use the timestamps in between, and the transaction's locks keep them off its rows.
//! When all is written, the manager *publishes* it by advancing the timestamp to the reserved one.
//!
//! A replaced manager's step may arrive late, and must not undo later commits. So a step is
//! conditional on the stored version of one of its own rows, its *fence*. Until that row is written,
//! the transaction cannot be published, and writing the same step twice does no harm.

use super::core::CHUNKS_IN_RECORD;
use super::metrics::Metrics;
use super::stored_rows::StoredRows;
use super::tenure::{self, Replaced};
use crate::layout::undo::UndoWriter;
use crate::layout::{
    self, BUCKET, DATA, EVENTS, Field, KeyWrite, Progress, Reserved, Undo, Unused, Version, queue,
};
use crate::{Error, KeyRange, Options, Result};
use base::codec::Writer;
use bytes::Bytes;
use handle::db::{self, Database, Range, Transaction};
use tokio::sync::Semaphore;

/// How many chunks of all large transactions are written at once. Transactions take turns, so that a
/// smaller one ends first.
const CHUNKS_AT_ONCE: usize = 2;

/// Writes the large transactions of one manager.
pub struct StepWriter {
    db: Database,
    options: Options,
    metrics: Metrics,
    epoch: u64,
    turns: Semaphore,
}

/// One attempt to write what is left of a transaction.
struct Steps<'a> {
    writer: &'a StepWriter,
    reserved: Reserved,
    /// The keys whose earlier versions nobody reads.
    unread: &'a [KeyRange],
}

/// A provisional version under its stored key.
struct Row {
    key: Bytes,
    version: Bytes,
    is_new: bool,
}

impl StepWriter {
    pub fn new(db: &Database, options: &Options, metrics: &Metrics, epoch: u64) -> StepWriter {
        let (db, options, metrics) = (db.clone(), options.clone(), metrics.clone());
        StepWriter { db, options, metrics, epoch, turns: Semaphore::new(CHUNKS_AT_ONCE) }
    }

    /// Writes what is left of a transaction. It has committed, so there is no giving up. `unread` has
    /// the keys whose earlier versions nobody reads.
    pub async fn write_all(
        &self,
        reserved: Reserved,
        mut unread: Vec<KeyRange>,
    ) -> std::result::Result<(), Replaced> {
        while let Err(error) = write(self, reserved, &std::mem::take(&mut unread)).await {
            let mut pause = self.options.tick() / 10;
            match (tenure::is_own(&self.db, self.epoch).await, error) {
                (Ok(false), _) => return Err(Replaced),
                (Ok(true), Error::Internal(why)) => {
                    tracing::error!("a committed SQL transaction cannot be applied yet: {why}");
                    pause = self.options.client_timeout;
                }
                _ => {}
            }
            self.db.sleep(pause).await;
        }
        Ok(())
    }
}

/// Writes what is left of a transaction, up to the first error. Meeting another writer is one.
/// `unread` must be empty after an error, since only a read shows how far an earlier attempt has come.
async fn write(writer: &StepWriter, reserved: Reserved, unread: &[KeyRange]) -> Result<()> {
    let (steps, key) = (Steps { writer, reserved, unread }, layout::progress_key(reserved.holder));
    let stored = steps.progress().await?;
    let (mut version, mut recorded) = (stored.version, Progress::decode(stored.value)?.chunk);
    let (rows_end, mut next) = (reserved.staged.write_chunks, recorded);
    let end = rows_end + reserved.staged.event_chunks;
    while next < end {
        let (_turn, mut messages) = (writer.turns.acquire().await, Vec::new());
        if next < rows_end {
            messages = steps.write_rows(next).await?;
            next += 1;
        } else {
            let count = writer.options.chunk_bytes().div_ceil(crate::layout::feed::CHUNK_BYTES);
            let chunks = next..end.min(next + count as u64);
            steps.move_events(chunks.clone()).await?;
            next = chunks.end;
        }
        if messages.is_empty() && next < recorded + CHUNKS_IN_RECORD {
            continue;
        }
        // A message is deleted once it is delivered, so it cannot be its own fence.
        let record = |txn: &Transaction| {
            messages.iter().for_each(|(key, message)| txn.set(&BUCKET, key, message));
            (recorded..next)
                .for_each(|chunk| txn.delete(&BUCKET, layout::staged_key(reserved.holder, chunk)));
            txn.set(&BUCKET, &key, Progress { chunk: next, unused: Unused }.encode());
        };
        let written = writer.db.commit_if(&BUCKET, &[(key.clone(), version)], record).await;
        (version, recorded) = (written.map_err(failure)?, next);
    }
    Ok(())
}

impl Steps<'_> {
    /// Writes the rows of a chunk, and returns its messages under their stored keys.
    async fn write_rows(&self, chunk: u64) -> Result<Vec<(Bytes, Bytes)>> {
        let (StepWriter { db, options, .. }, mut messages) = (self.writer, Vec::new());
        let mut writes = Vec::<KeyWrite>::decode(self.read_chunk(chunk).await?)?;
        writes.retain(|(key, value)| {
            let place = queue::place(key, self.reserved.timestamp, 0);
            messages.extend(place.as_ref().map(|(_, key)| key.clone()).zip(value.clone()));
            place.is_none()
        });
        if !writes.is_sorted_by(|one, next| one.0 < next.0) {
            return Err(Error::Internal(format!("its chunk {chunk} is not sorted")));
        }
        let rows = self.save_replaced(&writes).await?;
        let Some((first, last)) = rows.first().zip(rows.last()) else { return Ok(messages) };
        let (keys, mut rest) =
            (Range::between(&first.key, [&last.key[..], &[0]].concat()), &rows[..]);
        for shard in db.shards(&BUCKET, &keys).await? {
            let count = rest.partition_point(|row| shard.keys.contains(&row.key));
            // Equal parts leave no step of a few rows at the end.
            let step_rows = count.div_ceil(count.div_ceil(options.step_rows).max(1)).max(1);
            let steps = rest.split_off(..count).unwrap_or_default().chunks(step_rows);
            let new = steps.clone().map(fence).filter(|row| row.is_new);
            self.add_tombstones(new.map(|row| &row.key)).await?;
            for step in steps {
                self.write_step(step).await?;
            }
        }
        assert!(rest.is_empty(), "the shards leave some keys out");
        Ok(messages)
    }

    /// Stores the versions that some writes replace, and returns the versions that are still to write.
    async fn save_replaced(&self, writes: &[KeyWrite]) -> Result<Vec<Row>> {
        let (StepWriter { db, options, .. }, timestamp) = (self.writer, self.reserved.timestamp);
        let (mut undo, mut rows) = (UndoWriter::new(db, options, timestamp), Vec::new());
        // One buffer for all keys and versions saves four allocations for each row.
        let mut out = Writer::with_capacity(options.chunk_bytes());
        let is_unread = |(key, value): &KeyWrite| {
            value.is_some() && self.unread.iter().any(|range| range.contains(key))
        };
        for run in writes.chunk_by(|one, next| is_unread(one) == is_unread(next)) {
            let mut stored = (!is_unread(&run[0])).then(|| StoredRows::new(db, options, run));
            for (key, value) in run {
                let old = match &mut stored {
                    Some(stored) => stored.next().await?,
                    None => None,
                };
                let version = old.clone().map(Version::decode).transpose()?;
                let Version { timestamp: written, undo: older, value: old_value } =
                    version.unwrap_or_default();
                if written >= timestamp || (value.is_none() && old_value.is_none()) {
                    continue;
                }
                let is_new = old.is_none();
                let mut version = Version { timestamp, undo: Undo::None, value: value.clone() };
                if let Some(old) = old.filter(|_| old_value.is_some() || older != Undo::None) {
                    undo.add(key, old, value.is_none()).await?;
                    version.undo = Undo::Block;
                }
                let start = out.len();
                out.raw(&[DATA]);
                out.raw(key);
                let middle = out.len();
                version.encode_into(&mut out);
                rows.push((start..middle, middle..out.len(), is_new));
            }
        }
        undo.finish().await?;
        let out = out.finish();
        let row = |(key, version, is_new)| Row {
            key: out.slice(key),
            version: out.slice(version),
            is_new,
        };
        Ok(rows.into_iter().map(row).collect())
    }

    /// An absent key would be no fence, since it can be absent again.
    async fn add_tombstones(&self, keys: impl Iterator<Item = &Bytes>) -> Result<()> {
        let keys = &Vec::from_iter(keys.cloned());
        let add = |txn: Transaction| async move {
            let stored = keys.iter().zip(txn.get_many(&BUCKET, keys.clone()).await?);
            for (key, _) in stored.filter(|(_, version)| version.is_none()) {
                txn.set(&BUCKET, key, Version::default().encode());
            }
            Ok(())
        };
        self.writer.db.transact(add).await
    }

    async fn write_step(&self, rows: &[Row]) -> Result<()> {
        let (db, fence) = (&self.writer.db, fence(rows));
        let db::Versioned { value, version } =
            db.get(&BUCKET, &fence.key).await?.ok_or_else(overtaken)?;
        if Version::decode(value)?.timestamp >= self.reserved.timestamp {
            return Err(overtaken());
        }
        // After the publication, a later commit could have deleted the row.
        self.progress().await?;
        let others = rows.iter().filter(|row| !std::ptr::eq(*row, fence));
        let pairs =
            [fence].into_iter().chain(others).map(|it| (it.key.clone(), it.version.clone()));
        db.set_all_if(&BUCKET, version, pairs).await.map_err(failure)?;
        self.writer.metrics.keys.add(rows.len() as u64);
        Ok(())
    }

    /// Copies chunks of events to where the feed will look for them.
    async fn move_events(&self, chunks: std::ops::Range<u64>) -> Result<()> {
        let (Reserved { timestamp, staged, .. }, mut writes) = (self.reserved, Vec::new());
        for chunk in chunks {
            let key = layout::numbered(EVENTS, &[timestamp, chunk - staged.write_chunks]);
            writes.push((key, self.read_chunk(chunk).await?));
        }
        layout::set_all(&self.writer.db, &writes).await
    }

    /// Only the publication deletes it.
    async fn progress(&self) -> Result<db::Versioned> {
        let key = layout::progress_key(self.reserved.holder);
        self.writer.db.get(&BUCKET, key).await?.ok_or_else(overtaken)
    }

    async fn read_chunk(&self, chunk: u64) -> Result<Bytes> {
        let key = layout::staged_key(self.reserved.holder, chunk);
        match self.writer.db.get(&BUCKET, key).await? {
            Some(found) => Ok(layout::decompress(found.value)?),
            None if Progress::decode(self.progress().await?.value)?.chunk > chunk => {
                Err(overtaken())
            }
            None => Err(Error::Internal(format!("its chunk {chunk} is missing"))),
        }
    }
}

/// A row that exists saves the write of a tombstone.
fn fence(step: &[Row]) -> &Row {
    step.iter().find(|row| !row.is_new).unwrap_or(&step[0])
}

fn failure(error: db::Error) -> Error {
    if error == db::Error::Conflict { overtaken() } else { error.into() }
}

fn overtaken() -> Error {
    Error::Unavailable("another node has gone on with the transaction".into())
}
