//! Disaster recovery: some replicas are lost for good, and the others go on without a majority.
//!
//! The operator's command asks every node which replicas it has. For each shard without a majority it
//! chooses the one with the longest log ([`api::recover`]), and tells all nodes. The node of that
//! replica checks again that it is unchanged, knows no leader, and cannot elect one.
//!
//! From then on the lost nodes are refused. The command also records that in the cluster map, so that
//! every node learns it and none forgets it.

use super::Context;
use crate::core::shard_ids::is_local;
use crate::replica::Replica;
use api::recover::{Copy, Survivor, TakeOver, has_majority};
use base::{Index, Membership, NodeId, ReplicaId, ShardId, Stamp, Term};

/// The replicas that this node has, and those that it is to have and nobody has given it yet.
pub(super) fn replicas_here(cx: &Context) -> Vec<Copy> {
    let mut copies: Vec<Copy> = cx.store.shared().map(|shard| describe(cx, shard)).collect();
    let me = cx.core.home();
    for span in
        cx.cluster.map.spans.values().filter(|span| !cx.store.replicas.contains_key(&span.shard))
    {
        let wanted = span
            .copies
            .iter()
            .find(|(replica, home)| **home == me && cx.view().joins_span(span.shard, **replica));
        copies.extend(wanted.map(|(replica, _)| Copy {
            shard: span.shard,
            kind: span.kind(),
            node: cx.core.me,
            replica: *replica,
            leads: false,
            term: Term(0),
            last: Index(0),
            stamp: Stamp(0),
            membership: Membership::default(),
        }));
    }
    copies
}

fn describe(cx: &Context, shard: &Replica) -> Copy {
    let last = shard.member.raft.last_index();
    Copy {
        shard: shard.id,
        kind: shard.data.descriptor.kind,
        node: cx.core.me,
        replica: shard.data.descriptor.replica,
        leads: shard.member.raft.holds_lease(cx.core.context()),
        term: shard.member.raft.term_at(last).unwrap_or_default(),
        last,
        stamp: shard.member.raft.last_stamp(),
        membership: shard.member.raft.membership().clone(),
    }
}

/// An operator says which replicas go on without the others: how many of them did that here.
pub(super) fn take_over(cx: &mut Context, order: &TakeOver) -> u64 {
    let heard = |node: &NodeId| cx.core.hears(*node);
    if let Some(alive) = order.lost.iter().find(|node| heard(node)) {
        tracing::warn!(node = %cx.core.me, "{alive} was declared lost, but is alive: nothing is recovered");
        return 0;
    }
    let mut taken = 0;
    for heir in &order.heirs {
        match inherit(cx, heir) {
            None => {}
            Some(Ok(())) => taken += 1,
            Some(Err(why)) => {
                tracing::warn!(node = %cx.core.me, shard = %heir.shard, "not taken over: {why}");
            }
        }
    }
    if taken > 0 {
        let life = |node: &NodeId| {
            cx.cluster.map.nodes.get(node).map(|record| (*node, record.incarnation))
        };
        cx.core.roster.give_up(order.lost.iter().filter_map(life));
    }
    taken
}

/// Returns `None` if the replica is not on this node.
fn inherit(cx: &mut Context, heir: &Survivor) -> Option<Result<(), &'static str>> {
    let Survivor { shard: id, replica, term, last, others } = heir;
    if is_local(*id) {
        return None;
    }
    let Some(shard) = cx.store.replicas.get(id) else {
        let begins = *last == Index(0) && cx.view().joins_span(*id, *replica);
        return begins.then(|| {
            begin_empty(cx, *id, *replica);
            Ok(())
        });
    };
    if shard.data.descriptor.replica != *replica {
        return None;
    }
    let is_empty = shard.member.raft.membership().voters.is_empty();
    let led = shard.member.leader.is_some_and(|leader| cx.core.hears(leader));
    let left = |voter: &ReplicaId| voter == replica || others.contains(voter);
    let why = if led {
        "it has a leader"
    } else if (shard.member.raft.last_index(), shard.member.raft.term_at(*last))
        != (*last, Some(*term))
    {
        "its log has changed since"
    } else if has_majority(shard.member.raft.membership(), left) {
        "a majority of its voters is left"
    } else if is_empty || shard.data.installing.is_some() || shard.data.loading.is_some() {
        "it is being copied"
    } else {
        let shard = cx.store.replicas.get_mut(id).expect("just seen");
        tracing::warn!(node = %cx.core.me, shard = %id, "continuing without the lost replicas, as the operator ordered");
        shard.drive(cx.core, |raft, context, effects| {
            raft.take_over(context, |replica, _| others.contains(&replica), effects);
        });
        return Some(Ok(()));
    };
    Some(Err(why))
}

/// Nothing is left of a shard, so it starts again without data, from the replica that this node was
/// to have.
fn begin_empty(cx: &mut Context, id: ShardId, replica: ReplicaId) {
    tracing::warn!(node = %cx.core.me, shard = %id, "starting again without data, as the operator ordered");
    let membership = Membership::of_voters([(replica, cx.core.me)]);
    let map = &cx.cluster.map;
    cx.store.create_replica(cx.core, map, (id, map.spans[&id].kind()), replica, membership);
}
