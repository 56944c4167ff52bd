//! Leases on the names of objects, which the file locks of mounts rest on.

use super::{Client, Error, Result, Url};
use kit::cli::escape;
use kit::cli::report::{Exit, Failed};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Whom a lease or a lock excludes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Mode {
    Shared,
    Exclusive,
}

#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Step {
    /// Only asks whether another holder is in the way.
    Test(Mode),
    Acquire(Mode),
    /// Gives another mode to a lease that the holder has.
    Convert(Mode),
    Renew,
    Release,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    Done,
    /// Another holder has it in this mode.
    Busy(Mode),
    /// The holder no longer has its lease.
    Lost,
}

impl Client {
    /// Sends one request about a lease. `sequence` must grow with each request of a holder.
    pub(crate) fn lease(
        &self,
        url: &Url,
        (holder, sequence): (&str, u64),
        step: Step,
        ttl: Duration,
    ) -> Result<Outcome> {
        let (key, ttl_ms) = (&url.key, ttl.as_millis() as u64);
        let body = serde_json::json!({
            "key": key, "holder": holder, "sequence": sequence, "step": step, "ttl_ms": ttl_ms,
        });
        let target = format!("/v1/files/leases/{}", escape(&url.bucket));
        let failed = |it: Failed| Error::new(it.exit, "", format!("{url}: {}", it.what));
        let answer = self.session.json("POST", &target, Some(&body), Duration::ZERO);
        let answer = answer.map_err(failed)?;
        let outcome = serde_json::from_value(answer.json().map_err(failed)?);
        outcome.map_err(|why| failed(Failed::new(Exit::No, format!("unknown answer: {why}"))))
    }
}
