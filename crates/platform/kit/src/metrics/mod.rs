//! Counters, gauges and histograms that `/metrics` shows in Prometheus' text format.
//!
//! Register each series once, when the service starts, and keep the returned value. Labels
//! therefore never come from clients, and the number of series is bounded. Only a [`GaugeSet`] has
//! labels that change, and its owner must bound them.

mod family;

pub use family::Family;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// The permission to read a node's metrics. It is an action of the service `monitor`.
pub const READ: crate::Action = crate::Action {
    name: "metrics",
    about: "Read the metrics if they need a login, and see how secrets are sealed (*)",
    audited: false,
};

/// Upper bounds of a histogram's buckets, in seconds.
const BOUNDS: [f64; 12] =
    [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1.0, 5.0, 30.0];

/// The names and values of a series' labels.
pub type Labels<'a> = &'a [(&'static str, &'static str)];

/// All metrics of a node's services.
#[derive(Clone, Debug, Default)]
pub struct Registry(Arc<Mutex<BTreeMap<&'static str, Registered>>>);

#[derive(Debug)]
struct Registered {
    help: &'static str,
    series: Vec<(Vec<(&'static str, &'static str)>, Series)>,
}

#[derive(Debug)]
enum Series {
    Counter(Counter),
    Gauge(Gauge),
    Histogram(Histogram),
    GaugeSet(GaugeSet),
    CounterSet(GaugeSet),
}

/// A number that only grows.
#[derive(Clone, Debug, Default)]
pub struct Counter(Arc<AtomicU64>);

/// A number that goes up and down.
#[derive(Clone, Debug, Default)]
pub struct Gauge(Arc<AtomicU64>);

/// Gauges whose labels are known only at run time, such as one for each consumer group.
#[derive(Clone, Debug, Default)]
pub struct GaugeSet(Arc<Mutex<Vec<(OwnLabels, u64)>>>);

type OwnLabels = Vec<(String, String)>;

/// How long something took, counted in buckets.
#[derive(Clone, Debug, Default)]
pub struct Histogram(Arc<Observations>);

#[derive(Debug, Default)]
struct Observations {
    /// The last one has no upper bound.
    buckets: [AtomicU64; BOUNDS.len() + 1],
    sum_us: AtomicU64,
}

impl Counter {
    /// Counts `amount` more.
    pub fn add(&self, amount: u64) {
        self.0.fetch_add(amount, Relaxed);
    }

    /// The count so far.
    pub fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

impl Gauge {
    /// Sets it.
    pub fn set(&self, value: u64) {
        self.0.store(value, Relaxed);
    }
}

impl GaugeSet {
    /// Replaces all its gauges. Each has a value for every label name, which may be any text.
    pub fn replace<const N: usize>(&self, names: [&str; N], gauges: &[([String; N], u64)]) {
        let labels = |values: &[String; N]| {
            names.map(str::to_owned).into_iter().zip(values.clone()).collect()
        };
        let gauges = gauges.iter().map(|(values, number)| (labels(values), *number)).collect();
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = gauges;
    }
}

impl Histogram {
    /// Counts one duration.
    pub fn observe(&self, time: Duration) {
        let bucket = BOUNDS.partition_point(|bound| *bound < time.as_secs_f64());
        self.0.buckets[bucket].fetch_add(1, Relaxed);
        self.0.sum_us.fetch_add(time.as_micros() as u64, Relaxed);
    }
}

impl Registry {
    /// Registers a counter. Its name ends in `_total`.
    pub fn counter(&self, name: &'static str, help: &'static str, labels: Labels) -> Counter {
        self.register(name, help, labels, Series::Counter)
    }

    /// Registers a gauge.
    pub fn gauge(&self, name: &'static str, help: &'static str, labels: Labels) -> Gauge {
        self.register(name, help, labels, Series::Gauge)
    }

    /// Registers a set of gauges, which is empty at first.
    pub fn gauge_set(&self, name: &'static str, help: &'static str) -> GaugeSet {
        self.register(name, help, &[], Series::GaugeSet)
    }

    /// Registers such a set for numbers that only grow. Its name ends in `_total`.
    pub fn counter_set(&self, name: &'static str, help: &'static str) -> GaugeSet {
        self.register(name, help, &[], Series::CounterSet)
    }

    /// Registers a histogram. Its name ends in `_seconds`.
    pub fn histogram(&self, name: &'static str, help: &'static str, labels: Labels) -> Histogram {
        self.register(name, help, labels, Series::Histogram)
    }

    /// All series in Prometheus' text format, each with the label `node`.
    pub fn text(&self, node: u64) -> String {
        let (mut text, node) = (String::new(), node.to_string());
        for (name, family) in self.0.lock().unwrap_or_else(PoisonError::into_inner).iter() {
            let kind = match family.series[0].1 {
                Series::Counter(_) | Series::CounterSet(_) => "counter",
                Series::Gauge(_) | Series::GaugeSet(_) => "gauge",
                Series::Histogram(_) => "histogram",
            };
            let mut out = Family::new(name, kind, family.help);
            for (labels, series) in &family.series {
                series.write(&mut out, &[labels, &[("node", &*node)][..]].concat());
            }
            text += out.text();
        }
        text
    }

    fn register<T: Clone + Default>(
        &self,
        name: &'static str,
        help: &'static str,
        labels: Labels,
        series: fn(T) -> Series,
    ) -> T {
        let mut families = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let family = families.entry(name).or_insert(Registered { help, series: Vec::new() });
        let metric = T::default();
        family.series.push((labels.to_vec(), series(metric.clone())));
        metric
    }
}

impl Series {
    fn write(&self, out: &mut Family, labels: &[(&str, &str)]) {
        match self {
            Series::Counter(Counter(value)) | Series::Gauge(Gauge(value)) => {
                out.sample(labels, value.load(Relaxed));
            }
            Series::GaugeSet(GaugeSet(gauges)) | Series::CounterSet(GaugeSet(gauges)) => {
                for (own, value) in gauges.lock().unwrap_or_else(PoisonError::into_inner).iter() {
                    let own = own.iter().map(|(name, value)| (&**name, &**value));
                    out.sample(&Vec::from_iter(own.chain(labels.iter().copied())), value);
                }
            }
            Series::Histogram(Histogram(seen)) => {
                let counts = seen.buckets.iter().map(|count| count.load(Relaxed));
                out.histogram(labels, BOUNDS, counts, seen.sum_us.load(Relaxed) as f64 / 1e6);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_family_has_one_header_and_histogram_buckets_are_cumulative() {
        let registry = Registry::default();
        registry.counter("calls_total", "Calls.", &[("kind", "a")]).add(2);
        registry.counter("calls_total", "Calls.", &[("kind", "b")]);
        let took = registry.histogram("took_seconds", "Durations.", &[]);
        [1, 20, 60_000].map(Duration::from_millis).into_iter().for_each(|time| took.observe(time));
        let text = registry.text(7);
        assert_eq!(text.matches("# TYPE calls_total counter\n").count(), 1);
        for line in [
            r#"calls_total{kind="a",node="7"} 2"#,
            r#"calls_total{kind="b",node="7"} 0"#,
            r#"took_seconds_bucket{node="7",le="0.001"} 1"#,
            r#"took_seconds_bucket{node="7",le="30"} 2"#,
            r#"took_seconds_bucket{node="7",le="+Inf"} 3"#,
            r#"took_seconds_sum{node="7"} 60.021"#,
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is missing in\n{text}");
        }
    }
}
