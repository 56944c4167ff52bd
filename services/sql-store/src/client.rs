//! What this process has open: holders and snapshots.
//!
//! While anything is open, a heartbeat lists it for the manager. That keeps it alive, and it also
//! ends whatever is no longer listed. So dropping a value needs no call of its own, and no lost or
//! late message can leak a lock.

use crate::batcher::Batcher;
use crate::fragments::Fragments;
use crate::holding::{Holding, Phase};
use crate::layout::{self, HolderId, TENURE, Tenure};
use crate::message::{Claim, Heartbeat, Newest, Reply, Request};
use crate::nodes::Report;
use crate::route::Route;
use crate::rows::Rows;
use crate::snapshots::{Snapshots, Taken};
use crate::spill::Directory;
use crate::spill::locks::SpilledLocks;
use crate::steps::Steps;
use crate::{Error, Options, Result, Snapshot, locked};
use bytes::Bytes;
use handle::db::Database;
use handle::peers::Peers;
use kit::metrics::Registry;
use kit::resources::tasks::supervise;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::Notify;

/// The most bytes of locks that a node reports to a new manager, which waits for them.
const REPORT_BYTES_MAX: usize = 4 << 20;
/// For so many ticks after a report, a message may still reach the earlier manager instead.
const TICKS_AFTER_REPORT: u32 = 3;

pub struct Client {
    pub id: u64,
    pub db: Database,
    pub options: Options,
    /// `None` in a store that is alone with its database.
    pub peers: Option<Peers>,
    pub route: Arc<Route>,
    pub snapshots: Snapshots,
    pub fragments: Fragments,
    pub batcher: Batcher,
    pub steps: Steps,
    pub rows: Mutex<Rows>,
    pub directory: Option<Arc<Directory>>,
    pub on_deadlock: std::sync::OnceLock<crate::store::DeadlockHook>,
    state: Mutex<State>,
    /// The newest epoch that it has reported to. Earlier managers' grants are not in that report.
    epoch: AtomicU64,
    is_leaving: AtomicBool,
    /// Asks for a heartbeat now.
    urgent: Notify,
}

#[derive(Default)]
struct State {
    /// Sessions, holders and pins draw from the same numbers.
    next_number: u64,
    holders: BTreeMap<u64, Arc<Mutex<Holding>>>,
    /// The timestamp of each pin, and until when its versions are sure to be kept.
    pins: BTreeMap<u64, (u64, Duration)>,
    cancelled: Vec<(u64, u64)>,
    /// Whether the manager may still keep something that has ended.
    has_news: bool,
    /// The heartbeats go on at least until then.
    beats_until: Duration,
    heartbeats: u64,
    is_beating: bool,
    newest_timestamp: u64,
    /// The timestamp of the last change of the catalog that was committed through this node.
    catalog_version: u64,
}

/// Keeps the versions of a snapshot from being collected.
pub struct Pin {
    client: Arc<Client>,
    number: u64,
    pub snapshot: Snapshot,
}

impl Client {
    pub fn new(
        db: Database,
        peers: Option<Peers>,
        options: Options,
        route: Arc<Route>,
        metrics: &Registry,
    ) -> Client {
        Client {
            // Client 0 stands for the prepared branches.
            id: db.random().max(1),
            snapshots: Snapshots::new(db.clone(), Arc::clone(&route), &options, metrics),
            fragments: Fragments::new(metrics),
            on_deadlock: Default::default(),
            batcher: Batcher::new(metrics),
            steps: Steps::default(),
            rows: Mutex::new(Rows::new(options.cache_bytes)),
            directory: options.spill_directory.clone().map(|it| Directory::new(it, metrics).into()),
            db,
            options,
            peers,
            route,
            state: Mutex::default(),
            epoch: AtomicU64::new(0),
            is_leaving: AtomicBool::new(false),
            urgent: Notify::new(),
        }
    }

    pub async fn call(&self, request: Request) -> Result<Reply> {
        let reply = self.route.call(request).await?;
        match &reply {
            Reply::Lock { applied, .. } | Reply::Heartbeat { applied, .. } => {
                self.note_applied(applied.timestamp);
            }
            Reply::Writer { timestamp, .. } => self.note_applied(*timestamp),
            _ => {}
        }
        Ok(reply)
    }

    /// The newest versions of keys of the bucket, as far as they follow from what the manager has told.
    pub fn newest_versions<'a>(
        &self,
        keys: impl Iterator<Item = &'a Bytes>,
        told: Vec<Newest>,
    ) -> Vec<Option<Bytes>> {
        let rows = locked(&self.rows);
        keys.zip(told).map(|(key, told)| rows.newest(key, told)).collect()
    }

    /// The newest timestamp that the manager is known to have published.
    pub fn applied(&self) -> u64 {
        self.state().newest_timestamp
    }

    pub fn note_applied(&self, timestamp: u64) {
        let mut state = self.state();
        state.newest_timestamp = state.newest_timestamp.max(timestamp);
    }

    pub async fn take_snapshot(self: &Arc<Self>) -> Result<Pin> {
        Ok(self.pin_taken(self.snapshots.take().await?))
    }

    /// The node's newest snapshot, if it is young enough and has everything up to `timestamp`.
    pub fn reuse_snapshot(self: &Arc<Self>, age: Duration, timestamp: u64) -> Option<Pin> {
        let taken = self.snapshots.newest()?;
        // Half of the time for which it is safe is left for a heartbeat to report it.
        let is_young = self.db.now() < taken.asked_at + age.min(self.options.pin_lasts() / 2);
        let is_complete = taken.snapshot.timestamp >= timestamp.max(self.state().catalog_version);
        (is_young && is_complete).then(|| self.pin_taken(taken))
    }

    pub fn note_catalog_change(&self, timestamp: u64) {
        let mut state = self.state();
        state.catalog_version = state.catalog_version.max(timestamp);
    }

    /// Keeps the records of all commits from now on.
    pub fn pin_outcomes(self: &Arc<Self>) -> Pin {
        let timestamp = self.state().newest_timestamp;
        self.pin(Snapshot { timestamp, ..Snapshot::default() }, Duration::ZERO)
    }

    /// For a snapshot that another node keeps. That node must check its own pin after each read.
    pub fn pin_foreign(self: &Arc<Self>, snapshot: Snapshot) -> Pin {
        self.pin(snapshot, Duration::MAX)
    }

    pub fn new_session(&self) -> u64 {
        self.state().draw()
    }

    pub fn open_holder(self: &Arc<Self>, session: u64, label: u64) -> Arc<Mutex<Holding>> {
        let (now, mut state) = (self.db.now(), self.state());
        let holder = HolderId { client: self.id, number: state.draw() };
        let claim = Claim { holder, session, label, ticket: None };
        let holding = Arc::new(Mutex::new(Holding::new(claim, now)));
        state.holders.insert(holder.number, Arc::clone(&holding));
        state.has_news = true;
        self.keep_beating(state);
        holding
    }

    pub fn close_holder(self: &Arc<Self>, number: u64, manager_knows: bool) {
        let mut state = self.state();
        state.holders.remove(&number);
        if !manager_knows {
            state.has_news = true;
            self.urgent.notify_one();
        }
    }

    /// `None` if this process has no such holder, or has it no longer.
    pub fn spilled_locks(&self, holder: HolderId) -> Option<Arc<SpilledLocks>> {
        let holding = Arc::clone(self.state().holders.get(&holder.number)?);
        locked(&holding).spilled.clone().filter(|_| holder.client == self.id)
    }

    pub fn epoch(&self) -> u64 {
        self.epoch.load(SeqCst)
    }

    /// Tells a new manager what this node holds. The holders with the fewest locks come first.
    pub fn report(self: &Arc<Self>, epoch: u64) -> Report {
        self.epoch.fetch_max(epoch, SeqCst);
        let (now, mut state) = (self.db.now(), self.state());
        let mut holdings = Vec::from_iter(state.holders.values().cloned());
        state.beats_until = now + self.options.tick() * TICKS_AFTER_REPORT;
        self.keep_beating(state);
        holdings.sort_by_cached_key(|holding| locked(holding).held.len());
        let (mut holders, mut bytes_left, mut loses_all) = (Vec::new(), REPORT_BYTES_MAX, false);
        let mut outlines = Vec::new();
        for holding in &holdings {
            let mut holding = locked(holding);
            let could_be_reclaimed = holding.can_be_reclaimed();
            holders.extend(holding.report(now, &mut bytes_left));
            let number = holding.claim.holder.number;
            outlines.extend(holding.spilled.as_ref().map(|it| (number, it.outline.clone())));
            let is_left_out = could_be_reclaimed && !holding.can_be_reclaimed();
            loses_all |= is_left_out && holding.may_outlast_transactions();
        }
        if loses_all {
            holders.clear();
            holdings.iter().for_each(|holding| locked(holding).enter(Phase::Unreclaimable));
        }
        Report { client: self.id, holders, outlines }
    }

    pub fn is_leaving(&self) -> bool {
        self.is_leaving.load(SeqCst)
    }

    /// Admits no more holders, gives those that exist a moment to end, and releases the rest.
    pub async fn leave(&self) {
        self.is_leaving.store(true, SeqCst);
        let (tick, began) = (self.options.tick(), self.db.now());
        let has_tickets = || {
            let holdings = Vec::from_iter(self.state().holders.values().cloned());
            holdings.iter().any(|holding| locked(holding).claim.ticket.is_some())
        };
        while has_tickets() && self.db.now() < began + tick / 10 {
            self.db.sleep(tick / 200).await;
        }
        let heartbeat = {
            let mut state = self.state();
            state.holders.clear();
            let heartbeat = state.is_beating.then(|| state.heartbeat(self.id));
            state.has_news |= state.is_beating;
            heartbeat
        };
        if let Some(heartbeat) = heartbeat {
            // If this fails, the locks expire.
            self.db.within(tick * 3, self.call(Request::Heartbeat(heartbeat))).await;
        }
    }

    pub fn cancel(&self, holder: u64, request: u64) {
        self.state().cancelled.push((holder, request));
        self.urgent.notify_one();
    }

    fn pin_taken(self: &Arc<Self>, taken: Taken) -> Pin {
        self.pin(taken.snapshot, taken.asked_at + self.options.pin_lasts())
    }

    fn pin(self: &Arc<Self>, snapshot: Snapshot, safe_until: Duration) -> Pin {
        let mut state = self.state();
        let number = state.draw();
        state.pins.insert(number, (snapshot.timestamp, safe_until));
        self.keep_beating(state);
        Pin { client: Arc::clone(self), number, snapshot }
    }

    fn keep_beating(self: &Arc<Self>, mut state: MutexGuard<'_, State>) {
        if !std::mem::replace(&mut state.is_beating, true) {
            drop(state);
            let client = Arc::clone(self);
            self.db.spawn(async move {
                client.route.stop.or(supervise("sql-heartbeat", || client.beat())).await
            });
        }
    }

    async fn beat(&self) {
        loop {
            self.db.within(self.options.tick(), self.urgent.notified()).await;
            let sent_at = self.db.now();
            let Some(heartbeat) = self.state().next_heartbeat(self.id, sent_at) else { return };
            let next_number = heartbeat.next_number;
            let cancelled = heartbeat.cancelled.clone();
            // A heartbeat that is retried for long would report an outdated state.
            let call = self.call(Request::Heartbeat(heartbeat));
            let reply = self.db.within(self.options.tick() * 3, call).await;
            let mut state = self.state();
            let Some(Ok(Reply::Heartbeat { horizon, .. })) = reply else {
                state.has_news = true;
                state.cancelled.extend(cancelled);
                continue;
            };
            for (_, (timestamp, safe_until)) in state.pins.range_mut(..next_number) {
                if *timestamp >= horizon {
                    *safe_until = sent_at + self.options.pin_lasts();
                }
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        locked(&self.state)
    }
}

impl State {
    fn draw(&mut self) -> u64 {
        self.next_number += 1;
        self.next_number - 1
    }

    /// Returns `None`, and notes that the heartbeats end, if there is nothing to report.
    /// The last one says that nothing is open any more.
    fn next_heartbeat(&mut self, client: u64, now: Duration) -> Option<Heartbeat> {
        let is_open = !self.pins.is_empty() || !self.holders.is_empty();
        let has_news = std::mem::replace(&mut self.has_news, is_open);
        self.is_beating = has_news || is_open || now < self.beats_until;
        let heartbeat = self.heartbeat(client);
        self.is_beating.then_some(heartbeat)
    }

    fn heartbeat(&mut self, client: u64) -> Heartbeat {
        self.heartbeats += 1;
        Heartbeat {
            client,
            sequence: self.heartbeats,
            oldest_snapshot: self.pins.values().map(|(timestamp, _)| *timestamp).min(),
            next_number: self.next_number,
            holders: self.holders.keys().copied().collect(),
            cancelled: std::mem::take(&mut self.cancelled),
        }
    }
}

impl Pin {
    /// The values of keys at this snapshot, as far as the node's cache knows them.
    pub fn fill_from_cache(&self, keys: &[Bytes], values: &mut [Option<Option<Bytes>>]) {
        let cache = locked(&self.client.snapshots.cache);
        for (key, value) in keys.iter().zip(values).filter(|(_, value)| value.is_none()) {
            *value = cache.get(key, self.snapshot.timestamp);
        }
    }

    /// Keeps values that were read at this snapshot.
    pub fn cache(&self, keys: &[Bytes], values: &[Option<Bytes>]) {
        let mut cache = locked(&self.client.snapshots.cache);
        for (key, value) in keys.iter().zip(values) {
            cache.insert(key, value.as_deref(), self.snapshot.timestamp);
        }
    }

    /// Call this after a read. It succeeds if nothing of the snapshot had been collected by then.
    pub async fn check(&self) -> Result<()> {
        let safe_until = self.client.state().pins[&self.number].1;
        if self.client.db.now() < safe_until {
            return Ok(());
        }
        let tenure: Option<Tenure> = Box::pin(layout::read(&self.client.db, TENURE)).await?;
        if tenure.is_some_and(|tenure| tenure.horizon > self.snapshot.timestamp) {
            return Err(snapshot_lost());
        }
        Ok(())
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        self.client.state().pins.remove(&self.number);
    }
}

pub fn snapshot_lost() -> Error {
    let why = "the snapshot was collected while this node could not reach the transaction manager";
    Error::Aborted(why.into())
}
