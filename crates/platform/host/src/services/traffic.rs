//! The metrics of requests that no service counts itself: those of ZooKeeper's clients, and those
//! to each service's HTTP routes.

use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use kit::metrics::{Counter, Histogram, Registry};
use runtime::Metrics;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Counts the requests of ZooKeeper's clients among the node's metrics.
#[derive(Debug)]
pub struct TreeTraffic(pub Arc<Metrics>);

impl gateway::zookeeper::Observer for TreeTraffic {
    fn answered(&self, took: Duration, is_error: bool) {
        self.0.tree_request.observe(took);
        self.0.tree_errors.add(is_error.into());
    }

    fn failed(&self) {
        self.0.tree_failures.one();
    }
}

#[derive(Clone)]
struct HttpMetrics {
    ok: Counter,
    refused: Counter,
    failed: Counter,
    duration: Histogram,
}

/// The same routes, whose requests are counted and timed under their service's name.
pub fn measured(routes: Router, service: &'static str, registry: &Registry) -> Router {
    if !routes.has_routes() {
        return routes;
    }
    let metrics = HttpMetrics::new(service, registry);
    routes.route_layer(from_fn(move |request: Request, next: Next| {
        let metrics = metrics.clone();
        async move {
            let started = Instant::now();
            let response = next.run(request).await;
            metrics.duration.observe(started.elapsed());
            match response.status().as_u16() {
                ..400 => metrics.ok.add(1),
                400..500 => metrics.refused.add(1),
                500.. => metrics.failed.add(1),
            }
            response
        }
    }))
}

impl HttpMetrics {
    fn new(service: &'static str, registry: &Registry) -> HttpMetrics {
        let [ok, refused, failed] = ["ok", "refused", "failed"].map(|outcome| {
            let help = "Requests to a service's HTTP API. Those with a status of 4xx are refused, \
                        and those with 5xx have failed.";
            let labels = [("service", service), ("outcome", outcome)];
            registry.counter("underpin_http_requests_total", help, &labels)
        });
        let duration = registry.histogram(
            "underpin_http_request_seconds",
            "Time from such a request to the head of its answer, including the waits that it asks for.",
            &[("service", service)],
        );
        HttpMetrics { ok, refused, failed, duration }
    }
}
