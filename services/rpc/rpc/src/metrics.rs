//! What `/metrics` shows about calls.

use crate::error::{Outcome, Result};
use crate::proto::{METHODS, Method};
use kit::metrics::{Counter, Histogram, Registry};
use std::time::Duration;

pub struct Metrics {
    pub grpc: ProtocolMetrics,
    pub thrift: ProtocolMetrics,
}

impl Metrics {
    pub fn new(registry: &Registry) -> Metrics {
        let of = |protocol| ProtocolMetrics::new(registry, protocol);
        Metrics { grpc: of("grpc"), thrift: of("thrift") }
    }
}

pub struct ProtocolMetrics {
    /// In the order of [`METHODS`].
    calls: Vec<Counter>,
    not_done: Counter,
    unknown: Counter,
    duration: Histogram,
}

impl ProtocolMetrics {
    fn new(registry: &Registry, protocol: &'static str) -> ProtocolMetrics {
        let calls = |method: &'static Method| {
            let labels = [("protocol", protocol), ("method", method.name())];
            registry.counter("underpin_rpc_calls_total", "RPC calls that were started.", &labels)
        };
        let failures = |outcome: Outcome| {
            let help = "RPC calls that failed, by whether they may have taken effect.";
            let labels = [("protocol", protocol), ("outcome", outcome.name())];
            registry.counter("underpin_rpc_failures_total", help, &labels)
        };
        ProtocolMetrics {
            calls: METHODS.iter().map(calls).collect(),
            not_done: failures(Outcome::NotDone),
            unknown: failures(Outcome::Unknown),
            duration: registry.histogram(
                "underpin_rpc_call_duration_seconds",
                "Time to an RPC call's first response, including waits for locks and queues.",
                &[("protocol", protocol)],
            ),
        }
    }

    pub fn calls(&self, method: &Method) -> &Counter {
        &self.calls[method.index()]
    }

    pub fn finished<T>(&self, result: &Result<T>, took: Duration) {
        self.duration.observe(took);
        match result.as_ref().map_err(|error| error.outcome) {
            Err(Outcome::NotDone) => self.not_done.add(1),
            Err(Outcome::Unknown) => self.unknown.add(1),
            Ok(_) | Err(Outcome::Done) => {}
        }
    }
}
