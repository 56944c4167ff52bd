//! All that the manager decides, as one state machine.
//!
//! [`Core::step`] takes an [`Input`] with the time, and returns [`Effect`]s. It reads no clock, waits
//! for nothing and does not touch the bucket. So the tasks of a node and the model checker drive the
//! same code. To follow a commit, read `journal`.
//!
//! Each module may use only those above it in this table, which `cargo xtask tidy` enforces.
//!
//! | module | what it is about |
//! | --- | --- |
//! | `settings`, `counters`, `reclaim_roster`, `redo` | the options, the ids, whose locks are revoked, and the tail |
//! | `records`, `interface` | what is written for a commit; the inputs and the effects |
//! | `calls`, `lease`, `state` | the calls that wait, the right to answer, and what all parts share |
//! | `applier`, `horizon` | how far the shards follow, and which old versions may go |
//! | `expiry` | the locks of silent nodes |
//! | `head` | the head, and the commits of large transactions |
//! | `gathering`, `pipeline`, `journal` | the batches of small commits |
//! | `requests` | the answer to each call |

mod applier;
mod calls;
mod counters;
mod expiry;
mod gathering;
mod head;
mod horizon;
mod interface;
mod journal;
mod lease;
mod pipeline;
mod reclaim_roster;
mod records;
mod redo;
mod requests;
mod settings;
mod state;

pub use counters::Counters;
pub use interface::{BatchFailure, Count, Effect, Epoch, Errand, Input, Plan, WriterJob};
pub use reclaim_roster::ReclaimRoster;
pub use records::{BatchWrite, CHUNKS_IN_RECORD, HeadWrite, Proposal};
pub use redo::{Redo, RedoLog};
pub use settings::Settings;
pub use state::State;

use crate::layout::{Head, Tenure};
use crate::manager::locks::{Holders, StoredLocks};
use applier::Applier;
use calls::Event;
use expiry::Expiry;
use handle::db::Version;
use head::HeadWriter;
use horizon::Horizon;
use journal::CommitJournal;
use requests::Requests;
use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Core {
    state: State,
    journal: CommitJournal,
    head: HeadWriter,
    applier: Applier,
    horizon: Horizon,
    expiry: Expiry,
}

/// What a manager has found at its takeover. No earlier one can write or answer any more.
pub struct Inheritance {
    /// It has passed all committed batches.
    pub head: Head,
    pub tenure: Tenure,
    pub roster: ReclaimRoster,
    pub redo: RedoLog,
    /// The versions of the slots' keys.
    pub versions: Vec<Version>,
    pub holders: Holders,
    pub counters: Counters,
    /// The locks of each transaction that the head has reserved a timestamp for.
    pub unpublished: Vec<StoredLocks>,
    /// The time of the last commit that the takeover has published.
    pub time_ms: u64,
    /// Whether some nodes have not reported.
    pub awaits_nodes: bool,
}

impl Core {
    /// The first step returns the effects that continue what it has inherited.
    pub fn new(settings: Settings, inheritance: Inheritance, now: Duration) -> Core {
        let Inheritance { head, tenure, roster, redo, versions, holders, counters, .. } =
            inheritance;
        let unknown_for = match (head.epoch, inheritance.awaits_nodes) {
            (1, _) => Duration::ZERO,
            (_, false) => settings.client_timeout,
            (_, true) => settings.client_timeout + settings.resolve_timeout,
        };
        let floor = tenure.applier.map(|stored| stored.floor.min(head.applied.timestamp));
        let (effects, lease, calls) = Default::default();
        let mut state = State {
            settings,
            now,
            effects,
            published: head.applied,
            stored: head.applied,
            time_ms: inheritance.time_ms,
            redo,
            holders,
            counters,
            lease,
            calls,
        };
        let mut head = HeadWriter::new(head);
        head.inherit(&mut state, inheritance.unpublished);
        Core {
            state,
            journal: CommitJournal::new(versions),
            head,
            applier: Applier::new(floor, now + unknown_for),
            horizon: Horizon::new(tenure.horizon),
            expiry: Expiry::new(roster, now),
        }
    }

    /// Something happened at `now`. Whatever must follow is pushed onto `effects`.
    pub fn step(&mut self, now: Duration, input: Input, effects: &mut Vec<Effect>) {
        self.state.now = now;
        self.take(input);
        if self.state.effects.last() != Some(&Effect::Stop) {
            self.requests().resume();
            let Core { state, journal, head, applier, .. } = self;
            applier.advance(state, &head.queue);
            // In this order, batches and the publications of large transactions take turns.
            journal.advance(state, head, applier);
            head.advance(state, journal.pipeline.in_flight() > 0);
        }
        effects.append(&mut self.state.effects);
    }

    /// When to call `step` with [`Input::Tick`] if nothing else happens first.
    pub fn deadline(&self) -> Option<Duration> {
        let Core { state, journal, head, applier, horizon, expiry } = self;
        let deadlines = [
            state.calls.deadline(),
            journal.deadline(state),
            head.deadline(state),
            applier.deadline(),
            horizon.deadline(),
            expiry.deadline(state),
        ];
        deadlines.into_iter().flatten().min()
    }

    pub fn state(&self) -> &State {
        &self.state
    }

    /// Spares the model checker the round of batches that closes the gates.
    #[cfg(test)]
    pub fn assume_closed_gates(&mut self) {
        self.journal.pipeline.assume_closed_gates();
    }

    fn take(&mut self, input: Input) {
        let Core { state, journal, head, applier, horizon, expiry } = self;
        match input {
            Input::Call(id, request) => self.requests().receive(id, request),
            Input::Hangup(id) => drop(state.calls.take(id)),
            Input::Tick => self.tick(),
            Input::Yielded => journal.yielded(),
            Input::BatchWritten(write, version) => journal.publish(state, head, *write, version),
            Input::BatchFailed(proposal, failure) => journal.retry(state, head, proposal, &failure),
            Input::ShardsSeen(shards) => journal.pipeline.shards = shards,
            Input::ApplierStarted(positions) => {
                positions.iter().for_each(|positions| applier.start(state, positions));
                journal.applier_started(applier);
            }
            Input::Staged(staged, time_ms) => {
                head.reserve(state, staged, time_ms, journal.pipeline.in_flight());
            }
            Input::StepsWritten(timestamp) => head.steps_written(timestamp),
            Input::ClockRead(time_ms) => head.publish(state, time_ms),
            Input::HeadWritten => head.written(state),
            Input::HeadRefused(why) => head.refused(state, &why),
            Input::Applied { reached, attempted, failed } => {
                applier.applied(state, &reached, attempted, failed);
                journal.look_again();
            }
            Input::RoundEnded(deleted) => applier.round_ended(state, deleted),
            Input::CollectorIdle(collected) => horizon.collector_idle(state, collected),
            Input::NodesAnswered => applier.nodes_answered(state),
            Input::EpochRead(epoch) => self.epoch_read(epoch),
            Input::CounterRead(id, name, stored) => self.requests().counter_read(id, &name, stored),
            Input::Conflicts(id, spill, locks) => self.requests().conflicts_named(id, spill, locks),
            Input::OutcomeFound(id, reply) => self.requests().outcome_found(id, reply),
            Input::RosterStored(is_stored) => expiry.roster_stored(state, is_stored),
        }
    }

    fn tick(&mut self) {
        self.requests().time_out();
        let Core { state, journal, head, horizon, expiry, .. } = self;
        state.expire_commits(&mut journal.queue);
        state.expire_commits(&mut head.queue);
        horizon.tick(state);
        expiry.tick(state);
    }

    fn epoch_read(&mut self, epoch: Epoch) {
        self.state.lease.epoch_read(epoch, self.state.settings.lease);
        self.state.calls.wake(Event::EpochRead);
        match epoch {
            // A heartbeat that has waited for the lease ends its node's silence.
            Epoch::Own => self.requests().resume(),
            Epoch::Unreadable | Epoch::Replaced => self.requests().turn_away(),
        }
        match epoch {
            Epoch::Replaced => self.state.effects.push(Effect::Stop),
            Epoch::Own | Epoch::Unreadable => self.expiry.epoch_read(&mut self.state, epoch),
        }
    }

    fn requests(&mut self) -> Requests<'_> {
        let Core { state, journal, head, applier, horizon, .. } = self;
        Requests { state, journal, head, applier, horizon: horizon.timestamp() }
    }
}
