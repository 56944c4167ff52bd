//! The service's metrics on one node.

use kit::metrics::{Counter, Histogram, Registry};

/// The registered series.
#[derive(Debug)]
pub struct Metrics {
    pub requests: Counter,
    pub malformed: Counter,
    pub produced_records: Counter,
    pub produced_bytes: Counter,
    pub refused_batches: Counter,
    pub produce_time: Histogram,
    pub fetched_bytes: Counter,
    pub fetch_errors: Counter,
    pub transactions: TransactionCounters,
}

/// The transactions that this node decided.
#[derive(Clone, Debug)]
pub struct TransactionCounters {
    pub committed: Counter,
    pub aborted: Counter,
    pub timed_out: Counter,
}

impl Metrics {
    pub fn new(registry: &Registry) -> Metrics {
        let counter = |name, help| registry.counter(name, help, &[]);
        let ended = |outcome| {
            let help = "Kafka transactions that this node ended.";
            registry.counter("underpin_kafka_transactions_total", help, &[("outcome", outcome)])
        };
        Metrics {
            requests: counter("underpin_kafka_requests_total", "Requests of Kafka clients."),
            malformed: counter(
                "underpin_kafka_malformed_requests_total",
                "Connections that were closed for a malformed or unsupported request.",
            ),
            produced_records: counter("underpin_kafka_produced_records_total", "Records appended."),
            produced_bytes: counter(
                "underpin_kafka_produced_bytes_total",
                "Bytes of batches appended.",
            ),
            refused_batches: counter(
                "underpin_kafka_refused_batches_total",
                "Batches that were answered with an error.",
            ),
            produce_time: registry.histogram(
                "underpin_kafka_produce_seconds",
                "Time from a Produce request to its answer.",
                &[],
            ),
            fetched_bytes: counter(
                "underpin_kafka_fetched_bytes_total",
                "Bytes of batches served.",
            ),
            fetch_errors: counter(
                "underpin_kafka_fetch_errors_total",
                "Partitions of Fetch requests that were answered with an error.",
            ),
            transactions: TransactionCounters {
                committed: ended("committed"),
                aborted: ended("aborted"),
                timed_out: ended("timed_out"),
            },
        }
    }
}
