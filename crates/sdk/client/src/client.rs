//! The blocking client: failover between endpoints, sessions, and retries.

mod token;
mod transaction;

pub use transaction::Transaction;

use crate::connection::{Connection, Lost, Unusable};
use crate::options::Options;
use crate::silent;
use base::Backoff;
use bytes::Bytes;
use resp_client::Command;
use resp_client::error::{Attempt, Error, ErrorCode, Failure};
use std::thread::sleep;
use std::time::{Duration, Instant};
use wire::resp::Value;

/// The shortest and the longest pause before trying again.
const BACKOFF: Backoff = Backoff::millis(10, 200);

/// One connection to a cluster, used by one thread. See the [crate's page](crate).
#[derive(Debug)]
pub struct Client {
    options: Options,
    connection: Option<Connection>,
    /// The endpoint in use, or to be tried next.
    at: usize,
    /// The last failure of each endpoint, by its place in the options.
    failures: Vec<Option<String>>,
    session: Option<Session>,
}

/// An open session: its id as the server gave it, and the last number used.
#[derive(Debug)]
struct Session {
    id: String,
    number: u64,
}

impl Client {
    /// A client; it connects with its first call.
    ///
    /// # Panics
    ///
    /// If the options have no endpoint.
    pub fn new(options: Options) -> Client {
        assert!(!options.endpoints.is_empty(), "a client needs at least one endpoint");
        let failures = vec![None; options.endpoints.len()];
        let at = options.endpoints.iter().position(|it| !silent::is_known(it)).unwrap_or(0);
        Client { options, connection: None, at, failures, session: None }
    }

    /// The endpoint in use, or to be tried next.
    pub fn endpoint(&self) -> &str {
        &self.options.endpoints[self.at]
    }

    /// Opens a session, in which each write is executed once, however often it is retried. The
    /// session expires after it has been idle for `ttl`.
    pub fn open_session(&mut self, ttl: Duration) -> Result<(), Error> {
        let ttl_ms = ttl.as_millis().to_string();
        // At worst, a retry leaves an unused session behind, which soon expires.
        let open = Command::repeatable(["UNDERPIN.SESSION".into(), "OPEN".into(), ttl_ms]);
        self.session = None;
        let id = match self.call(&open)? {
            Value::Integer(id) => id.to_string(),
            other => other.text().map(str::to_owned).ok_or_else(|| Error::Refused {
                code: "ERR".into(),
                message: format!("the server answered {other:?} where a session was expected"),
            })?,
        };
        self.session = Some(Session { id, number: 0 });
        Ok(())
    }

    /// Executes `command` and returns its reply.
    pub fn call(&mut self, command: &Command) -> Result<Value, Error> {
        self.call_within(self.options.timeout, command)
    }

    /// Like [`Client::call`] with its own timeout, for a command that may block on the server.
    pub fn call_within(&mut self, timeout: Duration, command: &Command) -> Result<Value, Error> {
        let before = self.number(command);
        let deadline = Instant::now() + timeout;
        let first = self.attempt(command, &before, deadline);
        self.retry(command, &before, deadline, first)
    }

    /// Sends several commands in one pipeline. They must not depend on each other's order, because
    /// a command that can be retried is sent again on its own, after the others.
    pub fn pipeline(&mut self, commands: &[Command]) -> Vec<Result<Value, Error>> {
        let before: Vec<_> = commands.iter().map(|command| self.number(command)).collect();
        let deadline = Instant::now() + self.options.timeout;
        let first = self.attempt_all(commands, &before, deadline);
        let mut results = Vec::with_capacity(commands.len());
        for ((command, before), first) in commands.iter().zip(&before).zip(first) {
            results.push(self.retry(command, before, deadline, first));
        }
        results
    }

    /// The prefix that gives a write its number in the session. It is empty for a read, or without
    /// a session.
    fn number(&mut self, command: &Command) -> Vec<Bytes> {
        match &mut self.session {
            Some(session) if command.is_write() => {
                session.number += 1;
                vec![
                    "UNDERPIN.ONCE".into(),
                    session.id.clone().into(),
                    session.number.to_string().into(),
                ]
            }
            _ => Vec::new(),
        }
    }

    /// Retries after the first attempt, until there is an outcome or the deadline has passed.
    fn retry(
        &mut self,
        command: &Command,
        before: &[Bytes],
        deadline: Instant,
        first: Result<Value, Failure>,
    ) -> Result<Value, Error> {
        let may_repeat = command.may_repeat() || !before.is_empty();
        // The endpoint and the reason, if any attempt has had an unknown outcome.
        let mut open: Option<(String, String)> = None;
        let mut unreachable = 0;
        let mut backoff = BACKOFF;
        let mut result = first;
        loop {
            match result {
                Ok(value) => return Ok(value),
                Err(Failure::Final(error)) => return Err(self.final_error(open, error)),
                Err(Failure::Unreachable) => unreachable += 1,
                Err(Failure::NotDone) => unreachable = 0,
                // A read changes nothing, so it does not matter whether it was executed.
                Err(Failure::Open { sent_to, reason }) if !command.is_write() => {
                    unreachable = 0;
                    let mut endpoints = self.options.endpoints.iter();
                    if let Some(at) = endpoints.position(|endpoint| *endpoint == sent_to) {
                        self.failures[at] = Some(reason);
                    }
                }
                Err(Failure::Open { sent_to, reason }) => {
                    unreachable = 0;
                    open = Some((sent_to, reason));
                }
            }
            let stop = open.is_some() && !may_repeat;
            let gone = unreachable >= self.options.rounds_max as usize * self.failures.len();
            let timeout = Instant::now() + backoff.pause >= deadline;
            if stop || gone || timeout {
                let error = Error::NotDone { tried: self.tried(), timeout: timeout && !gone };
                return Err(self.final_error(open, error));
            }
            // The first round of the other endpoints has no pauses.
            if unreachable == 0 || unreachable >= self.failures.len() {
                sleep(backoff.advance());
            }
            result = self.attempt(command, before, deadline);
        }
    }

    /// The error to report: what happened last, unless an earlier attempt may have succeeded.
    fn final_error(&self, open: Option<(String, String)>, error: Error) -> Error {
        match (open, error) {
            (None, error) => error,
            // The session knows this write's number, so the refusal is definite.
            (Some(_), error @ Error::Refused { .. }) if !is_session_gone(&error) => error,
            (Some((sent_to, reason)), _) => Error::Unknown { sent_to, reason, tried: self.tried() },
        }
    }

    /// Sends `command` once and waits for its reply.
    fn attempt(
        &mut self,
        command: &Command,
        before: &[Bytes],
        deadline: Instant,
    ) -> Result<Value, Failure> {
        let mut bytes = Vec::new();
        command.encode(before, &mut bytes);
        let may_repeat = command.may_repeat() || !before.is_empty();
        // A new connection may need no handshake, so a frozen node would first show as an unknown
        // outcome.
        let is_in_doubt =
            !may_repeat && self.connection.is_none() || silent::is_known(self.endpoint());
        if is_in_doubt && self.options.is_silent(self.endpoint()) {
            self.fail_over(Lost::TimedOut.into_reason());
            return Err(Failure::Unreachable);
        }
        let connection = self.connect(deadline)?;
        let reply = connection.send(&bytes, deadline).and_then(|()| match may_repeat {
            true => connection.receive_unless_silent(deadline),
            false => connection.receive(deadline),
        });
        self.classify(reply)
    }

    /// Sends all of `commands` at once and then reads their replies.
    fn attempt_all(
        &mut self,
        commands: &[Command],
        before: &[Vec<Bytes>],
        deadline: Instant,
    ) -> Vec<Result<Value, Failure>> {
        let mut bytes = Vec::new();
        for (command, before) in commands.iter().zip(before) {
            command.encode(before, &mut bytes);
        }
        let sent = match self.connect(deadline) {
            Ok(connection) => connection.send(&bytes, deadline),
            Err(_) => return commands.iter().map(|_| Err(Failure::NotDone)).collect(),
        };
        // If only part of the batch was sent, some of its commands may still have been sent
        // completely.
        let mut lost = sent.err().map(|lost| self.fail_over(lost.into_reason()));
        let mut results = Vec::with_capacity(commands.len());
        let may_repeat = commands.iter().all(Command::may_repeat);
        for _ in commands {
            let reply = match (&mut self.connection, &lost) {
                (Some(connection), None) if may_repeat => {
                    connection.receive_unless_silent(deadline)
                }
                (Some(connection), None) => connection.receive(deadline),
                _ => {
                    let (sent_to, reason) = lost.clone().unwrap_or_default();
                    results.push(Err(Failure::Open { sent_to, reason }));
                    continue;
                }
            };
            let result = self.classify(reply);
            if let (None, Err(Failure::Open { sent_to, reason })) = (&self.connection, &result) {
                lost = Some((sent_to.clone(), reason.clone()));
            }
            results.push(result);
        }
        results
    }

    /// The connection in use, or a new one to the next endpoint.
    fn connect(&mut self, deadline: Instant) -> Result<&mut Connection, Failure> {
        if self.connection.is_none() {
            let deadline = deadline.min(Instant::now() + self.options.login_timeout());
            let endpoint = self.endpoint().to_owned();
            let Options { bucket, level, .. } = self.options;
            match Connection::open(&endpoint, &self.options, bucket, level, deadline) {
                Ok(connection) => self.connection = Some(connection),
                Err(Unusable::Denied(message)) => {
                    return Err(Failure::Final(Error::Denied { endpoint, message }));
                }
                Err(Unusable::Unreachable(reason)) => {
                    self.fail_over(reason);
                    return Err(Failure::Unreachable);
                }
            }
        }
        Ok(self.connection.as_mut().expect("a connection was just made"))
    }

    /// What a reply, or its absence, says about its request.
    fn classify(&mut self, reply: Result<Value, Lost>) -> Result<Value, Failure> {
        match reply {
            Ok(Value::Error(text)) => Err(self.classify_error(&text)),
            Ok(value) => Ok(value),
            Err(Lost::BeforeSent(reason)) => {
                self.fail_over(reason);
                Err(Failure::NotDone)
            }
            Err(lost @ (Lost::AfterSent(_) | Lost::TimedOut)) => {
                let (sent_to, reason) = self.fail_over(lost.into_reason());
                Err(Failure::Open { sent_to, reason })
            }
        }
    }

    fn classify_error(&mut self, text: &str) -> Failure {
        let failure = Failure::of(self.endpoint(), text);
        match failure {
            Failure::NotDone if ErrorCode::of(text) == ErrorCode::TryAgain => {
                self.failures[self.at] = Some(text.to_owned())
            }
            // A node that sees no quorum may be partitioned while another is not.
            Failure::NotDone => drop(self.fail_over(text.to_owned())),
            _ => {}
        }
        failure
    }

    /// Drops the connection, records the reason, and moves to the next endpoint. Returns the failed
    /// endpoint and the reason.
    fn fail_over(&mut self, reason: String) -> (String, String) {
        let endpoint = self.endpoint().to_owned();
        self.failures[self.at] = Some(reason.clone());
        self.connection = None;
        self.at = (self.at + 1) % self.options.endpoints.len();
        (endpoint, reason)
    }

    /// The last failure of each endpoint that had one.
    fn tried(&self) -> Vec<Attempt> {
        Attempt::all(&self.options.endpoints, &self.failures)
    }
}

/// Whether a refusal means that the session is gone, and so says nothing about earlier attempts.
fn is_session_gone(error: &Error) -> bool {
    error.code() == Some(ErrorCode::NoSession)
}
