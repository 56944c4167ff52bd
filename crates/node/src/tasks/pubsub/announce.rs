//! Tells the other nodes how many subscribers this one has (`core/subscribers.rs`).

use crate::core::Core;
use crate::core::levels::SUBSCRIBERS_LEVEL;
use crate::core::peer::Message;
use crate::core::subscribers::Count;
use base::NodeId;
use std::collections::BTreeSet;

/// A message ends once its names have this many bytes.
const MESSAGE_BYTES: usize = 256 << 10;

#[derive(Debug, Default)]
pub(super) struct Announcer {
    /// The peers that know all numbers, and need only the changes.
    informed: BTreeSet<NodeId>,
}

impl Announcer {
    /// Stores changes of this node's numbers, and brings every connected peer up to date.
    pub fn announce(&mut self, core: &mut Core, changes: &[Count]) {
        core.subscribers.update(core.me, changes);
        if core.apply_level < SUBSCRIBERS_LEVEL {
            return;
        }
        for node in core.roster.linked().collect::<Vec<_>>() {
            let is_informed = self.informed.contains(&node);
            if is_informed && changes.is_empty() {
                continue;
            }
            // A peer that misses a change gets all numbers again, once its link has room.
            self.informed.remove(&node);
            let is_sent = core.outbox.has_room(node, false)
                && match is_informed {
                    true => send(core, node, false, changes),
                    false => send(core, node, true, &core.subscribers.of_node(core.me)),
                };
            if is_sent {
                self.informed.insert(node);
            }
        }
    }

    /// The link to a peer is down, so each side forgets the other's subscribers.
    pub fn link_down(&mut self, core: &mut Core, node: NodeId) {
        self.informed.remove(&node);
        core.subscribers.forget(node);
    }
}

/// Returns whether the link had room for all of them.
fn send(core: &mut Core, to: NodeId, mut reset: bool, mut left: &[Count]) -> bool {
    while core.outbox.has_room(to, false) {
        let mut bytes = 0;
        let fits = |(_, name, _): &&Count| {
            let has_room = bytes < MESSAGE_BYTES;
            bytes += 16 + name.len();
            has_room
        };
        let (counts, rest) = left.split_at(left.iter().take_while(fits).count());
        core.send(to, &Message::Subscribers { reset, counts: counts.to_vec() });
        if rest.is_empty() {
            return true;
        }
        (reset, left) = (false, rest);
    }
    false
}
