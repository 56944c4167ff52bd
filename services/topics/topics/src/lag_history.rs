//! The lag of consumer groups over the last day, for charts.
//!
//! The node that measures lag keeps what it has measured in memory. That job moves between nodes,
//! so a reader asks all of them.

use futures_util::future::join_all;
use handle::locked;
use kit::Peers;
use std::collections::{BTreeMap, VecDeque};
use std::future::ready;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Every measurement is kept for an hour. For a day, the highest of every five minutes is kept.
const RECENT_MS: u64 = 3_600_000;
const COARSE_MS: u64 = 300_000;
/// How far back the history goes.
pub const SPAN_MS_MAX: u64 = 86_400_000;
/// With this many pairs of a group and a topic, the history takes up to 16 MB.
const SERIES_MAX: usize = 1_000;
const CALL_TIMEOUT: Duration = Duration::from_millis(1_500);

/// A time, and the lag then.
type Point = (u64, u64);

/// What this node has measured, and the way to the others.
#[derive(Clone)]
pub struct LagHistory {
    measured: Arc<Mutex<Measured>>,
    peers: Peers,
}

/// By group and topic.
#[derive(Default)]
struct Measured(BTreeMap<[String; 2], Series>);

#[derive(Default)]
struct Series {
    recent: VecDeque<Point>,
    coarse: VecDeque<Point>,
}

impl LagHistory {
    /// Answers the calls of other nodes from now on.
    pub fn start(peers: &Peers) -> LagHistory {
        let (measured, peers) = (Arc::<Mutex<Measured>>::default(), peers.named("topics-lag"));
        let own = Arc::clone(&measured);
        peers.serve(move |_, call| {
            let (group, span_ms): (String, u64) = serde_json::from_slice(&call).unwrap_or_default();
            let found = locked(&own).of(&group, span_ms);
            ready(serde_json::to_vec(&found).unwrap_or_default().into())
        });
        LagHistory { measured, peers }
    }

    /// Notes the lags of groups in topics.
    pub fn record(&self, now_ms: u64, lags: &[([String; 2], u64)]) {
        locked(&self.measured).record(now_ms, lags);
    }

    /// The time between two points of a span.
    pub fn step_ms(span_ms: u64, pause: Duration) -> u64 {
        if span_ms <= RECENT_MS { pause.as_millis() as u64 } else { COARSE_MS }
    }

    /// A group's lag by time, summed over the topics that are `visible`. What a node that does not
    /// answer has measured is missing.
    pub async fn read(
        &self,
        group: &str,
        span_ms: u64,
        visible: impl Fn(&str) -> bool,
    ) -> BTreeMap<u64, u64> {
        let call = serde_json::to_vec(&(group, span_ms)).unwrap_or_default();
        let nodes = self.peers.nodes().await;
        let alive = nodes.iter().filter(|node| node.alive);
        let calls =
            Vec::from_iter(alive.map(|it| self.peers.call(it.id, call.clone(), CALL_TIMEOUT)));
        let mut merged = BTreeMap::<u64, u64>::new();
        for answer in join_all(calls).await.into_iter().flatten() {
            let topics: BTreeMap<String, Vec<Point>> =
                serde_json::from_slice(&answer).unwrap_or_default();
            let mut sums = BTreeMap::<u64, u64>::new();
            for (at_ms, lag) in topics.into_iter().filter(|it| visible(&it.0)).flat_map(|it| it.1) {
                let sum = sums.entry(at_ms).or_default();
                *sum = sum.saturating_add(lag);
            }
            // Two nodes may have measured within the same five minutes.
            for (at_ms, sum) in sums {
                merged.entry(at_ms).and_modify(|it| *it = sum.max(*it)).or_insert(sum);
            }
        }
        merged
    }
}

impl Measured {
    /// A pair that is not among the `lags` is forgotten, so that they bound the memory.
    fn record(&mut self, now_ms: u64, lags: &[([String; 2], u64)]) {
        let mut before = std::mem::take(&mut self.0);
        for (names, lag) in lags.iter().take(SERIES_MAX) {
            let mut series = before.remove(names).unwrap_or_default();
            push(&mut series.recent, (now_ms, *lag), RECENT_MS);
            push(&mut series.coarse, (now_ms - now_ms % COARSE_MS, *lag), SPAN_MS_MAX);
            self.0.insert(names.clone(), series);
        }
    }

    /// A group's points by topic, in the steps that cover the span.
    fn of(&self, group: &str, span_ms: u64) -> BTreeMap<String, VecDeque<Point>> {
        let own = self.0.iter().filter(|([name, _], _)| name == group);
        let points =
            |it: &Series| if span_ms <= RECENT_MS { &it.recent } else { &it.coarse }.clone();
        own.map(|([_, topic], series)| (topic.clone(), points(series))).collect()
    }
}

fn push(points: &mut VecDeque<Point>, (at_ms, lag): Point, kept_ms: u64) {
    points.retain(|(it, _)| *it <= at_ms && at_ms < it + kept_ms);
    match points.back_mut().filter(|last| last.0 == at_ms) {
        Some(last) => last.1 = last.1.max(lag),
        None => points.push_back((at_ms, lag)),
    }
}
