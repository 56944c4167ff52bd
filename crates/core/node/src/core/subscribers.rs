//! How many subscribers each channel has in the whole cluster.
//!
//! `PUBLISH` inside a transaction or a script must return that number before its message is sent.
//! Every node therefore tells the others when its own numbers change.

use api::channel::Kind;
use base::{Bytes, NodeId};
use state::keyspace::glob;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;

/// A channel or a pattern, and how many connections of one node subscribe to it.
pub(crate) type Count = (Kind, Bytes, u64);

#[derive(Debug, Default)]
pub(crate) struct Subscribers {
    by_node: BTreeMap<NodeId, BTreeMap<(Kind, Bytes), u64>>,
    /// The nodes that no message reaches now. Their numbers are kept, since the links of the two
    /// directions break independently.
    unreachable: BTreeSet<NodeId>,
}

impl Subscribers {
    /// Stores new numbers of a node.
    pub fn update(&mut self, node: NodeId, counts: &[Count]) {
        let known = self.by_node.entry(node).or_default();
        for (kind, name, count) in counts {
            // A copy, since a short name must not keep a whole message alive.
            let key = (*kind, Bytes::copy_from_slice(name));
            match count {
                0 => known.remove(&key),
                count => known.insert(key, *count),
            };
        }
    }

    /// Forgets the subscribers of a node.
    pub fn forget(&mut self, node: NodeId) {
        self.by_node.remove(&node);
    }

    /// Whether a node is known to have subscribers.
    pub fn has_any(&self, node: NodeId) -> bool {
        self.by_node.get(&node).is_some_and(|known| !known.is_empty())
    }

    /// Notes whether this node's link to another one is up.
    pub fn set_reachable(&mut self, node: NodeId, is_reachable: bool) {
        match is_reachable {
            true => self.unreachable.remove(&node),
            false => self.unreachable.insert(node),
        };
    }

    /// The numbers of a node in their order, from a name on.
    pub fn of_node(&self, node: NodeId, from: Bound<(Kind, Bytes)>) -> impl Iterator<Item = Count> {
        let known = self.by_node.get(&node).map(|known| known.range((from, Bound::Unbounded)));
        known.into_iter().flatten().map(|((kind, name), count)| (*kind, name.clone(), *count))
    }

    /// How many subscribers a message to this channel has.
    pub fn count(&self, sharded: bool, channel: &Bytes) -> u64 {
        let key = (if sharded { Kind::Sharded } else { Kind::Channel }, channel.clone());
        let of_node = |known: &BTreeMap<(Kind, Bytes), u64>| {
            let patterns = known.range((Kind::Pattern, Bytes::new())..);
            let patterns = patterns.take_while(|((kind, _), _)| *kind == Kind::Pattern && !sharded);
            let matching = patterns.filter(|((_, pattern), _)| glob::matches(pattern, channel));
            matching.map(|(_, count)| count).chain(known.get(&key)).sum::<u64>()
        };
        let reachable = self.by_node.iter().filter(|(node, _)| !self.unreachable.contains(node));
        reachable.map(|(_, known)| of_node(known)).sum()
    }
}
