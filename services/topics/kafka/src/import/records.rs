//! Copying a partition's committed records to the same offsets.
//!
//! Aborted records and markers are left out, and their offsets stay empty. Batches lose their
//! producer. Small ones are merged, since this cluster syncs each batch that it appends.

use super::Job;
use super::catalog::{self, Catalog, TopicCopy};
use super::source::{Broker, brokers, check};
use crate::wire::*;
use base::base64;
use bytes::Bytes;
use handle::db::log::BODY_BYTES_MAX;
use kit::cli::report::{Exit, Failed};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering::Relaxed;
use topics::Record;
use topics::records::{Batch, BatchError, Compression, Producer};

const NOBODY: Producer = Producer { id: -1, epoch: -1, sequence: -1 };
const START_OVER: &str = "delete the topic here, and run the import again";
const FETCH_BYTES: i32 = 2 << 20;
/// A smaller batch is merged with its neighbors, until their records take this much memory.
const SMALL_BYTES: usize = 32 << 10;
const MERGED_BYTES: usize = 256 << 10;
/// In how many of a copy's last offsets a record is looked for, since some hold markers.
const LOOK_BACK: u64 = 8;
/// The bytes of a batch's offset and length.
const PREFIX_BYTES: usize = 12;
// What ListOffsets takes in place of a time.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const READ_COMMITTED: i8 = 1;

/// A partition of the source, with its offsets at the beginning of a round.
pub struct Partition<'a> {
    pub topic: &'a str,
    pub index: i32,
    topic_id: u128,
    leader: Broker,
    copy: &'a TopicCopy,
    start: u64,
    pub stable: u64,
    pub end: u64,
}

/// What one fetch adds to a partition.
#[derive(Debug, Default)]
struct Page {
    /// Each with its offset.
    batches: Vec<(u64, Batch)>,
    /// Records that wait to be merged, their memory, and the compression of their first batch.
    small: Vec<Record>,
    small_bytes: usize,
    compression: Option<Compression>,
    /// The first offset that it covers, and the one behind it.
    from: u64,
    next: u64,
    /// Whether some of those have neither a record nor a marker at the source.
    is_compacted: bool,
    /// Whether tombstones for keys that were copied earlier may be among those.
    may_miss_tombstones: bool,
    /// The end of the source's partition when it was read.
    source_end: u64,
}

impl Partition<'_> {
    /// Where its copy ends.
    pub fn position(&self) -> u64 {
        self.copy.positions[self.index as usize].load(Relaxed)
    }

    fn name(&self) -> String {
        format!("partition {} of the topic {:?}", self.index, self.topic)
    }
}

/// The partitions that are imported.
pub fn survey<'a>(
    job: &Job,
    metadata: &'a MetadataResponse,
    catalog: &'a Catalog,
) -> Result<Vec<Partition<'a>>, Failed> {
    let (brokers, mut by_leader) = (brokers(metadata), BTreeMap::<_, Vec<Partition>>::new());
    for described in &metadata.topics {
        let topic = described.name.as_deref().unwrap_or_default();
        let Some(copy) = catalog.get(topic) else { continue };
        for PartitionMetadata { index, leader, .. } in &described.partitions {
            let leader = brokers.get(leader).filter(|_| (*index as usize) < copy.positions.len());
            let what =
                || format!("partition {index} of the source's topic {topic:?} has no leader");
            let leader = leader.ok_or_else(|| Failed::new(Exit::Unavailable, what()))?.clone();
            let (index, topic_id, own) =
                (*index, described.id, by_leader.entry(leader.clone()).or_default());
            own.push(Partition {
                topic,
                index,
                topic_id,
                leader,
                copy,
                start: 0,
                stable: 0,
                end: 0,
            });
        }
    }
    let measure = |mut own: Vec<Partition<'a>>| {
        // In this order, each is at most the next.
        look_up(job, &mut own, EARLIEST, 0, |it| &mut it.start)?;
        look_up(job, &mut own, LATEST, READ_COMMITTED, |it| &mut it.stable)?;
        look_up(job, &mut own, LATEST, 0, |it| &mut it.end)?;
        match own.iter().find(|it| it.position() > it.end) {
            Some(ahead) => Err(catalog::in_use(ahead.topic).line("place", ahead.name())),
            None => Ok(own),
        }
    };
    Ok(job.in_parallel(by_leader.into_values().collect(), measure)?.into_iter().flatten().collect())
}

/// Fills in one offset of some partitions that have the same leader.
fn look_up<'a>(
    job: &Job,
    partitions: &mut [Partition<'a>],
    timestamp_ms: i64,
    isolation: i8,
    field: for<'b> fn(&'b mut Partition<'a>) -> &'b mut u64,
) -> Result<(), Failed> {
    let query = |it: &Partition| OffsetQuery { index: it.index, timestamp_ms, ..default() };
    let topics = (partitions.chunk_by(|a, b| a.topic == b.topic)).map(|same| ByTopic {
        name: same[0].topic.into(),
        partitions: same.iter().map(query).collect(),
    });
    let request =
        ListOffsetsRequest { replica: -1, isolation, topics: topics.collect(), ..default() };
    let answer: ListOffsetsResponse =
        job.source.call(&partitions[0].leader, Api::ListOffsets, 2..=7, request)?;
    let found = answer
        .topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(|it| ((&topic.name[..], it.index), it)));
    let found = BTreeMap::from_iter(found);
    for partition in partitions {
        let (error, offset) = match found.get(&(partition.topic, partition.index)) {
            Some(listed) if listed.error != Code::NONE || listed.offset >= 0 => {
                (listed.error, listed.offset)
            }
            _ => (Code::LEADER_NOT_AVAILABLE, 0),
        };
        check(error, || partition.name())?;
        *field(partition) = offset as u64;
    }
    Ok(())
}

/// Copies a partition up to the last stable offset that the round has found.
pub fn copy(job: &Job, partition: &Partition) -> Result<(), Failed> {
    compare_last(job, partition)?;
    let (index, is_first) = (partition.index as usize, begin(job, partition)?);
    let (mut copied, mut is_settled) = (0, false);
    while partition.position() < partition.stable {
        job.check_interrupt()?;
        let position = partition.position();
        let from = position.max(partition.start);
        let mut page = match from < partition.stable {
            true => read(job, partition, from, FETCH_BYTES)?,
            false => Page { from, next: from, ..default() },
        };
        if page.is_compacted && partition.copy.may_miss_tombstones(index) {
            let is_idle = is_first && page.source_end == partition.stable;
            is_settled = is_idle
                && (is_settled || copied > 0 && has_nothing_to_miss(job, partition, copied)?);
            page.may_miss_tombstones = !is_settled;
        }
        if !store(job, partition, &page)? {
            let what = format!(
                "the source has compacted {}, and the copy is behind by more than its \
                 delete.retention.ms, so deleted keys could stay here",
                partition.name()
            );
            return Err(Failed::new(Exit::Conflict, what).help(
                "raise delete.retention.ms at the source above the time that an import takes, \
                 then delete the topic here, and run the import again",
            ));
        }
        if position < from && (position > 0 || partition.copy.is_resumed.load(Relaxed)) {
            let (name, last) = (partition.name(), from - 1);
            job.note(format!(
                "the source has deleted the offsets {position} to {last} of {name} before they were copied"
            ));
        }
        partition.copy.positions[index].store(page.next, Relaxed);
        let count: u64 =
            page.batches.iter().map(|(_, batch)| u64::from(batch.record_count())).sum();
        copied += count;
        job.count(count);
    }
    Ok(())
}

/// Returns whether this is the first copy of a compacted partition, whose time then begins now.
fn begin(job: &Job, partition: &Partition) -> Result<bool, Failed> {
    if partition.position() > 0 || !partition.copy.is_compacted() {
        return Ok(false);
    }
    // Another import may have stored records. Then this cluster refuses the empty page.
    let (at_ms, from) = (catalog::now_ms(), partition.start);
    let is_empty =
        store(job, partition, &Page { from, next: from, may_miss_tombstones: true, ..default() })?;
    if is_empty {
        partition.copy.begin(partition.index as usize, at_ms);
    }
    Ok(is_empty)
}

/// Whether the source has no tombstone behind the copy's end, and still has all `copied` records.
/// Compaction removes a key's records before their tombstone, so they are counted afterwards.
fn has_nothing_to_miss(job: &Job, partition: &Partition, copied: u64) -> Result<bool, Failed> {
    let count = |mut from: u64, end: u64, is_wanted: fn(&Record) -> bool| {
        let mut count = 0;
        while from < end {
            job.check_interrupt()?;
            let page = read(job, partition, from, FETCH_BYTES)?;
            for (offset, batch) in &page.batches {
                let unreadable = |why| unreadable(partition, from, &why);
                for record in batch.records(*offset).map_err(unreadable)? {
                    let record = record.map_err(unreadable)?;
                    count += u64::from(record.offset < end && is_wanted(&record));
                }
            }
            from = page.next;
        }
        Ok::<u64, Failed>(count)
    };
    Ok(count(partition.position(), partition.stable, |it| it.value.is_none())? == 0
        && count(partition.start, partition.position(), |_| true)? == copied)
}

/// Fails if records that the source has were deleted here, unless the topic's retention explains it.
pub fn check_start(job: &Job, partition: &Partition) -> Result<(), Failed> {
    let start = partition.copy.starts[partition.index as usize].load(Relaxed).min(partition.stable);
    if start <= partition.start {
        return Ok(());
    }
    let (name, first, mut last) = (partition.name(), partition.start, None);
    let mut from = start.saturating_sub(LOOK_BACK).max(first);
    while from < start {
        let page = read(job, partition, from, SMALL_BYTES as i32)?;
        last = page.last_before(start).map_err(|why| unreadable(partition, from, &why))?.or(last);
        from = page.next;
    }
    let timestamp_ms = last.map_or(i64::MAX, |(_, batch)| batch.max_timestamp_ms());
    if partition.copy.may_have_expired(timestamp_ms) {
        job.note(format!("{name} starts later here than at the source, as its retention allows"));
        return Ok(());
    }
    let what = format!("{name} starts at offset {start} here, and at {first} at the source");
    Err(Failed::new(Exit::Conflict, what).help(START_OVER))
}

/// Fails unless the copy has the source's last record before its end. A source that has lost records,
/// or whose topic was created again, may have grown beyond that end with other ones.
fn compare_last(job: &Job, partition: &Partition) -> Result<(), Failed> {
    let (end, mut last) = (partition.position(), None);
    let mut from = end.saturating_sub(LOOK_BACK).max(partition.start);
    while from < end {
        let page = read(job, partition, from, SMALL_BYTES as i32)?;
        last = page.last_before(end).map_err(|why| unreadable(partition, from, &why))?.or(last);
        from = page.next;
    }
    match last.filter(|(_, batch)| batch.bytes().len() <= BODY_BYTES_MAX) {
        // This cluster compares a batch whose offsets are taken.
        Some(last) => store(
            job,
            partition,
            &Page { from: last.0, next: end, batches: vec![last], ..default() },
        )
        .map(drop),
        None => Ok(()),
    }
}

/// A page that begins at an offset before the last stable one, and ends behind it.
fn read(job: &Job, partition: &Partition, from: u64, bytes_max: i32) -> Result<Page, Failed> {
    let fetched = fetch(job, partition, from, bytes_max)?;
    let page = Page::read(from, fetched).map_err(|why| unreadable(partition, from, &why))?;
    let nothing = || format!("the source sends nothing for {}", partition.name());
    if page.next > from { Ok(page) } else { Err(Failed::new(Exit::Unavailable, nothing())) }
}

fn unreadable(partition: &Partition, from: u64, why: &BatchError) -> Failed {
    Failed::new(Exit::No, format!("cannot copy {} from offset {from} on: {why}", partition.name()))
}

fn fetch(
    job: &Job,
    partition: &Partition,
    offset: u64,
    bytes_max: i32,
) -> Result<FetchedPartition, Failed> {
    let asked =
        FetchPartition { index: partition.index, offset: offset as i64, bytes_max, ..default() };
    let topic = FetchTopic {
        name: partition.topic.into(),
        id: partition.topic_id,
        partitions: vec![asked],
    };
    let request =
        FetchRequest { bytes_max, isolation: READ_COMMITTED, topics: vec![topic], ..default() };
    // By its id, a topic cannot be mistaken for one that has replaced it.
    let versions = 4..=if partition.topic_id == 0 { 12 } else { 13 };
    let answer: FetchResponse =
        job.source.call(&partition.leader, Api::Fetch, versions, request)?;
    check(answer.error, || partition.name())?;
    let found =
        answer.topics.into_iter().flat_map(|topic| topic.partitions).next().unwrap_or_default();
    check(found.error, || partition.name()).map(|()| found)
}

/// Returns `false` if the page may miss tombstones, and the partition has records.
fn store(job: &Job, partition: &Partition, page: &Page) -> Result<bool, Failed> {
    if let Some((offset, batch)) =
        page.batches.iter().find(|(_, it)| it.bytes().len() > BODY_BYTES_MAX)
    {
        let (name, bytes) = (partition.name(), batch.bytes().len());
        let what = format!(
            "the batch at offset {offset} of {name} has {bytes} bytes, and the limit is {BODY_BYTES_MAX}"
        );
        return Err(Failed::new(Exit::No, what).help("leave the topic out with --topics"));
    }
    let batches =
        page.batches.iter().map(|(offset, batch)| json!([offset, base64::encode(batch.bytes())]));
    let mut body = json!({
        "id": partition.copy.id, "start": partition.start,
        "from": page.from, "next": page.next, "batches": Value::from_iter(batches),
    });
    if page.may_miss_tombstones {
        body["may_miss_tombstones"] = true.into();
    }
    let path = format!(
        "{}/partitions/{}/imported-batches",
        catalog::path(partition.topic),
        partition.index
    );
    let answer = job.target.call("POST", &path, Some(&body))?;
    if answer["open"] == true {
        return Err(catalog::changed(partition.topic, "was opened to producers"));
    } else if let Some(offset) = answer["conflict"].as_u64() {
        return Err(catalog::in_use(partition.topic)
            .line("place", format!("offset {offset} of {}", partition.name())));
    } else if answer["gap_until"].is_u64() {
        let what = format!(
            "the source has deleted records of {} that may have deleted keys",
            partition.name()
        );
        return Err(Failed::new(Exit::Conflict, what).help(START_OVER));
    }
    Ok(answer["stale"] != true)
}

impl Page {
    /// The committed records from an offset on. The answer may end with a part of a batch.
    fn read(from: u64, fetched: FetchedPartition) -> Result<Page, BatchError> {
        let source_end = fetched.end_offset as u64;
        let (mut page, mut rest) =
            (Page { from, next: from, source_end, ..default() }, fetched.records.into_bytes());
        let (mut coming, mut aborting) = (fetched.aborted.unwrap_or_default(), BTreeSet::new());
        coming.sort_by_key(|it| std::cmp::Reverse(it.first_offset));
        while let Some((offset, bytes)) = split_batch(&mut rest) {
            let batch = Batch::parse(bytes)?;
            let end = offset.saturating_add(batch.offset_count());
            while let Some(begun) = coming.pop_if(|it| (it.first_offset as u64) < end) {
                aborting.insert(begun.producer_id);
            }
            let producer =
                batch.producer().filter(|_| batch.is_transactional()).map_or(-1, |by| by.id);
            if batch.is_control() {
                // The key of a marker is a version and its type, which is 0 for an abort.
                let key = batch.records(0)?.next().transpose()?.and_then(|marker| marker.key);
                if key.is_some_and(|key| key.get(2..4) == Some(&[0, 0])) {
                    aborting.remove(&producer);
                }
            } else if !aborting.contains(&producer) && batch.record_count() > 0 {
                page.add(from, offset, &batch)?;
            }
            page.is_compacted |=
                offset > page.next || u64::from(batch.record_count()) < batch.offset_count();
            page.next = page.next.max(end);
        }
        page.merge();
        Ok(page)
    }

    fn add(&mut self, from: u64, offset: u64, batch: &Batch) -> Result<(), BatchError> {
        let is_small = batch.bytes().len() < SMALL_BYTES
            && !batch.has_append_time()
            && memory_bytes(batch)? < MERGED_BYTES;
        let is_far = |first: &Record| {
            offset.saturating_add(batch.offset_count()) - first.offset > i32::MAX as u64
        };
        if !is_small || self.small_bytes >= MERGED_BYTES || self.small.first().is_some_and(is_far) {
            self.merge();
        }
        if !is_small && offset >= from {
            self.batches.push((offset, batch.produced_by(NOBODY, false)));
            return Ok(());
        }
        self.compression =
            self.compression.filter(|it| *it != Compression::None).or(Some(batch.compression()));
        for record in batch.records(offset)? {
            let record = record?;
            if record.offset >= self.small.last().map_or(from, |last| last.offset + 1) {
                self.small_bytes += record.memory_bytes();
                self.small.push(record);
            }
        }
        if batch.has_append_time() && self.merge() {
            let (_, last) = self.batches.last_mut().expect("it was merged");
            *last = last.with_timestamp(batch.max_timestamp_ms(), true);
        }
        Ok(())
    }

    /// Its last record before an offset, as a batch of its own.
    fn last_before(&self, end: u64) -> Result<Option<(u64, Batch)>, BatchError> {
        let mut last = None;
        for (offset, batch) in self.batches.iter().filter(|(offset, _)| *offset < end) {
            for record in batch.records(*offset)? {
                let record = Some(record?).filter(|record| record.offset < end);
                last = record.map(|record| (record, batch.compression())).or(last);
            }
        }
        Ok(last.map(|(record, codec)| (record.offset, Batch::encode(&[record], codec))))
    }

    /// Makes a batch of the waiting records, and returns whether there were any.
    fn merge(&mut self) -> bool {
        let (records, compression) = (std::mem::take(&mut self.small), self.compression.take());
        self.small_bytes = 0;
        let merged = |first: &Record| {
            (first.offset, Batch::spanning(&records, compression.unwrap_or(Compression::None)))
        };
        self.batches.extend(records.first().map(merged));
        !records.is_empty()
    }
}

/// How much memory a batch's records take. Another codec may fail to compress them.
fn memory_bytes(batch: &Batch) -> Result<usize, BatchError> {
    batch.records(0)?.map(|record| Ok(record?.memory_bytes())).sum()
}

/// The next whole batch, with its offset.
fn split_batch(rest: &mut Bytes) -> Option<(u64, Bytes)> {
    let (offset, length) = rest.first_chunk::<PREFIX_BYTES>()?.split_first_chunk()?;
    let (offset, bytes) = (
        u64::from_be_bytes(*offset),
        PREFIX_BYTES + u32::from_be_bytes(length.try_into().ok()?) as usize,
    );
    (bytes <= rest.len()).then(|| (offset, rest.split_to(bytes)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Kafka, unlike Underpin, cuts an answer at any byte.
    #[test]
    fn a_page_has_the_committed_records_of_whole_batches_from_its_offset_on() {
        let by = |id, count| {
            let batch = Batch::encode(&vec![Record::default(); count], Compression::Lz4);
            batch.produced_by(Producer { id, epoch: 0, sequence: 0 }, true)
        };
        let marker = |id, commit| Batch::marker(id, 0, commit, 0);
        let log = [
            (10, by(1, 3)),
            (13, by(2, 2)),
            (15, marker(2, false)),
            (16, by(2, 1)),
            (17, marker(1, true)),
            (18, by(1, 1)),
        ];
        let mut bytes = Vec::new();
        log.iter().for_each(|(offset, batch)| Batch::serve(batch.bytes(), *offset, &mut bytes));
        bytes.pop();
        let aborted = Some(vec![AbortedTransaction { producer_id: 2, first_offset: 4 }]);
        let page = Page::read(11, FetchedPartition { records: bytes.into(), aborted, ..default() })
            .unwrap();
        let [(offset, batch)] = &page.batches[..] else { panic!("{page:?}") };
        let offsets = Vec::from_iter(batch.records(*offset).unwrap().map(|it| it.unwrap().offset));
        assert_eq!((offsets, page.next, batch.producer()), (vec![11, 12, 16], 18, None));
        let last = [11, 16, 17].map(|end| page.last_before(end).unwrap().map(|it| it.0));
        assert_eq!(last, [None, Some(12), Some(16)]);
    }
}
