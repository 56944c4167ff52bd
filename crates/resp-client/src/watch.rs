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

/// Tells what changes among some keys: each change once and in order, also after a node has died. A node
/// tells what it has applied, so one that is cut off from the others is late.
pub struct Watch {
    pool: Arc<Pool>,
    /// How long an answer may take that is due.
    timeout: Duration,
    keys: Watched,
    version: String,
}

/// What a watcher is told.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Seen {
    /// The changes, oldest first.
    pub changes: Vec<Change>,
    /// Others came before them that are not known any more: read what there is.
    pub missed: bool,
}

/// A key that changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// The key.
    pub key: Bytes,
    /// The version that this made.
    pub version: String,
    /// What it is now; none if it was deleted, or is of another type than a string.
    pub value: Option<Bytes>,
    /// Its type, as `TYPE` says; `none` if it was deleted.
    pub kind: String,
}

/// How long one request waits: dead connections are noticed after so long.
pub const ROUND: Duration = Duration::from_secs(20);

impl Watched {
    /// One key.
    pub fn key(name: impl Word) -> Watched {
        Watched { kind: "KEY", name: name.into_bytes() }
    }

    /// All keys that begin so.
    pub fn prefix(prefix: impl Word) -> Watched {
        Watched { kind: "PREFIX", name: prefix.into_bytes() }
    }

    /// Asks for their changes after a version, or from now on, and waits so long for the first.
    pub fn command(&self, after: Option<&str>, wait: Duration) -> Command {
        let mut command = Command::read(["UNDERPIN.WATCH", self.kind]).word(self.name.clone());
        if let Some(version) = after {
            command = command.word("AFTER").word(version);
        }
        command.word("WAIT").word(wait.as_millis().to_string())
    }
}

impl Seen {
    /// What the answer to [`Watched::command`] says, after the version to go on from.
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

    /// The version that it has come to.
    pub fn version(&self) -> &str {
        &self.version
    }

    /// The next changes: as soon as there are some, or none after so long. Neither an error nor a dropped
    /// future loses any.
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
