//! What this process has open: holders and snapshots.
//!
//! While anything is open, a heartbeat lists it for the manager. That keeps it alive, and it also
//! ends whatever is no longer listed. So dropping a value needs no call of its own, and no lost or
//! late message can leak a lock.

use crate::layout::{self, TENURE, Tenure};
use crate::message::{Heartbeat, Reply, Request};
use crate::route::Route;
use crate::snapshots::{Snapshots, Taken};
use crate::{Error, Options, Result, Snapshot, locked};
use bytes::Bytes;
use handle::db::Database;
use handle::peers::Peers;
use kit::resources::tasks::supervise;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::Notify;

pub struct Client {
    pub id: u64,
    pub db: Database,
    pub options: Options,
    /// `None` in a store that is alone with its database.
    pub peers: Option<Peers>,
    pub route: Arc<Route>,
    pub snapshots: Snapshots,
    state: Mutex<State>,
    /// Asks for a heartbeat now.
    urgent: Notify,
}

#[derive(Default)]
struct State {
    /// Sessions, holders and pins draw from the same numbers.
    next_number: u64,
    holders: BTreeSet<u64>,
    /// The timestamp of each pin, and until when its versions are sure to be kept.
    pins: BTreeMap<u64, (u64, Duration)>,
    cancelled: Vec<(u64, u64)>,
    /// Whether the manager may still keep something that has ended.
    has_news: bool,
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
    pub fn new(db: Database, peers: Option<Peers>, options: Options, route: Arc<Route>) -> Client {
        Client {
            // Client 0 stands for the prepared branches.
            id: db.random().max(1),
            snapshots: Snapshots::new(db.clone(), Arc::clone(&route), options.cache_bytes),
            db,
            options,
            peers,
            route,
            state: Mutex::default(),
            urgent: Notify::new(),
        }
    }

    pub async fn call(&self, request: Request) -> Result<Reply> {
        let reply = self.route.call(request).await?;
        if let Reply::Lock { applied, .. } | Reply::Heartbeat { applied, .. } = &reply {
            let mut state = self.state();
            state.newest_timestamp = state.newest_timestamp.max(applied.timestamp);
        }
        Ok(reply)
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

    pub fn new_session(&self) -> u64 {
        self.state().draw()
    }

    pub fn open_holder(self: &Arc<Self>) -> u64 {
        let mut state = self.state();
        let number = state.draw();
        state.holders.insert(number);
        self.keep_beating(state);
        number
    }

    pub fn close_holder(self: &Arc<Self>, number: u64, manager_knows: bool) {
        let mut state = self.state();
        state.holders.remove(&number);
        if !manager_knows {
            state.has_news = true;
            self.urgent.notify_one();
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
            let Some(heartbeat) = self.state().next_heartbeat(self.id) else { return };
            let (sent_at, next_number) = (self.db.now(), heartbeat.next_number);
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
    fn next_heartbeat(&mut self, client: u64) -> Option<Heartbeat> {
        let has_news = std::mem::replace(&mut self.has_news, !self.pins.is_empty());
        self.is_beating = has_news || !self.pins.is_empty() || !self.holders.is_empty();
        self.heartbeats += 1;
        let cancelled = std::mem::take(&mut self.cancelled);
        self.is_beating.then(|| Heartbeat {
            client,
            sequence: self.heartbeats,
            oldest_snapshot: self.pins.values().map(|(timestamp, _)| *timestamp).min(),
            next_number: self.next_number,
            holders: self.holders.iter().copied().collect(),
            cancelled,
        })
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
