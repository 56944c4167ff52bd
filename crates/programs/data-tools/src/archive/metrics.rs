//! What `archive run --metrics` tells Prometheus.

use axum::http::header::CONTENT_TYPE;
use axum::response::IntoResponse;
use kit::cli::report::{Exit, Failed};
use kit::handle::locked;
use kit::metrics::Family;
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex};

#[derive(Default)]
pub struct Metrics {
    pub is_active: bool,
    /// The archive has all that was acknowledged before this time.
    pub current_ms: u64,
    /// The same for what is not read for every point.
    pub oldest_ms: u64,
    pub pause_ms_max: u64,
    pub points: u64,
    pub bases: u64,
    pub written_bytes: u64,
    pub failures: u64,
}

/// Answers every request to this address with the metrics, until the process ends.
pub fn serve(
    address: SocketAddr,
    location: &str,
    metrics: Arc<Mutex<Metrics>>,
) -> Result<(), Failed> {
    let location = location.to_owned();
    let answer = move |_: &str| {
        let text = locked(&metrics).text(&location);
        ([(CONTENT_TYPE, "text/plain; version=0.0.4")], text).into_response()
    };
    TcpListener::bind(address)
        .and_then(|listener| cmdline::http::serve(listener, None, answer))
        .map_err(|error| Failed::new(Exit::No, format!("cannot listen on {address}: {error}")))
}

impl Metrics {
    fn text(&self, location: &str) -> String {
        let seconds = |ms: u64| ms as f64 / 1_000.0;
        let all = [
            ("active", "1 unless this archiver stands by.", f64::from(u8::from(self.is_active))),
            (
                "point_timestamp_seconds",
                "The archive has all that was acknowledged before this time.",
                seconds(self.current_ms),
            ),
            (
                "oldest_timestamp_seconds",
                "The same for the slow parts that are not read for every point.",
                seconds(self.oldest_ms),
            ),
            ("pause_max_seconds", "The longest opening of a snapshot.", seconds(self.pause_ms_max)),
            ("points_total", "Points that were published.", self.points as f64),
            ("bases_total", "Shards that were copied whole.", self.bases as f64),
            ("written_bytes_total", "Bytes of the published points.", self.written_bytes as f64),
            ("failures_total", "Attempts that have failed.", self.failures as f64),
        ];
        let lines = all.map(|(name, help, value)| {
            let kind = if name.ends_with("_total") { "counter" } else { "gauge" };
            let mut family = Family::new(&format!("underpin_archive_{name}"), kind, help);
            family.sample(&[("location", location)], value);
            family.text().to_owned()
        });
        lines.concat()
    }
}
