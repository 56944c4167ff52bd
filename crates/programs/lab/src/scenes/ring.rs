//! Hash modulo N beside consistent hashing, while nodes join and leave.

use super::{Listing, Request, Setting};
use crate::fault::Action;
use crate::net::Net;
use crate::placement::{Method, hashes};
use crate::trace::{Chart, Check, Ms, Node, Place, State, Tone};
use crate::world::Scene;
use algorithms::ring::mix;
use base::NodeId;
use std::collections::{BTreeMap, BTreeSet};

pub const LISTING: Listing = Listing {
    id: "ring",
    group: "Distribution",
    title: "Modulo N beside the ring",
    summary: "The same 60 keys of a cache are placed in two ways. With hash modulo N, most keys \
        move whenever N changes. On a ring, a key belongs to the next point clockwise, so only \
        the keys of the node that came or went move.",
    hint: "Give each node one point, and see how unevenly the ring is divided.",
    shipped: Some("both placement functions, as in `underpin ring`"),
    model: Some("the member list and the transfer of keys"),
    settings: &[Setting {
        name: "points",
        label: "Points per node",
        choices: &["1", "4", "16", "256"],
        default: "16",
    }],
    run: |request| request.play(Ring::new(request)),
};

const SERVERS: usize = 5;
const DIRECTORY: Node = SERVERS;
const KEYS: u64 = 60;
const SLICES: u64 = 360;
const TITLES: [&str; 2] = ["modulo N", "ring"];

enum Event {
    Poll,
    /// The owner of each key under both methods.
    Owners([Vec<Node>; 2]),
    Keys(usize, Vec<usize>),
}

struct Ring {
    hashes: Vec<u64>,
    members: BTreeSet<Node>,
    caches: [Cache; 2],
}

/// The keys under one method of placement.
struct Cache {
    method: Method,
    owners: Vec<Node>,
    /// The owner of each slice of the ring.
    arcs: Vec<Node>,
    moved: Vec<bool>,
    held: [BTreeSet<usize>; SERVERS],
    needless: Option<String>,
}

impl Cache {
    fn new(method: Method) -> Cache {
        let (owners, arcs, moved, held) = Default::default();
        Cache { method, owners, arcs, moved, held, needless: None }
    }

    /// Places the keys on `members`, and returns how many moved.
    fn place(
        &mut self,
        hashes: &[u64],
        former: &BTreeSet<Node>,
        members: &BTreeSet<Node>,
    ) -> usize {
        let placing = self.method.place(members.iter().map(|node| NodeId(*node as u64 + 1)));
        let owner = |hash: u64| placing.owner(hash).0 as Node - 1;
        let before =
            std::mem::replace(&mut self.owners, hashes.iter().map(|it| owner(*it)).collect());
        if self.method != Method::Modulo {
            self.arcs = (0..SLICES).map(|slice| owner(u64::MAX / SLICES * slice)).collect();
        }
        let moves = || before.iter().zip(&self.owners);
        self.moved = moves().map(|(from, to)| from != to).collect();
        let needless = moves().filter(|(a, b)| a != b && members.contains(a) && former.contains(b));
        if let count @ 1.. = needless.count() {
            self.needless = Some(format!("{count} keys moved between nodes that both stayed"));
        }
        self.moved.iter().filter(|moved| **moved).count()
    }
}

impl Ring {
    fn new(request: &Request) -> Ring {
        let methods = [Method::Modulo, Method::Ring(request.number("points") as u32)];
        let hashes = hashes(KEYS).map(|hash| mix(hash ^ request.seed)).collect();
        Ring { hashes, members: BTreeSet::new(), caches: methods.map(Cache::new) }
    }

    fn poll(&mut self, net: &mut Net<Event>) {
        let members: BTreeSet<Node> = (0..SERVERS).filter(|node| net.is_up(*node)).collect();
        if members.is_empty() || members == self.members {
            return;
        }
        let former = std::mem::replace(&mut self.members, members.clone());
        let [modulo, ring] =
            self.caches.each_mut().map(|it| it.place(&self.hashes, &former, &members));
        if former.is_empty() {
            net.tell(format!("{KEYS} keys are placed on {} nodes.", members.len()));
        } else {
            net.tell(format!(
                "N changes from {} to {}. Modulo N gives {modulo} of {KEYS} keys a new owner, and \
                 the ring {ring}.",
                former.len(),
                members.len()
            ));
        }
        for &to in &members {
            let owners = self.caches.each_ref().map(|cache| cache.owners.clone());
            net.send(to, format!("N = {}", members.len()), Tone::Plain, Event::Owners(owners));
        }
    }

    /// Hands over the keys that belong elsewhere now. At the first placement, loads its own.
    fn hand_over(&mut self, owners: &[Vec<Node>; 2], net: &mut Net<Event>) {
        for (which, (cache, owners)) in self.caches.iter_mut().zip(owners).enumerate() {
            let held = &mut cache.held[net.me];
            if cache.moved.is_empty() {
                held.extend((0..owners.len()).filter(|key| owners[*key] == net.me));
            }
            let mut leaving: BTreeMap<Node, Vec<usize>> = BTreeMap::new();
            for key in held.extract_if(.., |key| owners[*key] != net.me) {
                leaving.entry(owners[key]).or_default().push(key);
            }
            for (to, keys) in leaving {
                let label = format!("{}: {}", TITLES[which], keys.len());
                net.send(to, label, [Tone::Warn, Tone::Accent][which], Event::Keys(which, keys));
            }
        }
    }
}

impl Scene for Ring {
    type Event = Event;
    const DURATION: Ms = 1_500;
    const STORY: &[Ms] = &[0, 350, 900];

    fn places(&self) -> Vec<Place> {
        vec![
            Place::server("n1", 62, 12),
            Place::server("n2", 88, 40),
            Place::server("n3", 78, 80),
            Place::server("n4", 46, 80),
            Place::server("n5", 36, 40),
            Place::client("directory", 12, 16),
        ]
    }

    fn links(&self) -> Vec<(Node, Node)> {
        (0..SERVERS).flat_map(|b| (0..b).map(move |a| (a, b))).collect()
    }

    fn delay(&self, from: Node, _: Node) -> (Ms, Ms) {
        if from == DIRECTORY { (50, 70) } else { (130, 230) }
    }

    fn start(&mut self, net: &mut Net<Event>) {
        net.tell("The directory tells the cache nodes who the members are.");
        (20..Self::DURATION).step_by(100).for_each(|at| net.at(at, DIRECTORY, Event::Poll));
    }

    fn story(&self, at: Ms) -> Option<Action> {
        Some(match at {
            0 => Action::Kill(4),
            350 => Action::Restart(4),
            _ => Action::Kill(1),
        })
    }

    fn handle(&mut self, from: Node, event: Event, net: &mut Net<Event>) {
        match event {
            Event::Poll => self.poll(net),
            Event::Owners(owners) => self.hand_over(&owners, net),
            Event::Keys(which, keys) => {
                let (me, from, title) = (net.name(net.me), net.name(from), TITLES[which]);
                net.note(format!("{me} takes over {} of {from}'s keys ({title}).", keys.len()));
                self.caches[which].held[net.me].extend(keys);
            }
        }
    }

    fn restart(&mut self, net: &mut Net<Event>) {
        self.caches.iter_mut().filter_map(|it| it.held.get_mut(net.me)).for_each(BTreeSet::clear);
    }

    fn state(&self, node: Node) -> State {
        if node == DIRECTORY {
            return State::new(format!("N = {}", self.members.len()), Tone::Plain);
        }
        let [modulo, ring] = self.caches.each_ref().map(|cache| cache.held[node].len());
        State::new("cached keys", Tone::Plain)
            .cells([(format!("mod {modulo}"), Tone::Warn), (format!("ring {ring}"), Tone::Accent)])
    }

    fn checks(&self, _: &Net<Event>) -> Vec<Check> {
        let [modulo, ring] = self.caches.each_ref().map(|cache| cache.needless.clone());
        vec![
            Check::invariant("The ring moves only the keys that must move", ring),
            Check::invariant("Modulo N moves only the keys that must move", modulo),
        ]
    }

    fn charts(&self) -> Vec<Chart> {
        let dial = |(cache, title): (&Cache, _)| {
            let key = |(at, owner): (usize, &Node)| {
                (self.hashes[at] / (u64::MAX / 1_000), *owner, cache.moved.get(at) == Some(&true))
            };
            let moved = cache.moved.iter().filter(|moved| **moved).count();
            let keys = cache.owners.iter().enumerate().map(key).collect();
            Chart::Dial { title, note: format!("{moved} moved"), keys, arcs: cache.arcs.clone() }
        };
        self.caches.iter().zip(TITLES).map(dial).collect()
    }
}
