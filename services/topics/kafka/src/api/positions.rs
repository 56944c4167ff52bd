//! The requests about a partition's offsets: looking them up, and deleting the records before one.

use super::{Call, all, flat, nest};
use crate::errors::Refusal;
use crate::permissions::DELETE;
use crate::wire::*;
use futures_util::FutureExt;
use topics::Partition;

// What ListOffsets takes in place of a time.
const LATEST: i64 = -1;
const EARLIEST: i64 = -2;
const LARGEST_TIME: i64 = -3;
const EARLIEST_LOCAL: i64 = -4;

pub async fn list_offsets(call: &Call, request: ListOffsetsRequest) -> ListOffsetsResponse {
    let partitions = call.partitions(&request.topics, |asked| asked.index, None).await;
    let work = flat(&request.topics).into_iter().zip(partitions).map(|(asked, partition)| {
        let index = asked.index;
        look_up(partition, asked.timestamp_ms, request.isolation == 1)
            .map(move |found| match found {
                Ok(found) => ListedOffset { index, ..found },
                Err(refusal) => ListedOffset { index, error: refusal.for_reader(), ..default() },
            })
            .boxed()
    });
    ListOffsetsResponse { topics: nest(&request.topics, all(work).await), throttle_ms: 0 }
}

async fn look_up(
    partition: Result<Partition, Refusal>,
    time_ms: i64,
    committed: bool,
) -> Result<ListedOffset, Refusal> {
    let partition = partition?;
    let bounds = partition.bounds().await?;
    let end = if committed { bounds.stable } else { bounds.end };
    let record = match time_ms {
        LATEST => return Ok(ListedOffset { offset: end as i64, ..default() }),
        EARLIEST | EARLIEST_LOCAL => {
            return Ok(ListedOffset { offset: bounds.start as i64, ..default() });
        }
        LARGEST_TIME => partition.at_largest_time().await?,
        0.. => partition.at_time(time_ms).await?,
        // The others ask for tiered storage, in which there is nothing.
        _ => None,
    };
    Ok(match record.filter(|record| record.offset < end) {
        Some(record) => ListedOffset {
            offset: record.offset as i64,
            timestamp_ms: record.timestamp_ms,
            ..default()
        },
        None => default(),
    })
}

/// Acknowledged records are never truncated, so every epoch ends where the log does.
pub async fn epoch_ends(
    call: &Call,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    let partitions = call.partitions(&request.topics, |asked| asked.index, None).await;
    let work = flat(&request.topics).into_iter().zip(partitions).map(
        |(&EpochQuery { index, epoch, .. }, partition)| {
            look_up(partition, LATEST, false)
                .map(move |found| match found {
                    Ok(found) => EpochEnd { index, epoch, end_offset: found.offset, ..default() },
                    Err(refusal) => EpochEnd { index, error: refusal.for_reader(), ..default() },
                })
                .boxed()
        },
    );
    OffsetForLeaderEpochResponse { topics: nest(&request.topics, all(work).await), throttle_ms: 0 }
}

pub async fn delete_records(call: &Call, request: DeleteRecordsRequest) -> DeleteRecordsResponse {
    let partitions = call.partitions(&request.topics, |asked| asked.index, Some(&DELETE)).await;
    let work = flat(&request.topics).into_iter().zip(partitions).map(
        |(&DeleteBefore { index, offset }, partition)| {
            delete_before(partition, offset)
                .map(move |start| match start {
                    Ok(start) => DeletedRecords { index, start_offset: start as i64, ..default() },
                    Err(refusal) => DeletedRecords { index, error: refusal.error, ..default() },
                })
                .boxed()
        },
    );
    DeleteRecordsResponse { topics: nest(&request.topics, all(work).await), throttle_ms: 0 }
}

async fn delete_before(partition: Result<Partition, Refusal>, offset: i64) -> Result<u64, Refusal> {
    let partition = partition?;
    let offset = match offset {
        LATEST => partition.bounds().await?.end,
        offset => u64::try_from(offset).map_err(|_| Code::OFFSET_OUT_OF_RANGE)?,
    };
    Ok(partition.delete_before(offset).await?.start)
}
