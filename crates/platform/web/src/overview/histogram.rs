//! Cumulative histograms: for each bound, how many durations were no longer. The last count has
//! no bound.

/// Adds one list of counts to another.
pub(super) fn add<const N: usize>(sums: &mut [u64; N], more: &[u64; N]) {
    sums.iter_mut().zip(more).for_each(|(sum, more)| *sum += more);
}

/// Interpolates within a bucket, as Prometheus does. `None` if nothing was timed.
pub(super) fn percentile_ms(counts: &[u64], bounds_us: &[u64], fraction: f64) -> Option<f64> {
    let rank = *counts.last()? as f64 * fraction;
    let bucket = counts.iter().position(|&count| count > 0 && count as f64 >= rank)?;
    let (below, from_us) = match bucket {
        0 => (0, 0),
        _ => (counts[bucket - 1], bounds_us[bucket - 1]),
    };
    let to_us = bounds_us.get(bucket).copied().unwrap_or(from_us);
    let part = (rank - below as f64) / (counts[bucket] - below) as f64;
    Some((from_us as f64 + (to_us - from_us) as f64 * part).round() / 1_000.0)
}
