//! Whether a node or a shard may change now, as far as this node can tell.

use super::View;
use crate::core::shard_ids::{FOUNDING, KV, TREE};
use crate::replica::Replica;
use base::{Incarnation, Index, NodeId, Refusal, ReplicaId, ShardId};
use state::kv::Bucket;
use state::meta::{self, BucketRecord, NodeRecord, ShardRecord, SpanRecord};
use std::time::Duration;
use storage::directory::Identity;

/// A node that is silent for so long is not expected to hand anything over.
const SILENCE: Duration = Duration::from_secs(10);

impl View<'_> {
    /// Why a change must be refused for now. A node may leave only when it has no vote left.
    pub fn objection(&self, command: &meta::Command) -> Option<Refusal> {
        if let meta::Command::PlaceSpan { shard, .. } = command {
            let why = "shard: it has no known leader; move it once it has one";
            return self.is_being_founded(*shard).then_some(Refusal::Invalid(why));
        }
        if let meta::Command::Finalize { .. } = command {
            let why = "upgrade: every node must be up and run this release";
            return (!self.are_all_upgraded()).then_some(Refusal::Invalid(why));
        }
        let meta::Command::Remove { node } = command else { return None };
        let votes = |shard: &Replica| {
            let membership = shard.member.raft.membership();
            membership.voters.values().chain(membership.outgoing.values()).any(|home| home == node)
        };
        let has_copies = |bucket: &meta::BucketRecord| {
            !bucket.name.is_empty()
                && (bucket.members.contains_key(node) || bucket.next.contains_key(node))
        };
        let has_copies = self.map.buckets.values().any(has_copies) || self.hands_over(*node);
        if has_copies || self.spans_left(*node) > 0 || self.map.has_gaps() {
            return Some(Refusal::Meta(base::MetaRefusal::ReplicasMoving));
        }
        let votes = self.map.nodes.contains_key(node) && self.store.shared().any(votes);
        votes.then_some(Refusal::Meta(base::MetaRefusal::NodeVotes))
    }

    /// Whether every node answers, and runs this release.
    fn are_all_upgraded(&self) -> bool {
        let mut others = self.map.nodes.keys().filter(|node| **node != self.core.me);
        others.all(|node| self.core.is_reachable(*node) && !self.core.roster.is_outdated(*node))
    }

    /// Whether this node is the whole cluster.
    pub fn is_alone(&self) -> bool {
        match self.map.nodes.len() {
            0 => self.core.identity.members.len() == 1,
            nodes => nodes == 1,
        }
    }

    /// Whether the map says that this node is to have this replica, and that it begins empty.
    pub fn joins_span(&self, id: ShardId, replica: ReplicaId) -> bool {
        let me = self.core.home();
        let span = self.map.spans.get(&id);
        span.is_some_and(|span| {
            span.copies.get(&replica) == Some(&me) && !span.founders.contains_key(&replica)
        })
    }

    /// The number of shards in which a draining node may still vote, according to their leaders. A
    /// vote whose node the map does not name is counted. For a node that does not answer, only the
    /// shards count that have no majority without it.
    pub fn spans_left(&self, node: NodeId) -> usize {
        if !self.map.draining.contains(&node) {
            return 0;
        }
        let counts = |span: &&SpanRecord| {
            let is_there = |it: &ReplicaId| span.home_of(*it).is_none_or(|(home, _)| home == node);
            let voters = match self.lead_of(span.shard) {
                Some(lead) => lead.voters,
                None if span.copies.len() < 3 => {
                    return span.copies.keys().chain(span.leaving.keys()).any(is_there);
                }
                None => span.copies.keys().copied().collect(),
            };
            match self.core.is_reachable(node) {
                true => voters.iter().chain(span.leaving.keys()).any(is_there),
                false => voters.len() < 3 && voters.iter().any(is_there),
            }
        };
        let known = self.map.spans.values().filter(counts).count();
        let told = self.cluster.shards_left.get(&node).map_or(1, |left| *left as usize);
        let buckets = if self.map.has_gaps() { known.max(told) } else { known };
        buckets + [KV, TREE].into_iter().filter(|id| self.may_vote_elsewhere(*id, node)).count()
    }

    /// Whether the cluster has the databases or the tree, and this node has no replica of it.
    pub fn lacks_replica(&self, id: ShardId) -> bool {
        self.map.shards.contains_key(&id) && !self.store.replicas.contains_key(&id)
    }

    /// Whether a node may vote in the databases or the tree, of which this node has no replica.
    fn may_vote_elsewhere(&self, id: ShardId, node: NodeId) -> bool {
        let incarnation = self.map.nodes.get(&node).map(|record| record.incarnation.0);
        let is_there = |replica: &ReplicaId| replica.0 == node.0 || Some(replica.0) == incarnation;
        self.lacks_replica(id)
            && self.lead_of(id).is_none_or(|lead| lead.voters.iter().any(is_there))
    }

    /// Whether a shard may be waiting for its first election. Until then nobody could move it.
    pub fn is_being_founded(&self, id: ShardId) -> bool {
        let Some(span) = self.map.spans.get(&id) else { return false };
        let mut founders = span.founders.keys().filter_map(|replica| span.copies.get(replica));
        self.lead_of(id).is_none()
            && self.store.replicas.get(&id).is_none_or(|shard| shard.applied() == Index(0))
            && founders.any(|(node, life)| {
                self.map.is_pinned(*node, *life) && self.core.is_reachable(*node)
            })
    }

    /// Whether a draining node may still hold keys of leaderless buckets.
    pub fn hands_over(&self, node: NodeId) -> bool {
        let holds = |record: &BucketRecord| {
            let parts = self.cluster.locations.get(&Bucket(record.number));
            parts.is_none_or(|parts| parts.values().any(|nodes| nodes.contains(&node)))
        };
        let lost = self.core.roster.is_silent_for(node, SILENCE, self.core.now.mono);
        self.map.draining.contains(&node) && !lost && self.leaderless().any(holds)
    }

    /// The leaderless buckets that do not use Paxos.
    pub fn leaderless(&self) -> impl Iterator<Item = &BucketRecord> {
        self.map.buckets.values().filter(|record| !record.agrees && !record.name.is_empty())
    }
}

/// The command that writes the first map. Applying it again changes nothing.
pub(crate) fn first_map(identity: &Identity) -> meta::Command {
    let nodes = identity.members.iter().map(|(node, address)| NodeRecord {
        node: *node,
        incarnation: Incarnation::default(),
        peer_address: address.clone(),
        protocol_min: 1,
        protocol_max: 1,
        ..NodeRecord::default()
    });
    meta::Command::Init {
        cluster: identity.cluster,
        nodes: nodes.collect(),
        shards: founding_shards(),
    }
}

fn founding_shards() -> Vec<ShardRecord> {
    FOUNDING.map(|(shard, kind)| ShardRecord { shard, kind, name: kind.name().into() }).to_vec()
}
