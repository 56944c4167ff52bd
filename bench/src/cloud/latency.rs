//! The latencies of one line in all zones.

use crate::histogram::Histogram;
use crate::zones::ZONES;
use std::{fmt, io};

/// Each zone's median and 99th percentile, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct Latency {
    medians_ms: [f64; ZONES],
    p99s_ms: [f64; ZONES],
    /// The requests of all zones.
    pub requests: u64,
}

impl Latency {
    /// Takes a histogram for each zone, and fails if one is empty.
    pub fn of(zones: &[Histogram]) -> io::Result<Latency> {
        if let Some(zone) = zones.iter().position(|it| it.count() == 0) {
            return Err(io::Error::other(format!("no request of zone {} was answered", zone + 1)));
        }
        let each = |percent| std::array::from_fn(|it| zones[it].percentile(percent) as f64 / 1e3);
        let requests = zones.iter().map(Histogram::count).sum();
        Ok(Latency { medians_ms: each(50.0), p99s_ms: each(99.0), requests })
    }

    /// The mean of the zones' medians.
    pub fn median_ms(&self) -> f64 {
        self.medians_ms.iter().sum::<f64>() / ZONES as f64
    }

    /// The mean of the zones' 99th percentiles.
    pub fn p99_ms(&self) -> f64 {
        self.p99s_ms.iter().sum::<f64>() / ZONES as f64
    }
}

impl fmt::Display for Latency {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (median, p99, zones) = (self.median_ms(), self.p99_ms(), self.medians_ms);
        write!(f, "median {median:.2} ms {zones:.2?}, p99 {p99:.2} ms")
    }
}
