//! Changes of keys, as they happen.

use crate::command::Command;
use crate::error::Error;
use crate::pool::Pool;
use bytes::Bytes;
use handle::Word;
use std::sync::Arc;
use std::time::Duration;
use wire::resp::Value;

/// Which keys are watched.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watched {
    /// `KEY` or `PREFIX`.
    kind: &'static str,
    name: Bytes,
}

/// Reports the changes of some keys, each once and in order, even if a node fails. A node reports
/// what it has applied, so a partitioned node reports changes late.
pub struct Watch {
    pool: Arc<Pool>,
    /// How long a reply may take, beyond the requested wait.
    timeout: Duration,
    keys: Watched,
    version: String,
}

/// The result of one wait.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// The changes, oldest first.
    pub changes: Vec<Change>,
    /// Earlier changes are no longer available, so read the current state again.
    pub missed: bool,
}

/// A key that changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The key.
    pub key: Bytes,
    /// The version of this change.
    pub version: String,
    /// The new value; `None` if the key was deleted, or is not a string.
    pub value: Option<Bytes>,
    /// Its type, as `TYPE` says; `none` if it was deleted.
    pub kind: String,
}

/// The longest wait of one request, which bounds the time to notice a dead connection.
pub const ROUND: Duration = Duration::from_secs(20);

impl Watched {
    /// One key.
    pub fn key(name: impl Word) -> Watched {
        Watched { kind: "KEY", name: name.into_bytes() }
    }

    /// All keys with this prefix.
    pub fn prefix(prefix: impl Word) -> Watched {
        Watched { kind: "PREFIX", name: prefix.into_bytes() }
    }

    /// The command that asks for their changes after a version, or from now on. It waits up to
    /// `wait` for the first.
    pub fn command(&self, after: Option<&str>, wait: Duration) -> Command {
        let mut command = Command::read(["UNDERPIN.WATCH", self.kind]).word(self.name.clone());
        if let Some(version) = after {
            command = command.word("AFTER").word(version);
        }
        command.word("WAIT").word(wait.as_millis().to_string())
    }
}

impl Seen {
    /// Parses the reply to [`Watched::command`] into the version to continue from, and the changes.
    pub fn of(answer: &Value) -> Result<(String, Seen), Error> {
        read(answer).ok_or_else(|| Error::unexpected(answer, "a watcher"))
    }
}

impl Watch {
    pub(crate) async fn begin(
        pool: Arc<Pool>,
        timeout: Duration,
        keys: Watched,
    ) -> Result<Watch, Error> {
        let (version, _) =
            Seen::of(&pool.call(&keys.command(None, Duration::ZERO), timeout).await?)?;
        Ok(Watch::after(pool, timeout, keys, version))
    }

    pub(crate) fn after(
        pool: Arc<Pool>,
        timeout: Duration,
        keys: Watched,
        version: String,
    ) -> Watch {
        Watch { pool, timeout, keys, version }
    }

    /// The version that it has reached.
    pub fn version(&self) -> &str {
        &self.version
    }

    /// Returns the next changes as soon as there are any, or no changes after `most`. No change is
    /// lost on an error, or if the future is dropped.
    pub async fn wait(&mut self, most: Duration) -> Result<Seen, Error> {
        let end = self.pool.world.now().saturating_add(most);
        loop {
            let left = end.saturating_sub(self.pool.world.now()).min(ROUND);
            let command = self.keys.command(Some(&self.version), left);
            // If a node dies at the end of the wait, the next one waits as long again.
            let answer = self.pool.call(&command, self.timeout.saturating_add(2 * left)).await?;
            let (version, seen) = Seen::of(&answer)?;
            self.version = version;
            if !seen.changes.is_empty() || seen.missed || self.pool.world.now() >= end {
                return Ok(seen);
            }
        }
    }
}

fn read(answer: &Value) -> Option<(String, Seen)> {
    let Value::Array(parts) = answer else { return None };
    let [version, Value::Array(changes), missed] = &parts[..] else { return None };
    let change = |change: &Value| {
        let Value::Array(parts) = change else { return None };
        let [key, version, value, kind] = &parts[..] else { return None };
        Some(Change {
            key: Bytes::copy_from_slice(key.bytes()?),
            version: version.text()?.to_owned(),
            value: value.bytes().map(Bytes::copy_from_slice),
            kind: kind.text()?.to_owned(),
        })
    };
    let changes = changes.iter().map(change).collect::<Option<Vec<Change>>>()?;
    Some((version.text()?.to_owned(), Seen { changes, missed: missed.integer()? != 0 }))
}
