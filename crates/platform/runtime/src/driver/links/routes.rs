//! Chooses whether a peer is reached directly or through a [tunnel](super::tunnel).
//!
//! A peer that answers no heartbeats may be dead, frozen or busy, or the way to it may be broken.
//! Only in the last case does a handshake succeed through a relay while a direct one fails. All
//! connections to that peer then move into tunnels. TCP needs packets in both directions, so one-way
//! loss is handled in the same way. Each node decides for the connections that it dials.
//!
//! The direct way is probed every second, and is used again once it has worked three times in a row.
//! That move loses no message and keeps their order: the old connection is drained first.

use super::Link;
use super::error::LinkError;
use super::transport::{Reader, Transport};
use crate::driver::Shared;
use base::{Backoff, NodeId};
use bytes::BytesMut;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::{Duration, Instant};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};
use wire::peer::LinkKind;

/// How often silent peers are looked for.
const PERIOD: Duration = Duration::from_millis(100);
/// The longest pause between two probes of a peer.
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// How long a probe may take.
const PROBE_MAX: Duration = Duration::from_secs(2);
/// How long a direct probe gets at least, after one through a relay has succeeded.
const GRACE: Duration = Duration::from_millis(300);
/// How many relays are tried before each pause.
const RELAYS_AT_ONCE: usize = 3;
/// How many direct probes in a row must succeed before a tunnel is left.
const PROBES_TO_RETURN: u32 = 3;
/// A peer that has been silent for so many periods is given up as a relay. A node that is cut off
/// also ends its calls to that peer.
const SILENT_PERIODS_MAX: u32 = 5;
/// How long a link may hold its messages back while it leaves a tunnel.
const RETURN_MAX: Duration = Duration::from_secs(1);

/// Keeps a working route to every peer for as long as the node runs.
pub(in crate::driver) async fn maintain(shared: Rc<Shared>) {
    let mut searches = BTreeMap::<NodeId, JoinHandle<()>>::new();
    let mut silent_periods = BTreeMap::<NodeId, u32>::new();
    loop {
        sleep(PERIOD).await;
        searches.retain(|_, search| !search.is_finished());
        let links = shared.normal_links();
        let silent = links.iter().map(|link| link.peer).filter(|peer| !shared.hears(*peer));
        let longer = |peer| (peer, silent_periods.get(&peer).map_or(1, |it| it.saturating_add(1)));
        silent_periods = silent.map(longer).collect();
        for link in links {
            // A client's request would otherwise wait for its calls until TCP gives up.
            if shared.is_cut_off() && silent_periods.get(&link.peer) > Some(&SILENT_PERIODS_MAX) {
                shared.handover.close_dialed(link.peer);
            }
            let has_failed = link.via.get().is_some_and(|relay| {
                link.dial_failed.get()
                    || shared.direct_link(relay).is_none()
                    || silent_periods.get(&relay) > Some(&SILENT_PERIODS_MAX)
            });
            if has_failed {
                searches.remove(&link.peer).inspect(|search| search.abort());
                shared.reroute(&link, None);
            } else if silent_periods.contains_key(&link.peer) || link.via.get().is_some() {
                let search = || tokio::task::spawn_local(Rc::clone(&shared).search(link.peer));
                searches.entry(link.peer).or_insert_with(search);
            }
        }
        shared.world.metrics.tunnels_carried.set(shared.relay.count() as u64);
    }
}

impl Shared {
    pub(super) fn hears(&self, peer: NodeId) -> bool {
        self.core.borrow().node.lock().hears(peer, self.now())
    }

    pub(super) fn is_cut_off(&self) -> bool {
        self.world.metrics.cut_off.get() > 0
    }

    pub(super) fn normal_link(&self, peer: NodeId) -> Option<Rc<Link>> {
        self.core.borrow().links.get(&(peer, LinkKind::Normal)).cloned()
    }

    /// The link to a peer, if it is up and leads through no tunnel.
    pub(super) fn direct_link(&self, peer: NodeId) -> Option<Rc<Link>> {
        self.normal_link(peer).filter(|it| it.via.get().is_none() && it.writer.borrow().is_some())
    }

    fn normal_links(&self) -> Vec<Rc<Link>> {
        let core = self.core.borrow();
        core.links.values().filter(|link| link.kind == LinkKind::Normal).cloned().collect()
    }

    /// Probes the ways to a peer until it answers on a direct link.
    async fn search(self: Rc<Self>, peer: NodeId) {
        let (mut backoff, mut successes) = (Backoff::new(PERIOD, PAUSE_MAX), 0);
        // Nodes begin with different relays, which spreads the tunnels.
        let mut tried = self.world.node.0.wrapping_add(peer.0) as usize % 1_024;
        while let Some(link) = self.normal_link(peer) {
            if link.via.get().is_some() {
                let works = self.probe(&link, None, PROBE_MAX).await;
                successes = if works { successes + 1 } else { 0 };
                if successes == PROBES_TO_RETURN {
                    return self.leave_tunnels(peer);
                }
                backoff.pause = PAUSE_MAX;
            } else if self.hears(peer) {
                return;
            } else if let Some(relay) = self.better_way(&link, &mut tried).await {
                self.reroute(&link, Some(relay));
            }
            sleep(backoff.advance()).await;
        }
    }

    /// A relay through which a silent peer answers while it does not answer directly.
    async fn better_way(&self, link: &Link, tried: &mut usize) -> Option<NodeId> {
        let can_relay = |it: &Rc<Link>| self.direct_link(it.peer).is_some() && self.hears(it.peer);
        let relays: Vec<Rc<Link>> = self.normal_links().into_iter().filter(can_relay).collect();
        for _ in 0..relays.len().min(RELAYS_AT_ONCE) {
            *tried += 1;
            let (relay, began) = (relays[*tried % relays.len()].peer, Instant::now());
            if relay != link.peer && self.probe(link, Some(relay), PROBE_MAX).await {
                let works = self.probe(link, None, GRACE.max(2 * began.elapsed())).await;
                return (!works && !self.hears(link.peer)).then_some(relay);
            }
        }
        None
    }

    /// Whether a handshake with a link's peer succeeds in time on this way. The probe is a
    /// connection for calls, since one of another kind would replace the link at the peer.
    async fn probe(&self, link: &Link, via: Option<NodeId>, within: Duration) -> bool {
        let probe = link.sibling(LinkKind::Calls);
        probe.via.set(via);
        matches!(timeout(within, self.connect(&probe)).await, Ok(Ok(_)))
    }

    /// Drops the connections to a link's peer, and dials them again on another way.
    fn reroute(self: &Rc<Self>, link: &Rc<Link>, via: Option<NodeId>) {
        let (node, peer) = (self.world.node, link.peer);
        if self.normal_link(peer).is_none_or(|current| !Rc::ptr_eq(&current, link)) {
            return; // The peer has been replaced or removed meanwhile.
        }
        match via {
            Some(relay) => {
                tracing::warn!(%node, %peer, %relay, "the direct link is broken; using a tunnel")
            }
            None => tracing::info!(%node, %peer, "the tunnel has failed"),
        }
        let core = &mut *self.core.borrow_mut();
        for kind in [LinkKind::Normal, LinkKind::Bulk] {
            let new = link.sibling(kind);
            new.via.set(via);
            if let Some(old) = core.links.insert((peer, kind), self.dial(new)) {
                old.stop();
                self.down(core, &old);
            }
        }
        self.handover.close_dialed(peer);
        self.mid_turn.relink(core);
        self.publish(core);
    }

    /// Moves the connections to a peer back to the direct way, each as soon as it is idle.
    fn leave_tunnels(&self, peer: NodeId) {
        tracing::info!(node = %self.world.node, %peer, "the direct link works again");
        let core = self.core.borrow();
        for link in core.links.values().filter(|link| link.peer == peer) {
            link.via.set(None);
            link.leaves_tunnel.set(true);
            link.wake();
        }
        self.handover.retire_dialed(peer);
        self.publish(&core);
    }

    /// Replaces the connection of a link that has sent everything. New messages wait in its queue
    /// until the peer has read the old connection to its end, and closed it.
    pub(super) async fn reconnect_in_order(
        &self,
        link: &Link,
        mut old: Reader,
    ) -> Result<Reader, LinkError> {
        link.leaves_tunnel.set(false);
        link.blocked.set(true);
        let replace = async {
            let ended = link.writer.borrow().as_ref().map_or(Ok(()), |writer| writer.finish());
            ended.map_err(|error| LinkError::broken(&error))?;
            match old.receive(&mut BytesMut::new()).await {
                Ok(0) => self.connect(link).await,
                _ => Err(LinkError::away("the tunnel did not end in order")),
            }
        };
        let late = |_| LinkError::away("leaving the tunnel took too long");
        let Transport { reader, writer } = timeout(RETURN_MAX, replace).await.map_err(late)??;
        *link.writer.borrow_mut() = Some(writer);
        Ok(reader)
    }
}
