//! Connections for the calls between services. The node's thread authenticates them and hands them
//! over to `service_calls`.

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
    open: RefCell<Vec<Open>>,
}

/// A connection that was handed over. Dropping this closes it.
struct Open {
    peer: NodeId,
    incarnation: Incarnation,
    is_dialed: bool,
    revoker: oneshot::Sender<()>,
}

impl Handover {
    /// Sends accepted connections to `acceptor` from now on.
    pub fn accept_with(&self, acceptor: mpsc::UnboundedSender<Detached>) {
        *self.acceptor.borrow_mut() = Some(acceptor);
    }

    pub(super) fn accepted(&self, peer: Peer, transport: Transport, input: BytesMut) {
        let connection = self.detach((peer.node, peer.incarnation), false, transport, input);
        // Otherwise the connection closes, and the peer's calls fail.
        if let (Some(acceptor), Ok(connection)) = (&*self.acceptor.borrow(), connection) {
            let _ = acceptor.send(connection);
        }
    }

    /// Closes the connections of nodes that are no members any more.
    pub(super) fn retain(&self, is_member: impl Fn(NodeId, Incarnation) -> bool) {
        self.open.borrow_mut().retain(|open| is_member(open.peer, open.incarnation));
    }

    /// Closes the connections that this node has dialed to a peer.
    pub(super) fn close_dialed(&self, peer: NodeId) {
        self.open.borrow_mut().retain(|open| open.peer != peer || !open.is_dialed);
    }

    /// Lets them finish their calls first. Later calls get new connections.
    pub(super) fn retire_dialed(&self, peer: NodeId) {
        let mut all = self.open.borrow_mut();
        for open in all.extract_if(.., |open| open.peer == peer && open.is_dialed) {
            let _ = open.revoker.send(());
        }
    }

    fn detach(
        &self,
        (peer, incarnation): (NodeId, Incarnation),
        is_dialed: bool,
        transport: Transport,
        input: BytesMut,
    ) -> Result<Detached, String> {
        let (stream, tls) = transport.into_parts().map_err(|error| error.to_string())?;
        let (revoker, revoked) = oneshot::channel();
        let mut open = self.open.borrow_mut();
        open.retain(|open| !open.revoker.is_closed());
        open.push(Open { peer, incarnation, is_dialed, revoker });
        Ok(Detached { peer, stream, tls, input, revoked })
    }
}

/// Connects to a peer, unless the node's own link shows that it is unreachable.
pub(in crate::driver) async fn dial_for_calls(
    shared: Rc<Shared>,
    peer: NodeId,
    reply: oneshot::Sender<Result<Detached, String>>,
) {
    let normal = shared.normal_link(peer);
    let dialed = async {
        let normal = normal.ok_or("it is not a node of the cluster")?;
        if normal.writer.borrow().is_none() {
            return Err(normal.trouble.borrow().clone());
        } else if shared.is_cut_off() && !shared.hears(peer) {
            return Err("it is silent, and this node cannot reach a majority".to_owned());
        }
        let (link, transport) = loop {
            let link = normal.sibling(LinkKind::Calls);
            let transport = tokio::select! {
                connected = shared.connect(&link) => connected.map_err(|trouble| trouble.text)?,
                () = normal.stopped.notified() => return Err("the way to it has changed".to_owned()),
            };
            // If the link has left its tunnel meanwhile, nothing would retire this connection.
            if link.via.get() == normal.via.get() {
                break (link, transport);
            }
        };
        shared.handover.detach((peer, link.incarnation.get()), true, transport, BytesMut::new())
    };
    let _ = reply.send(dialed.await);
}
