//! Limits how often a log message is written, for events that unauthenticated clients can cause at
//! will.

use std::time::{Duration, Instant};

/// It is told again after so long, as a rule.
const REPEAT_AFTER: Duration = Duration::from_secs(60);

/// When something was last told of.
#[derive(Debug)]
pub(super) struct LogThrottle {
    every: Duration,
    told: Option<Instant>,
    untold: u64,
}

impl Default for LogThrottle {
    fn default() -> LogThrottle {
        LogThrottle::every(REPEAT_AFTER)
    }
}

impl LogThrottle {
    /// Told of so often at most.
    pub(super) fn every(every: Duration) -> LogThrottle {
        LogThrottle { every, told: None, untold: 0 }
    }

    /// It happened. If it is time to say so: how often it has since that was last said.
    pub(super) fn due(&mut self) -> Option<u64> {
        self.untold += 1;
        if self.told.is_some_and(|told| told.elapsed() < self.every) {
            return None;
        }
        self.told = Some(Instant::now());
        Some(std::mem::take(&mut self.untold))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_is_told_once_a_minute_with_how_often_it_happened() {
        let mut throttle = LogThrottle::default();
        assert_eq!(throttle.due(), Some(1));
        assert_eq!((throttle.due(), throttle.due()), (None, None));
        throttle.told = Instant::now().checked_sub(REPEAT_AFTER);
        assert_eq!(throttle.due(), Some(3));
    }
}
