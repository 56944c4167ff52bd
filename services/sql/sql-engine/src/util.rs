//! Reads the clock.

use std::time::{SystemTime, UNIX_EPOCH};

/// The time by this node's clock, as NOW() has it.
pub fn now_micros() -> i64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_micros() as i64
}
