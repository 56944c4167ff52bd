//! Plumtree: a flood is pruned to a tree, and the tree repairs itself.

use super::{Listing, Setting};
use crate::fault::Action;
use crate::net::{Net, deadline_ms};
use crate::trace::{Check, Ms, Node, Place, State, Tone};
use crate::world::Scene;
use algorithms::multicast::{Effect, Input, Message, Options, Origin, Overlay, Plumtree};
use base::{Bytes, NodeId};

pub const LISTING: Listing = Listing {
    id: "multicast",
    group: "Distribution",
    title: "Multicast",
    summary: "n1 publishes five messages. The first floods every link, and each link that brought \
        a redundant copy is pruned, which leaves a tree. When a node fails, its children hear of \
        what they missed and graft another link.",
    hint: "Turn pruning off to see what flooding costs. Or cut one of the tree's thick links.",
    shipped: Some("the Plumtree core and its overlay, here with four neighbors a node"),
    model: Some("the member list, which is updated every second"),
    settings: &[Setting {
        name: "prune",
        label: "Pruning",
        choices: &["on", "off"],
        default: "on",
    }],
    run: |request| request.play(Multicast::new(request.choice("prune") == "on")),
};

const NAMES: [&str; 9] = ["n1", "n2", "n3", "n4", "n5", "n6", "n7", "n8", "n9"];
const SPOTS: [(u8, u8); 9] =
    [(8, 46), (22, 16), (45, 9), (69, 12), (90, 31), (90, 62), (69, 81), (45, 83), (22, 76)];
const RINGS: u64 = 2;
const PUBLISHER: Node = 0;

enum Event {
    Publish,
    Report,
    UpdateMembers,
    Peer(Message),
}

struct Multicast {
    prunes: bool,
    members: Vec<Member>,
    /// The id of the latest message, as its epoch and sequence number.
    latest: Option<(u64, u64)>,
    payloads: usize,
    disorder: Option<String>,
}

struct Member {
    tree: Plumtree,
    epoch: u64,
    delivered: Vec<(u64, u64)>,
}

impl Member {
    fn new(node: Node, epoch: u64) -> Member {
        let tree = Plumtree::new(Options::default(), Origin { node: NodeId(node as u64), epoch });
        Member { tree, epoch, delivered: Vec::new() }
    }
}

fn neighbors(node: Node, is_member: impl Fn(Node) -> bool) -> Vec<NodeId> {
    let members = (0..NAMES.len()).filter(|it| is_member(*it)).map(|it| NodeId(it as u64));
    Overlay::new(&members.collect::<Vec<_>>(), RINGS).neighbors(NodeId(node as u64))
}

impl Multicast {
    fn new(prunes: bool) -> Multicast {
        let members = (0..NAMES.len()).map(|node| Member::new(node, 1)).collect();
        Multicast { prunes, members, latest: None, payloads: 0, disorder: None }
    }

    fn step(&mut self, input: Input, net: &mut Net<Event>) {
        let (member, me) = (&mut self.members[net.me], NAMES[net.me]);
        let mut effects = Vec::new();
        member.tree.step(net.time(), input, &mut effects);
        for effect in effects {
            match effect {
                Effect::Send { message: Message::Prune(_), .. } if !self.prunes => {}
                Effect::Send { to, message } => send(to.0 as Node, message, net),
                Effect::Deliver { id, .. } => {
                    let id = (id.origin.epoch, id.sequence);
                    let last = member.delivered.last().filter(|last| last.0 >= id.0);
                    if last.map_or((id.0, 1), |last| (last.0, last.1 + 1)) != id {
                        self.disorder =
                            Some(format!("{me} delivered message {} out of turn", id.1));
                    }
                    member.delivered.push(id);
                    if net.me == PUBLISHER {
                        net.tell(format!("{me} publishes message {}.", id.1));
                        (self.latest, self.payloads) = (Some(id), 0);
                    } else {
                        net.note(format!("{me} delivers message {}.", id.1));
                    }
                }
                Effect::Gap { count, .. } => net.tell(format!("{me} misses {count} messages.")),
            }
        }
    }

    fn has_latest(&self, node: Node) -> bool {
        self.members[node].delivered.last() == self.latest.as_ref()
    }
}

fn send(to: Node, message: Message, net: &mut Net<Event>) {
    let (me, other) = (NAMES[net.me], NAMES[to]);
    let (label, tone) = match &message {
        Message::Payload { id, .. } => (format!("#{}", id.sequence), Tone::Accent),
        Message::Announce(_) => ("I have".into(), Tone::Background),
        Message::Expired { .. } => ("expired".into(), Tone::Bad),
        Message::Prune(_) => {
            net.note(format!("{me} needs no copies from {other}, so it prunes that link."));
            ("prune".into(), Tone::Warn)
        }
        Message::Graft(id) => {
            let sequence = id.sequence;
            net.tell(format!(
                "{me} heard of message {sequence} but lacks it, so it grafts {other}."
            ));
            ("graft".into(), Tone::Control)
        }
    };
    net.send(to, label, tone, Event::Peer(message));
}

impl Scene for Multicast {
    type Event = Event;
    const DURATION: Ms = 3_200;
    const STORY: &[Ms] = &[1_080];

    fn places(&self) -> Vec<Place> {
        SPOTS.into_iter().zip(NAMES).map(|((x, y), name)| Place::server(name, x, y)).collect()
    }

    fn links(&self) -> Vec<(Node, Node)> {
        let of = |a| neighbors(a, |_| true).into_iter().map(move |b| (a, b.0 as Node));
        (0..NAMES.len()).flat_map(of).filter(|(a, b)| a < b).collect()
    }

    fn start(&mut self, net: &mut Net<Event>) {
        net.tell("Every node computes its neighbors from the member list.");
        for node in 0..NAMES.len() {
            (0..Self::DURATION)
                .step_by(1_000)
                .for_each(|at| net.at(at, node, Event::UpdateMembers));
        }
        for at in [40, 600, 1_150, 2_100, 2_700] {
            net.at(at, PUBLISHER, Event::Publish);
            net.at(at + 300, PUBLISHER, Event::Report);
        }
    }

    /// Kills the node with the most children.
    fn story(&self, _: Ms) -> Option<Action> {
        let parents: Vec<_> = (0..NAMES.len()).map(|node| self.state(node).parent).collect();
        let children = |node: &Node| parents.iter().filter(|it| **it == Some(*node)).count();
        (1..NAMES.len()).max_by_key(children).map(Action::Kill)
    }

    fn handle(&mut self, from: Node, event: Event, net: &mut Net<Event>) {
        match event {
            Event::Publish => self.step(Input::Publish(Bytes::new()), net),
            Event::Report => {
                let reached = (1..NAMES.len()).filter(|node| self.has_latest(*node)).count();
                net.tell(format!(
                    "So far it has reached {reached} nodes with {} copies.",
                    self.payloads
                ));
            }
            Event::UpdateMembers => {
                self.step(Input::Neighbors(neighbors(net.me, |node| net.is_up(node))), net);
            }
            Event::Peer(message) => {
                self.payloads += usize::from(matches!(message, Message::Payload { .. }));
                self.step(Input::Message { from: NodeId(from as u64), message }, net);
            }
        }
    }

    fn deadline(&self, net: &Net<Event>) -> Option<Ms> {
        deadline_ms(self.members[net.me].tree.deadline())
    }

    fn tick(&mut self, net: &mut Net<Event>) {
        self.step(Input::Tick, net);
    }

    fn restart(&mut self, net: &mut Net<Event>) {
        self.members[net.me] = Member::new(net.me, self.members[net.me].epoch + 1);
        self.handle(net.me, Event::UpdateMembers, net);
    }

    fn state(&self, node: Node) -> State {
        let member = &self.members[node];
        let parent = member.tree.parent(NodeId(PUBLISHER as u64)).map(|id| id.0 as Node);
        let state = match parent {
            _ if node == PUBLISHER => State::new("publisher", Tone::Accent),
            Some(parent) => State::new(format!("child of {}", NAMES[parent]), Tone::Plain),
            None => State::new("no parent", Tone::Plain),
        };
        let cells = member.delivered.iter().map(|(_, sequence)| (sequence.to_string(), Tone::Good));
        State { parent, ..state.cells(cells) }
    }

    fn checks(&self, net: &Net<Event>) -> Vec<Check> {
        let complete = (0..NAMES.len()).all(|node| !net.is_up(node) || self.has_latest(node));
        vec![
            Check::invariant("Messages are delivered in order and once", self.disorder.clone()),
            Check::goal("Every running node has every message", complete),
        ]
    }
}
