//! The async handle on a running node, for code that is not on the node's thread: HTTP, the CLI's
//! own commands, tests.
//!
//! A call crosses to the node's thread and back. There it looks like a connection with one request,
//! so it has the same contract as any client's: the answer, or a failure that says whether the
//! request was done, was not, or may have been. A small read of a service may
//! [need no request](crate::shared_node).

use crate::driver::Answered;
use crate::metrics::Metrics;
use crate::service_calls::Detached;
use crate::shared_node::SharedNode;
use crate::streams::Accepted;
use api::trace::{Context, Span};
use api::{Call, Consistency, Reply, Status, Unanswered};
use base::{Bytes, ConnId, Failure, NodeId, NotDone};
use bytes::BytesMut;
use resources::memory::Charge;
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use wire::peer::LinkKind;
use wire::visitor::Visitor;

/// How much longer than its deadline a call waits for the node to say that it passed.
const GRACE: Duration = Duration::from_millis(500);

/// What crosses to the node's thread.
pub(crate) enum Command {
    /// A request.
    Call {
        call: Call,
        consistency: Consistency,
        within: Duration,
        reply: oneshot::Sender<Result<Reply, Failure>>,
    },
    /// What a client of one of the gateways says, a word that ends its connection last.
    Exchange {
        gateway: usize,
        visitor: Visitor,
        input: Bytes,
        trace: Option<Context>,
        reply: Answered,
    },
    /// A conversation with a gateway begins that lasts until nobody hears it.
    Open {
        gateway: usize,
        visitor: Option<Visitor>,
        receiver: mpsc::UnboundedSender<Bytes>,
        opened: oneshot::Sender<ConnId>,
    },
    /// More is said in it.
    Send { conn: ConnId, input: Bytes },
    /// A client whose socket another thread serves.
    Accept(Box<Accepted>),
    /// A step of a trace, taken before anything came here.
    Span(Span),
    /// How are you?
    Status(oneshot::Sender<Status>),
    /// The same without the shards of buckets and topics.
    Summary(oneshot::Sender<Status>),
    /// Asks for the requests that clients of the gateways wait for.
    Unanswered(oneshot::Sender<Vec<Unanswered>>),
    /// Asks for the lines of `CLIENT LIST`.
    Clients(oneshot::Sender<String>),
    /// Closes a client's connection.
    Disconnect(ConnId),
    /// The space of deleted rows is wanted back.
    Purge,
    /// The users have changed.
    ReviewRights,
    /// Something is to be done to the node itself.
    WithNode(Box<dyn FnOnce(&mut node::Node) + Send>),
    /// Services want a connection to a peer.
    DialCalls { peer: NodeId, reply: oneshot::Sender<Result<Detached, String>> },
    /// Services take the connections that peers make for calls.
    AcceptCalls(mpsc::UnboundedSender<Detached>),
    /// Leave, in order.
    Stop,
    /// Leave, as if the power went.
    Kill,
}

/// How an outgoing link is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LinkStatus {
    /// The peer.
    pub peer: NodeId,
    /// What it is for.
    pub kind: LinkKind,
    /// Where it leads.
    pub address: String,
    /// Whether it is up.
    pub up: bool,
    /// Whether it goes by TLS.
    pub tls: bool,
    /// The node that it is tunneled through, while the direct way is broken.
    pub via: Option<NodeId>,
    /// Why it is not, or last was not.
    pub trouble: String,
}

/// A handle on one node of the cluster. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Cluster {
    pub(crate) node: NodeId,
    pub(crate) shared: Weak<SharedNode>,
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) links: Arc<Mutex<Vec<LinkStatus>>>,
    /// Where the steps of what is said by it belong.
    pub(crate) trace: Option<Context>,
}

impl Cluster {
    /// The same handle; the steps of what is said by it ([`Cluster::talk`]) belong there.
    pub fn traced(&self, trace: Option<Context>) -> Cluster {
        Cluster { trace, ..self.clone() }
    }

    /// Notes a step that was taken outside of the node. It may be lost if the node is busy.
    pub fn note_span(&self, span: Span) {
        // Nobody waits for it.
        let _ = self.commands.try_send(Command::Span(span));
    }

    /// Tells the gateways that the users or the settings have changed. If the node is too busy to take
    /// this, they notice it within half a second, and a change of users with their next request.
    pub fn review_rights(&self) {
        let _ = self.commands.try_send(Command::ReviewRights);
    }

    /// The node that it reaches.
    pub fn node(&self) -> NodeId {
        self.node
    }

    /// Asks for `call` to be done within the given time. A dropped future leaves the request
    /// running.
    pub async fn call(
        &self,
        call: Call,
        consistency: Consistency,
        within: Duration,
    ) -> Result<Reply, Failure> {
        if let Some(reply) = self.shared.upgrade().and_then(|node| node.read(&call)) {
            // A loop of such calls never waits, and must still let other tasks run.
            tokio::task::coop::consume_budget().await;
            return Ok(reply);
        }
        let (reply, answer) = oneshot::channel();
        self.send(Command::Call { call, consistency, within, reply })?;
        match tokio::time::timeout(within + GRACE, answer).await {
            Ok(Ok(result)) => result,
            // The node went away with the request, or is too busy to say that it was late.
            Ok(Err(_)) | Err(_) => Err(Failure::Unknown),
        }
    }

    /// Speaks a client protocol to the node, by the number of its listener, as the client
    /// `visitor` would: everything at once, and last what has the gateway end the connection (Redis'
    /// `QUIT`). What was answered comes in pieces.
    pub async fn exchange(
        &self,
        gateway: usize,
        visitor: Visitor,
        input: Bytes,
        within: Duration,
    ) -> Result<Vec<BytesMut>, Failure> {
        let (reply, answer) = oneshot::channel();
        let reply = Answered { reply, charge: Charge::default() };
        self.send(Command::Exchange { gateway, visitor, input, trace: self.trace, reply })?;
        match tokio::time::timeout(within, answer).await {
            Ok(Ok(heard)) => heard,
            Ok(Err(_)) | Err(_) => Err(Failure::Unknown),
        }
    }

    fn send(&self, command: Command) -> Result<(), Failure> {
        self.commands.try_send(command).map_err(|error| match error {
            mpsc::error::TrySendError::Full(_) => {
                Failure::NotDone(NotDone::Busy { retry_after_ms: 50 })
            }
            mpsc::error::TrySendError::Closed(_) => Failure::NotDone(NotDone::Stopping),
        })
    }

    /// How the node is; `None` if it does not say so in time.
    pub async fn status(&self, within: Duration) -> Option<Status> {
        self.ask_status(Command::Status, within).await
    }

    /// The same without the shards of buckets and topics, of which there may be thousands.
    pub async fn summary(&self, within: Duration) -> Option<Status> {
        self.ask_status(Command::Summary, within).await
    }

    async fn ask_status(
        &self,
        command: fn(oneshot::Sender<Status>) -> Command,
        within: Duration,
    ) -> Option<Status> {
        let (reply, answer) = oneshot::channel();
        self.commands.try_send(command(reply)).ok()?;
        tokio::time::timeout(within, answer).await.ok()?.ok()
    }

    /// The requests that clients of the gateways wait for; `None` if the node does not answer in
    /// time. Requests that a service passes on are left out.
    pub async fn unanswered(&self, within: Duration) -> Option<Vec<Unanswered>> {
        let (reply, answer) = oneshot::channel();
        self.commands.try_send(Command::Unanswered(reply)).ok()?;
        tokio::time::timeout(within, answer).await.ok()?.ok()
    }

    /// The lines of `CLIENT LIST` for this node; `None` if it does not answer in time.
    pub async fn clients(&self, within: Duration) -> Option<String> {
        let (reply, answer) = oneshot::channel();
        self.commands.try_send(Command::Clients(reply)).ok()?;
        tokio::time::timeout(within, answer).await.ok()?.ok()
    }

    /// Closes the connection of a gateway's client, if it is still open.
    pub async fn disconnect(&self, conn: ConnId) {
        // A node that has stopped has no connections.
        let _ = self.commands.send(Command::Disconnect(conn)).await;
    }

    /// Has the node free the space of all deleted rows, in the background.
    pub async fn purge(&self) {
        let _ = self.commands.send(Command::Purge).await;
    }

    /// Runs `work` on the node's thread, after what this handle has sent before. It returns `None`
    /// if the node has stopped.
    pub async fn with_node<T: Send + 'static>(
        &self,
        work: impl FnOnce(&mut node::Node) -> T + Send + 'static,
    ) -> Option<T> {
        let (reply, answer) = oneshot::channel();
        let command = Command::WithNode(Box::new(move |node| drop(reply.send(work(node)))));
        self.commands.send(command).await.ok()?;
        answer.await.ok()
    }

    /// Whether the node has heard from no majority of the voters for about a second.
    pub fn is_cut_off(&self) -> bool {
        self.metrics.cut_off.get() > 0
    }

    /// The cluster version, as far as the node knows it.
    pub fn cluster_version(&self) -> base::ClusterVersion {
        crate::version::published(&self.metrics)
    }

    /// What the node counts.
    pub fn metrics(&self) -> &Metrics {
        &self.metrics
    }

    /// How its links to the other nodes are.
    pub fn links(&self) -> Vec<LinkStatus> {
        self.links.lock().expect("nobody panics with the links").clone()
    }
}
