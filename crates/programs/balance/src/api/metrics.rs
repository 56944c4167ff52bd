//! Numbers for Prometheus: a series per service and per server, never one per client or path.

use super::{Api, state};
use crate::registry::{LATENCY_BOUNDS_MS, Service};
use kit::metrics::Family;
use std::sync::atomic::Ordering::Relaxed;

const FAMILIES: [(&str, &str, &str); 10] = [
    ("answers_total", "counter", "Responses by class of status."),
    ("relayed_total", "counter", "Requests that took the fast path for plain HTTP/1.1."),
    ("retries_total", "counter", "Second tries."),
    ("without_server_total", "counter", "Requests for which no server was available."),
    ("request_seconds", "histogram", "How long requests took."),
    ("server_requests_total", "counter", "Requests to a server."),
    ("server_failures_total", "counter", "Requests that the server failed."),
    ("server_in_flight", "gauge", "Requests in progress."),
    ("server_open_ratio", "gauge", "The fraction of its normal share that the server gets."),
    ("access_log_lost_total", "counter", "Lines of the access log that were lost."),
];

pub(super) fn page(api: &Api) -> String {
    let mut families = FAMILIES
        .map(|(name, kind, help)| Family::new(&format!("underpin_balance_{name}"), kind, help));
    let [of_services @ .., lost] = &mut families;
    for service in api.registry.services() {
        of_service(&service, of_services);
    }
    lost.sample(&[], api.log.lost());
    families.iter().map(Family::text).collect()
}

fn of_service(service: &Service, families: &mut [Family; 9]) {
    let [answers, relayed, retries, without, seconds, requests, failures, in_flight, open] =
        families;
    let (counts, name) = (&service.counts, ("service", &*service.name));
    for (class, count) in (1..).zip(&counts.answers) {
        answers.sample(&[name, ("class", &format!("{class}xx"))], count.load(Relaxed));
    }
    relayed.sample(&[name], counts.relayed.load(Relaxed));
    retries.sample(&[name], counts.retries.load(Relaxed));
    without.sample(&[name], counts.without_server.load(Relaxed));
    let bounds = LATENCY_BOUNDS_MS.map(|ms| ms as f64 / 1_000.0);
    let latency = counts.latency.iter().map(|count| count.load(Relaxed));
    seconds.histogram(&[name], bounds, latency, counts.latency_us.load(Relaxed) as f64 / 1e6);
    for view in service.view() {
        let (counts, server) = (&view.server.counts, ("server", &*view.server.about.id));
        requests.sample(&[name, server], counts.requests.load(Relaxed));
        failures.sample(&[name, server], counts.failures.load(Relaxed));
        in_flight.sample(&[name, server], view.in_flight);
        open.sample(&[name, server, ("state", state(&view))], f64::from(view.open) / 100.0);
    }
}
