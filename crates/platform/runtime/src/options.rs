//! What can be set about a running node.

use crate::clock::ClockTest;
use crate::open::DiskOptions;
use crate::peer_tls::PeerTls;
use api::trace::Span;
use base::NodeId;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::mpsc::SyncSender;
use wire::peer::Secret;

/// Where to listen.
#[derive(Debug)]
pub enum Bind {
    /// On this address.
    Address(SocketAddr),
    /// On a socket that is bound already, so that nobody else can take the port in between.
    Listener(TcpListener),
}

/// The proxies in front of a port for clients.
pub trait Proxies: std::fmt::Debug + Send + Sync {
    /// Whether a connection from this peer begins by naming its client.
    fn includes(&self, peer: IpAddr) -> bool;

    /// Reads that beginning, in a bounded time, and returns the client's address if it has one.
    fn client_of<'a>(
        &'a self,
        stream: &'a mut tokio::net::TcpStream,
        peer: SocketAddr,
    ) -> handle::Pending<'a, std::io::Result<Option<SocketAddr>>>;
}

/// Everything that a node needs to start.
#[derive(Debug)]
pub struct ServerOptions {
    /// The data directory, formatted before.
    pub data: PathBuf,
    /// Where clients connect.
    pub clients: Vec<Bind>,
    /// Where other nodes connect.
    pub peer: Bind,
    /// Addresses of other nodes that differ from what the cluster knows; empty as a rule.
    pub peers: BTreeMap<NodeId, String>,
    /// Where clients reach this node, to be told to the cluster; empty if that is not known.
    pub client_address: String,
    /// What the nodes of this cluster know and others don't.
    pub secret: Secret,
    /// TLS between them; without it what they say can be read on its way.
    pub tls: Option<PeerTls>,
    /// Bends the wall clock, for tests.
    pub clock: ClockTest,
    /// How the disk is used.
    pub disk: DiskOptions,
    /// Settings of the node itself.
    pub node: node::Options,
    /// What a node spends on others at most.
    pub limits: Limits,
    /// Who takes the steps of requests that are traced, if anybody.
    pub traces: Option<SyncSender<Vec<Span>>>,
    /// The version of the binary, for status.
    pub version: String,
}

/// Bounds on what clients and peers can make a node spend. Beyond its own rows, caches and log a
/// node of `n` takes at most
///
/// ```text
/// client_bytes_max * 5/4                       what clients hold together, and a margin
/// + connections * input_bytes                  read ahead; a few kilobytes of state each
/// + connections with TLS * 128 KiB             two pipes, while they are full
/// + with I/O threads: 8 MiB each, and connections * 16 KiB   output that sockets have not taken
/// + input_bytes_all                            frames that a gateway leaves to the driver; RESP: none
/// + (n - 1) * (2 * link_bytes + link_bulk_bytes + 96 MiB)   what waits for other nodes
/// + handshakes_max * 100 KiB                   handshakes on the peer port; without TLS 4 KiB each
/// ```
///
/// With the defaults, three nodes and 10,000 clients that is 2.3 GiB, and without clients that mean
/// harm a small part of it.
#[derive(Clone, Debug)]
pub struct Limits {
    /// Client connections. Default 10,000, as Redis has it; further ones are closed at once.
    pub connections_max: usize,
    /// Each gateway's share of the process's connections, which then counts instead. Default: none.
    pub connection_shares: Vec<resources::connections::Share>,
    /// The proxies in front of each gateway. Default: none.
    pub proxies: Vec<Arc<dyn Proxies>>,
    /// What the gateway may hold for all clients together: requests that are not whole or not
    /// answered, and answers that are not taken. Default 1 GiB, of which one client may have half:
    /// many write a long pipeline before they read its first answer. Those that hold most give way.
    pub client_bytes_max: usize,
    /// Bytes read ahead per client connection while it waits for answers. Default 64 KiB: keeps a
    /// pipelining client busy over a round trip.
    pub input_bytes: usize,
    /// Bytes of one unfinished request frame, which may exceed `input_bytes`. Default 20 MiB: what
    /// a connection may have in flight, with room for its framing.
    pub frame_bytes_max: usize,
    /// Bytes that unfinished frames of all client connections may take beyond `input_bytes` each.
    /// Default 256 MiB; at the limit large frames wait for each other.
    pub input_bytes_all: usize,
    /// Milliseconds that a frame larger than `input_bytes` may take to arrive. Default 60,000; then the
    /// connection is closed.
    pub stall_ms: u64,
    /// Milliseconds for which a client may neither take its answers nor send anything. Default an hour:
    /// some read a bit, work on it and read on; then the connection is closed.
    pub unread_ms: u64,
    /// Seconds of silence after which the system asks a client's machine whether it is still there; when
    /// there is no answer after about as long again, the connection is closed. Default 300, as in Redis;
    /// 0 never asks.
    pub keepalive_s: u64,
    /// Threads that read and write clients' sockets. Default 0: the node's thread does that, which
    /// takes less processor time in all.
    pub io_threads: usize,
    /// Connections on the peer port that have not proved anything yet. Default 64; beyond it the oldest
    /// is closed.
    pub handshakes_max: usize,
    /// Bytes that wait for one peer on its normal link. Default 64 MiB: all that Raft may have in
    /// flight; beyond it the link is dropped and made again.
    pub link_bytes: usize,
    /// The same for its bulk link. Default 48 MiB: a few chunks of snapshots, and two of the
    /// largest blocks of a topic.
    pub link_bulk_bytes: usize,
    /// Requests of the `Cluster` handle that wait for the node. Default 1,024; beyond it "busy".
    pub calls_max: usize,
    /// Milliseconds for a graceful stop. Default 10,000.
    pub stop_ms: u64,
    /// The memory that the process may use, if known. Near that, the node is given no more replicas.
    pub memory_bytes: Option<u64>,
    /// The disk space by which the node's share of the cluster's data is set. Default: the size of the
    /// data directory's file system.
    pub capacity_bytes: Option<u64>,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            connections_max: 10_000,
            connection_shares: Vec::new(),
            proxies: Vec::new(),
            client_bytes_max: 1 << 30,
            input_bytes: 64 << 10,
            frame_bytes_max: 20 << 20,
            input_bytes_all: 256 << 20,
            stall_ms: 60_000,
            unread_ms: 3_600_000,
            keepalive_s: 300,
            io_threads: 0,
            handshakes_max: 64,
            link_bytes: 64 << 20,
            link_bulk_bytes: 48 << 20,
            calls_max: 1_024,
            memory_bytes: None,
            capacity_bytes: None,
            stop_ms: 10_000,
        }
    }
}
