//! What a bucket that was dropped leaves on this node: its copies go at once, its sums and graves page by page,
//! since they lie among those of other buckets.

use super::{Heard, LEG, Purpose, shard_of};
use crate::core::Origin;
use crate::node::Node;
use api::Call;
use base::Failure;
use state::Command;
use state::copies::{graves, sums};
use state::kv::scan::{Cursor, Found, Walk, WalkReply, WalkRequest};
use state::kv::{Batch, Bucket, Op};
use std::collections::BTreeSet;

/// Rows that are looked at in a housekeeping period.
const PAGE: u64 = 256;

/// How far this node has come since it began.
#[derive(Debug, Default)]
pub(super) struct Dropped {
    /// Buckets whose copies were deleted.
    emptied: BTreeSet<u16>,
    /// Where to go on among sums and graves, the last one first.
    left: Vec<(Bucket, Cursor)>,
    /// A page is on its way.
    asked: bool,
}

impl Dropped {
    /// Whether nothing may be written there any more: its sums count no longer.
    pub(super) fn has(&self, bucket: Bucket) -> bool {
        self.emptied.contains(&bucket.0)
    }
}

impl Node {
    /// Goes on with deleting what dropped buckets have left.
    pub(super) fn empty_dropped(&mut self) {
        let Node { copies, core, map, shards, .. } = self;
        let state = &mut copies.dropped;
        let own = shards.get_mut(&shard_of(core.me));
        let Some(own) = own.filter(|shard| shard.raft.takes_proposals() && !state.asked) else {
            return;
        };
        let dropped = map.buckets.values().filter(|record| record.name.is_empty());
        for number in dropped.map(|record| record.number) {
            if state.emptied.insert(number) {
                let bucket = Bucket(number);
                let counts = (0..sums::PARTS).map(|part| sums::part_name(bucket, part)).collect();
                let mut batch = Batch::one(bucket, Op::Flush);
                batch.ops.push((sums::BUCKET, Op::Delete(counts)));
                own.propose(Origin::Own, Command::Kv(batch));
                state.left = vec![(sums::BUCKET, Cursor(0)), (graves::BUCKET, Cursor(0))];
            }
        }
        if let Some((bucket, cursor)) = state.left.last().copied() {
            state.asked = true;
            let walk = Walk::Page { cursor, matching: None, count: PAGE, values: true, kind: None };
            let call = Call::Walk(WalkRequest { bucket, walk });
            self.send_leg(self.core.me, self.core.now.mono + LEG, call, Purpose::Leftovers);
        }
    }

    /// A page of sums or graves has come; if not, it is asked for again.
    pub(super) fn leftovers_told(&mut self, result: Result<Heard, Failure>) {
        let state = &mut self.copies.dropped;
        state.asked = false;
        let Ok(Heard::Walk(WalkReply::Page { next, found })) = result else { return };
        let Some(own) = self.shards.get_mut(&shard_of(self.core.me)) else { return };
        let Some((among, _)) = state.left.pop() else { return };
        state.left.extend((next != Cursor(0)).then_some((among, next)));
        let is_left = |found: &Found| owner(among, found).is_some_and(|bucket| state.has(bucket));
        let names: Vec<_> = found.into_iter().filter(is_left).map(|found| found.key).collect();
        if !names.is_empty() {
            own.propose(Origin::Own, Command::Kv(Batch::one(among, Op::Delete(names))));
        }
    }
}

/// The bucket that a sum or a grave is about.
fn owner(among: Bucket, found: &Found) -> Option<Bucket> {
    match among {
        sums::BUCKET => sums::bucket_of(&found.key),
        _ => graves::read(&found.key, found.value.clone()?).ok().map(|(bucket, ..)| bucket),
    }
}
