//! The results as text and as JSON.

use crate::load::{Curve, Step, percentile_ms};
use crate::plot;
use crate::staleness::Staleness;
use kit::cli::table::Table;
use serde_json::{Value, json};

const PERCENTILES: [f64; 5] = [0.5, 0.9, 0.99, 0.999, 1.0];

pub fn curve_text(curve: &Curve) -> String {
    let mut table =
        Table::new(["OFFERED/S", "DONE/S", "P50", "P90", "P99", "P99.9", "MAX", "FAILED"]);
    for step in &curve.steps {
        let [p50, p90, p99, p999, max] = percentiles(step).map(|ms| format!("{ms:.2} ms"));
        let [offered, achieved] = [step.offered, step.achieved].map(|rate| format!("{rate:.0}"));
        table.row([offered, achieved, p50, p90, p99, p999, max, step.failed.to_string()]);
    }
    let peak = curve.peak.map(|peak| format!(": at most {peak:.0} a second")).unwrap_or_default();
    let chart = match curve.steps.len() {
        1 => String::new(),
        _ => format!("\n{}", plot::draw(&curve.steps)),
    };
    format!("{}{peak}\n\n{}{chart}", curve.operation, table.text())
}

pub fn curve_json(curve: &Curve) -> Value {
    let step = |step: &Step| {
        let [p50, p90, p99, p999, max] = percentiles(step);
        json!({
            "offered_per_second": step.offered.round(), "per_second": step.achieved.round(),
            "requests": step.latencies.len(), "failed": step.failed,
            "p50_ms": p50, "p90_ms": p90, "p99_ms": p99, "p999_ms": p999, "max_ms": max,
        })
    };
    let steps: Vec<Value> = curve.steps.iter().map(step).collect();
    let peak = curve.peak.map(f64::round);
    json!({"operation": curve.operation, "peak_per_second": peak, "steps": steps})
}

pub fn staleness_text(levels: &[Staleness]) -> String {
    let mut table = Table::new(["LEVEL", "READS", "STALE", "P99 AGE", "MAX AGE"]);
    for level in levels {
        let stale = 100.0 * level.stale_reads() as f64 / level.ages.len().max(1) as f64;
        let [p99, max] = [0.99, 1.0].map(|it| format!("{:.2} ms", percentile_ms(&level.ages, it)));
        let reads = level.ages.len().to_string();
        table.row([level.level.into(), reads, format!("{stale:.2} %"), p99, max]);
    }
    let nodes = match levels.first().map_or(0, |level| level.nodes) {
        1 => "one node (name all nodes in --endpoint to include the followers)".into(),
        nodes => format!("{nodes} nodes"),
    };
    format!("staleness of reads through {nodes}\n\n{}", table.text())
}

pub fn staleness_json(level: &Staleness) -> Value {
    json!({
        "level": level.level, "nodes": level.nodes, "reads": level.ages.len(),
        "stale_reads": level.stale_reads(), "p99_age_ms": percentile_ms(&level.ages, 0.99),
        "max_age_ms": percentile_ms(&level.ages, 1.0),
    })
}

fn percentiles(step: &Step) -> [f64; 5] {
    PERCENTILES.map(|share| percentile_ms(&step.latencies, share))
}
