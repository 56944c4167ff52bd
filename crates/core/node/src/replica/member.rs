//! A replica as a member of its Raft group: its role, its leader, and how far the log is committed.

use super::timed::Timed;
use crate::core::Core;
use crate::core::descriptor::Descriptor;
use crate::core::peer::Message;
use algorithms::raft::{self, Raft};
use base::{Index, Mono, NodeId, NotDone, ReplicaId, ShardId};
use std::collections::BTreeMap;

#[derive(Debug)]
pub(crate) struct Member {
    pub id: ShardId,
    pub raft: Timed,
    pub role: raft::Role,
    pub leader: Option<NodeId>,
    pub(super) committed: Index,
    /// The highest commit index that a leader has announced to this replica.
    pub(super) leader_commit: Index,
    /// The commit index when this replica first heard from a leader or became one.
    pub(super) first_commit: Option<Index>,
    /// Whether its last campaign began with a pre-vote, which means that no leader had asked for it.
    pub(super) campaigned_unasked: bool,
    /// If it has refused entries or a snapshot for lack of room, and not caught up since.
    pub(super) refusals: Option<Refusals>,
    /// The nodes of the replicas that have sent messages.
    spoke: BTreeMap<ReplicaId, NodeId>,
}

#[derive(Debug)]
pub(super) struct Refusals {
    /// Where the log has ended all the while.
    pub last: Index,
    /// From then on, the next refusal asks the leader to remove the replica.
    pub ask_at: Mono,
}

impl Member {
    pub fn new(id: ShardId, raft: Raft, committed: Index) -> Member {
        Member {
            id,
            raft: Timed::new(raft),
            role: raft::Role::Follower,
            leader: None,
            committed,
            leader_commit: Index(0),
            first_commit: None,
            campaigned_unasked: false,
            refusals: None,
            spoke: BTreeMap::new(),
        }
    }

    /// Whether this replica leads.
    pub fn leads(&self) -> bool {
        self.role == raft::Role::Leader
    }

    /// Whether a lack of room keeps this replica from following its leader.
    pub fn is_stuck(&self) -> bool {
        self.refusals.as_ref().is_some_and(|refusals| refusals.last == self.raft.last_index())
    }

    /// A replica's node. A replica that has just joined knows no membership yet, only who spoke.
    pub fn node_of(&self, replica: ReplicaId) -> Option<NodeId> {
        let member = self.raft.membership().node_of(replica);
        member.or_else(|| self.spoke.get(&replica).copied())
    }

    /// A replica on this node sent a message.
    pub fn heard(&mut self, replica: ReplicaId, node: NodeId) {
        if self.spoke.get(&replica) != Some(&node) {
            self.spoke.insert(replica, node);
        }
    }

    /// Notes how far the leader has committed, which may be beyond this replica's log.
    pub fn note_leader_commit(&mut self, message: &raft::Message) {
        if let raft::Body::Append { commit, .. } = message.body {
            self.leader_commit = self.leader_commit.max(commit);
            self.first_commit.get_or_insert(commit);
        }
    }

    pub fn send(
        &self,
        core: &mut Core,
        descriptor: &Descriptor,
        to: ReplicaId,
        message: raft::Message,
    ) {
        let Some(node) = self.node_of(to) else { return };
        if node != core.me {
            let (from, kind) = (descriptor.replica, descriptor.kind);
            let bytes = message.cost();
            core.send_raft(node, &Message::Raft { shard: self.id, kind, from, to, message }, bytes);
        }
    }
}

pub(super) fn not_done(error: &raft::ProposeError) -> NotDone {
    match error {
        raft::ProposeError::NotLeader { .. } | raft::ProposeError::Transferring => {
            NotDone::LeaderChanged
        }
        raft::ProposeError::Busy => NotDone::Busy { retry_after_ms: 50 },
        _ => NotDone::LeaderChanged,
    }
}

pub(super) fn role_word(role: raft::Role) -> &'static str {
    match role {
        raft::Role::Leader => "leader",
        raft::Role::PreCandidate | raft::Role::Candidate => "candidate",
        raft::Role::Follower => "follower",
    }
}
