//! The limit on open files, which systems set low for a new process.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

/// Raises the soft limit to the hard one; how many descriptors this process may have then.
pub fn raise() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    let raised = Rlimit { current: limit.maximum, maximum: limit.maximum };
    match setrlimit(Resource::Nofile, raised) {
        Ok(()) => count(limit.maximum),
        Err(error) => {
            // Some systems have a smaller limit of their own beside an unlimited hard one.
            tracing::debug!(%error, "the limit on file descriptors could not be raised");
            count(limit.current)
        }
    }
}

fn count(limit: Option<u64>) -> u64 {
    limit.unwrap_or(u64::MAX)
}
