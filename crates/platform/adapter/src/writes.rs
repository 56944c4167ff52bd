//! Requests that change keys or shards. A change of keys is one batch: one log entry on a single shard,
//! and a two-phase commit over several.

use crate::buckets::{find, find_or_create};
use crate::reads::{list_shards, scan};
use crate::{Link, drops, failed, unexpected};
use api::{Call, Reply};
use base::{Bytes, KeyRange, NodeId, ShardId};
use handle::db::{Bucket, Commit, Error, Version, Write};
use state::keyspace::guarded::Guarded;
use state::kv::{self, Answer, Batch, Condition, Expiry, Op, When};
use state::meta::Command;
use state::two_phase::{Step, TransactionId, Vote};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A split may be stuck, so it is awaited for only so many pauses.
const PATIENCE: (u32, Duration) = (300, Duration::from_millis(100));

pub async fn commit(link: Link, commit: Commit, timeout: Duration) -> Result<(), Error> {
    let (mut numbers, mut missing) = (BTreeMap::new(), Vec::new());
    for bucket in buckets_of(&commit) {
        let number = match commit.writes.is_empty() {
            true => find(&link, &bucket, timeout).await?,
            false => Some(find_or_create(&link, &bucket, timeout).await?),
        };
        match number {
            Some(number) => drop(numbers.insert(bucket, number)),
            None => missing.push(bucket),
        }
    }
    let mut batch = batch(commit, &numbers)?;
    if batch.ops.is_empty() && !batch.conditions.is_empty() {
        batch.ops.push((kv::Bucket(0), Op::Say(Box::new(Answer::Done))));
    }
    if !batch.ops.is_empty() {
        link.batch(batch, timeout).await?;
    }
    // A system bucket that still does not exist was empty while the other reads were checked.
    for bucket in missing {
        if find(&link, &bucket, timeout).await?.is_some() {
            return Err(Error::Conflict);
        }
    }
    Ok(())
}

fn buckets_of(commit: &Commit) -> BTreeSet<Bucket> {
    let read = commit.keys.iter().map(|(bucket, ..)| bucket);
    let scanned = commit.ranges.iter().map(|range| &range.bucket);
    let written = commit.writes.iter().map(|(bucket, ..)| bucket);
    read.chain(scanned).chain(written).cloned().collect()
}

fn batch(commit: Commit, numbers: &BTreeMap<Bucket, kv::Bucket>) -> Result<Batch, Error> {
    let mut batch = Batch::default();
    for (bucket, key, Version(version)) in commit.keys {
        let condition = |bucket: &kv::Bucket| Condition { bucket: *bucket, key, version };
        batch.conditions.extend(numbers.get(&bucket).map(condition));
    }
    for range in commit.ranges {
        let Some(bucket) = numbers.get(&range.bucket) else { continue };
        if range.before.0.is_empty() {
            // The bucket was created after the range was read, and others may have written it.
            return Err(Error::Conflict);
        }
        let keys = Guarded::encode(&range.keys);
        for (shard, stamp) in range.before.0 {
            batch.conditions.push(Condition::on_shard(*bucket, &keys, ShardId(shard), stamp));
        }
    }
    for (bucket, key, write) in commit.writes {
        let number = numbers[&bucket];
        let op = match write {
            Write::Set { value, ttl } => {
                Op::Set { key, value, expiry: expiry(ttl), when: When::Always, old: false }
            }
            Write::Delete => match batch.ops.last_mut() {
                Some((of, Op::Delete(keys))) if *of == number => {
                    keys.push(key);
                    continue;
                }
                _ => Op::Delete(vec![key]),
            },
        };
        batch.ops.push((number, op));
    }
    Ok(batch)
}

/// Returns whether the first shard of the range was emptied. The last one usually has other keys behind
/// the range, and is first split at its end if that is cheaper.
pub async fn empty_shard(
    link: Link,
    bucket: Bucket,
    range: KeyRange,
    timeout: Duration,
) -> Result<bool, Error> {
    let Some(number) = find(&link, &bucket, timeout).await? else {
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
    let page = |keys| scan(link.clone(), bucket.clone(), keys, drops::PAGE_KEYS, timeout);
    if link.node.lacks_room()
        || !drops::is_moving_cheaper(range.clone(), behind, page).await?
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

pub async fn move_leader(
    link: Link,
    bucket: Bucket,
    key: Bytes,
    node: u64,
    timeout: Duration,
) -> Result<(), Error> {
    let unknown = || Error::NotDone(format!("the key's shard of `{}` is not known", bucket.name()));
    let number = find(&link, &bucket, timeout).await?.ok_or_else(unknown)?;
    let shards = list_shards(&link, number, KeyRange::of_prefix(&key), timeout).await?;
    let Some([.., Answer::Integer(shard), _, _]) = shards.first().map(Answer::items) else {
        return Err(unknown());
    };
    let call = Call::Transfer { shard: ShardId(*shard as u64), to: Some(NodeId(node)) };
    link.call(call, timeout).await.map(drop)
}

pub async fn compare_and_set(
    link: Link,
    (bucket, key): (Bucket, Bytes),
    Version(version): Version,
    write: Write,
    mut rest: Commit,
    timeout: Duration,
) -> Result<Version, Error> {
    let (value, ttl) = match write {
        Write::Set { value, ttl } => (Some(value), ttl),
        Write::Delete => (None, None),
    };
    let deletes = value.is_none();
    let number = find_or_create(&link, &bucket, timeout).await?;
    if !rest.writes.is_empty() {
        // An operation that meets another version does not stop its batch, but a condition does.
        rest.keys.push((bucket, key.clone(), Version(version)));
    }
    let mut numbers = BTreeMap::new();
    for bucket in buckets_of(&rest) {
        let number = find_or_create(&link, &bucket, timeout).await?;
        numbers.insert(bucket, number);
    }
    let mut batch = batch(rest, &numbers)?;
    batch.ops.insert(0, (number, Op::CompareAndSet { key, version, value, expiry: expiry(ttl) }));
    let version = integer(&link, batch, timeout).await?;
    Ok(if deletes { Version::ABSENT } else { Version(version as u64) })
}

pub async fn add(
    link: Link,
    bucket: Bucket,
    key: Bytes,
    amount: i64,
    timeout: Duration,
) -> Result<i64, Error> {
    let bucket = find_or_create(&link, &bucket, timeout).await?;
    integer(&link, Batch::one(bucket, Op::Add(key, amount)), timeout).await
}

/// Runs a batch whose first operation answers an integer.
async fn integer(link: &Link, batch: Batch, timeout: Duration) -> Result<i64, Error> {
    match link.batch(batch, timeout).await?.first() {
        Some(Answer::Integer(number)) => Ok(*number),
        other => Err(failed(other)),
    }
}

/// The store refuses a single write whose TTL is out of range and applies the rest of its batch. A
/// transaction must apply whole, so the TTL is brought into range: 1 ms to a thousand years.
fn expiry(ttl: Option<Duration>) -> Expiry {
    const MS_MAX: u128 = 1_000 * 365 * 86_400_000;
    ttl.map_or(Expiry::Never, |ttl| Expiry::InMs(ttl.as_millis().clamp(1, MS_MAX) as i64))
}
