//! Connections for the calls between services. The node's thread authenticates them and hands them
//! over to `service_calls`.

use super::Link;
use super::transport::Transport;
use crate::driver::Shared;
use crate::service_calls::Detached;
use base::{Incarnation, NodeId};
use bytes::BytesMut;
use std::cell::RefCell;
use std::rc::Rc;
use tokio::sync::{mpsc, oneshot};
use wire::peer::{LinkKind, Peer};

/// What the node's thread keeps of those connections.
#[derive(Default)]
pub(in crate::driver) struct Handover {
    acceptor: RefCell<Option<mpsc::UnboundedSender<Detached>>>,
    /// Dropping a sender closes its connection.
    open: RefCell<Vec<(NodeId, Incarnation, oneshot::Sender<()>)>>,
}

impl Handover {
    /// Sends accepted connections to `acceptor` from now on.
    pub fn accept_with(&self, acceptor: mpsc::UnboundedSender<Detached>) {
        *self.acceptor.borrow_mut() = Some(acceptor);
    }

    pub(super) fn accepted(&self, peer: Peer, transport: Transport, input: BytesMut) {
        let connection = self.detach(peer.node, peer.incarnation, transport, input);
        // Otherwise the connection closes, and the peer's calls fail.
        if let (Some(acceptor), Ok(connection)) = (&*self.acceptor.borrow(), connection) {
            let _ = acceptor.send(connection);
        }
    }

    /// Closes the connections of nodes that are no members any more.
    pub(super) fn retain(&self, is_member: impl Fn(NodeId, Incarnation) -> bool) {
        self.open.borrow_mut().retain(|(node, incarnation, _)| is_member(*node, *incarnation));
    }

    fn detach(
        &self,
        peer: NodeId,
        incarnation: Incarnation,
        transport: Transport,
        input: BytesMut,
    ) -> Result<Detached, String> {
        let (stream, tls) = transport.into_parts().map_err(|error| error.to_string())?;
        let (revoker, revoked) = oneshot::channel();
        let mut open = self.open.borrow_mut();
        open.retain(|(.., revoker)| !revoker.is_closed());
        open.push((peer, incarnation, revoker));
        Ok(Detached { peer, stream, tls, input, revoked })
    }
}

/// Connects to a peer, unless the node's own link shows that it is unreachable.
pub(in crate::driver) async fn dial_for_calls(
    shared: Rc<Shared>,
    peer: NodeId,
    reply: oneshot::Sender<Result<Detached, String>>,
) {
    let normal = shared.core.borrow().links.get(&(peer, LinkKind::Normal)).cloned();
    let dialed = async {
        let normal = normal.ok_or("it is not a node of the cluster")?;
        if normal.writer.borrow().is_none() {
            return Err(normal.trouble.borrow().clone());
        }
        let (incarnation, address) = (normal.incarnation.get(), normal.address.clone());
        let link = Link::new(peer, LinkKind::Calls, incarnation, address, 0);
        let transport = shared.connect(&link).await.map_err(|trouble| trouble.text)?;
        shared.handover.detach(peer, link.incarnation.get(), transport, BytesMut::new())
    };
    let _ = reply.send(dialed.await);
}
