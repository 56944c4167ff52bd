//! Connections that other nodes dialed, which they send on.

use super::authentication::in_time;
use super::error::LinkError;
use super::transport::{Reader, Transport};
use super::{PAUSE_MAX, REDIAL, prepare};
use crate::driver::{Core, READ_BYTES, Shared, accept};
use base::{Incarnation, NodeId};
use bytes::BytesMut;
use std::future::poll_fn;
use std::net::SocketAddr;
use std::rc::Rc;
use std::task::{Context, Poll, ready};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use wire::peer::{Handshake, Kind, LinkKind, Peer, frame, handshake};

/// A connection from a peer, which it sends on.
pub(in crate::driver) struct Incoming {
    pub(super) incarnation: Incarnation,
    task: JoinHandle<()>,
    /// Tells it from an older one of the same peer.
    number: u64,
}

impl Drop for Incoming {
    fn drop(&mut self) {
        self.task.abort();
    }
}
/// What a connection that speaks TLS begins with. Ours without it begin with the length of a greeting, whose
/// low byte is another.
const TLS: u8 = 22;

/// Accepts peers for as long as the node runs.
pub(in crate::driver) async fn accept(shared: Rc<Shared>, listener: TcpListener) {
    let mut number = 0;
    let mut trouble = accept::Trouble::new(shared.world.node, "a peer");
    loop {
        match listener.accept().await {
            Ok((stream, address)) => {
                number += 1;
                let welcome = Rc::clone(&shared).welcome(stream, address, number);
                let welcome = tokio::task::spawn_local(welcome).abort_handle();
                let refused_peers = &mut shared.core.borrow_mut().handshakes;
                refused_peers.insert(number, welcome);
                // A node proves itself within moments: it is the one that has taken longest that goes.
                if refused_peers.len() > shared.world.limits.handshakes_max
                    && let Some((_, slowest)) = refused_peers.pop_first()
                {
                    shared.world.metrics.links_refused.one();
                    slowest.abort();
                }
            }
            Err(error) => trouble.pause(&error).await,
        }
    }
}

impl Shared {
    /// Lets a peer prove itself and then listens to it.
    async fn welcome(self: Rc<Self>, stream: TcpStream, address: SocketAddr, number: u64) {
        let mut input = BytesMut::new();
        let proved = in_time(self.greet(stream, &mut input)).await;
        self.core.borrow_mut().handshakes.remove(&number);
        let (peer, transport) = match proved {
            Ok(proved) => proved,
            Err(LinkError { refused, text, .. }) => {
                let node = self.world.node;
                if refused {
                    self.world.metrics.links_refused.one();
                    if let Some(times) = self.core.borrow_mut().refused_peers.due() {
                        tracing::warn!(%node, %address, times, "a peer was refused: {text}");
                    }
                } else {
                    tracing::debug!(%node, %address, "a peer left: {text}");
                }
                return;
            }
        };
        if peer.link == LinkKind::Calls {
            return self.handover.accepted(peer, transport, input);
        }
        if peer.link == LinkKind::Tunnel {
            if let Err(LinkError { text, .. }) = in_time(self.relay_for(transport, input)).await {
                tracing::debug!(node = %self.world.node, peer = %peer.node, "no tunnel: {text}");
            }
            return;
        }
        let key = (peer.node, peer.link);
        let core = &mut *self.core.borrow_mut();
        let task =
            tokio::task::spawn_local(Rc::clone(&self).listen_to(peer, transport, input, number));
        // A newer connection of the same peer takes the place of the older one.
        core.incoming.insert(key, Incoming { incarnation: peer.incarnation, task, number });
    }

    async fn greet(
        &self,
        stream: TcpStream,
        input: &mut BytesMut,
    ) -> Result<(Peer, Transport), LinkError> {
        prepare(&stream)
            .map_err(|error| LinkError::away(format!("setting up the socket: {error}")))?;
        let mut first = [0];
        let begun = stream.peek(&mut first).await.map_err(|error| LinkError::broken(&error))?;
        let secure = begun > 0 && first[0] == TLS;
        let hello = self.hello(LinkKind::Normal);
        let refusal = match &self.world.tls {
            Some(tls) if secure => {
                let keys = tls.keys().accepts;
                let transport = Transport::accept(stream, keys, &self.computing, input).await;
                let transport = transport.map_err(|error| LinkError::broken(&error))?;
                let machine = Handshake::listen(hello, transport.writer.secret(&self.world.secret));
                return self.authenticate(transport, machine, BytesMut::new(), input).await;
            }
            Some(tls) if tls.required && begun > 0 => LinkError::refused(format!(
                "{} accepts only TLS connections from peers: set `[peer_tls] mode` on the \
                 connecting node",
                self.world.node
            )),
            None if secure => LinkError::away("it speaks TLS, and `[peer_tls] mode` is off here"),
            _ => {
                let machine = Handshake::listen(hello, self.world.secret.clone());
                return self
                    .authenticate(Transport::plain(stream), machine, BytesMut::new(), input)
                    .await;
            }
        };
        let (mut transport, mut out) = (Transport::plain(stream), BytesMut::new());
        let machine = &mut Handshake::listen(hello, self.world.secret.clone());
        machine.refuse(refusal.text.clone(), &mut out);
        if transport.writer.send(&mut out).await.is_ok() {
            transport.leave().await;
        }
        Err(refusal)
    }

    async fn listen_to(
        self: Rc<Self>,
        peer: Peer,
        mut transport: Transport,
        mut input: BytesMut,
        number: u64,
    ) {
        let _ = timeout(PAUSE_MAX, self.dial_back(peer)).await;
        let reader = &mut transport.reader;
        let trouble = poll_fn(|cx| self.poll_incoming(cx, peer, reader, &mut input)).await;
        let node = self.world.node;
        tracing::info!(%node, peer = %peer.node, kind = %peer.link, "a peer's link ended: {trouble}");
        let core = &mut *self.core.borrow_mut();
        let key = (peer.node, peer.link);
        if core.incoming.get(&key).is_some_and(|incoming| incoming.number == number) {
            core.incoming.remove(&key);
        }
    }

    /// Dials a peer that has dialed this node, and returns when that link is up. Answers to what the
    /// peer sends before then would be dropped, and its clients would wait for their deadlines.
    async fn dial_back(&self, peer: Peer) {
        let down = || {
            let links = &self.core.borrow().links;
            links.get(&(peer.node, peer.link)).filter(|link| !link.is_up()).cloned()
        };
        if let Some(link) = down() {
            link.peer_is_back.notify_one();
        }
        while down().is_some() {
            sleep(REDIAL.pause / 4).await;
        }
    }

    /// Ends the links that a peer sends on, since what it said can't be read.
    pub(in crate::driver) fn end_incoming(&self, core: &mut Core, from: NodeId, text: &str) {
        self.world.metrics.peer_messages_unreadable.one();
        core.incoming.retain(|(peer, _), _| *peer != from);
        if let Some(times) = core.unreadable.due() {
            tracing::error!(
                node = %self.world.node, peer = %from, times,
                "closed the connections of a peer that sent an unreadable message: {text}; check \
                 that both nodes run compatible versions"
            );
        }
    }

    fn poll_incoming(
        &self,
        cx: &mut Context<'_>,
        peer: Peer,
        reader: &mut Reader,
        input: &mut BytesMut,
    ) -> Poll<String> {
        let core = &mut *self.core.borrow_mut();
        loop {
            if !self.may_go_on(cx) {
                return Poll::Pending;
            }
            let bytes = match ready!(reader.poll(cx, &mut core.scratch, input)) {
                Ok(bytes) => bytes,
                Err(error) => return Poll::Ready(error.to_string()),
            };
            if bytes == 0 {
                return Poll::Ready("closed by the peer".into());
            }
            self.world.metrics.peer_bytes_received.add(bytes as u64);
            self.pace.working();
            if let Err(text) = self.cut(core, peer, input) {
                return Poll::Ready(text);
            }
            self.wake.notify_one();
            if bytes == READ_BYTES {
                // There may be more, but others have their turn first.
                cx.waker().wake_by_ref();
                return Poll::Pending;
            }
        }
    }

    /// Cuts what came into messages.
    fn cut(&self, core: &mut Core, peer: Peer, input: &mut BytesMut) -> Result<(), String> {
        while let Some(frame) =
            frame::decode(input, frame::BODY_MAX).map_err(|error| error.to_string())?
        {
            match frame.kind {
                Kind::Message => {
                    self.world.metrics.peer_messages_received.one();
                    let inputs = &mut core.inputs;
                    let queue = match peer.link {
                        _ if node::is_heartbeat(&frame.body) => &mut inputs.heartbeats,
                        LinkKind::Normal => &mut inputs.normal,
                        LinkKind::Topics => &mut inputs.topics,
                        _ => &mut inputs.bulk,
                    };
                    queue.push_back((peer.node, frame.body));
                }
                Kind::Refuse => {
                    let refused = handshake::refused_by_peer(&frame.body);
                    return Err(self.dismissed(core, &refused).text);
                }
                Kind::Hello | Kind::Proof => return Err("a second handshake on one link".into()),
            }
        }
        Ok(())
    }
}
