//! Agreement without a leader ([`algorithms::paxos`]): every behaviour of a few proposers and acceptors, with
//! messages that are lost, doubled and late.
//!
//! Each proposer appends its number to the value. A message that was sent stays under way for ever, so
//! whatever order, doubling and loss there can be is among the behaviours.

use algorithms::paxos::{Acceptor, Ballot, Fate, Register, newest};
use base::Bytes;
use stateright::{Model, Property};
use std::collections::BTreeSet;

/// How many there are, and how often each proposer tries.
#[derive(Clone, Debug)]
pub struct Agreement {
    /// Nodes that hold the value.
    pub acceptors: usize,
    /// Nodes that change it.
    pub proposers: u64,
    /// Tries of each.
    pub tries: u64,
    /// Acceptors that a proposer takes for a majority.
    pub majority: usize,
    /// A proposer that finds its change takes it for done at once, though one acceptor may be alone with it.
    pub hasty: bool,
}

/// What was said.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
enum Message {
    Prepare(Ballot),
    Promise(usize, Ballot, Ballot, Value),
    Accept(Ballot, Value),
    Accepted(usize, Ballot),
}

/// A register in a form that has an order.
type Value = (Vec<Ballot>, Vec<u8>);

fn value(register: &Register) -> Value {
    (register.newest.clone(), register.value.to_vec())
}

fn register((newest, value): &Value) -> Register {
    Register { newest: newest.clone(), value: Bytes::from(value.clone()) }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Proposer {
    /// Its present try; the first has number 1.
    ballot: Ballot,
    /// Tries in which it had a change accepted somewhere.
    sent: Vec<Ballot>,
    /// It waits for acceptors of this, not for promises.
    accepts: bool,
    done: bool,
}

/// What must always hold.
const INVARIANTS: [&str; 3] =
    ["what was chosen is built upon", "a change counts once", "what is done is in the value"];

/// How everything is.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct State {
    acceptors: Vec<Acceptor>,
    proposers: Vec<Proposer>,
    messages: BTreeSet<Message>,
}

/// What happens next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Action {
    /// An acceptor hears a proposer.
    Hear(usize, usize),
    /// A proposer has heard enough.
    GoOn(usize),
    /// A proposer gives its try up and begins the next.
    Again(usize),
}

impl Agreement {
    fn promises(&self, state: &State, ballot: Ballot) -> Vec<(Ballot, Value)> {
        let of = |messages: &Message| match messages {
            Message::Promise(_, to, accepted, value) if *to == ballot => {
                Some((*accepted, value.clone()))
            }
            _ => None,
        };
        // The first ones that there are: which they are, orders of hearing decide.
        state.messages.iter().filter_map(of).take(self.majority).collect()
    }

    fn is_accepted(&self, state: &State, ballot: Ballot) -> bool {
        let by =
            |messages: &&Message| matches!(messages, Message::Accepted(_, of) if *of == ballot);
        state.messages.iter().filter(by).count() >= self.majority
    }

    /// Values that a true majority has accepted, in order of their ballots.
    fn chosen(&self, state: &State) -> Vec<Vec<u8>> {
        let accepts = state.messages.iter().filter_map(|messages| match messages {
            Message::Accept(ballot, (_, value)) => Some((*ballot, value)),
            _ => None,
        });
        let votes = |ballot: Ballot| {
            let by =
                |messages: &&Message| matches!(messages, Message::Accepted(_, of) if *of == ballot);
            state.messages.iter().filter(by).count()
        };
        let chosen = accepts.filter(|(ballot, _)| 2 * votes(*ballot) > self.acceptors);
        chosen.map(|(_, value)| value.clone()).collect()
    }
}

impl Model for Agreement {
    type State = State;
    type Action = Action;

    fn init_states(&self) -> Vec<State> {
        let proposer = |id| Proposer {
            ballot: Ballot { number: 1, proposer: id },
            sent: Vec::new(),
            accepts: false,
            done: false,
        };
        let proposers: Vec<Proposer> = (1..=self.proposers).map(proposer).collect();
        let messages = proposers.iter().map(|it| Message::Prepare(it.ballot)).collect();
        vec![State { acceptors: vec![Acceptor::default(); self.acceptors], proposers, messages }]
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        for (place, messages) in state.messages.iter().enumerate() {
            if matches!(messages, Message::Prepare(_) | Message::Accept(..)) {
                actions.extend((0..self.acceptors).map(|at| Action::Hear(at, place)));
            }
        }
        for (at, it) in state.proposers.iter().enumerate().filter(|(_, it)| !it.done) {
            let enough = match it.accepts {
                true => self.is_accepted(state, it.ballot),
                false => self.promises(state, it.ballot).len() == self.majority,
            };
            if enough {
                actions.push(Action::GoOn(at));
            }
            if it.ballot.number < self.tries {
                actions.push(Action::Again(at));
            }
        }
    }

    fn next_state(&self, state: &State, action: Action) -> Option<State> {
        let mut next = state.clone();
        match action {
            Action::Hear(at, place) => {
                let acceptor = &mut next.acceptors[at];
                let answer = match state.messages.iter().nth(place)? {
                    Message::Prepare(ballot) => {
                        let held = (acceptor.accepted, value(&acceptor.register));
                        acceptor.prepare(*ballot).ok()?;
                        Message::Promise(at, *ballot, held.0, held.1)
                    }
                    Message::Accept(ballot, to) => {
                        acceptor.accept(*ballot, register(to)).ok()?;
                        Message::Accepted(at, *ballot)
                    }
                    _ => return None,
                };
                next.messages.insert(answer);
            }
            Action::GoOn(at) => {
                let it = &mut next.proposers[at];
                if it.accepts {
                    it.done = true;
                    return Some(next);
                }
                let promises = self.promises(state, it.ballot);
                let held = newest(promises.iter().map(|(of, value)| (*of, register(value))));
                let after = match it.sent.iter().any(|of| held.fate(*of) == Fate::Done) {
                    true if self.hasty => {
                        it.done = true;
                        return Some(next);
                    }
                    true => held,
                    false => {
                        it.sent.push(it.ballot);
                        let id = it.ballot.proposer as u8;
                        held.changed(it.ballot, [&held.value[..], &[id]].concat().into())
                    }
                };
                it.accepts = true;
                next.messages.insert(Message::Accept(it.ballot, value(&after)));
            }
            Action::Again(at) => {
                let it = &mut next.proposers[at];
                it.ballot.number += 1;
                it.accepts = false;
                next.messages.insert(Message::Prepare(it.ballot));
            }
        }
        (next != *state).then_some(next)
    }

    fn properties(&self) -> Vec<Property<Agreement>> {
        vec![
            Property::always(INVARIANTS[0], |model: &Agreement, state| {
                model.chosen(state).windows(2).all(|pair| pair[1].starts_with(&pair[0]))
            }),
            Property::always(INVARIANTS[1], |model: &Agreement, state| {
                let once = |value: &Vec<u8>| {
                    let ids: BTreeSet<&u8> = value.iter().collect();
                    ids.len() == value.len()
                };
                model.chosen(state).iter().all(once)
            }),
            Property::always(INVARIANTS[2], |model: &Agreement, state| {
                let chosen = model.chosen(state);
                let last = chosen.last();
                let there = |it: &Proposer| {
                    last.is_some_and(|value| value.contains(&(it.ballot.proposer as u8)))
                };
                state.proposers.iter().filter(|it| it.done).all(there)
            }),
            Property::sometimes("all are done", |_, state: &State| {
                state.proposers.iter().all(|it| it.done)
            }),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use stateright::{Checker, HasDiscoveries};

    const TWO: Agreement =
        Agreement { acceptors: 3, proposers: 2, tries: 2, majority: 2, hasty: false };

    #[test]
    fn no_behaviour_of_two_proposers_loses_or_doubles_a_change() {
        let checker = TWO.checker().threads(2).target_state_count(600_000).spawn_bfs().join();
        checker.assert_properties();
    }

    /// Until something is wrong.
    fn explored(model: Agreement) -> impl Checker<Agreement> {
        let builder = model.checker().threads(2).target_state_count(2_000_000);
        builder.finish_when(HasDiscoveries::AnyFailures).spawn_bfs().join()
    }

    fn is_broken(checker: &impl Checker<Agreement>) -> bool {
        INVARIANTS.iter().any(|invariant| checker.discovery(invariant).is_some())
    }

    #[test]
    fn mistakes_are_found() {
        let minority = Agreement { majority: 1, ..TWO };
        let checker = explored(minority);
        assert!(is_broken(&checker), "a minority is enough to lose changes");
        let hasty = Agreement { hasty: true, ..TWO };
        let checker = explored(hasty);
        assert!(is_broken(&checker), "one acceptor is no majority");
    }
}
