//! Paxos: two proposers compete for one value.

use super::{Listing, text};
use crate::fault::Action;
use crate::net::Net;
use crate::trace::{Check, Ms, Node, Place, State, Tone};
use crate::world::Scene;
use algorithms::paxos::{Acceptor, Ballot, Register, newest};
use std::collections::{BTreeMap, BTreeSet};

pub const LISTING: Listing = Listing {
    id: "paxos",
    group: "Consensus",
    title: "Paxos",
    summary: "Two proposers want different values. Each needs promises from a majority of the \
        acceptors, and must adopt any value that one of those has accepted. So only one value \
        is ever chosen.",
    hint: "Kill P2 just after one acceptor has accepted its value, and see whether P1 adopts it.",
    shipped: Some("the acceptors, and the rule for which value a proposer adopts"),
    model: Some("the proposers' retries"),
    settings: &[],
    run: |request| request.play(Paxos::default()),
};

const VALUES: [&str; 2] = ["red", "blue"];
const ACCEPTORS: std::ops::Range<Node> = 2..5;
const MAJORITY: usize = 2;

enum Event {
    /// Start a new ballot if this is still the current one.
    Retry(Ballot),
    Prepare(Ballot),
    Promise(Ballot, Ballot, Register),
    Accept(Ballot, Register),
    Accepted(Ballot, String),
    Refused(Ballot),
}

#[derive(Default)]
struct Paxos {
    proposers: [Proposer; 2],
    acceptors: [Acceptor; 3],
    /// Who has accepted each ballot, and the values that a majority has accepted.
    votes: BTreeMap<Ballot, usize>,
    chosen: BTreeSet<String>,
    /// Whether neither proposer has links to a majority of running acceptors.
    lacks_majority: bool,
}

#[derive(Default)]
struct Proposer {
    ballot: Ballot,
    highest_seen: u64,
    promises: Vec<(Ballot, Register)>,
    accepted: usize,
    learned: Option<String>,
}

fn label(ballot: Ballot) -> String {
    if ballot.number == 0 {
        "none".into()
    } else {
        format!("{}.{}", ballot.number, ballot.proposer)
    }
}

impl Proposer {
    fn handle(&mut self, event: Event, net: &mut Net<Event>) {
        let me = net.name(net.me);
        match event {
            Event::Retry(ballot) if ballot == self.ballot && self.learned.is_none() => {
                if ballot.number > 0 && net.reach(net.me, ACCEPTORS) < MAJORITY {
                    let name = label(ballot);
                    net.tell(format!("{me} reaches no majority, and gives up ballot {name}."));
                }
                let number = self.ballot.number.max(self.highest_seen) + 1;
                let ballot = Ballot { number, proposer: net.me as u64 + 1 };
                *self = Proposer { ballot, ..Proposer::default() };
                let name = label(ballot);
                net.tell(format!("{me} wants {} and prepares ballot {name}.", VALUES[net.me]));
                for to in ACCEPTORS {
                    net.send(to, format!("prepare {name}"), Tone::Control, Event::Prepare(ballot));
                }
                let timeout = net.random.between(400, 600);
                net.after(timeout, Event::Retry(ballot));
            }
            Event::Promise(ballot, accepted, register) if ballot == self.ballot => {
                self.promises.push((accepted, register));
                if self.promises.len() == MAJORITY {
                    self.propose(net);
                }
            }
            Event::Accepted(ballot, value) if ballot == self.ballot => {
                self.accepted += 1;
                if self.accepted == MAJORITY {
                    net.tell(format!("{me} learns that {value} is chosen."));
                    self.learned = Some(value);
                }
            }
            Event::Refused(promised) => self.highest_seen = self.highest_seen.max(promised.number),
            _ => {}
        }
    }

    fn propose(&mut self, net: &mut Net<Event>) {
        let (me, own) = (net.name(net.me), VALUES[net.me]);
        let mut register = newest(self.promises.clone());
        if register.value.is_empty() {
            net.tell(format!("{me} has a majority of promises, all empty, so it proposes {own}."));
            register = register.changed(self.ballot, own.into());
        } else {
            let value = text(&register.value);
            net.tell(format!("A promise tells {me} that {value} was accepted, so it adopts that."));
        }
        for to in ACCEPTORS {
            let label = format!("accept {} {}", label(self.ballot), text(&register.value));
            net.send(to, label, Tone::Accent, Event::Accept(self.ballot, register.clone()));
        }
    }
}

impl Paxos {
    fn handle_acceptor(&mut self, from: Node, event: Event, net: &mut Net<Event>) {
        let (acceptor, me) = (&mut self.acceptors[net.me - ACCEPTORS.start], net.name(net.me));
        let (ballot, result) = match event {
            Event::Prepare(ballot) => (ballot, acceptor.prepare(ballot).map(|()| None)),
            Event::Accept(ballot, register) => {
                let value = text(&register.value);
                (ballot, acceptor.accept(ballot, register).map(|()| Some(value)))
            }
            _ => return,
        };
        let name = label(ballot);
        match result {
            Ok(None) => {
                net.note(format!("{me} promises to ignore ballots below {name}."));
                let promise = Event::Promise(ballot, acceptor.accepted, acceptor.register.clone());
                net.send(from, "promise", Tone::Good, promise);
            }
            Ok(Some(value)) => {
                net.note(format!("{me} accepts {value} in ballot {name}."));
                let votes = self.votes.entry(ballot).or_default();
                *votes += 1;
                if *votes == MAJORITY && self.chosen.insert(value.clone()) {
                    net.tell(format!("That is a majority, so {value} is chosen."));
                }
                net.send(from, "accepted", Tone::Good, Event::Accepted(ballot, value));
            }
            Err(promised) => {
                net.tell(format!("{me} refuses ballot {name}: it promised {}.", label(promised)));
                net.send(from, "refused", Tone::Warn, Event::Refused(promised));
            }
        }
    }
}

impl Scene for Paxos {
    type Event = Event;
    const DURATION: Ms = 1_300;
    const STORY: &[Ms] = &[400];

    fn places(&self) -> Vec<Place> {
        vec![
            Place::client("P1", 12, 46),
            Place::client("P2", 88, 46),
            Place::server("A1", 50, 12),
            Place::server("A2", 50, 46),
            Place::server("A3", 50, 80),
        ]
    }

    fn links(&self) -> Vec<(Node, Node)> {
        ACCEPTORS.flat_map(|acceptor| [(0, acceptor), (1, acceptor)]).collect()
    }

    fn start(&mut self, net: &mut Net<Event>) {
        net.tell("Three acceptors have promised nothing and accepted nothing.");
        net.at(20, 0, Event::Retry(Ballot::default()));
        net.at(90, 1, Event::Retry(Ballot::default()));
    }

    fn story(&self, _: Ms) -> Option<Action> {
        Some(Action::Kill(ACCEPTORS.start))
    }

    fn handle(&mut self, from: Node, event: Event, net: &mut Net<Event>) {
        match self.proposers.get_mut(net.me) {
            Some(proposer) => proposer.handle(event, net),
            None => self.handle_acceptor(from, event, net),
        }
    }

    fn restart(&mut self, net: &mut Net<Event>) {
        if let Some(proposer) = self.proposers.get_mut(net.me) {
            proposer.learned = None;
            proposer.handle(Event::Retry(proposer.ballot), net);
        }
    }

    fn explain_fault(&mut self, net: &mut Net<Event>) {
        let lacks_majority = (0..VALUES.len()).all(|node| net.reach(node, ACCEPTORS) < MAJORITY);
        match (std::mem::replace(&mut self.lacks_majority, lacks_majority), lacks_majority) {
            (false, true) => {
                net.tell(
                    "The majority is gone: no proposer reaches two of the three acceptors, so no \
                     new ballot can succeed.",
                );
                net.tell(match self.chosen.first() {
                    Some(value) => format!("The value {value} stays chosen."),
                    None => "No value has been chosen so far.".to_owned(),
                });
            }
            (true, false) => net.tell("A proposer can reach a majority again."),
            _ => {}
        }
    }

    fn state(&self, node: Node) -> State {
        if let Some(proposer) = self.proposers.get(node) {
            let state = match &proposer.learned {
                Some(value) => State::new(format!("learned {value}"), Tone::Good),
                None => State::new(format!("wants {}", VALUES[node]), Tone::Control),
            };
            return state.field("ballot", label(proposer.ballot));
        }
        let Acceptor { promised, accepted, register } = &self.acceptors[node - ACCEPTORS.start];
        let state = match text(&register.value) {
            value if value.is_empty() => State::new("no value", Tone::Plain),
            value => State::new(value, Tone::Accent),
        };
        state.field("promised", label(*promised)).field("accepted", label(*accepted))
    }

    fn checks(&self, _: &Net<Event>) -> Vec<Check> {
        let both = (self.chosen.len() > 1).then(|| "both values are chosen".to_owned());
        let mut learned = self.proposers.iter().flat_map(|proposer| &proposer.learned);
        let all_learned = learned.clone().count() == 2;
        let wrong = learned.find(|value| !self.chosen.contains(*value));
        vec![
            Check::invariant("At most one value is chosen", both),
            Check::invariant(
                "A proposer learns only a chosen value",
                wrong.map(|value| format!("{value} was learned but not chosen")),
            ),
            Check::goal("Both proposers know the value", all_learned),
        ]
    }
}
