//! Compaction by key: of a key's committed records, only the last is kept.
//!
//! A pass reads the part of the log that is new since the last pass, and notes each key's last
//! offset there. It then rewrites the log from its start, span by span, without the records that
//! those supersede and without aborted ones. Offsets never change.
//!
//! A tombstone or a transaction's marker must outlive what it cancels, so that a slow consumer that
//! has read the one also reads the other. It is dropped `delete.retention.ms` after the first pass
//! that covered it. The partition's last record or marker always stays, because consumers wait for
//! it to know that they have caught up. Producers' state is in the log's rows, not in its batches.
//! None is dropped for some minutes after a backup has read a page of the partition.
//!
//! The last batch with a [`Stamp`] stays as a header without records. It tells a restored cluster
//! which of SQL's queued messages the partition has had.
//!
//! A pass that is interrupted, paused or run twice at once does no harm: the log refuses a span
//! that was rewritten since it was read, and the checkpoint is written by a compare-and-set.

mod segment;
#[cfg(test)]
mod tests;

pub(crate) use segment::is_segment_key;

use crate::catalog::{decode_row, encode_row};
use crate::commits::Stamp;
use crate::partition::committed;
use crate::records::Batch;
use crate::{Error, Partition, Result, Topics};
use base::checksum::hash64;
use base::codec::Reader;
use handle::db::log::{self, Aborted, Content, LogError, LogId, Rejection};
use handle::db::{self, Bucket, Version, Write};
use std::collections::BTreeMap;
use std::time::Duration;

/// The checkpoints, by log. Other rows about compacted logs have a suffix behind the log's id.
pub(crate) const CHECKPOINTS: Bucket = Bucket::system("_topic_compaction");
/// A pass stops noting keys at about this many, which take some 40 MiB. The next pass continues.
const KEYS_MAX: usize = 1_000_000;
/// How many passes with tombstones are remembered. Further ones are merged into the last.
const PASSES_MAX: usize = 64;
/// How long tombstones stay after a backup has asked for it.
const KEEP_FOR: Duration = Duration::from_secs(300);
/// How long that request is tried.
const KEEP_TIMEOUT: Duration = Duration::from_secs(1);

/// The timestamp of a batch without records, which no lookup by time may find.
const NO_TIME: i64 = -1;

/// What earlier passes have done.
#[derive(Debug, Default)]
struct Checkpoint {
    /// No record before this offset is superseded by another one before it.
    clean: u64,
    /// The size of the clean part.
    clean_bytes: u64,
    compacted_ms: u64,
    /// For each pass whose tombstones or markers remain: the offset it reached, and its time.
    passes: Vec<(u64, u64)>,
}

struct Pass<'a> {
    partition: &'a Partition,
    /// Keys are noted as two hashes. The seeds are random, so nobody can choose keys that collide.
    seeds: [u64; 2],
    last_offsets: BTreeMap<[u64; 2], u64>,
    /// Tombstones and markers before this offset are dropped.
    horizon: u64,
    /// The end of the log. The offset before it is never emptied.
    end: u64,
    has_new_tombstones: bool,
    /// The offset of the last batch with a stamp that has been noted, or 0.
    last_stamp: u64,
}

/// Compacts a partition if enough of it is new, or if tombstones are due.
pub async fn compact(topics: &Topics, partition: &Partition) -> Result<()> {
    let (mut checkpoint, version) = Checkpoint::read(topics, partition.id()).await?;
    let (bounds, now_ms) = (partition.bounds().await?, topics.now_ms().await?);
    // The policy is read after the bounds, so records that follow a change of it are not touched.
    let topic = topics.catalog().get(&partition.topic().name).await?;
    let (db, config) = (topics.database(), &topic.config);
    if topic.id != partition.topic().id || !config.is_compacted() {
        return Ok(());
    }
    if checkpoint.clean > bounds.end {
        // The topic was restored without its records.
        checkpoint = Checkpoint::default();
    }
    let before = |key| now_ms.saturating_sub(config.number(key).unwrap_or(0));
    let due = checkpoint.passes.iter().take_while(|pass| pass.1 <= before("delete.retention.ms"));
    let mut horizon = due.last().map_or(0, |pass| pass.0);
    if horizon > 0 && db.get(&CHECKPOINTS, keep_key(partition.id())).await?.is_some() {
        horizon = 0;
    }
    let ratio: f64 = config.get("min.cleanable.dirty.ratio").parse().unwrap_or(0.0);
    let dirty_bytes = bounds.bytes.saturating_sub(checkpoint.clean_bytes);
    let mut until = bounds.stable;
    if topic.has_active_segment && checkpoint.clean < until {
        let log = segment::Log { id: partition.id(), end: bounds.end, dirty_bytes };
        until = until.min(segment::start(db, config, log, now_ms).await?);
    }
    let is_dirty = checkpoint.clean < until
        && (dirty_bytes as f64 >= ratio * bounds.bytes as f64
            || checkpoint.compacted_ms < before("max.compaction.lag.ms"));
    if !is_dirty && horizon == 0 {
        return Ok(());
    }
    let seeds = [db.random(), db.random()];
    let mut pass = Pass {
        partition,
        seeds,
        last_offsets: BTreeMap::new(),
        horizon,
        end: bounds.end,
        has_new_tombstones: false,
        last_stamp: 0,
    };
    let lags = config.number("min.compaction.lag.ms") != Some(0);
    let newest_ms = if lags { before("min.compaction.lag.ms") as i64 } else { i64::MAX };
    // The last clean batch is read again, since its tombstone may have stayed only for being last.
    let from = checkpoint.clean.saturating_sub(1).max(bounds.start);
    let noted = pass.note_keys(from, until, newest_ms).await?.max(checkpoint.clean);
    if noted <= checkpoint.clean && horizon == 0 {
        return Ok(());
    }
    let (reached, clean_bytes) = pass.rewrite(bounds.start, noted).await?;
    checkpoint.passes.retain(|(offset, _)| *offset > horizon.min(reached));
    if pass.has_new_tombstones && reached > checkpoint.clean {
        checkpoint.passes.truncate(PASSES_MAX - 1);
        // The time counts from when the older records were gone, however long the pass took.
        checkpoint.passes.push((reached, topics.now_ms().await?));
    }
    let clean = checkpoint.clean.max(reached);
    let checkpoint = Checkpoint { clean, clean_bytes, compacted_ms: now_ms, ..checkpoint };
    let write = Write::set(checkpoint.encode());
    Ok(db.compare_and_set(&CHECKPOINTS, partition.id().key(), version, write).await.map(drop)?)
}

/// Keeps a partition's tombstones for some minutes. A backup that has saved a key's value must
/// still find the tombstone that follows.
pub(crate) async fn keep_tombstones(topics: &Topics, log: LogId) -> Result<()> {
    let until_ms = topics.now_ms().await? + KEEP_FOR.as_millis() as u64;
    let keep = |txn: db::Transaction| async move {
        let row = encode_row(|row| row.u64(until_ms));
        txn.write(&CHECKPOINTS, keep_key(log), Write::set_with_ttl(row, KEEP_FOR));
        Ok::<(), db::Error>(())
    };
    Ok(topics.database().essential().with_timeout(KEEP_TIMEOUT).transact(keep).await?)
}

/// Until when [`keep_tombstones`] is in effect, if it is.
pub(crate) async fn tombstones_kept_until_ms(topics: &Topics, log: LogId) -> Result<Option<u64>> {
    let row = topics.database().get(&CHECKPOINTS, keep_key(log)).await?;
    // An earlier version's row is empty.
    let row = row.filter(|row| !row.value.is_empty());
    row.map(|row| decode_row("a backup's hold on tombstones", row.value, Reader::u64)).transpose()
}

/// No record from this offset on has made compaction remove another one so far.
pub(crate) async fn spared_from(topics: &Topics, partition: &Partition) -> Result<u64> {
    match partition.topic().has_active_segment {
        true => segment::stored_start(topics.database(), partition.id()).await,
        false => Ok(partition.bounds().await?.stable),
    }
}

fn keep_key(log: LogId) -> Vec<u8> {
    [&log.key()[..], b"keep"].concat()
}

impl Pass<'_> {
    /// Notes the keys from an offset on, and returns the offset at which it stopped.
    async fn note_keys(&mut self, mut offset: u64, until: u64, newest_ms: i64) -> Result<u64> {
        while offset < until {
            let read = log::Read { offset, bytes_max: 1 << 20, committed: true, wait_ms: 0 };
            let found = self.partition.read(read).await?;
            for stored in &found.batches {
                if stored.end() > until
                    || stored.time > newest_ms
                    || self.last_offsets.len() >= KEYS_MAX
                {
                    return Ok(stored.offset.max(offset));
                }
                self.has_new_tombstones |= matches!(stored.content, Content::Marker(_));
                let Some(batch) = committed(stored, &found.aborted)? else { continue };
                if Stamp::of(&batch).is_some() {
                    self.last_stamp = stored.offset;
                }
                for record in batch.records(stored.offset)? {
                    let record = record?;
                    self.has_new_tombstones |= record.value.is_none();
                    self.last_offsets
                        .extend(record.key.map(|key| (hashes(self.seeds, &key), record.offset)));
                }
            }
            offset = found.next.min(until);
        }
        Ok(offset)
    }

    /// Rewrites the batches between two offsets. Returns how far it got, and the bytes left there.
    async fn rewrite(&self, mut offset: u64, until: u64) -> Result<(u64, u64)> {
        let (log, mut bytes) = (self.partition.log(), 0);
        while offset < until {
            let (span, aborted) = log.span(offset).await?;
            if span.until <= offset {
                // Either nothing is stored here, or the next span reaches into an open transaction.
                break;
            }
            let mut batches: Vec<log::Batch> = Vec::new();
            for stored in &span.batches {
                batches.extend(if stored.end() <= until {
                    self.clean(stored, &aborted)?
                } else {
                    Some(stored.clone())
                });
            }
            // A pass that has noted no stamp empties the batches of all that it supersedes.
            let is_emptied = |stored: &log::Batch| match &stored.content {
                Content::Records(body) => stored.end() <= until && Batch::is_emptied(body),
                Content::Marker(_) => false,
            };
            let last_emptied = batches.iter().rfind(|it| is_emptied(it)).map(|it| it.offset);
            batches.retain(|stored| !is_emptied(stored) || Some(stored.offset) == last_emptied);
            bytes += batches.iter().filter(|stored| stored.end() <= until).map(size).sum::<u64>();
            let end = span.until;
            let beyond = |stored: &&log::Batch| stored.end() > until;
            let is_spared = batches.iter().filter(beyond).eq(span.batches.iter().filter(beyond));
            assert!(is_spared, "compaction has changed records after offset {until}");
            if batches != span.batches {
                match log.rewrite(log::Span { batches, ..span }).await {
                    // The last span has grown meanwhile, and waits for the next pass.
                    Err(LogError::Rejected(Rejection::Stale)) => break,
                    result => drop(result?),
                }
            }
            offset = end;
        }
        Ok((offset.min(until), bytes))
    }

    /// What remains of a batch.
    fn clean(&self, stored: &log::Batch, aborted: &[Aborted]) -> Result<Option<log::Batch>> {
        if let Content::Marker(_) = stored.content {
            return Ok(self.keeps_tombstone(stored.offset).then(|| stored.clone()));
        }
        let Some(batch) = committed(stored, aborted)? else { return Ok(None) };
        let rest = batch.retain(&mut |record| {
            // A record from before the topic was compacted may have no key.
            let Some(key) = &record.key else { return true };
            let offset = stored.offset + record.offset;
            let is_last =
                self.last_offsets.get(&hashes(self.seeds, key)).is_none_or(|last| *last <= offset);
            is_last && (record.value.is_some() || self.keeps_tombstone(offset))
        });
        let rest = rest.map_err(Error::Batch)?;
        if rest.record_count() > 0 {
            let content = Content::Records(rest.bytes().clone());
            return Ok(Some(log::Batch { content, ..stored.clone() }));
        }
        let is_needed = Stamp::of(&rest).is_some() && stored.offset >= self.last_stamp;
        Ok(is_needed.then(|| {
            let content = Content::Records(rest.with_timestamp(NO_TIME, false).bytes().clone());
            log::Batch { content, time: NO_TIME, ..stored.clone() }
        }))
    }

    /// Whether a tombstone or a marker at this offset stays.
    fn keeps_tombstone(&self, offset: u64) -> bool {
        offset >= self.horizon || offset + 1 == self.end
    }
}

impl Checkpoint {
    async fn read(topics: &Topics, log: LogId) -> Result<(Checkpoint, Version)> {
        let Some(row) = topics.database().get(&CHECKPOINTS, log.key()).await? else {
            return Ok((Checkpoint::default(), Version::ABSENT));
        };
        let version = row.version;
        decode_row("a checkpoint of compaction", row.value, |row| {
            let (clean, clean_bytes, compacted_ms) = (row.u64()?, row.u64()?, row.u64()?);
            let mut passes = Vec::new();
            while row.left() > 0 {
                passes.push((row.u64()?, row.u64()?));
            }
            Ok((Checkpoint { clean, clean_bytes, compacted_ms, passes }, version))
        })
    }

    fn encode(&self) -> bytes::Bytes {
        let passes = self.passes.iter().flat_map(|(offset, time_ms)| [*offset, *time_ms]);
        let numbers = [self.clean, self.clean_bytes, self.compacted_ms].into_iter().chain(passes);
        encode_row(|row| numbers.for_each(|number| row.u64(number)))
    }
}

fn hashes(seeds: [u64; 2], key: &[u8]) -> [u64; 2] {
    seeds.map(|seed| hash64(key, seed))
}

/// About how many bytes the log needs for a batch.
fn size(stored: &log::Batch) -> u64 {
    32 + if let Content::Records(body) = &stored.content { body.len() as u64 } else { 0 }
}
