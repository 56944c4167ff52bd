//! Chooses the nodes of a blob's slots.

use crate::cluster::Member;
use crate::message::{DiskStatus, NodeStatus};
use base::Random;
use base::codec::Writer;
use std::cmp::Ordering;

/// A member with its last status. It has none if it is dead or did not answer.
#[derive(Clone, Debug)]
pub struct Node {
    pub member: Member,
    pub status: Option<NodeStatus>,
}

impl Node {
    /// How many bytes it can take.
    pub fn room(&self) -> u64 {
        self.status.map_or(0, |status| status.free_bytes)
    }
}

/// How full a node or a disk is: the share of its space for files that live fragments take.
#[derive(Clone, Copy, Debug)]
pub struct Load {
    live: u64,
    /// Zero for one that should be empty.
    capacity: u64,
}

impl Load {
    pub fn of(disk: &DiskStatus) -> Load {
        let capacity = if disk.is_draining { 0 } else { disk.volume_bytes + disk.free_bytes };
        Load { live: disk.live_bytes, capacity }
    }

    pub fn of_node(node: &NodeStatus) -> Load {
        Load { live: node.live_bytes, capacity: node.volume_bytes + node.free_bytes }
    }

    pub fn compare(self, other: Load) -> Ordering {
        let must_empty = |load: Load| load.capacity == 0;
        let by_share = self.weight(other).cmp(&other.weight(self));
        must_empty(self).cmp(&must_empty(other)).then(by_share)
    }

    /// Whether it is fuller by more than a tenth. Smaller differences are not worth a move.
    pub fn exceeds(self, other: Load) -> bool {
        self.weight(other) / 11 * 10 > other.weight(self)
    }

    /// Passes bytes on, unless the other would be the fuller one then, and returns whether it did.
    /// Because of that condition, moves come to an end.
    pub fn give(&mut self, other: &mut Load, bytes: u64) -> bool {
        let giver = Load { live: self.live.saturating_sub(bytes), ..*self };
        let taker = Load { live: other.live + bytes, ..*other };
        let improves = other.capacity > 0 && giver.compare(taker).is_ge();
        if improves {
            (*self, *other) = (giver, taker);
        }
        improves
    }

    /// Its share, on a denominator that it has in common with another.
    fn weight(self, other: Load) -> u128 {
        u128::from(self.live) * u128::from(other.capacity)
    }
}

/// A hash of everything about the nodes that calls for a repair pass when it changes.
pub fn situation(nodes: &[Node]) -> u64 {
    let mut out = Writer::new();
    for node in nodes {
        out.u64(node.member.id);
        out.bool(node.member.draining);
        out.bool(node.room() > 0);
        out.option(node.status, |out, status| {
            out.u64(status.repair_token);
            out.u64(status.membership);
        });
    }
    base::checksum::hash64(&out.finish(), 0)
}

/// A hash of all that decides which nodes a new blob may get.
pub fn choices(nodes: &[Node]) -> u64 {
    let mut out = Writer::new();
    for node in nodes {
        out.u64(node.member.id);
        out.bool(node.member.draining);
        out.bool(node.room() > 0);
        out.blob(node.member.zone.as_bytes());
    }
    base::checksum::hash64(&out.finish(), 0)
}

/// A hash of who the members are, and which of them are draining.
pub fn membership<'a>(members: impl IntoIterator<Item = &'a Member>) -> u64 {
    let mut out = Writer::new();
    for member in members {
        out.u64(member.id);
        out.bool(member.draining);
    }
    base::checksum::hash64(&out.finish(), 0)
}

/// Chooses a node for each slot that has none among `nodes`, as far as there are any with room.
pub fn fill(nodes: &[Node], slots: &mut [Option<u64>], random: &mut Random) {
    for slot in slots.iter_mut() {
        slot.take_if(|id| !nodes.iter().any(|node| node.member.id == *id));
    }
    for slot in 0..slots.len() {
        if slots[slot].is_none() {
            let taken = Vec::from_iter(slots.iter().flatten().copied());
            slots[slot] = choose(nodes, &taken, random).map(|node| node.member.id);
            let is_new = slots[slot].is_none_or(|node| !taken.contains(&node));
            assert!(is_new, "a node would have two slots of a blob: {slots:?}");
        }
    }
}

/// How many of these slots are on nodes that are not draining.
pub fn staying(nodes: &[Node], slots: &[Option<u64>]) -> usize {
    let stays = |node: &&Node| !node.member.draining && slots.contains(&Some(node.member.id));
    nodes.iter().filter(stays).count()
}

/// A node for one more slot of a blob whose other slots are on `taken`.
///
/// Nodes that are not draining come first, and then the zones with the fewest of those slots. Among
/// equals, the chance of a node is in proportion to its free space.
pub fn choose<'a>(nodes: &'a [Node], taken: &[u64], random: &mut Random) -> Option<&'a Node> {
    let is_taken = |node: &&Node| taken.contains(&node.member.id);
    let rank = |node: &Node| {
        let in_zone = |other: &&Node| other.member.zone == node.member.zone;
        (node.member.draining, nodes.iter().filter(is_taken).filter(in_zone).count())
    };
    let mut candidates: Vec<&Node> =
        nodes.iter().filter(|node| node.room() > 0 && !is_taken(node)).collect();
    let best = candidates.iter().map(|node| rank(node)).min()?;
    candidates.retain(|node| rank(node) == best);
    let mut draw = random.u64() % candidates.iter().map(|node| node.room()).sum::<u64>();
    candidates.into_iter().find(|node| {
        let is_hit = draw < node.room();
        draw = draw.saturating_sub(node.room());
        is_hit
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(id: u64, zone: &str, free_bytes: u64) -> Node {
        let member = Member { id, zone: zone.into(), alive: true, draining: false };
        Node { member, status: Some(NodeStatus { free_bytes, ..NodeStatus::default() }) }
    }

    #[test]
    fn another_zone_comes_before_free_space() {
        let nodes = [node(1, "a", 900), node(2, "a", 900), node(3, "b", 1), node(4, "c", 0)];
        let random = &mut Random::new(1);
        assert_eq!(choose(&nodes, &[1], random).unwrap().member.id, 3);
        assert_eq!(choose(&nodes, &[1, 3], random).unwrap().member.id, 2);
        assert!(choose(&nodes, &[1, 2, 3], random).is_none());
    }

    #[test]
    fn nodes_are_chosen_in_proportion_to_their_free_space() {
        let (nodes, random) = ([node(1, "", 300), node(2, "", 100)], &mut Random::new(1));
        let first = (0..1000).filter(|_| choose(&nodes, &[], random).unwrap().member.id == 1);
        assert!((700..800).contains(&first.count()));
    }
}
