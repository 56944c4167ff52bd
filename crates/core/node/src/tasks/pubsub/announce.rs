//! Tells the other nodes how many subscribers this one has (`core/subscribers.rs`).

use crate::core::Core;
use crate::core::effect::Link;
use crate::core::peer::Message;
use crate::core::subscribers::Count;
use api::channel::Kind;
use base::{Bytes, NodeId};
use std::collections::BTreeMap;
use std::ops::Bound;

/// A message ends once its names have this many bytes.
const MESSAGE_BYTES: usize = 256 << 10;

#[derive(Debug, Default)]
pub(super) struct Announcer {
    /// The peers that get every change. Each gets the whole list once, a message at a time, and
    /// has here the last name that it was sent until that is done.
    peers: BTreeMap<NodeId, Option<(Kind, Bytes)>>,
    /// Nothing is sent until this node has had a subscriber, or is asked.
    is_active: bool,
}

impl Announcer {
    /// Stores changes of this node's numbers, and sends every connected peer what it lacks.
    pub fn announce(&mut self, core: &mut Core, changes: &[Count]) {
        core.subscribers.update(core.me, changes);
        self.is_active |= !changes.is_empty();
        if !self.is_active {
            return;
        }
        for node in core.roster.linked().collect::<Vec<_>>() {
            if self.peers.contains_key(&node) && !send_changes(core, node, changes) {
                // It has missed a change, so it gets the whole list again.
                self.peers.remove(&node);
            }
            let from = match self.peers.get(&node) {
                Some(None) => continue,
                Some(Some(last)) => Bound::Excluded(last.clone()),
                None => Bound::Unbounded,
            };
            if core.outbox.has_room(node, Link::Normal) {
                let reset = from == Bound::Unbounded;
                let mut left = core.subscribers.of_node(core.me, from).peekable();
                let counts = one_message(&mut left);
                let last = counts.last().filter(|_| left.peek().is_some());
                self.peers.insert(node, last.map(|(kind, name, _)| (*kind, name.clone())));
                drop(left);
                core.send(node, &Message::Subscribers { reset, counts });
            }
        }
    }

    /// Has the whole list sent to a peer again.
    pub fn announce_all(&mut self, to: NodeId) {
        self.peers.remove(&to);
        self.is_active = true;
    }

    /// The link to a peer is down, so it may have missed changes.
    pub fn link_down(&mut self, core: &mut Core, node: NodeId) {
        self.peers.remove(&node);
        core.subscribers.set_reachable(node, false);
    }
}

/// Returns whether the link had room for all of them.
fn send_changes(core: &mut Core, to: NodeId, changes: &[Count]) -> bool {
    let mut left = changes.iter().cloned();
    while left.len() > 0 && core.outbox.has_room(to, Link::Normal) {
        core.send(to, &Message::Subscribers { reset: false, counts: one_message(&mut left) });
    }
    left.len() == 0
}

fn one_message(left: &mut impl Iterator<Item = Count>) -> Vec<Count> {
    let (mut counts, mut bytes) = (Vec::new(), 0);
    while bytes < MESSAGE_BYTES
        && let Some(count) = left.next()
    {
        bytes += 16 + count.1.len();
        counts.push(count);
    }
    counts
}
