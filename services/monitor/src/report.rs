//! Availability as metrics, and as the answer to `GET /v1/availability`.

use crate::prober::Prober;
use crate::services::Services;
use crate::uptime::{MONTH_MS, Uptime};
use axum::extract::State;
use axum::http::{StatusCode, request::Parts};
use axum::response::{IntoResponse, Response};
use axum::{Json, Router, routing::get};
use futures_util::future::join;
use kit::Context;
use kit::metrics::{Counter, GaugeSet, Registry};
use serde_json::{Value, json};
use std::ops::Range;
use std::sync::Arc;

pub const WINDOWS: [(&str, u64); 3] =
    [("hour", 3_600_000), ("day", 86_400_000), ("month", MONTH_MS)];
const OUTAGES_MAX: usize = 100;

#[derive(Clone)]
pub struct Metrics {
    succeeded: Counter,
    failed: Counter,
    availability: GaugeSet,
}

impl Metrics {
    pub fn new(registry: &Registry) -> Metrics {
        let probes = |labels| {
            let help = "Probes of a write and a read that this node has sent.";
            registry.counter("underpin_monitor_probes_total", help, labels)
        };
        Metrics {
            succeeded: probes(&[("result", "succeeded")]),
            failed: probes(&[("result", "failed")]),
            availability: registry.gauge_set(
                "underpin_monitor_availability_ppm",
                "The cluster's availability over a window, in parts per million.",
            ),
        }
    }

    pub fn count(&self, succeeded: bool) {
        if succeeded { &self.succeeded } else { &self.failed }.add(1);
    }

    pub fn update(&self, uptime: &Uptime, now: u64, patience_ms: u64) {
        let gauge = |(name, window_ms): &(&str, u64)| {
            let share = uptime.availability(now, patience_ms, *window_ms).share().unwrap_or(1.0);
            ([(*name).to_owned()], (share * 1e6) as u64)
        };
        self.availability.replace(["window"], &WINDOWS.each_ref().map(gauge));
    }
}

pub fn routes(context: &Context, prober: Arc<Prober>, services: Arc<Services>) -> Router {
    let state = (context.clone(), prober, services);
    Router::new().route("/v1/availability", get(show)).with_state(state)
}

async fn show(
    State((context, prober, services)): State<(Context, Arc<Prober>, Arc<Services>)>,
    head: Parts,
) -> Response {
    if let Err(denied) = context.login_request(&head.headers, &head.extensions).await {
        return denied.into_response();
    }
    if prober.is_off() {
        let message = "this node sends no probes, because `monitor.probe_seconds` is 0";
        return (StatusCode::NOT_FOUND, message).into_response();
    }
    let ((), gathered) = join(prober.gather(), services.gather()).await;
    let Some(now) = prober.now_ms(false).await else {
        return (StatusCode::SERVICE_UNAVAILABLE, "the node does not respond").into_response();
    };
    let mut report = report(&prober.uptime(), now, prober.patience_ms());
    report["services"] = services.report(&gathered, now).into();
    report["roles"] = gathered.roles.into();
    Json(report).into_response()
}

pub fn report(uptime: &Uptime, now: u64, patience_ms: u64) -> Value {
    let window = |(name, window_ms): (&str, u64)| {
        let found = uptime.availability(now, patience_ms, window_ms);
        json!({
            "window": name, "observed_ms": found.observed_ms, "availability": found.share(),
            "unavailable_ms": found.unavailable_ms, "nines": found.nines(),
        })
    };
    let outage = |Range { start, end }: Range<u64>| json!({"start_ms": start, "duration_ms": end - start, "ongoing": end == now});
    let outages = uptime.outages(now, patience_ms).into_iter().rev();
    let outages = outages.filter(|outage| outage.end + MONTH_MS > now).take(OUTAGES_MAX);
    let outages: Vec<Value> = outages.map(outage).collect();
    json!({"now_ms": now, "windows": WINDOWS.map(window), "outages": outages})
}
