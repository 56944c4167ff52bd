//! Empties a shard that lies inside a dropped range.
//!
//! The last shard of the range usually has other keys behind it. If moving those costs less than
//! deleting the dropped ones, the shard is first split at the range's end.

use crate::buckets::find;
use crate::reads::{list_shards, scan};
use crate::{Link, unexpected};
use api::{Call, Reply};
use base::{ClusterVersion, KeyRange, ShardId};
use handle::db::{Bucket, Error};
use state::kv::Answer;
use state::meta::Command;
use state::two_phase::{Step, TransactionId, Vote};
use std::time::Duration;

// Costs are counted in deletions of a key.
const SPLIT_COST: usize = 20_000;
const MOVED_KEY_COST: usize = 4;
const MOVED_BYTES_FOR_COST: usize = 256;
const PAGE_KEYS: usize = 4_096;
/// A split may be stuck, so it is awaited for only so many pauses.
const PATIENCE: (u32, Duration) = (300, Duration::from_millis(100));

/// Returns whether the first shard of the range was emptied.
pub async fn empty_shard(
    link: Link,
    bucket: Bucket,
    range: KeyRange,
    timeout: Duration,
) -> Result<bool, Error> {
    let is_known = link.node.cluster_version() >= ClusterVersion::V0_4;
    let Some(number) = find(&link, &bucket, timeout).await?.filter(|_| is_known) else {
        return Ok(false);
    };
    let shards = list_shards(&link, number, range.clone(), timeout).await?;
    let Some([.., Answer::Integer(shard), Answer::Bytes(start), end]) =
        shards.first().map(Answer::items)
    else {
        return Ok(false);
    };
    let shard = ShardId(*shard as u64);
    let empty = async || {
        let (name, range) = (TransactionId::default(), range.clone());
        let step = Step::Empty { name, bucket: number, range };
        match link.call(Call::step(shard, step), timeout).await? {
            Reply::Kv(outcome) => Ok(Vote::of(&outcome) == Some(Vote::Yes)),
            other => Err(unexpected(&other)),
        }
    };
    if *start < range.start {
        return Ok(false);
    }
    let end = if let Answer::Bytes(end) = end { Some(end.clone()) } else { None };
    let behind = range.end.clone().map(|start| KeyRange { start, end });
    let Some(behind) = behind.filter(|behind| !behind.is_empty()) else { return empty().await };
    let split = Command::SplitSpan { shard, at: behind.start.clone(), nodes: Vec::new() };
    if link.node.lacks_room()
        || !is_moving_cheaper(&link, &bucket, range.clone(), behind, timeout).await?
        || link.call(Call::Members(Box::new(split)), timeout).await.is_err()
    {
        return Ok(false);
    }
    for _ in 0..PATIENCE.0 {
        if empty().await? {
            return Ok(true);
        }
        link.world.sleep(PATIENCE.1).await;
    }
    Ok(false)
}

/// Reads both ranges by turns, so that it stops at the end of the cheaper one.
async fn is_moving_cheaper(
    link: &Link,
    bucket: &Bucket,
    mut dropped: KeyRange,
    behind: KeyRange,
    timeout: Duration,
) -> Result<bool, Error> {
    let page =
        |keys: &KeyRange| scan(link.clone(), bucket.clone(), keys.clone(), PAGE_KEYS, timeout);
    let (mut deleting, mut moving, mut behind) = (0, SPLIT_COST, Some(behind));
    loop {
        if deleting <= moving {
            let page = page(&dropped).await?;
            let Some(next) = page.next else { return Ok(false) };
            (dropped.start, deleting) = (next, deleting + page.entries.len());
        } else if let Some(keys) = behind {
            let page = page(&keys).await?;
            let bytes: usize = page.entries.iter().map(|(_, value)| value.len()).sum();
            moving += page.entries.len() * MOVED_KEY_COST + bytes / MOVED_BYTES_FOR_COST;
            behind = page.next.map(|start| KeyRange { start, ..keys });
        } else {
            return Ok(true);
        }
    }
}
