//! Links to other nodes.
//!
//! This node dials every other node twice (normal messages, bulk) and sends on those connections
//! only; what the others send comes over the connections that they dialed. A link that breaks is
//! dialed again after a pause that doubles up to a second, with jitter, so that a restarted node is
//! not met by everyone at once. The pause ends when the peer itself dials.
//!
//! A message for a link that is down, or whose queue is full, is dropped: the protocols above send
//! again, and a message that waits for minutes helps nobody.
//!
//! Topics have a third link ([`topics`]).
//!
//! If the way to a peer is broken, its links lead through a third node ([`routes`], [`tunnel`]).

mod authentication;
mod error;
mod handover;
mod heartbeats;
mod incoming;
mod routes;
mod topics;
mod transport;
mod tunnel;

pub(super) use handover::{Handover, dial_for_calls};
pub(super) use heartbeats::MidTurnHeartbeats;
pub(super) use incoming::{Incoming, accept};
pub(super) use routes::maintain as maintain_routes;
pub(super) use transport::Computing;
pub(crate) use transport::{decrypt, push};
pub(super) use tunnel::Relay;

use super::{Core, Inputs, Shared};
use crate::cluster::LinkStatus;
use crate::queue::SendQueue;
use authentication::in_time;
use base::{Backoff, Bytes, Incarnation, NodeId};
use bytes::BytesMut;
use error::{LinkError, Tls};
use node::Input;
use rustls::ClientConfig;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::poll_fn;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use transport::{Reader, Transport, Writer};
use wire::peer::{Handshake, Kind, LinkKind, Peer, frame, handshake};

const PAUSE_MAX: Duration = Duration::from_secs(1);
const REDIAL: Backoff = Backoff::new(Duration::from_millis(20), PAUSE_MAX);
/// A link that lasted so long is dialed again without much of a pause.
const STEADY_AFTER: Duration = Duration::from_secs(2);
const CONNECT_MAX: Duration = Duration::from_secs(3);
/// The same trouble with a link is told again after so long.
const REPEAT_AFTER: Duration = Duration::from_secs(60);
/// Bytes sent and not acknowledged for so long mean that the other side is gone. Longer than any
/// election, shorter than a stuck snapshot is a nuisance.
const UNACKNOWLEDGED_MS_MAX: u32 = 10_000;

/// A connection to a peer, which this node sends on; made again whenever it breaks.
pub(super) struct Link {
    peer: NodeId,
    kind: LinkKind,
    /// As the cluster knows it, or, before it does, as the peer said when it was last met.
    incarnation: Cell<Incarnation>,
    address: String,
    /// The node through which it is dialed, if it is not dialed directly.
    via: Cell<Option<NodeId>>,
    /// Its connection is to be replaced by a direct one.
    leaves_tunnel: Cell<bool>,
    /// Whether the last attempt to connect failed.
    dial_failed: Cell<bool>,
    /// The version of the protocol that was agreed with the peer.
    protocol: Cell<u16>,
    /// Tells that another link has taken its place.
    stopped: Notify,
    /// Ends the pause before the next attempt to connect.
    peer_is_back: Notify,
    queue: RefCell<SendQueue>,
    /// While the link is up.
    writer: RefCell<Option<Writer>>,
    blocked: Cell<bool>,
    /// What the node was last told about the queue.
    backlog: Cell<usize>,
    /// Its queue was too full: to be dropped.
    overflowed: Cell<bool>,
    waker: RefCell<Option<Waker>>,
    trouble: RefCell<String>,
    task: RefCell<Option<JoinHandle<()>>>,
}

impl Link {
    fn new(peer: NodeId, kind: LinkKind, incarnation: Incarnation, address: String) -> Link {
        Link {
            peer,
            kind,
            incarnation: Cell::new(incarnation),
            address,
            via: Cell::new(None),
            leaves_tunnel: Cell::new(false),
            dial_failed: Cell::new(false),
            protocol: Cell::new(0),
            stopped: Notify::new(),
            peer_is_back: Notify::new(),
            queue: RefCell::new(SendQueue::new(0)),
            writer: RefCell::default(),
            blocked: Cell::new(false),
            backlog: Cell::new(0),
            overflowed: Cell::new(false),
            waker: RefCell::default(),
            trouble: RefCell::new("not connected yet".into()),
            task: RefCell::default(),
        }
    }

    /// A link of another kind to the same peer, on the same way.
    fn sibling(&self, kind: LinkKind) -> Link {
        let link = Link::new(self.peer, kind, self.incarnation.get(), self.address.clone());
        link.via.set(self.via.get());
        link
    }

    fn is_up(&self) -> bool {
        self.writer.borrow().is_some()
    }

    fn wake(&self) {
        if let Some(waker) = self.waker.borrow_mut().take() {
            waker.wake();
        }
    }

    /// Whether the socket has all that the link was given.
    fn is_idle(&self) -> bool {
        !self.blocked.get() && self.queue.borrow().bytes() == 0
    }

    fn stop(&self) {
        if let Some(task) = self.task.borrow_mut().take() {
            task.abort();
        }
        self.stopped.notify_waiters();
    }
}

impl Shared {
    /// The cluster's map changed: links to these peers, and to no others.
    pub(super) fn relink(
        self: &Rc<Self>,
        core: &mut Core,
        peers: BTreeMap<NodeId, (Incarnation, String)>,
    ) {
        let wanted: BTreeMap<NodeId, (Incarnation, String)> = peers
            .into_iter()
            .filter(|(peer, _)| *peer != self.world.node)
            .map(|(peer, (incarnation, address))| {
                let address = self.world.peers.get(&peer).cloned().unwrap_or(address);
                (peer, (incarnation, address))
            })
            .collect();
        let gone: Vec<(NodeId, LinkKind)> = core
            .links
            .iter()
            .filter(|((peer, _), link)| {
                wanted.get(peer).is_none_or(|(incarnation, address)| {
                    !same_life(*incarnation, link.incarnation.get()) || *address != link.address
                })
            })
            .map(|(&key, _)| key)
            .collect();
        for key in gone {
            if let Some(link) = core.links.remove(&key) {
                link.stop();
                self.down(core, &link);
            }
        }
        let is_member = |peer: NodeId, theirs: Incarnation| {
            wanted.get(&peer).is_some_and(|(incarnation, _)| same_life(*incarnation, theirs))
        };
        core.incoming.retain(|(peer, _), incoming| is_member(*peer, incoming.incarnation));
        self.handover.retain(is_member);
        for (peer, (incarnation, address)) in wanted {
            for kind in [LinkKind::Normal, LinkKind::Bulk] {
                core.links.entry((peer, kind)).or_insert_with(|| {
                    self.dial(Link::new(peer, kind, incarnation, address.clone()))
                });
            }
        }
        self.mid_turn.relink(core);
        self.publish(core);
    }

    fn dial(self: &Rc<Self>, link: Link) -> Rc<Link> {
        let bytes_max = match link.kind {
            LinkKind::Normal | LinkKind::Topics => self.world.limits.link_bytes,
            _ => self.world.limits.link_bulk_bytes,
        };
        let link = Rc::new(Link { queue: RefCell::new(SendQueue::new(bytes_max)), ..link });
        let task = tokio::task::spawn_local(Rc::clone(self).keep_up(Rc::clone(&link)));
        *link.task.borrow_mut() = Some(task);
        link
    }

    /// Dials, stays, and dials again.
    async fn keep_up(self: Rc<Self>, link: Rc<Link>) {
        let mut random = base::Random::new(crate::clock::entropy_u64());
        let mut backoff = REDIAL;
        let mut told: Option<(String, Instant)> = None;
        loop {
            link.leaves_tunnel.set(false);
            let connected = self.connect(&link).await;
            link.dial_failed.set(connected.is_err());
            let trouble = match connected {
                Ok(transport) => {
                    let since = Instant::now();
                    self.up(&link, transport.writer);
                    let trouble = self.stay(&link, transport.reader).await;
                    self.down(&mut self.core.borrow_mut(), &link);
                    // A link that the other side ends at once is no better than none.
                    if since.elapsed() >= STEADY_AFTER {
                        backoff = REDIAL;
                        told = None;
                    }
                    trouble
                }
                Err(trouble) => trouble,
            };
            self.tell(&link, &trouble, &mut told);
            *link.trouble.borrow_mut() = trouble.text;
            self.publish(&self.core.borrow());
            let jitter = random.between(500, 1_000) as u32;
            let _ = timeout(backoff.advance() * jitter / 1_000, link.peer_is_back.notified()).await;
        }
    }

    fn tell(&self, link: &Link, trouble: &LinkError, told: &mut Option<(String, Instant)>) {
        let repeated = told
            .as_ref()
            .is_some_and(|(text, when)| *text == trouble.text && when.elapsed() < REPEAT_AFTER);
        if repeated {
            return;
        }
        let (node, peer, text) = (self.world.node, link.peer, &trouble.text);
        let (kind, address) = (link.kind, &link.address);
        if trouble.refused {
            tracing::warn!(%node, %peer, %kind, address, "no link: {text}");
        } else {
            tracing::info!(%node, %peer, %kind, address, "no link: {text}");
        }
        *told = Some((trouble.text.clone(), Instant::now()));
    }

    /// Dials by TLS if this node has it, and without where that is allowed and the other node has none.
    async fn connect(&self, link: &Link) -> Result<Transport, LinkError> {
        let Some(tls) = &self.world.tls else { return self.reach(link, None).await };
        let trouble = match self.reach(link, Some(tls.keys().dials)).await {
            Err(trouble) if trouble.tls.is_some() && !tls.required => trouble,
            done => return done,
        };
        let transport = self.reach(link, None).await?;
        if trouble.tls == Some(Tls::Certificate) {
            let (node, peer, kind) = (self.world.node, link.peer, link.kind);
            tracing::warn!(%node, %peer, %kind, "a peer connection does not use TLS: {}", trouble.text);
        }
        Ok(transport)
    }

    async fn reach(
        &self,
        link: &Link,
        tls: Option<Arc<ClientConfig>>,
    ) -> Result<Transport, LinkError> {
        let stream = match link.via.get() {
            None => dial_socket(&link.address).await?,
            Some(relay) => self.tunnel(relay, link.peer).await?,
        };
        if link.kind == LinkKind::Topics {
            topics::give_up_early(&stream).map_err(|error| LinkError::broken(&error))?;
        }
        let (peer, transport) =
            in_time(self.introduce(link, stream, tls)).await.inspect_err(|it| {
                if it.refused {
                    self.world.metrics.links_refused.one();
                }
            })?;
        if !same_life(link.incarnation.get(), peer.incarnation) {
            // Admitted, so the cluster knows it; this link is about to be replaced.
            return Err(LinkError::away("the node has a new incarnation"));
        }
        link.incarnation.set(peer.incarnation);
        link.protocol.set(peer.protocol);
        Ok(transport)
    }

    async fn introduce(
        &self,
        link: &Link,
        stream: TcpStream,
        tls: Option<Arc<ClientConfig>>,
    ) -> Result<(Peer, Transport), LinkError> {
        let (mut out, mut input) = (BytesMut::new(), BytesMut::new());
        let transport = match tls {
            None => Transport::plain(stream),
            Some(config) => Transport::dial(stream, config, &self.computing, &mut input)
                .await
                .map_err(|error| LinkError::greeting(&error))?,
        };
        let secret = transport.writer.secret(&self.world.secret);
        let machine = Handshake::dial(self.hello(link.kind), secret, link.peer, &mut out);
        self.authenticate(transport, machine, out, &mut input).await
    }

    fn up(&self, link: &Link, writer: Writer) {
        let core = &mut *self.core.borrow_mut();
        link.queue.borrow_mut().clear();
        link.blocked.set(false);
        link.overflowed.set(false);
        let tls = writer.secure();
        *link.writer.borrow_mut() = Some(writer);
        link.trouble.borrow_mut().clear();
        tracing::info!(
            node = %self.world.node, peer = %link.peer, kind = %link.kind, address = link.address, tls,
            "link up"
        );
        self.world.metrics.links_connected.one();
        if link.kind == LinkKind::Normal {
            let release = authentication::release_of(link.protocol.get());
            core.inputs.own.push(Input::PeerRelease(link.peer, release));
            core.inputs.own.push(Input::PeerUp(link.peer));
            self.wake.notify_one();
        }
        self.publish(core);
    }

    fn down(&self, core: &mut Core, link: &Link) {
        link.queue.borrow_mut().clear();
        self.tell_backlog(&mut core.inputs, link);
        if link.writer.borrow_mut().take().is_some() && link.kind == LinkKind::Normal {
            core.inputs.own.push(Input::PeerDown(link.peer));
            self.relay.close_to(link.peer);
            self.end_link_for_topics(core, link.peer);
            self.wake.notify_one();
        }
    }

    /// Watches a link that is up until it breaks; says why it did.
    async fn stay(&self, link: &Link, mut reader: Reader) -> LinkError {
        let mut input = BytesMut::new();
        loop {
            let poll =
                |cx: &mut Context<'_>| match self.poll_link(cx, link, &mut reader, &mut input) {
                    Poll::Pending if link.leaves_tunnel.get() && link.is_idle() => {
                        Poll::Ready(None)
                    }
                    polled => polled.map(Some),
                };
            if let Some(trouble) = poll_fn(poll).await {
                return trouble;
            }
            match self.reconnect_in_order(link, reader).await {
                Ok(next) => reader = next,
                Err(trouble) => return trouble,
            }
        }
    }

    fn poll_link(
        &self,
        cx: &mut Context<'_>,
        link: &Link,
        reader: &mut Reader,
        input: &mut BytesMut,
    ) -> Poll<LinkError> {
        let core = &mut *self.core.borrow_mut();
        if link.overflowed.get() {
            self.world.metrics.links_overflowed.one();
            return Poll::Ready(LinkError::away("its queue was full: the peer reads too slowly"));
        }
        while link.blocked.get() {
            let writable = match &*link.writer.borrow() {
                Some(writer) => writer.poll_ready(cx).is_ready(),
                None => false,
            };
            if !writable {
                break;
            }
            link.blocked.set(false);
            if let Err(error) = self.flush(link) {
                return Poll::Ready(LinkError::away(format!("sending: {error}")));
            }
            self.tell_backlog(&mut core.inputs, link);
        }
        // The other side says nothing here, unless it is sorry.
        let scratch = &mut core.scratch[..frame::HANDSHAKE_BODY_MAX];
        while let Poll::Ready(came) = reader.poll(cx, scratch, input) {
            match came {
                Ok(1..) => {}
                Ok(0) | Err(_) => {
                    return Poll::Ready(LinkError::away("the other side closed the link"));
                }
            }
            match frame::decode(input, frame::HANDSHAKE_BODY_MAX) {
                Ok(None) => {}
                Ok(Some(frame)) if frame.kind == Kind::Refuse => {
                    let refused = handshake::refused_by_peer(&frame.body);
                    return Poll::Ready(self.dismissed(core, &refused));
                }
                Ok(Some(_)) | Err(_) => {
                    return Poll::Ready(LinkError::refused("the other side broke the protocol"));
                }
            }
        }
        *link.waker.borrow_mut() = Some(cx.waker().clone());
        Poll::Pending
    }

    /// A message of the node for another one.
    pub(super) fn send(
        self: &Rc<Self>,
        core: &mut Core,
        to: NodeId,
        link: node::Link,
        body: Bytes,
    ) {
        let kind = match link {
            node::Link::Normal => LinkKind::Normal,
            node::Link::Bulk => LinkKind::Bulk,
            node::Link::Topics => self.link_for_topics(core, to),
        };
        let link = core.links.get(&(to, kind)).filter(|link| link.is_up());
        let Some(link) = link else {
            self.world.metrics.peer_messages_dropped.one();
            return;
        };
        if !link.queue.borrow_mut().message(body) {
            self.world.metrics.peer_messages_dropped.one();
            link.overflowed.set(true);
            link.wake();
            return;
        }
        self.world.metrics.peer_messages_sent.one();
    }

    /// One write per link that has something to send.
    pub(super) fn flush_links(&self, core: &mut Core) {
        for link in core.links.values() {
            self.flush_or_end(link);
            self.tell_backlog(&mut core.inputs, link);
        }
    }

    fn flush_or_end(&self, link: &Link) {
        let waiting = link.queue.borrow().bytes() > 0 && !link.blocked.get();
        if waiting && self.flush(link).is_err() {
            link.blocked.set(true); // Its task meets the same error and ends the link.
            link.wake();
        }
    }

    /// Tells the node how much a link's queue holds, if that has changed.
    fn tell_backlog(&self, inputs: &mut Inputs, link: &Link) {
        let (peer, bytes) = (link.peer, link.queue.borrow().bytes());
        if link.backlog.replace(bytes) != bytes {
            let link = match link.kind {
                LinkKind::Normal => node::Link::Normal,
                LinkKind::Bulk => node::Link::Bulk,
                _ => return, // Raft bounds what topics send.
            };
            inputs.own.push(Input::Backlog { peer, link, bytes });
            self.wake.notify_one();
        }
    }

    fn flush(&self, link: &Link) -> std::io::Result<()> {
        let writer = link.writer.borrow();
        let Some(writer) = &*writer else { return Ok(()) };
        let mut queue = link.queue.borrow_mut();
        let before = queue.bytes();
        let done = queue.write(|slices| writer.write(slices));
        self.world.metrics.peer_bytes_sent.add((before - queue.bytes()) as u64);
        if !done? || !writer.through()? {
            link.blocked.set(true);
            link.wake(); // It has to wait for the socket.
        }
        Ok(())
    }

    /// Shows how the links are to whoever holds a `Cluster`.
    fn publish(&self, core: &Core) {
        let links: Vec<LinkStatus> = core
            .links
            .values()
            .filter(|link| link.kind != LinkKind::Topics || link.is_up())
            .map(|link| LinkStatus {
                peer: link.peer,
                kind: link.kind,
                address: link.address.clone(),
                up: link.is_up(),
                tls: link.writer.borrow().as_ref().is_some_and(Writer::secure),
                via: link.via.get(),
                trouble: link.trouble.borrow().clone(),
            })
            .collect();
        let up = links.iter().filter(|link| link.up).count();
        self.world.metrics.links_up.set(up as u64);
        let tunneled = links.iter().filter(|it| it.kind == LinkKind::Normal && it.via.is_some());
        self.world.metrics.peers_tunneled.set(tunneled.count() as u64);
        *self.link_status.lock().expect("nobody panics with the links") = links;
    }
}

/// Whether both are one incarnation. Zero stands for one that the cluster has not pinned yet.
fn same_life(a: Incarnation, b: Incarnation) -> bool {
    let unknown = Incarnation::default();
    a == b || a == unknown || b == unknown
}

async fn dial_socket(address: &str) -> Result<TcpStream, LinkError> {
    let stream = timeout(CONNECT_MAX, TcpStream::connect(address))
        .await
        .map_err(|_| LinkError::away("no answer to a connection attempt"))?
        .map_err(|error| LinkError::away(format!("connecting: {error}")))?;
    prepare(&stream).map_err(|error| LinkError::away(format!("setting up the socket: {error}")))?;
    Ok(stream)
}

/// Small messages go out at once, and a peer that vanished is noticed.
fn prepare(stream: &TcpStream) -> std::io::Result<()> {
    stream.set_nodelay(true)?;
    rustix::net::sockopt::set_socket_keepalive(stream, true)?;
    #[cfg(target_os = "linux")]
    {
        use rustix::net::sockopt;
        sockopt::set_tcp_keepidle(stream, Duration::from_secs(5))?;
        sockopt::set_tcp_keepintvl(stream, Duration::from_secs(2))?;
        sockopt::set_tcp_user_timeout(stream, UNACKNOWLEDGED_MS_MAX)?;
    }
    Ok(())
}
