//! The time of backups and points: this machine's, unless the cluster's nodes say that it is wrong.

use client::{Client, Command};
use kit::cli::report::{Exit, Failed};
use serde_json::Value;
use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
use std::time::{Instant, SystemTime, UNIX_EPOCH};

/// The nodes' time is known less exactly than this machine's, so a small difference is left alone.
const TOLERANCE_MS: u64 = 1_000;

/// What is added to this machine's time.
static CORRECTION_MS: AtomicI64 = AtomicI64::new(0);

/// The time in milliseconds since the Unix epoch.
pub fn now_ms() -> u64 {
    own_ms().saturating_add_signed(CORRECTION_MS.load(Relaxed))
}

/// The same by this machine's clock alone.
pub fn own_ms() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64
}

/// Makes [`now_ms`] follow the median of the nodes' clocks. Returns by how much they are ahead.
pub fn follow(client: &mut Client) -> Result<i64, Failed> {
    let asked = Instant::now();
    let commands = [Command::read(["UNDERPIN.STATUS", "JSON"]), Command::read(["TIME"])];
    let answers: Result<Vec<_>, _> = client.pipeline(&commands).into_iter().collect();
    let (answers, own_ms) = (answers.map_err(Failed::call)?, own_ms() as i64);
    let nodes_ms = median_ms(&answers)
        .ok_or_else(|| Failed::new(Exit::Unavailable, "the node has not told its time"))?;
    let is_wrong = nodes_ms.abs_diff(own_ms) > TOLERANCE_MS + asked.elapsed().as_millis() as u64;
    let correction_ms = if is_wrong { nodes_ms - own_ms } else { 0 };
    CORRECTION_MS.store(correction_ms, Relaxed);
    Ok(correction_ms)
}

fn median_ms(answers: &[client::Value]) -> Option<i64> {
    let status: Value = answers[0].text()?.parse().ok()?;
    let [seconds, micros] = answers[1].items()? else { return None };
    let number = |part: &client::Value| part.text()?.parse::<i64>().ok();
    let others = status["nodes"].as_array()?.iter().filter(|it| it["node"] != status["node"]);
    let mut offsets = Vec::from_iter(others.filter_map(|it| it["clock_offset_ms"].as_i64()));
    offsets.push(0);
    offsets.sort_unstable();
    Some(number(seconds)? * 1_000 + number(micros)? / 1_000 + offsets[(offsets.len() - 1) / 2])
}
