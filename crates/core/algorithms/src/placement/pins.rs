//! Finds the leaderships that someone else wants where they are.
//!
//! An operator or a service can move a leadership too, as SQL's transaction manager does with the
//! shards of its commits. If one returns to the machine that the planner took it from, and the other
//! machine has not failed, it was brought back on purpose. It is then *pinned*: the planner moves other
//! shards instead, so the two do not undo each other's work.

use super::{Move, View};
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

    /// Notes a step that the planner has ordered.
    pub fn note(&mut self, step: Move, now: Mono) {
        match step {
            Move::Lead { shard, from, to } => {
                self.0.insert(shard, Moved { from, to, phase: Phase::Ordered, until: now + LASTS });
            }
            Move::Copy { shard, .. } => _ = self.0.remove(&shard),
        }
    }

    /// Follows the leaderships that it has moved.
    pub fn observe(&mut self, view: &View) {
        self.0.retain(|shard, moved| {
            let Some(info) = view.shard_infos.get(shard) else { return false };
            let has_failed = !view.machines.get(&moved.to).is_some_and(|it| it.takes);
            match (moved.phase, info.leader) {
                (Phase::Ordered | Phase::Done, _) if has_failed => return false,
                (_, None) => {}
                (Phase::Ordered | Phase::Done, Some(leader)) if leader == moved.to => {
                    moved.phase = Phase::Done;
                }
                (_, Some(leader)) if leader != moved.from => return false,
                (Phase::Done, _) => (moved.phase, moved.until) = (Phase::Pinned, view.now + LASTS),
                (Phase::Ordered | Phase::Pinned, _) => {}
            }
            view.now < moved.until
        });
    }
}
