//! How a node gets snapshots from the manager.
//!
//! At most one call is under way. All who arrive during it share the next one, which begins after
//! their arrival and so has every commit that was acknowledged before.

use crate::cache::Cache;
use crate::message::{Reply, Request};
use crate::route::Route;
use crate::{Result, Snapshot, locked};
use handle::db::Database;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;

pub struct Snapshots {
    db: Database,
    route: Arc<Route>,
    pub cache: Mutex<Cache>,
    calls_begun: AtomicU64,
    /// The number and the result of the last call. Whoever calls holds the lock.
    last_call: tokio::sync::Mutex<Option<(u64, Result<Taken>)>>,
    newest: Mutex<Option<Taken>>,
}

#[derive(Clone, Copy)]
pub struct Taken {
    pub snapshot: Snapshot,
    /// It has every commit that was acknowledged before this time.
    pub asked_at: Duration,
}

impl Snapshots {
    pub fn new(db: Database, route: Arc<Route>, cache_bytes: usize) -> Snapshots {
        let (calls_begun, last_call, newest) = Default::default();
        let cache = Mutex::new(Cache::new(cache_bytes));
        Snapshots { db, route, cache, calls_begun, last_call, newest }
    }

    /// A snapshot with every commit that has been acknowledged.
    pub async fn take(&self) -> Result<Taken> {
        if self.route.manager().is_some() {
            return self.call().await;
        }
        let begun_before = self.calls_begun.load(SeqCst);
        let mut last_call = self.last_call.lock().await;
        if let Some((_, result)) = last_call.as_ref().filter(|(number, _)| *number >= begun_before)
        {
            return result.clone();
        }
        let number = self.calls_begun.fetch_add(1, SeqCst);
        let result = self.call().await;
        *last_call = Some((number, result.clone()));
        result
    }

    /// The newest snapshot that this node has taken.
    pub fn newest(&self) -> Option<Taken> {
        *locked(&self.newest)
    }

    async fn call(&self) -> Result<Taken> {
        let (asked_at, since) = (self.db.now(), locked(&self.cache).known_until());
        let (snapshot, written) = match self.route.call(Request::Snapshot { since }).await? {
            Reply::Changes { applied, written } => (applied, written),
            other => return Err(other.into_error()),
        };
        locked(&self.cache).learn(snapshot.timestamp, written);
        let (taken, mut newest) = (Taken { snapshot, asked_at }, locked(&self.newest));
        if newest.is_none_or(|it| it.snapshot.timestamp <= snapshot.timestamp) {
            *newest = Some(taken);
        }
        Ok(taken)
    }
}
