//! Which nodes are brokers, and which of them coordinates a group.

use crate::LISTENER;
use crate::wire::BrokerMetadata;
use base::checksum::hash64;
use kit::Node;
use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

/// How long Metadata goes on listing a broker that is down. Kafka does so until the broker's
/// session expires, and librdkafka relies on it: if a group's coordinator leaves the list before
/// the client has found the next one, `send_offsets_to_transaction` hangs.
const LISTED_WHILE_DOWN: Duration = Duration::from_secs(15);

/// When each node that is down was first seen to be so.
#[derive(Debug, Default)]
pub struct Outages(Mutex<BTreeMap<u64, Duration>>);

impl Outages {
    /// Whether all nodes were up when they were last observed.
    pub fn is_empty(&self) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).is_empty()
    }

    /// Notes which nodes are down, and returns since when they have been.
    pub fn observe(&self, nodes: &[Node], now: Duration) -> BTreeMap<u64, Duration> {
        let mut began = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let down = nodes.iter().filter(|node| !node.is_up());
        *began = down.map(|node| (node.id, *began.get(&node.id).unwrap_or(&now))).collect();
        began.clone()
    }

    /// The brokers that are down, but must still be listed.
    pub fn recent(&self, nodes: &[Node], now: Duration, tls: bool) -> Vec<BrokerMetadata> {
        let began = self.observe(nodes, now);
        let down = nodes.iter().filter(|node| !node.is_up());
        let recent = down.filter(|node| now < began[&node.id] + LISTED_WHILE_DOWN);
        recent.filter_map(|node| describe(node, tls)).collect()
    }
}

/// The brokers that a client can reach the way it reached us, with or without TLS. Those that are
/// about to stop are left out, so that clients have moved by then.
pub fn reachable(nodes: &[Node], tls: bool) -> Vec<BrokerMetadata> {
    nodes.iter().filter(|node| node.is_up()).filter_map(|node| describe(node, tls)).collect()
}

fn describe(node: &Node, tls: bool) -> Option<BrokerMetadata> {
    let address = if tls { &node.tls_listeners } else { &node.listeners }.get(LISTENER.name)?;
    Some(BrokerMetadata {
        id: node.id as i32,
        host: address.host.clone(),
        port: address.port.into(),
        rack: Some(node.zone.clone()).filter(|zone| !zone.is_empty()),
    })
}

/// The node that coordinates a group, by rendezvous hashing: when a node dies, only its own groups
/// move. Nodes may disagree for a while, which costs rebalances but never safety.
pub fn coordinator(nodes: &[Node], key: &str) -> Option<u64> {
    let listens = |node: &Node| {
        node.listeners.contains_key(LISTENER.name) || node.tls_listeners.contains_key(LISTENER.name)
    };
    let brokers = nodes.iter().filter(|node| node.is_up() && listens(node));
    Some(brokers.max_by_key(|node| (!node.draining, rank(key, node.id)))?.id)
}

/// Of the nodes that are available, the one with the highest rank coordinates a group.
pub fn rank(key: &str, node: u64) -> u64 {
    hash64(key.as_bytes(), node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_broker_is_listed_for_a_while_in_each_outage() {
        let address = handle::peers::Address { host: "localhost".into(), port: 9092 };
        let listeners = [(LISTENER.name.into(), address)].into();
        let (outages, node) = (Outages::default(), Node { id: 1, listeners, ..Node::default() });
        let is_recent = |(second, alive)| {
            let nodes = [Node { alive, ..node.clone() }];
            !outages.recent(&nodes, Duration::from_secs(second), false).is_empty()
        };
        let moments = [(0, true), (5, false), (19, false), (20, false), (30, true), (31, false)];
        assert_eq!(moments.map(is_recent), [false, true, true, false, false, true]);
    }
}
