//! The clients of SQL, Kafka, S3 and the other protocols. They are real libraries, each in a Python
//! process that checks its own history (`clients/harness.py` has the conventions).

use crate::load::Counts;
use crate::servers::{Place, underpin};
use serde_json::Value as Json;
use std::collections::BTreeMap;
use std::process::{Command, Stdio};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use underpin_e2e::process::Process;
use underpin_e2e::{place, wait};

const SCRIPTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/clients");
/// Longer than a client's own patience, so that it can say what it has waited for.
const PATIENCE: Duration = Duration::from_secs(400);

/// A process with clients.
pub struct Clients(Process);

/// What it has seen.
#[derive(Debug)]
pub struct Report {
    /// Requests, by what became of them.
    pub counts: Counts,
    /// For each client, when it was answered, since the Unix epoch.
    pub answered: Vec<Vec<Duration>>,
    /// How often each error has occurred.
    pub errors: BTreeMap<String, u64>,
    /// How much there was to check.
    pub checked: Vec<(String, u64)>,
    /// What is wrong.
    pub violations: Vec<String>,
}

/// The time since the Unix epoch, which is the clients' clock too.
pub fn now() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

impl Clients {
    /// Starts a script with its arguments.
    pub fn start(place: &Place, login: &underpin::Login, words: &[&str]) -> Clients {
        let hosts = (0..place.nodes).map(|node| place.net.client_address(node).to_string());
        let mut command = Command::new(place::python());
        command.arg("-B").args(words).current_dir(SCRIPTS).env_clear();
        command.env("HOME", &place.folder).envs([
            ("CHAOS_HOSTS", &*Vec::from_iter(hosts).join(",")),
            ("CHAOS_USER", login.user),
            ("CHAOS_PASSWORD", login.password),
            ("AWS_ACCESS_KEY_ID", login.key_id.as_str()),
            ("AWS_SECRET_ACCESS_KEY", login.key_secret.as_str()),
            ("AWS_EC2_METADATA_DISABLED", "true"),
        ]);
        let log = place.folder.join(words.join("-").replace(".py", "") + ".log");
        Clients(Process::start_reading(&mut command, &log, Stdio::piped()))
    }

    /// Waits until each of its clients has been answered.
    pub fn await_ready(&mut self) -> Result<(), String> {
        self.line(|line| line == "ready").map(drop)
    }

    /// Tells it that the faults are over.
    pub fn make_peace(&mut self) {
        self.0.end_input();
    }

    /// Waits until it has finished and checked its history.
    pub fn report(mut self) -> Result<Report, String> {
        let line = self.line(|line| line.starts_with("{\"answered\"") && line.ends_with("]}"))?;
        let json: Json = serde_json::from_str(&line).map_err(|error| error.to_string())?;
        let entries = |name: &str| json[name].as_object().cloned().unwrap_or_default().into_iter();
        let counted = |name| entries(name).map(|(key, count)| (key, count.as_u64().unwrap_or(0)));
        let list = |value: &Json| value.as_array().cloned().unwrap_or_default().into_iter();
        let times = |(_, times): (String, Json)| {
            list(&times).filter_map(|at| at.as_f64()).map(Duration::from_secs_f64).collect()
        };
        let answered: Vec<Vec<Duration>> = entries("answered").map(times).collect();
        let number = |name: &str| json[name].as_u64().unwrap_or(0);
        let ok = answered.iter().map(|times| times.len() as u64).sum();
        let text = |value: Json| value.as_str().map(str::to_owned);
        Ok(Report {
            counts: Counts { ok, not_done: number("not_done"), unknown: number("unknown") },
            answered,
            errors: counted("errors").collect(),
            checked: counted("checked").collect(),
            violations: list(&json["violations"]).filter_map(text).collect(),
        })
    }

    fn line(&mut self, is_wanted: fn(&str) -> bool) -> Result<String, String> {
        let found = wait::within(PATIENCE, || {
            let has_ended = self.0.ended().is_some();
            let line = self.0.out().lines().find(|line| is_wanted(line)).map(str::to_owned);
            (has_ended || line.is_some()).then_some(line)
        });
        found.flatten().ok_or_else(|| format!("the clients have failed:\n{}", self.0.said()))
    }
}

impl Report {
    /// The longest time between two answers to one client that ends after `since`.
    pub fn longest_pause(&self, since: Duration) -> Duration {
        let pairs = self.answered.iter().flat_map(|times| times.windows(2));
        let pauses = pairs.filter(|pair| pair[1] > since).map(|it| it[1].saturating_sub(it[0]));
        pauses.max().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_of_one_client_counts_although_others_are_answered() {
        let seconds = |times: &[u64]| times.iter().copied().map(Duration::from_secs).collect();
        let report = Report {
            counts: Counts::default(),
            answered: vec![seconds(&[0, 9, 10, 11, 12, 13, 14]), seconds(&[10, 11, 14])],
            errors: BTreeMap::new(),
            checked: Vec::new(),
            violations: Vec::new(),
        };
        assert_eq!(report.longest_pause(Duration::from_secs(10)), Duration::from_secs(3));
    }
}
