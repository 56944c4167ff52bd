//! Load over time, as points that can be added up across nodes.
//!
//! A point covers one step of two seconds. It holds latencies as a histogram, because the percentiles
//! of several nodes cannot be combined.

use runtime::Metrics;
use runtime::metrics::BOUNDS_US;
use serde_json::{Value, json};
use state::keyspace::spec::Group;

/// The time between two points.
pub(super) const STEP_MS: u64 = 2_000;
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
    /// Open at its end.
    connections: u64,
}

impl Point {
    /// The totals since the node started.
    pub fn totals(at_ms: u64, metrics: &Metrics) -> Point {
        let mut point = Point { at_ms, connections: metrics.connections.get(), ..Point::default() };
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
        Point {
            counts: std::array::from_fn(|at| growth(self.counts[at], before.counts[at])),
            latencies: std::array::from_fn(|at| growth(self.latencies[at], before.latencies[at])),
            ..*self
        }
    }

    /// Adds another node's point.
    pub fn add(&mut self, other: &Point) {
        add(&mut self.counts, &other.counts);
        add(&mut self.latencies, &other.latencies);
        self.connections += other.connections;
    }

    /// The form in which nodes exchange it.
    pub fn encode(&self) -> Value {
        json!([self.at_ms, self.connections, self.counts, self.latencies])
    }

    fn decode(point: &Value) -> Option<Point> {
        let number = |list: usize, at: usize| point[list][at].as_u64().unwrap_or(0);
        Some(Point {
            at_ms: point[0].as_u64()?,
            connections: point[1].as_u64()?,
            counts: std::array::from_fn(|at| number(2, at)),
            latencies: std::array::from_fn(|at| number(3, at)),
        })
    }

    /// The form in which the API shows it.
    pub fn describe(&self) -> Value {
        let per_second = |at: usize| self.counts[at] as f64 * 1_000.0 / STEP_MS as f64;
        let syncs = self.counts[SYNCS];
        json!({
            "at_ms": self.at_ms,
            "requests_per_s": per_second(REQUESTS),
            "failures_per_s": per_second(FAILURES),
            "latency_p50_ms": self.percentile_ms(0.5),
            "latency_p99_ms": self.percentile_ms(0.99),
            "sync_ms": (syncs > 0).then(|| (self.counts[SYNC_US] / syncs) as f64 / 1_000.0),
            "cpu_percent": per_second(CPU_US) / 10_000.0,
            "sent_bytes_per_s": per_second(SENT_BYTES),
            "connections": self.connections,
        })
    }

    /// Interpolates within a bucket, as Prometheus does. `None` if no command has run.
    fn percentile_ms(&self, fraction: f64) -> Option<f64> {
        let rank = self.latencies[BUCKETS - 1] as f64 * fraction;
        let bucket = self.latencies.iter().position(|&count| count > 0 && count as f64 >= rank)?;
        let (below, from_us) = match bucket {
            0 => (0, 0),
            _ => (self.latencies[bucket - 1], BOUNDS_US[bucket - 1]),
        };
        let to_us = BOUNDS_US.get(bucket).copied().unwrap_or(from_us);
        let part = (rank - below as f64) / (self.latencies[bucket] - below) as f64;
        Some((from_us as f64 + (to_us - from_us) as f64 * part).round() / 1_000.0)
    }
}

fn add<const N: usize>(sums: &mut [u64; N], more: &[u64; N]) {
    sums.iter_mut().zip(more).for_each(|(sum, more)| *sum += more);
}

/// The points of a node's report, moved by whole steps to a clock that shows `now_ms`.
pub(super) fn aligned(report: &Value, now_ms: u64) -> Vec<Point> {
    let offset_ms = now_ms as f64 - report["now_ms"].as_u64().unwrap_or(now_ms) as f64;
    // Rounding towards zero ignores the time that the report took.
    let shift_ms = (offset_ms / STEP_MS as f64) as i64 * STEP_MS as i64;
    let points = report["points"].as_array().into_iter().flatten().filter_map(Point::decode);
    points.map(|it| Point { at_ms: it.at_ms.saturating_add_signed(shift_ms), ..it }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    /// A step in which so many commands took so many microseconds each.
    fn step(commands: u64, us: u64) -> Point {
        let metrics = Metrics::default();
        let before = Point::totals(8_000, &metrics);
        metrics.requests.add(commands);
        (0..commands)
            .for_each(|_| metrics.commands.observe(Group::Strings, Duration::from_micros(us)));
        metrics.commands.observe(Group::Server, Duration::from_secs(3));
        Point::totals(10_000, &metrics).since(&before)
    }

    #[test]
    fn percentiles_are_those_of_all_commands_of_all_nodes() {
        let mut sum = step(980, 150);
        sum.add(&step(20, 15_000));
        let shown = sum.describe();
        assert_eq!(shown["requests_per_s"], 500.0);
        assert_eq!(shown["latency_p50_ms"], 0.151);
        assert_eq!(shown["latency_p99_ms"], 15.0);
        assert_eq!(step(0, 0).describe()["latency_p99_ms"], Value::Null);
    }

    #[test]
    fn the_points_of_a_node_with_a_wrong_clock_are_moved() {
        let report = json!({ "now_ms": 10_500, "points": [step(7, 150).encode()] });
        assert_eq!(aligned(&report, 10_100), [step(7, 150)]);
        assert_eq!(aligned(&report, 70_600)[0].at_ms, 70_000);
    }
}
