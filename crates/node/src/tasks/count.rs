//! `DBSIZE` of a sharded bucket. Many shards are asked at a time, and each counts when it is asked.

use super::{Context, Purpose, gone};
use crate::core::{Origin, TRY_AGAIN};
use api::{Call, Reply};
use base::{Failure, KeyRange, Mono, NotDone, ShardId};
use state::kv::Bucket;
use state::kv::scan::{Walk, WalkReply, WalkRequest};
use std::collections::BTreeMap;

/// Shards that are counted at a time.
const AT_ONCE: usize = 64;

/// The counts in progress.
#[derive(Debug, Default)]
pub(crate) struct Counts {
    open: BTreeMap<u64, Count>,
}

/// A count in progress.
#[derive(Debug)]
struct Count {
    origin: Origin,
    until: Mono,
    bucket: Bucket,
    /// Shards that were not asked.
    left: Vec<ShardId>,
    /// How many have not answered.
    awaited: usize,
    counted: u64,
}

impl Counts {
    pub fn begin(&mut self, cx: &mut Context, (origin, until): (Origin, Mono), bucket: Bucket) {
        if !cx.knows_range(bucket, &KeyRange::all()) {
            return cx.finish(origin, Err(TRY_AGAIN));
        }
        let left: Vec<ShardId> =
            cx.cluster.map.all_spans_of(bucket.0).map(|span| span.shard).collect();
        if left.is_empty() {
            return cx.finish(origin, Err(gone()));
        }
        let (id, awaited) = (cx.next_id(), left.len());
        self.open.insert(id, Count { origin, until, bucket, left, awaited, counted: 0 });
        (0..AT_ONCE).for_each(|_| self.count_next(cx, id));
    }

    fn count_next(&mut self, cx: &mut Context, id: u64) {
        let Some(count) = self.open.get_mut(&id) else { return };
        let Some(shard) = count.left.pop() else { return };
        let (request, until) =
            (WalkRequest { bucket: count.bucket, walk: Walk::Count }, count.until);
        cx.send(shard, until, Call::Walk(request), Purpose::Count(id));
    }

    /// A shard answers.
    pub fn answered(&mut self, cx: &mut Context, id: u64, result: Result<Reply, Failure>) {
        let Some(count) = self.open.get_mut(&id) else { return };
        count.awaited -= 1;
        let result = match result {
            Ok(Reply::Walk(WalkReply::Count(keys))) => {
                count.counted += keys;
                if count.awaited > 0 {
                    return self.count_next(cx, id);
                }
                Ok(Reply::Walk(WalkReply::Count(count.counted)))
            }
            // The shard has been merged into one that may have been counted already.
            Err(Failure::NotDone(NotDone::Moved)) => {
                let (client, bucket) = ((count.origin, count.until), count.bucket);
                self.open.remove(&id);
                return self.begin(cx, client, bucket);
            }
            Ok(_) => Err(Failure::Unknown),
            Err(failure) => Err(failure),
        };
        let origin = count.origin;
        self.open.remove(&id);
        cx.finish(origin, result);
    }
}
