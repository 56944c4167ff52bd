//! Compaction by key: of a key's committed records, only the last is kept.
//!
//! A pass reads the part of the log that is new since the last pass, and notes each key's last
//! offset there. It then rewrites the log from its start, span by span, without the records that
//! those supersede and without aborted ones. Offsets never change.
//!
//! A tombstone or a transaction's marker must outlive what it cancels, so that a slow consumer that
//! has read the one also reads the other. It is dropped `delete.retention.ms` after the first pass
//! that covered it. A pass that is interrupted or runs twice at once does no harm.

use crate::catalog::{decode_row, encode_row};
use crate::partition::committed;
use crate::{Error, Partition, Result, Topics};
use base::checksum::hash64;
use handle::db::Bucket;
use handle::db::log::{self, Aborted, Content, LogError, LogId, Rejection};
use std::collections::BTreeMap;

/// The checkpoints, by log.
pub(crate) const CHECKPOINTS: Bucket = Bucket::system("_topic_compaction");
/// A pass stops noting keys at about this many, which take some 40 MiB. The next pass continues.
const KEYS_MAX: usize = 1_000_000;
/// How many passes with tombstones are remembered. Further ones are merged into the last.
const PASSES_MAX: usize = 64;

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
    has_new_tombstones: bool,
}

/// Compacts a partition if enough of it is new, or if tombstones are due.
pub async fn compact(topics: &Topics, partition: &Partition) -> Result<()> {
    let (db, config) = (topics.database(), &partition.topic().config);
    let (bounds, now_ms) = (partition.bounds().await?, topics.now_ms().await?);
    let mut checkpoint = Checkpoint::read(topics, partition.id()).await?;
    if checkpoint.clean > bounds.end {
        // The topic was restored without its records.
        checkpoint = Checkpoint::default();
    }
    let before = |key| now_ms.saturating_sub(config.number(key).unwrap_or(0));
    let due = checkpoint.passes.iter().take_while(|pass| pass.1 <= before("delete.retention.ms"));
    let horizon = due.last().map_or(0, |pass| pass.0);
    let ratio: f64 = config.get("min.cleanable.dirty.ratio").parse().unwrap_or(0.0);
    let is_dirty = checkpoint.clean < bounds.stable
        && (bounds.bytes.saturating_sub(checkpoint.clean_bytes) as f64
            >= ratio * bounds.bytes as f64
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
        has_new_tombstones: false,
    };
    let lags = config.number("min.compaction.lag.ms") != Some(0);
    let newest_ms = if lags { before("min.compaction.lag.ms") as i64 } else { i64::MAX };
    let noted =
        pass.note_keys(checkpoint.clean.max(bounds.start), bounds.stable, newest_ms).await?;
    if noted <= checkpoint.clean && horizon == 0 {
        return Ok(());
    }
    let (reached, clean_bytes) = pass.rewrite(bounds.start, noted).await?;
    checkpoint.passes.retain(|(offset, _)| *offset > horizon.min(reached));
    if pass.has_new_tombstones && reached > checkpoint.clean {
        checkpoint.passes.truncate(PASSES_MAX - 1);
        checkpoint.passes.push((reached, now_ms));
    }
    let clean = checkpoint.clean.max(reached);
    let checkpoint = Checkpoint { clean, clean_bytes, compacted_ms: now_ms, ..checkpoint };
    Ok(db.set(&CHECKPOINTS, partition.id().key(), checkpoint.encode()).await?)
}

impl Pass<'_> {
    /// Notes the keys from an offset on, and returns the offset at which it stopped.
    async fn note_keys(&mut self, mut offset: u64, until: u64, newest_ms: i64) -> Result<u64> {
        while offset < until {
            let read = log::Read { offset, bytes_max: 1 << 20, committed: true, wait_ms: 0 };
            let found = self.partition.read(read).await?;
            for stored in &found.batches {
                if stored.time > newest_ms || self.last_offsets.len() >= KEYS_MAX {
                    return Ok(stored.offset.max(offset));
                }
                self.has_new_tombstones |= matches!(stored.content, Content::Marker(_));
                let Some(batch) = committed(stored, &found.aborted)? else { continue };
                for record in batch.records(stored.offset)? {
                    let record = record?;
                    self.has_new_tombstones |= record.value.is_none();
                    self.last_offsets
                        .extend(record.key.map(|key| (hashes(self.seeds, &key), record.offset)));
                }
            }
            offset = found.next;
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
            let mut batches = Vec::new();
            for stored in &span.batches {
                batches.extend(if stored.end() <= until {
                    self.clean(stored, &aborted)?
                } else {
                    Some(stored.clone())
                });
            }
            bytes += batches.iter().map(size).sum::<u64>();
            let end = span.until;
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
            return Ok((stored.offset >= self.horizon).then(|| stored.clone()));
        }
        let Some(batch) = committed(stored, aborted)? else { return Ok(None) };
        let rest = batch.retain(&mut |record| {
            // A record from before the topic was compacted may have no key.
            let Some(key) = &record.key else { return true };
            let offset = stored.offset + record.offset;
            let is_last =
                self.last_offsets.get(&hashes(self.seeds, key)).is_none_or(|last| *last <= offset);
            is_last && (record.value.is_some() || offset >= self.horizon)
        });
        let rest = rest.map_err(Error::Batch)?;
        let content = Content::Records(rest.bytes().clone());
        Ok((rest.record_count() > 0).then(|| log::Batch { content, ..stored.clone() }))
    }
}

impl Checkpoint {
    async fn read(topics: &Topics, log: LogId) -> Result<Checkpoint> {
        let Some(row) = topics.database().get(&CHECKPOINTS, log.key()).await? else {
            return Ok(Checkpoint::default());
        };
        decode_row("a checkpoint of compaction", row.value, |row| {
            let (clean, clean_bytes, compacted_ms) = (row.u64()?, row.u64()?, row.u64()?);
            let mut passes = Vec::new();
            while row.left() > 0 {
                passes.push((row.u64()?, row.u64()?));
            }
            Ok(Checkpoint { clean, clean_bytes, compacted_ms, passes })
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{offsets, partition, record, transact};
    use std::time::Duration;

    const COMPACT: [(&str, &str); 3] = [
        ("cleanup.policy", "compact"),
        ("delete.retention.ms", "60000"),
        ("min.cleanable.dirty.ratio", "0"),
    ];

    #[tokio::test(start_paused = true)]
    async fn the_last_committed_record_of_a_key_stays_and_a_tombstone_goes_later() {
        let (topics, partition) = partition(&COMPACT).await;
        let records = [("a", "1"), ("b", "1"), ("c", "1"), ("a", "2"), ("b", "")];
        partition.produce(&records.map(|(key, value)| record(key, value, 0))).await.unwrap();
        transact(&partition, 1, record("c", "aborted", 0), Some(false)).await;
        transact(&partition, 2, record("a", "3", 0), Some(true)).await;
        compact(&topics, &partition).await.unwrap();
        assert_eq!(offsets(&partition, 0, 10).await, (vec![2, 4, 7], 9));
        tokio::time::advance(Duration::from_secs(59)).await;
        compact(&topics, &partition).await.unwrap();
        assert_eq!(offsets(&partition, 0, 10).await.0, [2, 4, 7]);
        tokio::time::advance(Duration::from_secs(2)).await;
        compact(&topics, &partition).await.unwrap();
        assert_eq!(offsets(&partition, 0, 10).await, (vec![2, 7], 9));

        transact(&partition, 3, record("c", "open", 0), None).await;
        compact(&topics, &partition).await.unwrap();
        assert_eq!(offsets(&partition, 0, 10).await.0, [2, 7]);
    }

    #[tokio::test(start_paused = true)]
    async fn replaying_a_compacted_log_gives_the_table_that_its_writes_gave() {
        let (topics, partition) = partition(&COMPACT).await;
        let (mut random, mut model) = (base::Random::new(3), BTreeMap::new());
        for step in 0..400 {
            let value = if random.chance(1, 4) { String::new() } else { format!("{step:30000}") };
            let written = record(&random.below(30).to_string(), &value, 0);
            let commit = random.chance(1, 4).then(|| random.chance(1, 2));
            match commit {
                Some(_) => transact(&partition, step, written.clone(), commit).await,
                None => drop(partition.produce(std::slice::from_ref(&written)).await.unwrap()),
            }
            model.extend((commit != Some(false)).then_some((written.key, written.value)));
            if step % 40 == 39 {
                tokio::time::advance(Duration::from_secs(35)).await;
                compact(&topics, &partition).await.unwrap();
            }
        }
        let (mut replayed, mut offset) = (Vec::new(), 0);
        while offset < partition.bounds().await.unwrap().end {
            let fetched = partition.fetch(offset, 1000, 0).await.unwrap();
            replayed.extend(fetched.records.into_iter().map(|record| (record.key, record.value)));
            offset = fetched.next;
        }
        replayed.retain(|(_, value)| value.is_some());
        replayed.sort();
        model.retain(|_, value| value.is_some());
        assert!(replayed == Vec::from_iter(model));
    }
}
