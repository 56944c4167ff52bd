//! What one node contributes to the overview.

use super::hottest;
use super::series::{Point, STEP_MS, STEPS_MS, Series};
use crate::health::ANSWER_MAX;
use crate::status::now_ms;
use api::Status;
use base::ShardId;
use kit::metrics::Registry;
use runtime::{Cluster, usage};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::PoisonError;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;

/// The rates of shards are taken over at least this time, and at most the next.
const WINDOW_MIN: Duration = Duration::from_millis(1_500);
const WINDOW_MAX: Duration = Duration::from_secs(60);
/// The disk is measured at most this often, and less often if that takes long.
const DISK_REUSE_MIN: Duration = Duration::from_secs(10);
/// How long a report waits for a measurement of the disk that it has started.
const DISK_WAIT: Duration = Duration::from_millis(500);

/// One node's recent load.
pub(crate) struct Reporter {
    node: Cluster,
    services: Registry,
    /// Those of HTTP and HTTPS.
    ports: (Option<u16>, Option<u16>),
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The finest comes first.
    series: Vec<Series>,
    /// The commit index of each shard that is led here, as it was at that time.
    commits: Option<(Instant, BTreeMap<ShardId, u64>)>,
    hot_shards: Vec<Value>,
    disk: Value,
    disk_due: Option<Instant>,
}

impl Reporter {
    pub fn new(
        node: Cluster,
        services: Registry,
        ports: (Option<u16>, Option<u16>),
    ) -> Arc<Reporter> {
        let state = State { series: STEPS_MS.map(Series::new).into(), ..State::default() };
        Arc::new(Reporter { node, services, ports, state: Mutex::new(state) })
    }

    /// Takes a sample at every multiple of the step on the wall clock, for as long as it is polled.
    pub(super) async fn sample(self: Arc<Self>) {
        let step = || (now_ms() + STEP_MS / 2) / STEP_MS * STEP_MS;
        let measure = || Point::totals(step(), self.node.metrics(), &self.services.text(0));
        let mut before = measure();
        loop {
            let due_in_ms = (step() + STEP_MS).saturating_sub(now_ms());
            tokio::time::sleep(Duration::from_millis(due_in_ms)).await;
            let totals = measure();
            let sample = totals.since(&before);
            self.state().series.iter_mut().for_each(|series| series.push(&sample));
            before = totals;
        }
    }

    /// The report, with the points of the last `span_ms` in steps of `step_ms`.
    pub(super) async fn report(self: &Arc<Self>, span_ms: u64, step_ms: u64) -> Value {
        if let Some(measuring) = self.measure_disk() {
            drop(tokio::time::timeout(DISK_WAIT, measuring).await);
        }
        let status = self.node.status(ANSWER_MAX).await;
        let mut state = self.state();
        let leads = status.as_ref().map(|status| state.note_commits(status));
        let series = state.series.iter().filter(|series| series.step_ms == step_ms);
        let points = series.flat_map(|series| series.last(span_ms));
        let caches = status.iter().flat_map(|status| &status.caches);
        let cache_bytes = caches.map(|cache| (cache.name.clone(), json!(cache.used_bytes)));
        json!({
            "now_ms": now_ms(),
            "step_ms": step_ms,
            "points": points.map(|it| it.encode()).collect::<Vec<_>>(),
            "newest": state.series[0].last(0).last().map(|it| it.encode()),
            "leads": leads,
            "hot_shards": state.hot_shards,
            "disk": state.disk,
            "disk_full": status.as_ref().map(|status| status.disk_full),
            "cache_bytes": Value::from_iter(cache_bytes),
            "evicted_keys": status.as_ref().map(|status| status.evicted_keys),
            "http_port": self.ports.0,
            "https_port": self.ports.1,
        })
    }

    /// Walks the data directory in the background if that is due.
    fn measure_disk(self: &Arc<Self>) -> Option<JoinHandle<()>> {
        let (started, reporter, mut state) = (Instant::now(), Arc::clone(self), self.state());
        if state.disk_due.is_some_and(|due| started < due) {
            return None;
        }
        state.disk_due = Some(started + WINDOW_MAX);
        Some(tokio::spawn(async move {
            let disk = usage::disk_space(&reporter.node).await.map(|space| {
                json!({ "used_bytes": space.used, "free_bytes": space.free, "size_bytes": space.size })
            });
            let mut state = reporter.state();
            state.disk = disk.unwrap_or_default();
            state.disk_due = Some(started + DISK_REUSE_MIN.max(started.elapsed() * 100));
        }))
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
