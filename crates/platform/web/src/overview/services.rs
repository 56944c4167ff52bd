//! The load of the built-in services, read from the metrics that they register.
//!
//! This crate does not depend on the services, so it knows them only by the names of those metrics.

use super::histogram::{add, percentile_ms};
use serde_json::{Value, json};

/// The bounds of the kit's histograms.
const BOUNDS_US: [u64; 12] = [
    500, 1_000, 2_500, 5_000, 10_000, 25_000, 50_000, 100_000, 250_000, 1_000_000, 5_000_000,
    30_000_000,
];
const BUCKETS: usize = BOUNDS_US.len() + 1;

/// How a figure's values are combined.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// A counter, which is shown as its growth in a second.
    Rate,
    /// A gauge of which each node has a part.
    Sum,
    /// A gauge for the whole cluster, which several nodes may report.
    Max,
}
use Kind::{Max, Rate, Sum};

/// A service, a field of its points, the metric that follows `underpin_`, and a text that the
/// metric's labels must contain. Nodes exchange them in this order, so new ones go to the end.
const FIGURES: [(&str, &str, Kind, &str, &str); 24] = [
    ("sql", "requests_per_s", Rate, "sql_statements_total", ""),
    ("sql", "errors_per_s", Rate, "sql_errors_total", ""),
    ("sql", "commits_per_s", Rate, "sql_commits_total", ""),
    ("sql", "rows_examined_per_s", Rate, "sql_rows_examined_total", ""),
    ("sql", "sessions", Sum, "sql_sessions", ""),
    ("sql", "lock_waiters", Sum, "sql_lock_waiters", ""),
    ("sql", "replica_lag_s", Max, "sql_replica_lag_seconds", ""),
    ("topics", "records_per_s", Rate, "kafka_produced_records_total", ""),
    ("topics", "errors_per_s", Rate, "kafka_refused_batches_total", ""),
    ("topics", "received_bytes_per_s", Rate, "kafka_produced_bytes_total", ""),
    ("topics", "sent_bytes_per_s", Rate, "kafka_fetched_bytes_total", ""),
    ("topics", "lag_max", Max, "topics_consumer_lag_max", ""),
    ("files", "requests_per_s", Rate, "files_requests_total", ""),
    ("files", "errors_per_s", Rate, "files_requests_total", "outcome=\"failed\""),
    ("files", "received_bytes_per_s", Rate, "files_bytes_total", "direction=\"in\""),
    ("files", "sent_bytes_per_s", Rate, "files_bytes_total", "direction=\"out\""),
    ("files", "stored_bytes", Sum, "files_live_bytes", ""),
    ("files", "degraded_blobs", Max, "files_degraded_blobs", ""),
    ("messages", "sent_per_s", Rate, "rocketmq_messages_total", "event=\"sent\""),
    ("messages", "redelivered_per_s", Rate, "rocketmq_messages_total", "event=\"redelivered\""),
    ("rpc", "requests_per_s", Rate, "rpc_calls_total", ""),
    ("rpc", "errors_per_s", Rate, "rpc_failures_total", ""),
    ("transactions", "finished_per_s", Rate, "coordinator_finished_total", ""),
    ("transactions", "stuck", Max, "coordinator_stuck", ""),
];

/// A service, and the buckets of its histogram. New ones go to the end, too.
const LATENCIES: [(&str, &str); 5] = [
    ("sql", "sql_statement_seconds_bucket"),
    ("topics", "kafka_produce_seconds_bucket"),
    ("files", "files_request_seconds_bucket"),
    ("rpc", "rpc_call_duration_seconds_bucket"),
    ("transactions", "coordinator_duration_seconds_bucket"),
];

/// What the services did in one step, or their totals.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Services {
    figures: [u64; FIGURES.len()],
    latencies: [[u64; BUCKETS]; LATENCIES.len()],
}

impl Services {
    /// The totals in a text of Prometheus' format.
    pub fn totals(metrics: &str) -> Services {
        let mut totals = Services::default();
        for (name, labels, value) in metrics.lines().filter_map(sample) {
            for (total, (.., metric, label)) in totals.figures.iter_mut().zip(FIGURES) {
                if metric == name && labels.contains(label) {
                    *total += value;
                }
            }
            let histogram = LATENCIES.iter().position(|(_, metric)| *metric == name);
            if let Some(histogram) = histogram
                && let Some(bucket) = bucket_of(labels)
            {
                totals.latencies[histogram][bucket] += value;
            }
        }
        totals
    }

    /// Replaces each count with `count(own, other)`, and each gauge with `gauge(own, other)`.
    pub fn combine(
        &mut self,
        other: &Services,
        count: impl Fn(u64, u64) -> u64,
        gauge: impl Fn(u64, u64) -> u64,
    ) {
        for (at, own) in self.figures.iter_mut().enumerate() {
            *own = match FIGURES[at].2 {
                Rate => count(*own, other.figures[at]),
                Sum | Max => gauge(*own, other.figures[at]),
            };
        }
        let counts = self.latencies.iter_mut().flatten().zip(other.latencies.iter().flatten());
        counts.for_each(|(own, other)| *own = count(*own, *other));
    }

    /// Adds another node's.
    pub fn add(&mut self, other: &Services) {
        for (at, own) in self.figures.iter_mut().enumerate() {
            *own = match FIGURES[at].2 {
                Rate | Sum => *own + other.figures[at],
                Max => other.figures[at].max(*own),
            };
        }
        self.latencies.iter_mut().zip(&other.latencies).for_each(|(own, other)| add(own, other));
    }

    /// The form in which nodes exchange it.
    pub fn encode(&self) -> Value {
        json!([self.figures, self.latencies])
    }

    /// Reads that form. A missing number counts as zero.
    pub fn decode(encoded: &Value) -> Services {
        fn numbers<const N: usize>(list: &Value) -> [u64; N] {
            std::array::from_fn(|at| list[at].as_u64().unwrap_or(0))
        }
        Services {
            figures: numbers(&encoded[0]),
            latencies: std::array::from_fn(|at| numbers(&encoded[1][at])),
        }
    }

    /// The form in which the API shows a step of this length.
    pub fn describe(&self, step_ms: u64) -> Value {
        let mut shown = json!({});
        for ((service, field, kind, ..), value) in FIGURES.into_iter().zip(self.figures) {
            shown[service][field] = match kind {
                Rate => json!(value as f64 * 1_000.0 / step_ms as f64),
                Sum | Max => json!(value),
            };
        }
        for ((service, _), counts) in LATENCIES.into_iter().zip(&self.latencies) {
            shown[service]["latency_p50_ms"] = json!(percentile_ms(counts, &BOUNDS_US, 0.5));
            shown[service]["latency_p99_ms"] = json!(percentile_ms(counts, &BOUNDS_US, 0.99));
        }
        shown
    }
}

/// The name, labels and value of a line that has a whole number.
fn sample(line: &str) -> Option<(&str, &str, u64)> {
    let (name, rest) = line.strip_prefix("underpin_")?.split_once('{')?;
    let (labels, value) = rest.rsplit_once(' ')?;
    Some((name, labels, value.parse().ok()?))
}

fn bucket_of(labels: &str) -> Option<usize> {
    let seconds: f64 = labels.rsplit_once("le=\"")?.1.strip_suffix("\"}")?.parse().ok()?;
    Some(BOUNDS_US.partition_point(|bound| (*bound as f64) < (seconds * 1e6).round()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use kit::metrics::Registry;
    use std::time::Duration;

    #[test]
    fn the_figures_of_two_nodes_are_read_from_their_metrics_and_combined() {
        let registry = Registry::default();
        let requests =
            |it| registry.counter("underpin_files_requests_total", "", &[("outcome", it)]);
        requests("ok").add(7);
        requests("failed").add(3);
        registry.gauge("underpin_files_live_bytes", "", &[]).set(100);
        registry.gauge("underpin_files_degraded_blobs", "", &[]).set(5);
        let took = registry.histogram("underpin_files_request_seconds", "", &[]);
        took.observe(Duration::from_millis(30));
        let mut sum = Services::totals(&registry.text(1));
        assert_eq!(registry.text(1).matches("_bucket{").count(), BUCKETS);
        sum.add(&Services::decode(&sum.encode()));
        let files = &sum.describe(2_000)["files"];
        assert_eq!([&files["requests_per_s"], &files["errors_per_s"]], [10.0, 3.0]);
        assert_eq!([&files["stored_bytes"], &files["degraded_blobs"]], [200, 5]);
        assert_eq!(files["latency_p50_ms"], 37.5);
    }
}
