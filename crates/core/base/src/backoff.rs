//! Exponential backoff. The caller sleeps, adds jitter if it needs any, and decides when to give up.

use std::time::Duration;

/// The pauses between the attempts of a retry loop. Each is twice the one before, up to a limit.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    /// The next pause.
    pub pause: Duration,
    max: Duration,
}

impl Backoff {
    /// From the first and the longest pause, in milliseconds.
    pub const fn millis(first: u64, max: u64) -> Backoff {
        Backoff::new(Duration::from_millis(first), Duration::from_millis(max))
    }

    /// From the first and the longest pause.
    pub const fn new(first: Duration, max: Duration) -> Backoff {
        Backoff { pause: first, max }
    }

    /// The pause after so many more attempts, in milliseconds, for a caller that stores their count.
    pub fn millis_after(self, attempts: u32) -> u64 {
        let doubled = self.pause.saturating_mul(2u32.saturating_pow(attempts));
        doubled.min(self.max).as_millis() as u64
    }

    /// Returns the next pause, and doubles the one after it.
    pub fn advance(&mut self) -> Duration {
        let doubled = (self.pause * 2).min(self.max);
        std::mem::replace(&mut self.pause, doubled)
    }
}
