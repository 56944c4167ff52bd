//! A partition's batches with their offsets, for backups.
//!
//! An export has only committed batches, and they no longer name a producer. So it needs no
//! markers, and a restored partition has no transaction that could hang. A [`Stamp`] stays.

use super::{Answer, Failure, Session, invalid, parse};
use crate::commits::Stamp;
use crate::compaction::{self, CHECKPOINTS};
use crate::held::Held;
use crate::partition::committed;
use crate::permissions::{MANAGE, READ};
use crate::records::{Batch, Producer};
use crate::{Partition, Record, Topics, timestamps};
use axum::Json;
use axum::body::Body;
use axum::extract::{Path, Query};
use base::base64;
use bytes::Bytes;
use futures_util::stream::FuturesOrdered;
use futures_util::{StreamExt, TryStreamExt, stream};
use handle::db::log::{Append, Bounds, Content, Log, LogError, Read, Records, Rejection};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::ops::Range;

const NOBODY: Producer = Producer { id: -1, epoch: -1, sequence: -1 };
/// How long an export waits for an open transaction that is in its way.
const WAIT_MS: u32 = 2_000;
const BOUNDS_AT_ONCE: usize = 256;
const APPENDS_AT_ONCE: usize = 256;

#[derive(Deserialize)]
pub(super) struct From {
    #[serde(default)]
    offset: u64,
    /// Whether the batches of all transactions are wanted, also of open and aborted ones.
    #[serde(default)]
    uncommitted: bool,
}

/// What an export returns and an import takes.
#[derive(Deserialize)]
pub(super) struct Page {
    /// The topic's id.
    pub id: String,
    /// Each batch's offset, and its bytes in base64.
    batches: Vec<(u64, String)>,
    /// The partition's first offset.
    pub start: u64,
    /// The offset behind this page.
    pub next: u64,
}

/// A checked batch of a page.
pub(super) struct Incoming {
    pub offset: u64,
    batch: Batch,
    /// The number of offsets that it takes.
    count: u32,
}

impl Page {
    pub fn check(&self) -> Result<Vec<Incoming>, Failure> {
        let check = |(offset, text): &(u64, String)| {
            exported(text).map(|(batch, count)| Incoming { offset: *offset, batch, count })
        };
        self.batches.iter().map(check).collect()
    }
}

impl Incoming {
    fn end(&self) -> u64 {
        self.offset.saturating_add(self.count.into())
    }

    fn to_append(&self) -> Append {
        let (body, time) = (self.batch.bytes().clone(), Some(self.batch.max_timestamp_ms()));
        Append { body, count: self.count, time, producer: None }
    }
}

/// The first offset, the last stable offset and the end of every partition that the caller may see.
/// They are read at once, so that a backup can take them for one instant.
pub(super) async fn bounds(session: Session) -> Answer {
    let (topics, mut partitions) = (session.topics.catalog().list().await?, Vec::new());
    for topic in topics.iter().filter(|topic| session.may_see(&topic.name)) {
        partitions.extend(session.topics.partitions(topic));
    }
    let read = |partition: Partition| async move {
        let Bounds { start, stable, end, bytes } = match partition.log().bounds().await {
            // It is being created or deleted.
            Err(LogError::Rejected(Rejection::NoSuchLog)) => return Ok(Value::Null),
            bounds => bounds?,
        };
        let id = format!("{:032x}", partition.topic().id);
        Ok::<_, LogError>(json!({
            "id": id, "partition": partition.index(),
            "start": start, "stable": stable, "end": end, "bytes": bytes,
        }))
    };
    let all = stream::iter(partitions).map(read).buffer_unordered(BOUNDS_AT_ONCE);
    let mut all: Vec<Value> = all.try_collect().await?;
    all.retain(|bounds| !bounds.is_null());
    Ok(Json(json!({"partitions": all})))
}

/// Besides a page, the answer has what a backup must know about it:
///
/// - `superseded_before`, if compaction may have removed records from the page. The records that
///   have superseded them lie before this offset.
/// - `released`, with the offset, producer and sequence number of each batch of held messages.
/// - `producers`, with the offset, producer, epoch and sequence number of each batch that has a
///   producer, and whether it is transactional.
/// - `markers`, with the offset, producer and transaction number of each, and whether it commits.
/// - `compaction`, for a compacted topic: when the read began and ended, for how long tombstones
///   stay, and the offset from which records have superseded nothing yet.
pub(super) async fn export(
    session: Session,
    Path((name, index)): Path<(String, u32)>,
    Query(from): Query<From>,
) -> Answer {
    let partition = session.partition(&READ, &name, index).await?;
    let bounds = partition.bounds().await?;
    let offset = from.offset.max(bounds.start);
    let wait_ms = if offset < bounds.end { WAIT_MS } else { 0 };
    let read = Read { offset, bytes_max: 2 << 20, committed: !from.uncommitted, wait_ms };
    let (found, compaction) = match partition.topic().config.is_compacted() {
        true => read_compacted(&session.topics, &partition, read, from.offset == 0).await?,
        false => (partition.read_with_emptied(read).await?, Value::Null),
    };
    let releaser = Held::new(&session.topics).releasing_producer(&partition).await?;
    let (mut batches, mut released) = (Vec::new(), Vec::new());
    let (mut producers, mut markers) = (Vec::new(), Vec::new());
    for stored in &found.batches {
        if let Content::Marker(marker) = &stored.content {
            markers.push((stored.offset, marker.producer, marker.transaction, marker.commit));
        }
        if let Some(batch) = committed(stored, &found.aborted)? {
            let (offset, is_transactional) = (stored.offset, batch.is_transactional());
            let facts = |by: Producer| (offset, by.id, by.epoch, by.sequence, is_transactional);
            producers.extend(batch.producer().map(facts));
            let by = batch.producer().filter(|by| Some(by.id.cast_unsigned()) == releaser);
            released.extend(by.map(|by| (stored.offset, by.id, by.sequence)));
            let is_stamped = Stamp::of(&batch).is_some() && !is_transactional;
            let batch = if is_stamped { batch } else { batch.produced_by(NOBODY, false) };
            batches.push((stored.offset, base64::encode(batch.bytes())));
        }
    }
    let (start, next, end) = (bounds.start, found.next, bounds.end);
    let id = format!("{:032x}", partition.topic().id);
    let superseded_before = has_empty_offsets(offset, &found)?.then_some(found.bounds.stable);
    Ok(Json(json!({
        "id": id, "batches": batches, "start": start, "next": next, "end": end,
        "superseded_before": superseded_before, "released": released, "compaction": compaction,
        "producers": producers, "markers": markers,
    })))
}

/// Reads a page, and keeps the tombstones behind it for the next one.
async fn read_compacted(
    topics: &Topics,
    partition: &Partition,
    read: Read,
    is_first: bool,
) -> crate::Result<(Records, Value)> {
    let began_ms = topics.now_ms().await?;
    let mut found = partition.read_with_emptied(read).await?;
    if found.next < found.bounds.end {
        compaction::keep_tombstones(topics, partition.id()).await?;
        if is_first {
            // Nothing has kept the tombstones of the values that were read before that.
            found = partition.read_with_emptied(read).await?;
        }
    }
    let facts = json!({
        "began_ms": began_ms,
        "kept_until_ms": compaction::tombstones_kept_until_ms(topics, partition.id()).await?,
        "delete_retention_ms": partition.topic().config.number("delete.retention.ms"),
        "spared_from": compaction::spared_from(topics, partition).await?,
        "ended_ms": topics.now_ms().await?,
    });
    Ok((found, facts))
}

/// Whether a read from this offset has passed one that has neither a record nor a marker.
fn has_empty_offsets(from: u64, found: &Records) -> crate::Result<bool> {
    let mut next = found.batches.first().map_or(from, |first| first.offset.min(from));
    for stored in &found.batches {
        next += match &stored.content {
            Content::Records(body) => u64::from(Batch::parse(body.clone())?.record_count()),
            Content::Marker(_) => 1,
        };
    }
    Ok(next < found.next)
}

/// Batches whose offsets are taken are skipped, so an import can be repeated. If the partition has
/// other records there, the answer has the offset of the first difference. It also reports a gap
/// that the page leaves behind the older records of a compacted partition, and where the records
/// end that such a partition had before.
pub(super) async fn import(
    session: Session,
    Path((name, index)): Path<(String, u32)>,
    body: Body,
) -> Answer {
    let partition = session.partition(&MANAGE, &name, index).await?;
    let (page, log): (Page, _) = (parse(body).await?, partition.log());
    super::check_id(&partition, &page.id)?;
    let batches = page.check()?;
    let latest_ms = batches.iter().map(|it| it.batch.max_timestamp_ms()).max().unwrap_or(0);
    let now_ms = session.topics.now_ms().await? as i64;
    timestamps::retain(&session.topics, partition.topic(), latest_ms, now_ms).await?;
    let mut own = OwnRecords::open(&session.topics, &partition).await?;
    let Bounds { start, mut end, bytes, .. } = own.bounds;
    // The partition may have older records than the backup, and keeps them. One that stores
    // nothing has none, even if an interrupted import has moved its end.
    let first = page.batches.first().map_or(page.next, |(offset, _)| *offset).min(page.start);
    let mut has_older = bytes > 0 && start < end.min(first);
    let is_compacted = partition.topic().config.is_compacted();
    let own_end = (is_compacted && bytes > 0).then_some(end);
    // The offsets between those and this page may have held their tombstones.
    let has_gap = has_older
        && is_compacted
        && has_gap_before(&session.topics, &partition, end, first).await?;
    let (mut appended, mut conflict) = (0, None);
    if !has_older && first > start {
        // A producer may have written meanwhile. From here on, none can write before `first`.
        let skipped = log.skip_to(first).await?;
        has_older = skipped.bytes > bytes && skipped.start < first;
        if !has_older {
            log.delete_before(first).await?;
        }
        own = OwnRecords::open(&session.topics, &partition).await?;
        end = own.bounds.end;
    }
    let mut rest = &batches[..];
    while let Some(first) = rest.first() {
        if first.offset >= end {
            if first.offset > end {
                log.skip_to(first.offset).await?;
            }
            let placed = append_consecutive(log, rest).await?;
            if let Some(last) = rest[..placed].last() {
                (end, appended, rest) = (last.end(), appended + placed, &rest[placed..]);
                continue;
            }
            // A producer has taken the offset, or an earlier request with this page.
            own = OwnRecords::open(&session.topics, &partition).await?;
            end = own.bounds.end;
        }
        if conflict.is_none() {
            conflict = own.first_difference(&first.batch, first.offset).await?;
        }
        rest = &rest[1..];
    }
    if page.next > end {
        log.skip_to(page.next).await?;
    }
    if !has_older && conflict.is_none() && page.start > first.max(start) {
        log.delete_before(page.start).await?;
    }
    Ok(Json(match (conflict, own_end) {
        (Some(offset), _) => json!({"appended": appended, "conflict": offset}),
        _ if has_gap => json!({"appended": appended, "gap_until": first}),
        (_, Some(own_end)) => json!({"appended": appended, "own_end": own_end}),
        _ => json!({"appended": appended}),
    }))
}

/// Sends the first batches that follow each other without a gap, all at once, so that they share
/// their syncs. The log refuses each that arrives out of turn. Returns how many of them it has taken
/// before the first refusal.
pub(super) async fn append_consecutive(log: &Log, batches: &[Incoming]) -> Result<usize, Failure> {
    let batches = &batches[..batches.len().min(APPENDS_AT_ONCE)];
    let run = batches.chunk_by(|one, next| one.end() == next.offset).next().unwrap_or_default();
    let appends: FuturesOrdered<_> =
        run.iter().map(|it| log.append_at(it.offset, it.to_append())).collect();
    let mut placed = 0;
    for (at, answer) in appends.collect::<Vec<_>>().await.into_iter().enumerate() {
        match answer {
            Ok(_) => placed += usize::from(placed == at),
            Err(LogError::Rejected(Rejection::OutOfRange(_))) => {}
            Err(error) => return Err(error.into()),
        }
    }
    Ok(placed)
}

/// Whether an import leaves a gap between a partition's `end` and `first`, or an earlier one has.
/// The log cannot tell a gap from the work of compaction, so a row remembers it.
async fn has_gap_before(
    topics: &Topics,
    partition: &Partition,
    end: u64,
    first: u64,
) -> crate::Result<bool> {
    let key = [&partition.id().key()[..], &first.to_be_bytes(), b"gap"].concat();
    if end < first {
        topics.database().set(&CHECKPOINTS, key, Bytes::new()).await?;
        return Ok(true);
    }
    Ok(topics.database().get(&CHECKPOINTS, key).await?.is_some())
}

/// Checks a batch of a page. Returns it with the number of offsets that it takes.
pub(super) fn exported(text: &str) -> Result<(Batch, u32), Failure> {
    let bytes = base64::decode(text).ok_or_else(|| invalid("a batch is not valid base64"))?;
    let batch = Batch::parse(bytes.into())?;
    let mut next = 0;
    for record in batch.records(0)? {
        let delta = record?.offset;
        if !(next..batch.offset_count()).contains(&delta) {
            return Err(invalid("the records of a batch are out of order"));
        }
        next = delta + 1;
    }
    let count = i32::try_from(batch.offset_count()).ok();
    let has_producer = batch.producer().is_some() && Stamp::of(&batch).is_none();
    let count = count.filter(|_| !has_producer && !batch.is_transactional() && !batch.is_control());
    Ok((batch, count.ok_or_else(|| invalid("a batch does not come from an export"))? as u32))
}

/// The records that a partition had before an import, read in order.
pub(super) struct OwnRecords<'a> {
    partition: &'a Partition,
    pub bounds: Bounds,
    /// Whether compaction may have removed some.
    may_have_gaps: bool,
    fetched: VecDeque<Record>,
    /// The offset behind those that were fetched.
    next: u64,
}

impl<'a> OwnRecords<'a> {
    pub async fn open(topics: &Topics, partition: &'a Partition) -> crate::Result<OwnRecords<'a>> {
        let bounds = partition.bounds().await?;
        let may_have_gaps = partition.topic().config.is_compacted()
            || topics.database().get(&CHECKPOINTS, partition.id().key()).await?.is_some();
        Ok(OwnRecords { partition, bounds, may_have_gaps, fetched: VecDeque::new(), next: 0 })
    }

    /// The first offset at which a batch has a record that the partition has never had.
    async fn first_difference(&mut self, batch: &Batch, offset: u64) -> crate::Result<Option<u64>> {
        for record in batch.records(offset)? {
            let record = record?;
            if !self.has_had(&record).await? {
                return Ok(Some(record.offset));
            }
        }
        Ok(None)
    }

    /// Whether the partition has this record, or may have removed it.
    pub async fn has_had(&mut self, record: &Record) -> crate::Result<bool> {
        Ok(match self.at(record.offset).await? {
            Some(own) => own == *record,
            None if record.offset < self.bounds.start => true,
            None => self.may_have_gaps && record.offset < self.bounds.stable,
        })
    }

    /// The first record at offsets that are empty in the original, unless compaction explains it.
    pub async fn first_extra(&mut self, empty: Range<u64>) -> crate::Result<Option<u64>> {
        let mut offset = empty.start.max(self.bounds.start);
        while !self.may_have_gaps && offset < empty.end.min(self.bounds.stable) {
            if self.at(offset).await?.is_some() {
                return Ok(Some(offset));
            }
            offset = self.fetched.front().map_or(self.next, |it| it.offset).max(offset + 1);
        }
        Ok(None)
    }

    /// The committed record at an offset, which must be higher than the one before.
    async fn at(&mut self, offset: u64) -> crate::Result<Option<Record>> {
        if offset >= self.next && (self.bounds.start..self.bounds.stable).contains(&offset) {
            let found = self.partition.fetch(offset, usize::MAX, 0).await?;
            // Retention goes on meanwhile.
            self.bounds.start = found.bounds.start;
            (self.fetched, self.next) = (found.records.into(), found.next);
        }
        self.fetched.drain(..self.fetched.partition_point(|record| record.offset < offset));
        let is_there = self.fetched.front().is_some_and(|record| record.offset == offset);
        Ok(if is_there { self.fetched.pop_front() } else { None })
    }
}
