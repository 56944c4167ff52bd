//! Deletes what a dropped bucket has left on this node. Its keys go at once. Its checksums and
//! tombstones go page by page, since they lie among those of other buckets.

use super::{Context, Heard, NodePurpose, TIMEOUT};
use crate::core::shard_ids::local_shard;
use api::Call;
use base::Failure;
use state::Command;
use state::keyspace::cursor::Cursor;
use state::kv::scan::{Found, Walk, WalkReply, WalkRequest};
use state::kv::{Batch, Bucket, Op};
use state::leaderless::{merkle, tombstones};

/// Rows that are looked at in a housekeeping period.
const PAGE: u64 = 256;

/// How far this node has come since it began.
#[derive(Debug, Default)]
pub(super) struct Cleanup {
    /// Where to go on among sums and tombstones, the last one first.
    left: Vec<(Bucket, Cursor)>,
    /// A page is on its way.
    asked: bool,
}

impl Cleanup {
    /// Goes on with deleting what dropped buckets have left.
    pub(super) fn tend(&mut self, cx: &mut Context) {
        let own = cx.store.replicas.get_mut(&local_shard(cx.core.me));
        let Some(own) = own.filter(|shard| shard.member.raft.takes_proposals() && !self.asked)
        else {
            return;
        };
        let dropped = cx.cluster.map.buckets.values().filter(|record| record.name.is_empty());
        for number in dropped.map(|record| record.number) {
            if cx.store.emptied_buckets.insert(number) {
                let bucket = Bucket(number);
                let counts =
                    (0..merkle::PARTS).map(|part| merkle::part_name(bucket, part)).collect();
                let mut batch = Batch::one(bucket, Op::Flush);
                batch.ops.push((merkle::BUCKET, Op::Delete(counts)));
                own.propose(Command::Kv(batch));
                self.left = vec![(merkle::BUCKET, Cursor(0)), (tombstones::BUCKET, Cursor(0))];
            }
        }
        if let Some((bucket, cursor)) = self.left.last().copied() {
            self.asked = true;
            let walk = Walk::Page { cursor, matching: None, count: PAGE, values: true, kind: None };
            let call = Call::Walk(WalkRequest { bucket, walk });
            cx.send_to_node(cx.core.me, cx.core.now.mono + TIMEOUT, call, NodePurpose::Leftovers);
        }
    }

    /// A page of sums or tombstones has come; if not, it is asked for again.
    pub(super) fn answered(&mut self, cx: &mut Context, result: Result<Heard, Failure>) {
        self.asked = false;
        let Ok(Heard::Walk(WalkReply::Page { next, found })) = result else { return };
        let Some(own) = cx.store.replicas.get_mut(&local_shard(cx.core.me)) else { return };
        let Some((among, _)) = self.left.pop() else { return };
        self.left.extend((next != Cursor(0)).then_some((among, next)));
        let is_left = |found: &Found| {
            owner(among, found).is_some_and(|bucket| cx.store.emptied_buckets.contains(&bucket.0))
        };
        let names: Vec<_> = found.into_iter().filter(is_left).map(|found| found.key).collect();
        if !names.is_empty() {
            own.propose(Command::Kv(Batch::one(among, Op::Delete(names))));
        }
    }
}

/// The bucket that a sum or a tombstone is about.
fn owner(among: Bucket, found: &Found) -> Option<Bucket> {
    match among {
        merkle::BUCKET => merkle::bucket_of(&found.key),
        _ => tombstones::read(&found.key, found.value.clone()?).ok().map(|(bucket, ..)| bucket),
    }
}
