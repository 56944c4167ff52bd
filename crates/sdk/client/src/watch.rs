//! Changes of keys, as they happen.

use crate::{Client, Options};
use resp_client::Error;
use resp_client::watch::{ROUND, Seen, Watched};
use std::time::{Duration, Instant};

/// Reports the changes of some keys, each once and in order, even if a node fails.
///
/// ```no_run
/// use std::time::Duration;
/// use underpin_client::{Options, Watcher};
///
/// let mut jobs = Watcher::prefix(Options::new(["127.0.0.1:6379"]), "job:");
/// loop {
///     let seen = jobs.wait(Duration::from_secs(60))?;
///     if seen.missed {
///         println!("some changes are not known any more: read all jobs again");
///     }
///     for change in seen.changes {
///         println!("{:?} is {:?} now", change.key, change.value);
///     }
/// }
/// # #[allow(unreachable_code)]
/// # Ok::<(), underpin_client::Error>(())
/// ```
#[derive(Debug)]
pub struct Watcher {
    client: Client,
    /// How long a reply may take, beyond the requested wait.
    timeout: Duration,
    keys: Watched,
    /// The version after which it continues.
    version: Option<String>,
}

impl Watcher {
    /// Watches one key.
    pub fn key(options: Options, name: &str) -> Watcher {
        Watcher::new(options, Watched::key(name))
    }

    /// Watches all keys with this prefix.
    pub fn prefix(options: Options, prefix: &str) -> Watcher {
        Watcher::new(options, Watched::prefix(prefix))
    }

    fn new(options: Options, keys: Watched) -> Watcher {
        Watcher { timeout: options.timeout, client: Client::new(options), keys, version: None }
    }

    /// Continues after a version that an earlier watcher has reached.
    #[must_use]
    pub fn after(self, version: &str) -> Watcher {
        Watcher { version: Some(version.to_owned()), ..self }
    }

    /// The version that it has reached; `None` before the first [`Watcher::wait`].
    pub fn version(&self) -> Option<&str> {
        self.version.as_deref()
    }

    /// Returns the next changes as soon as there are any, or no changes after `most`.
    pub fn wait(&mut self, most: Duration) -> Result<Seen, Error> {
        // There is no deadline if it would overflow.
        let end = Instant::now().checked_add(most);
        loop {
            let left = end.map_or(ROUND, |end| end.saturating_duration_since(Instant::now()));
            // The first request only fetches the starting version, so that a failover loses no
            // changes.
            let left = if self.version.is_some() { left.min(ROUND) } else { Duration::ZERO };
            let command = self.keys.command(self.version.as_deref(), left);
            let answer = self.client.call_within(self.timeout + left, &command)?;
            let (version, seen) = Seen::of(&answer)?;
            self.version = Some(version);
            if !seen.changes.is_empty()
                || seen.missed
                || end.is_some_and(|end| Instant::now() >= end)
            {
                return Ok(seen);
            }
        }
    }
}
