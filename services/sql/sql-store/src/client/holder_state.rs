//! What a node knows about one of its holders, and reports to a new manager.

use crate::lock::spilled::SpilledLocks;
use crate::lock::{LockSet, Target};
use crate::message::nodes::Reported;
use crate::message::{Claim, DeferredLocks};
use crate::{Direction, Error, KeyRange, Mode, Snapshot, locked};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub struct HolderState {
    pub claim: Claim,
    pub created_at: Duration,
    /// The manager may have dropped these locks since. Only its next answer shows that it has not.
    pub locks: LockSet,
    pub spilled: Option<Arc<SpilledLocks>>,
    pub lease: Lease,
    /// The counters that it has changed, each with the value that it left.
    pub counters: BTreeMap<Bytes, u64>,
    pub deferred: Option<Deferred>,
    phase: Phase,
}

/// The locks that a holder's next request takes.
pub struct Deferred {
    pub locks: DeferredLocks,
    /// What that request fails with if they are not granted. All later ones then do too.
    pub refusal: Error,
    pub is_refused: bool,
}

/// The right to lock keys in a range without the manager, because nobody else has a lock there. The
/// range is part of the holder's outline, so the manager asks this node before it grants anything in
/// it. That question ends the lease.
#[derive(Default)]
pub enum Lease {
    #[default]
    None,
    Requested,
    /// With what the manager had applied then.
    Granted(KeyRange, Snapshot),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    Open,
    /// Its commit may have been sent, after this timestamp was applied.
    Committing {
        since: u64,
    },
    /// It only wants to know that it had its locks until now.
    Releasing,
    /// It ends with its manager. It never leaves this phase.
    Unreclaimable,
}

impl HolderState {
    pub fn new(claim: Claim, created_at: Duration) -> HolderState {
        let (locks, spilled, lease, counters, deferred) = Default::default();
        HolderState {
            claim,
            created_at,
            locks,
            spilled,
            lease,
            counters,
            deferred,
            phase: Phase::Open,
        }
    }

    pub fn enter(&mut self, phase: Phase) {
        self.phase = match (self.phase, phase) {
            (Phase::Open, phase) => phase,
            (Phase::Releasing, Phase::Releasing) => phase,
            _ => Phase::Unreclaimable,
        };
    }

    /// Takes locks if all are on keys that it has a lease for, and returns the snapshot of that.
    pub fn lock_leased(&mut self, targets: &[Target], mode: Mode) -> Option<Snapshot> {
        let Lease::Granted(range, applied) = &self.lease else { return None };
        let is_leased = |target: &Target| target.point().is_some_and(|key| range.contains(key));
        if targets.is_empty() || !targets.iter().all(is_leased) {
            return None;
        }
        targets.iter().for_each(|target| _ = self.locks.add(target.clone(), mode));
        Some(*applied)
    }

    /// Answers the manager's question for the locks that it may not know, and that conflict with a
    /// request of another session.
    pub fn conflicts(
        state: &Mutex<HolderState>,
        targets: &[Target],
        mode: Mode,
        direction: Direction,
    ) -> Option<Vec<(Bytes, Mode)>> {
        let (mut found, spilled) = {
            let mut state = locked(state);
            state.lease = Lease::None;
            let held =
                targets.iter().filter_map(|it| state.locks.conflicting_point(it, mode, direction));
            (Vec::from_iter(held), state.spilled.clone()?)
        };
        for target in targets {
            found.extend(spilled.conflict(target, mode, direction).ok()?);
        }
        Some(found)
    }

    /// Describes it for a new manager, and takes the size of that from `bytes_left`. Returns `None`
    /// if it cannot be reclaimed, which it never can again if it does not fit.
    pub fn report(&mut self, now: Duration, bytes_left: &mut usize) -> Option<Reported> {
        self.claim.ticket?;
        self.lease = Lease::None;
        let (mut locks, mut bytes, mut commit_since) = (Vec::new(), 0, None);
        match self.phase {
            Phase::Unreclaimable => return None,
            Phase::Committing { since } => commit_since = Some(since),
            Phase::Open | Phase::Releasing => {}
        }
        if self.phase != Phase::Releasing {
            locks.extend(self.locks.iter().take_while(|(target, _)| {
                bytes += target.size();
                bytes <= *bytes_left
            }));
        }
        let Some(left) = bytes_left.checked_sub(bytes) else {
            self.phase = Phase::Unreclaimable;
            return None;
        };
        *bytes_left = left;
        let counters = self.counters.clone().into_iter().collect();
        let age = now.saturating_sub(self.created_at);
        Some(Reported { claim: self.claim, age, locks, counters, commit_since })
    }

    /// Whether it may hold the locks of LOCK TABLES, or a named lock. The loss of those is noticed
    /// through another holder, so they must be lost together.
    pub fn may_outlast_transactions(&self) -> bool {
        self.locks.ranges(Mode::Exclusive).len() == 0
            && !self.locks.has_keys()
            && self.spilled.is_none()
    }

    pub fn can_be_reclaimed(&self) -> bool {
        self.phase != Phase::Unreclaimable
    }
}
