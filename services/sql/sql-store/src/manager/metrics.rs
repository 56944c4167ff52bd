//! What the manager counts.

use super::core::Count;
use kit::metrics::{Counter, Gauge, Registry};

#[derive(Clone)]
pub struct Metrics {
    commits: Counter,
    batches: Counter,
    pub(super) written_batches: Counter,
    pub(super) pipelined_batches: Counter,
    calls: Counter,
    pub(super) keys: Counter,
    pub(super) fenced: Counter,
    lock_waits: Counter,
    pub(super) waiting: Gauge,
    deadlocks: Counter,
    pub(super) takeovers: Counter,
    pub(super) reclaimed: Counter,
}

impl Metrics {
    pub fn new(registry: &Registry) -> Metrics {
        let counter = |name, help| registry.counter(name, help, &[]);
        Metrics {
            commits: counter(
                "underpin_sql_commits_total",
                "Transactions that this node published as the transaction manager",
            ),
            batches: counter("underpin_sql_commit_batches_total", "Batches of those commits"),
            written_batches: counter(
                "underpin_sql_written_batches_total",
                "Batches of small commits that this node has written",
            ),
            pipelined_batches: counter(
                "underpin_sql_pipelined_batches_total",
                "Written batches that were sent while the one before was still in flight",
            ),
            calls: counter(
                "underpin_sql_manager_calls_total",
                "Calls that this node answered as the transaction manager, without heartbeats",
            ),
            keys: counter(
                "underpin_sql_written_keys_total",
                "Keys that the transaction manager wrote or deleted for small commits",
            ),
            fenced: counter(
                "underpin_sql_fenced_batches_total",
                "Batches of commits that could not be written",
            ),
            lock_waits: counter("underpin_sql_lock_waits_total", "Times a lock was waited for"),
            waiting: registry.gauge(
                "underpin_sql_lock_waiters",
                "Lock requests that wait now",
                &[],
            ),
            deadlocks: counter("underpin_sql_deadlocks_total", "Deadlocks that were found"),
            takeovers: counter(
                "underpin_sql_manager_takeovers_total",
                "Times this node became the transaction manager",
            ),
            reclaimed: counter(
                "underpin_sql_reclaimed_lock_holders_total",
                "Transactions and named locks that kept their locks when this node became the \
                 transaction manager",
            ),
        }
    }

    pub(super) fn count(&self, count: Count) {
        let counter = match count {
            Count::Call => &self.calls,
            Count::Commit => &self.commits,
            Count::Batch => &self.batches,
            Count::LockWait => &self.lock_waits,
            Count::Deadlock => &self.deadlocks,
        };
        counter.add(1);
    }
}
