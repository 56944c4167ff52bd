//! The state machine of one global transaction. It does no I/O and reads no clock.
//!
//! ```text
//!             submit               every forward call succeeded
//!  prepared ---------> submitted -------------------------------> succeed
//!     |                    | (saga only: FAILURE, timeout, retry limit, operator)
//!     | abort, timeout     v           every backward call succeeded
//!     +--------------> aborting --------------------------------> failed
//! ```
//!
//! All modes share one shape. A transaction has branches, and a branch has a forward operation
//! (action, confirm, commit) and a backward operation (compensate, cancel, rollback). Messages and
//! workflows also have a callback, which the coordinator calls when the client has gone quiet.
//!
//! [`requests`] holds what clients and operators do to a transaction, and [`progress`] decides
//! which calls are due and records their outcomes. The caller must store the transaction before it
//! makes the calls that [`progress::advance`] returned. That rule gives these invariants:
//!
//! - A participant hears a decision only after the decision is durable.
//! - An action that may have reached its participant has `attempts > 0`, so it is compensated.
//! - Attempt counts survive a crash.

pub mod plan;
pub mod progress;
pub mod requests;
#[cfg(test)]
mod tests;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A global transaction, as it is stored. Times are milliseconds since the Unix epoch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    pub gid: String,
    pub mode: Mode,
    pub status: Status,
    pub options: Options,
    /// A hash of the steps as the client sent them. It tells a repeat from a reused gid.
    pub fingerprint: u64,
    pub branches: Vec<Branch>,
    /// The check-back of a message, or the address that resumes a workflow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub callback: Option<Callback>,
    /// The steps that a workflow has recorded.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub progress: Vec<WorkflowStep>,
    /// What a finished workflow returned.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub result: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub rollback_reason: String,
    /// Whether one of its calls has gone without success for longer than the policy allows.
    #[serde(default, skip_serializing_if = "is_default")]
    pub stuck: bool,
    pub created_ms: u64,
    /// When it next needs attention. This is `None` exactly when it has finished.
    pub wake_ms: Option<u64>,
    /// Changes of status and interventions, oldest first.
    pub history: Vec<Event>,
}

/// The protocol that a transaction follows. DTM calls this `trans_type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    Saga,
    Tcc,
    Xa,
    Msg,
    Workflow,
}

/// Where a transaction stands. The names are those on DTM's wire.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Status {
    Prepared,
    Submitted,
    Aborting,
    Succeed,
    Failed,
}

/// The API through which a transaction arrived. It decides how addresses are read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Protocol {
    #[default]
    Http,
    Grpc,
    JsonRpc,
}

/// What the client chose for one transaction. `None` means the coordinator's default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Options {
    #[serde(skip_serializing_if = "is_default")]
    pub protocol: Protocol,
    #[serde(skip_serializing_if = "is_default")]
    pub timeout_ms: Option<u64>,
    #[serde(skip_serializing_if = "is_default")]
    pub retry_interval_ms: Option<u64>,
    #[serde(skip_serializing_if = "is_default")]
    pub request_timeout_ms: Option<u64>,
    /// How many retries a saga's actions have between them before the saga is rolled back.
    #[serde(skip_serializing_if = "is_default")]
    pub retry_limit: Option<u32>,
    /// How long after its creation a message is held back.
    #[serde(skip_serializing_if = "is_default")]
    pub delay_ms: u64,
    /// Whether branches wait only for those in [`Branch::after`], and not for their neighbor.
    #[serde(skip_serializing_if = "is_default")]
    pub concurrent: bool,
    #[serde(skip_serializing_if = "is_default")]
    pub headers: BTreeMap<String, String>,
}

/// One participant's part of a transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Branch {
    pub id: String,
    #[serde(with = "base64")]
    pub payload: Bytes,
    /// In a concurrent saga, the earlier branches that must succeed first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub after: Vec<usize>,
    pub forward: Operation,
    /// A message has no backward operation, so its address is empty.
    pub backward: Operation,
}

/// The call that asks a quiet client what became of its transaction.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Callback {
    /// The value of `op`: `msg`, or the workflow's name.
    pub op: String,
    #[serde(with = "base64")]
    pub payload: Bytes,
    pub operation: Operation,
}

/// One address to call until it gives a final answer, and how that has gone so far.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Operation {
    /// An empty address succeeds without a call.
    pub url: String,
    #[serde(skip_serializing_if = "is_default")]
    pub state: State,
    /// Calls that were begun. It is raised before the call is made.
    #[serde(skip_serializing_if = "is_default")]
    pub attempts: u32,
    /// Errors in a row, which is the exponent of the backoff.
    #[serde(skip_serializing_if = "is_default")]
    pub errors: u32,
    /// No call begins before this time. During a call it is the end of the caller's lease.
    #[serde(skip_serializing_if = "is_default")]
    pub due_ms: u64,
    #[serde(skip_serializing_if = "is_default")]
    pub started_ms: Option<u64>,
    #[serde(skip_serializing_if = "is_default")]
    pub finished_ms: Option<u64>,
    #[serde(skip_serializing_if = "is_default")]
    pub last_error: String,
}

/// Where an operation stands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// It has not been called yet, or it waits for a retry.
    #[default]
    Waiting,
    /// Some node is calling it, or was when it crashed.
    Calling,
    Succeeded,
    /// The participant answered FAILURE, and the operation is one that may refuse.
    Refused,
}

/// The result of one step of a workflow, which the workflow skips when it is resumed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkflowStep {
    pub branch_id: String,
    pub op: String,
    pub succeeded: bool,
    #[serde(with = "base64")]
    pub data: Bytes,
    pub at_ms: u64,
}

/// An entry in a transaction's history.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Event {
    pub at_ms: u64,
    /// The new status, or the operator's action.
    pub what: String,
    /// The operator, if the event is an intervention.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub reason: String,
}

/// The most events that a transaction keeps. Only repeated interventions can reach it.
const HISTORY_MAX: usize = 64;

impl Transaction {
    /// When it finished, if it has.
    pub fn finished_ms(&self) -> Option<u64> {
        self.history.last().filter(|_| self.status.is_final()).map(|event| event.at_ms)
    }

    /// Whether a call has been made in vain and is going to be made again.
    pub fn waits_for_retry(&self) -> bool {
        let pending = progress::pending(self).into_iter();
        let mut operations = pending.map(|target| progress::operation(self, target));
        operations.any(|operation| operation.state == State::Waiting && operation.attempts > 0)
    }

    fn set_status(&mut self, status: Status, now_ms: u64) {
        assert!(!self.status.is_final(), "{:?} changes after it has finished", self.gid);
        self.status = status;
        let what = status.name().to_owned();
        self.log(Event { at_ms: now_ms, what, user: None, reason: String::new() });
    }

    /// Decides to roll back.
    fn abort(&mut self, reason: &str, now_ms: u64) {
        self.rollback_reason = shorten(reason);
        self.set_status(Status::Aborting, now_ms);
    }

    fn log(&mut self, event: Event) {
        if self.history.len() == HISTORY_MAX {
            self.history.remove(HISTORY_MAX / 2);
        }
        self.history.push(event);
    }
}

impl Mode {
    /// The value of `trans_type`.
    pub fn name(self) -> &'static str {
        match self {
            Mode::Saga => "saga",
            Mode::Tcc => "tcc",
            Mode::Xa => "xa",
            Mode::Msg => "msg",
            Mode::Workflow => "workflow",
        }
    }

    /// The mode with this name.
    pub fn named(name: &str) -> Option<Mode> {
        let all = [Mode::Saga, Mode::Tcc, Mode::Xa, Mode::Msg, Mode::Workflow];
        all.into_iter().find(|mode| mode.name() == name)
    }

    /// The values of `op` for a branch's forward and backward operations.
    pub fn ops(self) -> (&'static str, &'static str) {
        match self {
            Mode::Saga | Mode::Msg | Mode::Workflow => ("action", "compensate"),
            Mode::Tcc => ("confirm", "cancel"),
            Mode::Xa => ("commit", "rollback"),
        }
    }
}

impl Status {
    /// The value of `status`.
    pub fn name(self) -> &'static str {
        match self {
            Status::Prepared => "prepared",
            Status::Submitted => "submitted",
            Status::Aborting => "aborting",
            Status::Succeed => "succeed",
            Status::Failed => "failed",
        }
    }

    /// The status with this name.
    pub fn named(name: &str) -> Option<Status> {
        use Status::{Aborting, Failed, Prepared, Submitted, Succeed};
        [Prepared, Submitted, Aborting, Succeed, Failed].into_iter().find(|s| s.name() == name)
    }

    /// Whether a transaction with this status has finished.
    pub fn is_final(self) -> bool {
        matches!(self, Status::Succeed | Status::Failed)
    }
}

impl Operation {
    fn new(url: String) -> Operation {
        Operation { url, ..Operation::default() }
    }

    /// Whether it has its final answer.
    pub fn is_done(&self) -> bool {
        matches!(self.state, State::Succeeded | State::Refused)
    }
}

/// Cuts a reason or a participant's error to a length that is worth storing.
fn shorten(text: &str) -> String {
    text[..text.floor_char_boundary(300)].to_owned()
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// Payloads that arrive over gRPC are not text.
mod base64 {
    use bytes::Bytes;
    use serde::{Deserialize, Deserializer, Serializer, de::Error};

    pub fn serialize<S: Serializer>(bytes: &Bytes, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_str(&base::base64::encode(bytes))
    }

    pub fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Bytes, D::Error> {
        let bytes = base::base64::decode(&String::deserialize(from)?);
        bytes.map(Bytes::from).ok_or_else(|| D::Error::custom("a payload is not base64"))
    }
}
