//! The metrics of a node's memory budget, connections, compute pool and panics.

use super::port::GATEWAYS;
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
    /// The gateways' requests do not count against the budget.
    memory: Option<Gauge>,
}

/// Registers the metrics, and returns the task that keeps them current.
pub fn watch(
    registry: &Registry,
    resources: Resources,
    shares: impl Iterator<Item = (&'static str, Share)>,
    connections_max: usize,
) -> impl Future<Output = ()> + 'static {
    let listeners =
        Vec::from_iter(shares.map(|(name, share)| ListenerMetrics::new(registry, name, share)));
    let help = "The most connections that one listener may have.";
    registry.gauge("underpin_listener_connections_max", help, &[]).set(connections_max as u64);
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
                if let Some(memory) = memory {
                    memory.set(usage.held_bytes.get(name).copied().unwrap_or(0) as u64);
                }
            }
            tokio::time::sleep(REFRESH).await;
        }
    }
}

impl ListenerMetrics {
    fn new(registry: &Registry, name: &'static str, share: Share) -> ListenerMetrics {
        let labels = &[("listener", name)];
        ListenerMetrics {
            name,
            share,
            connections: registry.gauge(
                "underpin_listener_connections",
                "The open connections of a listener.",
                labels,
            ),
            over_limit: registry.counter(
                "underpin_listener_over_limit_total",
                "Clients that came while the listener had no room.",
                labels,
            ),
            memory: (!GATEWAYS.contains(&name)).then(|| {
                registry.gauge(
                    "underpin_request_memory_bytes",
                    "The memory that the requests of a listener hold.",
                    labels,
                )
            }),
        }
    }
}
