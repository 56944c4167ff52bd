//! Answers the calls of the nodes.
//!
//! A call needs the lease, then the locks that travel with it, and then its request is looked at. If
//! it must wait, it is [parked](super::calls) with what is left to do, and goes on from there.

use super::applier::Applier;
use super::calls::{Caller, Lookup, Wait, Work};
use super::head::HeadWriter;
use super::interface::{Count, Effect, Errand};
use super::journal::CommitJournal;
use super::state::State;
use crate::Mode;
use crate::layout::{HolderId, Unused};
use crate::lock::Target;
use crate::manager::locks::{CallId, Holders, Spill, Wanted};
use crate::message::{
    Claim, CounterChange, DeferredLocks, LockOutcome, LockRequest, OnConflict, Reading, Reply,
    Request, Ticket,
};
use bytes::Bytes;
use std::borrow::Cow;
use std::time::Duration;

/// The parts of the core that calls reach.
pub struct Requests<'a> {
    pub state: &'a mut State,
    pub journal: &'a mut CommitJournal,
    pub head: &'a mut HeadWriter,
    pub applier: &'a Applier,
    pub horizon: u64,
}

impl Requests<'_> {
    pub fn receive(&mut self, id: CallId, request: Request) {
        let (reader, work) = match request {
            Request::Reading(reading) => {
                let Reading { reader, locks, request } = *reading;
                (Some(reader), Work::new(request, locks))
            }
            request => (None, Work::new(request, None)),
        };
        self.journal.gathering.note_call();
        self.confirm(Caller { id, reader, since: self.state.now }, work);
    }

    /// Goes on with the calls whose wait has ended.
    pub fn resume(&mut self) {
        loop {
            if let Some((id, outcome)) = self.state.holders.next_woken() {
                if let Some((caller, Wait::Lock { ticket, .. })) = self.state.calls.take(id) {
                    self.reply_lock(caller, ticket, outcome);
                }
                continue;
            }
            let Some((caller, wait)) = self.state.calls.next_woken() else { return };
            match wait {
                Wait::Lease(work) => self.confirm(caller, *work),
                Wait::Session(work) => self.serve(caller, *work),
                Wait::Feed(sequence) => self.index_feed(caller, sequence),
                Wait::Head(timestamp, lookup) => self.await_head(caller, timestamp, lookup),
                Wait::Undecided => self.state.reply(caller, Reply::Waiting),
                other => panic!("no event ends {other:?}"),
            }
        }
    }

    /// Answers the calls whose deadline has passed. Most of them are then sent again.
    pub fn time_out(&mut self) {
        while let Some((caller, wait)) = self.state.calls.next_late(self.state.now) {
            match wait {
                Wait::Conflicts(work) => self.serve(caller, *work),
                Wait::Lock { holder, number, ticket, gives_up } => {
                    let has_left = gives_up && self.state.holders.cancel(holder, number);
                    let outcome =
                        if has_left { LockOutcome::Refused } else { LockOutcome::Waiting };
                    self.reply_lock(caller, ticket, outcome);
                }
                Wait::Feed(sequence) => self.index_feed(caller, sequence),
                Wait::Head(_, Lookup::Feed) => self.state.reply(caller, Reply::Interrupted),
                Wait::Session(_) | Wait::Commit(_) | Wait::Undecided | Wait::Head(..) => {
                    self.state.reply(caller, Reply::Waiting);
                }
                other => panic!("{other:?} has no deadline"),
            }
            // A request that leaves the queue may let the next one in, which is not late then.
            self.resume();
        }
    }

    /// Turns away the calls that have waited for a lease in vain.
    pub fn turn_away(&mut self) {
        while let Some((caller, _)) = self.state.calls.next_woken() {
            self.state.effects.push(Effect::Reply(caller.id, Reply::NotManager));
        }
    }

    pub fn counter_read(&mut self, id: CallId, name: &[u8], stored: Result<u64, String>) {
        let Some((caller, Wait::Counter(work))) = self.state.calls.take(id) else { return };
        match stored {
            Ok(stored) => {
                self.state.counters.load(name, stored);
                self.serve(caller, *work);
            }
            Err(why) => self.state.reply(caller, Reply::failed(why)),
        }
    }

    pub fn conflicts_named(&mut self, id: CallId, spill: Spill, locks: Option<Vec<(Bytes, Mode)>>) {
        let Some((caller, Wait::Conflicts(mut work))) = self.state.calls.take(id) else { return };
        work.answers.extend(locks.map(|locks| (spill, locks)));
        self.serve(caller, *work);
    }

    pub fn outcome_found(&mut self, id: CallId, reply: Reply) {
        if let Some((caller, _)) = self.state.calls.take(id) {
            self.state.reply(caller, reply);
        }
    }

    /// Serves a call if no other manager had begun to serve when it arrived.
    fn confirm(&mut self, caller: Caller, work: Work) {
        if !self.state.lease.covers(caller.since) {
            self.state.renew_lease();
            return self.state.calls.park(caller, Wait::Lease(Box::new(work)), None);
        }
        if !matches!(work.request, Request::Heartbeat(_)) {
            self.state.count(Count::Call);
        }
        self.serve(Caller { since: self.state.now, ..caller }, work);
    }

    /// Takes the next step of a call, while the lock table has the spilled locks that this step meets.
    fn serve(&mut self, caller: Caller, mut work: Work) {
        let holders = &mut self.state.holders;
        if let Request::Submit(submission) = &mut work.request
            && !submission.locks.is_empty()
            && !holders.is_open(&submission.commit.claim)
        {
            // An earlier copy of the request has taken them, or the holder is gone.
            submission.locks.clear();
        }
        let mut unspilled = None;
        if let Some(wanted) = wanted(holders, &work.locks, &work.request) {
            if let Some(question) = holders.outlines.next_question(&wanted, &mut work.answers) {
                let deadline = caller.since + self.state.settings.tick;
                if self.state.now >= deadline {
                    return self.give_up(caller, work);
                }
                self.state.start(Errand::Ask(caller.id, question));
                let wait = Wait::Conflicts(Box::new(work));
                return self.state.calls.park(caller, wait, Some(deadline));
            }
            unspilled = Some((wanted.session, holders.unspill(std::mem::take(&mut work.answers))));
        }
        let rest = self.take_step(caller, work);
        if let Some((session, keys)) = unspilled {
            self.state.holders.respill(session, keys);
        }
        if let Some(work) = rest {
            self.serve(caller, work);
        }
    }

    /// Takes some locks that travel with a request and returns the rest, or else does the request.
    fn take_step(&mut self, caller: Caller, mut work: Work) -> Option<Work> {
        let is_granted = match (work.locks.take(), &mut work.request) {
            (Some(DeferredLocks { claim, targets, catalog_version }), _) => {
                self.try_lock(&claim, &targets, Mode::Shared)
                    && self.state.published.catalog_version <= catalog_version
            }
            (None, Request::Submit(it)) if !it.locks.is_empty() => {
                self.try_lock(&it.commit.claim, &std::mem::take(&mut it.locks), Mode::Exclusive)
            }
            (None, _) => {
                self.dispatch(caller, work.request);
                return None;
            }
        };
        if !is_granted {
            self.state.reply(caller, Reply::Conflict);
        }
        is_granted.then_some(work)
    }

    fn dispatch(&mut self, caller: Caller, request: Request) {
        let State { holders, counters, published, now, .. } = &mut *self.state;
        let (applied, now) = (*published, *now);
        let reply = match request {
            Request::Snapshot(reader) if caller.reader.is_none() => {
                return self.state.reply_snapshot(caller, reader);
            }
            Request::Lock(request) => return self.lock(caller, request),
            Request::Submit(submission) => {
                let others = (&mut *self.head, self.applier);
                return self.journal.submit(self.state, others, caller, submission);
            }
            Request::Resolve { holder, since } => return self.resolve(caller, holder, since),
            Request::AwaitFeed { sequence, wait_ms } => {
                return self.await_feed(caller, sequence, wait_ms);
            }
            Request::ReadCounter(ref name)
            | Request::ChangeCounter { ref name, .. }
            | Request::DrawKey { ref name, .. }
                if counters.get(name).is_none() =>
            {
                self.state.start(Errand::ReadCounter(caller.id, name.clone()));
                let wait = Wait::Counter(Box::new(Work::new(request, None)));
                return self.state.calls.park(caller, wait, None);
            }
            Request::ReadCounter(name) => Reply::Number(counters.get(&name)),
            Request::ChangeCounter { claim, name, change } => self.change(&claim, name, change),
            Request::DrawKey { claim, name, prefix } => self.draw_key(&claim, name, &prefix),
            Request::Published(_) => Reply::Published { applied, unused: Unused },
            Request::Release(claim) => {
                let was_valid = holders.is_valid(&claim);
                holders.release(claim.holder);
                if was_valid { Reply::Done } else { Reply::Lost }
            }
            Request::FindWriter { session, ranges, backward } => {
                let first = holders.find_writer(session, &ranges, backward);
                Reply::Writer { timestamp: applied.timestamp, first }
            }
            Request::Spill { claim, outline } => {
                holders.spill(&claim, outline);
                Reply::Done
            }
            Request::Lease { claim, outline, range } => {
                holders.admit(&claim, applied.timestamp, now).map_or(Reply::Lost, |ticket| {
                    let outcome = holders.lease(&claim, outline, range);
                    Reply::Lock { ticket, applied, outcome, unused: Unused }
                })
            }
            Request::NameHolder(point) => Reply::Number(holders.label_of_holder(point)),
            Request::ListLocks => Reply::Locks(holders.list(now)),
            Request::Heartbeat(heartbeat) => {
                holders.heartbeat(&heartbeat, applied.timestamp, now);
                Reply::Heartbeat { applied, horizon: self.horizon.max(self.applier.floor()) }
            }
            Request::Snapshot(_) | Request::Reading(_) => Reply::failed("the requests are nested"),
        };
        self.state.reply(caller, reply);
    }

    fn admit(&mut self, claim: &Claim) -> Option<Ticket> {
        self.state.holders.admit(claim, self.state.published.timestamp, self.state.now)
    }

    /// Returns whether a holder has got all of some locks without a wait.
    fn try_lock(&mut self, claim: &Claim, targets: &[Target], mode: Mode) -> bool {
        self.admit(claim).is_some() && self.state.holders.try_lock(claim, targets, mode)
    }

    fn lock(&mut self, caller: Caller, request: LockRequest) {
        let LockRequest { claim, number, on_conflict, .. } = request;
        let Some(ticket) = self.admit(&claim) else { return self.state.reply(caller, Reply::Lost) };
        let (state, holder) = (&mut *self.state, claim.holder);
        match (state.holders.lock(request, caller.id, state.now), on_conflict) {
            (LockOutcome::Waiting, OnConflict::Queue { left_ms }) => {
                let (left, tick) = (Duration::from_millis(left_ms), state.settings.tick);
                let wait = Wait::Lock { holder, number, ticket, gives_up: left <= tick };
                state.calls.park(caller, wait, Some(state.now + left.min(tick)));
                state.count(Count::LockWait);
                if !self.journal.queue.is_empty() && state.holders.awaits_commit(holder) {
                    self.journal.gathering.close();
                }
            }
            (outcome, _) => self.reply_lock(caller, ticket, outcome),
        }
    }

    fn reply_lock(&mut self, caller: Caller, ticket: Ticket, outcome: LockOutcome) {
        if outcome == LockOutcome::Deadlock {
            self.state.count(Count::Deadlock);
        }
        let applied = self.state.published;
        self.state.reply(caller, Reply::Lock { ticket, applied, outcome, unused: Unused });
    }

    /// A node with spilled locks has not answered for a tick, so any of the targets may be locked.
    fn give_up(&mut self, caller: Caller, work: Work) {
        let reply = match work.request {
            _ if work.locks.is_some() => Reply::Conflict,
            Request::Submit(_) => Reply::Waiting,
            Request::Lock(LockRequest { claim, number, on_conflict, .. })
                if on_conflict != OnConflict::Skip =>
            {
                let waited = self.state.now - caller.since;
                let has_time = matches!(on_conflict,
                    OnConflict::Queue { left_ms } if waited < Duration::from_millis(left_ms));
                if !has_time {
                    self.state.holders.cancel(claim.holder, number);
                }
                let outcome = if has_time { LockOutcome::Waiting } else { LockOutcome::Refused };
                match self.admit(&claim) {
                    Some(ticket) => return self.reply_lock(caller, ticket, outcome),
                    None => Reply::Lost,
                }
            }
            _ => Reply::failed("a node that has the locks of a large transaction does not answer"),
        };
        self.state.reply(caller, reply);
    }

    fn change(&mut self, claim: &Claim, name: Bytes, change: CounterChange) -> Reply {
        let Some(ticket) = self.admit(claim) else { return Reply::Lost };
        let before = self.state.counters.get(&name).expect("it has been loaded");
        if change.apply(before) != before {
            self.state.counters.set(name, change.apply(before));
        }
        Reply::Counter { ticket, before }
    }

    fn draw_key(&mut self, claim: &Claim, name: Bytes, prefix: &[u8]) -> Reply {
        let (ticket, id) = match self.change(claim, name, CounterChange::Add(1)) {
            Reply::Counter { ticket, before } => (ticket, before.saturating_add(1)),
            other => return other,
        };
        // Only their nodes know the locks that have been spilled.
        let holders = &mut self.state.holders;
        let is_locked = holders.outlines.is_empty()
            && holders.try_lock(claim, &[Target::numbered(prefix, id)], Mode::Exclusive);
        Reply::Drawn { ticket, applied: self.state.published, id, is_locked }
    }

    /// Makes sure that a commit can no longer happen, and then looks it up.
    fn resolve(&mut self, caller: Caller, holder: HolderId, since: u64) {
        if self.state.holders.release(holder) {
            let published = self.state.published.timestamp;
            self.await_head(caller, published, Lookup::Outcome { holder, since });
        } else {
            let deadline = self.state.now + self.state.settings.tick;
            self.state.calls.park(caller, Wait::Undecided, Some(deadline));
        }
    }

    fn await_feed(&mut self, caller: Caller, sequence: u64, wait_ms: u64) {
        if self.state.published.feed_sequence >= sequence || wait_ms == 0 {
            return self.index_feed(caller, sequence);
        }
        let time = Duration::from_millis(wait_ms).min(self.state.settings.tick);
        self.state.calls.park(caller, Wait::Feed(sequence), Some(self.state.now + time));
    }

    /// Readers find the entries through the index, which is stored with the head.
    fn index_feed(&mut self, caller: Caller, sequence: u64) {
        let State { published, stored, now, .. } = *self.state;
        let is_ahead = (stored.feed_sequence + 1..=published.feed_sequence).contains(&sequence);
        let timestamp = if is_ahead { published.timestamp } else { 0 };
        self.await_head(Caller { since: now, ..caller }, timestamp, Lookup::Feed);
    }

    fn await_head(&mut self, caller: Caller, timestamp: u64, lookup: Lookup) {
        let (stored, state) = (self.state.stored, &mut *self.state);
        match lookup {
            _ if stored.timestamp < timestamp => {
                self.head.hurry(timestamp);
                let deadline = caller.since + state.settings.tick;
                state.calls.park(caller, Wait::Head(timestamp, lookup), Some(deadline));
            }
            Lookup::Feed => state.reply(caller, Reply::Snapshot(stored)),
            Lookup::Outcome { holder, since } => {
                let (call, until) = (caller.id, stored.timestamp);
                state.start(Errand::FindOutcome { call, holder, since, until });
                state.calls.park(caller, Wait::Outcome, None);
            }
        }
    }
}

/// The locks that the next step of a call takes or looks for, if any holder has spilled locks.
fn wanted<'a>(
    holders: &Holders,
    locks: &'a Option<DeferredLocks>,
    request: &'a Request,
) -> Option<Wanted<'a>> {
    if holders.outlines.is_empty() {
        return None;
    }
    let (claim, targets, mode) = match (locks, request) {
        (Some(locks), _) => (&locks.claim, &locks.targets, Mode::Shared),
        (None, Request::Lock(request)) => (&request.claim, &request.targets, request.mode),
        (None, Request::Submit(it)) => (&it.commit.claim, &it.locks, Mode::Exclusive),
        (None, Request::FindWriter { session, ranges, backward }) => {
            let targets = ranges.iter().cloned().map(Target::Range).collect();
            let (session, backward) = (*session, *backward);
            return Some(Wanted { session, targets, mode: Mode::Shared, backward });
        }
        (None, _) => return None,
    };
    let session = (claim.holder.client, claim.session);
    Some(Wanted { session, targets: Cow::Borrowed(targets), mode, backward: false })
}
