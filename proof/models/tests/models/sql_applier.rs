//! A model of the applier in `docs/design/sql-transactions.md`: it writes the tail to the shards while
//! the manager changes, a shard splits and a snapshot is read.
//!
//! It describes the design and does not run the shipped code. A step of the model is one request. A
//! replaced applier may never act again, which is its death, or act at any later time, which is a
//! pause. A write that it has sent may arrive at any later time too.

use stateright::{Checker, Model, Property};
use std::collections::BTreeMap;

const KEYS: usize = 2;
/// The commit with timestamp `t` is the one at `t - 1`. It puts a key, or deletes it.
const COMMITS: [(usize, bool); 3] = [(1, true), (1, false), (1, true)];
/// The keys of the shard before its split, and of the two after it.
const RANGES: [&[usize]; 3] = [&[0, 1], &[0], &[1]];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    WritesWithoutAFence,
    RaisesTheFenceAfterStoringTheRange,
    SuccessorDeletesOnlyTheFencesOfTodaysShards,
    PassesASnapshotWithoutUndoKeys,
    StoresTheFloorAfterWriting,
    ReadsTheShardsBeforeTheTail,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq)]
struct Version {
    timestamp: u8,
    is_put: bool,
    has_previous: bool,
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq)]
struct Tenure {
    floor: u8,
    positions: [u8; KEYS],
    writing: Option<usize>,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq)]
struct Round {
    range: usize,
    floor: u8,
    from: [u8; KEYS],
    target: u8,
    fence: u8,
    /// How many of its steps it has taken.
    steps: u8,
}

#[derive(Clone, Copy, Debug, Default, Hash, PartialEq, Eq)]
struct Applier {
    floor: u8,
    in_doubt: Option<usize>,
    round: Option<Round>,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq)]
struct Reader {
    snapshot: u8,
    /// The manager that knows of the snapshot. Under another, the reader checks the stored floor.
    manager: usize,
    /// The answers of the tail and of the shards.
    tail: Option<Option<u8>>,
    shards: Option<u8>,
}

#[derive(Clone, Debug, Default, Hash, PartialEq, Eq)]
struct State {
    published: u8,
    rows: [Option<Version>; KEYS],
    undo: BTreeMap<(usize, u8), Version>,
    is_split: bool,
    /// The version of the fence after each key, or 0.
    fences: [u8; KEYS],
    versions: u8,
    tenure: Tenure,
    /// The last one is current.
    appliers: Vec<Applier>,
    reader: Option<Reader>,
    has_misread: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Step {
    Commit,
    Split,
    TakeOver,
    Plan { range: usize, passes_floor: bool },
    Work { applier: usize },
    TakeSnapshot,
    Read,
}

struct Store(Option<Bug>);

/// The timestamp of the last commit to a key after one timestamp and up to another.
fn last_commit(key: usize, after: u8, until: u8) -> Option<u8> {
    (after + 1..=until).rev().find(|timestamp| COMMITS[*timestamp as usize - 1].0 == key)
}

/// A value is the timestamp that put it, or 0.
fn value(commit: Option<u8>) -> u8 {
    commit.filter(|timestamp| COMMITS[*timestamp as usize - 1].1).unwrap_or(0)
}

impl State {
    fn in_tail(&self, key: usize, snapshot: u8) -> Option<u8> {
        last_commit(key, self.tenure.positions[key], snapshot).map(|it| value(Some(it)))
    }

    fn in_shards(&self, key: usize, snapshot: u8) -> u8 {
        let mut version = self.rows[key];
        while let Some(newer) = version.filter(|it| it.timestamp > snapshot) {
            version =
                self.undo.get(&(key, newer.timestamp)).copied().filter(|_| newer.has_previous);
        }
        version.filter(|it| it.is_put).map_or(0, |it| it.timestamp)
    }

    fn has_every_commit(&self) -> bool {
        let at = self.published;
        let read = |key| self.in_tail(key, at).unwrap_or_else(|| self.in_shards(key, at));
        (0..KEYS).all(|key| read(key) == value(last_commit(key, 0, at)))
    }

    fn raise_fence(&mut self, range: usize) -> u8 {
        self.versions += 1;
        self.fences[RANGES[range][0]] = self.versions;
        self.versions
    }

    fn write(&mut self, round: &Round) {
        for timestamp in 1..=round.target {
            let (key, is_put) = COMMITS[timestamp as usize - 1];
            if !RANGES[round.range].contains(&key) || timestamp <= round.from[key] {
                continue;
            }
            let stored = self.rows[key];
            if timestamp <= round.floor {
                self.rows[key] =
                    is_put.then_some(Version { timestamp, is_put, has_previous: false });
            } else if stored.is_none_or(|it| it.timestamp < timestamp) {
                self.undo.extend(stored.map(|it| ((key, timestamp), it)));
                self.rows[key] =
                    Some(Version { timestamp, is_put, has_previous: stored.is_some() });
            }
        }
    }
}

impl Store {
    fn has(&self, bug: Bug) -> bool {
        self.0 == Some(bug)
    }

    fn plan(&self, state: &mut State, range: usize, passes_floor: bool) -> Option<()> {
        let current = state.appliers.len() - 1;
        let known = state.reader.filter(|it| it.manager == current);
        let oldest = known.filter(|_| !self.has(Bug::PassesASnapshotWithoutUndoKeys));
        let applier = &mut state.appliers[current];
        applier.floor = applier.floor.max(oldest.map_or(state.published, |it| it.snapshot));
        let (floor, from) = (applier.floor, state.tenure.positions);
        let target = if passes_floor { state.published } else { floor };
        RANGES[range].iter().find_map(|key| last_commit(*key, from[*key], target))?;
        applier.round = Some(Round { range, floor, from, target, fence: 0, steps: 0 });
        Some(())
    }

    fn work(&self, state: &mut State, number: usize) -> Option<()> {
        let (mut round, is_current) =
            (state.appliers[number].round?, number + 1 == state.appliers.len());
        if let Some(range) = state.appliers[number].in_doubt.take() {
            let is_hasty = self.has(Bug::SuccessorDeletesOnlyTheFencesOfTodaysShards);
            state.fences[RANGES[if is_hasty { round.range } else { range }][0]] = 0;
            return Some(());
        }
        let is_swapped = self.has(Bug::RaisesTheFenceAfterStoringTheRange) && round.steps < 2;
        match round.steps ^ u8::from(is_swapped) {
            0 => round.fence = state.raise_fence(round.range),
            1 if is_current => {
                state.tenure.writing = Some(round.range);
                if !self.has(Bug::StoresTheFloorAfterWriting) {
                    state.tenure.floor = round.floor;
                }
            }
            2 if state.fences[RANGES[round.range][0]] == round.fence
                || self.has(Bug::WritesWithoutAFence) =>
            {
                state.raise_fence(round.range);
                state.write(&round);
            }
            3 if is_current => {
                let Tenure { floor, positions, writing } = &mut state.tenure;
                (*floor, *writing) = (round.floor, None);
                RANGES[round.range]
                    .iter()
                    .for_each(|it| positions[*it] = round.target.max(positions[*it]));
            }
            _ => return None,
        }
        round.steps += 1;
        state.appliers[number].round = (round.steps < 4).then_some(round);
        Some(())
    }

    fn read(&self, state: &mut State) -> Option<()> {
        let (key, mut reader) = (KEYS - 1, state.reader?);
        let reads_shards = match self.has(Bug::ReadsTheShardsBeforeTheTail) {
            true => reader.shards.is_none(),
            false => reader.tail.is_some(),
        };
        match reads_shards {
            true => reader.shards = Some(state.in_shards(key, reader.snapshot)),
            false => reader.tail = Some(state.in_tail(key, reader.snapshot)),
        }
        state.reader = Some(reader);
        if let Reader { snapshot, manager, tail: Some(tail), shards: Some(shards) } = reader {
            let is_lost = manager + 1 < state.appliers.len() && state.tenure.floor > snapshot;
            let is_right = tail.unwrap_or(shards) == value(last_commit(key, 0, snapshot));
            (state.reader, state.has_misread) = (None, state.has_misread || !(is_right || is_lost));
        }
        Some(())
    }
}

impl Model for Store {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        vec![State { appliers: vec![Applier::default()], ..State::default() }]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        steps.extend((usize::from(state.published) < COMMITS.len()).then_some(Step::Commit));
        steps.extend((!state.is_split).then_some(Step::Split));
        steps.extend((state.appliers.len() < 2).then_some(Step::TakeOver));
        steps.extend((0..state.appliers.len()).map(|applier| Step::Work { applier }));
        if state.appliers.last().is_some_and(|current| current.round.is_none()) {
            // The applier's map of the shards may be stale.
            for range in 0..if state.is_split { RANGES.len() } else { 1 } {
                steps.extend([false, true].map(|passes_floor| Step::Plan { range, passes_floor }));
            }
        }
        steps.push(if state.reader.is_some() { Step::Read } else { Step::TakeSnapshot });
    }

    fn next_state(&self, before: &State, step: Step) -> Option<State> {
        let mut state = before.clone();
        match step {
            Step::Commit => state.published += 1,
            Step::Split => state.is_split = true,
            Step::TakeOver => {
                let Tenure { floor, writing, .. } = state.tenure;
                state.appliers.push(Applier { floor, in_doubt: writing, round: None });
            }
            Step::Plan { range, passes_floor } => self.plan(&mut state, range, passes_floor)?,
            Step::Work { applier } => self.work(&mut state, applier)?,
            Step::TakeSnapshot => {
                let (snapshot, manager) = (state.published, state.appliers.len() - 1);
                state.reader = Some(Reader { snapshot, manager, tail: None, shards: None });
            }
            Step::Read => self.read(&mut state)?,
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Store>> {
        vec![
            Property::always(STORED_RULE, |_, state: &State| state.has_every_commit()),
            Property::always(READ_RULE, |_, state: &State| !state.has_misread),
            Property::sometimes("the shards have all", |_, state: &State| {
                usize::from(state.tenure.positions[KEYS - 1]) == COMMITS.len()
            }),
            Property::sometimes("a snapshot is passed", |_, state: &State| !state.undo.is_empty()),
        ]
    }
}

const STORED_RULE: &str = "the shards and the redo records together have every commit";
const READ_RULE: &str = "a read at a snapshot is right, or fails";

#[test]
fn no_commit_is_lost_and_no_read_is_wrong_whichever_applier_stops() {
    let checker = Store(None).checker().spawn_bfs().join();
    checker.assert_properties();
    assert!(checker.unique_state_count() > 1_000, "{}", checker.unique_state_count());
}

#[test]
fn the_checker_finds_deliberate_bugs() {
    for (bug, rule) in [
        (Bug::WritesWithoutAFence, STORED_RULE),
        (Bug::RaisesTheFenceAfterStoringTheRange, STORED_RULE),
        (Bug::SuccessorDeletesOnlyTheFencesOfTodaysShards, STORED_RULE),
        (Bug::PassesASnapshotWithoutUndoKeys, READ_RULE),
        (Bug::StoresTheFloorAfterWriting, READ_RULE),
        (Bug::ReadsTheShardsBeforeTheTail, READ_RULE),
    ] {
        let checker = Store(Some(bug)).checker().spawn_bfs().join();
        assert!(checker.discovery(rule).is_some(), "{bug:?} is not found");
    }
}
