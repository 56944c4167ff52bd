//! Load over time, as points that can be added up across nodes.
//!
//! A point covers one step. A node keeps 300 points each for steps of two seconds, 20 seconds and five
//! minutes, which reach back ten minutes, 100 minutes and 25 hours. A point holds latencies as a
//! histogram, because the percentiles of several nodes cannot be combined.

use super::histogram::{add, percentile_ms};
use super::services::Services;
use runtime::Metrics;
use runtime::metrics::BOUNDS_US;
use serde_json::{Value, json};
use state::keyspace::spec::Group;
use std::collections::VecDeque;

/// The time between two samples.
pub(super) const STEP_MS: u64 = 2_000;
/// The steps for which a node keeps points.
pub(super) const STEPS_MS: [u64; 3] = [STEP_MS, 20_000, 300_000];
const POINTS_MAX: usize = 300;
const BUCKETS: usize = BOUNDS_US.len() + 1;

// The places in `Point::counts`. Nodes exchange them in this order, so new ones go to the end.
const REQUESTS: usize = 0;
const FAILURES: usize = 1;
const SYNCS: usize = 2;
const SYNC_US: usize = 3;
const CPU_US: usize = 4;
const SENT_BYTES: usize = 5;
const COUNTS: usize = 6;

/// What happened in the step that ends at `at_ms`, or the totals until then.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Point {
    pub at_ms: u64,
    counts: [u64; COUNTS],
    /// For each bound of the histogram, how many commands took no longer.
    latencies: [u64; BUCKETS],
    /// The most that were open at a sample.
    connections: u64,
    services: Services,
}

/// The newest points for one length of step.
pub(super) struct Series {
    pub step_ms: u64,
    /// Each is the sum of so many samples. That is fewer than the step has room for if the step is not
    /// over, or if the node did not run all the time.
    points: VecDeque<(Point, u64)>,
}

impl Series {
    pub fn new(step_ms: u64) -> Series {
        Series { step_ms, points: VecDeque::new() }
    }

    /// Adds a sample to the point of its step.
    pub fn push(&mut self, sample: &Point) {
        let at_ms = sample.at_ms.next_multiple_of(self.step_ms);
        self.points.retain(|(point, _)| point.at_ms <= at_ms); // The clock may have been set back.
        match self.points.back_mut().filter(|(point, _)| point.at_ms == at_ms) {
            Some((point, samples)) => {
                point.combine(sample, u64::saturating_add, u64::max);
                *samples += 1;
            }
            None => {
                if self.points.len() == POINTS_MAX {
                    self.points.pop_front();
                }
                self.points.push_back((Point { at_ms, ..sample.clone() }, 1));
            }
        }
    }

    /// The points of the last `span_ms`, and at least the newest one. Their counts are scaled to a
    /// whole step, so that rates are the means of the samples.
    pub fn last(&self, span_ms: u64) -> impl Iterator<Item = Point> {
        let count = (span_ms / self.step_ms + 2).min(self.points.len() as u64) as usize;
        let room = self.step_ms / STEP_MS;
        self.points.range(self.points.len() - count..).map(move |(sum, samples)| {
            let mut point = sum.clone();
            point.combine(sum, |count, _| count.saturating_mul(room) / samples, |gauge, _| gauge);
            point
        })
    }
}

impl Point {
    /// The totals since the node started. `services` has their metrics as text.
    pub fn totals(at_ms: u64, metrics: &Metrics, services: &str) -> Point {
        let (connections, services) = (metrics.connections.get(), Services::totals(services));
        let mut point = Point { at_ms, connections, services, ..Point::default() };
        point.counts[REQUESTS] = metrics.requests.get();
        point.counts[FAILURES] = metrics.failures.get();
        point.counts[SYNCS] = metrics.log_sync.count();
        point.counts[SYNC_US] = metrics.log_sync.sum().as_micros() as u64;
        point.counts[CPU_US] = metrics.turn_cpu.sum().as_micros() as u64;
        point.counts[SENT_BYTES] = metrics.client_bytes_sent.get();
        for (group, histogram) in metrics.commands.groups() {
            // Pings, tokens and the page's own requests would hide the latency of data.
            if !matches!(group, Group::Connection | Group::Server | Group::Underpin) {
                add(&mut point.latencies, &histogram.cumulative());
            }
        }
        point
    }

    /// What has happened in an average step since the totals `before`.
    pub fn since(&self, before: &Point) -> Point {
        let steps = (self.at_ms.saturating_sub(before.at_ms) / STEP_MS).max(1);
        let growth = |now: u64, before: u64| now.saturating_sub(before) / steps;
        let mut point = self.clone();
        point.combine(before, growth, |now, _| now);
        point
    }

    /// Adds another node's point.
    pub fn add(&mut self, other: &Point) {
        add(&mut self.counts, &other.counts);
        add(&mut self.latencies, &other.latencies);
        self.connections += other.connections;
        self.services.add(&other.services);
    }

    /// The form in which nodes exchange it.
    pub fn encode(&self) -> Value {
        json!([self.at_ms, self.connections, self.counts, self.latencies, self.services.encode()])
    }

    fn decode(point: &Value) -> Option<Point> {
        let number = |list: usize, at: usize| point[list][at].as_u64().unwrap_or(0);
        Some(Point {
            at_ms: point[0].as_u64()?,
            connections: point[1].as_u64()?,
            counts: std::array::from_fn(|at| number(2, at)),
            latencies: std::array::from_fn(|at| number(3, at)),
            services: Services::decode(&point[4]),
        })
    }

    /// The form in which the API shows it, if its step has this length.
    pub fn describe(&self, step_ms: u64) -> Value {
        let per_second = |at: usize| self.counts[at] as f64 * 1_000.0 / step_ms as f64;
        let syncs = self.counts[SYNCS];
        json!({
            "at_ms": self.at_ms,
            "requests_per_s": per_second(REQUESTS),
            "failures_per_s": per_second(FAILURES),
            "commands_per_s": self.latencies[BUCKETS - 1] as f64 * 1_000.0 / step_ms as f64,
            "latency_p50_ms": percentile_ms(&self.latencies, &BOUNDS_US, 0.5),
            "latency_p99_ms": percentile_ms(&self.latencies, &BOUNDS_US, 0.99),
            "sync_ms": (syncs > 0).then(|| (self.counts[SYNC_US] / syncs) as f64 / 1_000.0),
            "cpu_percent": per_second(CPU_US) / 10_000.0,
            "sent_bytes_per_s": per_second(SENT_BYTES),
            "connections": self.connections,
            "services": self.services.describe(step_ms),
        })
    }

    /// Replaces each count with `count(own, other)`, and each gauge with `gauge(own, other)`.
    fn combine(
        &mut self,
        other: &Point,
        count: impl Fn(u64, u64) -> u64,
        gauge: impl Fn(u64, u64) -> u64,
    ) {
        let own = self.counts.iter_mut().chain(&mut self.latencies);
        let others = other.counts.iter().chain(&other.latencies);
        own.zip(others).for_each(|(own, other)| *own = count(*own, *other));
        self.connections = gauge(self.connections, other.connections);
        self.services.combine(&other.services, count, gauge);
    }
}

/// The points of a node's report, moved by whole steps to a clock that shows `now_ms`.
pub(super) fn aligned(report: &Value, step_ms: u64, now_ms: u64) -> Vec<Point> {
    let offset_ms = now_ms as f64 - report["now_ms"].as_u64().unwrap_or(now_ms) as f64;
    // Rounding towards zero ignores the time that the report took.
    let shift_ms = (offset_ms / step_ms as f64) as i64 * step_ms as i64;
    let points = report["points"].as_array().into_iter().flatten().filter_map(Point::decode);
    points.map(|it| Point { at_ms: it.at_ms.saturating_add_signed(shift_ms), ..it }).collect()
}

/// The newest sample in a node's report.
pub(super) fn newest(report: &Value) -> Option<Point> {
    Point::decode(&report["newest"])
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// A step in which so many commands took so many microseconds each.
    fn step(commands: u64, us: u64) -> Point {
        let metrics = Metrics::default();
        let before = Point::totals(8_000, &metrics, "");
        metrics.requests.add(commands);
        (0..commands)
            .for_each(|_| metrics.commands.observe(Group::Strings, Duration::from_micros(us)));
        metrics.commands.observe(Group::Server, Duration::from_secs(3));
        Point::totals(10_000, &metrics, "").since(&before)
    }

    #[test]
    fn percentiles_are_those_of_all_commands_of_all_nodes() {
        let mut sum = step(980, 150);
        sum.add(&step(20, 15_000));
        let shown = sum.describe(STEP_MS);
        assert_eq!(shown["requests_per_s"], 500.0);
        assert_eq!(shown["latency_p50_ms"], 0.151);
        assert_eq!(shown["latency_p99_ms"], 15.0);
        assert_eq!(step(0, 0).describe(STEP_MS)["latency_p99_ms"], Value::Null);
    }

    #[test]
    fn the_points_of_a_node_with_a_wrong_clock_are_moved() {
        let report = json!({ "now_ms": 10_500, "points": [step(7, 150).encode()] });
        assert_eq!(aligned(&report, STEP_MS, 10_100), [step(7, 150)]);
        assert_eq!(aligned(&report, STEP_MS, 70_600)[0].at_ms, 70_000);
    }

    #[test]
    fn a_day_fits_the_coarse_points_and_an_unfinished_step_has_the_mean_rate() {
        let (mut series, sample) = (Series::new(300_000), step(8, 150));
        for at_ms in (1..=50_000).map(|count| count * STEP_MS) {
            series.push(&Point { at_ms, ..sample.clone() });
        }
        let points = Vec::from_iter(series.last(u64::MAX));
        assert_eq!(points.len(), POINTS_MAX);
        assert_eq!([points[0].at_ms, points[299].at_ms], [10_500_000, 100_200_000]);
        assert!(points.iter().all(|point| point.describe(300_000)["requests_per_s"] == 4.0));
    }
}
