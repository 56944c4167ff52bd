//! Which node leads a shard, for those that have no replica of it.
//!
//! Leaders tell every node: when they begin to lead, when the shard's members change, and when a link comes
//! up. Of two that say they lead, the one with the higher term does.

use crate::control::SHARDS_LEVEL;
use crate::node::Node;
use crate::peer::Message;
use crate::shard::Shard;
use base::codec::{DecodeError, Reader, Writer};
use base::{NodeId, ReplicaId, ShardId, Term};
use std::collections::{BTreeMap, BTreeSet};

/// A node leads a shard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Lead {
    pub shard: ShardId,
    pub term: Term,
    /// All replicas of the shard: who is not among them any more is not needed by anybody.
    pub members: Vec<ReplicaId>,
    /// Those of them that vote.
    pub voters: Vec<ReplicaId>,
}

/// What is known of leaders.
#[derive(Debug, Default)]
pub(super) struct Leads {
    heard: BTreeMap<ShardId, (NodeId, Lead)>,
}

impl Leads {
    /// Whether a shard's leader does not count this replica among its members. One of an earlier term than the
    /// replica's may not have known it yet.
    pub fn let_go(&self, shard: ShardId, term: Term, replica: ReplicaId) -> bool {
        let lead = self.heard.get(&shard);
        lead.is_some_and(|(_, lead)| lead.term >= term && !lead.members.contains(&replica))
    }
}

impl Node {
    /// What a shard's leader says of it.
    pub(super) fn lead_of(&self, id: ShardId) -> Option<Lead> {
        match self.shards.get(&id).is_some_and(Shard::leads) {
            true => self.lead_here(id),
            false => self.spans.leads.heard.get(&id).map(|(_, lead)| lead.clone()),
        }
    }

    /// Who leads a shard, and in which term.
    pub(crate) fn leader_of(&self, id: ShardId) -> Option<(NodeId, Term)> {
        match self.shards.get(&id) {
            Some(shard) => shard.leader.map(|node| (node, shard.raft.term())),
            None => self.spans.leads.heard.get(&id).map(|(node, lead)| (*node, lead.term)),
        }
    }

    /// What this node has to say of a shard, if it leads it.
    fn lead_here(&self, id: ShardId) -> Option<Lead> {
        let shard = self.shards.get(&id).filter(|shard| shard.leads() && shard.is_settled())?;
        let (term, members) = (shard.raft.term(), shard.settled_members());
        Some(Lead { shard: id, term, members, voters: shard.settled_voters() })
    }

    /// Tells everybody what is new of these shards.
    pub(crate) fn tell_leads(&mut self, shards: BTreeSet<ShardId>) {
        let given = shards.into_iter().filter(|id| super::is_given(*id));
        let news: Vec<Lead> = given.filter_map(|id| self.lead_here(id)).collect();
        if !news.is_empty() && self.map.apply_level >= SHARDS_LEVEL {
            self.roster.tell_all(&mut self.core, &Message::Leads(news));
        }
    }

    /// Tells a node whose link has come up.
    pub(crate) fn tell_leads_to(&mut self, node: NodeId) {
        let leads: Vec<Lead> = self.map.spans.keys().filter_map(|id| self.lead_here(*id)).collect();
        if !leads.is_empty() {
            self.core.send(node, &Message::Leads(leads));
        }
    }

    /// A node says what it leads.
    pub(crate) fn hear_leads(&mut self, from: NodeId, leads: Vec<Lead>) {
        for lead in leads {
            let known = self.spans.leads.heard.get(&lead.shard);
            if known.is_none_or(|(_, known)| known.term <= lead.term) {
                self.spans.leads.heard.insert(lead.shard, (from, lead));
            }
        }
        self.fail_outlived();
        self.parked.stir();
        self.spans.unhosted = true;
    }
}

pub(crate) fn encode_leads(leads: &[Lead], out: &mut Writer) {
    out.u32(leads.len() as u32);
    for lead in leads {
        out.u64(lead.shard.0);
        out.u64(lead.term.0);
        for replicas in [&lead.members, &lead.voters] {
            out.u32(replicas.len() as u32);
            replicas.iter().for_each(|replica| out.u64(replica.0));
        }
    }
}

pub(crate) fn decode_leads(r: &mut Reader) -> Result<Vec<Lead>, DecodeError> {
    let count = r.count(24)?;
    let replicas = |r: &mut Reader| {
        let count = r.count(8)?;
        (0..count).map(|_| Ok(ReplicaId(r.u64()?))).collect::<Result<_, DecodeError>>()
    };
    let lead = |_| {
        let (shard, term) = (ShardId(r.u64()?), Term(r.u64()?));
        Ok(Lead { shard, term, members: replicas(r)?, voters: replicas(r)? })
    };
    (0..count).map(lead).collect()
}
