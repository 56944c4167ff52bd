//! Vector clocks tell a later write from a concurrent one.

use super::{Listing, siblings, text};
use crate::fault::Action;
use crate::net::Net;
use crate::trace::{Check, Ms, Node, Place, State, Tone};
use crate::world::Scene;
use algorithms::versions::{Dot, Versions};

pub const LISTING: Listing = Listing {
    id: "clocks",
    group: "Replication",
    title: "Vector clocks",
    summary: "A, B and C all accept writes to one shopping cart. Each keeps a vector that counts \
        the writes it has seen from every node. If neither of two vectors covers the other, the \
        writes were concurrent, and both values are kept.",
    hint: "Remove the partition: B then sees A's write first, and there is no conflict.",
    shipped: Some("the version vectors of leaderless buckets"),
    model: Some("the gossip between replicas"),
    settings: &[],
    run: |request| request.play(Clocks::default()),
};

const NAMES: [&str; 3] = ["A", "B", "C"];
const WRITES: [(Ms, Node, &str); 4] =
    [(60, 0, "milk"), (420, 0, "bread"), (620, 1, "eggs"), (1_500, 2, "bread+eggs")];

enum Event {
    Write(&'static str),
    Gossip,
    Merge(Versions),
}

#[derive(Default)]
struct Clocks {
    replicas: [Versions; 3],
    /// The writes that no later write has seen. They must not disappear.
    latest: Vec<(Dot, &'static str)>,
}

fn count(versions: &Versions, node: Node) -> u64 {
    versions.clock().iter().find(|dot| dot.actor == node as u64).map_or(0, |dot| dot.at)
}

fn vector(versions: &Versions) -> String {
    format!("[{}]", [0, 1, 2].map(|it| format!("{}:{}", NAMES[it], count(versions, it))).join(" "))
}

impl Clocks {
    fn gossip(&self, tone: Tone, net: &mut Net<Event>) {
        let (me, own) = (net.me, &self.replicas[net.me]);
        for to in (0..3).filter(|node| *node != me) {
            net.send(to, vector(own), tone, Event::Merge(own.clone()));
        }
    }
}

impl Scene for Clocks {
    type Event = Event;
    const DURATION: Ms = 1_900;
    const STORY: &[Ms] = &[300, 900];

    fn places(&self) -> Vec<Place> {
        vec![Place::server("A", 18, 46), Place::server("B", 76, 14), Place::server("C", 76, 76)]
    }

    fn delay(&self, _: Node, _: Node) -> (Ms, Ms) {
        (70, 110)
    }

    fn start(&mut self, net: &mut Net<Event>) {
        net.tell("The cart is empty, and all vectors are zero.");
        WRITES.into_iter().for_each(|(at, node, value)| net.at(at, node, Event::Write(value)));
        for (at, node) in (980..Self::DURATION).step_by(160).zip((0..3).cycle()) {
            net.at(at, node, Event::Gossip);
        }
    }

    fn story(&self, at: Ms) -> Option<Action> {
        Some(if at == 300 { Action::Partition(vec![0]) } else { Action::HealAll })
    }

    fn handle(&mut self, _: Node, event: Event, net: &mut Net<Event>) {
        let (own, me) = (&mut self.replicas[net.me], net.name(net.me));
        let (mine, old) = (vector(own), siblings(own));
        match event {
            Event::Write(value) => {
                let dot = Dot { at: count(own, net.me) + 1, actor: net.me as u64 };
                self.latest.retain(|(dot, _)| !own.clock().has_seen(*dot));
                self.latest.push((dot, value));
                own.write(dot, value.into(), |_, _| true);
                let new = vector(own);
                net.tell(format!("{me} changes the cart from {old} to {value}, with {new}."));
                self.gossip(Tone::Accent, net);
            }
            Event::Gossip => self.gossip(Tone::Control, net),
            Event::Merge(other) => {
                let (theirs, new) = (vector(&other), siblings(&other));
                if own.clock().covers(other.clock()) {
                    net.note(format!("{me} ignores {theirs}, which its own {mine} covers."));
                } else if other.clock().covers(own.clock()) {
                    net.tell(format!("{theirs} covers {mine}, so {me} takes {new}."));
                } else {
                    net.tell(format!(
                        "Neither of {theirs} and {mine} covers the other. The writes were \
                         concurrent, so {me} keeps both {old} and {new}."
                    ));
                }
                own.merge(&other);
            }
        }
    }

    fn state(&self, node: Node) -> State {
        let own = &self.replicas[node];
        let tone = if own.values().count() > 1 { Tone::Warn } else { Tone::Accent };
        let state = State::new(vector(own), if own.is_deleted() { Tone::Plain } else { tone });
        state.cells(own.values().map(|(_, value)| (text(value), tone)))
    }

    fn checks(&self, _: &Net<Event>) -> Vec<Check> {
        let dropped = |dot: Dot, replica: &Versions| {
            replica.clock().has_seen(dot) && replica.values().all(|(held, _)| held != dot)
        };
        let lost = self.latest.iter().find(|it| self.replicas.iter().any(|r| dropped(it.0, r)));
        vec![
            Check::invariant(
                "A value is replaced only by a write that has seen it",
                lost.map(|(_, value)| format!("{value} was lost")),
            ),
            Check::goal(
                "All replicas are equal",
                self.replicas.iter().all(|it| *it == self.replicas[0]),
            ),
        ]
    }
}
