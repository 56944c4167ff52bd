//! Finds the size of a piece from the times of syncs.
//!
//! A sync takes a fixed latency, and more time for each byte. A piece should take 3 ms, so that a
//! small write hardly notices it. But it must also take three times the latency, or a disk with slow
//! syncs would do little else than wait for them. Neither figure of a volume is known in advance, and
//! both change, as when a cloud volume runs out of credit.
//!
//! So the estimate is a line through two points: no bytes take the latency, and a piece takes its
//! target time. Each sync lies above or below that line, and moves the nearer point by one step
//! towards itself. That follows the median, which a stall cannot distort. Now and then a piece has
//! twice the size, because syncs of one size alone cannot tell latency from bandwidth.

use std::time::Duration;

pub(crate) const PIECE_BYTES_MIN: u64 = 32 << 10;
const PIECE_BYTES_MAX: u64 = 4 << 20;
/// A piece takes at least this long, and so many times the latency.
const TARGET_MIN: Duration = Duration::from_millis(3);
const LATENCIES: u32 = 3;
const LATENCY_MIN: Duration = Duration::from_micros(200);
const LATENCY_MAX: Duration = Duration::from_millis(20);
/// One of so many pieces has twice the size.
const DOUBLE_EVERY: u64 = 32;
/// The factor of one step.
const STEP: f64 = 1.125;

#[derive(Debug)]
pub(crate) struct PieceSize {
    bytes: u64,
    latency: Duration,
    observed: u64,
}

impl Default for PieceSize {
    fn default() -> PieceSize {
        PieceSize { bytes: 256 << 10, latency: TARGET_MIN / LATENCIES, observed: 0 }
    }
}

impl PieceSize {
    pub fn usual(&self) -> u64 {
        self.bytes
    }

    /// The size of the next piece.
    pub fn next(&mut self) -> u64 {
        if self.observed < DOUBLE_EVERY {
            return self.bytes;
        }
        self.observed = 0;
        2 * self.bytes
    }

    /// Notes a small sync of the log. It may have waited for a piece, so it is only an upper bound.
    pub fn observe_small(&mut self, took: Duration) {
        if took < self.latency {
            self.latency = self.latency.div_f64(STEP).max(LATENCY_MIN);
        }
    }

    /// Notes a sync that had the volume to itself when it began.
    pub fn observe(&mut self, bytes: u64, took: Duration) {
        self.observed += 1;
        let pieces = bytes as f64 / self.bytes as f64;
        let target = TARGET_MIN.max(self.latency * LATENCIES);
        let expected = self.latency + (target - self.latency).mul_f64(pieces);
        let is_slow = took > expected;
        // If a part of a piece takes longer than the whole should, the piece is far too large.
        let is_about_size = pieces >= 0.5 || (bytes > PIECE_BYTES_MIN && took > target);
        let has_more_latency = match pieces {
            _ if !is_about_size => Some(is_slow),
            _ if is_slow && self.bytes == PIECE_BYTES_MIN => Some(true),
            1.5.. => Some(!is_slow),
            _ => None,
        };
        if let Some(has_more) = has_more_latency {
            let step = if has_more { STEP } else { STEP.recip() };
            self.latency = self.latency.mul_f64(step).clamp(LATENCY_MIN, LATENCY_MAX);
        }
        if is_about_size {
            // A volume that has become much slower, or is much faster, is followed in fewer steps.
            let is_far = took > 2 * expected || 2 * took < expected;
            let step = if is_far { STEP.powi(3) } else { STEP };
            let bytes = self.bytes as f64 * if is_slow { step.recip() } else { step };
            self.bytes = (bytes as u64).clamp(PIECE_BYTES_MIN, PIECE_BYTES_MAX);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: f64 = (1 << 20) as f64;

    /// A volume, and a writer that rounds its pieces to multiples of `unit`, as that of tables does.
    struct Model {
        latency_ms: f64,
        mib_per_second: f64,
        /// The latency passes while the bytes are written, as with a cloud's limit on the rate.
        overlaps: bool,
        unit: u64,
    }

    impl Model {
        /// Writes pieces. Returns their mean milliseconds, and the share of the volume's rate.
        fn run(&self, size: &mut PieceSize, count: u64) -> (f64, f64) {
            let (mut all_ms, mut transfer_ms) = (0.0, 0.0);
            for at in 0..count {
                let bytes = ((size.next() + self.unit / 2) / self.unit).max(1) * self.unit;
                let latency = self.latency_ms * (0.7 + 0.06 * (at * 7 % 11) as f64);
                let transfer = bytes as f64 / MIB / self.mib_per_second * 1e3;
                let ms = if self.overlaps { latency.max(transfer) } else { latency + transfer };
                let stall = if at % 50 == 49 { 200.0 } else { 0.0 };
                size.observe(bytes, Duration::from_secs_f64((ms + stall) / 1e3));
                (all_ms, transfer_ms) = (all_ms + ms, transfer_ms + transfer);
            }
            (all_ms / count as f64, transfer_ms / all_ms)
        }
    }

    #[test]
    fn pieces_take_a_few_latencies_and_use_most_of_the_bandwidth() {
        let volumes = [(0.1, 1_000.0), (1.0, 25.0), (1.0, 125.0), (3.0, 125.0), (10.0, 150.0)];
        for (latency_ms, mib_per_second) in volumes {
            for (overlaps, unit) in [(true, 1), (false, 1), (true, 64 << 10), (false, 64 << 10)] {
                let model = Model { latency_ms, mib_per_second, overlaps, unit };
                let size = &mut PieceSize::default();
                model.run(size, 1_000);
                let (ms, share) = model.run(size, 1_000);
                let case = format!("{latency_ms} ms, {mib_per_second} MiB/s, {overlaps}, {unit}");
                assert!(ms < f64::max(6.0, 4.0 * latency_ms), "{case}: pieces of {ms} ms");
                assert!(share > 0.55, "{case}: {share} of the rate");
            }
        }
    }

    #[test]
    fn a_volume_that_is_throttled_is_followed_within_a_few_pieces() {
        let volume =
            |mib_per_second| Model { latency_ms: 1.0, mib_per_second, overlaps: true, unit: 1 };
        let size = &mut PieceSize::default();
        volume(1_000.0).run(size, 200);
        volume(25.0).run(size, 15);
        assert!(volume(25.0).run(size, 20).0 < 6.0);
    }

    #[test]
    fn slow_syncs_of_less_than_a_piece_are_not_taken_for_latency() {
        let volume =
            |mib_per_second| Model { latency_ms: 1.0, mib_per_second, overlaps: true, unit: 1 };
        let size = &mut PieceSize::default();
        volume(1_000.0).run(size, 200);
        for _ in 0..40 {
            size.observe(256 << 10, Duration::from_millis(10));
        }
        assert!(volume(25.0).run(size, 20).0 < 6.0);
    }

    #[test]
    fn the_log_corrects_a_latency_that_is_too_high() {
        let mut size = PieceSize { latency: LATENCY_MAX, ..PieceSize::default() };
        for took_ms in [1, 50].repeat(30) {
            size.observe_small(Duration::from_millis(took_ms));
        }
        assert!(size.latency <= Duration::from_millis(1), "{size:?}");
    }
}
