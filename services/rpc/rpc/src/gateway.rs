//! Connections to this node's Redis gateway. They are in-process and logged in as the caller.
//!
//! `resp_client::Cluster` cannot serve here: a call chooses its own consistency level and token, which
//! belong to a connection, and it must see each error reply in order to choose a status code.

use crate::error::{Error, Result};
use handle::Line;
use kit::resources::memory;
use kit::{Caller, Context};
use resp_client::{Command, Value};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Waker;
use std::time::Duration;
use tokio::time::Instant;
use tonic::Code;
use wire::resp::Replies;

/// The most idle connections. They count against the node's limit of clients.
const IDLE_MAX: usize = 1_024;
/// Idle connections are closed at this age. By then their client may be gone, or the name of their
/// bucket may belong to a new bucket.
const AGE_MAX: Duration = Duration::from_secs(5);
/// How many copies of a reply exist while it is turned into a response.
const COPIES: usize = 3;

/// The state of a connection. Calls that need the same state share connections.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Profile {
    pub caller: Caller,
    /// Empty for database 0.
    pub bucket: String,
    /// Empty for strong reads.
    pub consistency: String,
}

pub struct Pool {
    context: Context,
    idle: Mutex<Idle>,
}

#[derive(Default)]
struct Idle {
    connections: BTreeMap<Profile, Vec<Connection>>,
    count: usize,
    /// A task closes old connections. It runs only while there are any.
    swept: bool,
}

impl Pool {
    pub fn new(context: Context) -> Pool {
        Pool { context, idle: Mutex::default() }
    }

    /// Returns a connection that no other call uses. Dropping it closes it, which cancels a wait.
    pub async fn take(&self, profile: &Profile) -> Result<Connection> {
        let pooled = self.idle().take(profile);
        match pooled {
            Some(connection) => Ok(connection),
            None => self.open(profile).await,
        }
    }

    /// Keeps a connection that has no reply outstanding.
    pub fn put_back(self: &Arc<Self>, profile: Profile, connection: Connection) {
        let mut idle = self.idle();
        if idle.count < IDLE_MAX {
            idle.count += 1;
            idle.connections.entry(profile).or_default().push(connection);
        }
        if !std::mem::replace(&mut idle.swept, true) {
            tokio::spawn(Arc::clone(self).sweep());
        }
    }

    async fn sweep(self: Arc<Self>) {
        loop {
            tokio::time::sleep(AGE_MAX / 5).await;
            let mut idle = self.idle();
            idle.connections.retain(|_, connections| {
                connections.retain(|connection| connection.opened.elapsed() < AGE_MAX);
                !connections.is_empty()
            });
            idle.count = idle.connections.values().map(Vec::len).sum();
            idle.swept = idle.count > 0;
            if !idle.swept {
                return;
            }
        }
    }

    async fn open(&self, profile: &Profile) -> Result<Connection> {
        let line = self.context.redis(&profile.caller).connect(0).await;
        let (line, opened) = (line.map_err(Error::unavailable)?, Instant::now());
        let mut connection = Connection { line, replies: Replies::default(), opened };
        if !profile.bucket.is_empty() {
            let selected = connection.prepare(Command::read(["SELECT", &profile.bucket])).await;
            selected.map_err(|error| match error.code {
                Code::InvalidArgument => Error::not_done(
                    Code::NotFound,
                    format!("there is no bucket {:?}; create it first", profile.bucket),
                ),
                _ => error,
            })?;
        }
        if !profile.consistency.is_empty() {
            let level = profile.consistency.split_ascii_whitespace();
            let command = level.fold(Command::read(["UNDERPIN.CONSISTENCY"]), Command::word);
            connection.prepare(command).await?;
        }
        Ok(connection)
    }

    fn idle(&self) -> MutexGuard<'_, Idle> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Idle {
    fn take(&mut self, profile: &Profile) -> Option<Connection> {
        let connections = self.connections.get_mut(profile)?;
        loop {
            let mut connection = connections.pop()?;
            self.count -= 1;
            if connection.opened.elapsed() < AGE_MAX && connection.is_open() {
                return Some(connection);
            }
        }
    }
}

pub struct Connection {
    line: Box<dyn Line>,
    replies: Replies,
    opened: Instant,
}

impl Connection {
    /// Sends commands. After an error, none of them was sent.
    pub fn send(&mut self, commands: &[Command]) -> Result<()> {
        let mut bytes = Vec::new();
        commands.iter().for_each(|command| command.encode(&[], &mut bytes));
        self.line.send(bytes.into()).map_err(Error::unavailable)
    }

    /// Returns the next reply or message, and charges the current request for it. It is safe to cancel.
    pub async fn receive(&mut self) -> Result<Value> {
        loop {
            let unreadable = |why| format!("the result cannot be sent: {why}");
            let next = self.replies.next_reply();
            match next.map_err(|why| Error::unknown(Code::Internal, unreadable(why)))? {
                Some(reply) => return Ok(reply),
                None => {
                    let bytes = poll_fn(|context| self.line.poll_receive(context)).await;
                    let bytes = bytes.map_err(Error::unavailable)?;
                    self.replies.push(&bytes);
                    let held = memory::hold_for_answer(COPIES * bytes.len()).await;
                    held.map_err(|why| Error::unavailable(why.to_string()))?;
                }
            }
        }
    }

    /// Runs a command that changes no data, before the call's own commands.
    pub async fn prepare(&mut self, command: Command) -> Result<Value> {
        self.send(&[command])?;
        crate::error::check(self.receive().await?).map_err(Error::of_read)
    }

    /// Nothing was asked, so anything that arrives is the connection's end.
    fn is_open(&mut self) -> bool {
        self.line.poll_receive(&mut std::task::Context::from_waker(Waker::noop())).is_pending()
    }
}
