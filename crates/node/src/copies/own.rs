//! A node's own shard, which holds its copies: it is the only member, so what its disk has is done.

use super::{CONN, foreign};
use crate::core::Origin;
use crate::descriptor::Descriptor;
use crate::node::Node;
use crate::shard::{Read, Waiter, Walk};
use api::{Call, Consistency};
use base::log::LogStart;
use base::{Failure, Index, Membership, Mono, NodeId, NotDone, ReplicaId, ShardId};
use protocols::raft;
use state::kv::Bucket;
use state::kv::scan::{self, WalkRequest};
use state::{Command, ShardKind};
use std::collections::BTreeMap;

/// Own shards have numbers from here on, far above all others.
const FIRST: u64 = 1 << 32;

/// A node's own shard.
pub(crate) fn shard_of(node: NodeId) -> ShardId {
    ShardId(FIRST + node.0)
}

/// Whether a shard is some node's own, which holds its copies of keys without a leader.
pub fn is_own(shard: ShardId) -> bool {
    shard.0 >= FIRST
}

impl Node {
    /// Makes this node's own shard once some bucket needs it.
    pub(super) fn found_own_shard(&mut self) {
        let id = shard_of(self.core.me);
        if self.map.buckets.is_empty() || self.shards.contains_key(&id) || self.core.stopping {
            return;
        }
        let replica = ReplicaId(self.identity.incarnation.0);
        let membership = Membership::of_voters([(replica, self.core.me)]);
        let start = LogStart { membership, ..LogStart::default() };
        let descriptor = Descriptor {
            shard: id,
            kind: ShardKind::Kv,
            replica,
            applied: start.clone(),
            spaces: BTreeMap::new(),
        };
        self.note_replica(&descriptor, start.clone());
        let restored = raft::Restored {
            hard_state: base::HardState::default(),
            log_start: start,
            entries: Vec::new(),
            applied: Index(0),
        };
        let seed = self.random.u64();
        self.add_shard(descriptor, restored, Index(0), seed);
    }

    /// Carries out a leg here.
    pub(crate) fn execute_own(&mut self, origin: Origin, until: Mono, epoch: u64, mut call: Call) {
        if let Call::Walk(request @ WalkRequest { walk: scan::Walk::Moment { .. }, .. }) = call {
            return self.scans.of_moment(&mut self.core, origin, request);
        }
        let id = shard_of(self.core.me);
        let ready = self.shards.get(&id).is_some_and(|shard| shard.raft.takes_proposals());
        let bucket = match &call {
            Call::Copy(step) => step.bucket(),
            Call::Kv(batch) => batch.ops.first().map_or(Bucket(0), |(bucket, _)| *bucket),
            Call::Walk(request) => request.bucket,
            _ => Bucket(0),
        };
        let foreign_places = state::copies::agrees(bucket) && !self.may_accept(bucket, epoch);
        let refusal = match &mut call {
            _ if !ready || foreign_places => Some(NotDone::LeaderChanged),
            Call::Copy(_) if self.copies.dropped.has(bucket) => Some(NotDone::NoQuorum),
            Call::Copy(step) if step.grows() && !self.has_room(id) => Some(NotDone::DiskFull),
            Call::Copy(_) if self.core.memtables_full() => {
                Some(NotDone::Busy { retry_after_ms: 100 })
            }
            _ => None,
        };
        if let Some(why) = refusal {
            return self.answer_leg(origin, Err(Failure::NotDone(why)));
        }
        if let Call::Copy(step) = &mut call {
            step.is_of(self.identity.incarnation.0);
        }
        let shard = self.shards.get_mut(&id).expect("just seen");
        let consistency = Consistency::Strong;
        match call {
            Call::Copy(step) => shard.propose(origin, Command::Copy(step)),
            Call::Kv(batch) if !batch.writes() => {
                shard.wait(
                    Waiter::Read(Read {
                        origin,
                        batch,
                        consistency,
                        first_run: None,
                        ticket: None,
                    }),
                    consistency,
                );
            }
            Call::Walk(request) => {
                let request = crate::scan::Wanted::Walk(request);
                shard.wait(Waiter::Walk(Walk { origin, request, until }), consistency);
            }
            _ => self.answer_leg(origin, Err(foreign())),
        }
    }

    fn answer_leg(&mut self, origin: Origin, result: Result<api::Reply, Failure>) {
        match origin {
            // At once it would come before the leg is noted, or while others are looked at.
            Origin::Client(CONN, _) | Origin::Peer(..) => self.core.reply(origin, result),
            _ => {}
        }
    }
}
