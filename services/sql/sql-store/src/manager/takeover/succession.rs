//! How long a new manager waits until its predecessor has stopped answering from memory.
//!
//! Without other knowledge that is [`Options::lease`]. A manager that has finished its own wait
//! stores a *promise*: its epoch, and the shorter lease that it uses. When it retires, it stores a
//! lease of zero. A promise counts only for the very next epoch, so one that is lost or comes late
//! merely makes the wait longer.

use crate::Options;
use handle::db::{Database, Error, Transaction};
use std::time::Duration;

const PROMISE: &str = "election/sql/promise";

/// When the manager before `epoch` is certain to be silent. Call it after raising the epoch.
pub async fn predecessor_ends(db: &Database, options: &Options, epoch: u64) -> Duration {
    let fenced_at = db.now();
    let found = db.within(options.lease, db.get(&kit::role::BUCKET, PROMISE)).await;
    let promise = found.and_then(|found| decode(&found.ok()??.value));
    let promised = promise.filter(|(of, _)| of.checked_add(1) == Some(epoch));
    fenced_at + promised.map_or(options.lease, |(_, lease)| lease.min(options.lease)) * 11 / 10
}

/// Call it once no earlier manager answers any more.
pub fn announce_lease(db: &Database, options: &Options, epoch: u64) {
    let (own, promise) = (db.clone(), encode(epoch, options.promised_lease()));
    db.spawn(async move { own.set(&kit::role::BUCKET, PROMISE, promise).await });
}

/// Tells the successor of a manager that has stopped that it need not wait.
pub async fn announce_end(db: &Database, options: &Options, epoch: u64) {
    let (bucket, own) = (&kit::role::BUCKET, &encode(epoch, options.promised_lease()));
    let shorten = |txn: Transaction| async move {
        // A manager that has lost its role must not overwrite its successor's promise.
        if txn.get(bucket, PROMISE).await?.is_some_and(|stored| stored == *own) {
            txn.set(bucket, PROMISE, encode(epoch, Duration::ZERO));
        }
        Ok::<_, Error>(())
    };
    db.within(options.tick() / 2, db.transact(shorten)).await;
}

fn encode(epoch: u64, lease: Duration) -> Vec<u8> {
    [epoch.to_be_bytes(), (lease.as_nanos() as u64).to_be_bytes()].concat()
}

fn decode(bytes: &[u8]) -> Option<(u64, Duration)> {
    let ([epoch, lease_ns], []) = bytes.as_chunks::<8>() else { return None };
    Some((u64::from_be_bytes(*epoch), Duration::from_nanos(u64::from_be_bytes(*lease_ns))))
}
