//! The handle's `World` inside a node's own process. Its connections reach the gateway without a
//! socket.

use crate::clock::entropy_u64;
use crate::cluster::{Cluster, Command};
use base::{Bytes, ConnId};
use handle::{Later, Line, World};
use resp_client::Settings;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::Instant;
use wire::visitor::Visitor;

const GONE: &str = "the node has stopped";

impl Cluster {
    /// The cluster as a database: `get`, `range`, `watch`, `transact`. `gateway` is the number of the
    /// listener for Redis clients. Tasks and timers are those of the tokio runtime in which it is called.
    pub fn handle(&self, gateway: usize, settings: Settings) -> resp_client::Cluster {
        resp_client::Cluster::new(self.world(gateway, None), settings)
    }

    /// The world of such a handle. The gateway is told that each of its connections is `visitor`'s.
    pub fn world(&self, gateway: usize, visitor: Option<Visitor>) -> Arc<dyn World> {
        Arc::new(InProcess { node: self.clone(), gateway, visitor, began: Instant::now() })
    }
}

struct InProcess {
    node: Cluster,
    gateway: usize,
    visitor: Option<Visitor>,
    began: Instant,
}

impl World for InProcess {
    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn sleep(&self, time: Duration) -> Later<()> {
        Box::pin(tokio::time::sleep(time))
    }

    fn spawn(&self, task: Later<()>) {
        tokio::spawn(task);
    }

    fn random(&self) -> u64 {
        entropy_u64()
    }

    fn endpoints(&self) -> Vec<String> {
        vec![self.node.node().to_string()]
    }

    fn connect(&self, _: usize) -> Later<Result<Box<dyn Line>, String>> {
        let (commands, gateway) = (self.node.commands.clone(), self.gateway);
        let visitor = self.visitor.clone();
        Box::pin(async move {
            let ((receiver, replies), (opened, conn)) =
                (mpsc::unbounded_channel(), oneshot::channel());
            commands
                .send(Command::Open { gateway, visitor, receiver, opened })
                .await
                .map_err(|_| GONE)?;
            let conn = conn.await.map_err(|_| format!("{GONE}, or has no listener {gateway}"))?;
            Ok(Box::new(Connection { conn, commands, replies }) as Box<dyn Line>)
        })
    }
}

struct Connection {
    conn: ConnId,
    commands: mpsc::Sender<Command>,
    /// It holds no more than the answers to what was sent last.
    replies: mpsc::UnboundedReceiver<Bytes>,
}

impl Line for Connection {
    fn send(&mut self, input: Bytes) -> Result<(), String> {
        self.commands.try_send(Command::Send { conn: self.conn, input }).map_err(
            |error| match error {
                mpsc::error::TrySendError::Full(_) => "the node is busy".into(),
                mpsc::error::TrySendError::Closed(_) => GONE.into(),
            },
        )
    }

    fn poll_receive(&mut self, context: &mut Context<'_>) -> Poll<Result<Bytes, String>> {
        self.replies
            .poll_recv(context)
            .map(|replies| replies.ok_or_else(|| "the node closed the connection".into()))
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.replies.close();
        // The node looks at it now; if it is too busy, at its next sweep.
        let _ = self.send(Bytes::new());
    }
}
