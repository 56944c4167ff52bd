//! DBSIZE of a bucket with shards of its own: many of them are asked at a time, each as of its own moment.

use super::{Purpose, gone};
use crate::core::Origin;
use crate::node::Node;
use api::{Call, Reply};
use base::{Failure, Mono, ShardId};
use state::kv::Bucket;
use state::kv::scan::{Walk, WalkReply, WalkRequest};

/// Shards that are counted at a time.
const AT_ONCE: usize = 64;

/// A count under way.
#[derive(Debug)]
pub(super) struct Count {
    origin: Origin,
    until: Mono,
    bucket: Bucket,
    /// Shards that were not asked.
    left: Vec<ShardId>,
    /// How many have not answered.
    awaited: usize,
    counted: u64,
}

impl Node {
    pub(super) fn begin_count(&mut self, (origin, until): (Origin, Mono), bucket: Bucket) {
        let left: Vec<ShardId> = self.map.all_spans_of(bucket.0).map(|span| span.shard).collect();
        if left.is_empty() {
            return self.end_across(origin, Err(gone()));
        }
        let (id, awaited) = (self.across.number(), left.len());
        self.across.counts.insert(id, Count { origin, until, bucket, left, awaited, counted: 0 });
        (0..AT_ONCE).for_each(|_| self.count_next(id));
    }

    fn count_next(&mut self, id: u64) {
        let Some(count) = self.across.counts.get_mut(&id) else { return };
        let Some(shard) = count.left.pop() else { return };
        let (request, until) =
            (WalkRequest { bucket: count.bucket, walk: Walk::Count }, count.until);
        self.send_leg_to(shard, until, Call::Walk(request), Purpose::Count(id));
    }

    /// A shard answers.
    pub(super) fn counted(&mut self, id: u64, result: Result<Reply, Failure>) {
        let Some(count) = self.across.counts.get_mut(&id) else { return };
        count.awaited -= 1;
        let result = match result {
            Ok(Reply::Walk(WalkReply::Count(keys))) => {
                count.counted += keys;
                if count.awaited > 0 {
                    return self.count_next(id);
                }
                Ok(Reply::Walk(WalkReply::Count(count.counted)))
            }
            Ok(_) => Err(Failure::Unknown),
            Err(failure) => Err(failure),
        };
        let origin = count.origin;
        self.across.counts.remove(&id);
        self.end_across(origin, result);
    }
}
