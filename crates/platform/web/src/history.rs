//! What the nodes of this process counted lately, for `history` in `/v1/status`.

use crate::Site;
use crate::status::now_ms;
use runtime::Cluster;
use serde_json::{Value, json};
use std::collections::VecDeque;
use std::sync::PoisonError;
use std::sync::{Arc, Mutex};
use std::time::Duration;

const EVERY: Duration = Duration::from_secs(2);
/// Ten minutes of them, some 100 KiB.
const SAMPLES: usize = 300;

/// The last samples, oldest first.
#[derive(Debug, Default)]
pub(crate) struct History(Mutex<VecDeque<Sample>>);

/// Totals since the start, over the nodes of this process.
#[derive(Clone, Debug, Default)]
struct Sample {
    at_ms: u64,
    requests: u64,
    failures: u64,
    syncs: u64,
    sync_us: u64,
    cpu_us: u64,
    received: u64,
    sent: u64,
    /// Open now.
    connections: u64,
}

impl Sample {
    fn of(nodes: &[Cluster]) -> Sample {
        let mut sample = Sample { at_ms: now_ms(), ..Sample::default() };
        let us = |time: Duration| u64::try_from(time.as_micros()).unwrap_or(u64::MAX);
        for metrics in nodes.iter().map(Cluster::metrics) {
            sample.requests += metrics.requests.get();
            sample.failures += metrics.failures.get();
            sample.syncs += metrics.log_sync.count();
            sample.sync_us += us(metrics.log_sync.sum());
            sample.cpu_us += us(metrics.turn_cpu.sum());
            sample.received += metrics.client_bytes_received.get();
            sample.sent += metrics.client_bytes_sent.get();
            sample.connections += metrics.connections.get();
        }
        sample
    }
}

impl History {
    /// What came after this time.
    pub(crate) fn after(&self, after_ms: u64) -> Vec<Value> {
        let samples = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let new = samples.iter().filter(|sample| sample.at_ms > after_ms);
        new.map(|sample| {
            json!({
                "at_ms": sample.at_ms,
                "requests": sample.requests,
                "failures": sample.failures,
                "syncs": sample.syncs,
                "sync_us": sample.sync_us,
                "cpu_us": sample.cpu_us,
                "received_bytes": sample.received,
                "sent_bytes": sample.sent,
                "connections": sample.connections,
            })
        })
        .collect()
    }
}

/// Takes samples for as long as it is polled.
pub(crate) async fn keep(site: Arc<Site>) {
    loop {
        {
            let mut samples = site.history.0.lock().unwrap_or_else(PoisonError::into_inner);
            samples.push_back(Sample::of(&site.nodes));
            if samples.len() > SAMPLES {
                samples.pop_front();
            }
        }
        tokio::time::sleep(EVERY).await;
    }
}
