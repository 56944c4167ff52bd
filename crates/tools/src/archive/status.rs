//! What the active archiver tells the web page.
//!
//! It keeps two JSON objects beside its lease, in a bucket that is not archived, so they cause no point.
//! `archiver/ID` describes the process. `progress/ID` describes the archive, and so stays true while a
//! successor starts or fails. Older archivers write neither, which the page sees by the lease's owner.

use crate::backup::now_ms;
use client::{Client, Command};
use serde_json::{Value, json};
use std::time::Duration;

/// Longer messages of failures are cut.
const FAILURE_CHARS_MAX: usize = 1_000;

pub struct Status {
    id: String,
    archiver: Value,
    /// Until it is stored.
    progress: Option<Value>,
}

impl Status {
    /// `owner` is the value that the lease has while this archiver holds it.
    pub fn new(id: &str, owner: &str, location: &str, every: Duration) -> Status {
        let every_ms = every.as_millis() as u64;
        let archiver = json!({"owner": owner, "location": location, "every_ms": every_ms});
        Status { id: id.to_owned(), archiver, progress: None }
    }

    /// The newest point has all that was acknowledged before `current_ms`.
    pub fn advance(&mut self, point: u64, point_ms: u64, current_ms: u64) {
        self.progress =
            Some(json!({"point": point, "point_ms": point_ms, "current_ms": current_ms}));
    }

    /// Notes why the last attempt has failed, or that it has not.
    pub fn set_failure(&mut self, what: Option<&str>) {
        let since_ms = self.archiver["failure"]["since_ms"].as_u64().unwrap_or_else(now_ms);
        self.archiver["failure"] = what.map_or(Value::Null, |what| {
            let what = String::from_iter(what.chars().take(FAILURE_CHARS_MAX));
            json!({"what": what, "since_ms": since_ms})
        });
    }

    /// Archiving does not depend on this, so an error only leaves it to the next call.
    pub fn store(&mut self, client: &mut Client) {
        let mut set = |name: &str, value: &Value| {
            let key = format!("{name}/{}", self.id);
            client.call(&Command::write(["SET", &key, &value.to_string()])).is_ok()
        };
        if self.progress.as_ref().is_none_or(|progress| set("progress", progress)) {
            self.progress = None;
            set("archiver", &self.archiver);
        }
    }
}
