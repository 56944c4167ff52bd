//! Decides when the [tail](super::redo) is written to the shards, and how far.
//!
//! A round stays behind the oldest snapshot that a node may read, which is the *floor*. It passes the
//! floor if the tail is overfull, and for the keys of a large transaction, which writes the shards itself.
//!
//! A shard that fails stays behind. Once its rows fill their part of the tail, its writers wait.

use super::interface::{Effect, Plan};
use super::records::Queued;
use super::state::State;
use crate::KeyRange;
use crate::layout::positions::Positions;
use crate::message::CommitRequest;
use std::collections::VecDeque;
use std::time::Duration;

/// A short tail is applied once in so many ticks, which makes the writes larger.
const TICKS_BETWEEN_ROUNDS: u32 = 4;
/// With more ranges at positions of their own, a round levels them. Every update lists them.
const RANGES_MAX: usize = 16;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Applier {
    /// Until then, each batch has written its rows itself.
    is_started: bool,
    /// No snapshot before this timestamp is promised any more. It is ahead of the stored one.
    floor: u64,
    /// Until then, nodes may have snapshots that the manager has not heard of.
    floor_stays_until: Duration,
    /// The ranges that have failed, if their rows fill their part of the tail.
    full: Vec<KeyRange>,
    phase: Phase,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Phase {
    Idle,
    /// It has had work since one time, and begins a round at another.
    Waiting {
        since: Duration,
        until: Duration,
    },
    Running,
}

impl Applier {
    /// There is a stored floor if an earlier manager has started the applier.
    pub fn new(floor: Option<u64>, floor_stays_until: Duration) -> Applier {
        let (is_started, floor) = (floor.is_some(), floor.unwrap_or(0));
        Applier { is_started, floor, floor_stays_until, full: Vec::new(), phase: Phase::Idle }
    }

    pub fn is_started(&self) -> bool {
        self.is_started
    }

    pub fn floor(&self) -> u64 {
        self.floor
    }

    pub fn holds_back(&self, commit: &CommitRequest) -> bool {
        self.full.iter().any(|range| commit.rows().any(|(key, _)| range.contains(key)))
    }

    /// Further batches leave their rows to the applier.
    pub fn start(&mut self, state: &mut State, positions: &Positions) {
        state.redo.advance(positions, positions.least(), kept_bytes(state));
        self.is_started = true;
        if state.holders.epoch() > 1 {
            let until = state.now + state.settings.client_timeout;
            self.floor_stays_until = self.floor_stays_until.max(until);
        }
    }

    /// A node that answers also sends heartbeats, which report its snapshots in time.
    pub fn nodes_answered(&mut self, state: &State) {
        let until = state.now + state.settings.client_timeout;
        self.floor_stays_until = self.floor_stays_until.min(until);
    }

    /// Begins a round if one is due. The `large` transactions wait for their keys.
    pub fn advance(&mut self, state: &mut State, large: &VecDeque<Queued>) {
        let since = match self.phase {
            Phase::Idle => state.now,
            Phase::Waiting { since, .. } => since,
            Phase::Running => return,
        };
        let Some(until) = delay(state, large).map(|delay| since + delay) else {
            self.phase = Phase::Idle;
            return;
        };
        if state.now < until {
            self.phase = Phase::Waiting { since, until };
        } else if self.is_started {
            let plan = self.plan(state, large);
            state.effects.push(Effect::Apply(plan));
            self.phase = Phase::Running;
        } else {
            let published = state.published.timestamp;
            state.redo.advance(&Positions::everywhere(published), published, kept_bytes(state));
            self.phase = Phase::Idle;
        }
    }

    /// The nodes learn of the new positions only now that they are stored.
    pub fn applied(
        &mut self,
        state: &mut State,
        reached: &Positions,
        attempted: u64,
        failed: Vec<KeyRange>,
    ) {
        state.redo.advance(reached, attempted, kept_bytes(state));
        let is_full = !failed.is_empty()
            && state.redo.unapplied_bytes(attempted) >= state.settings.tail_bytes / 4;
        self.full = if is_full { failed } else { Vec::new() };
    }

    pub fn round_ended(&mut self, state: &mut State, deleted: usize) {
        state.redo.stored.drain(..deleted);
        self.phase = Phase::Idle;
    }

    pub fn deadline(&self) -> Option<Duration> {
        if let Phase::Waiting { until, .. } = self.phase { Some(until) } else { None }
    }

    fn plan(&mut self, state: &State, large: &VecDeque<Queued>) -> Plan {
        let (State { redo, holders, .. }, published) = (state, state.published.timestamp);
        if state.now >= self.floor_stays_until {
            let oldest = holders.oldest_snapshot().map_or(published, |it| it.min(published));
            self.floor = self.floor.max(oldest);
        }
        let mut general = self.floor.max(redo.attempted());
        if is_overfull(state) {
            general = general.max(redo.leaving(state.settings.tail_bytes / 4));
        }
        if redo.applied().ranges() > RANGES_MAX {
            general = general.max(redo.applied().greatest());
        }
        let applied = redo.applied().clone();
        let mut target = applied.max(&Positions::everywhere(general));
        for queued in large {
            target = target.raised(&queued.submission.keys, queued.after);
        }
        assert!(target.greatest() <= published, "the applier would pass timestamp {published}");
        let batches = redo.between(applied.least(), target.greatest()).cloned().collect();
        Plan { floor: self.floor, general, target, applied, batches }
    }
}

/// How long the work that there is can wait, if there is any.
fn delay(state: &State, large: &VecDeque<Queued>) -> Option<Duration> {
    let State { redo, settings, published, .. } = state;
    if is_overfull(state) || large.iter().any(|queued| !state.has_applied_before(queued)) {
        return Some(Duration::ZERO);
    }
    let has_work = !redo.stored.is_empty() || redo.applied().least() < published.timestamp;
    let is_long = redo.pending_bytes() > settings.tail_bytes / 32;
    has_work.then(|| settings.tick * if is_long { 1 } else { TICKS_BETWEEN_ROUNDS })
}

fn is_overfull(state: &State) -> bool {
    state.redo.pending_bytes() > state.settings.tail_bytes / 2
}

/// How much of the tail stays in memory although the shards have it.
fn kept_bytes(state: &State) -> usize {
    state.settings.tail_bytes / 16
}
