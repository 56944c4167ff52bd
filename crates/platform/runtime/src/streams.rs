//! Client connections that another thread has accepted, such as those with TLS.
//!
//! The caller's task reads and writes the stream, so encryption never runs on the node's thread. Two
//! bounded pipes carry the plain bytes, and the node treats them like a socket: the same limits on
//! connections and memory apply, and a full pipe holds the other side back.
//!
//! ```text
//! client ── TLS ──▶ Cluster::serve_stream ── pipe ──▶ driver/conns.rs ──▶ gateway
//!        ◀──        (the caller's runtime) ◀── pipe ── (the node's thread)
//! ```

use crate::cluster::{Cluster, Command};
use crate::pipe::{self, Reader, Writer};
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt, copy, sink, split};
use tokio::sync::oneshot;
use tokio::time::{sleep, timeout};
use wire::visitor::Visitor;

/// How long one direction may go on when the other is over. A socket that is closed with unread
/// bytes is reset, and its client may never see the last answer.
const LINGER: Duration = Duration::from_secs(2);
/// How long a client has to take what is left in the pipe after the node has closed its connection.
const DRAIN_MAX: Duration = Duration::from_secs(30);

/// The node's end of such a connection.
pub(crate) struct Accepted {
    pub gateway: usize,
    pub visitor: Visitor,
    /// The address that the client connected to.
    pub local: SocketAddr,
    pub read: Reader,
    pub write: Writer,
    /// Dropped when the node closes the connection.
    pub open: oneshot::Sender<()>,
}

impl Cluster {
    /// Serves `stream` as a client of the gateway with this number, until the connection is over.
    /// `local` is the address that the client connected to.
    pub async fn serve_stream(
        &self,
        gateway: usize,
        visitor: Visitor,
        local: SocketAddr,
        stream: impl AsyncRead + AsyncWrite,
    ) -> io::Result<()> {
        let ((to_node, read), (write, from_node)) = (pipe::pipe(), pipe::pipe());
        let (open, closed) = oneshot::channel();
        let accepted = Box::new(Accepted { gateway, visitor, local, read, write, open });
        let sent = self.commands.send(Command::Accept(accepted)).await;
        sent.map_err(|_| io::Error::other("the node has stopped"))?;
        tokio::select! {
            result = transfer(stream, to_node, from_node) => result,
            _ = async { (closed.await, sleep(DRAIN_MAX).await) } => Err(io::ErrorKind::TimedOut.into()),
        }
    }
}

/// Copies both ways until the node has closed the connection, or the client is gone.
async fn transfer(
    stream: impl AsyncRead + AsyncWrite,
    mut to_node: Writer,
    mut from_node: Reader,
) -> io::Result<()> {
    let (mut from_client, mut to_client) = split(stream);
    let mut inbound = pin!(async {
        let copied = copy(&mut from_client, &mut to_node).await;
        drop(to_node);
        match copied {
            // The node reads no more. The rest is discarded, so that the socket is not reset.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                copy(&mut from_client, &mut sink()).await
            }
            copied => copied,
        }
    });
    let mut outbound = pin!(async {
        let copied = copy(&mut from_node, &mut to_client).await;
        drop(from_node);
        copied?;
        to_client.shutdown().await
    });
    tokio::select! {
        ended = &mut inbound => match ended {
            Ok(_) => outbound.await,
            Err(_) => timeout(LINGER, outbound).await?,
        },
        _ = &mut outbound => timeout(LINGER, inbound).await?.map(drop),
    }
}
