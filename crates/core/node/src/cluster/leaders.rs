//! Which node leads a shard, for the nodes that have no replica of it.
//!
//! A leader tells every node when it begins to lead, when the shard's members change, and when a
//! link comes up. Of two that claim to lead, the one with the higher term does. A node keeps only the
//! leaders of the shards in its map, and asks for a leader when it adds a shard's entry.

use super::{Cluster, View};
use crate::core::peer::Leadership;
use crate::core::shard_ids::META;
use crate::replica::{Replica, Replicas};
use base::{NodeId, ReplicaId, ShardId, Term};
use std::collections::BTreeMap;

/// The newest announcement of each shard's leader.
#[derive(Debug, Default)]
pub(crate) struct Leaders(BTreeMap<ShardId, (NodeId, Leadership)>);

impl Leaders {
    fn hear(&mut self, from: NodeId, leaderships: Vec<Leadership>) {
        for new in leaderships {
            if self.0.get(&new.shard).is_none_or(|(_, known)| known.term <= new.term) {
                self.0.insert(new.shard, (from, new));
            }
        }
    }

    pub(super) fn forget(&mut self, shard: ShardId) {
        self.0.remove(&shard);
    }

    /// Whether the shard's leader no longer counts this replica among its members. A leader of an
    /// earlier term than the replica's may simply not have known it yet.
    pub fn has_removed(&self, shard: ShardId, term: Term, replica: ReplicaId) -> bool {
        let lead = self.0.get(&shard);
        lead.is_some_and(|(_, lead)| lead.term >= term && !lead.members.contains(&replica))
    }
}

impl Cluster {
    /// A node announces that it leads these shards.
    pub fn hear_leads(&mut self, from: NodeId, mut leads: Vec<Leadership>, here: &Replicas) {
        leads.retain(|lead| !self.is_unlisted(lead.shard) || here.contains_key(&lead.shard));
        self.leaders.hear(from, leads);
    }

    /// Forgets the leaders of the shards that have left the map and are not in use.
    pub fn forget_leaders(&mut self, in_use: impl Fn(ShardId) -> bool) {
        let mut leaders = std::mem::take(&mut self.leaders);
        leaders.0.retain(|shard, _| !self.is_unlisted(*shard) || in_use(*shard));
        self.leaders = leaders;
    }
}

impl View<'_> {
    /// The node that leads `meta`.
    pub fn controller(&self) -> Option<NodeId> {
        self.leader_of(META).map(|(node, _)| node)
    }

    /// What a shard's leader has announced.
    pub fn lead_of(&self, id: ShardId) -> Option<Leadership> {
        match self.store.replicas.get(&id).is_some_and(Replica::leads) {
            true => self.lead_here(id),
            false => self.cluster.leaders.0.get(&id).map(|(_, lead)| lead.clone()),
        }
    }

    /// Who leads a shard, and in which term.
    pub fn leader_of(&self, id: ShardId) -> Option<(NodeId, Term)> {
        match self.store.replicas.get(&id) {
            Some(shard) => shard.member.leader.map(|node| (node, shard.member.raft.term())),
            None => self.cluster.leaders.0.get(&id).map(|(node, lead)| (*node, lead.term)),
        }
    }

    /// What this node has to announce about a shard, if it leads it.
    pub fn lead_here(&self, id: ShardId) -> Option<Leadership> {
        let shard =
            self.store.replicas.get(&id).filter(|shard| shard.leads() && shard.is_settled())?;
        let (term, members) = (shard.member.raft.term(), shard.settled_members());
        Some(Leadership { shard: id, term, members, voters: shard.settled_voters() })
    }
}
