//! Which nodes are brokers, and which of them coordinates a group.

use crate::LISTENER;
use crate::wire::BrokerMetadata;
use base::checksum::hash64;
use kit::Node;

/// The brokers that a client can reach the way it reached us, with or without TLS.
pub fn reachable(nodes: &[Node], tls: bool) -> Vec<BrokerMetadata> {
    let describe = |node: &Node| {
        let address = if tls { &node.tls_listeners } else { &node.listeners }.get(LISTENER.name)?;
        let rack = Some(node.zone.clone()).filter(|zone| !zone.is_empty());
        Some(BrokerMetadata {
            id: node.id as i32,
            host: address.host.clone(),
            port: address.port.into(),
            rack,
        })
    };
    nodes.iter().filter(|node| node.alive).filter_map(describe).collect()
}

/// The node that coordinates a group, by rendezvous hashing: when a node dies, only its own groups
/// move. Nodes may disagree for a while, which costs rebalances but never safety.
pub fn coordinator(nodes: &[Node], key: &str) -> Option<u64> {
    let listens = |node: &Node| {
        node.listeners.contains_key(LISTENER.name) || node.tls_listeners.contains_key(LISTENER.name)
    };
    let brokers = nodes.iter().filter(|node| node.alive && listens(node));
    Some(brokers.max_by_key(|node| (!node.draining, hash64(key.as_bytes(), node.id)))?.id)
}
