//! DescribeProducers. The answer is read from the end of the log, from the first record of its oldest
//! open transaction on. So it has every open transaction, but not the producers that have long been
//! idle.

use super::{Call, flat, nest};
use crate::errors::Refusal;
use crate::permissions::READ;
use crate::wire::*;
use handle::db::log::{Content, Read};
use std::collections::{BTreeMap, BTreeSet};
use topics::Partition;
use topics::records::Batch;

/// About how much of a log's end is always read.
const RECENT_BYTES: u64 = 1 << 20;
/// The most that is read of one log.
const READ_BYTES_MAX: usize = 1 << 30;

pub async fn describe(call: &Call, request: DescribeProducersRequest) -> DescribeProducersResponse {
    let partitions = call.partitions(&request.topics, |index| *index, Some(&READ)).await;
    let (mut answers, mut seen) = (Vec::new(), BTreeSet::new());
    for (&index, partition) in flat(&request.topics).into_iter().zip(partitions) {
        let found = match partition {
            Ok(partition) if seen.insert(partition.id()) => producers(&partition).await,
            Ok(_) => Err(super::admin::named_twice()),
            Err(refusal) => Err(refusal),
        };
        answers.push(match found {
            Ok(producers) => PartitionProducers { index, producers, ..default() },
            Err(refusal) => {
                let message = refusal.message.clone();
                PartitionProducers { index, error: refusal.for_reader(), message, ..default() }
            }
        });
    }
    DescribeProducersResponse { topics: nest(&request.topics, answers), throttle_ms: 0 }
}

async fn producers(partition: &Partition) -> Result<Vec<ActiveProducer>, Refusal> {
    let bounds = partition.bounds().await?;
    let recent = (bounds.end - bounds.start).saturating_mul(RECENT_BYTES) / bounds.bytes.max(1);
    let mut offset = bounds.end.saturating_sub(recent.max(1)).min(bounds.stable).max(bounds.start);
    let (mut found, mut bytes) = (BTreeMap::<i64, ActiveProducer>::new(), 0);
    while offset < bounds.end {
        if bytes > READ_BYTES_MAX {
            return Err(Refusal::invalid(format!(
                "the transaction at offset {} is followed by more than {READ_BYTES_MAX} bytes; \
                 ListTransactions shows it",
                bounds.stable
            )));
        }
        let page = partition.read(Read { offset, bytes_max: 1 << 20, ..default() }).await?;
        for stored in &page.batches {
            let body = match &stored.content {
                Content::Records(body) => body.clone(),
                Content::Marker(marker) => {
                    let (id, epoch) = (marker.producer as i64, marker.epoch.into());
                    let known = found.remove(&id).unwrap_or_default();
                    let (last_timestamp_ms, transaction_offset) = (stored.time, -1);
                    found.insert(
                        id,
                        ActiveProducer {
                            id,
                            epoch,
                            last_timestamp_ms,
                            transaction_offset,
                            ..known
                        },
                    );
                    continue;
                }
            };
            bytes += body.len();
            let batch = Batch::parse(body).map_err(topics::Error::from)?;
            let Some(by) = batch.producer() else { continue };
            let own = found.entry(by.id).or_default();
            (own.id, own.epoch, own.last_timestamp_ms) = (by.id, by.epoch.into(), stored.time);
            own.last_sequence = by.sequence.wrapping_add(stored.count as i32 - 1) & i32::MAX;
            if batch.is_transactional() && own.transaction_offset < 0 {
                own.transaction_offset = stored.offset as i64;
            }
        }
        offset = page.next.max(offset + 1);
    }
    Ok(found.into_values().collect())
}
