//! Finds the leaderships that someone else wants where they are.
//!
//! An operator or a service can move a leadership too, as SQL's transaction manager does with the
//! shards of its commits. If one returns to the machine that the planner took it from, and the other
//! machine has not failed, it was brought back on purpose. It is then *pinned*: the planner moves other
//! shards instead, so the two do not undo each other's work.

use base::time::Mono;
use base::{NodeId, ShardId};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a move is remembered, and how long a pin lasts.
const LASTS: Duration = Duration::from_secs(1_800);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Pins(BTreeMap<ShardId, Moved>);

/// The planner's last move of a shard's leadership.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Moved {
    from: NodeId,
    to: NodeId,
    phase: Phase,
    until: Mono,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Ordered,
    Done,
    Pinned,
}

impl Pins {
    pub fn contains(&self, shard: ShardId) -> bool {
        self.0.get(&shard).is_some_and(|moved| moved.phase == Phase::Pinned)
    }

    /// The planner has ordered a change of a shard's leader.
    pub fn note(&mut self, shard: ShardId, from: NodeId, to: NodeId, now: Mono) {
        self.0.insert(shard, Moved { from, to, phase: Phase::Ordered, until: now + LASTS });
    }

    /// It has ordered a move of a replica, which may change the leader too.
    pub fn forget(&mut self, shard: ShardId) {
        self.0.remove(&shard);
    }

    /// Follows the leaderships that it has moved.
    pub fn observe(
        &mut self,
        now: Mono,
        leader_of: impl Fn(ShardId) -> Option<NodeId>,
        is_in_service: impl Fn(NodeId) -> bool,
    ) {
        self.0.retain(|shard, moved| {
            let has_failed = !is_in_service(moved.to);
            match (moved.phase, leader_of(*shard)) {
                (Phase::Ordered | Phase::Done, _) if has_failed => return false,
                (_, None) => {}
                (Phase::Ordered | Phase::Done, Some(leader)) if leader == moved.to => {
                    moved.phase = Phase::Done;
                }
                (_, Some(leader)) if leader != moved.from => return false,
                (Phase::Done, _) => (moved.phase, moved.until) = (Phase::Pinned, now + LASTS),
                (Phase::Ordered | Phase::Pinned, _) => {}
            }
            now < moved.until
        });
    }
}
