//! How a node gets snapshots from the manager.
//!
//! At most one call is under way. All who arrive during it share the next one, which begins after
//! their arrival and so has every commit that was acknowledged before.

use crate::cache::Cache;
use crate::message::{Reply, Request};
use crate::range_cache::RangeCache;
use crate::route::Route;
use crate::{Options, Result, Snapshot, locked};
use handle::Pending;
use handle::db::Database;
use kit::metrics::Registry;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// How long a manager that does not know a request is spared it.
const OLD_MANAGER_TIME: Duration = Duration::from_secs(10);

pub struct Snapshots {
    db: Database,
    route: Arc<Route>,
    pub cache: Mutex<Cache>,
    pub ranges: Mutex<RangeCache>,
    /// Until then, the manager is taken to be of a version that tells no written keys.
    old_manager_until: Mutex<Duration>,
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
    pub fn new(
        db: Database,
        route: Arc<Route>,
        options: &Options,
        metrics: &Registry,
    ) -> Snapshots {
        let (old_manager_until, calls_begun, last_call, newest) = Default::default();
        let cache = Mutex::new(Cache::new(options.cache_bytes));
        let ranges = Mutex::new(RangeCache::new(options.range_cache_bytes, metrics));
        Snapshots { db, route, cache, ranges, old_manager_until, calls_begun, last_call, newest }
    }

    /// A snapshot with every commit that has been acknowledged.
    pub fn take(&self) -> Pending<'_, Result<Taken>> {
        Box::pin(async move {
            if self.route.manager().is_some() {
                return self.call().await;
            }
            let begun_before = self.calls_begun.load(SeqCst);
            let mut last_call = self.last_call.lock().await;
            if let Some((_, result)) =
                last_call.as_ref().filter(|(number, _)| *number >= begun_before)
            {
                return result.clone();
            }
            let number = self.calls_begun.fetch_add(1, SeqCst);
            let result = self.call().await;
            *last_call = Some((number, result.clone()));
            result
        })
    }

    /// The newest snapshot that this node has taken.
    pub fn newest(&self) -> Option<Taken> {
        *locked(&self.newest)
    }

    async fn call(&self) -> Result<Taken> {
        let (asked_at, since) = (self.db.now(), locked(&self.cache).known_until());
        let since = since.min(locked(&self.ranges).known_until());
        let (snapshot, written, prefixes) = match self.ask(since, asked_at).await? {
            Reply::ChangesWithKeys { applied, written, prefixes } => (applied, written, prefixes),
            Reply::Changes { applied, written } => (applied, written, None),
            other => return Err(other.into_error()),
        };
        locked(&self.cache).learn(snapshot.timestamp, written);
        locked(&self.ranges).learn(snapshot.timestamp, prefixes);
        let (taken, mut newest) = (Taken { snapshot, asked_at }, locked(&self.newest));
        if newest.is_none_or(|it| it.snapshot.timestamp <= snapshot.timestamp) {
            *newest = Some(taken);
        }
        Ok(taken)
    }

    async fn ask(&self, since: u64, now: Duration) -> Result<Reply> {
        if now >= *locked(&self.old_manager_until) {
            match self.route.call(Request::SnapshotWithKeys { since }).await? {
                Reply::Failed(_) => *locked(&self.old_manager_until) = now + OLD_MANAGER_TIME,
                reply => return Ok(reply),
            }
        }
        self.route.call(Request::Snapshot { since }).await
    }
}
