//! What a node has seen of the others for itself, beside what the cluster's map says of them: who can be
//! reached, who has fallen silent, who is on the way out.

use base::{ClusterVersion, Incarnation, Mono, NodeId};
use state::meta::NodeRecord;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long a removed node is still spoken with.
const FAREWELL: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(crate) struct PeerRoster {
    links: BTreeSet<NodeId>,
    /// The release that each ran when it was last linked.
    releases: BTreeMap<NodeId, ClusterVersion>,
    /// Members that are not heard of, and since when.
    silent: BTreeMap<NodeId, Mono>,
    /// Those who were removed a moment ago, and until when they are spoken with.
    leaving: BTreeMap<NodeId, (Mono, NodeRecord)>,
    /// Those whom an operator gave up, until the map says so.
    given_up: BTreeSet<(NodeId, Incarnation)>,
}

impl PeerRoster {
    pub fn link_up(&mut self, node: NodeId) {
        self.links.insert(node);
    }

    pub fn link_down(&mut self, node: NodeId) {
        self.links.remove(&node);
    }

    pub fn is_linked(&self, node: NodeId) -> bool {
        self.links.contains(&node)
    }

    pub fn note_release(&mut self, node: NodeId, release: ClusterVersion) {
        self.releases.insert(node, release);
    }

    /// Whether a node ran the previous release when it was last linked.
    pub fn is_outdated(&self, node: NodeId) -> bool {
        self.releases.get(&node).is_some_and(|release| *release < ClusterVersion::LATEST)
    }

    /// Those to whom there is a link.
    pub fn linked(&self) -> impl Iterator<Item = NodeId> {
        self.links.iter().copied()
    }

    /// Remembers since when each member has been silent. `members` says which are heard now.
    pub fn note_silence(&mut self, members: &BTreeMap<NodeId, bool>, now: Mono) {
        self.silent.retain(|node, _| members.get(node) == Some(&false));
        for (node, _) in members.iter().filter(|(_, is_heard)| !**is_heard) {
            self.silent.entry(*node).or_insert(now);
        }
    }

    pub fn silent_since(&self, node: NodeId) -> Option<Mono> {
        self.silent.get(&node).copied()
    }

    /// Whether a member has been silent for at least so long.
    pub fn is_silent_for(&self, node: NodeId, long: Duration, now: Mono) -> bool {
        self.silent_since(node).is_some_and(|since| since + long <= now)
    }

    /// A node was removed, and is to hear of it before its link is closed.
    pub fn bid_farewell(&mut self, record: NodeRecord, now: Mono) {
        self.leaving.insert(record.node, (now + FAREWELL, record));
    }

    pub fn leaving(&self) -> impl Iterator<Item = &NodeRecord> {
        self.leaving.values().map(|(_, record)| record)
    }

    /// Forgets those who had time to hear of it; whether there were any.
    pub fn end_farewells(&mut self, now: Mono) -> bool {
        let before = self.leaving.len();
        self.leaving.retain(|_, (until, _)| *until > now);
        self.leaving.len() < before
    }

    pub fn give_up(&mut self, lives: impl Iterator<Item = (NodeId, Incarnation)>) {
        self.given_up.extend(lives);
    }

    pub fn is_given_up(&self, node: NodeId, incarnation: Incarnation) -> bool {
        self.given_up.contains(&(node, incarnation))
    }
}
