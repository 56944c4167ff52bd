//! Storing another cluster's records at their offsets, for `underpin import`.
//!
//! A page has all committed records of the source in a range of offsets. It may overlap the partition
//! in any way, since answers get lost and imports can run at once. The overlap is compared before
//! anything is written, and the end moves only over offsets that the page shows to be empty or that
//! the source has deleted. So a partition never lacks a record that the source has before its end.

use super::batches::{OwnRecords, exported};
use super::{Answer, Failure, Session, invalid, parse};
use crate::permissions::MANAGE;
use crate::records::Batch;
use crate::{Partition, Topics, timestamps};
use axum::Json;
use axum::body::Body;
use axum::extract::Path;
use handle::db::log::{Append, Bounds, LogError, Rejection};
use serde::Deserialize;
use serde_json::json;
use std::ops::Range;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Page {
    /// The id of the topic here.
    id: String,
    /// The first offset of the source's partition.
    start: u64,
    /// The first offset that this page covers, and the one behind it.
    from: u64,
    next: u64,
    /// Each batch's offset, and its bytes in base64.
    batches: Vec<(u64, String)>,
    /// Whether compaction may have removed tombstones from it for keys that were stored earlier.
    #[serde(default)]
    may_miss_tombstones: bool,
}

/// The answer is empty if the partition has the page now. Otherwise it has one of these fields:
///
/// - `open`, if the topic takes producers' records.
/// - `conflict`, with the first offset at which the partition differs from the source.
/// - `gap_until`, if the source has deleted records that a compacted partition lacks.
/// - `stale`, if the page may miss tombstones and the partition has records.
pub(super) async fn store(
    session: Session,
    Path((name, index)): Path<(String, u32)>,
    body: Body,
) -> Answer {
    let partition = session.partition(&MANAGE, &name, index).await?;
    let (page, log, topic): (Page, _, _) = (parse(body).await?, partition.log(), partition.topic());
    super::check_id(&partition, &page.id)?;
    if !topic.config.is_being_imported() {
        return Ok(Json(json!({"open": true})));
    }
    let (batches, mut done) = (page.batches()?, page.from);
    'compare: loop {
        let mut own = OwnRecords::open(&session.topics, &partition).await?;
        let Bounds { start, mut end, bytes, .. } = own.bounds;
        let rest = &batches[batches.partition_point(|(at, it)| at + it.offset_count() <= done)..];
        if end < page.from && page.start < page.from {
            return Ok(Json(json!({"conflict": end})));
        } else if end < page.start && bytes > 0 && topic.config.is_compacted() {
            return Ok(Json(json!({"gap_until": page.start})));
        } else if page.may_miss_tombstones && bytes > 0 {
            return Ok(Json(json!({"stale": true})));
        } else if let Some(offset) = difference(&mut own, rest, done..end.min(page.next)).await? {
            return Ok(Json(json!({"conflict": offset})));
        }
        done = done.max(end);
        if bytes == 0 && start < page.start {
            log.skip_to(page.start).await?;
            log.delete_before(page.start).await?;
        }
        for (offset, batch) in rest {
            let Some((offset, batch)) = tail(*offset, batch, done)? else { continue };
            if offset > end {
                log.skip_to(offset).await?;
            }
            if !append(&session.topics, &partition, offset, &batch).await? {
                continue 'compare;
            }
            end = offset + batch.offset_count();
            done = end;
        }
        if page.next > end {
            log.skip_to(page.next).await?;
        }
        return Ok(Json(json!({})));
    }
}

impl Page {
    fn batches(&self) -> Result<Vec<(u64, Batch)>, Failure> {
        let disorder = || invalid("expected start, from, the batches and next in ascending order");
        let (mut batches, mut end) = (Vec::new(), self.from);
        for (offset, text) in &self.batches {
            let (batch, count) = exported(text)?;
            end =
                offset.checked_add(count.into()).filter(|_| *offset >= end).ok_or_else(disorder)?;
            batches.push((*offset, batch));
        }
        if self.start <= self.from && end <= self.next { Ok(batches) } else { Err(disorder()) }
    }
}

/// The first of these offsets at which the partition and the batches differ. In a compacted topic,
/// either may lack records.
async fn difference(
    own: &mut OwnRecords<'_>,
    batches: &[(u64, Batch)],
    mut offsets: Range<u64>,
) -> crate::Result<Option<u64>> {
    let end = offsets.end;
    for (offset, batch) in batches.iter().take_while(|(offset, _)| *offset < end) {
        for record in batch.records(*offset)? {
            let record = record?;
            if !offsets.contains(&record.offset) {
                continue;
            } else if let Some(extra) = own.first_extra(offsets.start..record.offset).await? {
                return Ok(Some(extra));
            } else if !own.has_had(&record).await? {
                return Ok(Some(record.offset));
            }
            offsets.start = record.offset + 1;
        }
    }
    own.first_extra(offsets).await
}

/// What a batch has from an offset on, with the offset at which that begins.
fn tail(offset: u64, batch: &Batch, from: u64) -> crate::Result<Option<(u64, Batch)>> {
    if offset >= from {
        return Ok(Some((offset, batch.clone())));
    } else if offset + batch.offset_count() <= from {
        return Ok(None);
    }
    let records = batch.records(offset)?.filter(|it| !it.as_ref().is_ok_and(|it| it.offset < from));
    let records = records.collect::<Result<Vec<_>, _>>()?;
    Ok(records.first().map(|first| {
        let tail = Batch::spanning(&records, batch.compression());
        (first.offset, tail.with_timestamp(tail.max_timestamp_ms(), batch.has_append_time()))
    }))
}

/// Returns `false` if another request has taken the offset.
async fn append(
    topics: &Topics,
    partition: &Partition,
    offset: u64,
    batch: &Batch,
) -> Result<bool, Failure> {
    let (time_ms, now_ms) = (batch.max_timestamp_ms(), topics.now_ms().await? as i64);
    timestamps::retain(topics, partition.topic(), time_ms, now_ms).await?;
    let (body, count) = (batch.bytes().clone(), batch.offset_count() as u32);
    let append = Append { body, count, time: Some(time_ms), producer: None };
    match partition.log().append_at(offset, append).await {
        Ok(_) => Ok(true),
        Err(LogError::Rejected(Rejection::OutOfRange(_))) => Ok(false),
        Err(error) => Err(error.into()),
    }
}
