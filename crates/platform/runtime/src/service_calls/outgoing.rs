//! The side of a connection that calls.

use super::locked;
use super::socket::{Detached, Frame, Kind, Socket};
use crate::cluster::{Cluster, Command};
use base::{Bytes, NodeId};
use bytes::BytesMut;
use handle::peers::CallError;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use tokio::sync::{Notify, oneshot};

/// For how long calls fail at once after a failed attempt to connect.
const REDIAL_AFTER: Duration = Duration::from_millis(100);

/// One connection, from before it is dialed until it breaks.
pub(super) struct Outgoing {
    peer: NodeId,
    state: Mutex<State>,
    has_unsent: Notify,
}

#[derive(Default)]
struct State {
    last_call: u64,
    /// A call whose request is still here is certainly not done.
    unsent: BTreeMap<u64, Bytes>,
    waiting: BTreeMap<u64, oneshot::Sender<Result<Bytes, CallError>>>,
    /// Why the connection has ended, and when another may be tried.
    closed: Option<(String, Instant)>,
    /// It only finishes the calls that it has.
    is_retired: bool,
}

/// Withdraws a call when its caller stops waiting.
struct Waiting<'a>(&'a Outgoing, u64);

impl Outgoing {
    pub fn new(peer: NodeId) -> Outgoing {
        Outgoing { peer, state: Mutex::default(), has_unsent: Notify::new() }
    }

    pub fn needs_replacing(&self) -> bool {
        let state = locked(&self.state);
        state.is_retired || state.closed.as_ref().is_some_and(|(_, from)| *from <= Instant::now())
    }

    pub async fn call(&self, request: Bytes, timeout: Duration) -> Result<Bytes, CallError> {
        let (sender, answer) = oneshot::channel();
        let waiting = {
            let mut state = locked(&self.state);
            if let Some((why, _)) = &state.closed {
                return Err(CallError::NotDone(why.clone()));
            }
            state.last_call += 1;
            let call = state.last_call;
            state.unsent.insert(call, request);
            state.waiting.insert(call, sender);
            Waiting(self, call)
        };
        self.has_unsent.notify_one();
        if let Ok(Ok(result)) = tokio::time::timeout(timeout, answer).await {
            return result;
        }
        let why = format!("{} did not answer in {timeout:?}", self.peer);
        Err(locked(&self.state).fail(waiting.1, why))
    }

    /// Connects, and carries calls until the connection breaks.
    pub async fn run(self: Arc<Self>, node: Cluster, service: &'static str) {
        let (why, pause) = match self.dial(&node).await {
            Ok(connection) => {
                let Err(error) = self.exchange(connection, service).await;
                (format!("the connection to {} broke: {error}", self.peer), Duration::ZERO)
            }
            Err(why) => (format!("cannot connect to {}: {why}", self.peer), REDIAL_AFTER),
        };
        let mut state = locked(&self.state);
        for (call, waiting) in std::mem::take(&mut state.waiting) {
            let _ = waiting.send(Err(state.fail(call, why.clone())));
        }
        state.closed = Some((why, Instant::now() + pause));
    }

    async fn dial(&self, node: &Cluster) -> Result<Detached, String> {
        let (reply, dialed) = oneshot::channel();
        // If this fails, `reply` is dropped with it.
        let _ = node.commands.send(Command::DialCalls { peer: self.peer, reply }).await;
        dialed.await.map_err(|_| "this node is stopping")?
    }

    async fn exchange(&self, connection: Detached, service: &str) -> io::Result<Infallible> {
        let Detached { stream, tls, input, revoked, .. } = connection;
        let socket = Socket::new(stream, tls)?;
        tokio::select! {
            end = self.send_requests(&socket, service) => end,
            end = self.receive_answers(&socket, input) => end,
            end = self.outlive(revoked) => end,
        }
    }

    /// Ends when the connection is revoked, or when it is retired and has no calls left.
    async fn outlive(&self, revoked: oneshot::Receiver<()>) -> io::Result<Infallible> {
        revoked.await.map_err(|_| io::Error::other("a node has left, or its link is broken"))?;
        locked(&self.state).is_retired = true;
        loop {
            // The pause also lets those call who have just picked this connection.
            tokio::time::sleep(REDIAL_AFTER).await;
            if locked(&self.state).waiting.is_empty() {
                return Err(io::Error::other("another connection has replaced it"));
            }
        }
    }

    async fn send_requests(&self, socket: &Socket, service: &str) -> io::Result<Infallible> {
        let name = Bytes::copy_from_slice(service.as_bytes());
        let mut open = Some(Frame { kind: Kind::Open, call: 0, body: name });
        let request = || {
            let (call, body) = locked(&self.state).unsent.pop_first()?;
            Some(Frame { kind: Kind::Request, call, body })
        };
        loop {
            socket.send(|| open.take().or_else(request)).await?;
            self.has_unsent.notified().await;
            // The tasks that are ready run first, so that their requests share one write.
            tokio::task::yield_now().await;
        }
    }

    async fn receive_answers(&self, from: &Socket, mut input: BytesMut) -> io::Result<Infallible> {
        loop {
            let Frame { kind, call, body } = from.receive(&mut input).await?;
            let why = || format!("{}: {}", self.peer, String::from_utf8_lossy(&body));
            let result = match kind {
                Kind::NotDone => Err(CallError::NotDone(why())),
                Kind::Failed => Err(CallError::Unknown(why())),
                Kind::Answer | Kind::UncheckedAnswer => Ok(body),
                Kind::Open | Kind::Request => return Err(io::Error::other("expected an answer")),
            };
            if let Some(waiting) = locked(&self.state).waiting.remove(&call) {
                let _ = waiting.send(result);
            }
        }
    }
}

impl State {
    fn fail(&mut self, call: u64, why: String) -> CallError {
        match self.unsent.remove(&call) {
            Some(_) => CallError::NotDone(why),
            None => CallError::Unknown(why),
        }
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let mut state = locked(&self.0.state);
        state.unsent.remove(&self.1);
        state.waiting.remove(&self.1);
    }
}
