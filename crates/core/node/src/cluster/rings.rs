//! The nodes that hold a key of a leaderless bucket: the first ones on a hash ring from the key's
//! part on.

use super::Cluster;
use crate::core::Core;
use algorithms::ring::{Ring, mix};
use base::{Index, NodeId};
use state::kv::Bucket;
use state::meta::{BucketRecord, Members};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds;

/// Points of a node on the ring. All nodes must agree on it.
const POINTS: u32 = 128;
/// Stands for a replica that is lost. No node has this number.
pub(crate) const GONE: NodeId = NodeId(0);

/// The rings that have been computed.
#[derive(Debug, Default)]
pub(super) struct Rings {
    /// Of all nodes, as of an index of the map.
    all: Option<(Index, Ring)>,
    /// By Paxos bucket, as of an epoch: of the present members, and of those to come.
    paxos: BTreeMap<u16, (u64, Vec<Ring>)>,
}

impl Cluster {
    /// The nodes of a part's keys: first its owners, then those that stand in for them.
    pub fn preference_list(&mut self, core: &Core, part: u16) -> Vec<NodeId> {
        if self.rings.all.as_ref().is_none_or(|(at, _)| *at != self.map_at) {
            let nodes: Vec<NodeId> = self.map.active().map(|record| record.node).collect();
            let nodes = if nodes.is_empty() { vec![core.me] } else { nodes };
            self.rings.all = Some((self.map_at, Ring::new(nodes, POINTS)));
        }
        let (_, ring) = self.rings.all.as_ref().expect("just made");
        ring.owners(mix(u64::from(part)), self.map.nodes.len().max(1))
    }

    /// The reachable nodes to ask for a part's keys, best first. This node comes before the other
    /// owners.
    pub fn candidates(&mut self, core: &Core, part: u16, copies: usize) -> Vec<NodeId> {
        let mut nodes = self.preference_list(core, part);
        let homes = nodes[..copies.min(nodes.len())].to_vec();
        nodes.retain(|node| core.is_reachable(*node));
        let me = core.me;
        nodes.sort_by_key(|node| (!homes.contains(node), homes.contains(node) && *node != me));
        nodes
    }

    /// The reachable nodes that may hold keys of these parts which their owners lack.
    pub fn former_owners(
        &self,
        core: &Core,
        bucket: Bucket,
        of: impl RangeBounds<u16>,
    ) -> Vec<NodeId> {
        let nodes: BTreeSet<&NodeId> = match self.locations.get(&bucket) {
            Some(parts) => parts.range(of).flat_map(|(_, nodes)| nodes).collect(),
            None => self.map.nodes.keys().collect(),
        };
        nodes.into_iter().copied().filter(|node| core.is_reachable(*node)).collect()
    }

    /// The nodes of a part in a Paxos bucket: among the present members, and among those to come.
    fn places_of(&mut self, record: &BucketRecord, part: u16) -> Vec<Vec<NodeId>> {
        let known = self.rings.paxos.entry(record.number).or_default();
        if known.0 != record.epoch || known.1.is_empty() {
            let sets = [&record.members, &record.next];
            let sets = sets.into_iter().filter(|members| !members.is_empty());
            let ring = |members: &Members| Ring::new(members.keys().copied(), POINTS);
            *known = (record.epoch, sets.map(ring).collect());
        }
        let hash = mix(u64::from(part));
        known.1.iter().map(|ring| ring.owners(hash, usize::from(record.copies))).collect()
    }

    /// The same for counting majorities. A node that has lost its disk will get replicas again, but
    /// what it held as a present member is gone, so [`GONE`] takes its place there.
    pub fn acceptors_of(&mut self, record: &BucketRecord, part: u16) -> Vec<Vec<NodeId>> {
        let mut places = self.places_of(record, part);
        let lost = |node: &NodeId| {
            record.next.get(node).is_some_and(|life| record.members.get(node) != Some(life))
        };
        // If most are gone, nobody knows what was agreed on: what is left goes on.
        let knows = |place: &&mut Vec<NodeId>| {
            2 * place.iter().filter(|node| lost(node)).count() < place.len()
        };
        if let Some(present) = places.first_mut().filter(knows) {
            present.iter_mut().filter(|node| lost(node)).for_each(|node| *node = GONE);
        }
        places
    }
}
