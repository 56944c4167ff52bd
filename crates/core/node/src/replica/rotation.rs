//! Lets the shards of buckets take turns at proposing, when many of them have commands.
//!
//! An entry costs its replicas several times as much as a command in it. If each of hundreds of shards
//! proposed at once, every command would have an entry of its own, and a busy node's backlog would
//! consist of entries. So a turn lets only some shards propose. The backlog then consists of commands,
//! which share an entry when their shard's turn comes. There is no timer: a node that keeps up takes
//! its next turn at once.

use super::{Replica, Replicas};
use crate::core::Core;
use crate::core::shard_ids::is_dynamic;
use base::ShardId;
use state::ShardKind;
use std::collections::VecDeque;

#[derive(Debug, Default)]
pub(crate) struct Rotation {
    waiting: VecDeque<ShardId>,
}

impl Rotation {
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Chooses the shards that propose in this turn, those that have waited longest first.
    pub fn choose(&mut self, core: &Core, replicas: &mut Replicas) {
        let places = core.options.turn_proposers;
        let waited = self.waiting.len().min(places);
        let mut left = places - waited;
        let takes_part =
            |it: &Replica| is_dynamic(it.id) && it.data.descriptor.kind == ShardKind::Kv;
        replicas.each_awake(|replica| {
            if !takes_part(replica) || !replica.wants_to_propose(core) {
                return;
            }
            if left > 0 {
                left -= 1;
            } else {
                replica.set_in_rotation(true);
                self.waiting.push_back(replica.id);
            }
        });
        for id in self.waiting.drain(..waited) {
            if let Some(replica) = replicas.get_mut(&id) {
                replica.set_in_rotation(false);
            }
        }
    }
}
