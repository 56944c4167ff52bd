//! A model of large transactions in `docs/design/sql-transactions.md`: reserved timestamps,
//! provisional versions and their publication, beside small commits.
//!
//! It describes the design and does not run the shipped code. A step of the model is one read or
//! one write of the bucket. The manager can be replaced before any of them. The replaced one may
//! never act again, which is its death, or act at any later time, which is a pause.

use stateright::{Checker, Model, Property};
use std::collections::{BTreeMap, BTreeSet};

const KEYS: usize = 3;
const COMMITS: u8 = 3;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    SmallCommitTakesAReservedTimestamp,
    PublishesOutOfOrder,
    PublishesBeforeAllKeysAreWritten,
    StepIsUnconditional,
    AbsentKeyIsAFence,
    StepIsNotConfirmed,
    SuccessorServesAtOnce,
    ReplacedManagerPublishes,
}

/// The timestamp of each key's version, which is also its value. That of an absent key is 0.
type Values = [u8; KEYS];

#[derive(Clone, Debug, Default, Hash, PartialEq, Eq)]
struct Manager {
    /// The reserved transactions that it knows of, with their keys.
    known: BTreeMap<u8, Vec<usize>>,
    /// A step that has read and not written.
    step: Option<Attempt>,
    /// The transactions that it has seen to be written.
    written: BTreeSet<u8>,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq)]
struct Attempt {
    timestamp: u8,
    key: usize,
    /// The version and the tombstone that the key had.
    fence: (u8, Option<u8>),
    /// Whether it has seen since then that the transaction is not published.
    is_confirmed: bool,
}

#[derive(Clone, Debug, Default, Hash, PartialEq, Eq)]
struct State {
    /// What each snapshot must show. Only the checker knows this.
    history: BTreeMap<u8, Values>,
    newest: Values,
    undo: BTreeMap<(usize, u8), u8>,
    applied: u8,
    /// The commits that had begun when a step wrote a tombstone for an absent key.
    tombstones: [Option<u8>; KEYS],
    reserved: BTreeSet<u8>,
    /// The last one is current.
    managers: Vec<Manager>,
    /// The keys of reserved transactions that the current manager has locked.
    locked: BTreeSet<usize>,
    is_serving: bool,
    commits: u8,
}

#[derive(Clone, Debug, PartialEq)]
enum Step {
    CommitSmall(usize),
    /// Deletes the first key while no older snapshot is open, which leaves no tombstone.
    Delete,
    Reserve {
        keys: Vec<usize>,
        distance: u8,
    },
    Read {
        manager: usize,
        timestamp: u8,
    },
    Confirm {
        manager: usize,
    },
    Write {
        manager: usize,
    },
    Publish {
        manager: usize,
        timestamp: u8,
    },
    TakeOver,
    Serve,
}

struct Store(Option<Bug>);

impl State {
    fn write(&mut self, key: usize, timestamp: u8, replaced: u8) {
        self.undo.insert((key, timestamp), replaced);
        (self.newest[key], self.tombstones[key]) = (timestamp, None);
    }

    /// Acknowledges a commit, which every later snapshot must show.
    fn advance(&mut self, timestamp: u8, keys: &[usize]) {
        let mut values = *self.history.values().next_back().expect("it begins with one");
        keys.iter().for_each(|key| values[*key] = timestamp);
        self.history.insert(timestamp, values);
        self.applied = timestamp;
    }

    fn read(&self, key: usize, snapshot: u8) -> Option<u8> {
        if self.newest[key] <= snapshot {
            return Some(self.newest[key]);
        }
        self.undo.range((key, snapshot + 1)..(key + 1, 0)).next().map(|(_, version)| *version)
    }

    fn is_right(&self) -> bool {
        let shows = |(at, values): (&u8, &Values)| {
            (0..KEYS).all(|key| self.read(key, *at) == Some(values[key]))
        };
        self.history.iter().all(shows) && self.history.keys().next_back() == Some(&self.applied)
    }
}

impl Store {
    fn has(&self, bug: Bug) -> bool {
        self.0 == Some(bug)
    }

    fn commits(&self, state: &State, steps: &mut Vec<Step>) {
        let is_free = |key: &usize| !state.locked.contains(key);
        if !state.reserved.contains(&(state.applied + 1))
            || self.has(Bug::SmallCommitTakesAReservedTimestamp)
        {
            steps.extend([0, 2].into_iter().filter(is_free).map(Step::CommitSmall));
            steps.extend((is_free(&0) && state.newest[0] > 0).then_some(Step::Delete));
        }
        for keys in [vec![0, 1], vec![2]].into_iter().filter(|keys| keys.iter().all(is_free)) {
            let distances = (1..=3).filter(|it| !state.reserved.contains(&(state.applied + it)));
            steps.extend(distances.map(|distance| Step::Reserve { keys: keys.clone(), distance }));
        }
    }
}

impl Model for Store {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        let (history, managers) = ([(0, [0; KEYS])].into(), vec![Manager::default()]);
        vec![State { history, managers, is_serving: true, ..State::default() }]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        if state.is_serving && state.commits < COMMITS {
            self.commits(state, steps);
        }
        for (manager, Manager { known, step, written }) in state.managers.iter().enumerate() {
            match step {
                Some(Attempt { is_confirmed: false, .. }) => steps.push(Step::Confirm { manager }),
                Some(_) => steps.push(Step::Write { manager }),
                None => steps.extend(known.keys().map(|at| Step::Read { manager, timestamp: *at })),
            }
            let is_current = manager + 1 == state.managers.len();
            if is_current || self.has(Bug::ReplacedManagerPublishes) {
                let first =
                    known.keys().take(if self.has(Bug::PublishesOutOfOrder) { KEYS } else { 1 });
                let ready = first.filter(|at| {
                    written.contains(at) || self.has(Bug::PublishesBeforeAllKeysAreWritten)
                });
                steps.extend(ready.map(|at| Step::Publish { manager, timestamp: *at }));
            }
        }
        steps.extend((state.managers.len() < 2).then_some(Step::TakeOver));
        let may_serve = state.reserved.is_empty() || self.has(Bug::SuccessorServesAtOnce);
        steps.extend((!state.is_serving && may_serve).then_some(Step::Serve));
    }

    fn next_state(&self, before: &State, step: Step) -> Option<State> {
        let mut state = before.clone();
        match step {
            Step::CommitSmall(key) => {
                state.commits += 1;
                state.write(key, before.applied + 1, before.newest[key]);
                state.advance(before.applied + 1, &[key]);
            }
            Step::Delete => {
                state.commits += 1;
                (state.newest[0], state.tombstones[0]) = (0, None);
                state.undo.retain(|(key, _), _| *key != 0);
                state.advance(before.applied + 1, &[]);
                state.history = state.history.split_off(&state.applied);
                state.history.values_mut().for_each(|values| values[0] = 0);
            }
            Step::Reserve { keys, distance } => {
                state.commits += 1;
                state.locked.extend(&keys);
                state.reserved.insert(before.applied + distance);
                state.managers.last_mut()?.known.insert(before.applied + distance, keys);
            }
            Step::Read { manager, timestamp } => {
                let manager = &mut state.managers[manager];
                let mut keys = manager.known[&timestamp].iter().copied();
                let Some(key) = keys.find(|key| before.newest[*key] < timestamp) else {
                    manager.written.insert(timestamp);
                    return Some(state);
                };
                if before.newest[key] == 0 && !self.has(Bug::AbsentKeyIsAFence) {
                    state.tombstones[key].get_or_insert(before.commits);
                }
                let (fence, is_confirmed) = (
                    (before.newest[key], state.tombstones[key]),
                    self.has(Bug::StepIsNotConfirmed),
                );
                manager.step = Some(Attempt { timestamp, key, fence, is_confirmed });
            }
            Step::Confirm { manager } => {
                let step = &mut state.managers[manager].step;
                step.take_if(|it| !before.reserved.contains(&it.timestamp));
                step.iter_mut().for_each(|it| it.is_confirmed = true);
            }
            Step::Write { manager } => {
                let Attempt { timestamp, key, fence, .. } = state.managers[manager].step.take()?;
                let is_unchanged = fence == (before.newest[key], before.tombstones[key]);
                if is_unchanged || self.has(Bug::StepIsUnconditional) {
                    state.write(key, timestamp, fence.0);
                }
            }
            Step::Publish { manager, timestamp } => {
                let keys = state.managers[manager].known.remove(&timestamp)?;
                state.managers[manager].written.remove(&timestamp);
                state.reserved.remove(&timestamp);
                state.locked.retain(|key| !keys.contains(key));
                state.advance(timestamp, &keys);
            }
            Step::TakeOver => {
                let known = before.managers.last()?.known.clone();
                state.managers.push(Manager { known, ..Manager::default() });
                (state.locked, state.is_serving) = (BTreeSet::new(), false);
            }
            Step::Serve => state.is_serving = true,
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Store>> {
        vec![
            Property::always(RULE, |_, state: &State| state.is_right()),
            Property::sometimes(
                "a small commit passes a half-written large one",
                |_, state: &State| {
                    state.applied > 0 && state.newest[0] > state.applied && state.newest[1] == 0
                },
            ),
        ]
    }
}

const RULE: &str = "a snapshot shows every acknowledged commit, and no part of any other";

#[test]
fn no_snapshot_shows_a_part_of_a_large_transaction() {
    let checker = Store(None).checker().spawn_bfs().join();
    checker.assert_properties();
    assert!(checker.unique_state_count() > 10_000, "{}", checker.unique_state_count());
}

#[test]
fn the_checker_finds_deliberate_bugs() {
    for bug in [
        Bug::SmallCommitTakesAReservedTimestamp,
        Bug::PublishesOutOfOrder,
        Bug::PublishesBeforeAllKeysAreWritten,
        Bug::StepIsUnconditional,
        Bug::AbsentKeyIsAFence,
        Bug::StepIsNotConfirmed,
        Bug::SuccessorServesAtOnce,
        Bug::ReplacedManagerPublishes,
    ] {
        let checker = Store(Some(bug)).checker().spawn_bfs().join();
        assert!(checker.discovery(RULE).is_some(), "{bug:?} is not found");
    }
}
