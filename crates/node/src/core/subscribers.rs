//! How many subscribers each channel has in the whole cluster.
//!
//! `PUBLISH` inside a transaction or a script must return that number before its message is sent.
//! Every node therefore tells the others when its own numbers change.

use api::channel::Kind;
use base::{Bytes, NodeId};
use state::keyspace::glob;
use std::collections::BTreeMap;

/// A channel or a pattern, and how many connections of one node subscribe to it.
pub(crate) type Count = (Kind, Bytes, u64);

#[derive(Debug, Default)]
pub(crate) struct Subscribers(BTreeMap<NodeId, BTreeMap<(Kind, Bytes), u64>>);

impl Subscribers {
    /// Stores new numbers of a node.
    pub fn update(&mut self, node: NodeId, counts: &[Count]) {
        let known = self.0.entry(node).or_default();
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
        self.0.remove(&node);
    }

    /// All numbers of a node.
    pub fn of_node(&self, node: NodeId) -> Vec<Count> {
        let known = self.0.get(&node).into_iter().flatten();
        known.map(|((kind, name), count)| (*kind, name.clone(), *count)).collect()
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
        self.0.values().map(of_node).sum()
    }
}
