//! Compares direct sending, flooding and Plumtree on a simulated cluster.
//!
//! Each link has a fixed delay of 10 to 50 ms, and each node sends 1 Gbit/s. One node publishes a
//! first message, which builds the tree, and then a series that is measured. Then some nodes fail
//! at once and a second series is published. The survivors get the new member list 2 s later.

use super::{Effect, Input, Message, MessageId, Options, Origin, Overlay, Plumtree};
use crate::ring::mix;
use base::codec::Writer;
use base::time::{MILLISECOND, SECOND};
use base::{Bytes, Mono, NodeId, Random, Time};
use std::collections::{BTreeMap, BTreeSet};

/// How long it takes until failed nodes are removed from the member list.
pub const DETECTION_NS: u64 = 2 * SECOND;
/// The time between two messages of a series.
pub const INTERVAL_NS: u64 = 50 * MILLISECOND;
/// How long a series may take to arrive before its messages count as lost.
const PATIENCE_NS: u64 = 60 * SECOND;
const NS_PER_BYTE: u64 = 8;
const PUBLISHER: Origin = Origin { node: NodeId(0), epoch: 1 };

/// A way to reach all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// The publisher sends a copy to every member.
    Direct,
    /// Every node forwards a new message to all of its neighbors.
    Flooding,
    /// Plumtree.
    Tree,
}

/// What to simulate.
#[derive(Clone, Copy, Debug)]
pub struct Scenario {
    /// The number of nodes, at least 2.
    pub nodes: u64,
    /// The number of messages in each series, at least 1.
    pub messages: u64,
    /// The size of a message.
    pub payload_bytes: usize,
    /// The share of the nodes that fail. The publisher and one other node always survive.
    pub fail_percent: u64,
    /// Chooses the delays and the nodes that fail.
    pub seed: u64,
}

/// What was counted during one series of messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Series {
    /// The deliveries that should happen: messages times live nodes other than the publisher.
    pub expected: u64,
    /// The deliveries that happened.
    pub delivered: u64,
    /// The payloads that live nodes received, including redundant ones.
    pub payloads: u64,
    /// The announcements, prunes and grafts that were sent.
    pub control: u64,
    /// The bytes that the publisher sent.
    pub publisher_bytes: u64,
    /// The longest time from publishing to a delivery.
    pub slowest_ns: u64,
}

/// Returns the series on the settled cluster and the series after the failure.
pub fn simulate(method: Method, scenario: Scenario) -> [Series; 2] {
    let mut cluster = Cluster::new(method, scenario);
    cluster.update_members();
    cluster.publish(1);
    // The last prunes are still under way when the last node has delivered.
    cluster.run_until(cluster.now + 200 * MILLISECOND, |_| false);
    let settled = cluster.publish(scenario.messages);
    cluster.fail();
    [settled, cluster.publish(scenario.messages)]
}

enum Event {
    Input(NodeId, Input),
    MembersChange,
}

struct Node {
    alive: bool,
    tree: Plumtree,
    tick_at: Option<u64>,
    /// When its network interface has sent everything that is queued.
    idle_at: u64,
    /// For the methods other than the tree: whom it sends to, and which messages it has seen.
    targets: Vec<NodeId>,
    seen: BTreeSet<u64>,
}

struct Cluster {
    method: Method,
    scenario: Scenario,
    now: u64,
    nodes: Vec<Node>,
    /// Keyed by time, and then by the order in which they were scheduled.
    events: BTreeMap<(u64, u64), Event>,
    scheduled: u64,
    published_at: Vec<u64>,
    /// The first sequence number of the series that is being counted.
    counted_from: u64,
    series: Series,
}

impl Cluster {
    fn new(method: Method, scenario: Scenario) -> Cluster {
        assert!(scenario.nodes >= 2, "a multicast needs a publisher and a receiver");
        let node = |id| Node {
            alive: true,
            tree: Plumtree::new(Options::default(), Origin { node: NodeId(id), ..PUBLISHER }),
            tick_at: None,
            idle_at: 0,
            targets: Vec::new(),
            seen: BTreeSet::new(),
        };
        Cluster {
            method,
            scenario,
            now: 0,
            nodes: (0..scenario.nodes).map(node).collect(),
            events: BTreeMap::new(),
            scheduled: 0,
            published_at: Vec::new(),
            counted_from: 1,
            series: Series::default(),
        }
    }

    fn members(&self) -> Vec<NodeId> {
        (0..).zip(&self.nodes).filter(|(_, node)| node.alive).map(|(id, _)| NodeId(id)).collect()
    }

    fn update_members(&mut self) {
        let members = self.members();
        let overlay = Overlay::new(&members, Overlay::RINGS);
        for &id in &members {
            let targets = match self.method {
                Method::Direct if id == PUBLISHER.node => members[1..].to_vec(),
                Method::Direct => Vec::new(),
                Method::Flooding | Method::Tree => overlay.neighbors(id),
            };
            self.step(id, Input::Neighbors(targets));
        }
    }

    fn fail(&mut self) {
        let Scenario { nodes, fail_percent, seed, .. } = self.scenario;
        let mut random = Random::new(seed);
        let mut candidates: Vec<usize> = (1..self.nodes.len()).collect();
        for _ in 0..(nodes * fail_percent / 100).min(nodes - 2) {
            let victim = candidates.swap_remove(random.below(candidates.len() as u64) as usize);
            self.nodes[victim].alive = false;
        }
        self.schedule(self.now + DETECTION_NS, Event::MembersChange);
    }

    fn publish(&mut self, messages: u64) -> Series {
        let expected = messages * (self.members().len() as u64 - 1);
        self.series = Series { expected, ..Series::default() };
        self.counted_from = self.published_at.len() as u64 + 1;
        let payload = Bytes::from(vec![0; self.scenario.payload_bytes]);
        for _ in 0..messages {
            self.published_at.push(self.now);
            self.step(PUBLISHER.node, Input::Publish(payload.clone()));
            self.run_until(self.now + INTERVAL_NS, |_| false);
        }
        self.run_until(self.now + PATIENCE_NS, |series| series.delivered == series.expected);
        // Redundant copies that are still under way belong to this series.
        self.run_until(self.now + 100 * MILLISECOND, |_| false);
        self.series
    }

    fn run_until(&mut self, end: u64, done: impl Fn(&Series) -> bool) {
        while !done(&self.series) {
            let Some(entry) = self.events.first_entry().filter(|it| it.key().0 <= end) else {
                self.now = end;
                return;
            };
            self.now = entry.key().0;
            match entry.remove() {
                Event::Input(id, input) => self.step(id, input),
                Event::MembersChange => self.update_members(),
            }
        }
    }

    fn schedule(&mut self, at: u64, event: Event) {
        self.scheduled += 1;
        self.events.insert((at, self.scheduled), event);
    }

    fn step(&mut self, id: NodeId, input: Input) {
        let node = &mut self.nodes[id.0 as usize];
        if !node.alive {
            return;
        }
        if let Input::Message { message: Message::Payload { id, .. }, .. } = &input {
            self.series.payloads += u64::from(id.sequence >= self.counted_from);
        }
        let mut effects = Vec::new();
        if self.method == Method::Tree {
            node.tree.step(Time { mono: Mono(self.now), ..Time::default() }, input, &mut effects);
            node.tick_at.take_if(|at| *at <= self.now);
            if let Some(Mono(at)) = node.tree.deadline()
                && node.tick_at.is_none_or(|scheduled| at < scheduled)
            {
                node.tick_at = Some(at);
                self.schedule(at.max(self.now), Event::Input(id, Input::Tick));
            }
        } else {
            node.forward(input, &mut effects);
        }
        effects.into_iter().for_each(|effect| self.carry_out(id, effect));
    }

    fn carry_out(&mut self, from: NodeId, effect: Effect) {
        match effect {
            Effect::Send { to, message } => self.send(from, to, message),
            Effect::Deliver { id, .. } => {
                if from != PUBLISHER.node && id.sequence >= self.counted_from {
                    let took = self.now - self.published_at[id.sequence as usize - 1];
                    self.series.delivered += 1;
                    self.series.slowest_ns = self.series.slowest_ns.max(took);
                }
            }
            Effect::Gap { .. } => {}
        }
    }

    fn send(&mut self, from: NodeId, to: NodeId, message: Message) {
        let bytes = encoded_len(&message);
        self.series.control += u64::from(!matches!(message, Message::Payload { .. }));
        self.series.publisher_bytes += if from == PUBLISHER.node { bytes } else { 0 };
        let node = &mut self.nodes[from.0 as usize];
        node.idle_at = node.idle_at.max(self.now) + bytes * NS_PER_BYTE;
        let link = mix(mix(from.0.min(to.0) ^ mix(self.scenario.seed)) ^ from.0.max(to.0));
        let arrival = node.idle_at + 10 * MILLISECOND + link % (40 * MILLISECOND);
        self.schedule(arrival, Event::Input(to, Input::Message { from, message }));
    }
}

impl Node {
    /// Direct sending and flooding: a message that is new goes to all targets but its sender.
    fn forward(&mut self, input: Input, effects: &mut Vec<Effect>) {
        let (from, id, payload) = match input {
            Input::Neighbors(targets) => return self.targets = targets,
            Input::Publish(payload) => {
                let sequence = self.seen.len() as u64 + 1;
                (PUBLISHER.node, MessageId { origin: PUBLISHER, sequence }, payload)
            }
            Input::Message { from, message: Message::Payload { id, payload } } => {
                (from, id, payload)
            }
            _ => return,
        };
        if self.seen.insert(id.sequence) {
            for &to in self.targets.iter().filter(|to| **to != from) {
                let message = Message::Payload { id, payload: payload.clone() };
                effects.push(Effect::Send { to, message });
            }
            effects.push(Effect::Deliver { id, payload });
        }
    }
}

/// The size of a message on the wire, without copying its payload.
fn encoded_len(message: &Message) -> u64 {
    let mut out = Writer::with_capacity(32);
    let Message::Payload { id, payload } = message else {
        message.encode(&mut out);
        return out.len() as u64;
    };
    Message::Payload { id: *id, payload: Bytes::new() }.encode(&mut out);
    out.varint(payload.len() as u64);
    (out.len() - 1 + payload.len()) as u64
}
