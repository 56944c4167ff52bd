//! Finds the timers that are due.
//!
//! The live node with the lowest number does this. It sleeps until the earliest timer, and a watch
//! wakes it if an earlier one is added. The other nodes look now and then for timers that are long
//! overdue. It is safe for several nodes to handle a timer; the division only avoids wasted work.

use super::rows::{BUCKET, Clock, Timer};
use super::{CheckPolicy, Checker, Held, purge};
use crate::catalog::decode_row;
use crate::{Error, Result};
use futures_util::{StreamExt, future, stream};
use handle::Live;
use handle::db::Range;
use handle::peers::Peers;
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;
use tokio::sync::Notify;

/// How many timers are in memory at once.
const PAGE: usize = 512;
/// How many partitions or checks are served at once. Each may hold a record of 4 MiB.
const CONCURRENCY: usize = 16;
/// How often a node asks whether it is in charge, and how soon it tries again after a failure.
const TICK: Duration = Duration::from_millis(500);
/// How often the other nodes look, and how overdue a timer must be for them.
const STANDBY_MS: u64 = 10_000;
/// The longest sleep, after which the cluster's clock is read again.
const SLEEP_MAX: Duration = Duration::from_secs(5);

/// The timers of one kind, on one node.
pub(super) struct Scanner {
    pub held: Held,
    pub clock: Clock,
    pub checker: Arc<dyn Checker>,
    pub policy: Live<CheckPolicy>,
}

/// No timer is known to lie before this time.
#[derive(Default)]
struct Alarm {
    at_ms: AtomicU64,
    moved: Notify,
}

impl Held {
    /// Releases and checks messages when they are due. Every node runs this for ever. Until the
    /// first message is held, it only waits for that.
    pub async fn run(self, peers: Peers, checker: Arc<dyn Checker>, policy: Live<CheckPolicy>) {
        while self.first_use().await.is_err() {
            self.db().sleep(TICK * 4).await;
        }
        let [releases, checks] = [Clock::Release, Clock::Check].map(|clock| Scanner {
            held: self.clone(),
            clock,
            checker: checker.clone(),
            policy: policy.clone(),
        });
        future::join(releases.run(&peers), checks.run(&peers)).await;
    }

    async fn first_use(&self) -> Result<()> {
        // A cluster without topics must stay idle, and the list of logs involves no other node.
        while self.db().list_logs(None).await?.is_empty() {
            self.db().sleep(TICK * 2).await;
        }
        let mut watch = self.db().watch(&BUCKET, "").await?;
        while self.db().range(&BUCKET, &Range::prefix("").limit(1)).await?.is_empty() {
            watch.next().await?;
        }
        Ok(())
    }
}

impl Scanner {
    async fn run(&self, peers: &Peers) {
        let db = self.held.db();
        let is_in_charge = || async {
            peers.nodes().await.iter().all(|node| !node.is_up() || node.id >= peers.node())
        };
        let until = |wanted: bool| async move {
            while is_in_charge().await != wanted {
                db.sleep(TICK).await;
            }
        };
        loop {
            future::select(pin!(self.stand_by()), pin!(until(true))).await;
            let alarm = Alarm::default();
            let work = future::join(self.follow(&alarm), self.serve(&alarm));
            future::select(pin!(work), pin!(until(false))).await;
        }
    }

    async fn stand_by(&self) {
        loop {
            self.held.db().sleep(Duration::from_millis(STANDBY_MS)).await;
            if let Ok(now_ms) = self.held.topics.now_ms().await {
                // After a failure, the next look tries again.
                let _ = self.fire(0, now_ms.saturating_sub(STANDBY_MS)).await;
            }
        }
    }

    /// Moves the alarm to each new timer that is earlier.
    async fn follow(&self, alarm: &Alarm) {
        let db = self.held.db();
        loop {
            if let Ok(mut watch) = db.watch(&BUCKET, [self.clock as u8].to_vec()).await {
                alarm.lower(0);
                while let Ok(seen) = watch.next().await {
                    let added = seen.changes.into_iter().filter_map(|change| change.value);
                    let earliest = added.map(|row| decode(row).map_or(0, |it| it.due_ms)).min();
                    alarm.lower(if seen.missed { 0 } else { earliest.unwrap_or(u64::MAX) });
                    db.sleep(self.clock.gathering()).await;
                }
            }
            db.sleep(TICK).await;
        }
    }

    async fn serve(&self, alarm: &Alarm) {
        let db = self.held.db();
        loop {
            let Ok(now_ms) = self.held.topics.now_ms().await else {
                db.sleep(TICK).await;
                continue;
            };
            let wait_ms = alarm.at_ms.load(SeqCst).saturating_sub(now_ms);
            if wait_ms > 0 {
                let wait = Duration::from_millis(wait_ms).min(SLEEP_MAX);
                db.within(wait, alarm.moved.notified()).await;
                continue;
            }
            // Starting at the alarm spares the store the deleted timers before it.
            let from_ms = alarm.at_ms.swap(u64::MAX, SeqCst);
            let next_ms = self.fire(from_ms.min(now_ms), now_ms).await.unwrap_or(from_ms);
            alarm.lower(next_ms);
            if next_ms <= now_ms {
                db.sleep(TICK).await;
            }
        }
    }

    /// Handles the timers from one time to another. Returns the time of the earliest that is left.
    pub async fn fire(&self, mut from_ms: u64, until_ms: u64) -> Result<u64> {
        loop {
            match self.scan(from_ms, until_ms).await? {
                // The watch has yet to report a message that others wait for.
                left_ms if left_ms < from_ms => from_ms = left_ms,
                left_ms => return Ok(left_ms),
            }
        }
    }

    async fn scan(&self, from_ms: u64, until_ms: u64) -> Result<u64> {
        let (db, clock) = (self.held.db(), self.clock);
        let mut range =
            Range::between(clock.key_at(from_ms), clock.key_at(until_ms + 1)).limit(PAGE);
        // A partition that has failed is left out, so that it delays the others only once.
        let (mut failed, mut left_ms) = (BTreeSet::new(), u64::MAX);
        loop {
            let page = db.range(&BUCKET, &range).await?;
            let mut jobs: BTreeMap<_, Vec<Timer>> = BTreeMap::new();
            for (_, row) in &page {
                let timer = decode(row.clone())?;
                let alone = (clock == Clock::Check).then_some(timer.id);
                if !failed.contains(&(timer.topic, timer.partition)) {
                    jobs.entry((timer.topic, timer.partition, alone)).or_default().push(timer);
                }
            }
            let run = |due: Vec<Timer>| async move { (due[0], self.handle(&due).await) };
            let mut results =
                stream::iter(jobs.into_values()).map(run).buffer_unordered(CONCURRENCY);
            while let Some((first, result)) = results.next().await {
                let resume_ms = result.unwrap_or_else(|error| {
                    match error {
                        Error::Unreadable(_) => tracing::warn!(?first, "a held message cannot be read"),
                        _ => tracing::debug!(%error, "a held message is due, and will be tried again"),
                    }
                    Some(first.due_ms)
                });
                if let Some(resume_ms) = resume_ms {
                    failed.insert((first.topic, first.partition));
                    left_ms = left_ms.min(first.due_ms).min(resume_ms);
                }
            }
            match page.last() {
                Some((last, _)) if page.len() == PAGE => range = range.after(last),
                _ => break,
            }
        }
        let later = Range::between(clock.key_at(until_ms + 1), clock.key_at(u64::MAX)).limit(1);
        let next =
            db.range(&BUCKET, &later).await?.pop().map(|(_, row)| decode(row)).transpose()?;
        Ok(next.map_or(left_ms, |next| next.due_ms.min(left_ms)))
    }

    /// Handles one check, or releases in one partition. The result is that of [`Held::release`].
    async fn handle(&self, due: &[Timer]) -> Result<Option<u64>> {
        let (held, first) = (&self.held, due[0]);
        let topic = match held.topics.catalog().by_id(first.topic).await {
            Err(Error::NoSuchTopic(_)) => {
                return purge::discard(held.db(), self.clock, due).await.map(|()| None);
            }
            topic => topic?,
        };
        match self.clock {
            Clock::Release => {
                held.release(&held.topics.partition(&topic, first.partition)?, due).await
            }
            Clock::Check => {
                held.check(&topic, first, &*self.checker, self.policy.get()).await.map(|()| None)
            }
        }
    }
}

impl Clock {
    /// How long new timers gather after the watch has reported some. Under load, this makes one
    /// report and one release serve many messages.
    fn gathering(self) -> Duration {
        Duration::from_millis(if self == Clock::Release { 5 } else { 100 })
    }
}

impl Alarm {
    fn lower(&self, time_ms: u64) {
        if time_ms < self.at_ms.fetch_min(time_ms, SeqCst) {
            self.moved.notify_one();
        }
    }
}

fn decode(row: bytes::Bytes) -> Result<Timer> {
    decode_row("a timer", row, Timer::read)
}
