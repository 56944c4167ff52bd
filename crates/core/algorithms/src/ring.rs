//! Where keys live when no one keeps a list of them: the two classic ways.
//!
//! *Hash modulo N* is exact and forgets nearly everything when a machine comes or goes. On a *ring*
//! (Karger and others, 1997) each node has points on a circle of hashes, and a key lives at the next point
//! clockwise; a new node takes only what lies before its own points, a lost one leaves only its own keys.
//! One point a node spreads badly, so each has many of them (virtual nodes):
//!
//! ```text
//!        n1            a key's first replica is at the next point, its second at the next point
//!    n3      n2        of another node, and so on
//!  n2    k →   n1
//!    n1      n3
//!        n2
//! ```
//!
//! `underpin ring` shows what either way moves.

use base::NodeId;

/// Some way to place keys, given by their hash.
pub trait Placing {
    /// The node of a key; there is at least one node.
    fn owner(&self, hash: u64) -> NodeId;
}

/// Node number `hash mod N`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Modulo {
    nodes: Vec<NodeId>,
}

impl Modulo {
    /// Over these nodes, which are at least one.
    pub fn new(nodes: impl IntoIterator<Item = NodeId>) -> Modulo {
        let mut nodes: Vec<NodeId> = nodes.into_iter().collect();
        assert!(!nodes.is_empty(), "keys live on some node");
        nodes.sort_unstable();
        Modulo { nodes }
    }
}

impl Placing for Modulo {
    fn owner(&self, hash: u64) -> NodeId {
        self.nodes[(hash % self.nodes.len() as u64) as usize]
    }
}

/// Points of nodes around a circle of 2^64.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ring {
    /// In order.
    points: Vec<(u64, NodeId)>,
}

impl Ring {
    /// With so many points for each of these nodes, which are at least one.
    pub fn new(nodes: impl IntoIterator<Item = NodeId>, points: u32) -> Ring {
        let position = |node: NodeId, point: u32| mix(mix(node.0) ^ u64::from(point));
        let of = |node| (0..points.max(1)).map(move |point| (position(node, point), node));
        let mut points: Vec<(u64, NodeId)> = nodes.into_iter().flat_map(of).collect();
        assert!(!points.is_empty(), "keys live on some node");
        points.sort_unstable();
        Ring { points }
    }

    /// The nodes of a key's replicas, the first first: so many, or all that there are.
    pub fn owners(&self, hash: u64, replicas: usize) -> Vec<NodeId> {
        let mut owners = Vec::new();
        for node in self.from(hash) {
            if owners.len() == replicas {
                break;
            }
            if !owners.contains(&node) {
                owners.push(node);
            }
        }
        owners
    }

    fn from(&self, hash: u64) -> impl Iterator<Item = NodeId> {
        let start = self.points.partition_point(|(position, _)| *position < hash);
        let (before, after) = self.points.split_at(start);
        after.iter().chain(before).map(|(_, node)| *node)
    }
}

impl Placing for Ring {
    fn owner(&self, hash: u64) -> NodeId {
        self.from(hash).next().expect("a ring has points")
    }
}

/// Spreads numbers that lie close together (the last step of SplitMix64). It never changes, since all
/// nodes must agree on where a key is.
pub fn mix(number: u64) -> u64 {
    crate::balance::hash::mix(number)
}

/// How many of the keys with these hashes live elsewhere in another placing.
pub fn moved(before: &dyn Placing, after: &dyn Placing, hashes: impl Iterator<Item = u64>) -> u64 {
    hashes.filter(|hash| before.owner(*hash) != after.owner(*hash)).count() as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    const KEYS: u64 = 20_000;

    fn keys() -> impl Iterator<Item = u64> {
        (0..KEYS).map(|key| mix(key ^ 0x5eed))
    }

    fn nodes(count: u64) -> impl Iterator<Item = NodeId> {
        (1..=count).map(NodeId)
    }

    #[test]
    fn a_ring_moves_only_what_the_new_node_takes() {
        let (four, five) = (Ring::new(nodes(4), 256), Ring::new(nodes(5), 256));
        let moved = moved(&four, &five, keys());
        let taken = keys().filter(|key| five.owner(*key) == NodeId(5)).count() as u64;
        assert_eq!(moved, taken, "nothing moves between the old nodes");
        assert!((KEYS / 6..KEYS / 4).contains(&moved), "about a fifth: {moved}");
    }

    #[test]
    fn modulo_moves_nearly_everything() {
        let moved = moved(&Modulo::new(nodes(4)), &Modulo::new(nodes(5)), keys());
        assert!((KEYS * 78 / 100..KEYS * 82 / 100).contains(&moved), "four fifths: {moved}");
    }

    #[test]
    fn many_points_spread_better_than_one() {
        let most = |points| {
            let ring = Ring::new(nodes(10), points);
            let mut counts: BTreeMap<NodeId, u64> = BTreeMap::new();
            keys().for_each(|key| *counts.entry(ring.owner(key)).or_default() += 1);
            counts.values().max().copied().unwrap_or_default() * 10 * 100 / KEYS
        };
        assert!(most(1) > 200, "{} % of the fair share", most(1));
        assert!(most(512) < 125, "{} % of the fair share", most(512));
    }

    /// When a node is lost, the replicas of its keys are where they were, and the next node has the missing
    /// one.
    #[test]
    fn copies_are_on_different_nodes_and_stay_when_one_leaves() {
        let (all, fewer) = (Ring::new(nodes(5), 64), Ring::new(nodes(4), 64));
        for key in keys().take(2_000) {
            let (before, after) = (all.owners(key, 3), fewer.owners(key, 3));
            assert_eq!((before.len(), after.len()), (3, 3));
            let left = before.iter().filter(|node| **node != NodeId(5));
            assert!(left.eq(after.iter().take(before.iter().filter(|n| n.0 != 5).count())));
        }
        assert_eq!(all.owners(7, 9).len(), 5, "no more than there are nodes");
    }
}
