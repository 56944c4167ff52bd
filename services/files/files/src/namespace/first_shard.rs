//! Which rows lie in one shard with those of the first buckets.
//!
//! Rows of one shard can be read, or checked by a commit, in one request. Across shards the same
//! request takes locks and further round trips. The answer here may be outdated, so it chooses only
//! between two ways that are both correct.

use super::keys::{FILES, bucket_key};
use base::KeyRange;
use handle::db::{Database, Range};
use handle::locked;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// After this time a request has the node's map consulted again, and does not wait for that.
const REFRESH: Duration = Duration::from_secs(1);
/// All rows lie before this key.
const END: &[u8] = b"w";

/// What a node last saw of that shard.
#[derive(Default)]
pub struct FirstShard(Arc<Mutex<Seen>>);

#[derive(Default)]
struct Seen {
    keys: Option<KeyRange>,
    refresh_at: Duration,
}

impl FirstShard {
    /// Its keys, if they are known.
    pub fn keys(&self, db: &Database) -> Option<KeyRange> {
        let (now, mut seen) = (db.now(), locked(&self.0));
        let keys = seen.keys.clone();
        if now >= seen.refresh_at {
            seen.refresh_at = now + REFRESH;
            drop(seen);
            let (own, seen, before) = (db.clone(), Arc::clone(&self.0), keys.clone());
            db.spawn(async move {
                let keys = find(&own, before).await;
                locked(&seen).keys = keys;
            });
        }
        keys
    }
}

async fn find(db: &Database, before: Option<KeyRange>) -> Option<KeyRange> {
    let all = Range::between(bucket_key(""), END);
    // The shard has seldom grown, and otherwise its thousands of successors need not be listed.
    let end = before.and_then(|keys| keys.end).unwrap_or_default();
    let mut shards =
        db.shards(&FILES, &all.clone().before([&end[..], &[0]].concat())).await.ok()?;
    if shards.len() < 2 && end != END {
        shards = db.shards(&FILES, &all).await.ok()?;
    }
    // Shards that the node has not looked up appear as one without a leader.
    shards.into_iter().next().filter(|shard| shard.leader.is_some()).map(|shard| shard.keys)
}
