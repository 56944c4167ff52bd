//! The coordinator's metrics on one node.

use crate::transaction::progress::Outcome;
use crate::transaction::{Status, Transaction};
use kit::metrics::{Counter, Gauge, Histogram, Registry};
use std::time::Duration;

/// The registered series.
#[derive(Debug)]
pub struct Counters {
    /// Those that succeeded, and those that failed.
    finished: [Counter; 2],
    duration: Histogram,
    /// By outcome: success, failure, ongoing, error.
    calls: [Counter; 4],
    stuck: Gauge,
}

impl Counters {
    pub fn new(registry: &Registry) -> Counters {
        let finished = |status| {
            let help = "Global transactions that this node finished.";
            registry.counter("underpin_coordinator_finished_total", help, &[("status", status)])
        };
        let calls = |outcome| {
            let help = "Calls from this node to participants.";
            registry.counter("underpin_coordinator_calls_total", help, &[("outcome", outcome)])
        };
        Counters {
            finished: ["succeed", "failed"].map(finished),
            duration: registry.histogram(
                "underpin_coordinator_duration_seconds",
                "Time from the creation of a global transaction to its end.",
                &[],
            ),
            calls: ["success", "failure", "ongoing", "error"].map(calls),
            stuck: registry.gauge(
                "underpin_coordinator_stuck",
                "Stuck global transactions in the whole cluster, counted up to 16,000.",
                &[],
            ),
        }
    }

    /// Counts a transaction that this node has just written.
    pub fn stored(&self, txn: &Transaction) {
        if let Some(finished_ms) = txn.finished_ms() {
            self.finished[usize::from(txn.status == Status::Failed)].add(1);
            let took_ms = finished_ms.saturating_sub(txn.created_ms);
            self.duration.observe(Duration::from_millis(took_ms));
        }
    }

    /// Counts a call.
    pub fn called(&self, outcome: &Outcome) {
        let [success, failure, ongoing, error] = &self.calls;
        let counter = match outcome {
            Outcome::Success => success,
            Outcome::Failure(_) => failure,
            Outcome::Ongoing => ongoing,
            Outcome::Error(_) => error,
        };
        counter.add(1);
    }

    pub fn set_stuck(&self, count: usize) {
        self.stuck.set(count as u64);
    }
}
