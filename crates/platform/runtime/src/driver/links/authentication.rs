//! Authenticates a peer with the handshake of `wire::peer`, on a connection with or without TLS.

use super::error::LinkError;
use super::transport::Transport;
use crate::clock::entropy;
use crate::driver::{Core, Exit, Shared};
use base::ClusterVersion;
use bytes::BytesMut;
use std::time::Duration;
use tokio::time::timeout;
use wire::peer::handshake::Refused;
use wire::peer::{Handshake, Hello, Kind, LinkKind, Peer, Step, frame, handshake};

/// The version of the peer protocol that a release announces as its newest.
fn protocol_of(release: ClusterVersion) -> u16 {
    match release {
        ClusterVersion::V0_4 => 5,
        ClusterVersion::V0_5 => 6,
    }
}

/// The release of a peer with which this version of the protocol was agreed.
pub(super) fn release_of(protocol: u16) -> ClusterVersion {
    let is_latest = protocol >= protocol_of(ClusterVersion::LATEST);
    if is_latest { ClusterVersion::LATEST } else { ClusterVersion::PREVIOUS }
}

/// Nobody has longer than this to prove who they are, TLS included.
pub(super) async fn in_time<T>(
    shaking: impl Future<Output = Result<T, LinkError>>,
) -> Result<T, LinkError> {
    timeout(Duration::from_millis(handshake::TIMEOUT_MS), shaking)
        .await
        .unwrap_or_else(|_| Err(LinkError::away("the handshake took too long")))
}

impl Shared {
    pub(super) fn hello(&self, link: LinkKind) -> Hello {
        let world = &self.world;
        // Once the upgrade is finalized, the previous release is refused too.
        let oldest = crate::version::published(&world.metrics);
        Hello {
            protocol: (protocol_of(oldest), protocol_of(ClusterVersion::LATEST)),
            cluster: world.cluster,
            node: world.node,
            incarnation: world.incarnation,
            link,
            nonce: entropy(),
        }
    }

    /// Goes on until the other side has proved who it is.
    pub(super) async fn authenticate(
        &self,
        mut transport: Transport,
        mut machine: Handshake,
        mut out: BytesMut,
        input: &mut BytesMut,
    ) -> Result<(Peer, Transport), LinkError> {
        let lost = |error: std::io::Error| LinkError::broken(&error);
        let broken = |error: frame::FrameError| {
            LinkError::refused(format!("this is not the peer port of an Underpin node: {error}"))
        };
        loop {
            transport.writer.send(&mut out).await.map_err(lost)?;
            let Some(frame) = frame::decode(input, frame::HANDSHAKE_BODY_MAX).map_err(broken)?
            else {
                if transport.reader.receive(input).await.map_err(lost)? == 0 {
                    return Err(LinkError::away("closed in the middle of the handshake"));
                }
                continue;
            };
            let refused = match machine.receive(frame, &mut out) {
                Ok(Step::Waiting) => continue,
                Ok(Step::Proven(peer)) if self.is_unfinalized(peer) => {
                    let text = format!(
                        "{} runs {previous}, but the cluster's upgrade to {previous} is not \
                         finalized; start {} with {previous}, run \"underpin upgrade finalize\", \
                         and then upgrade it",
                        peer.node,
                        self.world.node,
                        previous = ClusterVersion::PREVIOUS,
                    );
                    self.core.borrow_mut().exit = Some(Exit::Fatal(text.clone()));
                    self.wake.notify_one();
                    machine.refuse(text, &mut out)
                }
                Ok(Step::Proven(peer)) => match self.admits(peer) {
                    Ok(()) => {
                        machine.admit(&mut out);
                        transport.writer.send(&mut out).await.map_err(lost)?;
                        if let Some(refused) = refused_after_all(input) {
                            return Err(self.dismissed(&mut self.core.borrow_mut(), &refused));
                        }
                        return Ok((peer, transport));
                    }
                    Err(text) if self.is_over(peer) => {
                        // It stops on that, and must know that an authenticated peer says so.
                        machine.admit(&mut out);
                        machine.refuse_for_good(text, &mut out)
                    }
                    Err(text) => machine.refuse(text, &mut out),
                },
                Err(refused) => refused,
            };
            // The peer is told if it still listens.
            if transport.writer.send(&mut out).await.is_ok() {
                transport.leave().await;
            }
            return Err(LinkError::refused(refused.to_string()));
        }
    }

    /// Whether the peer could still go back to a release that cannot read what this one sends. A
    /// peer also offers that release's protocol until it has read the cluster's map, so it is
    /// believed only if this node does not know better.
    fn is_unfinalized(&self, peer: Peer) -> bool {
        peer.protocol_min < protocol_of(ClusterVersion::PREVIOUS)
            && !crate::version::is_known(&self.world.metrics, &self.world.directory)
    }

    fn is_over(&self, peer: Peer) -> bool {
        self.core.borrow().node.lock().is_over(peer.node, peer.incarnation)
    }

    /// A peer that proved itself wants no link after all. If it knows that this node's data directory is over,
    /// the node stops: with others like it, it could still take itself for the cluster.
    pub(super) fn dismissed(&self, core: &mut Core, refused: &Refused) -> LinkError {
        // One that has heard of its removal ends in good order.
        if refused.for_good && !core.node.lock().is_stopping() {
            core.exit = Some(Exit::Fatal(refused.to_string()));
            self.wake.notify_one();
        }
        LinkError::refused(refused.to_string())
    }

    fn admits(&self, peer: Peer) -> Result<(), String> {
        self.core.borrow().node.lock().admits(peer.cluster, peer.node, peer.incarnation)
    }
}

/// A refusal that came together with the other side's proof.
fn refused_after_all(input: &BytesMut) -> Option<Refused> {
    let frame = frame::decode(&mut input.clone(), frame::HANDSHAKE_BODY_MAX).ok()??;
    (frame.kind == Kind::Refuse).then(|| handshake::refused_by_peer(&frame.body))
}
