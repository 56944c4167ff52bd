//! Application-layer multicast with Plumtree: every node gets every message, and about once.
//!
//! Sending directly costs the publisher one copy for each node. Flooding an overlay spreads that
//! work, but every node receives a copy from each of its neighbors. Plumtree (Leitão, Pereira and
//! Rodrigues, "Epidemic Broadcast Trees", 2007) starts by flooding and *prunes* the links that
//! brought a redundant copy, which leaves a spanning tree. Pruned links carry only short
//! announcements. A node that hears of a message and does not get it in time *grafts* the link to
//! the announcer back into the tree.
//!
//! ```text
//! n2 -> n3   Payload n1#1    n3 already has it from its parent n1
//! n3 -> n2   Prune n1        n2 will only announce n1's messages to n3
//! n2 -> n3   Announce n1#2   the link from n1 to n3 has failed, so the payload does not come
//! n3 -> n2   Graft n1#2      n2 becomes n3's parent and sends everything from #2 on
//! ```
//!
//! Unlike the paper, we keep one tree for each origin, so concurrent publishers do not prune each
//! other's links. We also number each origin's messages, so one announcement covers all earlier
//! ones.
//!
//! # Guarantees
//!
//! A node delivers each origin's messages in order and at most once. It delivers all of them if it
//! can reach a node that still retains them; otherwise it reports an [`Effect::Gap`] and continues.
//! Memory is bounded by [`Options`], plus a few words for each origin and neighbor.
//!
//! # What the owner must do
//!
//! Build an [`Overlay`] from the members that are alive and pass this node's neighbors whenever it
//! changes. Messages may be lost, repeated and reordered. A node that starts is sent what its
//! neighbors still retain, so an owner that does not want earlier messages must put a time into
//! the payload. The payload is opaque: for pub/sub it holds the channel and the message.

mod message;
mod overlay;
mod retained;
pub mod simulate;
#[cfg(test)]
mod tests;

pub use message::{Message, MessageId, Origin};
pub use overlay::Overlay;

use base::time::{MILLISECOND, SECOND};
use base::{Bytes, Mono, NodeId, Time};
use retained::{Retained, cost};
use std::collections::{BTreeMap, BTreeSet};

/// Settings of a [`Plumtree`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Options {
    /// How long announcements are collected before they are sent. Default 100 ms: a busy origin
    /// then costs ten small messages a second on each pruned link.
    pub announce_ns: u64,
    /// How long a node waits for an announced message before it grafts. Default 250 ms: longer
    /// than the tree usually lags behind an announcement.
    pub graft_ns: u64,
    /// How often recent messages are announced again to all neighbors. Default 2 s: this only
    /// repairs the loss of an origin's last message or announcement.
    pub repeat_ns: u64,
    /// How long a delivered message is retained for neighbors. Default 30 s: several times what it
    /// takes to notice failed nodes and to repair the overlay.
    pub retain_ns: u64,
    /// The most bytes that are retained; the oldest messages go first. Default 32 MiB.
    pub retain_bytes_max: usize,
    /// The most bytes that wait for an earlier message. Default 8 MiB. Messages beyond that are
    /// dropped and fetched again later.
    pub reorder_bytes_max: usize,
    /// The most bytes that answer one graft, unless a single message is larger. Default 4 MiB.
    pub repair_bytes_max: usize,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            announce_ns: 100 * MILLISECOND,
            graft_ns: 250 * MILLISECOND,
            repeat_ns: 2 * SECOND,
            retain_ns: 30 * SECOND,
            retain_bytes_max: 32 << 20,
            reorder_bytes_max: 8 << 20,
            repair_bytes_max: 4 << 20,
        }
    }
}

/// What happened.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Input {
    /// The deadline came.
    Tick,
    /// Send a payload to all nodes, including this one.
    Publish(Bytes),
    /// These are the node's neighbors from now on.
    Neighbors(Vec<NodeId>),
    /// The link to a neighbor works again, and messages may have been lost on it.
    Reconnected(NodeId),
    /// A node left the cluster for good, longer ago than messages are retained.
    Forget(NodeId),
    /// A message arrived.
    Message {
        /// The node that sent it.
        from: NodeId,
        /// What it said.
        message: Message,
    },
}

/// What must follow, in this order.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Effect {
    /// Send a message. It may be lost.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: Message,
    },
    /// Hand a payload to the application.
    Deliver {
        /// Its origin and sequence number.
        id: MessageId,
        /// The payload.
        payload: Bytes,
    },
    /// Some messages of an origin will never be delivered here.
    Gap {
        /// The first of them.
        first: MessageId,
        /// How many.
        count: u64,
    },
}

/// One node's part in the multicast.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Plumtree {
    options: Options,
    me: Origin,
    neighbors: Vec<NodeId>,
    /// The latest epoch of each origin.
    streams: BTreeMap<NodeId, Stream>,
    /// The origins of which a neighbor has messages that this node lacks.
    repairs: BTreeMap<NodeId, Repair>,
    /// Payloads that arrived before an earlier one, with their senders.
    early: BTreeMap<MessageId, (NodeId, Bytes)>,
    early_bytes: usize,
    retained: Retained,
    /// The origins with deliveries that are not announced yet.
    unannounced: BTreeSet<NodeId>,
    announce_at: Option<Mono>,
    repeat_at: Option<Mono>,
}

/// One origin's messages and this node's place in that origin's tree.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Stream {
    /// The last message that was delivered or skipped; its sequence number is 0 at first.
    last: MessageId,
    /// When `last` changed. It is announced repeatedly for as long as messages are retained.
    advanced_at: Option<Mono>,
    /// The one neighbor that should send payloads. Any other that does is pruned.
    parent: Option<NodeId>,
    /// The neighbors that get announcements in place of payloads.
    lazy: BTreeSet<NodeId>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Repair {
    graft_at: Mono,
    /// The neighbors that are ahead of this node, with their last sequence numbers. Never empty.
    ahead: BTreeMap<NodeId, u64>,
}

impl Plumtree {
    /// A node without neighbors. Its epoch must be higher each time that the node starts.
    pub fn new(options: Options, me: Origin) -> Plumtree {
        Plumtree {
            options,
            me,
            neighbors: Vec::new(),
            streams: BTreeMap::new(),
            repairs: BTreeMap::new(),
            early: BTreeMap::new(),
            early_bytes: 0,
            retained: Retained::default(),
            unannounced: BTreeSet::new(),
            announce_at: None,
            repeat_at: None,
        }
    }

    /// Something happened at `now`; whatever must follow is pushed onto `effects`.
    pub fn step(&mut self, now: Time, input: Input, effects: &mut Vec<Effect>) {
        let now = now.mono;
        match input {
            Input::Tick => self.tick(now, effects),
            Input::Publish(payload) => {
                let stream = self.streams.entry(self.me.node).or_insert(Stream::new(self.me));
                let id = stream.last.next();
                self.deliver(now, self.me.node, id, payload, effects);
            }
            Input::Neighbors(neighbors) => self.set_neighbors(neighbors, effects),
            Input::Reconnected(neighbor) => self.announce_all(neighbor, effects),
            Input::Forget(node) if node == self.me.node => {}
            Input::Forget(node) => self.forget(node),
            Input::Message { from, message } => self.receive(now, from, message, effects),
        }
    }

    /// When to call [`Plumtree::step`] with [`Input::Tick`] if nothing else happens first.
    pub fn deadline(&self) -> Option<Mono> {
        let grafts = self.repairs.values().map(|repair| repair.graft_at);
        grafts.chain(self.announce_at).chain(self.repeat_at).min()
    }

    /// The neighbor from which this node expects `origin`'s payloads.
    pub fn parent(&self, origin: NodeId) -> Option<NodeId> {
        self.streams.get(&origin)?.parent
    }

    /// The bytes that retained and early payloads take.
    pub fn bytes(&self) -> usize {
        self.retained.bytes() + self.early_bytes
    }

    fn receive(&mut self, now: Mono, from: NodeId, message: Message, effects: &mut Vec<Effect>) {
        match message {
            Message::Payload { id, payload } => self.payload(now, from, id, payload, effects),
            Message::Announce(ids) => ids.into_iter().for_each(|id| self.heard_of(now, from, id)),
            Message::Prune(origin) => {
                if self.neighbors.contains(&from)
                    && let Some(stream) = self.stream(origin)
                {
                    stream.lazy.insert(from);
                }
            }
            Message::Graft(first) => self.grafted(from, first, effects),
            Message::Expired { first, count } => self.skip(now, first, count, effects),
        }
    }

    fn payload(
        &mut self,
        now: Mono,
        from: NodeId,
        id: MessageId,
        payload: Bytes,
        effects: &mut Vec<Effect>,
    ) {
        let is_own = id.origin.node == self.me.node;
        let Some(stream) = self.stream(id.origin) else { return };
        let next = stream.last.next();
        if id >= next && !is_own {
            stream.parent.get_or_insert(from);
        }
        if stream.parent != Some(from) {
            effects.push(Effect::Send { to: from, message: Message::Prune(id.origin) });
        }
        if is_own || id < next {
            return;
        }
        if id == next {
            self.deliver(now, from, id, payload, effects);
            self.deliver_early(now, id.origin.node, effects);
            return;
        }
        // A node forwards only what it has delivered, so the sender has the earlier messages.
        self.heard_of(now, from, id);
        let fits = self.early_bytes + cost(&payload) <= self.options.reorder_bytes_max;
        if fits && !self.early.contains_key(&id) {
            self.early_bytes += cost(&payload);
            self.early.insert(id, (from, payload));
        }
    }

    /// Delivers the next message of a stream and forwards it down the tree.
    fn deliver(
        &mut self,
        now: Mono,
        from: NodeId,
        id: MessageId,
        payload: Bytes,
        effects: &mut Vec<Effect>,
    ) {
        let stream = &self.streams[&id.origin.node];
        assert_eq!(id, stream.last.next(), "messages are delivered in order");
        for &to in self.neighbors.iter().filter(|it| **it != from && !stream.lazy.contains(it)) {
            let message = Message::Payload { id, payload: payload.clone() };
            effects.push(Effect::Send { to, message });
        }
        self.retained.push(now, id, payload.clone(), self.options.retain_bytes_max);
        self.advance(now, id);
        effects.push(Effect::Deliver { id, payload });
    }

    /// Moves a stream on to `last`, which the neighbors will be told.
    fn advance(&mut self, now: Mono, last: MessageId) {
        let stream = self.streams.get_mut(&last.origin.node).expect("the stream was created");
        (stream.last, stream.advanced_at) = (last, Some(now));
        self.unannounced.insert(last.origin.node);
        self.announce_at.get_or_insert(Mono(now.0 + self.options.announce_ns));
        self.repeat_at.get_or_insert(Mono(now.0 + self.options.repeat_ns));
    }

    /// After progress in a stream: delivers what waited for it, and postpones or ends the repair.
    fn deliver_early(&mut self, now: Mono, origin: NodeId, effects: &mut Vec<Effect>) {
        let mut next = self.streams[&origin].last.next();
        while let Some((from, payload)) = self.early.remove(&next) {
            self.early_bytes -= cost(&payload);
            self.deliver(now, from, next, payload, effects);
            next = next.next();
        }
        if let Some(repair) = self.repairs.get_mut(&origin) {
            repair.ahead.retain(|_, last| *last >= next.sequence);
            repair.graft_at = Mono(now.0 + self.options.graft_ns);
            if repair.ahead.is_empty() {
                self.repairs.remove(&origin);
            }
        }
    }

    fn heard_of(&mut self, now: Mono, from: NodeId, id: MessageId) {
        let wanted = id.origin.node != self.me.node && self.neighbors.contains(&from);
        if wanted && self.stream(id.origin).is_some_and(|stream| stream.last < id) {
            let graft_at = Mono(now.0 + self.options.graft_ns);
            let repair = Repair { graft_at, ahead: BTreeMap::new() };
            let ahead = &mut self.repairs.entry(id.origin.node).or_insert(repair).ahead;
            let last = ahead.entry(from).or_default();
            *last = id.sequence.max(*last);
        }
    }

    /// A neighbor wants payloads from `first` on.
    fn grafted(&mut self, to: NodeId, first: MessageId, effects: &mut Vec<Effect>) {
        let Some(stream) = self.stream(first.origin) else { return };
        stream.lazy.remove(&to);
        let last = stream.last;
        let (mut next, mut sent_bytes) = (first, 0);
        while next <= last && sent_bytes < self.options.repair_bytes_max {
            let message = match self.retained.first_between(next, last) {
                Some((id, payload)) if id == next => {
                    sent_bytes += cost(payload);
                    next = id.next();
                    Message::Payload { id, payload: payload.clone() }
                }
                later => {
                    let first = std::mem::replace(&mut next, later.map_or(last.next(), |it| it.0));
                    Message::Expired { first, count: next.sequence - first.sequence }
                }
            };
            effects.push(Effect::Send { to, message });
        }
    }

    /// Gives up on messages that the parent no longer has, except those that already wait here.
    fn skip(&mut self, now: Mono, first: MessageId, count: u64, effects: &mut Vec<Effect>) {
        let node = first.origin.node;
        let end = MessageId { sequence: first.sequence + count, ..first };
        while node != self.me.node
            && let Some(stream) = self.streams.get(&node)
            && (first..end).contains(&stream.last.next())
        {
            let next = stream.last.next();
            let resume = self.early.range(next..end).next().map_or(end, |(id, _)| *id);
            self.advance(now, MessageId { sequence: resume.sequence - 1, ..resume });
            effects.push(Effect::Gap { first: next, count: resume.sequence - next.sequence });
            self.deliver_early(now, node, effects);
        }
    }

    fn tick(&mut self, now: Mono, effects: &mut Vec<Effect>) {
        for (origin, repair) in self.repairs.iter_mut().filter(|(_, it)| it.graft_at <= now) {
            let stream = self.streams.get_mut(origin).expect("a repair belongs to a stream");
            // The neighbors take turns, since the one that was asked last may have failed.
            let later = repair.ahead.keys().find(|node| Some(**node) > stream.parent);
            let to = *later.or(repair.ahead.keys().next()).expect("some neighbor is ahead");
            stream.parent = Some(to);
            repair.graft_at = Mono(now.0 + self.options.graft_ns);
            effects.push(Effect::Send { to, message: Message::Graft(stream.last.next()) });
        }
        if self.announce_at.take_if(|at| *at <= now).is_some() {
            let origins = std::mem::take(&mut self.unannounced);
            for &to in &self.neighbors {
                let streams = origins.iter().filter_map(|origin| self.streams.get(origin));
                let lazy = streams.filter(|it| it.lazy.contains(&to) && it.parent != Some(to));
                announce(to, lazy.map(|stream| stream.last).collect(), effects);
            }
        }
        if self.repeat_at.take_if(|at| *at <= now).is_some() {
            self.retained.expire(now, self.options.retain_ns);
            let is_recent = |at| now.since(at) < self.options.retain_ns;
            let recent = self.streams.values().filter(|it| it.advanced_at.is_some_and(is_recent));
            let ids: Vec<MessageId> = recent.map(|stream| stream.last).collect();
            self.neighbors.iter().for_each(|to| announce(*to, ids.clone(), effects));
            if !ids.is_empty() || self.retained.bytes() > 0 {
                self.repeat_at = Some(Mono(now.0 + self.options.repeat_ns));
            }
        }
    }

    fn set_neighbors(&mut self, mut neighbors: Vec<NodeId>, effects: &mut Vec<Effect>) {
        neighbors.retain(|node| *node != self.me.node);
        neighbors.sort_unstable();
        neighbors.dedup();
        let former = std::mem::replace(&mut self.neighbors, neighbors);
        let added = || self.neighbors.iter().copied().filter(|node| !former.contains(node));
        for stream in self.streams.values_mut() {
            // A new neighbor has a parent already, or it will graft after the announcement.
            stream.lazy.retain(|node| self.neighbors.contains(node));
            stream.lazy.extend(added());
            stream.parent.take_if(|node| !self.neighbors.contains(node));
        }
        self.repairs.retain(|_, repair| {
            repair.ahead.retain(|node, _| self.neighbors.contains(node));
            !repair.ahead.is_empty()
        });
        added().for_each(|node| self.announce_all(node, effects));
    }

    fn announce_all(&self, to: NodeId, effects: &mut Vec<Effect>) {
        let lasts = self.streams.values().map(|stream| stream.last);
        announce(to, lasts.filter(|id| id.sequence > 0).collect(), effects);
    }

    /// The stream of `origin`, which replaces that of an earlier epoch. There is none for an epoch
    /// that was replaced, or for another epoch of this node.
    fn stream(&mut self, origin: Origin) -> Option<&mut Stream> {
        if origin.node == self.me.node && origin != self.me {
            return None;
        }
        if self.streams.get(&origin.node).is_some_and(|stream| stream.last.origin < origin) {
            self.forget(origin.node);
        }
        let stream = self.streams.entry(origin.node).or_insert_with(|| Stream::new(origin));
        (stream.last.origin == origin).then_some(stream)
    }

    fn forget(&mut self, node: NodeId) {
        self.streams.remove(&node);
        self.repairs.remove(&node);
        self.early.retain(|id, _| id.origin.node != node);
        self.early_bytes = self.early.values().map(|(_, payload)| cost(payload)).sum();
    }
}

impl Stream {
    fn new(origin: Origin) -> Stream {
        let last = MessageId { origin, sequence: 0 };
        Stream { last, advanced_at: None, parent: None, lazy: BTreeSet::new() }
    }
}

fn announce(to: NodeId, ids: Vec<MessageId>, effects: &mut Vec<Effect>) {
    if !ids.is_empty() {
        effects.push(Effect::Send { to, message: Message::Announce(ids) });
    }
}
