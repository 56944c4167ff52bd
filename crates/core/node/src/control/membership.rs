//! The leader of a shard changes its members until they are those that the map says.

use super::voters::View;
use crate::core::shard_ids::{META, is_dynamic, is_local};
use crate::tasks::Context;
use algorithms::raft::Change;
use base::{Incarnation, Membership, NodeId, ReplicaId, ShardId};
use state::meta::{ClusterMap, NodeRecord, SpanRecord, succeeds};
use std::collections::BTreeSet;
use std::time::Duration;

/// Proposes the next change for each shard of `round` that this node leads.
pub(crate) fn place_replicas(cx: &mut Context, round: &BTreeSet<ShardId>) {
    for id in round.iter().copied() {
        let shard = &cx.store.replicas[&id];
        if !shard.leads() || is_local(id) || has_its_members(cx, id) {
            continue;
        }
        let change = match is_dynamic(id) {
            true if cx.cluster.has_shard(id) && cx.knows_map() => wanted_of_span(cx, id),
            true => continue,
            false => wanted_change(cx, id),
        };
        if let Some(change) = change {
            let shard = cx.store.replicas.get_mut(&id).expect("just listed");
            match shard.member.raft.propose_membership(cx.core.context(), &change) {
                Ok((index, _)) => tracing::info!(
                    node = %cx.core.me, shard = %id, %index, "changing the membership: {change:?}"
                ),
                Err(error) => tracing::debug!(shard = %id, "not now: {error:?}"),
            }
        }
        end_move(cx, id);
    }
}

/// Nobody waits for a replica whose data directory was replaced: it will not answer.
pub(crate) fn forget_gone_replicas(cx: &mut Context, round: &BTreeSet<ShardId>) {
    for id in round {
        if cx.store.replicas.get(id).is_none_or(|shard| !shard.member.raft.remembers_removed()) {
            continue;
        }
        let (map, Some(shard)) = (&cx.cluster.map, cx.store.replicas.get_mut(id)) else { continue };
        let span = map.spans.get(id);
        let members = shard.member.raft.membership().all();
        shard.member.raft.forget(|replica, node| match span {
            // It drops itself, whether it knows that it was removed or not.
            Some(span) => span.home_of(replica).is_none(),
            None => map.is_gone(replica, node) || members.keys().any(|it| succeeds(*it, replica)),
        });
    }
}

fn wanted_change(cx: &Context, id: ShardId) -> Option<Change> {
    let (shard, now) = (&cx.store.replicas[&id], cx.core.now.mono);
    let patience = Duration::from_nanos(cx.core.options.lost_ns);
    let view = View {
        map: &cx.cluster.map,
        membership: shard.member.raft.membership(),
        live: &|node| cx.core.hears(node),
        lost: &|node| cx.core.roster.is_silent_for(node, patience, now),
        caught_up: &|replica| shard.member.raft.is_caught_up(replica),
        needs_replica: &|node| {
            id == META
                || !cx.cluster.map.is_formed()
                || cx.cluster.replica_requests.contains(&(id, node))
        },
    };
    view.next_change()
}

/// Whether a dynamic shard's members are exactly those that the map says, and all vote.
fn has_its_members(cx: &Context, id: ShardId) -> bool {
    let Some(span) = cx.cluster.map.spans.get(&id) else { return false };
    let membership = cx.store.replicas[&id].member.raft.membership();
    !membership.is_joint()
        && membership.learners.is_empty()
        && span.leaving.is_empty()
        && membership.voters.keys().eq(span.copies.keys())
}

/// The next change for a dynamic shard.
fn wanted_of_span(cx: &Context, id: ShardId) -> Option<Change> {
    let (shard, now) = (&cx.store.replicas[&id], cx.core.now.mono);
    let membership = shard.member.raft.membership();
    let map = map_of_span(cx, &cx.cluster.map.spans[&id], membership);
    let patience = Duration::from_nanos(cx.core.options.lost_ns);
    let view = View {
        map: &map,
        membership,
        live: &|node| node == cx.core.me || cx.core.liveness.supported_by(node, now).is_some(),
        lost: &|node| cx.core.roster.is_silent_for(node, patience, now),
        caught_up: &|replica| shard.member.raft.is_caught_up(replica),
        needs_replica: &|_| true,
    };
    // A vote stays until the replica that is to have it is ready, also while that one's node is down.
    let votes = |node| membership.voters.values().any(|voter| *voter == node);
    let awaits = map.active().any(|record| !votes(record.node));
    let takes_a_vote = |change: &Change| change.demote.len() > change.promote.len();
    // And while one of those who stay is silent: without it they may be no majority.
    let is_risky = |change: &Change| {
        let mut stay = membership.voters.iter().filter(|(it, _)| !change.demote.contains(it));
        stay.any(|(replica, node)| !(view.live)(*node) || map.is_gone(*replica, *node))
    };
    view.next_change().filter(|change| !(takes_a_vote(change) && (awaits || is_risky(change))))
}

/// Tells `meta` when the replicas that leave a shard no longer vote.
fn end_move(cx: &mut Context, id: ShardId) {
    let (shard, Some(span)) = (&cx.store.replicas[&id], cx.cluster.map.spans.get(&id)) else {
        return;
    };
    let memberships = [shard.member.raft.membership(), &shard.data.descriptor.applied.membership];
    let votes = |replica: &ReplicaId| memberships.iter().any(|it| it.votes(*replica));
    if shard.is_settled() && !span.leaving.is_empty() && !span.leaving.keys().any(votes) {
        cx.tell_meta(state::meta::Command::EndMove { shard: id, epoch: span.epoch });
    }
}

/// A map of the nodes that are to have a replica of this shard, as if there were no others. Those that have
/// one and are to have none are drained first, and gone once they have no vote and are off the record;
/// only then does a node get the next one that it is to have.
fn map_of_span(cx: &Context, span: &SpanRecord, membership: &Membership) -> ClusterMap {
    let mut map = ClusterMap::default();
    let record = |node, replica: ReplicaId| NodeRecord {
        node,
        incarnation: Incarnation(replica.0),
        ..NodeRecord::default()
    };
    let lives = |(node, life): &(NodeId, Incarnation)| cx.cluster.map.is_pinned(*node, *life);
    for (replica, (node, _)) in span.copies.iter().filter(|(_, home)| lives(home)) {
        map.nodes.insert(*node, record(*node, *replica));
    }
    for (replica, node) in membership.all() {
        if let Some(home) = span.copies.get(&replica) {
            // Of one whose disk was replaced nothing is left.
            if !lives(home) {
                map.dead.insert((node, Incarnation(replica.0)));
            }
            continue;
        }
        let is_known =
            span.founders.contains_key(&replica) || cx.cluster.map.nodes.contains_key(&node);
        if span.leaving.get(&replica).map_or(membership.votes(replica) && is_known, lives) {
            map.nodes.insert(node, record(node, replica));
            map.draining.insert(node);
        } else {
            map.dead.insert((node, Incarnation(replica.0)));
        }
    }
    map
}
