//! What the active archiver tells the nodes, which warn of a broken archive, and the web page.
//!
//! It keeps two JSON objects beside its lease, in a bucket that is not archived, so they cause no point.
//! `archiver/ID` describes the process. `progress/ID` describes the archive, and so stays true while a
//! successor starts or fails.

use super::{Forget, Run};
use crate::backup::{buckets, now_ms};
use client::{Client, Command, Options};
use cmdline::Done;
use kit::cli::report::{Exit, Failed, put};
use serde_json::{Value, json};

/// Longer messages of failures are cut.
const FAILURE_CHARS_MAX: usize = 1_000;
/// How long the nodes warn of damage, in seconds.
const DAMAGE_LASTS_S: &str = "86400";

pub struct Status {
    id: String,
    archiver: Value,
    /// Until it is stored.
    progress: Option<Value>,
    damage: Option<String>,
}

impl Status {
    /// `owner` is the value that the lease has while this archiver holds it.
    pub fn new(id: &str, owner: &str, location: &str, args: &Run) -> Status {
        let every_ms = args.every.as_millis() as u64;
        let archiver = json!({
            "owner": owner, "location": location, "every_ms": every_ms, "is_once": args.once,
        });
        Status { id: id.to_owned(), archiver, progress: None, damage: None }
    }

    /// Notes that a file which the newest point needs is damaged.
    pub fn set_damage(&mut self, flaw: &str) {
        self.damage = Some(flaw.chars().take(FAILURE_CHARS_MAX).collect());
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
        self.damage.take_if(|flaw| {
            let key = format!("damage/{}", self.id);
            client.call(&Command::write(["SET", &key, flaw, "EX", DAMAGE_LASTS_S])).is_ok()
        });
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

/// The ids of the archives that the cluster knows at a location. There is at least one.
pub fn ids_at(options: &Options, location: &str) -> Result<Vec<String>, Failed> {
    let all = buckets::system(&mut Client::new(options.clone()))?.unwrap_or_default();
    let (mut known, mut ids) = (Vec::new(), Vec::new());
    if all.iter().any(|bucket| bucket.name == buckets::OWN) {
        let mut client = buckets::open_own(options)?;
        let mut call = |command: Command| client.call(&command).map_err(Failed::call);
        let keys = call(Command::read(["KEYS", "archiver/*"]))?;
        for key in keys.items().unwrap_or_default().iter().filter_map(client::Value::text) {
            let archiver = call(Command::read(["GET", key]))?;
            let archiver: Value =
                archiver.text().and_then(|it| it.parse().ok()).unwrap_or_default();
            known.extend(archiver["location"].as_str().map(str::to_owned));
            if archiver["location"] == location {
                ids.push(key.trim_start_matches("archiver/").to_owned());
            }
        }
    }
    if ids.is_empty() {
        let failed = Failed::new(Exit::No, format!("no archive at {location} is known"));
        return Err(known.into_iter().fold(failed, |failed, it| failed.line("known", it)));
    }
    Ok(ids)
}

/// Deletes what the cluster knows of the archives at a location.
pub fn forget(args: &Forget) -> Done {
    let name = Some(wire::visitor::MAINTENANCE.into());
    let options = Options { name, ..args.connect.options(0)? };
    for id in ids_at(&options, &args.location)? {
        let keys = ["archiver", "progress", "damage", "last"].map(|it| format!("{it}/{id}"));
        let delete = keys.iter().fold(Command::repeatable(["DEL"]), |all, key| all.word(key));
        buckets::open_own(&options)?.call(&delete).map_err(Failed::call)?;
    }
    put(&format!("the cluster has forgotten {}; its files are as they were", args.location))
}
