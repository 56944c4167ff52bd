//! Measures disk space when metrics are scraped, and counts keys for `INFO` and the console.
//!
//! Counting keys walks over them. A count is therefore reused for a while, and the longer it took,
//! the longer: all nodes together spend at most about 1 % of the time on it.

mod directory;

pub use directory::DirectoryBytes;

use crate::Cluster;
use api::leaderless::Ask;
use api::{Call, Consistency, Reply};
use state::keyspace::cursor::Cursor;
use state::keyspace::sharded::is_system;
use state::kv::scan::{Walk, WalkReply, WalkRequest};
use state::kv::{Answer, BUCKETS, Bucket, Outcome};
use state::leaderless::is_leaderless;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant, UNIX_EPOCH};

/// A count of keys is reused for at least this long.
const REUSE_MIN: Duration = Duration::from_secs(1);
/// How long the console waits for a new count before it takes the previous one.
const CONSOLE_WAIT: Duration = Duration::from_millis(500);
/// The same for `INFO`, which clients send whenever they connect.
const INFO_WAIT: Duration = Duration::from_millis(100);
/// How long it waits for the databases that were empty, which takes long only without a leader.
const EMPTY_WAIT: Duration = Duration::from_millis(500);
/// How long counting one bucket may take.
const COUNT_MAX: Duration = Duration::from_secs(60);
/// How many keys of a database are looked at for their TTLs.
const TTL_SAMPLES: u64 = 1_000;

/// What a node needs to measure its usage.
#[derive(Debug, Default)]
pub struct Usage {
    directory: PathBuf,
    keys: Mutex<KeyCounts>,
    pub(crate) estimates: Mutex<Estimates>,
}

/// The latest estimates of the keys, for the metrics.
#[derive(Debug, Default)]
pub(crate) struct Estimates {
    pub by_bucket: Vec<(Bucket, u64)>,
    pub is_sampling: bool,
    pub reuse_until: Option<Instant>,
}

#[derive(Debug, Default)]
struct KeyCounts {
    by_bucket: Vec<Keys>,
    counting_since: Option<Instant>,
    reuse_until: Option<Instant>,
    /// How many counts in a row have run out of time.
    timeouts: u32,
    once_empty: OnceEmpty,
}

/// A newer count of the databases that were empty.
#[derive(Debug, Default)]
struct OnceEmpty {
    keys: Vec<Keys>,
    /// When that count began.
    counted_at: Option<Instant>,
    counting_since: Option<Instant>,
}

/// The keys of a database or bucket.
#[derive(Clone, Copy, Debug)]
pub struct Keys {
    /// The database or bucket.
    pub bucket: Bucket,
    /// How many it has.
    pub count: u64,
    /// In a database: how many of them have a TTL, estimated from a sample.
    pub expiring: u64,
    /// What is left of those TTLs on average.
    pub ttl_ms_mean: u64,
}

/// Disk space in bytes.
#[derive(Clone, Copy, Debug)]
pub struct DiskSpace {
    /// What the data directory occupies.
    pub used: u64,
    /// What the node may still use on its file system.
    pub free: u64,
    /// The size of that file system.
    pub size: u64,
}

impl Usage {
    pub(crate) fn of(directory: &Path) -> Usage {
        Usage { directory: directory.to_owned(), ..Usage::default() }
    }

    fn keys(&self) -> MutexGuard<'_, KeyCounts> {
        self.keys.lock().expect("nobody panics with it")
    }
}

/// Measures the node's disk space on a thread that may block.
pub async fn disk_space(cluster: &Cluster) -> Option<DiskSpace> {
    let directory = cluster.metrics().usage.directory.clone();
    let measure = move || {
        let system = rustix::fs::statvfs(&directory).ok()?;
        let [free, size] = [system.f_bavail, system.f_blocks].map(|it| it * system.f_frsize);
        Some(DiskSpace { used: DirectoryBytes::of(&directory).total, free, size })
    };
    tokio::task::spawn_blocking(measure).await.ok()?
}

/// What the node's data directory holds. It is measured on a thread that may block.
pub async fn directory_bytes(cluster: &Cluster) -> Option<DirectoryBytes> {
    let directory = cluster.metrics().usage.directory.clone();
    tokio::task::spawn_blocking(move || DirectoryBytes::of(&directory)).await.ok()
}

/// A recent count of the keys in each database and bucket of a cluster with so many nodes.
pub async fn key_counts(cluster: &Cluster, nodes: u32) -> Vec<(Bucket, u64)> {
    if let Some(counting) = recount_if_stale(cluster, nodes) {
        drop(tokio::time::timeout(CONSOLE_WAIT, counting).await);
    }
    cluster.metrics().usage.keys().by_bucket.iter().map(|it| (it.bucket, it.count)).collect()
}

/// The same without waiting, for a request that has `waited` so long. It is `None` for a moment while
/// keys are counted. A database that was empty is counted again for each request, which costs little.
pub fn known_keys(cluster: &Cluster, nodes: u32, waited: Duration) -> Option<Vec<Keys>> {
    recount_if_stale(cluster, nodes);
    let mut keys = cluster.metrics().usage.keys();
    if waited < INFO_WAIT && keys.counting_since.is_some_and(|it| it.elapsed() < INFO_WAIT) {
        return None;
    }
    let mut known = Vec::from_iter(keys.by_bucket.iter().copied().filter(|it| it.count > 0));
    let is_empty = |bucket: &Bucket| known.iter().all(|it| it.bucket != *bucket);
    let empty = Vec::from_iter((0..BUCKETS).map(Bucket).filter(is_empty));
    let recent = &mut keys.once_empty;
    if recent.counting_since.is_none() && recent.counted_at.is_none_or(|at| at.elapsed() > waited) {
        recent.counting_since = Some(Instant::now());
        tokio::spawn(recount_empty(cluster.clone(), empty.clone()));
    }
    if waited < EMPTY_WAIT && recent.counting_since.is_some_and(|it| it.elapsed() < EMPTY_WAIT) {
        return None;
    }
    known.extend(recent.keys.iter().filter(|it| empty.contains(&it.bucket)));
    known.sort_by_key(|it| it.bucket);
    Some(known)
}

async fn recount_empty(cluster: Cluster, databases: Vec<Bucket>) {
    let count = |bucket| {
        let cluster = cluster.clone();
        // A follower may not have applied the write that its client has just made.
        tokio::spawn(async move { keys_of(&cluster, bucket, Consistency::Strong).await })
    };
    let mut keys = Vec::new();
    for counting in Vec::from_iter(databases.into_iter().map(count)) {
        keys.extend(counting.await.ok().flatten());
    }
    let recent = &mut cluster.metrics().usage.keys().once_empty;
    (recent.keys, recent.counted_at) = (keys, recent.counting_since.take());
}

fn recount_if_stale(cluster: &Cluster, nodes: u32) -> Option<tokio::task::JoinHandle<()>> {
    let (mut keys, now) = (cluster.metrics().usage.keys(), Instant::now());
    if keys.counting_since.is_some() || keys.reuse_until.is_some_and(|until| now < until) {
        return None;
    }
    keys.counting_since = Some(now);
    drop(keys);
    Some(tokio::spawn(recount(cluster.clone(), nodes)))
}

async fn recount(cluster: Cluster, nodes: u32) {
    let started = Instant::now();
    let mut by_bucket = Vec::new();
    let (mut took, mut timed_out) = (Duration::ZERO, false);
    for bucket in buckets(&cluster).await {
        let asked = Instant::now();
        let Some(keys) = keys_of(&cluster, bucket, Consistency::Eventual).await else {
            timed_out |= asked.elapsed() >= COUNT_MAX;
            continue;
        };
        took += asked.elapsed();
        by_bucket.push(keys);
    }
    let mut keys = cluster.metrics().usage.keys();
    // A timeout means either an outage, after which counts should resume soon, or a huge bucket.
    let timeouts = if timed_out { keys.timeouts + 1 } else { 0 };
    let backoff = COUNT_MAX * (2_u32.saturating_pow(timeouts) - 1).min(100 * nodes);
    let reuse_until = Some(started + REUSE_MIN.max(took * 100 * nodes) + backoff);
    let once_empty = std::mem::take(&mut keys.once_empty);
    *keys = KeyCounts { by_bucket, counting_since: None, reuse_until, timeouts, once_empty };
}

async fn keys_of(cluster: &Cluster, bucket: Bucket, consistency: Consistency) -> Option<Keys> {
    let WalkReply::Count(count) = walk(cluster, bucket, Walk::Count, consistency).await? else {
        return None;
    };
    let (expiring, ttl_ms_mean) = sample_ttls(cluster, bucket, count).await.unwrap_or_default();
    Some(Keys { bucket, count, expiring, ttl_ms_mean })
}

/// The databases and the buckets that users have created.
pub(crate) async fn buckets(cluster: &Cluster) -> Vec<Bucket> {
    let listed =
        cluster.call(Call::Leaderless(Box::new(Ask::List)), Consistency::Eventual, COUNT_MAX);
    let Ok(Reply::Kv(Outcome::Answers(answers))) = listed.await else { return Vec::new() };
    let Some(Answer::List(all)) = answers.first() else { return Vec::new() };
    let number = |bucket: &Answer| {
        let Answer::Map(fields) = bucket else { return None };
        fields.as_chunks::<2>().0.iter().find_map(|field| match field {
            [Answer::Bytes(name), Answer::Integer(it)] if name == "number" => (*it).try_into().ok(),
            _ => None,
        })
    };
    let numbers = (0..BUCKETS).chain(all.iter().filter_map(number));
    numbers.map(Bucket).filter(|bucket| !is_system(*bucket)).collect()
}

pub(crate) async fn walk(
    cluster: &Cluster,
    bucket: Bucket,
    walk: Walk,
    consistency: Consistency,
) -> Option<WalkReply> {
    let request = WalkRequest { bucket, walk };
    let call = match is_leaderless(bucket) {
        true => Call::Leaderless(Box::new(Ask::Walk(request))),
        false => Call::Walk(request),
    };
    match cluster.call(call, consistency, COUNT_MAX).await {
        Ok(Reply::Walk(reply)) => Some(reply),
        _ => None,
    }
}

/// Estimates how many of a database's keys have a TTL, and their mean TTL. Keys lie in the order of
/// their hashes, so the first ones are a fair sample.
async fn sample_ttls(cluster: &Cluster, bucket: Bucket, keys: u64) -> Option<(u64, u64)> {
    if !bucket.is_database() || keys == 0 {
        return None;
    }
    let (cursor, count) = (Cursor(0), TTL_SAMPLES);
    let page = Walk::Page { cursor, matching: None, count, values: true, kind: None };
    let page = walk(cluster, bucket, page, Consistency::Eventual).await?;
    let WalkReply::Page { found, .. } = page else { return None };
    let now_ms = UNIX_EPOCH.elapsed().ok()?.as_millis();
    let ends = found.iter().filter_map(|it| it.expires_at_ms);
    let ttls = Vec::from_iter(ends.map(|end| u128::from(end).saturating_sub(now_ms)));
    let mean = ttls.iter().sum::<u128>().checked_div(ttls.len() as u128)?;
    Some((keys * ttls.len() as u64 / found.len() as u64, mean as u64))
}
