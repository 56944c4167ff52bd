//! A model of the slots in `docs/design/sql-transactions.md`. It lets several batches be written at
//! once, because a manager must take over the slots that release 0.2 wrote in that way. The journal,
//! whose batches land in order, is a special case.
//!
//! It describes the design and does not run the shipped code. A step of the model is one request.
//! A writer or a replaced manager may never act again, which is its death, or act at any later
//! time, which is a pause.

use stateright::{Checker, Model, Property};
use std::collections::{BTreeMap, BTreeSet};

const KEYS: usize = 3;
const SLOTS: usize = 2;
const BATCHES: u8 = 3;
/// Each batch writes one of these sets of keys.
const WRITES: [&[usize]; 2] = [&[0, 1], &[2]];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    PublishesPastAnUnfinishedBatch,
    GivesUpABatchWithoutFencingIt,
    ReusesASlotBeforeTheHeadHasPassed,
    SuccessorDoesNotFenceTheSlots,
    SuccessorIgnoresTheSlots,
    SuccessorDoesNotRollBack,
    ReplacedManagerWritesTheHead,
}

/// The batch that wrote each key, or 0.
type Values = [u8; KEYS];

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq, PartialOrd, Ord)]
struct Batch {
    /// 0 for the empty batch that fences another.
    id: u8,
    timestamp: u8,
    writes: usize,
    /// The version of the slot on which its write is conditional.
    expected: u8,
}

#[derive(Clone, Debug, Default, Hash, PartialEq, Eq)]
struct Manager {
    published: u8,
    /// The head, as it knows it.
    stored: u8,
    versions: [u8; SLOTS],
    /// The batches that are not published, each with what its slot is known to hold. They keep
    /// their locks.
    issued: Vec<(Batch, Option<Batch>)>,
}

#[derive(Clone, Debug, Default, Hash, PartialEq, Eq)]
struct State {
    /// What each snapshot has shown. Only the checker knows this.
    history: BTreeMap<u8, Values>,
    is_contradicted: bool,
    /// The timestamp and the value of each key.
    newest: [(u8, u8); KEYS],
    undo: BTreeMap<(usize, u8), (u8, u8)>,
    /// The version and the last batch of each slot.
    slots: [(u8, Batch); SLOTS],
    head: u8,
    /// The batches whose writes may still happen.
    writers: BTreeSet<Batch>,
    /// The last one is current.
    managers: Vec<Manager>,
    /// Whether it has yet to fence the slots, and the batches that it has yet to roll back.
    recovery: (bool, Vec<Batch>),
    batches: u8,
}

#[derive(Clone, Debug, PartialEq)]
enum Step {
    Begin {
        manager: usize,
        writes: usize,
    },
    Write(Batch),
    /// The manager fences a batch, or learns that it has been written.
    Finish {
        manager: usize,
        place: usize,
    },
    Publish {
        manager: usize,
    },
    StoreHead {
        manager: usize,
    },
    TakeOver,
    FenceSlots,
    RollBack,
}

struct Store(Option<Bug>);

fn slot(timestamp: u8) -> usize {
    timestamp as usize % SLOTS
}

impl State {
    fn is_recovering(&self) -> bool {
        self.recovery.0 || !self.recovery.1.is_empty()
    }

    /// Writes a batch, if its slot has the expected version.
    fn write(&mut self, batch: Batch) {
        let (version, last) = &mut self.slots[slot(batch.timestamp)];
        if *version != batch.expected {
            return;
        }
        (*version, *last) = (*version + 1, batch);
        for key in WRITES[batch.writes].iter().filter(|_| batch.id > 0) {
            self.undo.insert((*key, batch.timestamp), self.newest[*key]);
            self.newest[*key] = (batch.timestamp, batch.id);
        }
    }

    /// Acknowledges a batch. Every manager that does so for its timestamp must agree.
    fn show(&mut self, batch: Batch) {
        let before = self.history.range(..batch.timestamp).next_back();
        let mut values = *before.expect("it begins with one").1;
        WRITES[batch.writes].iter().filter(|_| batch.id > 0).for_each(|it| values[*it] = batch.id);
        self.is_contradicted |= *self.history.entry(batch.timestamp).or_insert(values) != values;
    }

    fn read(&self, key: usize, snapshot: u8) -> Option<u8> {
        if self.newest[key].0 <= snapshot {
            return Some(self.newest[key].1);
        }
        self.undo.range((key, snapshot + 1)..(key + 1, 0)).next().map(|(_, version)| version.1)
    }

    fn is_right(&self) -> bool {
        let shows = |(at, values): (&u8, &Values)| {
            (0..KEYS).all(|key| self.read(key, *at) == Some(values[key]))
        };
        let published = self.managers.last().map(|manager| &manager.published);
        let has_all = self.is_recovering() || self.history.keys().next_back() == published;
        !self.is_contradicted && self.history.iter().all(shows) && has_all
    }
}

impl Store {
    fn has(&self, bug: Bug) -> bool {
        self.0 == Some(bug)
    }

    fn steps_of(&self, state: &State, manager: usize, steps: &mut Vec<Step>) {
        let Manager { published, stored, issued, .. } = &state.managers[manager];
        let is_behind = usize::from(published - stored) + issued.len() >= SLOTS;
        let may_reuse = issued.len() < SLOTS && self.has(Bug::ReusesASlotBeforeTheHeadHasPassed);
        if state.batches < BATCHES && (!is_behind || may_reuse) {
            let is_free = |writes: &usize| issued.iter().all(|(it, _)| it.writes != *writes);
            steps.extend((0..2).filter(is_free).map(|writes| Step::Begin { manager, writes }));
        }
        let unfinished = (0..issued.len()).filter(|place| issued[*place].1.is_none());
        steps.extend(unfinished.map(|place| Step::Finish { manager, place }));
        let looked_at = if self.has(Bug::PublishesPastAnUnfinishedBatch) { SLOTS } else { 1 };
        if issued.iter().take(looked_at).any(|(_, found)| found.is_some()) {
            steps.push(Step::Publish { manager });
        }
        let is_current = manager + 1 == state.managers.len();
        if stored < published && (is_current || self.has(Bug::ReplacedManagerWritesTheHead)) {
            steps.push(Step::StoreHead { manager });
        }
    }

    fn finish(&self, state: &mut State, manager: usize, place: usize) -> Option<()> {
        let batch = state.managers[manager].issued[place].0;
        let (empty, before) = (Batch { id: 0, ..batch }, state.slots[slot(batch.timestamp)]);
        if !self.has(Bug::GivesUpABatchWithoutFencingIt) {
            state.write(empty);
        }
        let found = match before {
            (version, _) if version == batch.expected => empty,
            (_, last) if last == batch => batch,
            // Only a successor can have done that.
            _ => return None,
        };
        let version =
            batch.expected + u8::from(state.slots[slot(batch.timestamp)].0 > batch.expected);
        let manager = &mut state.managers[manager];
        (manager.issued[place].1, manager.versions[slot(batch.timestamp)]) = (Some(found), version);
        Some(())
    }

    fn fence_slots(&self, state: &mut State) {
        let bump = u8::from(!self.has(Bug::SuccessorDoesNotFenceTheSlots));
        state.slots.iter_mut().for_each(|(version, _)| *version += bump);
        while let last = state.slots[slot(state.head + 1)].1
            && last.timestamp == state.head + 1
            && !self.has(Bug::SuccessorIgnoresTheSlots)
        {
            state.head += 1;
            state.show(last);
        }
        let later = state.slots.iter().map(|it| it.1).filter(|it| it.timestamp > state.head);
        let abandoned = later.filter(|_| !self.has(Bug::SuccessorDoesNotRollBack));
        state.recovery = (false, abandoned.collect());
    }
}

impl Model for Store {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        let (history, managers) = ([(0, [0; KEYS])].into(), vec![Manager::default()]);
        vec![State { history, managers, ..State::default() }]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        steps.extend(state.writers.iter().copied().map(Step::Write));
        for manager in 0..state.managers.len() - usize::from(state.is_recovering()) {
            self.steps_of(state, manager, steps);
        }
        steps.extend((state.managers.len() < 2).then_some(Step::TakeOver));
        steps.extend(state.recovery.0.then_some(Step::FenceSlots));
        steps.extend(state.recovery.1.first().map(|_| Step::RollBack));
    }

    fn next_state(&self, before: &State, step: Step) -> Option<State> {
        let mut state = before.clone();
        match step {
            Step::Begin { manager, writes } => {
                let manager = &mut state.managers[manager];
                let last = manager.issued.last().map_or(0, |(it, _)| it.timestamp);
                let timestamp = last.max(manager.published) + 1;
                let expected = manager.versions[slot(timestamp)];
                state.batches += 1;
                let batch = Batch { id: state.batches, timestamp, writes, expected };
                manager.issued.push((batch, None));
                state.writers.insert(batch);
            }
            Step::Write(batch) => {
                state.writers.remove(&batch);
                state.write(batch);
            }
            Step::Finish { manager, place } => self.finish(&mut state, manager, place)?,
            Step::Publish { manager } => {
                let manager = &mut state.managers[manager];
                let place = manager.issued.iter().position(|(_, found)| found.is_some())?;
                let batch = manager.issued.remove(place).1?;
                manager.published = manager.published.max(batch.timestamp);
                state.show(batch);
            }
            Step::StoreHead { manager } => {
                let manager = &mut state.managers[manager];
                (state.head, manager.stored) = (manager.published, manager.published);
            }
            Step::TakeOver => {
                state.managers.push(Manager::default());
                state.recovery.0 = true;
            }
            Step::FenceSlots => self.fence_slots(&mut state),
            Step::RollBack => {
                let batch = state.recovery.1.pop()?;
                for key in WRITES[batch.writes].iter().filter(|_| batch.id > 0) {
                    state.newest[*key] = state.undo.remove(&(*key, batch.timestamp))?;
                }
                let (version, last) = &mut state.slots[slot(batch.timestamp)];
                (*version, *last) = (*version + 1, Batch::default());
            }
        }
        if before.is_recovering() && !state.is_recovering() {
            let (head, versions) = (state.head, state.slots.map(|(version, _)| version));
            *state.managers.last_mut()? =
                Manager { published: head, stored: head, versions, issued: Vec::new() };
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Store>> {
        vec![
            Property::always(RULE, |_, state: &State| state.is_right()),
            Property::always(HEAD_RULE, |_, state: &State| {
                state.managers.iter().all(|manager| manager.stored <= state.head)
            }),
            Property::sometimes("a written batch is rolled back", |_, state: &State| {
                state.recovery.1.iter().any(|batch| batch.id > 0)
            }),
            Property::sometimes("a batch passes a fenced one", |_, state: &State| {
                state.history.get(&1) == Some(&[0; KEYS])
                    && state.history.get(&2) == Some(&[0, 0, 2])
            }),
        ]
    }
}

const RULE: &str = "a snapshot shows every acknowledged commit, and no part of any other";
const HEAD_RULE: &str = "the head never moves back";

#[test]
fn no_snapshot_changes_whichever_writer_or_manager_stops() {
    let checker = Store(None).checker().spawn_bfs().join();
    checker.assert_properties();
    assert!(checker.unique_state_count() > 1_000, "{}", checker.unique_state_count());
}

#[test]
fn the_checker_finds_deliberate_bugs() {
    for (bug, rule) in [
        (Bug::PublishesPastAnUnfinishedBatch, RULE),
        (Bug::GivesUpABatchWithoutFencingIt, RULE),
        (Bug::ReusesASlotBeforeTheHeadHasPassed, RULE),
        (Bug::SuccessorDoesNotFenceTheSlots, RULE),
        (Bug::SuccessorIgnoresTheSlots, RULE),
        (Bug::SuccessorDoesNotRollBack, RULE),
        (Bug::ReplacedManagerWritesTheHead, HEAD_RULE),
    ] {
        let checker = Store(Some(bug)).checker().spawn_bfs().join();
        assert!(checker.discovery(rule).is_some(), "{bug:?} is not found");
    }
}
