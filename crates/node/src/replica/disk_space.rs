//! What a full disk changes, here or at a peer.
//!
//! A write that takes space is refused before it enters a log that could not hold it on a quorum of
//! disks. So every node tells its peers whether its disk is full, and a leader counts the disks that
//! have room. What entered a log before that was known, and what frees space (deletes), goes into
//! the reserve of each node's log, on followers too: if they dropped it, the deletes behind it could
//! not be committed, and nothing would ever be freed. So does what a service calls *essential*: the
//! leases and records without which it could neither read nor delete.
//!
//! A full follower of a leader that has a quorum without it takes entries until its reserve is gone.
//! Then it drops them, falls behind and is sent a snapshot once it has room. A leader whose own disk
//! stays full hands its shards to a node that has room, if a quorum does.
//!
//! Deletes free space when tables are merged with them, so on a full disk what was applied becomes a
//! table soon, however little it is. That lets the log's segments go too. And they pass where full
//! memtables hold other writes up: what refuses those is a disk that is too slow, and it has nothing
//! to do now. How many deletes wait in memory is bounded by what is left of the log.

use super::{Replica, Replicas};
use crate::core::Core;
use crate::core::effect::Room;
use crate::core::peer::Message;
use base::{Index, Mono, NodeId, ReplicaId, ShardId};
use protocols::raft;
use state::keyspace::sharded::is_system;
use state::kv::Bucket;
use state::meta::{ClusterMap, SpanRecord};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a leader's disk is full before it gives its leaderships away: a merge of tables may be
/// about to make room.
const FULL_PATIENCE: Duration = Duration::from_secs(2);
/// How often a full disk's memtable becomes a table.
const FULL_FLUSH: Duration = Duration::from_secs(1);

/// Which disks are full, as far as this node knows.
#[derive(Debug, Default)]
pub(crate) struct DiskSpace {
    /// Since when this node's own disk has been full.
    full_since: Option<Mono>,
    /// When to flush its memtable next.
    flush_at: Mono,
    /// The peers that have reported a full disk.
    full: BTreeSet<NodeId>,
    /// Whether some shard of the services has no quorum with room.
    pub services_lack_room: bool,
    /// How many leadership transfers were begun because the disk was full.
    pub transfers: u64,
    /// Where the tree's log here ended when more of it was last refused.
    pub tree_stuck_at: Option<Index>,
}

/// What was done here for want of room, for those who watch.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RoomCounts {
    /// Handovers that were begun.
    pub left: u64,
    /// Snapshots that were refused.
    pub refused: u64,
}

impl DiskSpace {
    /// The driver has found the disk full, or no longer full.
    pub fn changed(&mut self, core: &mut Core, room: Room) {
        let was_full = core.disk_full();
        core.room = room;
        if core.disk_full() != was_full {
            self.full_since = core.disk_full().then_some(core.now.mono);
            self.flush_at = core.now.mono;
            core.broadcast(&Message::DiskFull(core.disk_full()));
        }
    }

    /// Notes what a peer reports. It is forgotten when the link breaks.
    pub fn set_peer(&mut self, node: NodeId, is_full: bool) {
        match is_full {
            true => self.full.insert(node),
            false => self.full.remove(&node),
        };
    }

    /// Whether a leader may accept writes that need space: its own disk has some, and so has a quorum.
    pub fn has_room(&self, core: &Core, replica: &Replica) -> bool {
        !core.disk_full() && (self.full.is_empty() || self.quorum_has_room(core, replica))
    }

    fn quorum_has_room(&self, core: &Core, replica: &Replica) -> bool {
        let membership = replica.member.raft.membership();
        let majority = |voters: &BTreeMap<ReplicaId, NodeId>| {
            let full = voters.values().filter(|node| self.is_full(core, **node)).count();
            voters.is_empty() || voters.len() - full > voters.len() / 2
        };
        majority(&membership.voters) && majority(&membership.outgoing)
    }

    /// Finds out whether the services can write what is not essential.
    pub fn review(&mut self, core: &Core, map: &ClusterMap) {
        let lacks_room = |span: &SpanRecord| {
            let full = span.copies.values().filter(|(node, _)| self.is_full(core, *node)).count();
            full > 0 && 2 * full >= span.copies.len()
        };
        let is_of_service = |span: &&SpanRecord| is_system(Bucket(span.bucket));
        self.services_lack_room = (core.disk_full() || !self.full.is_empty())
            && map.spans.values().filter(is_of_service).any(lacks_room);
    }

    pub fn is_full(&self, core: &Core, node: NodeId) -> bool {
        if node == core.me { core.disk_full() } else { self.full.contains(&node) }
    }

    /// Whether the memtable should be flushed now, so that its deletes can free space.
    pub fn wants_flush(&mut self, core: &Core, replicas: &Replicas) -> bool {
        let is_due = core.disk_full()
            && self.flush_at <= core.now.mono
            && replicas.values().any(|replica| replica.applied() > replica.flushed);
        if is_due {
            self.flush_at = core.now.mono + FULL_FLUSH;
        }
        is_due
    }

    /// Transfers this node's leaderships to nodes that have room, if its disk stays full.
    pub fn transfer_leaderships(&mut self, core: &mut Core, replicas: &mut Replicas) {
        if self.full_since.is_none_or(|since| core.now.mono < since + FULL_PATIENCE) {
            return;
        }
        let movable = replicas.values().filter(|it| it.leads() && self.quorum_has_room(core, it));
        let movable: Vec<ShardId> = movable.map(|replica| replica.id).collect();
        for id in movable {
            let Some(to) = self.best_voter(core, &replicas[&id]) else { continue };
            let replica = replicas.get_mut(&id).expect("just listed");
            if replica.transfer(core, Some(to)).is_ok() {
                self.transfers += 1;
                tracing::info!(node = %core.me, shard = %id, "the disk is full: transferring the leadership to {to}");
            }
        }
    }

    /// The voter with the longest log among those on connected nodes with room.
    fn best_voter(&self, core: &Core, replica: &Replica) -> Option<ReplicaId> {
        let status = replica.member.raft.status();
        let fit = status.membership.voters.iter().filter(|(_, node)| {
            **node != core.me && core.roster.is_linked(**node) && !self.is_full(core, **node)
        });
        fit.map(|(replica, _)| *replica)
            .max_by_key(|replica| status.progress.get(replica).map(|progress| progress.matched))
    }
}

/// Whether a shard has the leases and the progress of archivers. They are Redis clients, which cannot
/// mark a write as essential, so all writes to their bucket count as such.
pub(crate) fn is_of_archivers(map: &ClusterMap, shard: ShardId) -> bool {
    let bucket = map.spans.get(&shard).and_then(|span| map.sharded.get(&span.bucket));
    bucket.is_some_and(|bucket| bucket.name == "_archive")
}

/// Whether a leader's message brings more than this node can take now. The leader will ask again
/// how far this log goes.
pub(super) fn is_too_much(core: &Core, message: &raft::Message) -> bool {
    match core.room {
        Room::None => takes_space(message),
        // Whatever the log's reserve still holds, the memtables can hold too.
        Room::Reserve => false,
        Room::Ample => core.memtables_full() && brings_entries(message),
    }
}

/// Whether a message would put anything into this node's log.
fn brings_entries(message: &raft::Message) -> bool {
    matches!(&message.body, raft::Body::Append { entries, .. } if !entries.is_empty())
}

/// Whether a message would put more than a little into this node's log.
fn takes_space(message: &raft::Message) -> bool {
    const LITTLE: usize = 4 << 10;
    match &message.body {
        raft::Body::Append { entries, .. } => {
            entries.iter().map(base::Entry::cost).sum::<usize>() > LITTLE
        }
        _ => false,
    }
}
