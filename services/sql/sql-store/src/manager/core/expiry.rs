//! Watches the nodes: frees the locks of those that have gone silent.
//!
//! Silence counts only while the manager itself works. So a cluster that has lost its quorum for a
//! while, or a manager that has paused, takes nobody's locks. A process whose node has restarted is
//! known to be dead, so the manager does not wait for its timeout.

use super::interface::{Epoch, Errand};
use super::reclaim_roster::ReclaimRoster;
use super::state::State;
use crate::message::Ticket;
use std::time::Duration;

/// A manager that cannot confirm its epoch within so many ticks does not work.
const TICKS_TO_CONFIRM: u32 = 3;
/// Nor does one whose round takes longer than this.
const TICKS_IN_ROUND_MAX: u32 = 5;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Expiry {
    roster: ReclaimRoster,
    works_since: Duration,
    /// When the last round ended.
    rested_at: Duration,
    /// When the memory of further released locks is freed.
    sweep_at: Option<Duration>,
    phase: Phase,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Phase {
    Resting,
    /// Some node has missed heartbeats, so the manager has been looking for its epoch since then.
    Confirming(Duration),
    /// The tickets before `next` of the clients that were silent at a time are being revoked.
    Revoking {
        clients: Vec<u64>,
        next: Ticket,
        silent_at: Duration,
    },
}

impl Expiry {
    pub fn new(roster: ReclaimRoster, now: Duration) -> Expiry {
        Expiry { roster, works_since: now, rested_at: now, sweep_at: None, phase: Phase::Resting }
    }

    pub fn tick(&mut self, state: &mut State) {
        let (now, tick) = (state.now, state.settings.tick);
        if self.sweep_at.is_some_and(|at| at <= now) {
            self.sweep_at = state.holders.sweep().then(|| now + tick / 1_000);
        }
        match self.phase {
            Phase::Resting if now >= self.rested_at + tick => match suspects(state).is_empty() {
                true => self.look(state, true),
                false => self.confirm(state, now),
            },
            Phase::Confirming(since) if now >= since + tick * TICKS_TO_CONFIRM => {
                self.look(state, false);
            }
            _ => {}
        }
    }

    pub fn epoch_read(&mut self, state: &mut State, epoch: Epoch) {
        match self.phase {
            Phase::Confirming(since) if epoch == Epoch::Own => self.confirm(state, since),
            Phase::Confirming(_) => self.look(state, false),
            _ => {}
        }
    }

    /// If the roster cannot be stored, the locks stay until the next round.
    pub fn roster_stored(&mut self, state: &mut State, is_stored: bool) {
        let Phase::Revoking { clients, next, silent_at } = &self.phase else {
            panic!("no roster is being stored");
        };
        if is_stored {
            clients.iter().for_each(|client| state.holders.expire(*client, *next));
        }
        forget_clients(state, *silent_at);
        self.rest(state);
    }

    pub fn deadline(&self, state: &State) -> Option<Duration> {
        let due_at = match self.phase {
            Phase::Resting => Some(self.rested_at + state.settings.tick),
            Phase::Confirming(since) => Some(since + state.settings.tick * TICKS_TO_CONFIRM),
            Phase::Revoking { .. } => None,
        };
        due_at.into_iter().chain(self.sweep_at).min()
    }

    fn confirm(&mut self, state: &mut State, since: Duration) {
        if state.lease.covers(since) {
            return self.look(state, true);
        }
        state.renew_lease();
        self.phase = Phase::Confirming(since);
    }

    /// Looks for silent nodes, if the manager has worked for all the time of their silence.
    fn look(&mut self, state: &mut State, works: bool) {
        if !works || state.now > self.rested_at + state.settings.tick * TICKS_IN_ROUND_MAX {
            self.works_since = state.now;
        }
        let timed_out_at = state.now.saturating_sub(state.settings.client_timeout);
        let silent_at = if self.works_since < timed_out_at { timed_out_at } else { Duration::ZERO };
        let silent = state.holders.silent_since(silent_at);
        let mut clients = if works { suspects(state) } else { Vec::new() };
        clients.retain(|client| silent.contains(client) || state.holders.has_successor(*client));
        if clients.is_empty() {
            forget_clients(state, silent_at);
            return self.rest(state);
        }
        let next = state.holders.next_ticket();
        clients.iter().for_each(|client| self.roster.revoke(*client, next));
        state.start(Errand::StoreRoster(self.roster.clone()));
        self.phase = Phase::Revoking { clients, next, silent_at };
    }

    fn rest(&mut self, state: &mut State) {
        (self.phase, self.rested_at) = (Phase::Resting, state.now);
        self.sweep_at = state.holders.sweep().then(|| state.now + state.settings.tick / 1_000);
    }
}

/// The clients with locks that have missed heartbeats.
fn suspects(state: &State) -> Vec<u64> {
    state.holders.silent_since(state.now.saturating_sub(state.settings.tick * 2))
}

fn forget_clients(state: &mut State, silent_at: Duration) {
    let long_ago = silent_at.saturating_sub(state.settings.resolve_timeout);
    state.holders.forget_clients(silent_at, long_ago);
}
