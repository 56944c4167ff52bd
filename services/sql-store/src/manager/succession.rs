//! How long a new manager waits until its predecessor has stopped answering from memory.
//!
//! Without other knowledge that is [`Options::lease`]. A manager that has finished its own wait
//! stores a *promise*: its epoch, and the shorter lease that it uses. When it retires, it stores a
//! lease of zero. A promise counts only for the very next epoch, so one that is lost or comes late
//! merely makes the wait longer.

use super::Manager;
use crate::Options;
use handle::db::{Database, Error, Transaction};
use std::time::Duration;

const PROMISE: &str = "election/sql/promise";

/// The lease that a manager uses.
pub fn lease(options: &Options) -> Duration {
    options.lease * 3 / 10
}

/// When the manager before `epoch` is certain to be silent. Call it after raising the epoch.
pub async fn predecessor_ends(db: &Database, options: &Options, epoch: u64) -> Duration {
    let fenced_at = db.now();
    let found = db.within(options.lease, db.get(&kit::role::BUCKET, PROMISE)).await;
    let promise = found.and_then(|found| decode(&found.ok()??.value));
    let promised = promise.filter(|(of, _)| of.checked_add(1) == Some(epoch));
    fenced_at + promised.map_or(options.lease, |(_, lease)| lease.min(options.lease)) * 11 / 10
}

impl Manager {
    /// Call it once no earlier manager answers any more.
    pub(super) fn announce_lease(&self) {
        let (db, promise) = (self.db.clone(), encode(self.epoch, lease(&self.options)));
        self.db.spawn(async move { db.set(&kit::role::BUCKET, PROMISE, promise).await });
    }

    /// Stops, and tells the successor that it need not wait.
    pub async fn retire(&self) {
        self.stop.set();
        let (bucket, own) = (&kit::role::BUCKET, &encode(self.epoch, lease(&self.options)));
        let shorten = |txn: Transaction| async move {
            // A manager that has lost its role must not overwrite its successor's promise.
            if txn.get(bucket, PROMISE).await?.is_some_and(|stored| stored == *own) {
                txn.set(bucket, PROMISE, encode(self.epoch, Duration::ZERO));
            }
            Ok::<_, Error>(())
        };
        self.db.within(self.options.tick() / 2, self.db.transact(shorten)).await;
    }
}

fn encode(epoch: u64, lease: Duration) -> Vec<u8> {
    [epoch.to_be_bytes(), (lease.as_nanos() as u64).to_be_bytes()].concat()
}

fn decode(bytes: &[u8]) -> Option<(u64, Duration)> {
    let ([epoch, lease_ns], []) = bytes.as_chunks::<8>() else { return None };
    Some((u64::from_be_bytes(*epoch), Duration::from_nanos(u64::from_be_bytes(*lease_ns))))
}
