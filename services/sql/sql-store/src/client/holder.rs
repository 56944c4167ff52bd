//! A node's side of a holder: its requests for locks and ids.

use crate::client::holder_state::{Deferred, HolderState, Lease, Phase};
use crate::client::node::Client;
use crate::client::snapshots;
use crate::layout::{HolderId, Unused};
use crate::lock::spilled::SpilledLocks;
use crate::lock::{LockSet, Target};
use crate::message::{
    Claim, CounterChange, DeferredLocks, LockOutcome, LockRequest, OnConflict, Reply, Request,
};
use crate::{Error, KeyRange, Mode, Result, Snapshot, Wait, layout, locked};
use bytes::Bytes;
use handle::Pending;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Mutex};

/// The most targets in one call. With keys of the greatest length that is 30 MiB.
const TARGETS_IN_CALL: usize = 2_000;

/// When it is dropped, the next heartbeat releases its locks.
pub struct Holder {
    client: Arc<Client>,
    pub id: HolderId,
    state: Arc<Mutex<HolderState>>,
    /// The number of the last lock request. Holding it keeps requests from overlapping.
    requests: tokio::sync::Mutex<u64>,
    /// Whether the manager has dropped it already.
    ended: AtomicBool,
    keeps_locks_in_memory: AtomicBool,
    /// The prefix of the keys that it is about to lock many of.
    expected: Mutex<Option<Bytes>>,
}

pub struct Granted {
    /// The indexes of the targets that were left out, in ascending order.
    pub skipped: Vec<usize>,
    pub applied: Snapshot,
    /// Whether a lease has granted them, so that `applied` is as old as that.
    pub is_leased: bool,
}

/// Takes a request out of the manager's queue if its caller stops waiting.
struct CancelOnDrop<'a>(&'a Holder, u64);

impl Holder {
    pub fn new(client: &Arc<Client>, session: u64, label: u64) -> Holder {
        let state = client.open_holder(session, label);
        let id = locked(&state).claim.holder;
        let (requests, ended, keeps_locks_in_memory, expected) = Default::default();
        let client = Arc::clone(client);
        Holder { client, id, state, requests, ended, keeps_locks_in_memory, expected }
    }

    pub fn claim(&self) -> Claim {
        locked(&self.state).claim
    }

    pub fn with_locks<T>(&self, read: impl FnOnce(&LockSet) -> T) -> T {
        read(&locked(&self.state).locks)
    }

    /// Spills no locks from now on. Returns whether it has spilled none so far.
    pub fn keep_locks_in_memory(&self) -> bool {
        self.keeps_locks_in_memory.store(true, Relaxed);
        locked(&self.state).spilled.is_none()
    }

    /// Its locks, if they are only shared ones on names, and another holder of those could take its
    /// place.
    pub fn replaceable_names(&self) -> Option<Vec<Target>> {
        let state = locked(&self.state);
        let has_more = state.locks.guards_data
            || !state.counters.is_empty()
            || state.deferred.is_some()
            || self.keeps_locks_in_memory.load(Relaxed);
        (!has_more).then(|| state.locks.iter().map(|(name, _)| name).collect())
    }

    /// Has it ask for a [`Lease`] on the keys with a prefix, whenever it spills its locks.
    pub fn expect_locks(&self, prefix: &[u8]) {
        *locked(&self.expected) = Some(layout::data_key(prefix));
    }

    pub fn has_locked(&self, range: &KeyRange) -> bool {
        self.with_locks(|locks| locks.covers(&Target::range(range), Mode::Exclusive))
    }

    /// Those of some ascending keys that it has not locked exclusively.
    pub fn without_exclusive(&self, keys: &[&Bytes]) -> Result<Vec<Target>> {
        if let [first, .., last] = keys
            && keys.len() >= TARGETS_IN_CALL
            && self.has_locked(&KeyRange {
                start: (*first).clone(),
                end: Some([&last[..], &[0]].concat().into()),
            })
        {
            return Ok(Vec::new());
        }
        let mut targets = Vec::from_iter(keys.iter().map(|key| Target::key(key)));
        let spilled = locked(&self.state).spilled.clone();
        if let Some(spilled) = spilled {
            spilled.remove_exclusive(&mut targets)?;
        }
        self.with_locks(|locks| targets.retain(|it| !locks.covers(it, Mode::Exclusive)));
        Ok(targets)
    }

    /// Call this before the request that the phase describes is sent.
    pub fn enter(&self, phase: Phase) {
        locked(&self.state).enter(phase);
    }

    /// Has its next request take shared locks first. It fails with `refusal` if they would have to
    /// wait, or if the catalog is newer than a version.
    pub fn defer(&self, mut targets: Vec<Target>, catalog_version: u64, refusal: Error) {
        let mut state = locked(&self.state);
        targets.retain(|it| !state.locks.covers(it, Mode::Shared));
        let locks = DeferredLocks { claim: state.claim, targets, catalog_version };
        state.deferred =
            (!locks.targets.is_empty()).then_some(Deferred { locks, refusal, is_refused: false });
    }

    /// Gives up the locks that no request has taken.
    pub fn withdraw_deferred(&self) {
        locked(&self.state).deferred = None;
    }

    /// The version that the deferred locks expect, if it has any.
    pub fn deferred_catalog_version(&self) -> Option<u64> {
        locked(&self.state).deferred.as_ref().map(|it| it.locks.catalog_version)
    }

    /// Succeeds if no lock has been lost, and returns the state that the manager has applied.
    pub async fn check(&self) -> Result<Snapshot> {
        Ok(self.lock(&[], Mode::Shared, Wait::No).await?.applied)
    }

    /// Without targets, this only checks that the holder exists, or creates it.
    pub fn lock<'a>(
        &'a self,
        targets: &'a [Target],
        mode: Mode,
        wait: Wait,
    ) -> Pending<'a, Result<Granted>> {
        Box::pin(async move {
            let mut number = self.requests.lock().await;
            let (mut skipped, mut done) = (Vec::new(), 0);
            loop {
                let piece = &targets[done..targets.len().min(done + TARGETS_IN_CALL)];
                if self.with_locks(|held| held.key_bytes > self.client.options.key_lock_bytes) {
                    *number += 2;
                    Box::pin(self.spill(*number - 1)).await?;
                    Box::pin(self.lease(*number)).await?;
                }
                *number += 1;
                let leased = locked(&self.state).lock_leased(piece, mode);
                let granted = match leased {
                    Some(applied) => Granted { skipped: Vec::new(), applied, is_leased: true },
                    None => self.request(*number, piece, mode, wait).await?,
                };
                skipped.extend(granted.skipped.iter().map(|index| done + index));
                done += piece.len();
                if done == targets.len() {
                    return Ok(Granted { skipped, ..granted });
                }
            }
        })
    }

    /// Returns the value that the counter had before.
    pub async fn change_counter(&self, name: &[u8], change: CounterChange) -> Result<u64> {
        let name = &Bytes::copy_from_slice(name);
        if let CounterChange::Set(_) = change {
            // A new manager can only raise a counter to what is reported.
            self.enter(Phase::Unreclaimable);
        }
        let request = |claim| Request::ChangeCounter { claim, name: name.clone(), change };
        self.ask(request, |reply, state| match reply {
            Reply::Counter { before, .. } => {
                let seen = state.counters.entry(name.clone()).or_default();
                *seen = change.apply(before).max(*seen);
                Ok(before)
            }
            other => Err(other.into_error()),
        })
        .await
    }

    /// Takes one id, and locks its key in the same request if it can. Returns the id, and the state
    /// that the manager has applied if the answer has shown that.
    pub async fn draw_key(&self, name: &[u8], prefix: &[u8]) -> Result<(u64, Option<Snapshot>)> {
        let _alone = self.requests.lock().await;
        // A request for locks is what moves them to files.
        if self.with_locks(|held| held.key_bytes > self.client.options.key_lock_bytes) {
            let before = self.change_counter(name, CounterChange::Add(1)).await?;
            return Ok((before.saturating_add(1), None));
        }
        let (name, prefix) = (&Bytes::copy_from_slice(name), &Bytes::copy_from_slice(prefix));
        let request =
            |claim| Request::DrawKey { claim, name: name.clone(), prefix: prefix.clone() };
        self.ask(request, |reply, state| {
            let Reply::Drawn { applied, id, is_locked, .. } = reply else {
                return Err(reply.into_error());
            };
            let seen = state.counters.entry(name.clone()).or_default();
            *seen = id.max(*seen);
            if is_locked {
                state.locks.add(Target::numbered(prefix, id), Mode::Exclusive);
            }
            Ok((id, Some(applied)))
        })
        .await
    }

    /// Succeeds if all locks were held until now. They are released in any case.
    pub async fn release(&self) -> Result<()> {
        self.enter(Phase::Releasing);
        match self.client.call(Request::Release(self.claim())).await? {
            Reply::Done => {
                self.mark_ended();
                Ok(())
            }
            other => Err(other.into_error()),
        }
    }

    /// Releases the locks, and leaves that to the heartbeats if the manager does not answer soon.
    pub async fn abandon(&self) {
        self.client.db.within(self.client.options.tick() * 3, self.release()).await;
    }

    pub fn mark_ended(&self) {
        self.ended.store(true, Relaxed);
    }

    /// Moves its locks on keys to temporary files. No other request may be under way.
    async fn spill(&self, number: u64) -> Result<()> {
        let Client { directory, peers, .. } = &*self.client;
        let may_spill = !self.keeps_locks_in_memory.load(Relaxed);
        let (Some(directory), Some(peers), true) = (directory, peers, may_spill) else {
            return Ok(());
        };
        let (keys, earlier) = {
            let state = locked(&self.state);
            (Vec::from_iter(state.locks.keys()), state.spilled.clone())
        };
        let mut spilled = earlier.map_or_else(SpilledLocks::default, Arc::unwrap_or_clone);
        spilled.add(directory, &keys)?;
        (spilled.outline.node, spilled.outline.number) = (peers.node(), number);
        let request = Request::Spill { claim: self.claim(), outline: spilled.outline.clone() };
        {
            let mut state = locked(&self.state);
            state.spilled = Some(Arc::new(spilled));
            state.locks.take_keys();
        }
        self.client.call(request).await.map(drop)
    }

    /// Asks for a lease on the expected keys. All its locks on keys must be in files.
    async fn lease(&self, number: u64) -> Result<()> {
        let Some(prefix) = locked(&self.expected).clone() else { return Ok(()) };
        let (range, mut spilled) = (KeyRange::of_prefix(&prefix), {
            let mut state = locked(&self.state);
            let is_leased = matches!(&state.lease, Lease::Granted(it, _) if it.start == prefix);
            let is_due = !is_leased && !state.locks.has_keys();
            let Some(spilled) = state.spilled.clone().filter(|_| is_due) else {
                return Ok(());
            };
            state.lease = Lease::Requested;
            Arc::unwrap_or_clone(spilled)
        });
        spilled.outline.cover(&prefix);
        spilled.outline.number = number;
        let outline = spilled.outline.clone();
        let request =
            |claim| Request::Lease { claim, outline: outline.clone(), range: range.clone() };
        self.ask(request, |reply, state| {
            if let Reply::Lock { outcome: LockOutcome::Granted { .. }, applied, .. } = reply
                && let Lease::Requested = state.lease
            {
                (state.lease, state.spilled) =
                    (Lease::Granted(range.clone(), applied), Some(Arc::new(spilled)));
            }
            Ok(())
        })
        .await
    }

    async fn request(
        &self,
        number: u64,
        targets: &[Target],
        mode: Mode,
        wait: Wait,
    ) -> Result<Granted> {
        let (db, cancel) = (&self.client.db, CancelOnDrop(self, number));
        let began = db.now();
        loop {
            let on_conflict = match wait {
                Wait::For(time) => {
                    let left = time.saturating_sub(db.now() - began).as_millis();
                    OnConflict::Queue { left_ms: u64::try_from(left).unwrap_or(u64::MAX) }
                }
                Wait::No => OnConflict::Fail,
                Wait::Skip => OnConflict::Skip,
            };
            let request = |claim| {
                let (targets, unused) = (targets.to_vec(), Unused);
                Request::Lock(LockRequest { claim, number, targets, mode, on_conflict, unused })
            };
            let accept = |reply, state: &mut HolderState| {
                let Reply::Lock { applied, outcome, .. } = reply else {
                    return Err(reply.into_error());
                };
                if let LockOutcome::Granted { skipped } = &outcome {
                    for (index, target) in (0..).zip(targets) {
                        if skipped.binary_search(&index).is_err() {
                            state.locks.add(target.clone(), mode);
                        }
                    }
                }
                Ok((applied, outcome))
            };
            let (applied, outcome) = self.ask(request, accept).await?;
            let result = match (outcome, wait) {
                (LockOutcome::Waiting, _) => continue,
                (LockOutcome::Granted { skipped }, _) => Ok(Granted {
                    skipped: skipped.iter().map(|it| *it as usize).collect(),
                    applied,
                    is_leased: false,
                }),
                (LockOutcome::Refused, Wait::For(_)) => Err(Error::LockTimeout),
                (LockOutcome::Refused, _) => Err(Error::WouldWait),
                (LockOutcome::Deadlock, _) => Err(Error::Deadlock),
            };
            std::mem::forget(cancel);
            if matches!(result, Err(Error::Deadlock)) {
                if let Some(hook) = self.client.on_deadlock.get() {
                    hook(Arc::clone(&self.client), self.claim().label).await;
                }
                Box::pin(self.abandon()).await;
            }
            return result;
        }
    }

    /// Sends a request until a manager has answered it that is no older than the last one to which
    /// this node has reported. So `accept` records the answer before a report, or not at all.
    async fn ask<T>(
        &self,
        request: impl Fn(Claim) -> Request,
        accept: impl FnOnce(Reply, &mut HolderState) -> Result<T>,
    ) -> Result<T> {
        let Client { db, options, .. } = &*self.client;
        let deadline = db.now() + options.call_timeout;
        while db.now() < deadline {
            let (claim, deferred) = {
                let state = locked(&self.state);
                if let Some(Deferred { refusal, is_refused: true, .. }) = &state.deferred {
                    return Err(refusal.clone());
                }
                (state.claim, state.deferred.as_ref().map(|it| it.locks.clone()))
            };
            if claim.ticket.is_none() && self.client.is_leaving() {
                // The connection usually closes first, and its client turns to another node.
                db.sleep(options.tick() * 2).await;
                return Err(Error::Unavailable("this node is stopping".into()));
            }
            let reply = snapshots::call(&self.client, (request(claim), deferred)).await?;
            if matches!(reply, Reply::Conflict)
                && let Some(deferred) = &mut locked(&self.state).deferred
            {
                deferred.is_refused = true;
                return Err(deferred.refusal.clone());
            }
            let (Reply::Lock { ticket, .. }
            | Reply::Counter { ticket, .. }
            | Reply::Drawn { ticket, .. }) = reply
            else {
                return Err(reply.into_error());
            };
            {
                let mut state = locked(&self.state);
                if ticket.epoch >= self.client.epoch() {
                    // Two first requests can create the holder twice, with a loss in between.
                    if claim.ticket.is_none() && *state.claim.ticket.get_or_insert(ticket) != ticket
                    {
                        return Err(Reply::Lost.into_error());
                    }
                    for target in state.deferred.take().into_iter().flat_map(|it| it.locks.targets)
                    {
                        state.locks.add(target, Mode::Shared);
                    }
                    return accept(reply, &mut state);
                }
            }
            db.sleep(options.tick() / 20).await;
        }
        Err(Error::Unavailable("only a replaced transaction manager has answered".into()))
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        self.client.close_holder(self.id.number, self.ended.load(Relaxed));
    }
}

impl Drop for CancelOnDrop<'_> {
    fn drop(&mut self) {
        self.0.client.cancel(self.0.id.number, self.1);
    }
}
