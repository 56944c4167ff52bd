//! What is counted of services and servers, for metrics and for those who look.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;

/// Upper ends of the latency histogram's buckets.
pub const LATENCY_BOUNDS_MS: [u64; 12] = [1, 2, 5, 10, 20, 50, 100, 200, 500, 1_000, 5_000, 20_000];

/// Of a service.
#[derive(Debug, Default)]
pub struct Counts {
    /// Answers by the first digit of their status, from 1.
    pub answers: [AtomicU64; 5],
    /// Requests that were passed on without hyper.
    pub relayed: AtomicU64,
    /// Second tries.
    pub retries: AtomicU64,
    /// Requests that no server was left for.
    pub without_server: AtomicU64,
    /// Requests whole, by duration; the last is everything slower.
    pub latency: [AtomicU64; LATENCY_BOUNDS_MS.len() + 1],
    /// The sum of all durations, in microseconds.
    pub latency_us: AtomicU64,
}

impl Counts {
    /// A request ended with this status, after so long.
    pub fn answered(&self, status: u16, took: Duration) {
        let class = usize::from(status / 100).clamp(1, 5) - 1;
        self.answers[class].fetch_add(1, Relaxed);
        let bucket = LATENCY_BOUNDS_MS.partition_point(|&ms| Duration::from_millis(ms) < took);
        self.latency[bucket].fetch_add(1, Relaxed);
        self.latency_us.fetch_add(took.as_micros() as u64, Relaxed);
    }
}

/// Of a server.
#[derive(Debug, Default)]
pub struct ServerCounts {
    /// Requests that ended.
    pub requests: AtomicU64,
    /// Those that it failed.
    pub failures: AtomicU64,
}

impl ServerCounts {
    pub(super) fn ended(&self, failed: bool) {
        self.requests.fetch_add(1, Relaxed);
        self.failures.fetch_add(u64::from(failed), Relaxed);
    }
}
