//! The worst day: copies of shards are lost for good, and what is left goes on.
//!
//! Whoever asks hears from every node which copies it has, chooses for each shard without a majority the one
//! that has most ([`api::recover`]), and says so to all. The node that has it looks again: the copy must
//! be as it was, know no leader, and be one of too few to elect one.
//!
//! Nodes that are lost are let in no more from that moment on. The operator has the cluster's map say the
//! same, by which every node knows it and none forgets it.

use crate::copies;
use crate::node::Node;
use crate::shard::Shard;
use api::recover::{Copy, Heir, TakeOver, has_majority};
use base::{Incarnation, Index, Membership, NodeId, ReplicaId, ShardId, Stamp, Term};

impl Node {
    /// The copies that this node has, and those that it is to have and nobody has given it yet.
    pub(crate) fn copies_here(&self) -> Vec<Copy> {
        let mut copies: Vec<Copy> =
            self.shared_shards().map(|shard| self.copy_here(shard)).collect();
        let me = (self.core.me, self.identity.incarnation);
        for span in self.map.spans.values().filter(|span| !self.shards.contains_key(&span.shard)) {
            let wanted = span
                .copies
                .iter()
                .find(|(replica, home)| **home == me && self.joins_span(span.shard, **replica));
            copies.extend(wanted.map(|(replica, _)| Copy {
                shard: span.shard,
                kind: span.kind(),
                node: self.core.me,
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

    fn copy_here(&self, shard: &Shard) -> Copy {
        let last = shard.raft.last_index();
        Copy {
            shard: shard.id,
            kind: shard.descriptor.kind,
            node: self.core.me,
            replica: shard.descriptor.replica,
            leads: shard.raft.holds_lease(self.core.context()),
            term: shard.raft.term_at(last).unwrap_or_default(),
            last,
            stamp: shard.raft.last_stamp(),
            membership: shard.raft.membership().clone(),
        }
    }

    /// An operator says which copies go on without the others: how many of them did that here.
    pub(crate) fn take_over(&mut self, order: &TakeOver) -> u64 {
        let heard = |node: &NodeId| self.core.hears(*node);
        if let Some(alive) = order.lost.iter().find(|node| heard(node)) {
            tracing::warn!(node = %self.core.me, "{alive} was declared lost, but is alive: nothing is recovered");
            return 0;
        }
        let mut taken = 0;
        for heir in &order.heirs {
            match self.inherit(heir) {
                None => {}
                Some(Ok(())) => taken += 1,
                Some(Err(why)) => {
                    tracing::warn!(node = %self.core.me, shard = %heir.shard, "not taken over: {why}");
                }
            }
        }
        if taken > 0 {
            let life =
                |node: &NodeId| self.map.nodes.get(node).map(|record| (*node, record.incarnation));
            self.roster.give_up(order.lost.iter().filter_map(life));
        }
        taken
    }

    /// `None`: the copy is not here.
    fn inherit(&mut self, heir: &Heir) -> Option<Result<(), &'static str>> {
        let Heir { shard: id, replica, term, last, others } = heir;
        if copies::is_own(*id) {
            return None;
        }
        let Some(shard) = self.shards.get(id) else {
            let begins = *last == Index(0) && self.joins_span(*id, *replica);
            return begins.then(|| {
                self.begin_empty(*id, *replica);
                Ok(())
            });
        };
        if shard.descriptor.replica != *replica {
            return None;
        }
        let is_empty = shard.raft.membership().voters.is_empty();
        let led = shard.leader.is_some_and(|leader| self.core.hears(leader));
        let left = |voter: &ReplicaId| voter == replica || others.contains(voter);
        let why = if led {
            "it has a leader"
        } else if (shard.raft.last_index(), shard.raft.term_at(*last)) != (*last, Some(*term)) {
            "its log has changed since"
        } else if has_majority(shard.raft.membership(), left) {
            "a majority of its voters is left"
        } else if is_empty || shard.installing.is_some() || shard.loading.is_some() {
            "it is being copied"
        } else {
            let shard = self.shards.get_mut(id).expect("just seen");
            tracing::warn!(node = %self.core.me, shard = %id, "continuing without the lost replicas, as the operator ordered");
            shard.drive(&mut self.core, |raft, context, effects| {
                raft.take_over(context, |replica, _| others.contains(&replica), effects);
            });
            return Some(Ok(()));
        };
        Some(Err(why))
    }

    /// Nothing is left of a shard: it begins again, empty, with the copy that this node was to have.
    fn begin_empty(&mut self, id: ShardId, replica: ReplicaId) {
        tracing::warn!(node = %self.core.me, shard = %id, "starting again without data, as the operator ordered");
        let membership = Membership::of_voters([(replica, self.core.me)]);
        self.found_replica(id, self.map.spans[&id].kind(), replica, membership);
    }

    /// Whether a node's data directory is one that was replaced, or given up: it never comes back.
    pub fn is_over(&self, node: NodeId, incarnation: Incarnation) -> bool {
        self.map.dead.contains(&(node, incarnation)) || self.roster.is_given_up(node, incarnation)
    }
}
