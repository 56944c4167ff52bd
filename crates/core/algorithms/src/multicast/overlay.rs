//! The graph on which trees are built, computed from the member list alone.
//!
//! The members are arranged on a few rings, each in the order of a different hash, and a node's
//! neighbors are the nodes next to it on each ring. Every node computes the same graph without
//! exchanging a message. The graph is connected, links are symmetric, paths have logarithmic
//! length, and a member that joins or leaves affects only the nodes next to it.

use crate::ring::mix;
use base::NodeId;

/// The neighbors of every member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Overlay {
    /// The members of each ring, ordered by their positions.
    rings: Vec<Vec<(u64, NodeId)>>,
}

impl Overlay {
    /// The usual number of rings. It gives each node six neighbors, so that when 30 % of the nodes
    /// fail, fewer than one survivor in a thousand has to wait for the new member list.
    pub const RINGS: u64 = 3;

    /// The overlay of these members, in which each has at most `2 * rings` neighbors.
    pub fn new(members: &[NodeId], rings: u64) -> Overlay {
        let ring = |ring| {
            let mut nodes: Vec<_> = members.iter().map(|it| (position(*it, ring), *it)).collect();
            nodes.sort_unstable();
            nodes.dedup();
            nodes
        };
        Overlay { rings: (0..rings).map(ring).collect() }
    }

    /// The neighbors of `node`, in order. A node that is not a member has none.
    pub fn neighbors(&self, node: NodeId) -> Vec<NodeId> {
        let mut neighbors = Vec::new();
        for (number, ring) in (0..).zip(&self.rings) {
            if let Ok(at) = ring.binary_search(&(position(node, number), node)) {
                neighbors.extend([at + 1, at + ring.len() - 1].map(|it| ring[it % ring.len()].1));
            }
        }
        neighbors.retain(|neighbor| *neighbor != node);
        neighbors.sort_unstable();
        neighbors.dedup();
        neighbors
    }
}

fn position(node: NodeId, ring: u64) -> u64 {
    mix(mix(node.0) ^ ring)
}
