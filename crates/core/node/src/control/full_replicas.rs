//! Replaces a replica that has fallen behind for lack of disk space with an empty one.
//!
//! Such a replica cannot free its space: the deletes are in the part of the log that it has no room
//! for, and a snapshot would have to lie beside its old rows. So it asks its leader to remove it, which
//! the leader does while a quorum of the others is caught up. Its node then drops the rows. The next
//! replica there has a new id, begins as a learner, and takes a snapshot once that fits.
//!
//! A shard of a bucket or a topic is placed without the node, and the controller adds a replica when
//! the node has room. The databases have no placement in the map, so their leader names the successor.

use crate::core::peer::Message;
use crate::core::shard_ids::{KV, is_dynamic};
use crate::tasks::Context;
use algorithms::raft::Change;
use base::{Index, Membership, NodeId, ReplicaId, ShardId};
use state::ShardKind;
use state::meta::{Command, succeeds, successor};

/// A follower on `node` says that it has no room to catch up.
pub(crate) fn remove(cx: &mut Context, node: NodeId, id: ShardId, replica: ReplicaId) {
    let Some(shard) = cx.store.replicas.get(&id).filter(|_| cx.store.is_settled_leader(id)) else {
        return;
    };
    let (raft, own) = (&shard.member.raft, shard.data.descriptor.replica);
    let membership = raft.membership();
    let is_there = |(voter, node): &(&ReplicaId, &NodeId)| {
        **voter == own
            || **voter != replica && raft.is_caught_up(**voter) && cx.core.is_reachable(**node)
    };
    let is_needed =
        membership.voters.iter().filter(is_there).count() <= membership.voters.len() / 2;
    if is_needed || membership.is_joint() || membership.node_of(replica) != Some(node) {
        return;
    }
    if id == KV {
        let add_learners = [(successor(replica), node)].into();
        let change = Change { remove: [replica].into(), add_learners, ..Change::default() };
        let raft = &mut cx.store.replicas.get_mut(&id).expect("just seen").member.raft;
        if raft.propose_membership(cx.core.context(), &change).is_err() {
            return;
        }
    } else {
        let span = cx.cluster.map.spans.get(&id).filter(|_| is_dynamic(id));
        // During a move, this node's map may be older than the controller's.
        let Some(span) = span.filter(|span| span.copies.keys().eq(membership.all().keys())) else {
            return;
        };
        let nodes = span.copies.values().map(|(home, _)| *home).filter(|home| *home != node);
        cx.tell_meta(Command::PlaceSpan { shard: id, nodes: nodes.collect() });
    }
    tracing::warn!(node = %cx.core.me, shard = %id, "removing {replica}, since {node} has no room for it");
}

/// Names the committed members of the databases that have not answered yet to their nodes.
pub(crate) fn name_successors(cx: &mut Context) {
    if !cx.store.leads(KV) {
        return;
    }
    let shard = &cx.store.replicas[&KV];
    let (committed, progress) =
        (&shard.data.descriptor.applied.membership, shard.member.raft.status().progress);
    let silent = progress.into_iter().filter(|(_, progress)| progress.matched == Index(0));
    let silent = silent
        .filter(|(replica, _)| !committed.is_joint() && committed.node_of(*replica).is_some());
    for (replica, progress) in silent.collect::<Vec<_>>() {
        cx.core.send(progress.node, &Message::Successor(replica));
    }
}

/// The leader of the databases has named this node's replica. Successors only count upwards, so none is
/// created twice.
pub(crate) fn host_successor(cx: &mut Context, replica: ReplicaId) {
    let present = cx.store.replicas.get(&KV).map(|shard| shard.data.descriptor.replica);
    if present.is_some_and(|present| succeeds(replica, present))
        && cx.store.drop_replica(cx.core, KV)
    {
        tracing::info!(node = %cx.core.me, shard = %KV, "hosting replica {replica}");
        cx.core.cached.all_gone(&mut cx.core.effects);
        let shard = (KV, ShardKind::Kv);
        cx.store.create_replica(cx.core, &cx.cluster.map, shard, replica, Membership::default());
    }
}
