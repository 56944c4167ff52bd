//! A connection to a peer that leads through a third node, the relay.
//!
//! ```text
//! n1                          n3                          n2
//!  | == handshake (tunnel) ==> |                           |
//!  | -- "to n2" -------------> | -- connects ------------> |
//!  | <- "open" --------------- |                           |
//!  | == TLS and handshake with n2, then its messages ====> |
//! ```
//!
//! Once the tunnel is open, the relay only copies bytes. The two ends authenticate each other as on
//! a direct connection, so the far end needs no support for tunnels, and with TLS the relay can
//! neither read nor change what passes. A relay connects only to members of the cluster, at the
//! address of its own link, and never through another relay.
//!
//! The bytes are copied on a thread of their own, so that snapshots and files do not delay the
//! relay's own consensus.

use super::authentication::in_time;
use super::dial_socket;
use super::error::LinkError;
use super::transport::Transport;
use crate::driver::Shared;
use base::NodeId;
use bytes::BytesMut;
use std::cell::RefCell;
use std::io;
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use wire::peer::{Frame, Kind, LinkKind, frame, handshake};

/// How many tunnels a node carries at most. Each takes two descriptors and two buffers.
const TUNNELS_MAX: usize = 256;
const BUFFER_BYTES: usize = 64 << 10;

/// The tunnels that this node carries for others.
#[derive(Default)]
pub(in crate::driver) struct Relay {
    /// The runtime of the copying thread, which ends when the sender is dropped.
    thread: RefCell<Option<(Handle, oneshot::Sender<()>)>>,
    /// The far end of each. Dropping a sender closes its tunnel.
    open: RefCell<Vec<(NodeId, oneshot::Sender<()>)>>,
}

impl Relay {
    /// Closes the tunnels to a node, so that their users look for another way.
    pub(super) fn close_to(&self, node: NodeId) {
        self.open.borrow_mut().retain(|(to, _)| *to != node);
    }

    /// How many are open.
    pub(super) fn count(&self) -> usize {
        let mut open = self.open.borrow_mut();
        open.retain(|(_, closer)| !closer.is_closed());
        open.len()
    }

    fn carry(&self, to: NodeId, [near, far]: [std::net::TcpStream; 2]) -> io::Result<()> {
        let (closer, closed) = oneshot::channel();
        self.runtime()?.spawn(async move {
            let (mut near, mut far) = (TcpStream::from_std(near)?, TcpStream::from_std(far)?);
            let size = BUFFER_BYTES;
            let copy = tokio::io::copy_bidirectional_with_sizes(&mut near, &mut far, size, size);
            tokio::select! {
                copied = copy => copied.map(drop),
                _ = closed => Ok(()),
            }
        });
        self.open.borrow_mut().push((to, closer));
        Ok(())
    }

    /// Starts the thread when it is first needed.
    fn runtime(&self) -> io::Result<Handle> {
        let mut thread = self.thread.borrow_mut();
        if let Some((handle, _)) = &*thread {
            return Ok(handle.clone());
        }
        let (stop, stopped) = oneshot::channel();
        let (started, start) = std::sync::mpsc::channel();
        std::thread::Builder::new().name("tunnels".into()).spawn(move || {
            match tokio::runtime::Builder::new_current_thread().enable_io().build() {
                Ok(runtime) => {
                    let _ = started.send(Ok(runtime.handle().clone()));
                    let _ = runtime.block_on(stopped);
                }
                Err(error) => drop(started.send(Err(error))),
            }
        })?;
        let handle = start.recv().map_err(io::Error::other)??;
        Ok(thread.insert((handle, stop)).0.clone())
    }
}

impl Shared {
    /// Opens a tunnel. The socket behaves like one that is connected to the peer port of `to`.
    pub(super) async fn tunnel(&self, relay: NodeId, to: NodeId) -> Result<TcpStream, LinkError> {
        let open = async {
            let link = self.direct_link(relay).ok_or(LinkError::away("there is no link to it"))?;
            let mut transport = Box::pin(self.connect(&link.sibling(LinkKind::Tunnel))).await?;
            say(&mut transport, Kind::Message, &to.0.to_le_bytes()).await?;
            let answer = hear(&mut transport, &mut BytesMut::new()).await?;
            if answer.kind != Kind::Message {
                return Err(LinkError::away(handshake::refused_by_peer(&answer.body).text));
            }
            let socket = transport.into_parts().and_then(|(it, _)| TcpStream::from_std(it));
            socket.map_err(|error| LinkError::broken(&error))
        };
        let opened = in_time(open).await;
        opened.map_err(|error| LinkError::away(format!("through {relay}: {}", error.text)))
    }

    /// Serves a member that has asked for a tunnel.
    pub(super) async fn relay_for(
        &self,
        mut transport: Transport,
        mut input: BytesMut,
    ) -> Result<(), LinkError> {
        let request = hear(&mut transport, &mut input).await?;
        let (to, far) = match self.connect_onward(&request).await {
            Ok(connected) => connected,
            Err(error) => {
                say(&mut transport, Kind::Refuse, error.text.as_bytes()).await?;
                transport.leave().await;
                return Err(error);
            }
        };
        say(&mut transport, Kind::Message, &[]).await?;
        let carried = transport
            .into_parts()
            .and_then(|(near, _)| self.relay.carry(to, [near, far.into_std()?]));
        carried.map_err(|error| LinkError::broken(&error))
    }

    async fn connect_onward(&self, request: &Frame) -> Result<(NodeId, TcpStream), LinkError> {
        let to = request.body[..].try_into().ok().filter(|_| request.kind == Kind::Message);
        let to = NodeId(u64::from_le_bytes(to.ok_or(LinkError::away("expected a node's number"))?));
        if self.relay.count() >= TUNNELS_MAX {
            return Err(LinkError::away(format!("it carries {TUNNELS_MAX} tunnels already")));
        }
        let link = self.direct_link(to).filter(|link| self.hears(link.peer));
        let link = link.ok_or(LinkError::away(format!("it cannot reach {to} either")))?;
        Ok((to, dial_socket(&link.address).await?))
    }
}

async fn say(transport: &mut Transport, kind: Kind, body: &[u8]) -> Result<(), LinkError> {
    let mut out = BytesMut::new();
    frame::encode(kind, body, &mut out);
    transport.writer.send(&mut out).await.map_err(|error| LinkError::broken(&error))
}

async fn hear(transport: &mut Transport, input: &mut BytesMut) -> Result<Frame, LinkError> {
    loop {
        let frame = frame::decode(input, frame::HANDSHAKE_BODY_MAX);
        if let Some(frame) = frame.map_err(|error| LinkError::away(error.to_string()))? {
            return Ok(frame);
        }
        match transport.reader.receive(input).await {
            Ok(0) => return Err(LinkError::away("closed before the tunnel was open")),
            Ok(_) => {}
            Err(error) => return Err(LinkError::broken(&error)),
        }
    }
}
