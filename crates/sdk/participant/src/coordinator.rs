//! A client that starts global transactions.

use crate::call::{Call, Error, Result};
use crate::http::{self, Agent};
use base::Backoff;
use serde_json::{Map, Value, json};
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

/// How long one request may take.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a request is repeated while no node gives a clear answer.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The coordinator, reached through the HTTP port of any node. It is cheap to clone.
///
/// Every request is idempotent, so one without a clear answer is sent again, to the next node, for
/// 30 seconds. Then it fails with [`Error::Unavailable`].
#[derive(Clone)]
pub struct Coordinator {
    agent: Agent,
    urls: Vec<String>,
    next: Arc<AtomicUsize>,
    authorization: Option<String>,
    options: Map<String, Value>,
}

/// One step of a saga or message.
#[derive(Clone, Debug, Default)]
pub struct Step {
    /// The address of its action.
    pub action: String,
    /// The address of its compensation. It is empty for a message, or if there is nothing to undo.
    pub compensate: String,
    /// The body of both calls.
    pub payload: Value,
}

/// A message for a topic of the type `transaction`.
#[derive(Clone, Debug, Default)]
pub struct HalfMessage {
    /// The topic.
    pub topic: String,
    /// The body.
    pub body: Vec<u8>,
    /// What chooses its partition.
    pub key: Option<String>,
    /// What consumers can filter by.
    pub tag: Option<String>,
}

/// A TCC or XA transaction that is prepared.
#[derive(Debug)]
pub struct Branches<'a> {
    coordinator: &'a Coordinator,
    gid: &'a str,
    count: usize,
}

impl Coordinator {
    /// A client for the nodes with these URLs, such as `http://127.0.0.1:7480`.
    pub fn new<S: AsRef<str>>(endpoints: impl IntoIterator<Item = S>) -> Coordinator {
        let url = |endpoint: S| {
            endpoint.as_ref().trim_end_matches('/').trim_end_matches("/api/dtmsvr").to_owned()
        };
        Coordinator {
            agent: http::agent(REQUEST_TIMEOUT),
            urls: endpoints.into_iter().map(url).collect(),
            next: Arc::default(),
            authorization: None,
            options: Map::new(),
        }
    }

    /// The same client, logged in as a user of the cluster.
    #[must_use]
    pub fn with_login(mut self, user: &str, password: &str) -> Coordinator {
        let secret = base::base64::encode(format!("{user}:{password}").as_bytes());
        self.authorization = Some(format!("Basic {secret}"));
        self
    }

    /// The same client with one of DTM's options, such as `wait_result` or `timeout_to_fail`, for
    /// every transaction that it starts.
    #[must_use]
    pub fn with_option(mut self, name: &str, value: impl Into<Value>) -> Coordinator {
        self.options.insert(name.to_owned(), value.into());
        self
    }

    /// A new id for a global transaction.
    pub fn new_gid() -> String {
        uuid::Uuid::new_v4().simple().to_string()
    }

    /// Submits a saga.
    pub fn saga(&self, gid: &str, steps: &[Step]) -> Result<()> {
        self.post("submit", &self.body(gid, "saga", steps))
    }

    /// Sends a two-phase message if, and only if, a local transaction commits.
    ///
    /// `local` must run that transaction through a barrier, with the call that it is given. If it
    /// fails with anything but [`Error::Failure`], the coordinator asks `query_prepared`.
    pub fn message<T>(
        &self,
        gid: &str,
        steps: &[Step],
        query_prepared: &str,
        local: impl FnOnce(&Call) -> Result<T>,
    ) -> Result<T> {
        let mut body = self.body(gid, "msg", steps);
        body["query_prepared"] = query_prepared.into();
        self.post("prepare", &body)?;
        let result = local(&Call::message(gid)?);
        // If these requests do not arrive, the check-back has the same effect.
        match &result {
            Ok(_) => drop(self.post("submit", &body)),
            Err(Error::Failure(_)) => drop(self.post("abort", &body)),
            Err(_) => {}
        }
        result
    }

    /// Publishes to a topic if, and only if, a local transaction commits. `local` and `check_url`
    /// work as in [`Coordinator::message`].
    pub fn half_message<T>(
        &self,
        gid: &str,
        message: &HalfMessage,
        check_url: &str,
        local: impl FnOnce(&Call) -> Result<T>,
    ) -> Result<T> {
        let (call, HalfMessage { topic, body, key, tag }) = (Call::message(gid)?, message);
        let topic: String = topic.bytes().map(|byte| format!("%{byte:02X}")).collect();
        let half = json!({
            "message_id": gid, "body_base64": base::base64::encode(body), "key": key, "tag": tag,
            "check_url": check_url,
        });
        let answer = self.request(&format!("v1/messages/{topic}"), &[], Some(&half))?;
        let id = field(&answer, "held_id")
            .ok_or_else(|| Error::Unavailable(format!("the answer has no held_id: {answer}")))?;
        // If this request does not arrive, the check-back has the same effect.
        let decide = |verb| {
            drop(self.request(
                &format!("v1/messages/{topic}/held/{id}/{verb}"),
                &[],
                Some(&json!({})),
            ));
        };
        let result = local(&call);
        match &result {
            Ok(_) => decide("commit"),
            Err(Error::Failure(_)) => decide("rollback"),
            Err(_) => {}
        }
        result
    }

    /// Runs a TCC transaction. It is submitted if `work` succeeds, and aborted otherwise.
    pub fn tcc<T>(&self, gid: &str, work: impl FnOnce(&mut Branches) -> Result<T>) -> Result<T> {
        self.two_phase(gid, "tcc", work)
    }

    /// Runs an XA transaction. It is submitted if `work` succeeds, and aborted otherwise.
    pub fn xa<T>(&self, gid: &str, work: impl FnOnce(&mut Branches) -> Result<T>) -> Result<T> {
        self.two_phase(gid, "xa", work)
    }

    /// Registers an XA branch. Participants do this when one of DTM's clients calls them.
    pub fn register_xa(&self, call: &Call, url: &str) -> Result<()> {
        let (gid, id) = (call.gid(), call.branch_id());
        let branch = json!({"gid": gid, "trans_type": "xa", "branch_id": id, "url": url});
        self.post("registerBranch", &branch)
    }

    /// The status of a transaction, if it exists.
    pub fn status(&self, gid: &str) -> Result<Option<String>> {
        let answer = self.request("api/dtmsvr/query", &[("gid", gid)], None)?;
        let answer: Value = serde_json::from_str(&answer)
            .map_err(|error| Error::Unavailable(format!("the answer is not JSON: {error}")))?;
        Ok(answer["transaction"]["status"].as_str().map(str::to_owned))
    }

    fn two_phase<T>(
        &self,
        gid: &str,
        mode: &str,
        work: impl FnOnce(&mut Branches) -> Result<T>,
    ) -> Result<T> {
        let mut body = self.body(gid, mode, &[]);
        self.post("prepare", &body)?;
        match work(&mut Branches { coordinator: self, gid, count: 0 }) {
            Ok(value) => self.post("submit", &body).map(|()| value),
            Err(error) => {
                body["rollback_reason"] = error.to_string().into();
                // If the abort does not arrive, the transaction times out.
                drop(self.post("abort", &body));
                Err(error)
            }
        }
    }

    fn body(&self, gid: &str, mode: &str, steps: &[Step]) -> Value {
        let mut body = Value::Object(self.options.clone());
        let urls = |step: &Step| json!({"action": step.action, "compensate": step.compensate});
        body["gid"] = gid.into();
        body["trans_type"] = mode.into();
        body["steps"] = steps.iter().map(urls).collect();
        body["payloads"] = steps.iter().map(|step| step.payload.to_string()).collect();
        body
    }

    fn post(&self, route: &str, body: &Value) -> Result<()> {
        self.request(&format!("api/dtmsvr/{route}"), &[], Some(body)).map(drop)
    }

    fn request(&self, route: &str, query: &[(&str, &str)], body: Option<&Value>) -> Result<String> {
        if self.urls.is_empty() {
            return Err(Error::Invalid("the coordinator's client has no endpoints".into()));
        }
        let (deadline, mut backoff) = (Instant::now() + TIMEOUT, Backoff::millis(20, 1_000));
        let login = Vec::from_iter(self.authorization.as_deref().map(|is| ("authorization", is)));
        loop {
            match self.send(&format!("{}/{route}", self.node_url()), query, &login, body) {
                Err(Error::Unavailable(_)) if Instant::now() + backoff.pause < deadline => {}
                result => return result,
            }
            self.next.fetch_add(1, Ordering::Relaxed);
            std::thread::sleep(backoff.advance());
        }
    }

    /// The node that this client currently uses.
    fn node_url(&self) -> &str {
        &self.urls[self.next.load(Ordering::Relaxed) % self.urls.len()]
    }

    /// The address of DTM's API on that node, without a login that its URL may hold.
    fn dtm_url(&self) -> String {
        let (scheme, rest) = self.node_url().split_once("://").unwrap_or(("http", self.node_url()));
        let authority = rest.split('/').next().unwrap_or(rest);
        format!("{scheme}://{}/api/dtmsvr", &rest[authority.rfind('@').map_or(0, |at| at + 1)..])
    }

    /// The option `branch_headers`.
    fn branch_headers(&self) -> Vec<(&str, &str)> {
        let headers = self.options.get("branch_headers").and_then(Value::as_object).into_iter();
        headers.flatten().filter_map(|(name, value)| Some((&**name, value.as_str()?))).collect()
    }

    fn send(
        &self,
        url: &str,
        query: &[(&str, &str)],
        headers: &[(&str, &str)],
        body: Option<&Value>,
    ) -> Result<String> {
        let mut request = self.agent.get(url).query_pairs(query.iter().copied());
        let mut post = self.agent.post(url).query_pairs(query.iter().copied());
        for &(name, value) in headers {
            request = request.header(name, value.as_bytes());
            post = post.header(name, value.as_bytes());
        }
        if !headers.iter().any(|(name, _)| name.eq_ignore_ascii_case("content-type")) {
            post = post.content_type("application/json");
        }
        let response = match body {
            Some(body) => post.send(body.to_string()),
            None => request.call(),
        };
        let unavailable = |error| Error::Unavailable(format!("{url}: {error}"));
        let mut response = response.map_err(unavailable)?;
        let text = response.body_mut().read_to_string().map_err(unavailable)?;
        let message = || field(&text, "message").unwrap_or_else(|| text.clone());
        match response.status().as_u16() {
            200..300 => Ok(text),
            409 => Err(Error::Failure(message())),
            425 => Err(Error::Ongoing(message())),
            status @ (408 | 429 | 500..) => {
                Err(Error::Unavailable(format!("{url}: HTTP {status}: {}", message())))
            }
            status => Err(Error::Invalid(format!("{url}: HTTP {status}: {}", message()))),
        }
    }
}

impl Branches<'_> {
    /// Registers a TCC branch, calls its try, and returns the body of the answer.
    pub fn tcc(
        &mut self,
        try_url: &str,
        confirm: &str,
        cancel: &str,
        payload: &Value,
    ) -> Result<String> {
        let call = self.next_call("tcc", "try")?;
        let branch = json!({
            "gid": self.gid, "trans_type": "tcc", "branch_id": call.branch_id(),
            "confirm": confirm, "cancel": cancel, "data": payload.to_string(),
        });
        self.coordinator.post("registerBranch", &branch)?;
        self.call(try_url, &call, payload)
    }

    /// Registers an XA branch and calls it with `op=action`. The coordinator later calls the same
    /// address with `op=commit` or `op=rollback`.
    pub fn xa(&mut self, url: &str, payload: &Value) -> Result<String> {
        let call = self.next_call("xa", "action")?;
        self.coordinator.register_xa(&call, url)?;
        self.call(url, &call, payload)
    }

    fn next_call(&mut self, mode: &str, op: &str) -> Result<Call> {
        self.count += 1;
        Call::new(mode, self.gid, &format!("{:02}", self.count), op)
    }

    fn call(&self, url: &str, call: &Call, payload: &Value) -> Result<String> {
        if url.is_empty() {
            return Ok(String::new());
        }
        // Participants that use DTM's libraries register their branches with these parameters.
        let (dtm, headers) = (self.coordinator.dtm_url(), self.coordinator.branch_headers());
        let mut query = call.fields().to_vec();
        query.push(("dtm", &dtm));
        query.extend((call.trans_type() == "xa").then_some(("phase2_url", url)));
        let answer = self.coordinator.send(url, &query, &headers, Some(payload))?;
        // The coordinator's rule: `dtm_result` decides, or else the words anywhere in the body.
        match field(&answer, "dtm_result").as_ref().unwrap_or(&answer) {
            words if words.contains("ONGOING") => Err(Error::Ongoing(answer)),
            words if words.contains("FAILURE") => Err(Error::Failure(answer)),
            _ => Ok(answer),
        }
    }
}

impl fmt::Debug for Coordinator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Coordinator").field("urls", &self.urls).finish_non_exhaustive()
    }
}

fn field(json: &str, name: &str) -> Option<String> {
    Some(serde_json::from_str::<Value>(json).ok()?.get(name)?.as_str()?.to_owned())
}
