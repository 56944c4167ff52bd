//! Tells a node that is frozen from one that is slow.
//!
//! The kernel of a frozen process still accepts connections and takes requests. So a client that has
//! waited for a while asks on a second connection whether the node answers at all. The process
//! remembers a silent endpoint for some time, since programs make many short-lived clients.

use crate::connection::Connection;
use crate::options::Options;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

const REMEMBERED: Duration = Duration::from_secs(30);

/// When each endpoint was found silent.
static SILENT: Mutex<BTreeMap<String, Instant>> = Mutex::new(BTreeMap::new());

fn silent() -> MutexGuard<'static, BTreeMap<String, Instant>> {
    SILENT.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Whether a client of this process has lately found that an endpoint does not answer.
pub fn is_known(endpoint: &str) -> bool {
    silent().get(endpoint).is_some_and(|at| at.elapsed() < REMEMBERED)
}

/// Probes an endpoint, and returns whether it is silent. The probe is skipped if there would be no
/// time or no other endpoint left for a retry.
pub(crate) fn check(endpoint: &str, options: &Options, deadline: Instant) -> bool {
    let until = Instant::now() + options.connect_timeout;
    let has_other = options.endpoints.iter().any(|it| it != endpoint && !is_known(it));
    let is_silent =
        has_other && until < deadline && Connection::is_silent(endpoint, options, until);
    if is_silent {
        silent().insert(endpoint.to_owned(), Instant::now());
    }
    is_silent
}

impl Options {
    /// Whether one of several endpoints does not answer, so that it should be tried last.
    pub fn is_silent(&self, endpoint: &str) -> bool {
        let deadline = Instant::now() + self.timeout;
        match is_known(endpoint) {
            true => self.endpoints.iter().any(|other| !is_known(other)),
            false => check(endpoint, self, deadline),
        }
    }
}
