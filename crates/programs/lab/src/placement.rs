//! The two classic ways to place keys on nodes.

use algorithms::ring::{Modulo, Placing, Ring, mix, moved};
use base::NodeId;
use std::collections::BTreeMap;

/// A way to place keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// The node whose number is the hash modulo N.
    Modulo,
    /// Consistent hashing, with this many points for each node.
    Ring(u32),
}

impl Method {
    /// Its name in tables and pictures.
    pub fn name(self) -> String {
        match self {
            Method::Modulo => "hash modulo N".to_owned(),
            Method::Ring(1) => "ring, 1 point a machine".to_owned(),
            Method::Ring(points) => format!("ring, {points} points"),
        }
    }

    /// How many of `keys` keys move when the number of nodes changes.
    pub fn moved(self, nodes_before: u64, nodes_after: u64, keys: u64) -> u64 {
        let [before, after] = [nodes_before, nodes_after].map(|n| self.place((1..=n).map(NodeId)));
        moved(&*before, &*after, hashes(keys))
    }

    /// How many of `keys` keys the emptiest and the fullest node get.
    pub fn spread(self, nodes: u64, keys: u64) -> (u64, u64) {
        let mut counts: BTreeMap<NodeId, u64> = (1..=nodes).map(|it| (NodeId(it), 0)).collect();
        let placing = self.place(counts.keys().copied());
        hashes(keys).for_each(|hash| *counts.entry(placing.owner(hash)).or_default() += 1);
        let all = || counts.values().copied();
        (all().min().unwrap_or_default(), all().max().unwrap_or_default())
    }

    pub(crate) fn place(self, nodes: impl Iterator<Item = NodeId>) -> Box<dyn Placing> {
        match self {
            Method::Modulo => Box::new(Modulo::new(nodes)),
            Method::Ring(points) => Box::new(Ring::new(nodes, points)),
        }
    }
}

pub(crate) fn hashes(keys: u64) -> impl Iterator<Item = u64> {
    (0..keys).map(mix)
}
