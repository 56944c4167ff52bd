//! A pool of connections to one bucket, with failover and retries. Each connection serves one call
//! at a time.

use crate::command::Command;
use crate::error::{Attempt, Error, ErrorReason, Failure, Verdict, verdict};
use handle::{Line, Tries, World, locked, until};
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Context, Waker};
use std::time::Duration;
use wire::resp::{Replies, Value};

/// The most idle connections that are kept.
const IDLE_MAX: usize = 64;

/// How a handle behaves.
#[derive(Clone, Debug)]
pub struct Settings {
    /// The `AUTH` command that each connection sends first. Default: none.
    pub login: Option<Command>,
    /// The bucket's name or number. Default: none, which is database 0.
    pub bucket: Option<String>,
    /// How long a call may take, all tries together. Default: 5 seconds, several elections long.
    pub timeout: Duration,
    /// How long a connection may take to come up. Default: 1 second, which leaves time for other nodes.
    pub connect_timeout: Duration,
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            login: None,
            bucket: None,
            timeout: Duration::from_secs(5),
            connect_timeout: Duration::from_secs(1),
        }
    }
}

/// What the clones of a handle share.
pub(crate) struct Pool {
    pub world: Arc<dyn World>,
    pub settings: Settings,
    endpoints: Vec<String>,
    state: Mutex<State>,
}

struct State {
    /// The endpoint in use, or to be tried next.
    at: usize,
    /// Idle connections to that endpoint. None of them awaits a reply or watches a key.
    idle: Vec<Conn>,
    /// The last failure of each endpoint.
    failures: Vec<Option<String>>,
}

/// A connection whose replies are in step with its requests.
pub(crate) struct Conn {
    line: Box<dyn Line>,
    endpoint: usize,
    received: Replies,
}

impl Pool {
    pub fn new(world: Arc<dyn World>, settings: Settings) -> Pool {
        let endpoints = world.endpoints();
        assert!(!endpoints.is_empty(), "a handle needs at least one endpoint");
        let at = (world.random() % endpoints.len() as u64) as usize;
        let state = State { at, idle: Vec::new(), failures: vec![None; endpoints.len()] };
        Pool { world, settings, endpoints, state: Mutex::new(state) }
    }

    /// The retry schedule of a call that begins now.
    pub fn tries(&self, timeout: Duration) -> Tries<'_> {
        Tries::new(&*self.world, timeout)
    }

    /// Sends `command` until it is answered, may not be sent again, or the time is over.
    pub async fn call(&self, command: &Command, timeout: Duration) -> Result<Value, Error> {
        let mut tries = self.tries(timeout);
        // A later "not done" applies only to its own attempt.
        let mut unknown = None;
        loop {
            match self.attempt(command, tries.deadline).await {
                Ok(value) => return Ok(value),
                Err(Failure::Final(error)) => return Err(unknown.unwrap_or(error)),
                Err(Failure::Open { sent_to, reason }) if command.is_write() => {
                    unknown = Some(Error::Unknown { sent_to, reason, tried: self.tried() });
                }
                Err(Failure::Open { .. } | Failure::NotDone | Failure::Unreachable) => {}
            }
            if unknown.is_some() && !command.may_repeat() || !tries.again().await {
                return Err(unknown
                    .unwrap_or_else(|| Error::NotDone { tried: self.tried(), timeout: true }));
            }
        }
    }

    async fn attempt(&self, command: &Command, deadline: Duration) -> Result<Value, Failure> {
        let conn = self.lend(deadline).await?;
        let (conn, mut answers) =
            self.exchange(conn, std::slice::from_ref(command), deadline).await?;
        self.take_back(conn);
        answers.pop().expect("one was asked")
    }

    /// Takes an idle connection, or opens a new one.
    pub async fn lend(&self, deadline: Duration) -> Result<Conn, Failure> {
        let (endpoint, idle) = {
            let mut state = locked(&self.state);
            let mut idle = std::iter::from_fn(|| state.idle.pop());
            let idle = idle.find_map(|mut conn| conn.is_open().then_some(conn));
            (state.at, idle)
        };
        match idle {
            Some(conn) => Ok(conn),
            None => self.open(endpoint, deadline).await,
        }
    }

    /// Returns a connection to the pool. It must be in the state in which it was lent.
    pub fn take_back(&self, conn: Conn) {
        let mut state = locked(&self.state);
        if conn.endpoint == state.at && state.idle.len() < IDLE_MAX {
            state.idle.push(conn);
        }
    }

    async fn open(&self, endpoint: usize, deadline: Duration) -> Result<Conn, Failure> {
        let deadline = deadline.min(self.world.now().saturating_add(self.settings.connect_timeout));
        let line = until(&*self.world, deadline, self.world.connect(endpoint)).await;
        let line =
            line.unwrap_or_else(|| Err("no connection in time".into())).map_err(|reason| {
                self.fail_over(endpoint, &reason);
                Failure::Unreachable
            })?;
        let conn = Conn { line, endpoint, received: Replies::default() };
        let select = self.settings.bucket.as_deref().map(|name| Command::read(["SELECT", name]));
        let greeting: Vec<Command> =
            self.settings.login.clone().into_iter().chain(select).collect();
        if greeting.is_empty() {
            return Ok(conn);
        }
        let greeted = self.exchange(conn, &greeting, deadline).await;
        let (conn, answers) = greeted.map_err(|_| Failure::Unreachable)?;
        for failure in answers.into_iter().filter_map(Result::err) {
            match failure {
                // A client with a password may also use a cluster that requires none.
                Failure::Final(error)
                    if error.reason() == Some(ErrorReason::NoPasswordConfigured) => {}
                Failure::Final(Error::Denied { .. }) => return Err(failure),
                // This node may have too many clients, or not know of a new bucket yet.
                Failure::Final(error) => {
                    self.fail_over(endpoint, &error.to_string());
                    return Err(Failure::Unreachable);
                }
                _ => return Err(Failure::Unreachable),
            }
        }
        Ok(conn)
    }

    /// Sends all of `commands` at once. The connection comes back only with all their answers, so a future
    /// that is dropped half way leaves no reply for another call to find.
    pub async fn exchange(
        &self,
        mut conn: Conn,
        commands: &[Command],
        deadline: Duration,
    ) -> Result<(Conn, Vec<Result<Value, Failure>>), Failure> {
        // A command that is sent after the deadline could only end as unknown.
        if self.world.now() >= deadline {
            return Err(Failure::NotDone);
        }
        let endpoint = conn.endpoint;
        if let Err(reason) = conn.send(commands) {
            self.fail_over(endpoint, &reason);
            return Err(Failure::NotDone);
        }
        let replies = until(&*self.world, deadline, conn.receive(commands.len())).await;
        match replies.unwrap_or_else(|| Err("no reply in time".into())) {
            Ok(replies) => {
                Ok((conn, replies.into_iter().map(|it| self.classify(endpoint, it)).collect()))
            }
            Err(reason) => {
                self.fail_over(endpoint, &reason);
                Err(Failure::Open { sent_to: self.endpoints[endpoint].clone(), reason })
            }
        }
    }

    fn classify(&self, endpoint: usize, reply: Value) -> Result<Value, Failure> {
        let Value::Error(text) = reply else { return Ok(reply) };
        // This node may be partitioned or stopping, while another is not.
        if matches!(verdict(&text), Verdict::NotDone | Verdict::Unknown) {
            self.fail_over(endpoint, &text);
        }
        Err(Failure::of(&self.endpoints[endpoint], &text))
    }

    /// Records why an endpoint failed, and moves to the next one unless another call already has.
    fn fail_over(&self, endpoint: usize, reason: &str) {
        let mut state = locked(&self.state);
        state.failures[endpoint] = Some(reason.to_owned());
        if state.at == endpoint {
            state.at = (endpoint + 1) % self.endpoints.len();
            state.idle.clear();
        }
    }

    /// The endpoint of a connection.
    pub fn endpoint_of(&self, conn: &Conn) -> &str {
        &self.endpoints[conn.endpoint]
    }

    /// The last failure of each endpoint that had one.
    pub fn tried(&self) -> Vec<Attempt> {
        Attempt::all(&self.endpoints, &locked(&self.state).failures)
    }
}

impl Conn {
    /// No reply is pending, so anything readable means that the connection has closed.
    fn is_open(&mut self) -> bool {
        self.line.poll_receive(&mut Context::from_waker(Waker::noop())).is_pending()
    }

    fn send(&mut self, commands: &[Command]) -> Result<(), String> {
        if !self.is_open() {
            return Err("connection closed".into());
        }
        let mut bytes = Vec::new();
        commands.iter().for_each(|command| command.encode(&[], &mut bytes));
        self.line.send(bytes.into())
    }

    async fn receive(&mut self, count: usize) -> Result<Vec<Value>, String> {
        let mut replies = Vec::with_capacity(count);
        while replies.len() < count {
            match self.received.next_reply().map_err(|why| format!("not a RESP server: {why}"))? {
                Some(reply) => replies.push(reply),
                None => {
                    let bytes = poll_fn(|context| self.line.poll_receive(context)).await?;
                    self.received.push(&bytes);
                }
            }
        }
        Ok(replies)
    }
}
