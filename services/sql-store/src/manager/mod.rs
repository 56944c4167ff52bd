//! The transaction manager. It hands out snapshots, locks, ids and timestamps from memory, and
//! writes the commits.
//!
//! A manager begins by raising the epoch in the bucket and fencing the slots, after which no write
//! that its predecessor has begun or allowed can succeed. It then reads the redo records, takes over
//! the large transactions that were left half applied and the locks that the nodes report, and waits
//! until its predecessor's lease has ended.
//! Safety rests on this, not on the election.

mod applier;
mod collector;
mod commits;
mod expiry;
mod fences;
mod granted;
mod holders;
mod inherited;
mod intervals;
mod journal;
mod large;
mod locks;
mod metrics;
mod outcomes;
mod pending;
mod queue_watch;
mod reclaim;
mod recovery;
mod redo;
mod roster;
mod spilled;
mod steps;
mod stored_rows;
mod succession;
mod writer;

pub use metrics::Metrics;
pub use queue_watch::QueueWatch;

use crate::layout::{self, BUCKET, Field, HEAD, Head, HolderId, TENURE, Tenure, Unused};
use crate::lock::Target;
use crate::message::{
    Claim, CounterChange, DeferredLocks, LockOutcome, LockRequest, NodeState, OnConflict, Reading,
    Reply, Request, SessionId,
};
use crate::signal::Stop;
use crate::{Error, Mode, Options, Result, Snapshot, locked};
use applier::Applier;
use base::KeyRange;
use bytes::Bytes;
use handle::db::Database;
use handle::peers::Peers;
use holders::Holders;
use journal::{Journal, Queued};
use kit::resources::tasks::contain;
use kit::restore::UNFINISHED;
use large::Large;
use queue_watch::Filled;
use redo::RedoLog;
use roster::Roster;
use spilled::Wanted;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, oneshot};

pub struct Manager {
    db: Database,
    peers: Option<Peers>,
    options: Options,
    metrics: Metrics,
    epoch: u64,
    state: Mutex<State>,
    /// Held while the lease is renewed, so that one read serves all waiting calls.
    renewing: tokio::sync::Mutex<()>,
    /// Limits the chunks of large transactions that are being written.
    turns: Semaphore,
    /// Wakes the writer.
    head_due: Notify,
    head_stored: Notify,
    journal_due: Notify,
    applier_due: Notify,
    /// Held during a write that publishes a timestamp.
    publishing: tokio::sync::Mutex<()>,
    commit_applied: Notify,
    /// Wakes the watch of the queues.
    pub queue_filled: Notify,
    pub stop: Stop,
}

struct State {
    /// What is published.
    applied: Snapshot,
    /// What the stored head has of that.
    stored: Snapshot,
    /// The time of the last commit.
    time_ms: u64,
    journal: Journal,
    redo: RedoLog,
    applier: Applier,
    /// No snapshot before this timestamp is promised any more. It is ahead of the stored one.
    horizon: u64,
    lease_until: Duration,
    holders: Holders,
    counters: BTreeMap<Bytes, u64>,
    /// The counters that must be stored with the next head.
    changed_counters: BTreeSet<Bytes>,
    /// The calls that wait for a commit.
    callers: BTreeMap<HolderId, oneshot::Sender<Reply>>,
    /// The large transactions that have no timestamp yet.
    large_queue: VecDeque<Queued>,
    /// By their reserved timestamps.
    large: BTreeMap<u64, Large>,
    /// Whether a call waits for the head to catch up.
    wants_head: bool,
    filled: Filled,
}

impl Manager {
    /// Takes over from whichever manager there was. The result runs until `stop` is set, which it
    /// does itself when it finds that it has been replaced.
    pub async fn start(
        db: Database,
        peers: Option<Peers>,
        options: Options,
        metrics: Metrics,
        stop: Stop,
    ) -> Result<Arc<Manager>> {
        let (mut head, tenure, mut roster) = raise_epoch(&db).await?;
        let predecessor_ends = succession::predecessor_ends(&db, &options, head.epoch).await;
        metrics.takeovers.add(1);
        if head.issued.is_some() {
            head = recovery::recover(&db, head.epoch).await?;
        }
        let (published, mut applier) = (head.applied.timestamp, Applier::default());
        let (mut redo, mut writing) = (RedoLog::empty(published), Vec::new());
        if let Some(stored) = tenure.applier {
            (applier.is_started, applier.floor, writing) =
                (true, stored.floor.min(published), stored.writing);
            redo = RedoLog::recover(&db, published, &stored.positions).await?;
        }
        // The predecessor may have written a part of a large transaction.
        head.pending.iter().for_each(|pending| redo.miss(pending.target.timestamp));
        let reserved = head.reserved.iter().map(|reserved| reserved.timestamp).collect();
        let state = State {
            applied: head.applied,
            stored: head.applied,
            time_ms: 0,
            journal: Journal { reserved, ..Journal::default() },
            redo,
            applier,
            horizon: tenure.horizon,
            lease_until: Duration::ZERO,
            holders: Holders::new(head.epoch, metrics.waiting.clone()),
            counters: BTreeMap::new(),
            changed_counters: BTreeSet::new(),
            callers: BTreeMap::new(),
            large_queue: VecDeque::new(),
            large: BTreeMap::new(),
            wants_head: false,
            filled: Filled::default(),
        };
        let manager = Arc::new(Manager {
            db: db.clone(),
            peers: peers.clone(),
            options,
            metrics,
            epoch: head.epoch,
            state: Mutex::new(state),
            renewing: tokio::sync::Mutex::default(),
            turns: Semaphore::new(steps::CHUNKS_AT_ONCE),
            head_due: Notify::new(),
            head_stored: Notify::new(),
            journal_due: Notify::new(),
            applier_due: Notify::new(),
            publishing: tokio::sync::Mutex::default(),
            commit_applied: Notify::new(),
            queue_filled: Notify::new(),
            stop,
        });
        let unpublished = inherited::load(&db, &head).await?;
        let mut writer = writer::Writer::new(Arc::clone(&manager), head);
        let (mut reports, all_reported) = reclaim::gather(&manager, peers.as_ref()).await;
        writer.finish_unprotected(&unpublished).await.map_err(|_| replaced())?;
        let slots = recovery::versions(&db, manager.epoch).await?;
        for report in &mut reports {
            report.holders.retain(|it| !unpublished.contains_key(&it.claim.holder));
        }
        if manager.epoch == 1 {
            roster.store(&db).await?;
        } else {
            let recent = manager.state().redo.with_prefix(&crate::lock::branch::locks_prefix())?;
            for (name, locks) in crate::lock::branch::stored_locks(&db, recent).await? {
                manager.state().holders.restore_branch(name, locks, db.now());
            }
            reclaim::restore(&manager, &mut roster, reports).await?;
            db.sleep(predecessor_ends.saturating_sub(db.now())).await;
        }
        writer.inherit(unpublished);
        manager.announce_lease();
        manager.spawn("sql-writer", writer.run());
        manager.spawn("sql-journal", journal::run(Arc::clone(&manager), slots));
        let awaits_nodes = manager.epoch > 1 && !all_reported;
        if manager.epoch > 1 {
            let Options { client_timeout, resolve_timeout, .. } = manager.options;
            let wait = client_timeout + if awaits_nodes { resolve_timeout } else { Duration::ZERO };
            manager.state().applier.floor_stays_until = db.now() + wait;
        }
        manager.spawn("sql-applier", applier::run(Arc::clone(&manager), writing));
        manager.spawn("sql-collector", collector::run(Arc::clone(&manager), awaits_nodes));
        manager.spawn("sql-expiry", expiry::run(Arc::clone(&manager), roster));
        Ok(manager)
    }

    pub async fn handle(&self, request: Request) -> Reply {
        // The state may be half changed after a panic, so a new manager must take over.
        let _guard = self.stop.on_panic();
        if self.confirm().await.is_err() {
            return Reply::NotManager;
        }
        self.metrics.calls.add(u64::from(!matches!(request, Request::Heartbeat(_))));
        let (reader, locks, request) = match request {
            Request::Snapshot(reader) => return self.updated(reader, None),
            Request::Reading(reading) => {
                let Reading { reader, locks, request } = *reading;
                (Some(reader), locks, request)
            }
            request => (None, None, request),
        };
        let reply = match self.stop.or(Box::pin(self.dispatch(request, locks))).await {
            Some(reply) => reply.unwrap_or_else(Reply::failed),
            None => return Reply::Interrupted,
        };
        match reader {
            Some(reader) => self.updated(reader, Some(reply)),
            None => reply,
        }
    }

    /// The newest timestamp that is published. The bucket has all messages up to it.
    pub fn published(&self) -> u64 {
        self.state().applied.timestamp
    }

    pub(crate) fn filled<T>(&self, access: impl FnOnce(&mut Filled) -> T) -> T {
        access(&mut self.state().filled)
    }

    async fn dispatch(&self, request: Request, locks: Option<DeferredLocks>) -> Result<Reply> {
        if let Some(DeferredLocks { claim, targets, catalog_version }) = locks
            && !(self.try_lock(&claim, &targets, Mode::Shared).await
                && self.state().applied.catalog_version <= catalog_version)
        {
            return Ok(Reply::Conflict);
        }
        Ok(match request {
            Request::Published(_) => {
                Reply::Published { applied: self.state().applied, unused: Unused }
            }
            Request::AwaitFeed { sequence, wait_ms } => self.await_feed(sequence, wait_ms).await,
            Request::Lock(request) => self.lock(request).await,
            Request::Release(claim) => {
                let holders = &mut self.state().holders;
                let was_valid = holders.is_valid(&claim);
                holders.release(claim.holder);
                if was_valid { Reply::Done } else { Reply::Lost }
            }
            Request::FindWriter { session, ranges, backward } => {
                self.find_writer(session, &ranges, backward).await
            }
            Request::Spill { claim, outline } => {
                self.state().holders.spill(&claim, outline);
                Reply::Done
            }
            Request::Lease { claim, outline, range } => {
                let State { holders, applied, .. } = &mut *self.state();
                let Some(ticket) = holders.admit(&claim, applied.timestamp, self.db.now()) else {
                    return Ok(Reply::Lost);
                };
                let outcome = holders.lease(&claim, outline, range);
                Reply::Lock { ticket, applied: *applied, outcome, unused: Unused }
            }
            Request::NameHolder(point) => {
                Reply::Number(self.state().holders.label_of_holder(point))
            }
            Request::ListLocks => Reply::Locks(self.state().holders.list(self.db.now())),
            Request::ReadCounter(name) => Reply::Number(Some(self.load_counter(&name).await?)),
            Request::ChangeCounter { claim, name, change } => {
                self.load_counter(&name).await?;
                self.change_counter(&claim, name, change)
            }
            Request::Submit(submission) => self.submit(*submission).await,
            Request::Resolve { holder, since } => self.resolve(holder, since).await?,
            Request::Heartbeat(heartbeat) => {
                let mut state = self.state();
                let applied = state.applied.timestamp;
                state.holders.heartbeat(&heartbeat, applied, self.db.now());
                let horizon = state.horizon.max(state.applier.floor);
                Reply::Heartbeat { applied: state.applied, horizon }
            }
            Request::Snapshot(_) | Request::Reading(_) => Reply::failed("the requests are nested"),
        })
    }

    /// Succeeds if no other manager had begun to serve at some instant of the call.
    async fn confirm(&self) -> Result<()> {
        let called_at = self.db.now();
        let has_lease = || called_at < self.state().lease_until;
        if self.stop.is_set() {
            return Err(replaced());
        }
        if has_lease() {
            return Ok(());
        }
        let _renewing = self.renewing.lock().await;
        if !has_lease() {
            let asked_at = self.db.now();
            let tenure: Option<Tenure> = Box::pin(layout::read(&self.db, TENURE)).await?;
            if tenure.is_none_or(|tenure| tenure.epoch != self.epoch) {
                self.stop.set();
                return Err(replaced());
            }
            self.state().lease_until = asked_at + succession::lease(&self.options);
        }
        Ok(())
    }

    /// Adds what a node's tail lacks to an answer. Many of its requests may be under way, so each
    /// gets only what none before it has got. A request for nothing else fills any gap.
    fn updated(&self, reader: NodeState, reply: Option<Reply>) -> Reply {
        let (now, mut state) = (self.db.now(), self.state());
        let State { holders, redo, applied, .. } = &mut *state;
        let sent_until = holders.note_snapshot(reader, applied.timestamp, now);
        let after = if reply.is_some() { reader.since.max(*sent_until) } else { reader.since };
        let update = redo.update(after, *applied);
        *sent_until = update.until.max(*sent_until);
        Reply::Updated { update, reply: reply.map(Box::new) }
    }

    /// Returns whether a holder has got all of some locks without a wait.
    async fn try_lock(&self, claim: &Claim, targets: &[Target], mode: Mode) -> bool {
        let session = (claim.holder.client, claim.session);
        let acquire = |State { holders, applied, .. }: &mut State| {
            holders.admit(claim, applied.timestamp, self.db.now()).is_some()
                && holders.try_lock(claim, targets, mode)
        };
        let wanted = Wanted { session, targets, mode, backward: false };
        spilled::with_conflicts(self, wanted, acquire).await == Some(true)
    }

    async fn await_feed(&self, sequence: u64, wait_ms: u64) -> Reply {
        let applied = self.commit_applied.notified();
        if self.state().applied.feed_sequence < sequence {
            self.db.within(Duration::from_millis(wait_ms).min(self.options.tick()), applied).await;
        }
        // Readers find the entries through the index, which is stored with the head.
        let State { applied, stored, .. } = *self.state();
        let is_ahead = (stored.feed_sequence + 1..=applied.feed_sequence).contains(&sequence);
        if is_ahead && !self.store_head(applied.timestamp).await {
            return Reply::Interrupted;
        }
        Reply::Snapshot(self.state().stored)
    }

    /// Waits for a tick at most until the head has a timestamp that is published.
    async fn store_head(&self, timestamp: u64) -> bool {
        let wait = async {
            loop {
                let stored = self.head_stored.notified();
                if self.state().stored.timestamp >= timestamp {
                    return;
                }
                self.state().wants_head = true;
                self.head_due.notify_one();
                stored.await;
            }
        };
        self.db.within(self.options.tick(), wait).await.is_some()
    }

    async fn read_time(&self) -> u64 {
        let time = self.db.time().await.map_or(0, |time| time.as_millis() as u64);
        let time_ms = &mut self.state().time_ms;
        *time_ms = time.max(*time_ms);
        *time_ms
    }

    async fn find_writer(&self, session: SessionId, ranges: &[KeyRange], backward: bool) -> Reply {
        let targets = &Vec::from_iter(ranges.iter().cloned().map(Target::Range));
        let wanted = Wanted { session, targets, mode: Mode::Shared, backward };
        let search = |State { applied, holders, .. }: &mut State| Reply::Writer {
            timestamp: applied.timestamp,
            first: holders.find_writer(session, ranges, backward),
        };
        spilled::with_conflicts(self, wanted, search).await.unwrap_or_else(silent_holder)
    }

    async fn lock(&self, request: LockRequest) -> Reply {
        let LockRequest { claim, number, on_conflict, mode, .. } = request;
        let (session, began) = ((claim.holder.client, claim.session), self.db.now());
        let targets = request.targets.clone();
        let admit = |State { holders, applied, .. }: &mut State| {
            holders.admit(&claim, applied.timestamp, self.db.now())
        };
        let acquire =
            |state: &mut State| Some((admit(state)?, state.holders.lock(request, self.db.now())));
        let wanted = Wanted { session, targets: &targets, mode, backward: false };
        let (ticket, (mut outcome, mut ended)) =
            match spilled::with_conflicts(self, wanted, acquire).await {
                Some(Some(acquired)) => acquired,
                Some(None) => return Reply::Lost,
                // Any of the targets may be locked.
                None => {
                    let outcome = match on_conflict {
                        OnConflict::Skip => return silent_holder(),
                        OnConflict::Queue { left_ms }
                            if self.db.now() - began < Duration::from_millis(left_ms) =>
                        {
                            LockOutcome::Waiting
                        }
                        _ => LockOutcome::Refused,
                    };
                    let state = &mut *self.state();
                    if outcome == LockOutcome::Refused {
                        state.holders.cancel(claim.holder, number);
                    }
                    let Some(ticket) = admit(state) else { return Reply::Lost };
                    return Reply::Lock { ticket, applied: state.applied, outcome, unused: Unused };
                }
            };
        if let (LockOutcome::Waiting, OnConflict::Queue { left_ms }) = (&outcome, on_conflict) {
            self.metrics.lock_waits.add(1);
            let (left, tick) = (Duration::from_millis(left_ms), self.options.tick());
            match self.db.within(left.min(tick), &mut ended).await {
                Some(Ok(ended)) => outcome = ended,
                None if left <= tick && self.state().holders.cancel(claim.holder, number) => {
                    outcome = LockOutcome::Refused;
                }
                _ => outcome = ended.try_recv().unwrap_or(LockOutcome::Waiting),
            }
        }
        if outcome == LockOutcome::Deadlock {
            self.metrics.deadlocks.add(1);
        }
        Reply::Lock { ticket, applied: self.state().applied, outcome, unused: Unused }
    }

    async fn load_counter(&self, name: &Bytes) -> Result<u64> {
        if let Some(last) = self.state().counters.get(name) {
            return Ok(*last);
        }
        let stored = layout::read(&self.db, layout::counter_key(name)).await?;
        Ok(*self
            .state()
            .counters
            .entry(Bytes::copy_from_slice(name))
            .or_insert(stored.unwrap_or(0)))
    }

    /// The next batch stores the counter. That is early enough, because the holder cannot commit
    /// before then, and reports its ids to another manager.
    fn change_counter(&self, claim: &Claim, name: Bytes, change: CounterChange) -> Reply {
        let mut state = self.state();
        let (applied, now) = (state.applied.timestamp, self.db.now());
        let Some(ticket) = state.holders.admit(claim, applied, now) else { return Reply::Lost };
        let before = state.counters[&name];
        if change.apply(before) != before {
            state.set_counter(name, change.apply(before));
        }
        Reply::Counter { ticket, before }
    }

    async fn resolve(&self, holder: HolderId, since: u64) -> Result<Reply> {
        let applied = self.commit_applied.notified();
        if !self.state().holders.release(holder) {
            self.db.within(self.options.tick(), applied).await;
            return Ok(Reply::Waiting);
        }
        if !self.store_head(self.published()).await {
            return Ok(Reply::Waiting);
        }
        let until = self.state().stored.timestamp;
        let found = outcomes::find(&self.db, since, until, |it| it == holder).await?;
        if let Some(committed) = found.get(&holder) {
            return Ok(Reply::Committed(*committed));
        }
        let tenure: Tenure = layout::read(&self.db, TENURE).await?.unwrap_or_default();
        Ok(match tenure {
            // The successor may have taken the holder over, and may still get its commit.
            Tenure { epoch, .. } if epoch != self.epoch => Reply::NotManager,
            Tenure { horizon, .. } if horizon > since => Reply::Forgotten,
            _ => Reply::Lost,
        })
    }

    /// Runs a task until the manager stops, and stops the manager if the task ends or panics.
    fn spawn(&self, name: &'static str, task: impl Future<Output = ()> + Send + 'static) {
        let (stop, waiting) = (self.stop.clone(), self.metrics.waiting.clone());
        self.db.spawn(async move {
            stop.or(contain(name, pin!(task))).await;
            stop.set();
            waiting.set(0);
        });
    }

    fn state(&self) -> MutexGuard<'_, State> {
        locked(&self.state)
    }
}

impl State {
    fn set_counter(&mut self, name: Bytes, last: u64) {
        self.journal.changed_counters.insert(name.clone());
        self.changed_counters.insert(name.clone());
        self.counters.insert(name, last);
    }
}

async fn raise_epoch(db: &Database) -> Result<(Head, Tenure, Roster)> {
    db.transact(|txn| async move {
        let keys = vec![HEAD.into(), TENURE.into(), UNFINISHED.into()];
        let found = txn.get_many(&BUCKET, keys).await?;
        if found[2].is_some() {
            return Err(Error::Restoring);
        }
        let mut head = found[0].clone().map(Head::decode).transpose()?.unwrap_or_default();
        let mut tenure = found[1].clone().map(Tenure::decode).transpose()?.unwrap_or_default();
        head.epoch += 1;
        tenure.epoch = head.epoch;
        txn.set(&BUCKET, HEAD, head.encode());
        txn.set(&BUCKET, TENURE, tenure.encode());
        let roster = Roster::inherit(&txn, head.epoch).await?;
        Ok((head, tenure, roster))
    })
    .await
}

/// Changes the stored tenure, if this is still the manager.
async fn change_tenure(manager: &Manager, change: impl Fn(&mut Tenure)) -> Result<()> {
    let change = &change;
    let attempt = |txn: handle::db::Transaction| async move {
        let stored = txn.get(&BUCKET, TENURE).await?.map(Tenure::decode).transpose()?;
        let mut tenure = stored.filter(|it| it.epoch == manager.epoch).ok_or_else(replaced)?;
        change(&mut tenure);
        txn.set(&BUCKET, TENURE, tenure.encode());
        Ok(())
    };
    manager.metrics.keys.add(1);
    manager.db.transact(attempt).await
}

fn silent_holder() -> Reply {
    Reply::failed("a node that has the locks of a large transaction does not answer")
}

fn replaced() -> Error {
    Error::Unavailable("another node has become the transaction manager".into())
}
