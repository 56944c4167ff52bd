//! The nodes of the cluster, and calls to the same service on them.
//!
//! A call carries bytes to the handler that the service has registered on another node, and brings
//! its answer back. Calls are neither ordered nor retried. Begin each message with a format byte:
//! during an upgrade the other side may be an older or a newer version of the service.
//!
//! | where | who makes the [`Peers`] |
//! | --- | --- |
//! | in a node's process | `kit::Context::peers` |
//! | in a unit test | `kit::testing::Cluster`, on a [`Network`] |
//! | in the simulator | a [`Network`] on the handles of `sim::run_service` |

mod network;

pub use network::Network;

use crate::world::Later;
use bytes::Bytes;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

/// The greatest size of a request and of an answer.
pub const MESSAGE_BYTES_MAX: usize = 64 << 20;

/// A node of the cluster, as this node sees it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Node {
    /// Its number.
    pub id: u64,
    /// Its zone, or an empty text if it has none.
    pub zone: String,
    /// Whether it was heard from recently. The own node is always alive.
    pub alive: bool,
    /// Whether an operator is moving all data away from it.
    pub draining: bool,
    /// Whether it has announced a planned stop. It still serves, but should be given no new work.
    pub stopping: bool,
    /// Where clients reach its listeners without TLS, by name, such as `http` or `kafka`. They are
    /// unknown for a node that this one has never reached.
    pub listeners: BTreeMap<String, Address>,
    /// Where clients reach its listeners with TLS.
    pub tls_listeners: BTreeMap<String, Address>,
}

impl Node {
    /// Whether it is alive and not about to stop.
    pub fn is_up(&self) -> bool {
        self.alive && !self.stopping
    }
}

/// An address that clients can connect to. It is displayed as `host:port`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    /// A name or an IP address, without brackets.
    pub host: String,
    /// The port.
    pub port: u16,
}

/// Why a call brought no answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum CallError {
    /// The handler has not run and will not. Sending the request again is safe.
    NotDone(String),
    /// The handler may have run, or may still be running.
    Unknown(String),
}

/// Answers one call, given the calling node and the request. Each call runs as a task of its own,
/// and to its end even if the caller has stopped waiting, so it needs its own limit on waiting.
pub type Handler = Arc<dyn Fn(u64, Bytes) -> Later<Bytes> + Send + Sync>;

/// What carries one node's calls: the peer port of a real node, or a [`Network`].
pub trait Transport: Send + Sync + 'static {
    /// The own node's number.
    fn node(&self) -> u64;
    /// See [`Peers::nodes`].
    fn nodes(&self) -> Later<Arc<[Node]>>;
    /// See [`Peers::current_nodes`].
    fn current_nodes(&self) -> Later<Arc<[Node]>> {
        self.nodes()
    }
    /// See [`Peers::serve`].
    fn serve(&self, service: &'static str, handler: Handler);
    /// See [`Peers::call`].
    fn call(
        &self,
        node: u64,
        service: &'static str,
        request: Bytes,
        timeout: Duration,
    ) -> Later<Result<Bytes, CallError>>;
}

/// The instances of one service. It is cheap to clone.
#[derive(Clone)]
pub struct Peers {
    transport: Arc<dyn Transport>,
    service: &'static str,
}

impl Peers {
    /// The instances of `service` that `transport` reaches.
    pub fn new(transport: Arc<dyn Transport>, service: &'static str) -> Peers {
        Peers { transport, service }
    }

    /// The same nodes with a separate handler, for a library that several services use.
    #[must_use]
    pub fn named(&self, service: &'static str) -> Peers {
        Peers { transport: Arc::clone(&self.transport), service }
    }

    /// The own node's number.
    pub fn node(&self) -> u64 {
        self.transport.node()
    }

    /// All nodes, ordered by number. The list is cached for about a second, so this may be called
    /// for each request.
    pub fn nodes(&self) -> Later<Arc<[Node]>> {
        self.transport.nodes()
    }

    /// The same list without the cache. This asks every node, so it is for rare decisions.
    pub fn current_nodes(&self) -> Later<Arc<[Node]>> {
        self.transport.current_nodes()
    }

    /// Answers calls with `handler` from now on. Call it while the service starts.
    pub fn serve<F>(&self, handler: impl Fn(u64, Bytes) -> F + Send + Sync + 'static)
    where
        F: Future<Output = Bytes> + Send + 'static,
    {
        let boxed = move |from, request| Box::pin(handler(from, request)) as Later<Bytes>;
        self.transport.serve(self.service, Arc::new(boxed));
    }

    /// Calls the handler on `node`, which may be the own node.
    pub fn call(
        &self,
        node: u64,
        request: impl Into<Bytes>,
        timeout: Duration,
    ) -> Later<Result<Bytes, CallError>> {
        let request = request.into();
        if request.len() > MESSAGE_BYTES_MAX {
            let size = request.len();
            let why = format!("the request has {size} bytes; the limit is {MESSAGE_BYTES_MAX}");
            return Box::pin(std::future::ready(Err(CallError::NotDone(why))));
        }
        self.transport.call(node, self.service, request, timeout)
    }
}

impl fmt::Debug for Peers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Peers({} on node {})", self.service, self.node())
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Address { host, port } = self;
        if host.contains(':') { write!(f, "[{host}]:{port}") } else { write!(f, "{host}:{port}") }
    }
}

impl fmt::Display for CallError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CallError::NotDone(why) => write!(f, "the call was not made: {why}"),
            CallError::Unknown(why) => write!(f, "the outcome of the call is unknown: {why}"),
        }
    }
}

impl std::error::Error for CallError {}
