//! The metrics of a node's memory budget, connections, compute pool and panics.

use super::port::Port;
use kit::metrics::{Counter, Gauge, Registry};
use resources::connections::Share;
use resources::{Resources, compute, tasks};
use std::time::Duration;

const REFRESH: Duration = Duration::from_secs(1);

struct ListenerMetrics {
    name: &'static str,
    share: Share,
    connections: Gauge,
    over_limit: Counter,
    memory: Gauge,
}

/// Registers the metrics, and returns the task that keeps them current.
pub fn watch<'a>(
    registry: &Registry,
    resources: Resources,
    ports: impl Iterator<Item = &'a Port>,
) -> impl Future<Output = ()> + 'static {
    let listeners: Vec<_> = ports.map(|port| ListenerMetrics::new(registry, port)).collect();
    let gauges = [
        (
            "underpin_request_memory_budget_bytes",
            "The memory that the services' requests may hold.",
        ),
        ("underpin_service_requests_running", "Requests that the services are working on."),
        ("underpin_compute_threads", "Threads of the process that do or wait to do long work."),
    ];
    let counters = [
        ("underpin_request_memory_refusals_total", "Requests that failed for lack of that memory."),
        ("underpin_panics_total", "Panics in the process. Each is a bug, and is in the log."),
    ];
    let gauges = gauges.map(|(name, help)| registry.gauge(name, help, &[]));
    let counters = counters.map(|(name, help)| registry.counter(name, help, &[]));
    async move {
        loop {
            let usage = resources.usage();
            let values = [usage.budget_bytes, usage.running, compute::threads()];
            gauges.iter().zip(values).for_each(|(gauge, value)| gauge.set(value as u64));
            for (counter, total) in counters.iter().zip([usage.out_of_memory, tasks::panics()]) {
                counter.add(total - counter.get());
            }
            for ListenerMetrics { name, share, connections, over_limit, memory } in &listeners {
                let counts = share.counts();
                connections.set(counts.open as u64);
                over_limit.add(counts.over_limit - over_limit.get());
                memory.set(usage.held_bytes.get(name).copied().unwrap_or(0) as u64);
            }
            tokio::time::sleep(REFRESH).await;
        }
    }
}

impl ListenerMetrics {
    fn new(registry: &Registry, port: &Port) -> ListenerMetrics {
        let labels = &[("listener", port.listener.name)];
        ListenerMetrics {
            name: port.listener.name,
            share: port.share.clone(),
            connections: registry.gauge(
                "underpin_listener_connections",
                "The open connections of a service's listener.",
                labels,
            ),
            over_limit: registry.counter(
                "underpin_listener_over_limit_total",
                "Clients that came while the listener had no room.",
                labels,
            ),
            memory: registry.gauge(
                "underpin_request_memory_bytes",
                "The memory that the requests of a listener hold.",
                labels,
            ),
        }
    }
}
