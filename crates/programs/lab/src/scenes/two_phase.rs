//! Two-phase commit, and what a crash of the coordinator does to it.

use super::{Listing, Setting};
use crate::fault::Action;
use crate::net::Net;
use crate::trace::{Check, Ms, Node, Place, State, Tone};
use crate::world::Scene;

pub const LISTING: Listing = Listing {
    id: "two-phase",
    group: "Transactions",
    title: "Two-phase commit",
    summary: "A transfer must happen in both banks or in neither. A bank that has voted yes may \
        no longer decide alone, so it keeps its lock until it learns the outcome. The coordinator \
        crashes at exactly that point.",
    hint: "Make the commit record replicated, as it is in Underpin. The banks then finish without \
        the coordinator.",
    shipped: None,
    model: Some("the whole protocol; Underpin's own runs inside its nodes"),
    settings: &[Setting {
        name: "record",
        label: "Commit record",
        choices: &["local", "replicated"],
        default: "local",
    }],
    run: |request| {
        let replicated = request.choice("record") == "replicated";
        request.play(TwoPhase { replicated, ..TwoPhase::default() })
    },
};

const COORDINATOR: Node = 0;
const BANKS: [Node; 2] = [1, 2];
const RECORD: Node = 3;
const TIMEOUT: Ms = 350;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Commit,
    Abort,
}

enum Event {
    Begin,
    Prepare,
    Yes,
    VoteTimeout,
    InDoubt,
    Ask,
    /// Write the commit record, unless it exists.
    Propose(Outcome),
    Decided(Outcome),
}

#[derive(Default)]
struct TwoPhase {
    replicated: bool,
    begun: bool,
    votes: usize,
    /// The commit record, and what the coordinator knows of it.
    record: Option<Outcome>,
    known: Option<Outcome>,
    banks: [Bank; 2],
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Bank {
    #[default]
    Idle,
    Prepared,
    Done(Outcome),
}

impl Outcome {
    fn describe(self) -> (&'static str, Tone) {
        match self {
            Outcome::Commit => ("commit", Tone::Good),
            Outcome::Abort => ("abort", Tone::Warn),
        }
    }

    fn send(self, to: Node, net: &mut Net<Event>) {
        let (label, tone) = self.describe();
        net.send(to, label, tone, Event::Decided(self));
    }
}

impl TwoPhase {
    fn decide(&mut self, outcome: Outcome, net: &mut Net<Event>) {
        if self.replicated {
            let label = format!("record {}", outcome.describe().0);
            net.send(RECORD, label, Tone::Control, Event::Propose(outcome));
        } else {
            let outcome = *self.record.get_or_insert(outcome);
            self.announce(outcome, net);
        }
    }

    fn announce(&mut self, outcome: Outcome, net: &mut Net<Event>) {
        self.known = Some(outcome);
        BANKS.into_iter().for_each(|bank| outcome.send(bank, net));
    }

    fn handle_bank(&mut self, event: Event, net: &mut Net<Event>) {
        let (bank, me) = (&mut self.banks[net.me - 1], net.name(net.me));
        match (event, *bank) {
            (Event::Prepare, Bank::Idle) => {
                net.tell(format!("{me} locks the account, writes a prepare record and votes yes."));
                *bank = Bank::Prepared;
                net.send(COORDINATOR, "yes", Tone::Good, Event::Yes);
                net.after(TIMEOUT, Event::InDoubt);
            }
            (Event::InDoubt, Bank::Prepared) => {
                if self.replicated {
                    net.tell(format!("{me} has waited too long and tries to record an abort."));
                    self.decide(Outcome::Abort, net);
                } else {
                    net.tell(format!("{me} is blocked. It keeps its lock and asks what happened."));
                    net.send(COORDINATOR, "outcome?", Tone::Control, Event::Ask);
                }
                net.after(TIMEOUT, Event::InDoubt);
            }
            (Event::Decided(outcome), Bank::Idle | Bank::Prepared) => {
                net.tell(format!("{me} {}s, and its account is free.", outcome.describe().0));
                *bank = Bank::Done(outcome);
            }
            _ => {}
        }
    }
}

impl Scene for TwoPhase {
    type Event = Event;
    const DURATION: Ms = 1_500;
    const STORY: &[Ms] = &[150, 1_150];

    fn places(&self) -> Vec<Place> {
        let mut places = vec![
            Place::client("coordinator", 50, 12),
            Place::server("A", 16, 54),
            Place::server("B", 84, 54),
        ];
        places.extend(self.replicated.then_some(Place::server("record", 50, 80)));
        places
    }

    fn links(&self) -> Vec<(Node, Node)> {
        let to_record = (0..RECORD).filter(|_| self.replicated).map(|node| (node, RECORD));
        BANKS.into_iter().map(|bank| (COORDINATOR, bank)).chain(to_record).collect()
    }

    fn delay(&self, _: Node, _: Node) -> (Ms, Ms) {
        (65, 90)
    }

    fn start(&mut self, net: &mut Net<Event>) {
        net.tell("The banks A and B each hold 100. A transaction will move 10 from A to B.");
        net.at(30, COORDINATOR, Event::Begin);
    }

    fn story(&self, at: Ms) -> Option<Action> {
        Some(if at == 150 { Action::Kill(COORDINATOR) } else { Action::Restart(COORDINATOR) })
    }

    fn handle(&mut self, from: Node, event: Event, net: &mut Net<Event>) {
        match event {
            _ if BANKS.contains(&net.me) => self.handle_bank(event, net),
            Event::Begin => {
                net.tell("The coordinator asks both banks to prepare.");
                self.begun = true;
                for bank in BANKS {
                    net.send(bank, "prepare", Tone::Control, Event::Prepare);
                }
                net.after(TIMEOUT, Event::VoteTimeout);
            }
            Event::Yes => {
                self.votes += 1;
                if self.votes == BANKS.len() && self.known.is_none() {
                    net.tell("Both banks voted yes, so the coordinator writes a commit record.");
                    self.decide(Outcome::Commit, net);
                }
            }
            Event::VoteTimeout if self.votes < BANKS.len() => {
                net.tell("A vote is missing, so the coordinator aborts.");
                self.decide(Outcome::Abort, net);
            }
            Event::Ask => self.known.into_iter().for_each(|outcome| outcome.send(from, net)),
            Event::Propose(outcome) => {
                if self.record.is_none() {
                    net.tell(format!(
                        "The first write wins: the record says {}.",
                        outcome.describe().0
                    ));
                }
                self.record.get_or_insert(outcome).send(from, net);
            }
            Event::Decided(outcome) => self.announce(outcome, net),
            _ => {}
        }
    }

    fn restart(&mut self, net: &mut Net<Event>) {
        if net.me == COORDINATOR && self.begun {
            net.note("It has lost the votes. It aborts unless a commit record exists.");
            self.votes = 0;
            self.decide(Outcome::Abort, net);
        } else if BANKS.contains(&net.me) {
            self.handle_bank(Event::InDoubt, net);
        }
    }

    fn state(&self, node: Node) -> State {
        let decision = |outcome: Option<Outcome>| {
            let (role, tone) = outcome.map_or(("undecided", Tone::Plain), Outcome::describe);
            State::new(role, tone)
        };
        match node {
            COORDINATOR => decision(self.known).field("votes", self.votes),
            RECORD => decision(self.record),
            _ => match self.banks[node - 1] {
                Bank::Idle => State::new("idle", Tone::Plain).field("balance", 100),
                Bank::Prepared => State::new("locked", Tone::Control).field("balance", 100),
                Bank::Done(Outcome::Abort) => {
                    State::new("aborted", Tone::Warn).field("balance", 100)
                }
                Bank::Done(Outcome::Commit) => {
                    State::new("committed", Tone::Good).field("balance", [90, 110][node - 1])
                }
            },
        }
    }

    fn checks(&self, _: &Net<Event>) -> Vec<Check> {
        let some = |outcome| self.banks.contains(&Bank::Done(outcome));
        let mixed = some(Outcome::Commit) && some(Outcome::Abort);
        let mixed = mixed.then(|| "one bank committed and the other aborted".to_owned());
        vec![
            Check::invariant("Both banks reach the same outcome", mixed),
            Check::goal("No account is locked", !self.banks.contains(&Bank::Prepared)),
        ]
    }
}
