//! Finds out whether the log's disk is slow, as a cloud volume is, and lets its writers share a sync.
//!
//! If the next sync began as soon as one ended, the writers would form two groups that take turns,
//! and each write would last two syncs. So the log pauses for a small part of a sync, in which those
//! who were just answered send their next writes. A lone writer never waits for that.

use std::time::Duration;

/// A disk is slow if so many small syncs in a row have each taken at least so long.
const SLOW: (u32, Duration) = (16, Duration::from_micros(900));
/// A sync of more bytes tells how much was written, and not how long a trip to the disk is.
const SMALL_BYTES: usize = 128 << 10;
/// The pause is this share of a sync, and at most so long.
const PAUSE: (u32, Duration) = (5, Duration::from_millis(1));

#[derive(Debug, Default)]
pub(super) struct SlowSyncs {
    in_a_row: u32,
}

impl SlowSyncs {
    fn is_slow(&self) -> bool {
        self.in_a_row >= SLOW.0
    }

    /// Notes a sync of so many bytes. Returns the pause that is due if there are several writers.
    pub fn note(&mut self, took: Duration, bytes: usize) -> Duration {
        if bytes > SMALL_BYTES {
            return Duration::ZERO;
        }
        self.in_a_row = if took < SLOW.1 { 0 } else { self.in_a_row.saturating_add(1) };
        if self.is_slow() { (took / PAUSE.0).min(PAUSE.1) } else { Duration::ZERO }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_small_syncs_that_are_all_slow_cause_a_pause() {
        let (mut syncs, us) = (SlowSyncs::default(), Duration::from_micros);
        for _ in 0..100 {
            assert_eq!(syncs.note(us(9_000), 4 << 20), Duration::ZERO);
        }
        let pauses = Vec::from_iter((0..17).map(|_| syncs.note(us(2_000), 500)));
        assert_eq!(pauses[14..], [Duration::ZERO, us(400), us(400)]);
        assert_eq!(syncs.note(us(60_000), 500), us(1_000), "a stall is no reason to wait long");
        assert_eq!((syncs.note(us(200), 500), syncs.is_slow()), (Duration::ZERO, false));
    }
}
