//! The optimizer hint MAX_EXECUTION_TIME.

use std::time::Duration;

/// Returns the time limit in the `gap` between a statement's own SELECT and the next token.
pub(super) fn time_limit(gap: &[u8]) -> Option<Duration> {
    let hints = String::from_utf8_lossy(gap.trim_ascii().strip_prefix(b"/*+")?).to_uppercase();
    let (_, rest) = hints.split("*/").next()?.split_once("MAX_EXECUTION_TIME")?;
    let (digits, _) = rest.trim_start().strip_prefix('(')?.split_once(')')?;
    digits.trim().parse().ok().filter(|ms| *ms > 0).map(Duration::from_millis)
}
