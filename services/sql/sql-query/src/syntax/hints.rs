//! The optimizer hints that do more than steer MySQL's planner or size its buffers.

use std::time::Duration;

use sql_types::{Error, Result};

/// The variables that `SET_VAR` may set in MySQL, and that can change what a statement does.
const DECIDING: &str = "auto_increment_increment auto_increment_offset cte_max_recursion_depth \
    div_precision_increment foreign_key_checks group_concat_max_len lock_wait_timeout \
    sql_auto_is_null sql_mode sql_safe_updates sql_select_limit time_zone timestamp";

/// Fails if the text of a hint comment has a `SET_VAR` that cannot be ignored.
pub(super) fn check(hints: &[u8]) -> Result<()> {
    let hints = compact(hints);
    let mut names = hints.split("set_var(").skip(1).filter_map(|it| Some(it.split_once('=')?.0));
    match names.find(|name| DECIDING.split(' ').any(|it| it == *name)) {
        Some(name) => Err(Error::unsupported(format!("SET_VAR for {name}; use SET SESSION"))),
        None => Ok(()),
    }
}

/// Returns the time limit in the `gap` between a statement's own SELECT and the next token.
pub(super) fn time_limit(gap: &[u8]) -> Option<Duration> {
    let hints = compact(gap.trim_ascii().strip_prefix(b"/*+")?);
    let (_, rest) = hints.split("*/").next()?.split_once("max_execution_time")?;
    let (digits, _) = rest.strip_prefix(['(', '='])?.split_once(')')?;
    digits.parse().ok().filter(|ms| *ms > 0).map(Duration::from_millis)
}

/// The text in lower case, and without spaces and backticks.
fn compact(hints: &[u8]) -> String {
    String::from_utf8_lossy(hints)
        .to_lowercase()
        .replace(|it: char| it.is_whitespace() || it == '`', "")
}
