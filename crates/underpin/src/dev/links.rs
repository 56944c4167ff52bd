//! Links between the nodes that can be cut.
//!
//! Each node reaches each other node through a forwarder of its own. A cut link passes nothing and
//! reports nothing, like a network that drops packets. Its connections go on when it is restored.

use super::ports;
use crate::report::{Exit, Failed};
use base::NodeId;
use host::services::Threads;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

/// From one node to another.
type Link = (NodeId, NodeId);

/// The forwarders of a cluster.
pub struct Links {
    addresses: BTreeMap<Link, SocketAddr>,
    cut: watch::Sender<BTreeSet<Link>>,
    _threads: Threads,
}

impl Links {
    /// Starts the forwarders between the nodes with these peer addresses.
    pub fn start(peers: &BTreeMap<NodeId, SocketAddr>) -> Result<Links, Failed> {
        let failed = |error| Failed::new(Exit::No, format!("cannot forward a link: {error}"));
        let (threads, cut) = (Threads::start()?, watch::Sender::new(BTreeSet::new()));
        let mut addresses = BTreeMap::new();
        let entered = threads.handle().enter();
        for from in peers.keys() {
            for (to, target) in peers.iter().filter(|(to, _)| *to != from) {
                let listener = ports::any()?;
                addresses.insert((*from, *to), listener.local_addr().map_err(failed)?);
                listener.set_nonblocking(true).map_err(failed)?;
                let listener = TcpListener::from_std(listener).map_err(failed)?;
                let forwarder =
                    Forwarder { link: (*from, *to), target: *target, cut: cut.subscribe() };
                tokio::spawn(forwarder.accept(listener));
            }
        }
        drop(entered);
        Ok(Links { addresses, cut, _threads: threads })
    }

    /// Where a node reaches another one.
    pub fn address(&self, from: NodeId, to: NodeId) -> Option<SocketAddr> {
        self.addresses.get(&(from, to)).copied()
    }

    /// Cuts the link between two nodes, in both directions.
    pub fn cut(&self, one: NodeId, other: NodeId) {
        self.cut.send_modify(|cut| cut.extend([(one, other), (other, one)]));
    }

    /// Restores all links.
    pub fn restore(&self) {
        self.cut.send_modify(BTreeSet::clear);
    }
}

#[derive(Clone)]
struct Forwarder {
    link: Link,
    target: SocketAddr,
    cut: watch::Receiver<BTreeSet<Link>>,
}

impl Forwarder {
    async fn accept(self, listener: TcpListener) {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => drop(tokio::spawn(self.clone().forward(stream))),
                Err(_) => tokio::time::sleep(Duration::from_millis(100)).await,
            }
        }
    }

    async fn forward(mut self, mut source: TcpStream) {
        let target = self.target;
        let mut copy = std::pin::pin!(async {
            let mut target = TcpStream::connect(target).await?;
            source.set_nodelay(true)?;
            target.set_nodelay(true)?;
            tokio::io::copy_bidirectional(&mut source, &mut target).await
        });
        // The copy is only paused, so it loses none of the bytes that it has read.
        while self.becomes_cut(false).await {
            tokio::select! {
                biased;
                _ = self.becomes_cut(true) => {}
                _ = &mut copy => return,
            }
        }
    }

    /// Waits until the link is cut, or until it is not. Returns false if the cluster stops first.
    async fn becomes_cut(&mut self, is_cut: bool) -> bool {
        let link = self.link;
        self.cut.wait_for(|cut| cut.contains(&link) == is_cut).await.is_ok()
    }
}
