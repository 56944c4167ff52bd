//! Channels whose messages travel over a multicast tree (`algorithms::multicast`).
//!
//! The publisher's node decides by its own settings whether a message takes the tree. Every node
//! forwards and delivers what arrives, whatever its settings are.

use crate::core::Core;
use crate::core::effect::Link;
use crate::core::peer::Message;
use algorithms::multicast::{self, Effect, Input, Origin, Overlay, Plumtree};
use api::channel;
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, Mono, NodeId, Wall};
use state::keyspace::glob;

/// This node's part in the trees of all publishers.
#[derive(Debug)]
pub(crate) struct Multicast {
    /// None until the node has an epoch, which it gets only once a tree is used.
    tree: Option<Plumtree>,
    /// Another node uses the tree.
    is_wanted: bool,
    members: Vec<NodeId>,
    neighbors: Vec<NodeId>,
    /// Neighbors send a node that starts all that they retain. What is older than this is dropped.
    started: Wall,
}

impl Multicast {
    pub fn new(started: Wall) -> Multicast {
        let (members, neighbors) = (Vec::new(), Vec::new());
        Multicast { tree: None, is_wanted: false, members, neighbors, started }
    }

    /// Whether this node's settings send a channel over the tree.
    pub fn carries(core: &Core, channel: &[u8]) -> bool {
        core.options.multicast_channels.iter().any(|pattern| glob::matches(pattern, channel))
    }

    /// Whether it waits for [`Multicast::start`].
    pub fn needs_epoch(&self, core: &Core) -> bool {
        self.tree.is_none() && (self.is_wanted || !core.options.multicast_channels.is_empty())
    }

    /// The epoch must be higher than at any earlier start of this node.
    pub fn start(&mut self, node: NodeId, epoch: u64) {
        self.tree = Some(Plumtree::new(multicast::Options::default(), Origin { node, epoch }));
    }

    pub fn is_started(&self) -> bool {
        self.tree.is_some()
    }

    /// Whether the links to all neighbors can take another message.
    pub fn has_room(&self, core: &Core) -> bool {
        self.neighbors.iter().all(|node| core.outbox.has_room(*node, Link::Normal))
    }

    pub fn deadline(&self) -> Option<Mono> {
        self.tree.as_ref()?.deadline()
    }

    /// Rebuilds the overlay if other nodes are alive than before. `members` are in order.
    pub fn set_members(&mut self, core: &mut Core, members: Vec<NodeId>) {
        if members != self.members {
            // A small cluster gets fewer rings, or every node would be the publisher's neighbor.
            let rings = u64::from(members.len().max(4).ilog2() - 1).min(Overlay::RINGS);
            self.neighbors = Overlay::new(&members, rings).neighbors(core.me);
            self.members = members;
            let delivered = self.step(core, Input::Neighbors(self.neighbors.clone()));
            assert!(delivered.is_empty(), "new neighbors bring no message by themselves");
        }
    }

    /// Sends a message to all nodes, and returns it for the subscribers of this one.
    pub fn publish(
        &mut self,
        core: &mut Core,
        message: &channel::Message,
    ) -> Vec<channel::Message> {
        let mut out = Writer::with_capacity(message.channel.len() + message.text.len() + 24);
        out.u64(core.now.wall.max(self.started).0);
        out.bool(message.sharded);
        out.blob(&message.channel);
        out.blob(&message.text);
        self.step(core, Input::Publish(out.finish()))
    }

    /// Takes a step, and returns the messages for the subscribers of this node.
    pub fn step(&mut self, core: &mut Core, input: Input) -> Vec<channel::Message> {
        self.is_wanted |= matches!(input, Input::Message { .. });
        let (mut effects, mut delivered) = (Vec::new(), Vec::new());
        if let Some(tree) = &mut self.tree {
            tree.step(core.now, input, &mut effects);
        }
        for effect in effects {
            match effect {
                // What does not fit on a link is announced later, and then fetched.
                Effect::Send { to, .. } if !core.outbox.has_room(to, Link::Normal) => {}
                Effect::Send { to, message } => core.send(to, &Message::Multicast(message)),
                Effect::Deliver { payload, .. } => match decode(payload) {
                    Ok((sent, message)) if sent >= self.started => delivered.push(message),
                    Ok(_) => {}
                    Err(error) => tracing::error!(node = %core.me, "a multicast message: {error}"),
                },
                // A node that has just started lacks the beginning of every publisher's messages.
                Effect::Gap { first, .. } if first.sequence == 1 => {}
                Effect::Gap { first, count } => tracing::warn!(
                    node = %core.me,
                    "{count} multicast messages of {} did not arrive in time and are lost here",
                    first.origin.node
                ),
            }
        }
        delivered
    }
}

fn decode(payload: Bytes) -> Result<(Wall, channel::Message), DecodeError> {
    let mut r = Reader::new(payload);
    let (sent, sharded, channel, text) = (Wall(r.u64()?), r.bool()?, r.blob()?, r.blob()?);
    Ok((sent, channel::Message { sharded, channel, text }))
}
