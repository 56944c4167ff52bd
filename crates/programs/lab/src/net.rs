//! A scene's view of the simulated world: its clock, network, timers and narrator.

use crate::agenda::Agenda;
use crate::trace::{Flight, Ms, Node, Status, Tone, Weight};
use base::time::MILLISECOND;
use base::{Mono, Random, Time, Wall};
use std::collections::{BTreeMap, BTreeSet};

/// What every wall clock shows when a scene starts.
pub const WALL_START_MS: Ms = 1_000_000;

pub struct Net<E> {
    pub now: Ms,
    /// The node that is handling an event.
    pub me: Node,
    /// For the scene's own choices. Delays have separate generators.
    pub random: Random,
    pub(crate) hosts: Vec<Host>,
    pub(crate) agenda: Agenda<Due<E>>,
    pub(crate) flights: Vec<Flight>,
    /// Each link that is cut, with the lower node first.
    pub(crate) cuts: BTreeSet<(Node, Node)>,
    /// The sentences about the current event.
    pub(crate) said: Vec<(Weight, String)>,
    links: BTreeMap<(Node, Node), Link>,
}

pub(crate) struct Host {
    pub name: &'static str,
    pub status: Status,
    /// Counts crashes, which cancel timers.
    pub life: u32,
    pub clock_back: Ms,
}

struct Link {
    random: Random,
    delay: (Ms, Ms),
    last_arrival: Ms,
}

/// An event that waits for its time.
pub(crate) enum Due<E> {
    Message {
        id: usize,
        event: E,
    },
    /// `life` is `None` for an event of the script, which a restart does not cancel.
    Timer {
        node: Node,
        life: Option<u32>,
        event: E,
    },
    Deadline(Node),
}

impl<E> Net<E> {
    pub(crate) fn new(
        names: &[&'static str],
        seed: u64,
        delay: impl Fn(Node, Node) -> (Ms, Ms),
    ) -> Net<E> {
        let mut random = Random::new(seed);
        let pairs = (0..names.len()).flat_map(|a| (0..names.len()).map(move |b| (a, b)));
        let link =
            |(a, b)| ((a, b), Link { random: random.fork(), delay: delay(a, b), last_arrival: 0 });
        let links = pairs.map(link).collect();
        let host = |name: &&'static str| Host { name, status: Status::Up, life: 0, clock_back: 0 };
        Net {
            now: 0,
            me: 0,
            random,
            hosts: names.iter().map(host).collect(),
            agenda: Agenda::default(),
            flights: Vec::new(),
            cuts: BTreeSet::new(),
            said: Vec::new(),
            links,
        }
    }

    pub fn name(&self, node: Node) -> &'static str {
        self.hosts[node].name
    }

    /// What a failure detector would find out.
    pub fn is_up(&self, node: Node) -> bool {
        self.hosts[node].status == Status::Up
    }

    /// How many of the nodes `among` run and have a link to `from`, which may be one of them.
    pub fn reach(&self, from: Node, among: std::ops::Range<Node>) -> usize {
        let is_cut = |to: Node| self.cuts.contains(&(from.min(to), from.max(to)));
        among.filter(|to| self.is_up(*to) && !is_cut(*to)).count()
    }

    /// The current node's wall clock.
    pub fn wall_ms(&self) -> Ms {
        (WALL_START_MS + self.now).saturating_sub(self.hosts[self.me].clock_back)
    }

    /// The current node's clocks, as the cores take them.
    pub fn time(&self) -> Time {
        Time { mono: Mono(self.now * MILLISECOND), wall: Wall(self.wall_ms() * MILLISECOND) }
    }

    /// Sends a message. Messages on one link arrive in order.
    pub fn send(&mut self, to: Node, label: impl Into<String>, tone: Tone, event: E) {
        let link = self.links.get_mut(&(self.me, to)).expect("all nodes are linked");
        let delay = link.random.between(link.delay.0, link.delay.1);
        link.last_arrival = link.last_arrival.max(self.now + delay);
        let delay = link.last_arrival - self.now;
        self.send_with_delay(to, label, tone, delay, event);
    }

    /// Sends a message that later ones may overtake.
    pub fn send_with_delay(
        &mut self,
        to: Node,
        label: impl Into<String>,
        tone: Tone,
        delay: Ms,
        event: E,
    ) {
        let (from, sent, arrives) = (self.me, self.now, self.now + delay);
        self.agenda.schedule(arrives, Due::Message { id: self.flights.len(), event });
        self.flights.push(Flight {
            from,
            to,
            label: label.into(),
            tone,
            sent,
            arrives,
            lost: None,
        });
    }

    /// Sets a timer of the current node. A crash cancels it.
    pub fn after(&mut self, delay: Ms, event: E) {
        let life = Some(self.hosts[self.me].life);
        self.agenda.schedule(self.now + delay, Due::Timer { node: self.me, life, event });
    }

    /// Schedules an event of the script. It happens unless the node is down at that time.
    pub fn at(&mut self, at: Ms, node: Node, event: E) {
        self.agenda.schedule(at, Due::Timer { node, life: None, event });
    }

    /// Adds a sentence to the story.
    pub fn tell(&mut self, sentence: impl Into<String>) {
        self.said.push((Weight::Story, sentence.into()));
    }

    /// Explains a step that is too small for the story.
    pub fn note(&mut self, sentence: impl Into<String>) {
        self.said.push((Weight::Detail, sentence.into()));
    }
}

/// A core's deadline in a scene's time.
pub fn deadline_ms(deadline: Option<Mono>) -> Option<Ms> {
    deadline.map(|at| at.0.div_ceil(MILLISECOND))
}
