//! Estimates the number of keys in each database and bucket for the metrics.
//!
//! An exact count would read all keys after each start of a node. A sample costs the same for any size.
//! Keys that lie in the order of their hashes fill that space evenly. In an ordered bucket, the sample's
//! share of the stored bytes stands for its share of the keys.

use crate::Cluster;
use crate::usage::{Estimates, buckets, walk};
use api::Consistency::Eventual;
use base::KeyRange;
use state::keyspace::cursor::Cursor;
use state::keyspace::sharded::is_ordered;
use state::kv::Bucket;
use state::kv::scan::{Walk, WalkReply};
use std::sync::MutexGuard;
use std::time::{Duration, Instant};

/// Up to so many keys are counted exactly. For hashed keys, the standard error beyond is 1 %.
const SAMPLE_KEYS: u64 = 10_000;
/// Estimates are reused for at least this long.
const REUSE_MIN: Duration = Duration::from_secs(1);
/// How long a scrape waits for new estimates before it takes the previous ones.
const SCRAPE_WAIT: Duration = Duration::from_millis(500);

fn latest(cluster: &Cluster) -> MutexGuard<'_, Estimates> {
    cluster.metrics().usage.estimates.lock().expect("nobody panics with it")
}

/// Recent estimates for a cluster with so many nodes, which together spend at most about 1 % of the
/// time on them.
pub async fn key_estimates(cluster: &Cluster, nodes: u32) -> Vec<(Bucket, u64)> {
    let is_due = {
        let mut latest = latest(cluster);
        latest.reuse_until.is_none_or(|until| until <= Instant::now())
            && !std::mem::replace(&mut latest.is_sampling, true)
    };
    if is_due {
        let sampling = tokio::spawn(sample_all(cluster.clone(), nodes));
        drop(tokio::time::timeout(SCRAPE_WAIT, sampling).await);
    }
    latest(cluster).by_bucket.clone()
}

async fn sample_all(cluster: Cluster, nodes: u32) {
    let (started, mut took, mut by_bucket) = (Instant::now(), Duration::ZERO, Vec::new());
    for bucket in buckets(&cluster).await {
        let asked = Instant::now();
        let keys = match is_ordered(bucket) {
            true => of_ordered(&cluster, bucket).await,
            false => of_hashed(&cluster, bucket).await,
        };
        // An outage does not count, so that estimates resume soon after it.
        if let Some(keys) = keys {
            took += asked.elapsed();
            by_bucket.push((bucket, keys));
        }
    }
    let reuse_until = Some(started + REUSE_MIN.max(took * 100 * nodes));
    *latest(&cluster) = Estimates { by_bucket, is_sampling: false, reuse_until };
}

async fn of_hashed(cluster: &Cluster, bucket: Bucket) -> Option<u64> {
    let (mut cursor, mut keys) = (Cursor(0), 0);
    while keys < SAMPLE_KEYS {
        let count = SAMPLE_KEYS - keys;
        let page = Walk::Page { cursor, matching: None, count, values: false, kind: None };
        let WalkReply::Page { next, found } = walk(cluster, bucket, page, Eventual).await? else {
            return None;
        };
        (cursor, keys) = (next, keys + found.len() as u64);
        if cursor == Cursor(0) {
            return Some(keys);
        }
    }
    Some(scaled(keys, cursor.0, Cursor::END.0))
}

async fn of_ordered(cluster: &Cluster, bucket: Bucket) -> Option<u64> {
    let (mut rest, mut keys) = (KeyRange::all(), 0);
    while keys < SAMPLE_KEYS {
        let (range, count) = (rest.clone(), SAMPLE_KEYS - keys);
        let page =
            Walk::Range { range, count, values: false, matching: None, goes_on: false, kind: None };
        let WalkReply::Range { next, found } = walk(cluster, bucket, page, Eventual).await? else {
            return None;
        };
        keys += found.len() as u64;
        let Some(next) = next else { return Some(keys) };
        rest.start = next;
    }
    let sample = KeyRange { end: Some(rest.start.clone()), ..KeyRange::all() };
    match walk(cluster, bucket, Walk::Sizes(vec![sample, rest]), Eventual).await? {
        WalkReply::Sizes(sizes) => Some(scaled(keys, *sizes.first()?, sizes.iter().sum())),
        _ => None,
    }
}

/// How many keys the whole has, if a part of it has so many.
fn scaled(keys: u64, part: u64, whole: u64) -> u64 {
    keys.max((keys as f64 * whole as f64 / part.max(1) as f64) as u64)
}
