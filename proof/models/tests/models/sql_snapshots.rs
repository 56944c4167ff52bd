//! A model of the rule for snapshot reads in `docs/design/sql-transactions.md`.
//!
//! Unlike the models of Raft, it describes the design and does not run the shipped code. A step is
//! one request to the bucket or to the manager. Every transaction is applied key by key, as a large
//! one is, and the collector ignores open snapshots, as it does those of a node that is cut off.

use stateright::{Checker, Model, Property};
use std::collections::{BTreeMap, BTreeSet};

const KEYS: [usize; 2] = [0, 1];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    PublishesBeforeAllKeysAreWritten,
    ReadsOnlyTheNewestVersion,
    SkipsTheCheckOfTheHorizon,
    CollectsAboveTheHorizon,
}

/// The timestamp of the commit that put a value, or `None` for a key that does not exist.
type Value = Option<u8>;

#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq)]
struct Version {
    timestamp: u8,
    has_previous: bool,
    value: Value,
}

#[derive(Clone, Copy, Debug, Hash, PartialEq, Eq)]
enum Stage {
    Newest,
    Undo,
    Horizon(Value),
}

#[derive(Clone, Debug, Default, Hash, PartialEq, Eq)]
struct State {
    /// What each commit has made of the keys. Only the checker knows this.
    history: Vec<[Value; 2]>,
    newest: [Option<Version>; 2],
    undo: BTreeMap<(usize, u8), Version>,
    horizon: u8,
    applied: u8,
    /// The keys that the commit after `applied` has yet to write.
    unwritten: Vec<usize>,
    /// The snapshots that the reading node has taken.
    snapshots: BTreeSet<u8>,
    /// The key and the snapshot of the read that is under way.
    read: Option<(usize, u8, Stage)>,
    is_wrong: bool,
}

#[derive(Clone, Debug, PartialEq)]
enum Step {
    Commit { keys: Vec<usize>, deletes: bool },
    WriteKey,
    Publish,
    RaiseHorizon,
    CollectUndo(usize, u8),
    CollectTombstone(usize),
    TakeSnapshot,
    BeginRead(usize, u8),
    ContinueRead,
}

struct Store {
    commits: u8,
    bug: Option<Bug>,
}

impl State {
    fn is_committing(&self) -> bool {
        self.history.len() > usize::from(self.applied) + 1
    }

    fn answer(&mut self, key: usize, snapshot: u8, value: Value) {
        self.is_wrong |= self.history[usize::from(snapshot)][key] != value;
    }

    fn write_key(&mut self) {
        let (key, timestamp) = (self.unwritten.remove(0), self.history.len() as u8 - 1);
        let (old, value) = (self.newest[key], self.history[usize::from(timestamp)][key]);
        self.undo.extend(old.map(|old| ((key, timestamp), old)));
        self.newest[key] = Some(Version { timestamp, has_previous: old.is_some(), value });
    }
}

impl Store {
    fn has(&self, bug: Bug) -> bool {
        self.bug == Some(bug)
    }

    /// Returns `None` if the read fails, which is allowed only below the horizon.
    fn continue_read(&self, state: &mut State) -> Option<()> {
        let (key, snapshot, stage) = state.read.take()?;
        let next = match (stage, state.newest[key]) {
            (Stage::Newest, Some(version))
                if version.timestamp > snapshot && !self.has(Bug::ReadsOnlyTheNewestVersion) =>
            {
                if version.has_previous {
                    Stage::Undo
                } else {
                    Stage::Horizon(None)
                }
            }
            (Stage::Newest, version) => Stage::Horizon(version.and_then(|it| it.value)),
            (Stage::Undo, _) => {
                let (_, version) = state.undo.range((key, snapshot + 1)..(key + 1, 0)).next()?;
                let existed = version.timestamp <= snapshot;
                (existed || !version.has_previous).then_some(())?;
                Stage::Horizon(version.value.filter(|_| existed))
            }
            (Stage::Horizon(value), _) => {
                (state.horizon <= snapshot || self.has(Bug::SkipsTheCheckOfTheHorizon))
                    .then_some(())?;
                state.answer(key, snapshot, value);
                return Some(());
            }
        };
        state.read = Some((key, snapshot, next));
        Some(())
    }
}

impl Model for Store {
    type State = State;
    type Action = Step;

    fn init_states(&self) -> Vec<State> {
        vec![State { history: vec![[None; 2]], ..State::default() }]
    }

    fn actions(&self, state: &State, steps: &mut Vec<Step>) {
        if !state.is_committing() && state.unwritten.is_empty() && state.applied < self.commits {
            let kinds = [(vec![0, 1], false), (vec![0], true), (vec![1], false)];
            steps.extend(kinds.map(|(keys, deletes)| Step::Commit { keys, deletes }));
        }
        steps.extend((!state.unwritten.is_empty()).then_some(Step::WriteKey));
        let may_publish =
            state.unwritten.is_empty() || self.has(Bug::PublishesBeforeAllKeysAreWritten);
        steps.extend((state.is_committing() && may_publish).then_some(Step::Publish));
        steps.extend((state.horizon < state.applied).then_some(Step::RaiseHorizon));
        let limit = state.horizon + u8::from(self.has(Bug::CollectsAboveTheHorizon));
        let old = state.undo.keys().filter(|(_, replaced_at)| *replaced_at <= limit);
        steps.extend(old.map(|(key, replaced_at)| Step::CollectUndo(*key, *replaced_at)));
        let is_garbage = |it: Version| it.value.is_none() && it.timestamp <= limit;
        let tombstones = KEYS.into_iter().filter(|key| state.newest[*key].is_some_and(is_garbage));
        steps.extend(tombstones.map(Step::CollectTombstone));
        steps.extend([Step::TakeSnapshot]);
        match state.read {
            Some(_) => steps.push(Step::ContinueRead),
            None => steps.extend(
                state.snapshots.iter().flat_map(|at| KEYS.map(|key| Step::BeginRead(key, *at))),
            ),
        }
    }

    fn next_state(&self, before: &State, step: Step) -> Option<State> {
        let mut state = before.clone();
        match step {
            Step::Commit { keys, deletes } => {
                let mut values = *state.history.last()?;
                keys.iter().for_each(|key| values[*key] = (!deletes).then_some(state.applied + 1));
                state.history.push(values);
                state.unwritten = keys;
            }
            Step::WriteKey => state.write_key(),
            Step::Publish => state.applied += 1,
            Step::RaiseHorizon => state.horizon += 1,
            Step::CollectUndo(key, replaced_at) => _ = state.undo.remove(&(key, replaced_at)),
            Step::CollectTombstone(key) => state.newest[key] = None,
            Step::TakeSnapshot => _ = state.snapshots.insert(state.applied),
            Step::BeginRead(key, snapshot) => state.read = Some((key, snapshot, Stage::Newest)),
            Step::ContinueRead => {
                let (_, snapshot, _) = state.read?;
                let has_failed = self.continue_read(&mut state).is_none();
                state.is_wrong |= has_failed && snapshot >= state.horizon;
            }
        }
        Some(state)
    }

    fn properties(&self) -> Vec<Property<Store>> {
        vec![Property::always(RULE, |_, state: &State| !state.is_wrong)]
    }
}

const RULE: &str = "a read returns what its snapshot holds, or fails below the horizon";

#[test]
fn every_read_sees_exactly_its_snapshot() {
    let checker = Store { commits: 2, bug: None }.checker().spawn_bfs().join();
    checker.assert_properties();
}

#[test]
#[ignore = "deep tier"]
fn deep_every_read_sees_exactly_its_snapshot() {
    let checker = Store { commits: 3, bug: None }.checker().spawn_bfs().join();
    checker.assert_properties();
    assert!(checker.unique_state_count() > 10_000, "{}", checker.unique_state_count());
}

#[test]
fn the_checker_finds_deliberate_bugs() {
    for bug in [
        Bug::PublishesBeforeAllKeysAreWritten,
        Bug::ReadsOnlyTheNewestVersion,
        Bug::SkipsTheCheckOfTheHorizon,
        Bug::CollectsAboveTheHorizon,
    ] {
        let checker = Store { commits: 3, bug: Some(bug) }.checker().spawn_bfs().join();
        assert!(checker.discovery(RULE).is_some(), "{bug:?} is not found");
    }
}
