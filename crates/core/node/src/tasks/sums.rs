//! `DBSIZE` and the sizes of ranges in a sharded bucket, which are sums over its shards. Many shards
//! are asked at a time, and each answers as of when it is asked.

use super::{Context, Purpose, gone};
use crate::core::{Origin, TRY_AGAIN};
use api::{Call, Reply};
use base::{Failure, KeyRange, Mono, NotDone, ShardId};
use state::kv::scan::{Walk, WalkReply, WalkRequest};
use std::collections::BTreeMap;

/// Shards that are asked at a time.
const AT_ONCE: usize = 64;

/// The sums in progress.
#[derive(Debug, Default)]
pub(crate) struct Sums {
    open: BTreeMap<u64, Sum>,
}

/// A sum in progress.
#[derive(Debug)]
struct Sum {
    origin: Origin,
    until: Mono,
    request: WalkRequest,
    /// The shards that were not asked, each with the positions of the totals that it adds to.
    left: BTreeMap<ShardId, Vec<usize>>,
    /// The same of those that were asked and have not answered.
    asked: BTreeMap<ShardId, Vec<usize>>,
    totals: Vec<u64>,
}

/// Whether a walk of a sharded bucket is answered here.
pub(crate) fn is_sum(walk: &Walk) -> bool {
    matches!(walk, Walk::Count | Walk::Sizes(_))
}

impl Sums {
    pub fn begin(
        &mut self,
        cx: &mut Context,
        (origin, until): (Origin, Mono),
        request: WalkRequest,
    ) {
        let (bucket, all) = (request.bucket, [KeyRange::all()]);
        if !cx.knows_range(bucket, &all[0]) {
            return cx.finish(origin, Err(TRY_AGAIN));
        }
        if cx.cluster.map.all_spans_of(bucket.0).next().is_none() {
            return cx.finish(origin, Err(gone()));
        }
        let ranges = if let Walk::Sizes(ranges) = &request.walk { &ranges[..] } else { &all };
        let mut left = BTreeMap::<_, Vec<_>>::new();
        for (at, range) in ranges.iter().enumerate() {
            for span in cx.cluster.map.spans_in(bucket, range) {
                left.entry(span.shard).or_default().push(at);
            }
        }
        let (id, totals) = (cx.next_id(), vec![0; ranges.len()]);
        self.go_on(cx, id, Sum { origin, until, request, left, asked: BTreeMap::new(), totals });
    }

    /// Asks more shards, or answers the client if all have answered.
    fn go_on(&mut self, cx: &mut Context, id: u64, mut sum: Sum) {
        while sum.asked.len() < AT_ONCE
            && let Some((shard, positions)) = sum.left.pop_last()
        {
            let walk = match &sum.request.walk {
                Walk::Sizes(ranges) => {
                    Walk::Sizes(positions.iter().map(|at| ranges[*at].clone()).collect())
                }
                walk => walk.clone(),
            };
            let request = WalkRequest { bucket: sum.request.bucket, walk };
            cx.send(shard, sum.until, Call::Walk(request), Purpose::Sum(id));
            sum.asked.insert(shard, positions);
        }
        let reply = match sum.request.walk {
            _ if !sum.asked.is_empty() => return drop(self.open.insert(id, sum)),
            Walk::Sizes(_) => WalkReply::Sizes(sum.totals),
            _ => WalkReply::Count(sum.totals[0]),
        };
        cx.finish(sum.origin, Ok(Reply::Walk(reply)));
    }

    /// A shard answers.
    pub fn answered(
        &mut self,
        cx: &mut Context,
        id: u64,
        shard: ShardId,
        result: Result<Reply, Failure>,
    ) {
        let Some(mut sum) = self.open.remove(&id) else { return };
        let numbers = match result {
            Ok(Reply::Walk(WalkReply::Count(keys))) => vec![keys],
            Ok(Reply::Walk(WalkReply::Sizes(sizes))) => sizes,
            // The shard has been merged into one that may have answered already.
            Err(Failure::NotDone(NotDone::Moved)) => {
                return self.begin(cx, (sum.origin, sum.until), sum.request);
            }
            Ok(_) => return cx.finish(sum.origin, Err(Failure::Unknown)),
            Err(failure) => return cx.finish(sum.origin, Err(failure)),
        };
        for (at, number) in sum.asked.remove(&shard).into_iter().flatten().zip(numbers) {
            sum.totals[at] += number;
        }
        self.go_on(cx, id, sum);
    }
}
