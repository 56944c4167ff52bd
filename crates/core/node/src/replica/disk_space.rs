//! How a node reacts to a full disk, its own or a peer's.
//!
//! A leader refuses a write that needs space unless its own disk and those of a quorum have room.
//! So every node tells its peers whether its disk is full. Three kinds of entry may still use the
//! reserve of each node's log: those that were accepted before the disk was known to be full,
//! deletes, and the writes that a service marks as *essential* (the leases and records without
//! which it could neither read nor delete). Followers accept them too, because otherwise later
//! deletes could not commit, and no space would ever be freed.
//!
//! While a quorum has room, the leader goes on accepting writes that need space. A full follower
//! lets them use half of its headroom, since even equal disks never fill at the same moment. After
//! that it accepts only a few more and falls behind, because without its reserve it could never
//! free anything. After a while it asks to be [replaced](crate::control::full_replicas), which
//! frees its space. Its node is reported as full until it has caught up, since no quorum can count
//! on it before.
//!
//! A leader whose own disk stays full hands its shards to a node that has room, if a quorum does.
//!
//! Deletes free space only when the tables are merged with them. So on a full disk the memtable is
//! flushed soon, however small it is, which also frees the log's segments. Deletes are accepted
//! even while full memtables hold up other writes, since that limit is meant for a slow disk, not
//! for a full one. The space that is left in the log bounds how many deletes wait in memory.

use super::member::Refusals;
use super::{Replica, Replicas};
use crate::core::Core;
use crate::core::effect::Room;
use crate::core::peer::Message;
use algorithms::raft;
use base::{Mono, NodeId, ReplicaId, ShardId};
use state::ShardKind;
use state::keyspace::sharded::is_system;
use state::kv::Bucket;
use state::meta::{ClusterMap, SpanRecord};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a leader's disk is full before it gives its leaderships away: a merge of tables may be
/// about to make room. The services' shards go at once, since their essential writes do not stop.
const FULL_PATIENCE: Duration = Duration::from_secs(2);
/// If the disk is full again within this time, that wait does not start over.
const RELAPSE: Duration = Duration::from_secs(10);
/// How often a full disk's memtable becomes a table.
const FULL_FLUSH: Duration = Duration::from_secs(1);
/// A full disk accepts this share of a memtable in entries that a quorum with room could commit
/// without it.
const SPARE_SHARE: usize = 4;

/// Which disks are full, as far as this node knows.
#[derive(Debug, Default)]
pub(crate) struct DiskSpace {
    /// Since when this node's own disk has been full.
    full_since: Option<Mono>,
    /// The same for the last time that it was, and when that ended.
    was_full: Option<(Mono, Mono)>,
    /// What the peers were told: the disk is full, or a replica is still behind because it was.
    pub is_reported_full: bool,
    /// When to flush its memtable next.
    flush_at: Mono,
    /// The peers that have reported a full disk.
    full: BTreeSet<NodeId>,
    /// Whether some shard of the services has no quorum with room.
    pub services_lack_room: bool,
    /// How many leadership transfers were begun because the disk was full.
    pub transfers: u64,
    /// The bytes that this disk has taken since it is full, while the other replicas had room.
    spared_bytes: usize,
}

/// Counts of what this node has done because its disk was full.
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
            let now = core.now.mono;
            let earlier = self.was_full.filter(|(_, until)| now < *until + RELAPSE);
            self.was_full = self.full_since.map(|since| (since, now));
            self.full_since = core.disk_full().then(|| earlier.map_or(now, |(since, _)| since));
            (self.flush_at, self.spared_bytes) = (now, 0);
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
        is_quorum(replica, |node| !self.is_full(core, node))
    }

    /// Whether this node takes a leader's message now. If not, the leader will ask again how far
    /// this log goes.
    pub fn admits(&mut self, core: &Core, replica: &Replica, message: &raft::Message) -> bool {
        const LITTLE: usize = 4 << 10;
        let raft::Body::Append { entries, .. } = &message.body else { return true };
        if entries.is_empty() || !core.needs_reserve() {
            return entries.is_empty() || !core.memtables_full();
        }
        // Whatever the log's reserve still holds, the memtables can hold too.
        let bytes = entries.iter().map(base::Entry::cost).sum();
        (core.room == Room::Reserve || bytes <= LITTLE) && self.spares(core, replica, bytes)
    }

    /// Whether a full disk may spend `bytes` of its reserve on a shard's entries.
    fn spares(&mut self, core: &Core, replica: &Replica, bytes: usize) -> bool {
        // The cluster's map is small, and says which replicas may go.
        if replica.data.descriptor.kind == ShardKind::Meta {
            return true;
        }
        let is_other = |node| node != core.me && core.roster.is_linked(node);
        let others_have_room = is_quorum(replica, |it| is_other(it) && !self.is_full(core, it));
        if self.spared_bytes < core.options.engine.memtable_bytes / SPARE_SHARE {
            self.spared_bytes += if others_have_room { bytes } else { 0 };
            return true;
        }
        // What the others have committed without it still takes space, even if they are full now.
        let member = &replica.member;
        let is_left_behind = member.is_stuck()
            && member.leader_commit > member.raft.last_index()
            && is_quorum(replica, is_other);
        !others_have_room && !is_left_behind
    }

    /// Reacts to a change in the disks, the map or the replicas.
    pub fn review(&mut self, core: &mut Core, map: &ClusterMap, replicas: &mut Replicas) {
        let is_full = is_catching_up(replicas) || core.disk_full();
        if std::mem::replace(&mut self.is_reported_full, is_full) != is_full {
            core.broadcast(&Message::DiskFull(is_full));
        }
        let lacks_room = |span: &SpanRecord| {
            let full = span.copies.values().filter(|(node, _)| self.is_full(core, *node)).count();
            full > 0 && 2 * full >= span.copies.len()
        };
        self.services_lack_room = (is_full || !self.full.is_empty())
            && map.spans.values().filter(|span| is_of_service(span)).any(lacks_room);
        self.transfer_leaderships(core, map, replicas);
    }

    pub fn is_full(&self, core: &Core, node: NodeId) -> bool {
        if node == core.me { self.is_reported_full } else { self.full.contains(&node) }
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
    fn transfer_leaderships(&mut self, core: &mut Core, map: &ClusterMap, replicas: &mut Replicas) {
        let Some(since) = self.full_since else { return };
        let is_due = |it: &&Replica| {
            since + FULL_PATIENCE <= core.now.mono
                || map.spans.get(&it.id).is_some_and(is_of_service)
        };
        let movable = replicas.values().filter(|it| it.leads() && self.quorum_has_room(core, it));
        let movable: Vec<ShardId> = movable.filter(is_due).map(|replica| replica.id).collect();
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

/// A follower has refused entries or a snapshot for lack of room. If that has gone on for long, it asks
/// its leader to remove it. The map and the tree are small, and every node needs them.
pub(super) fn note_refusal(core: &mut Core, replica: &mut Replica, leader: NodeId) {
    let (now, descriptor) = (core.now.mono, &replica.data.descriptor);
    let patience = Duration::from_nanos(core.options.lost_ns);
    let last = replica.member.raft.last_index();
    let refusals = replica.member.refusals.take().filter(|refusals| refusals.last == last);
    let mut refusals = refusals.unwrap_or(Refusals { last, ask_at: now + patience });
    let may_go = !matches!(descriptor.kind, ShardKind::Meta | ShardKind::Tree)
        && !descriptor.spaces.is_empty();
    if may_go && refusals.ask_at <= now {
        refusals.ask_at = now + patience / 4;
        core.send(leader, &Message::NoRoom { shard: replica.id, replica: descriptor.replica });
    }
    replica.member.refusals = Some(refusals);
}

/// Whether a replica still lacks what it refused on a full disk. The others forget their refusals.
fn is_catching_up(replicas: &mut Replicas) -> bool {
    let mut is_behind = false;
    for replica in replicas.values_quietly().filter(|it| it.member.refusals.is_some()) {
        if replica.is_caught_up() {
            replica.member.refusals = None;
        } else {
            is_behind = true;
        }
    }
    is_behind
}

fn is_of_service(span: &SpanRecord) -> bool {
    is_system(Bucket(span.bucket))
}

/// Whether a shard has the leases and the progress of archivers. They are Redis clients, which cannot
/// mark a write as essential, so all writes to their bucket count as such.
pub(crate) fn is_of_archivers(map: &ClusterMap, shard: ShardId) -> bool {
    let bucket = map.spans.get(&shard).and_then(|span| map.sharded.get(&span.bucket));
    bucket.is_some_and(|bucket| bucket.name == "_archive")
}

/// Whether the voters on the nodes that count are a quorum of a shard.
fn is_quorum(replica: &Replica, counts: impl Fn(NodeId) -> bool) -> bool {
    let membership = replica.member.raft.membership();
    let majority = |voters: &BTreeMap<ReplicaId, NodeId>| {
        voters.is_empty()
            || voters.values().filter(|node| counts(**node)).count() > voters.len() / 2
    };
    majority(&membership.voters) && majority(&membership.outgoing)
}
