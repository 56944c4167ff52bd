//! Nodes that come and go.

use super::pack::encoded;
use super::{Answer, ClusterMap, NodeRecord, TAG_DRAINING, TAG_NODE, TAG_ZONE, check_node, place};
use crate::changes::{Change, Changes};
use base::{Incarnation, NodeId};

impl ClusterMap {
    /// Nodes that may have votes.
    pub fn active(&self) -> impl Iterator<Item = &NodeRecord> {
        self.nodes.values().filter(|record| !self.draining.contains(&record.node))
    }

    /// Whether a node was a member and is none any more.
    pub fn is_removed(&self, node: NodeId) -> bool {
        !self.nodes.contains_key(&node) && self.dead.iter().any(|(dead, _)| *dead == node)
    }

    pub(super) fn join(
        &mut self,
        incarnation: Incarnation,
        peer_address: &str,
        changes: &mut Changes,
    ) -> Result<NodeId, Answer> {
        let Some(example) = self.nodes.values().next() else {
            return Err(Answer::Invalid("cluster: it has no nodes yet"));
        };
        if incarnation == Incarnation(0) {
            return Err(Answer::Invalid("incarnation"));
        }
        if peer_address.is_empty() {
            return Err(Answer::Invalid("address"));
        }
        if let Some(known) = self.nodes.values().find(|node| node.incarnation == incarnation) {
            return Ok(known.node);
        }
        if self.dead.iter().any(|(_, dead)| *dead == incarnation) {
            return Err(Answer::Invalid("incarnation: it has left and can't come back"));
        }
        if let Some(known) = self.nodes.values().find(|node| node.peer_address == peer_address) {
            return Err(Answer::AddressTaken(known.node));
        }
        let record = NodeRecord {
            node: self.next_node(),
            incarnation,
            peer_address: peer_address.to_owned(),
            client_address: String::new(),
            http_address: String::new(),
            // It says so itself once it runs. Until then it is no reason for others to wait.
            protocol_min: example.protocol_min,
            protocol_max: example.protocol_max,
            apply_level: self.apply_level,
        };
        check_node(&record)?;
        let node = record.node;
        self.put_node(record, changes);
        Ok(node)
    }

    /// The first number that no node ever had.
    fn next_node(&self) -> NodeId {
        let ever = self.nodes.keys().chain(self.dead.iter().map(|(node, _)| node));
        NodeId(ever.map(|node| node.0).max().unwrap_or_default() + 1)
    }

    pub(super) fn drain(
        &mut self,
        node: NodeId,
        draining: bool,
        changes: &mut Changes,
    ) -> Result<(), Answer> {
        if !self.nodes.contains_key(&node) {
            return Err(Answer::UnknownNode(node));
        }
        if draining == self.draining.contains(&node) {
            return Ok(());
        }
        if draining && self.active().count() == 1 {
            return Err(Answer::LastNode(node));
        }
        let place = place(TAG_DRAINING, &[node.0]);
        if draining {
            self.draining.insert(node);
            changes.push(Change::Put(place, encoded(|_| {})));
        } else {
            self.draining.remove(&node);
            changes.push(Change::Delete(place));
        }
        Ok(())
    }

    /// A node's zone; those without one share the empty name.
    pub fn zone_of(&self, node: NodeId) -> &str {
        self.zones.get(&node).map_or("", String::as_str)
    }

    pub(super) fn set_zone(
        &mut self,
        node: NodeId,
        zone: &str,
        changes: &mut Changes,
    ) -> Result<(), Answer> {
        if !self.nodes.contains_key(&node) {
            return Err(Answer::UnknownNode(node));
        }
        let plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
        if zone.len() > 63 || !zone.chars().all(plain) {
            return Err(Answer::Invalid("zone: its name has up to 63 letters, digits and -_."));
        }
        let place = place(TAG_ZONE, &[node.0]);
        if !zone.is_empty() {
            self.zones.insert(node, zone.to_owned());
            changes.push(Change::Put(place, encoded(|out| out.blob(zone.as_bytes()))));
        } else if self.zones.remove(&node).is_some() {
            changes.push(Change::Delete(place));
        }
        Ok(())
    }

    pub(super) fn remove(&mut self, node: NodeId, changes: &mut Changes) -> Result<(), Answer> {
        let Some(known) = self.nodes.get(&node) else {
            return if self.is_removed(node) { Ok(()) } else { Err(Answer::UnknownNode(node)) };
        };
        if !self.draining.contains(&node) {
            return Err(Answer::NotDrained(node));
        }
        self.release_pages(node, known.incarnation, changes);
        self.set_zone(node, "", changes)?;
        self.nodes.remove(&node);
        self.draining.remove(&node);
        changes.push(Change::Delete(place(TAG_NODE, &[node.0])));
        changes.push(Change::Delete(place(TAG_DRAINING, &[node.0])));
        // It may have been the one that held this up.
        self.raise_level(changes);
        Ok(())
    }
}
