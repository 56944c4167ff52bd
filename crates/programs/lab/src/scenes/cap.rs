//! A consistent store and an available store on the same five nodes, in a network partition.

use super::replica::{Group, Peer, SERVERS};
use super::{Listing, siblings};
use crate::fault::Action;
use crate::net::Net;
use crate::trace::{Check, Ms, Node, Place, State, Tone};
use crate::world::Scene;
use algorithms::versions::{Dot, Versions};

pub const LISTING: Listing = Listing {
    id: "cap",
    group: "Replication",
    title: "CP beside AP",
    summary: "Every write goes to two stores on the same nodes. In a network partition, the \
        consistent store (CP) fails writes on the minority side. The available store (AP) accepts \
        them on both sides and ends up with a conflict.",
    hint: "Remove the partition from the list of faults, and the two stores behave alike.",
    shipped: Some("the Raft core for CP and the version vectors for AP"),
    model: Some("the forwarding of writes and the gossip between replicas"),
    settings: &[],
    run: |request| request.play(Cap::default()),
};

const WRITES: [(Ms, Node, &str); 3] = [(700, 0, "milk"), (1_500, 0, "bread"), (2_500, 3, "eggs")];
const TIMEOUT: Ms = 700;

enum Event {
    Peer(Peer),
    Write(&'static str),
    Forward(&'static str),
    Timeout(&'static str),
    Gossip,
    Merge(Versions),
}

impl From<Peer> for Event {
    fn from(message: Peer) -> Event {
        Event::Peer(message)
    }
}

#[derive(Default)]
struct Cap {
    group: Group,
    available: [Versions; SERVERS],
    waiting: [Vec<&'static str>; SERVERS],
    cp_failed: Option<String>,
    ap_conflict: Option<String>,
}

impl Cap {
    fn write(&mut self, value: &'static str, net: &mut Net<Event>) {
        let me = net.name(net.me);
        net.tell(format!("A client writes {value} at {me}. The AP store accepts it at once."));
        let dot = Dot { at: net.now, actor: net.me as u64 };
        self.available[net.me].write(dot, value.into(), |_, _| true);
        self.gossip(Tone::Control, net);
        self.waiting[net.me].push(value);
        net.after(TIMEOUT, Event::Timeout(value));
        match self.group.leader_known_to(net.me) {
            Some(leader) if leader != net.me => {
                net.send(leader, format!("CP {value}"), Tone::Accent, Event::Forward(value));
            }
            _ => self.propose(value, net),
        }
    }

    fn propose(&mut self, value: &str, net: &mut Net<Event>) {
        let result = self.group.propose(value, net);
        net.note(match result {
            Ok(_) => format!("The CP store needs a majority to store {value}."),
            Err(_) => format!("The CP store has no leader for {value}."),
        });
    }

    fn gossip(&self, tone: Tone, net: &mut Net<Event>) {
        let (me, versions) = (net.me, &self.available[net.me]);
        for to in (0..SERVERS).filter(|node| *node != me) {
            net.send(
                to,
                format!("AP {}", siblings(versions)),
                tone,
                Event::Merge(versions.clone()),
            );
        }
    }

    fn answer_clients(&mut self, net: &mut Net<Event>) {
        for value in self.group.take_applied() {
            if self.waiting[net.me].contains(&value.as_str()) {
                self.waiting[net.me].retain(|waiting| *waiting != value);
                net.tell(format!("The CP store has a majority for {value} and accepts it too."));
            }
        }
    }
}

impl Scene for Cap {
    type Event = Event;
    const DURATION: Ms = 4_600;
    const STORY: &[Ms] = &[1_200, 3_200];

    fn places(&self) -> Vec<Place> {
        vec![
            Place::server("n1", 18, 20),
            Place::server("n2", 18, 74),
            Place::server("n3", 62, 12),
            Place::server("n4", 85, 46),
            Place::server("n5", 62, 80),
        ]
    }

    fn delay(&self, _: Node, _: Node) -> (Ms, Ms) {
        (20, 35)
    }

    fn start(&mut self, net: &mut Net<Event>) {
        net.tell("Each node holds a replica of the CP store and one of the AP store.");
        self.group.start(net);
        WRITES.into_iter().for_each(|(at, node, value)| net.at(at, node, Event::Write(value)));
        for (at, node) in (1_000..Self::DURATION).step_by(150).zip((0..SERVERS).cycle()) {
            net.at(at, node, Event::Gossip);
        }
    }

    fn story(&self, at: Ms) -> Option<Action> {
        Some(if at == 1_200 { Action::Partition(vec![0, 1]) } else { Action::HealAll })
    }

    fn handle(&mut self, from: Node, event: Event, net: &mut Net<Event>) {
        let me = net.name(net.me);
        match event {
            Event::Peer(message) => self.group.receive(from, message, net),
            Event::Write(value) => self.write(value, net),
            Event::Forward(value) => self.propose(value, net),
            Event::Timeout(value) if self.waiting[net.me].contains(&value) => {
                self.waiting[net.me].retain(|waiting| *waiting != value);
                net.tell(format!("{me} got no majority for {value} in time."));
                self.cp_failed = Some(format!("the CP store did not accept {value} at {me}"));
            }
            Event::Timeout(_) => {}
            Event::Gossip => self.gossip(Tone::Background, net),
            Event::Merge(versions) => {
                let own = &mut self.available[net.me];
                own.merge(&versions);
                if own.values().count() > 1 && self.ap_conflict.is_none() {
                    net.tell(format!("{me} merges an AP write that was concurrent with its own."));
                    self.ap_conflict = Some(format!("the AP store holds {}", siblings(own)));
                }
            }
        }
        self.answer_clients(net);
    }

    fn deadline(&self, net: &Net<Event>) -> Option<Ms> {
        self.group.deadline(net)
    }

    fn tick(&mut self, net: &mut Net<Event>) {
        self.group.tick(net);
        self.answer_clients(net);
    }

    fn restart(&mut self, net: &mut Net<Event>) {
        self.waiting[net.me].clear();
        self.group.restart(net);
    }

    fn state(&self, node: Node) -> State {
        let (role, tone) = self.group.role(node);
        let consistent = self.group.value(node).unwrap_or("empty".into());
        let available = &self.available[node];
        let conflict = if available.values().count() > 1 { Tone::Warn } else { Tone::Control };
        State::new(role, tone).cells([
            (format!("CP {consistent}"), Tone::Accent),
            (format!("AP {}", siblings(available)), conflict),
        ])
    }

    fn checks(&self, _: &Net<Event>) -> Vec<Check> {
        let same =
            |node| self.available[node] == self.available[0] && self.group.has_caught_up(node);
        let mut checks = self.group.checks();
        checks.extend([
            Check::invariant("CP accepts every write", self.cp_failed.clone()),
            Check::invariant("AP has a single value", self.ap_conflict.clone()),
            Check::goal("The replicas of each store are equal", (0..SERVERS).all(same)),
        ]);
        checks
    }
}
