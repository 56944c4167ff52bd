//! Numbers for Prometheus: a series per service and per server, never one per client or path.

use super::{Api, state};
use crate::registry::{LATENCY_BOUNDS_MS, Service};
use std::fmt::Write;
use std::sync::atomic::Ordering::Relaxed;

/// One kind of number: its name, what kind it is, what it says, and its samples.
type Family = (&'static str, &'static str, &'static str, String);

pub(super) fn page(api: &Api) -> String {
    let mut families: [Family; 9] = [
        (
            "underpin_balance_answers_total",
            "counter",
            "Responses by class of status.",
            String::new(),
        ),
        (
            "underpin_balance_relayed_total",
            "counter",
            "Requests that took the fast path for plain HTTP/1.1.",
            String::new(),
        ),
        ("underpin_balance_retries_total", "counter", "Second tries.", String::new()),
        (
            "underpin_balance_without_server_total",
            "counter",
            "Requests for which no server was available.",
            String::new(),
        ),
        ("underpin_balance_request_seconds", "histogram", "How long requests took.", String::new()),
        (
            "underpin_balance_server_requests_total",
            "counter",
            "Requests to a server.",
            String::new(),
        ),
        (
            "underpin_balance_server_failures_total",
            "counter",
            "Requests that the server failed.",
            String::new(),
        ),
        ("underpin_balance_server_in_flight", "gauge", "Requests in progress.", String::new()),
        (
            "underpin_balance_server_open_ratio",
            "gauge",
            "The fraction of its normal share that the server gets.",
            String::new(),
        ),
    ];
    for service in api.registry.services() {
        of_service(&service, &mut families);
    }
    let mut page = String::new();
    for (name, kind, help, samples) in families {
        let _ = write!(page, "# HELP {name} {help}\n# TYPE {name} {kind}\n{samples}");
    }
    let lost = api.log.lost();
    let name = "underpin_balance_access_log_lost_total";
    let help = "Lines of the access log that were lost.";
    let _ = writeln!(page, "# HELP {name} {help}\n# TYPE {name} counter\n{name} {lost}");
    page
}

fn of_service(service: &Service, families: &mut [Family; 9]) {
    let [answers, relayed, retries, without, seconds, requests, failures, in_flight, open] =
        families;
    let counts = &service.counts;
    let name = escaped(&service.name);
    // Writing to a String can't fail.
    for (class, count) in (1..).zip(&counts.answers) {
        let count = count.load(Relaxed);
        let _ =
            writeln!(answers.3, "{}{{service=\"{name}\",class=\"{class}xx\"}} {count}", answers.0);
    }
    for (family, count) in
        [(relayed, &counts.relayed), (retries, &counts.retries), (without, &counts.without_server)]
    {
        let _ = writeln!(family.3, "{}{{service=\"{name}\"}} {}", family.0, count.load(Relaxed));
    }
    let mut below = 0;
    let bounds = LATENCY_BOUNDS_MS.iter().map(|&ms| (ms as f64 / 1_000.0).to_string());
    for (bound, count) in bounds.chain(["+Inf".to_owned()]).zip(&counts.latency) {
        below += count.load(Relaxed);
        let label = format!("service=\"{name}\",le=\"{bound}\"");
        let _ = writeln!(seconds.3, "{}_bucket{{{label}}} {below}", seconds.0);
    }
    let sum = counts.latency_us.load(Relaxed) as f64 / 1e6;
    let _ = writeln!(seconds.3, "{}_sum{{service=\"{name}\"}} {sum}", seconds.0);
    let _ = writeln!(seconds.3, "{}_count{{service=\"{name}\"}} {below}", seconds.0);
    for view in service.view() {
        let server = escaped(&view.server.about.id);
        let labels = format!("service=\"{name}\",server=\"{server}\"");
        let counts = &view.server.counts;
        let total = counts.requests.load(Relaxed);
        let _ = writeln!(requests.3, "{}{{{labels}}} {total}", requests.0);
        let failed = counts.failures.load(Relaxed);
        let _ = writeln!(failures.3, "{}{{{labels}}} {failed}", failures.0);
        let _ = writeln!(in_flight.3, "{}{{{labels}}} {}", in_flight.0, view.in_flight);
        let share = f64::from(view.open) / 100.0;
        let _ = writeln!(open.3, "{}{{{labels},state=\"{}\"}} {share}", open.0, state(&view));
    }
}

fn escaped(text: &str) -> String {
    text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n")
}
