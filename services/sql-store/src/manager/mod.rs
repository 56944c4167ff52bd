//! The transaction manager. It hands out snapshots, locks and ids from memory, and it is the only
//! writer of rows.
//!
//! A manager begins by raising the epoch in the bucket, after which no write of its predecessor can
//! succeed. It then finishes the large transactions that were left half applied, takes over the locks
//! that the nodes report, and waits until its predecessor's lease has ended.
//! Safety rests on this, not on the election.

mod batch;
pub mod collector;
mod expiry;
mod granted;
mod holders;
mod intervals;
mod large;
mod locks;
mod outcomes;
mod reclaim;
mod roster;
mod rows;
mod succession;
mod writer;

use crate::cache::{RecentWrites, shortened};
use crate::layout::{self, BUCKET, Field, HEAD, Head, HolderId, TENURE, Tenure};
use crate::message::{
    Claim, CommitRequest, CounterChange, LockOutcome, LockRequest, OnConflict, Reply, Request,
    Target,
};
use crate::queue::Filled;
use crate::signal::Stop;
use crate::{Error, Options, Result, Snapshot, locked};
use bytes::Bytes;
use handle::db::Database;
use handle::peers::Peers;
use holders::Holders;
use kit::metrics::{Counter, Gauge, Registry};
use kit::resources::tasks::contain;
use kit::restore::UNFINISHED;
use roster::Roster;
use rows::Rows;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::{Notify, Semaphore, oneshot};

pub struct Manager {
    db: Database,
    options: Options,
    metrics: Metrics,
    epoch: u64,
    state: Mutex<State>,
    /// Held while the lease is renewed, so that one read serves all waiting calls.
    renewing: tokio::sync::Mutex<()>,
    /// Large transactions take turns, so a smaller one ends first.
    large_steps: Semaphore,
    /// Wakes the writer, also when a large transaction can be published.
    commit_queued: Notify,
    commit_applied: Notify,
    /// Wakes the watch of the queues.
    pub queue_filled: Notify,
    pub stop: Stop,
}

struct State {
    applied: Snapshot,
    recent_writes: RecentWrites,
    rows: Rows,
    /// No snapshot before this timestamp is promised any more. It is ahead of the stored one.
    horizon: u64,
    lease_until: Duration,
    holders: Holders,
    counters: BTreeMap<Bytes, u64>,
    /// The counters that the next batch must store.
    changed_counters: BTreeSet<Bytes>,
    commits: VecDeque<(CommitRequest, oneshot::Sender<Reply>)>,
    /// The reserved timestamps whose versions are all written.
    written: BTreeSet<u64>,
    /// Whether every node knows provisional versions.
    is_upgraded: bool,
    filled: Filled,
}

#[derive(Clone)]
pub struct Metrics {
    commits: Counter,
    batches: Counter,
    lock_waits: Counter,
    waiting: Gauge,
    deadlocks: Counter,
    takeovers: Counter,
    reclaimed: Counter,
}

impl Metrics {
    pub fn new(registry: &Registry) -> Metrics {
        let counter = |name, help| registry.counter(name, help, &[]);
        Metrics {
            commits: counter("underpin_sql_commits_total", "Transactions that this node committed"),
            batches: counter("underpin_sql_commit_batches_total", "Batches of those commits"),
            lock_waits: counter("underpin_sql_lock_waits_total", "Times a lock was waited for"),
            waiting: registry.gauge(
                "underpin_sql_lock_waiters",
                "Lock requests that wait now",
                &[],
            ),
            deadlocks: counter("underpin_sql_deadlocks_total", "Deadlocks that were found"),
            takeovers: counter(
                "underpin_sql_manager_takeovers_total",
                "Times this node became the transaction manager",
            ),
            reclaimed: counter(
                "underpin_sql_reclaimed_lock_holders_total",
                "Transactions and named locks that kept their locks when this node became the \
                 transaction manager",
            ),
        }
    }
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
        let (head, tenure, mut roster) = raise_epoch(&db).await?;
        let predecessor_ends = succession::predecessor_ends(&db, &options, head.epoch).await;
        metrics.takeovers.add(1);
        let state = State {
            applied: head.applied,
            // The predecessor may have written a part of a large transaction.
            recent_writes: RecentWrites::after(
                head.applied.timestamp + u64::from(head.pending.is_some()),
            ),
            rows: Rows::new(options.cache_bytes),
            horizon: tenure.horizon,
            lease_until: Duration::ZERO,
            holders: Holders::new(head.epoch, metrics.waiting.clone()),
            counters: BTreeMap::new(),
            changed_counters: BTreeSet::new(),
            commits: VecDeque::new(),
            written: BTreeSet::new(),
            is_upgraded: false,
            filled: Filled::default(),
        };
        let manager = Arc::new(Manager {
            db: db.clone(),
            options,
            metrics,
            epoch: head.epoch,
            state: Mutex::new(state),
            renewing: tokio::sync::Mutex::default(),
            large_steps: Semaphore::new(large::STEPS_AT_ONCE),
            commit_queued: Notify::new(),
            commit_applied: Notify::new(),
            queue_filled: Notify::new(),
            stop,
        });
        let mut writer = writer::Writer::new(Arc::clone(&manager), head);
        let (reports, all_reported) = reclaim::gather(&manager, peers.as_ref()).await;
        roster.is_upgraded |= all_reported;
        manager.state().is_upgraded = roster.is_upgraded;
        writer.finish_inherited().await.map_err(|_| replaced())?;
        if manager.epoch == 1 {
            roster.store(&db).await?;
        } else {
            for (name, locks) in crate::branch::stored_locks(&db).await? {
                manager.state().holders.restore_branch(name, locks, db.now());
            }
            reclaim::restore(&manager, &mut roster, reports).await?;
            db.sleep(predecessor_ends.saturating_sub(db.now())).await;
        }
        manager.announce_lease();
        manager.spawn("sql-writer", writer.run());
        let awaits_nodes = manager.epoch > 1 && !all_reported;
        manager.spawn("sql-collector", collector::run(Arc::clone(&manager), awaits_nodes));
        manager.spawn("sql-expiry", expiry::run(Arc::clone(&manager), peers, roster));
        Ok(manager)
    }

    pub async fn handle(&self, request: Request) -> Reply {
        // The state may be half changed after a panic, so a new manager must take over.
        let _guard = self.stop.on_panic();
        if self.confirm().await.is_err() {
            return Reply::NotManager;
        }
        if let Request::SnapshotWithKeys { since } = request {
            return self.changes_with_keys(since);
        }
        let reply = self.stop.or(Box::pin(self.dispatch(request))).await;
        reply.map_or(Reply::Interrupted, |reply| reply.unwrap_or_else(Reply::failed))
    }

    /// The newest timestamp up to which every write is in the bucket.
    pub fn published(&self) -> u64 {
        self.state().applied.timestamp
    }

    pub(crate) fn filled<T>(&self, access: impl FnOnce(&mut Filled) -> T) -> T {
        access(&mut self.state().filled)
    }

    async fn dispatch(&self, request: Request) -> Result<Reply> {
        Ok(match request {
            Request::Snapshot { since } => self.changes(since),
            Request::SnapshotWithKeys { since } => self.changes_with_keys(since),
            Request::AwaitFeed { sequence, wait_ms } => self.await_feed(sequence, wait_ms).await,
            Request::Lock(request) => self.lock(request).await,
            Request::Versions(keys) => Reply::Versions(self.state().rows.for_reply(keys.iter())),
            Request::Release(claim) => {
                let holders = &mut self.state().holders;
                let was_valid = holders.is_valid(&claim);
                holders.release(claim.holder);
                if was_valid { Reply::Done } else { Reply::Lost }
            }
            Request::FindWriter { session, ranges, backward } => {
                let State { applied, holders, .. } = &*self.state();
                let first = holders.find_writer(session, &ranges, backward);
                Reply::Writer { timestamp: applied.timestamp, first }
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
            Request::Commit(request) => self.commit(request).await,
            Request::Resolve { holder, since } => self.resolve(holder, since).await?,
            Request::Heartbeat(heartbeat) => {
                let mut state = self.state();
                let applied = state.applied.timestamp;
                state.holders.heartbeat(&heartbeat, applied, self.db.now());
                Reply::Heartbeat { applied: state.applied, horizon: state.horizon }
            }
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

    fn changes(&self, since: u64) -> Reply {
        let State { applied, recent_writes, .. } = &*self.state();
        let written = recent_writes.between(since, applied.timestamp);
        Reply::Changes { applied: *applied, written }
    }

    fn changes_with_keys(&self, since: u64) -> Reply {
        let state = self.state();
        let (applied, writes) = (state.applied, &state.recent_writes);
        let written = writes.between(since, applied.timestamp);
        let prefixes = writes.prefixes_between(since, applied.timestamp);
        drop(state);
        Reply::ChangesWithKeys { applied, written, prefixes: prefixes.map(shortened) }
    }

    async fn await_feed(&self, sequence: u64, wait_ms: u64) -> Reply {
        let applied = self.commit_applied.notified();
        if self.state().applied.feed_sequence < sequence {
            self.db.within(Duration::from_millis(wait_ms).min(self.options.tick()), applied).await;
        }
        Reply::Snapshot(self.state().applied)
    }

    async fn lock(&self, request: LockRequest) -> Reply {
        let LockRequest { claim, number, on_conflict, .. } = request;
        let to_read = if request.reads { request.targets.clone() } else { Vec::new() };
        let (ticket, (mut outcome, mut ended)) = {
            let State { holders, applied, .. } = &mut *self.state();
            let admitted = holders.admit(&claim, applied.timestamp, self.db.now());
            let Some(ticket) = admitted else { return Reply::Lost };
            (ticket, holders.lock(request, self.db.now()))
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
        let State { applied, rows, .. } = &*self.state();
        let versions = match outcome {
            LockOutcome::Granted { .. } => rows.for_reply(to_read.iter().filter_map(Target::point)),
            _ => Vec::new(),
        };
        Reply::Lock { ticket, applied: *applied, outcome, versions }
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
        let last = state.counters.get_mut(&name).expect("the counter has been loaded");
        let before = *last;
        *last = change.apply(before);
        if *last != before {
            state.changed_counters.insert(name);
        }
        Reply::Counter { ticket, before }
    }

    async fn commit(&self, request: CommitRequest) -> Reply {
        let (sender, receiver) = oneshot::channel();
        {
            let mut state = self.state();
            // The holder is also gone if an earlier copy of this request has committed.
            let holders = &mut state.holders;
            if !holders.is_valid(&request.claim) || !holders.begin_commit(request.claim.holder) {
                return Reply::Interrupted;
            }
            if !request.requires.iter().all(|claim| state.holders.is_valid(claim)) {
                state.holders.fail_commit(request.claim.holder);
                return Reply::Lost;
            }
            state.commits.push_back((request, sender));
        }
        self.commit_queued.notify_one();
        // A large transaction takes long. Its caller then asks again.
        match self.db.within(self.options.tick(), receiver).await {
            Some(Ok(reply)) => reply,
            _ => Reply::Interrupted,
        }
    }

    async fn resolve(&self, holder: HolderId, since: u64) -> Result<Reply> {
        let applied = self.commit_applied.notified();
        if !self.state().holders.release(holder) {
            self.db.within(self.options.tick(), applied).await;
            return Ok(Reply::Waiting);
        }
        let until = self.state().applied.timestamp;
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

fn replaced() -> Error {
    Error::Unavailable("another node has become the transaction manager".into())
}
