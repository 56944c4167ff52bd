//! Reads and writes the Meta shards.
//!
//! They are the shards of an ordinary ordered bucket, whose entries are all in Root. So this task
//! makes its requests as a client does, and the node routes and retries them like any others.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `lookups` | a node reads the entries that its requests need |
//! | `flush` | the controller writes the entries that have changed |
//! | `peers` | what nodes ask each other about shards that they know only by number |

mod flush;
mod lookups;
pub mod peers;

use super::Context;
use super::context::SHORT;
use crate::core::Caller;
use api::{Call, Consistency, Reply, Request};
use base::{ConnId, Failure, KeyRange, ShardId};
use flush::Flusher;
use lookups::Lookups;
use state::kv::scan::{Walk, WalkRequest};
use state::meta::{Entry, META_BUCKET};
use std::time::Duration;

/// How long a write may take. It is a transaction that can span all Meta shards.
const WRITE_TIME: Duration = Duration::from_secs(10);

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Index {
    lookups: Lookups,
    flusher: Flusher,
    /// The requests that the node is to dispatch.
    pub requests: Vec<Request>,
}

impl Index {
    /// Starts the lookups that requests wait for.
    pub fn look_up(&mut self, cx: &mut Context) {
        self.lookups.start(cx, &mut self.requests);
    }

    /// At the controller, moves the entries that are at rest from Root to Meta.
    pub fn flush(&mut self, cx: &mut Context) {
        self.flusher.tend(cx, &mut self.requests);
    }

    /// Handles the answer to one of its requests. Returns whether the map has new entries.
    pub fn answered(
        &mut self,
        cx: &mut Context,
        conn: ConnId,
        result: Result<Reply, Failure>,
    ) -> bool {
        cx.router.clients.close(conn);
        if self.flusher.awaits(conn) {
            self.flusher.answered(cx, result, &mut self.requests);
            return false;
        }
        let entries = self.lookups.answered(cx, conn, result);
        add_entries(cx, &entries)
    }
}

/// Forgets cached entries beyond the cache's capacity, unless this node is the controller.
pub(crate) fn trim_cache(cx: &mut Context) {
    let is_controller = cx.view().controller() == Some(cx.core.me);
    let capacity = if is_controller { usize::MAX } else { cx.core.options.cached_ranges_max };
    let now = cx.core.now.mono;
    let in_use = || cx.router.shards_in_use().chain(cx.store.replicas.keys().copied()).collect();
    for shard in cx.cluster.trim_cache(capacity, now, in_use) {
        cx.router.parked.forget(shard);
    }
}

/// Adds entries that are true in the map's version. Returns whether any was missing.
fn add_entries(cx: &mut Context, entries: &[Entry]) -> bool {
    let mut added: Vec<ShardId> = Vec::new();
    for entry in entries.iter().filter(|entry| cx.cluster.cache_entry(entry, cx.core.me)) {
        if let Some(replica) = cx.store.replicas.get_mut(&entry.span.shard) {
            replica.data.begins_empty.get_or_insert(false);
        }
        added.push(entry.span.shard);
    }
    peers::ask_for_leaders(cx, &added);
    !added.is_empty()
}

/// Makes a request on a connection of its own, and returns that.
fn request(cx: &mut Context, call: Call, requests: &mut Vec<Request>) -> ConnId {
    let time = if call.describe().writes() { WRITE_TIME } else { SHORT };
    let (conn, deadline) = (Caller::Index(cx.next_id()).conn(), cx.core.now.mono + time);
    let request = Request { conn, seq: 1, deadline, consistency: Consistency::Strong, call };
    cx.router.clients.begin(&request);
    requests.push(request);
    conn
}

/// The call that reads the first rows of Meta in a range.
fn read_rows(range: KeyRange, count: u64) -> Call {
    let walk =
        Walk::Range { range, count, values: true, matching: None, goes_on: false, kind: None };
    Call::Walk(WalkRequest { bucket: META_BUCKET, walk })
}
