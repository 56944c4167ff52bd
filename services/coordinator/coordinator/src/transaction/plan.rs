//! Checks what a client sent, whichever API it came through, and builds a transaction from it.

use super::{Branch, Callback, Event, Mode, Operation, Options, Protocol, Status, Transaction};
use crate::error::{Error, Result};
use crate::store::ROW_BYTES_MAX;
use bytes::Bytes;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;

/// The longest gid or branch id. It is the width of the columns in DTM's barrier table.
pub const ID_BYTES_MAX: usize = 128;
/// The most branches in one transaction, after topics have been expanded.
pub const BRANCHES_MAX: usize = 256;
/// The longest address.
pub const URL_BYTES_MAX: usize = 2048;
/// The prefix of a message step that names a topic.
pub const TOPIC_PREFIX: &str = "topic://";
/// Ten years. The limit keeps sums of times far from overflow.
const SECONDS_MAX: i64 = 10 * 365 * 24 * 3600;

/// The body of `prepare`, `submit`, `abort` and `prepareWorkflow`, not yet checked.
#[derive(Clone, Debug, Default)]
pub struct Request {
    pub gid: String,
    pub trans_type: String,
    pub protocol: Protocol,
    pub steps: Vec<Step>,
    pub payloads: Vec<Bytes>,
    pub query_prepared: String,
    pub custom_data: String,
    pub wait_result: bool,
    pub concurrent: bool,
    pub timeout_to_fail: i64,
    pub retry_interval: i64,
    pub request_timeout: i64,
    pub retry_limit: i64,
    pub branch_headers: BTreeMap<String, String>,
    pub rollback_reason: String,
    /// The final `status`, `rollback_reason` and `result` of a workflow.
    pub req_extra: BTreeMap<String, String>,
}

/// One step of a saga or message.
#[derive(Clone, Debug, Default, Deserialize)]
pub struct Step {
    pub action: String,
    #[serde(default)]
    pub compensate: Option<String>,
}

/// The subscribers' addresses of each topic that a request names.
pub type Subscribers = BTreeMap<String, Vec<String>>;

/// What `custom_data` may hold.
#[derive(Default, Deserialize)]
#[serde(default)]
struct CustomData {
    concurrent: bool,
    orders: Option<BTreeMap<usize, Vec<usize>>>,
    delay: i64,
    name: String,
    data: Option<String>,
}

impl Request {
    /// Checks the two fields that every request has.
    pub fn mode(&self) -> Result<Mode> {
        check_id("gid", &self.gid)?;
        parse_mode(&self.trans_type)
    }

    /// The topics that its steps name.
    pub fn topics(&self) -> impl Iterator<Item = &str> {
        self.steps.iter().filter_map(|step| step.action.strip_prefix(TOPIC_PREFIX))
    }

    /// A hash of its steps and payloads.
    pub fn fingerprint(&self) -> u64 {
        let urls = self.steps.iter().flat_map(|step| {
            [step.action.as_bytes(), step.compensate.as_deref().unwrap_or_default().as_bytes()]
        });
        let parts = urls.chain(self.payloads.iter().map(|payload| &payload[..]));
        parts.fold(0, |hash, part| base::checksum::hash64(part, hash))
    }

    /// How long a message is to be held back.
    pub fn delay_ms(&self) -> Result<u64> {
        Ok(seconds("custom_data.delay", self.custom()?.delay)?.unwrap_or(0))
    }

    /// The transaction that this request creates if its gid is new.
    pub fn build(&self, status: Status, topics: &Subscribers, now_ms: u64) -> Result<Transaction> {
        let mode = self.mode()?;
        let custom = self.custom()?;
        let branches = match mode {
            Mode::Saga => self.saga_branches(&custom)?,
            Mode::Msg => self.message_branches(topics)?,
            Mode::Tcc | Mode::Xa | Mode::Workflow if self.steps.is_empty() => Vec::new(),
            Mode::Tcc | Mode::Xa | Mode::Workflow => {
                let problem = "only a saga or a msg has steps; use registerBranch";
                return Err(Error::invalid("steps", problem));
            }
        };
        let what = status.name().to_owned();
        Ok(Transaction {
            gid: self.gid.clone(),
            mode,
            status,
            options: self.options(mode, &custom)?,
            fingerprint: self.fingerprint(),
            branches,
            callback: self.callback(mode, status, custom)?,
            progress: Vec::new(),
            result: String::new(),
            rollback_reason: String::new(),
            stuck: false,
            created_ms: now_ms,
            wake_ms: Some(now_ms),
            history: vec![Event { at_ms: now_ms, what, user: None, reason: String::new() }],
        })
    }

    fn custom(&self) -> Result<CustomData> {
        match self.custom_data.as_str() {
            "" => Ok(CustomData::default()),
            text => parse_json("custom_data", text.as_bytes()),
        }
    }

    fn options(&self, mode: Mode, custom: &CustomData) -> Result<Options> {
        let retry_limit = u32::try_from(self.retry_limit).map_err(|_| {
            Error::invalid("retry_limit", format!("{} is not a count", self.retry_limit))
        })?;
        if self.request_timeout > 3600 {
            return Err(Error::invalid("request_timeout", "the limit is 3600 seconds"));
        }
        for (name, value) in &self.branch_headers {
            check_header(name, value)?;
        }
        Ok(Options {
            protocol: self.protocol,
            timeout_ms: seconds("timeout_to_fail", self.timeout_to_fail)?,
            retry_interval_ms: seconds("retry_interval", self.retry_interval)?,
            request_timeout_ms: seconds("request_timeout", self.request_timeout)?,
            retry_limit: (retry_limit > 0).then_some(retry_limit),
            delay_ms: if mode == Mode::Msg { self.delay_ms()? } else { 0 },
            // As in DTM, a saga is concurrent by its custom data and a message by its option.
            concurrent: if mode == Mode::Saga { custom.concurrent } else { self.concurrent },
            headers: self.branch_headers.clone(),
        })
    }

    fn check_steps(&self) -> Result<()> {
        let (steps, payloads) = (self.steps.len(), self.payloads.len());
        if steps > BRANCHES_MAX {
            let problem = format!("there are {steps}, and the limit is {BRANCHES_MAX}");
            return Err(Error::invalid("steps", problem));
        }
        if steps != payloads {
            let problem = format!("there are {payloads} for {steps} steps; send one for each step");
            return Err(Error::invalid("payloads", problem));
        }
        Ok(())
    }

    fn saga_branches(&self, custom: &CustomData) -> Result<Vec<Branch>> {
        self.check_steps()?;
        let steps = self.steps.iter().zip(&self.payloads).enumerate();
        let mut branches: Vec<Branch> = steps
            .map(|(index, (step, payload))| {
                let compensate = step.compensate.clone().unwrap_or_default();
                branch(format!("{:02}", index + 1), payload, step.action.clone(), compensate)
            })
            .collect();
        for (&step, after) in custom.orders.iter().flatten().filter(|_| custom.concurrent) {
            // Waiting only for earlier steps rules out cycles.
            if step >= branches.len() || after.iter().any(|&earlier| earlier >= step) {
                let problem = format!(
                    "step {step} waits for {after:?}, but steps count from 0, there are {}, and \
                     each may wait only for earlier ones",
                    branches.len()
                );
                return Err(Error::invalid("custom_data.orders", problem));
            }
            branches[step].after = (0..step).filter(|earlier| after.contains(earlier)).collect();
        }
        Ok(branches)
    }

    fn message_branches(&self, topics: &Subscribers) -> Result<Vec<Branch>> {
        self.check_steps()?;
        let mut branches = Vec::new();
        for (index, (step, payload)) in self.steps.iter().zip(&self.payloads).enumerate() {
            let urls = match step.action.strip_prefix(TOPIC_PREFIX) {
                None => std::slice::from_ref(&step.action),
                Some(topic) => {
                    topics.get(topic).filter(|urls| !urls.is_empty()).ok_or_else(|| {
                        let problem = format!("the topic {topic:?} has no subscribers");
                        Error::invalid(&format!("steps[{index}].action"), problem)
                    })?
                }
            };
            for (number, url) in urls.iter().enumerate() {
                let id = match urls.len() {
                    1 => format!("{:02}", index + 1),
                    _ => format!("{:02}-{:02}", index + 1, number + 1),
                };
                branches.push(branch(id, payload, url.clone(), String::new()));
            }
            if branches.len() > BRANCHES_MAX {
                let problem = format!("with all subscribers there are over {BRANCHES_MAX} calls");
                return Err(Error::invalid("steps", problem));
            }
        }
        // Checked before the row is encoded, which copies the payload for each subscriber.
        if branches.iter().map(|branch| branch.payload.len()).sum::<usize>() > ROW_BYTES_MAX {
            let problem = format!("with all subscribers they have over {ROW_BYTES_MAX} bytes");
            return Err(Error::invalid("payloads", problem));
        }
        Ok(branches)
    }

    fn callback(&self, mode: Mode, status: Status, custom: CustomData) -> Result<Option<Callback>> {
        if status != Status::Prepared || !matches!(mode, Mode::Msg | Mode::Workflow) {
            return Ok(None);
        }
        if self.query_prepared.is_empty() {
            let problem = "is missing; the coordinator calls this address if no submit arrives";
            return Err(Error::invalid("query_prepared", problem));
        }
        let operation = Operation::new(self.query_prepared.clone());
        if mode == Mode::Msg {
            return Ok(Some(Callback { op: "msg".into(), payload: Bytes::new(), operation }));
        }
        check_id("custom_data.name", &custom.name)?;
        let data = base::base64::decode(&custom.data.unwrap_or_default())
            .ok_or_else(|| Error::invalid("custom_data.data", "is not base64"))?;
        Ok(Some(Callback { op: custom.name, payload: data.into(), operation }))
    }
}

/// A branch that has not been called yet.
pub fn branch(id: String, payload: &Bytes, forward: String, backward: String) -> Branch {
    Branch {
        id,
        payload: payload.clone(),
        after: Vec::new(),
        forward: Operation::new(forward),
        backward: Operation::new(backward),
    }
}

/// Reads `trans_type`.
pub fn parse_mode(name: &str) -> Result<Mode> {
    Mode::named(name).ok_or_else(|| {
        let problem = format!("got {name:?}, expected saga, tcc, xa, msg or workflow");
        Error::invalid("trans_type", problem)
    })
}

/// Checks a gid, branch id or other name.
pub fn check_id(field: &str, id: &str) -> Result<()> {
    if id.is_empty() {
        Err(Error::invalid(field, "is missing or empty"))
    } else if id.len() > ID_BYTES_MAX {
        let problem = format!("has {} bytes, and the limit is {ID_BYTES_MAX}", id.len());
        Err(Error::invalid(field, problem))
    } else if id.contains(char::is_control) {
        Err(Error::invalid(field, "contains a control character"))
    } else {
        Ok(())
    }
}

/// Parses JSON, with an error that names the field at fault below `name`.
pub fn parse_json<T: DeserializeOwned>(name: &str, json: &[u8]) -> Result<T> {
    let mut reader = serde_json::Deserializer::from_slice(json);
    let value = serde_path_to_error::deserialize(&mut reader)
        .map_err(|error| Error::at_path(name, &error))?;
    reader.end().map_err(|error| Error::invalid(name, error))?;
    Ok(value)
}

fn check_header(name: &str, value: &str) -> Result<()> {
    // These would change where a call goes or how its body is framed.
    const RESERVED: [&str; 7] =
        ["host", "content-length", "transfer-encoding", "connection", "upgrade", "te", "expect"];
    let problem = if http::HeaderName::try_from(name).is_err() {
        "is not a valid header name"
    } else if http::HeaderValue::from_bytes(value.as_bytes()).is_err() {
        "has a value that a header cannot carry"
    } else if RESERVED.iter().any(|reserved| name.eq_ignore_ascii_case(reserved)) {
        "is set by the coordinator"
    } else {
        return Ok(());
    };
    Err(Error::invalid("branch_headers", format!("{name:?} {problem}")))
}

/// Converts seconds to milliseconds. Zero means the default.
fn seconds(field: &str, value: i64) -> Result<Option<u64>> {
    match value {
        0 => Ok(None),
        1..=SECONDS_MAX => Ok(Some(value.unsigned_abs() * 1000)),
        _ => {
            Err(Error::invalid(field, format!("got {value}, expected 0 to {SECONDS_MAX} seconds")))
        }
    }
}
