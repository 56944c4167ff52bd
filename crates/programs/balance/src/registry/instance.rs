//! What a server that registers through Consul's API has beyond an address: metadata, and health
//! checks of its own, each with a status. The server is unhealthy while any of them is critical.

use super::micros;
use super::probe::Probe;
use algorithms::balance::Micros;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::Duration;

/// A service instance in Consul's terms.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub struct Instance {
    /// Its `Meta`.
    pub meta: BTreeMap<String, String>,
    /// Its `TaggedAddresses`: a host and a port for each tag.
    pub tagged_addresses: BTreeMap<String, (String, u16)>,
    /// Its `EnableTagOverride`.
    pub enable_tag_override: bool,
    /// Its weight in SRV records while a check warns.
    pub warning_weight: Option<u32>,
    /// Its checks. At most one of them is a TTL check.
    pub checks: Vec<CheckSpec>,
}

/// The status of a check, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Status {
    /// The server is healthy.
    Passing,
    /// It still gets requests, but Consul's `passing` filter leaves it out.
    Warning,
    /// It is unhealthy.
    Critical,
}

/// The definition of a check.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct CheckSpec {
    /// Its `CheckID`.
    pub id: String,
    /// Its `Name`.
    pub name: String,
    /// Its `Notes`.
    pub notes: String,
    /// Its status before the first result.
    pub initial: Status,
    /// The server is deregistered when the check has been critical for so long.
    pub deregister_after: Option<Duration>,
    /// Whether it stays from an earlier registration, so that the latest one has not renewed its TTL.
    #[serde(default)]
    pub is_inherited: bool,
    /// How the balancer probes the server; `None` for a TTL check, where the server reports.
    pub schedule: Option<Schedule>,
}

/// What a check asks, and when.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Schedule {
    /// The question.
    pub probe: Probe,
    /// How often it is asked.
    pub every: Duration,
    /// How long the answer may take.
    pub timeout: Duration,
    /// The good results in a row that end a critical status.
    pub rise: u32,
    /// The bad results in a row that begin one.
    pub fall: u32,
}

/// A check with its latest result.
#[derive(Clone, Debug)]
pub struct CheckState {
    /// Its definition.
    pub spec: CheckSpec,
    /// Its status.
    pub status: Status,
    /// What the last probe or report said.
    pub output: String,
    /// The results in a row that contradict `status`.
    against: u32,
    /// When `status` was set.
    since: Micros,
    pub(super) due: Micros,
}

impl Status {
    /// Its name in Consul's API.
    pub fn name(self) -> &'static str {
        match self {
            Status::Passing => "passing",
            Status::Warning => "warning",
            Status::Critical => "critical",
        }
    }

    /// The status with this name.
    pub fn named(name: &str) -> Option<Status> {
        [Status::Passing, Status::Warning, Status::Critical]
            .into_iter()
            .find(|it| it.name() == name)
    }

    pub(super) fn of(good: bool) -> Status {
        if good { Status::Passing } else { Status::Critical }
    }
}

impl CheckState {
    /// A check that was just registered. It keeps the result of an `earlier` one with its ID.
    pub(super) fn new(spec: &CheckSpec, earlier: &[CheckState], now: Micros) -> CheckState {
        let spec = spec.clone();
        match earlier.iter().find(|it| it.spec.id == spec.id) {
            Some(earlier) if earlier.spec == spec => earlier.clone(),
            Some(earlier) => CheckState { spec, due: now, ..earlier.clone() },
            None => {
                let (status, output) = (spec.initial, String::new());
                CheckState { spec, status, output, against: 0, since: now, due: now }
            }
        }
    }

    /// Whether the server itself reports its status.
    pub fn is_ttl(&self) -> bool {
        self.spec.schedule.is_none()
    }

    /// Takes in a result. Returns whether the status changed.
    pub(super) fn record(&mut self, now: Micros, status: Status, output: &str) -> bool {
        output.clone_into(&mut self.output);
        let needed = match (&self.spec.schedule, self.status, status) {
            (_, old, new) if old == new => {
                self.against = 0;
                return false;
            }
            (Some(schedule), Status::Critical, _) => schedule.rise,
            (Some(schedule), _, Status::Critical) => schedule.fall,
            _ => 1,
        };
        self.against += 1;
        let changes = self.against >= needed;
        if changes {
            (self.status, self.against, self.since) = (status, 0, now);
        }
        changes
    }

    /// Whether it has been critical for so long that its server is to be deregistered.
    pub(super) fn is_expired(&self, now: Micros) -> bool {
        let is_over = |after| now.saturating_sub(self.since) > micros(after);
        self.status == Status::Critical && self.spec.deregister_after.is_some_and(is_over)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_expires_only_after_it_has_been_critical_for_the_whole_time() {
        let spec = CheckSpec {
            id: "ttl".into(),
            name: String::new(),
            notes: String::new(),
            initial: Status::Passing,
            deregister_after: Some(Duration::from_secs(60)),
            is_inherited: false,
            schedule: None,
        };
        let mut check = CheckState::new(&spec, &[], 0);
        assert!(!check.is_expired(100_000_000));
        check.record(100_000_000, Status::Critical, "");
        assert!(!check.is_expired(159_000_000) && check.is_expired(161_000_000));
    }
}
