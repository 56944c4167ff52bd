//! What this process has open: holders and snapshots.
//!
//! While anything is open, a heartbeat lists it for the manager. That keeps it alive, and it also
//! ends whatever is no longer listed. So dropping a value needs no call of its own, and no lost or
//! late message can leak a lock.

use crate::client::holder_state::{HolderState, Phase};
use crate::client::placement::Fragments;
use crate::client::reserve::ReserveUse;
use crate::client::route::Route;
use crate::client::tail::Tail;
use crate::layout::{HolderId, TENURE, Tenure, draw_client};
use crate::message::nodes::Report;
use crate::message::{Claim, Heartbeat, NodeState, Reply, Request};
use crate::spill::Directory;
use crate::{Error, Options, Result, Snapshot, layout, locked};
use handle::db::Database;
use handle::peers::Peers;
use kit::metrics::Registry;
use kit::resources::tasks::supervise;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicU64};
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
    pub tail: Mutex<Tail>,
    pub reserve_use: ReserveUse,
    pub directory: Option<Arc<Directory>>,
    pub on_deadlock: std::sync::OnceLock<DeadlockHook>,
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
    holders: BTreeMap<u64, Arc<Mutex<HolderState>>>,
    /// The timestamp of each pin, and until when its versions are sure to be kept.
    pins: BTreeMap<u64, (u64, Duration)>,
    /// The newest snapshot, which is kept for reads that need no newer one.
    newest: Option<Taken>,
    /// How long it is kept, if that is more than a tick.
    keeps_newest: Duration,
    cancelled: Vec<(u64, u64)>,
    /// Whether the manager may still keep something that has ended.
    has_news: bool,
    /// The heartbeats go on at least until then.
    beats_until: Duration,
    heartbeats: u64,
    is_beating: bool,
    /// The timestamp of the newest snapshot so far.
    newest_timestamp: u64,
    /// The number of the feed's last entry in that snapshot.
    feed_sequence: u64,
    /// The newest timestamp that the manager is known to have published.
    published: u64,
    /// The timestamp of the last change of the catalog that was committed through this node.
    catalog_version: u64,
}

#[derive(Clone, Copy)]
pub struct Taken {
    pub snapshot: Snapshot,
    /// It has every commit that was acknowledged before this time.
    pub asked_at: Duration,
}

/// Keeps the versions of a snapshot from being overwritten or collected.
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
            id: draw_client(peers.as_ref().map_or(0, Peers::node), db.random()),
            snapshots: Snapshots::default(),
            fragments: Fragments::new(metrics),
            on_deadlock: Default::default(),
            tail: Mutex::new(Tail::new(&options, metrics)),
            reserve_use: Default::default(),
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
        self.route.call(request).await
    }

    /// A snapshot that is no older than any answer of the manager, if the node still has one.
    pub fn pin_newest(self: &Arc<Self>) -> Option<Pin> {
        let state = self.state();
        let taken = state.newest?;
        Some(self.pin_taken(state, taken))
    }

    /// The node's newest snapshot, if it is young enough and has everything up to `timestamp`.
    pub fn reuse_snapshot(self: &Arc<Self>, age: Duration, timestamp: u64) -> Option<Pin> {
        let (age, mut state) = (age.min(self.options.pin_lasts() / 2), self.state());
        state.keeps_newest = state.keeps_newest.max(age);
        let taken = state.newest?;
        let is_complete = taken.snapshot.timestamp >= timestamp.max(state.catalog_version);
        (self.db.now() < taken.asked_at + age && is_complete).then(|| self.pin_taken(state, taken))
    }

    /// Keeps the snapshot that the manager's next answer brings.
    pub fn pin_next(self: &Arc<Self>) -> Pin {
        self.state().has_news = true;
        self.pin_outcomes()
    }

    /// Call this while the result of [`Client::pin_next`] exists.
    pub fn reader(&self) -> NodeState {
        let since = locked(&self.tail).known_until();
        NodeState { client: self.id, heartbeat: self.state().heartbeats, since }
    }

    /// Takes a snapshot that the tail has reached.
    pub fn note_taken(&self, mut taken: Taken) {
        let mut state = self.state();
        if let Some(Taken { snapshot, asked_at }) = state.newest {
            taken.asked_at = taken.asked_at.max(asked_at);
            if snapshot.timestamp > taken.snapshot.timestamp {
                taken.snapshot = snapshot;
            }
        }
        state.newest_timestamp = state.newest_timestamp.max(taken.snapshot.timestamp);
        state.published = state.published.max(taken.snapshot.timestamp);
        state.feed_sequence = state.feed_sequence.max(taken.snapshot.feed_sequence);
        state.newest = Some(taken).filter(|it| it.snapshot.timestamp == state.newest_timestamp);
    }

    /// The number of an entry of the feed that every commit from now on follows.
    pub fn feed_sequence(&self) -> u64 {
        self.state().feed_sequence
    }

    pub fn note_catalog_change(&self, timestamp: u64) {
        let mut state = self.state();
        state.catalog_version = state.catalog_version.max(timestamp);
    }

    /// Keeps the records of all commits from now on.
    pub fn pin_outcomes(self: &Arc<Self>) -> Pin {
        let state = self.state();
        let snapshot = Snapshot { timestamp: state.published, ..Snapshot::default() };
        self.pin(state, snapshot, Duration::ZERO)
    }

    /// For a snapshot that another node keeps. That node must check its own pin after each read.
    pub fn pin_foreign(self: &Arc<Self>, snapshot: Snapshot) -> Pin {
        self.pin(self.state(), snapshot, Duration::MAX)
    }

    pub fn new_session(&self) -> u64 {
        self.state().draw()
    }

    pub fn open_holder(self: &Arc<Self>, session: u64, label: u64) -> Arc<Mutex<HolderState>> {
        let (now, mut state) = (self.db.now(), self.state());
        let holder = HolderId { client: self.id, number: state.draw() };
        let claim = Claim { holder, session, label, ticket: None };
        let holder_state = Arc::new(Mutex::new(HolderState::new(claim, now)));
        state.holders.insert(holder.number, Arc::clone(&holder_state));
        state.has_news = true;
        self.keep_beating(state);
        holder_state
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
    pub fn holder_state(&self, holder: HolderId) -> Option<Arc<Mutex<HolderState>>> {
        self.state().holders.get(&holder.number).filter(|_| holder.client == self.id).cloned()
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
        holdings.sort_by_cached_key(|holder_state| locked(holder_state).locks.len());
        let (mut holders, mut bytes_left, mut loses_all) = (Vec::new(), REPORT_BYTES_MAX, false);
        let mut outlines = Vec::new();
        for holder_state in &holdings {
            let mut holder_state = locked(holder_state);
            let could_be_reclaimed = holder_state.can_be_reclaimed();
            holders.extend(holder_state.report(now, &mut bytes_left));
            let number = holder_state.claim.holder.number;
            outlines.extend(holder_state.spilled.as_ref().map(|it| (number, it.outline.clone())));
            let is_left_out = could_be_reclaimed && !holder_state.can_be_reclaimed();
            loses_all |= is_left_out && holder_state.may_outlast_transactions();
        }
        if loses_all {
            holders.clear();
            holdings
                .iter()
                .for_each(|holder_state| locked(holder_state).enter(Phase::Unreclaimable));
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
            holdings.iter().any(|holder_state| locked(holder_state).claim.ticket.is_some())
        };
        while has_tickets() && self.db.now() < began + tick / 10 {
            self.db.sleep(tick / 200).await;
        }
        let heartbeat = {
            let mut state = self.state();
            state.holders.clear();
            state.newest = None;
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

    fn pin_taken(self: &Arc<Self>, state: MutexGuard<'_, State>, taken: Taken) -> Pin {
        self.pin(state, taken.snapshot, taken.asked_at + self.options.pin_lasts())
    }

    fn pin(
        self: &Arc<Self>,
        mut state: MutexGuard<'_, State>,
        snapshot: Snapshot,
        safe_until: Duration,
    ) -> Pin {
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
            let heartbeat = self.state().next_heartbeat(self.id, sent_at, self.options.tick());
            let Some(heartbeat) = heartbeat else { return };
            let next_number = heartbeat.next_number;
            let cancelled = heartbeat.cancelled.clone();
            // A heartbeat that is retried for long would report an outdated state.
            let call = self.call(Request::Heartbeat(heartbeat));
            let reply = self.db.within(self.options.tick() * 3, call).await;
            let mut state = self.state();
            let Some(Ok(Reply::Heartbeat { applied, horizon })) = reply else {
                state.has_news = true;
                state.cancelled.extend(cancelled);
                continue;
            };
            state.published = state.published.max(applied.timestamp);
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
    fn next_heartbeat(&mut self, client: u64, now: Duration, tick: Duration) -> Option<Heartbeat> {
        self.newest.take_if(|it| it.asked_at + self.keeps_newest.max(tick) < now);
        let is_open = !self.pins.is_empty() || !self.holders.is_empty() || self.newest.is_some();
        let has_news = std::mem::replace(&mut self.has_news, is_open);
        self.is_beating = has_news || is_open || now < self.beats_until;
        let heartbeat = self.heartbeat(client);
        self.is_beating.then_some(heartbeat)
    }

    fn heartbeat(&mut self, client: u64) -> Heartbeat {
        self.heartbeats += 1;
        let pinned = self.pins.values().map(|(timestamp, _)| *timestamp);
        Heartbeat {
            client,
            sequence: self.heartbeats,
            oldest_snapshot: pinned.chain(self.newest.map(|it| it.snapshot.timestamp)).min(),
            next_number: self.next_number,
            holders: self.holders.keys().copied().collect(),
            cancelled: std::mem::take(&mut self.cancelled),
        }
    }
}

impl Pin {
    /// Call this after a read. It succeeds if nothing of the snapshot had been lost by then.
    pub async fn check(&self) -> Result<()> {
        let safe_until = self.client.state().pins[&self.number].1;
        if self.client.db.now() < safe_until {
            return Ok(());
        }
        let tenure: Option<Tenure> = Box::pin(layout::read(&self.client.db, TENURE)).await?;
        if tenure.is_some_and(|tenure| tenure.oldest_snapshot() > self.snapshot.timestamp) {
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

/// See [`crate::Store::on_deadlock`].
pub(crate) type DeadlockHook = Box<dyn Fn(Arc<Client>, u64) -> handle::Later<()> + Send + Sync>;

#[derive(Default)]
pub struct Snapshots {
    pub calls_begun: AtomicU64,
    /// The number and the result of the last shared call. Whoever calls holds the lock.
    pub last_call: tokio::sync::Mutex<Option<(u64, Result<()>)>>,
    /// Held while the node asks for what answers have left out.
    pub catching_up: tokio::sync::Mutex<()>,
}
