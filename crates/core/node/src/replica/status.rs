//! What a replica reports about itself.

use super::Replica;
use super::member::role_word;
use super::read::ReadCounts;
use crate::core::shard_ids::is_dynamic;
use algorithms::raft::{self, TimeSource};
use api::ShardStatus;
use base::{Index, NodeId, ReplicaId, ShardId, Stamp, Term};

/// Entries by which a replica may be behind and still count as caught up: they are on their way.
const LAG_ENTRIES: u64 = 8;

/// A replica in numbers that are cheap to have, for those who watch every turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Observed {
    /// The shard.
    pub shard: ShardId,
    /// The replica here; it may leave, and another one come.
    pub replica: ReplicaId,
    /// Whether the replica here leads.
    pub leads: bool,
    /// Whether it last campaigned for lack of a leader, and not because the leader had asked it to.
    pub campaigned_unasked: bool,
    /// Raft's term.
    pub term: Term,
    /// The highest index known to be committed.
    pub commit: Index,
    /// The highest index applied here.
    pub applied: Index,
    /// The stamp of the entry there.
    pub stamp: Stamp,
    /// How a leader came to know the shard's time, if it does.
    pub time_source: Option<TimeSource>,
    /// Whether a membership change has two majorities now.
    pub joint: bool,
    /// How reads were dealt with here so far.
    pub reads: ReadCounts,
}

pub(crate) fn observe(replica: &Replica) -> Observed {
    Observed {
        shard: replica.id,
        replica: replica.data.descriptor.replica,
        leads: replica.leads(),
        campaigned_unasked: replica.member.campaigned_unasked,
        term: replica.member.raft.term(),
        commit: replica.member.committed,
        applied: replica.applied(),
        stamp: replica.data.descriptor.applied.stamp,
        time_source: replica.member.raft.time_source(),
        joint: replica.member.raft.membership().is_joint(),
        reads: replica.reader.counts,
    }
}

pub(crate) fn status(replica: &Replica, core_me: NodeId) -> ShardStatus {
    let status = replica.member.raft.status();
    let is_new = replica.data.descriptor.applied.term == Term(0)
        && replica.member.leader_commit.0 <= LAG_ENTRIES;
    let is_learner = !status.membership.votes(status.id);
    let has_applied = |commit: Index| commit.0 <= replica.reached().0 + LAG_ENTRIES;
    ShardStatus {
        shard: replica.id,
        kind: replica.data.descriptor.kind.name(),
        replica: replica.data.descriptor.replica,
        role: role_name(&status),
        leader: replica.member.leader,
        term: status.term,
        commit: replica.member.committed,
        leader_commit: replica.member.leader_commit.max(replica.member.committed),
        has_caught_up: replica.member.first_commit.is_some_and(has_applied),
        is_forming: is_dynamic(replica.id) && (is_new || is_learner),
        applied: replica.applied(),
        last: status.last,
        first: status.start.next(),
        voters: status.membership.voters.values().copied().collect(),
        replicas: replicas(&status, core_me),
        hash: replica.hash,
        snapshots_sent: replica.snapshots.0,
        snapshots_installed: replica.snapshots.1,
    }
}

/// Whether a local shard cannot serve yet what it stored before the node started. A new one, whose log
/// has at most its first entry, does not count: all nodes create theirs at the same time.
pub(crate) fn is_recovering(replica: &Replica) -> bool {
    let serves = replica.leads() && replica.is_settled() && replica.data.loading.is_none();
    !serves && replica.member.raft.last_index() > Index(1)
}

fn role_name(status: &raft::Status) -> &'static str {
    match status.role {
        raft::Role::Follower if !status.membership.votes(status.id) => "learner",
        role => role_word(role),
    }
}

fn replicas(status: &raft::Status, me: NodeId) -> Vec<(ReplicaId, NodeId, &'static str, Index)> {
    if status.role != raft::Role::Leader {
        return Vec::new();
    }
    let part = |replica| if status.membership.votes(replica) { "voter" } else { "learner" };
    let matched = |replica, node| match status.progress.get(&replica) {
        _ if node == me => status.last,
        Some(progress) => progress.matched,
        None => Index(0),
    };
    let all = status.membership.all().into_iter();
    all.map(|(replica, node)| (replica, node, part(replica), matched(replica, node))).collect()
}
