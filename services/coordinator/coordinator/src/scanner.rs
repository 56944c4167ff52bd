//! Wakes the transactions whose timers are due: retries, timeouts, and those of crashed nodes.
//!
//! Every node scans every slot. When two nodes wake the same transaction, one commit wins, and the
//! other node then finds nothing to do. The timers that a restore has paused stay due.

use crate::driver::Driver;
use crate::error::{Error, Result};
use crate::restore::CALLS;
use crate::store::{self, BUCKET, Entry, Index, Row, SLOTS};
use crate::transaction::Transaction;
use crate::transaction::progress::Context;
use std::collections::VecDeque;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// How many woken transactions one node drives at a time.
const CONCURRENCY: usize = 256;
/// How many timers of one slot are taken before the next slot gets its turn.
const PAGE: usize = 32;
/// Most passes skip older timers, so that they do not read through the tombstones of past ones.
const LOOK_BACK_MS: u64 = 30_000;
/// Every so many passes, one starts at the oldest timer.
const FULL_PASS_EVERY: u64 = 30;
/// Every so many passes, the stuck transactions are counted.
const COUNT_EVERY: u64 = 5;
/// The count of stuck transactions stops at this many in each slot.
const COUNT_MAX: usize = 1000;

/// Scans until the node stops.
pub async fn run(driver: Arc<Driver>) {
    let permits = Arc::new(Semaphore::new(CONCURRENCY));
    let (mut from_ms, mut was_paused) = (0, false);
    for pass in 0..=u64::MAX {
        // The jitter keeps nodes from scanning in step.
        let interval = driver.options.get().scan_interval;
        let share = u32::try_from(driver.db.random() % 100).unwrap_or(0);
        driver.db.sleep(interval / 2 + interval * share / 100).await;
        let is_paused = CALLS.count(&driver.db, 1).await.map_or(was_paused, |count| count > 0);
        let is_resumed = std::mem::replace(&mut was_paused, is_paused) && !is_paused;
        if pass % FULL_PASS_EVERY == 0 || is_resumed {
            from_ms = 0;
        }
        match scan(&driver, &permits, from_ms).await {
            Ok(until_ms) => from_ms = until_ms.saturating_sub(LOOK_BACK_MS),
            Err(error) => tracing::debug!(%error, "cannot scan for due transactions"),
        }
        if pass % COUNT_EVERY == 0
            && let Ok(count) = count_stuck(&driver).await
        {
            driver.counters.set_stuck(count);
        }
    }
}

/// Wakes all timers between `from_ms` and now, and returns that time.
async fn scan(driver: &Arc<Driver>, permits: &Arc<Semaphore>, from_ms: u64) -> Result<u64> {
    let now_ms = driver.now_ms().await?;
    let end = Entry::at(now_ms + 1);
    let mut slots: VecDeque<_> = (0..SLOTS).map(|slot| (slot, Entry::at(from_ms))).collect();
    slots.rotate_left(usize::from(driver.db.random().to_le_bytes()[0] % SLOTS));
    let mut failure = None;
    while let Some((slot, after)) = slots.pop_front() {
        let timers = match Index::Timers.read(&driver.db, slot, (&after, &end), PAGE).await {
            Ok(timers) => timers,
            // The other slots may be on shards that are available.
            Err(error) => {
                failure = Some(error);
                continue;
            }
        };
        if timers.len() == PAGE {
            slots.push_back((slot, timers[PAGE - 1].clone()));
        }
        for timer in timers {
            let permit = Arc::clone(permits).acquire_owned().await;
            let owned = Arc::clone(driver);
            driver.db.spawn(async move {
                if let Err(error) = wake(&owned, &timer).await {
                    tracing::debug!(%error, gid = timer.gid(), "cannot wake a transaction");
                }
                drop(permit);
            });
        }
    }
    failure.map_or(Ok(now_ms), Err)
}

async fn wake(driver: &Driver, timer: &Entry) -> Result<()> {
    let gid = timer.gid();
    if CALLS.is_paused(&driver.db, gid.as_bytes()).await? {
        return Ok(());
    }
    let unchanged =
        |found: Option<Transaction>, _: &Context<'_>| found.ok_or_else(|| Error::unknown_gid(&gid));
    match driver.step(&gid, None, unchanged).await {
        Ok(step) if step.bytes > 0 => driver.drive(step).await.map(drop),
        Ok(_) | Err(Error::NotFound(_)) => remove_if_orphaned(driver, timer).await,
        Err(error) => Err(error),
    }
}

/// Deletes a timer that its row does not point to. A restored backup can hold such a timer.
async fn remove_if_orphaned(driver: &Driver, timer: &Entry) -> Result<()> {
    let work = |to: handle::db::Transaction| async move {
        let (gid, key) = (timer.gid(), Index::Timers.key_of(timer));
        let found = to.get_many(&BUCKET, vec![store::row_key(&gid), key.clone()]).await?;
        let row = found[0].as_ref().map(|value| Row::decode(&gid, value)).transpose()?;
        if found[1].is_some()
            && row.and_then(|row| row.entry(Index::Timers)).as_ref() != Some(timer)
        {
            to.delete(&BUCKET, key);
        }
        Ok(())
    };
    driver.db.transact(work).await
}

async fn count_stuck(driver: &Driver) -> Result<usize> {
    let (start, end) = (Entry::at(0), Entry::at(u64::MAX));
    // An alert must tell of those that nobody has resumed.
    let mut count = CALLS.count(&driver.db, COUNT_MAX).await?;
    for slot in 0..SLOTS {
        count += Index::Stuck.read(&driver.db, slot, (&start, &end), COUNT_MAX).await?.len();
    }
    Ok(count)
}
