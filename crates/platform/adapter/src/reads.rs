//! Requests that change nothing.

use crate::buckets::{find, look_up};
use crate::{Link, covering_prefix, failed, unexpected};
use api::leaderless::Ask;
use api::watch::{self, KeyChange, Seen, Watch, Watched};
use api::{Call, Reply};
use base::{Bytes, KeyRange, ShardId};
use handle::db::{Bucket, Change, Changes, Error, Page, Position, Shard, Version, Versioned};
use state::keyspace::row::{Kind, Row};
use state::keyspace::sharded::{is_ordered, is_sharded};
use state::kv::scan::{Walk, WalkReply, WalkRequest};
use state::kv::{self, Answer, Batch, Op, Outcome};
use std::time::Duration;

/// How often a watch looks whether its system bucket has been created.
const CREATION_POLL: Duration = Duration::from_secs(1);
/// Stands for the shard of the sixteen databases in a [`Position`].
const DEFAULT_SHARD: u64 = 0;

pub async fn get(
    link: Link,
    bucket: Bucket,
    keys: Vec<Bytes>,
    timeout: Duration,
) -> Result<Vec<Option<Versioned>>, Error> {
    let Some(number) = find(&link, &bucket, timeout).await?.filter(|_| !keys.is_empty()) else {
        return Ok(vec![None; keys.len()]);
    };
    let ops = keys.into_iter().map(|key| (number, Op::GetVersioned(key))).collect();
    let answers = link.batch(Batch { conditions: Vec::new(), ops }, timeout).await?;
    let versioned = |answer: &Answer| match (answer, answer.items()) {
        (Answer::Nil, _) => Ok(None),
        (_, [Answer::Integer(version), _, Answer::Bytes(value)]) => {
            Ok(Some(Versioned { value: value.clone(), version: Version(*version as u64) }))
        }
        _ => Err(failed(Some(answer))),
    };
    answers.iter().map(versioned).collect()
}

pub async fn scan(
    link: Link,
    bucket: Bucket,
    range: KeyRange,
    limit: usize,
    timeout: Duration,
) -> Result<Page, Error> {
    let Some(bucket) = find(&link, &bucket, timeout).await? else { return Ok(Page::default()) };
    let count = limit as u64;
    let walk =
        Walk::Range { range, count, values: true, matching: None, goes_on: false, kind: None };
    page(link.call(Call::Walk(WalkRequest { bucket, walk }), timeout).await?)
}

pub async fn scan_backward(
    link: Link,
    bucket: Bucket,
    range: KeyRange,
    limit: usize,
    timeout: Duration,
) -> Result<Page, Error> {
    let Some(bucket) = find(&link, &bucket, timeout).await? else {
        return Ok(Page::default());
    };
    let walk = Walk::Reverse { range, count: limit as u64, goes_on: false };
    page(link.call(Call::Walk(WalkRequest { bucket, walk }), timeout).await?)
}

pub async fn shards(
    link: Link,
    bucket: Bucket,
    keys: KeyRange,
    timeout: Duration,
) -> Result<Vec<Shard>, Error> {
    let Some(bucket) = find(&link, &bucket, timeout).await? else {
        return Ok(vec![Shard { keys, leader: None, bytes: 0 }]);
    };
    let answers = list_shards(&link, bucket, keys.clone(), timeout).await?;
    let mut shards: Vec<Shard> = Vec::with_capacity(answers.len());
    for answer in &answers {
        let [Answer::Bytes(start), leader, Answer::Integer(bytes), ..] = answer.items() else {
            return Err(unexpected(answer));
        };
        if let Some(previous) = shards.last_mut() {
            previous.keys.end = Some(start.clone());
        }
        let leader = if let Answer::Integer(node) = leader { Some(*node as u64) } else { None };
        let keys = KeyRange { start: start.clone(), end: keys.end.clone() };
        shards.push(Shard { keys, leader, bytes: *bytes as u64 });
    }
    Ok(shards)
}

pub async fn sizes(
    link: Link,
    bucket: Bucket,
    ranges: Vec<KeyRange>,
    timeout: Duration,
) -> Result<Vec<u64>, Error> {
    let (number, has_leader) = match find(&link, &bucket, timeout).await {
        Ok(Some(number)) => (number, true),
        Ok(None) => return Ok(vec![0; ranges.len()]),
        Err(unknown @ Error::Refused(_)) => {
            (look_up(&link, &bucket, timeout).await?.ok_or(unknown)?, false)
        }
        Err(error) => return Err(error),
    };
    if !is_ordered(number) && ranges != [KeyRange::all()] {
        return Err(Error::Refused(format!("`{}` is not ordered", bucket.name())));
    }
    let request = WalkRequest { bucket: number, walk: Walk::Sizes(ranges) };
    let call = match has_leader {
        true => Call::Walk(request),
        false => Call::Leaderless(Box::new(Ask::Walk(request))),
    };
    match link.call(call, timeout).await? {
        Reply::Walk(WalkReply::Sizes(sizes)) => Ok(sizes),
        other => Err(unexpected(&other)),
    }
}

/// What [`Ask::ShardsOf`] answers.
pub async fn list_shards(
    link: &Link,
    bucket: kv::Bucket,
    keys: KeyRange,
    timeout: Duration,
) -> Result<Vec<Answer>, Error> {
    match link.call(Call::Leaderless(Box::new(Ask::ShardsOf(bucket, keys))), timeout).await? {
        Reply::Kv(Outcome::Answers(answers)) => Ok(answers),
        other => Err(unexpected(&other)),
    }
}

fn page(reply: Reply) -> Result<Page, Error> {
    match reply {
        Reply::Walk(WalkReply::Range { next, found }) => {
            let strings = found.into_iter().filter_map(|found| Some((found.key, found.value?)));
            Ok(Page { entries: strings.collect(), next })
        }
        other => Err(unexpected(&other)),
    }
}

pub async fn position(
    link: Link,
    bucket: Bucket,
    keys: KeyRange,
    timeout: Duration,
) -> Result<Position, Error> {
    let Some(bucket) = find(&link, &bucket, timeout).await? else { return Ok(Position::default()) };
    let keys = Watched::Prefix(covering_prefix(&keys));
    let seen =
        ask(&link, Watch { bucket, keys, after: None, wait_ms: 0, is_brief: false }, timeout)
            .await?;
    Ok(position_of(seen.version))
}

pub async fn changes(
    link: Link,
    bucket: Bucket,
    prefix: Bytes,
    after: Position,
    wait: Duration,
    timeout: Duration,
) -> Result<Changes, Error> {
    let Some(bucket) = find(&link, &bucket, timeout - wait).await? else {
        link.world.sleep(wait.min(CREATION_POLL)).await;
        return Ok(Changes::default());
    };
    // If the bucket was created after the watch began, the node reports that changes were missed.
    let (keys, after) = (Watched::Prefix(prefix), Some(version_of(bucket, &after)));
    let wait_ms = wait.as_millis() as u64;
    let seen = ask(&link, Watch { bucket, keys, after, wait_ms, is_brief: false }, timeout).await?;
    let changes = seen.changes.into_iter().map(change).collect();
    Ok(Changes { changes, missed: seen.read_again, position: position_of(seen.version) })
}

/// This node's clock, corrected by the median of the offsets of all live nodes' clocks.
pub async fn time(link: Link, timeout: Duration) -> Result<Duration, Error> {
    let status = match link.call(Call::Status, timeout).await? {
        Reply::Status(status) => status,
        other => return Err(unexpected(&other)),
    };
    let peers = status.nodes.iter().filter(|peer| peer.live && peer.node != status.node);
    let mut offsets: Vec<i64> = peers.filter_map(|peer| peer.clock_offset_ms).chain([0]).collect();
    offsets.sort_unstable();
    let own_ms = link.node.wall_clock().as_millis() as u64;
    // Of an even number, the earlier of the two in the middle: nothing then expires early.
    Ok(Duration::from_millis(own_ms.saturating_add_signed(offsets[(offsets.len() - 1) / 2])))
}

async fn ask(link: &Link, watch: Watch, timeout: Duration) -> Result<Seen, Error> {
    match link.call(Call::Watch(Box::new(watch)), timeout).await? {
        Reply::Watch(seen) => Ok(*seen),
        other => Err(unexpected(&other)),
    }
}

fn change(KeyChange { key, version, row, .. }: KeyChange) -> Change {
    let row = row.and_then(|row| Row::decode(row).ok()).filter(|row| row.kind == Kind::String);
    Change { key, version: Version(version), value: row.map(|row| row.value) }
}

fn position_of(version: watch::Version) -> Position {
    Position(match version {
        watch::Version::One(stamp) => [(DEFAULT_SHARD, stamp)].into(),
        watch::Version::Each(shards) => shards.into_iter().map(|(id, at)| (id.0, at)).collect(),
    })
}

fn version_of(bucket: kv::Bucket, position: &Position) -> watch::Version {
    if is_sharded(bucket) {
        watch::Version::Each(position.0.iter().map(|(id, at)| (ShardId(*id), *at)).collect())
    } else {
        watch::Version::One(position.0.get(&DEFAULT_SHARD).copied().unwrap_or(0))
    }
}
