//! What one node contributes to the overview.

use super::hottest;
use super::series::{Point, STEP_MS};
use crate::health::ANSWER_MAX;
use crate::status::now_ms;
use api::Status;
use base::ShardId;
use runtime::{Cluster, usage};
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};
use std::sync::PoisonError;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

/// Ten minutes.
const POINTS_MAX: usize = 300;
/// The rates of shards are taken over at least this time, and at most the next.
const WINDOW_MIN: Duration = Duration::from_millis(1_500);
const WINDOW_MAX: Duration = Duration::from_secs(60);
/// The disk is measured at most this often, and less often if that takes long.
const DISK_REUSE_MIN: Duration = Duration::from_secs(10);

/// One node's recent load.
pub(crate) struct Reporter {
    node: Cluster,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    points: VecDeque<Point>,
    /// The commit index of each shard that is led here, as it was at that time.
    commits: Option<(Instant, BTreeMap<ShardId, u64>)>,
    hot_shards: Vec<Value>,
    disk: Value,
    disk_due: Option<Instant>,
}

impl Reporter {
    pub fn new(node: Cluster) -> Arc<Reporter> {
        Arc::new(Reporter { node, state: Mutex::default() })
    }

    /// Adds a point at every multiple of the step on the wall clock, for as long as it is polled.
    pub(super) async fn sample(self: Arc<Self>) {
        let step = || (now_ms() + STEP_MS / 2) / STEP_MS * STEP_MS;
        let mut before = Point::totals(step(), self.node.metrics());
        loop {
            let due_in_ms = (step() + STEP_MS).saturating_sub(now_ms());
            tokio::time::sleep(Duration::from_millis(due_in_ms)).await;
            let totals = Point::totals(step(), self.node.metrics());
            let points = &mut self.state().points;
            points.retain(|point| point.at_ms < totals.at_ms); // The clock may have been set back.
            points.push_back(totals.since(&before));
            if points.len() > POINTS_MAX {
                points.pop_front();
            }
            before = totals;
        }
    }

    /// The report, with the points of the last `span_ms` and at least the newest one.
    pub(super) async fn report(self: &Arc<Self>, span_ms: u64) -> Value {
        self.measure_disk();
        let status = self.node.status(ANSWER_MAX).await;
        let mut state = self.state();
        let leads = status.as_ref().map(|status| state.note_commits(status));
        let count = (span_ms / STEP_MS + 2).min(state.points.len() as u64) as usize;
        let points = state.points.range(state.points.len() - count..).map(Point::encode);
        json!({
            "now_ms": now_ms(),
            "points": points.collect::<Vec<_>>(),
            "leads": leads,
            "hot_shards": state.hot_shards,
            "disk": state.disk,
            "disk_full": status.map(|status| status.disk_full),
        })
    }

    /// Walks the data directory in the background if that is due. A later report has the result.
    fn measure_disk(self: &Arc<Self>) {
        let (started, reporter, mut state) = (Instant::now(), Arc::clone(self), self.state());
        if state.disk_due.is_some_and(|due| started < due) {
            return;
        }
        state.disk_due = Some(started + WINDOW_MAX);
        tokio::spawn(async move {
            let disk = usage::disk_space(&reporter.node).await.map(|space| {
                json!({ "used_bytes": space.used, "free_bytes": space.free, "size_bytes": space.size })
            });
            let mut state = reporter.state();
            state.disk = disk.unwrap_or_default();
            state.disk_due = Some(started + DISK_REUSE_MIN.max(started.elapsed() * 100));
        });
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Updates the hot shards from the growth of their logs. Returns how many shards the node leads.
    fn note_commits(&mut self, status: &Status) -> usize {
        let led = || status.shards.iter().filter(|shard| shard.role == "leader");
        if self.commits.as_ref().is_none_or(|(at, _)| at.elapsed() >= WINDOW_MIN) {
            let commits = led().map(|shard| (shard.shard, shard.commit.0)).collect();
            let before = self.commits.replace((Instant::now(), commits));
            let before = before.filter(|(at, _)| at.elapsed() <= WINDOW_MAX);
            let describe = |shard: &api::ShardStatus| {
                let (at, commits) = before.as_ref()?;
                let entries = shard.commit.0.saturating_sub(*commits.get(&shard.shard)?);
                (entries > 0).then(|| {
                    json!({
                        "shard": shard.shard.0,
                        "kind": shard.kind,
                        "leader": status.node.0,
                        "entries_per_s": entries as f64 / at.elapsed().as_secs_f64(),
                    })
                })
            };
            self.hot_shards = hottest(led().filter_map(describe).collect());
        }
        led().count()
    }
}
