//! What the Redis gateway learns from its process: the nodes' addresses, and figures for `INFO`.

use super::SENTINEL;
use super::caches::OtherCacheParts;
use super::clients::OtherClients;
use super::host::NodeHost;
use super::replica_clients::ReplicaClients;
use gateway::resp::{Addresses, CachePart, KeyCount, Member, ProcessUsage, Surroundings};
use handle::peers::{Address, Node, Peers};
use kit::Host;
use resources::connections::Share;
use runtime::usage::{Keys, known_keys};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::runtime::Handle;

/// The gateway starts before the services, and learns nothing until they run.
#[derive(Debug)]
pub struct RedisSurroundings {
    parts: OnceLock<Parts>,
    /// The gateway's part of the process's connections.
    connections: Share,
}

#[derive(Debug)]
struct Parts {
    host: Weak<NodeHost>,
    runtime: Handle,
    clients: OtherClients,
    caches: OtherCacheParts,
    replica_clients: ReplicaClients,
}

impl RedisSurroundings {
    /// The surroundings of a gateway that takes its connections from this share.
    pub fn new(connections: Share) -> RedisSurroundings {
        RedisSurroundings { parts: OnceLock::new(), connections }
    }

    /// Call it inside the services' runtime.
    pub(super) fn connect(&self, host: &Arc<NodeHost>) {
        let peers = |name| Peers::new(host.transport(), name);
        self.parts.get_or_init(|| Parts {
            host: Arc::downgrade(host),
            runtime: Handle::current(),
            clients: OtherClients::start(peers("clients"), host.node.clone()),
            caches: OtherCacheParts::start(peers("caches"), host.node.clone()),
            replica_clients: ReplicaClients::start(peers("replica-clients")),
        });
    }

    fn with<T>(&self, ask: impl FnOnce(&Parts) -> T) -> Option<T> {
        let parts = self.parts.get()?;
        let _entered = parts.runtime.enter();
        Some(ask(parts))
    }

    fn with_host<T>(&self, ask: impl FnOnce(&NodeHost) -> T) -> Option<T> {
        self.with(|parts| Some(ask(&*parts.host.upgrade()?)))?
    }
}

impl Surroundings for RedisSurroundings {
    fn nodes(&self) -> Option<Vec<Member>> {
        self.with_host(|host| {
            // Such a node cannot tell which of the others are alive, and cannot serve clients itself.
            let is_cut_off = host.node.is_cut_off();
            let member = |node: &Node| Member {
                id: node.id,
                takes_clients: node.is_up() && !node.draining && !is_cut_off,
                resp: addresses(node, "resp"),
                sentinel: addresses(node, SENTINEL.name),
            };
            Some(host.nodes.for_discovery()?.iter().map(member).collect())
        })?
    }

    fn has_discovering_clients(&self) -> bool {
        self.with_host(|host| host.nodes.has_discovering_clients()).unwrap_or(false)
    }

    fn add_replica_client(&self, client: u64) -> bool {
        self.with(|parts| parts.replica_clients.add(client)).unwrap_or(true)
    }

    fn is_replica_client(&self, client: u64) -> bool {
        self.parts.get().is_some_and(|parts| parts.replica_clients.contains(client))
    }

    fn key_counts(&self, waited: Duration) -> Option<Vec<KeyCount>> {
        let counts = self.with_host(|host| known_keys(&host.node, host.nodes.count(), waited));
        let count = |Keys { bucket, count, expiring, ttl_ms_mean }| KeyCount {
            bucket,
            keys: count,
            expiring,
            ttl_ms_mean,
        };
        Some(counts.unwrap_or(Some(Vec::new()))?.into_iter().map(count).collect())
    }

    fn other_cache_parts(&self) -> Option<Vec<CachePart>> {
        self.with(|parts| parts.caches.parts()).unwrap_or(Some(Vec::new()))
    }

    fn other_clients(&self) -> Option<String> {
        self.with(|parts| parts.clients.lines()).unwrap_or(Some(String::new()))
    }

    fn usage(&self) -> ProcessUsage {
        let usage = self.with_host(|host| ProcessUsage {
            cpu: process_cpu(),
            received_bytes: host.node.metrics().client_bytes_received.get(),
            sent_bytes: host.node.metrics().client_bytes_sent.get(),
            rejected_connections: self.connections.counts().over_limit,
        });
        usage.unwrap_or_default()
    }

    fn count_errors(&self, errors: u64) {
        self.with_host(|host| host.node.metrics().command_errors.add(errors));
    }
}

fn addresses(node: &Node, listener: &str) -> Addresses {
    let pair = |at: &Address| (at.host.clone(), at.port);
    let [plain, tls] = [&node.listeners, &node.tls_listeners].map(|it| it.get(listener).map(pair));
    Addresses { plain, tls }
}

/// `utime` and `stime` of proc(5), which Linux counts in hundredths of a second.
fn process_cpu() -> Option<(Duration, Duration)> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    let mut fields = stat.rsplit_once(") ")?.1.split(' ').skip(11);
    let mut next = || Some(Duration::from_millis(10 * fields.next()?.parse::<u64>().ok()?));
    next().zip(next())
}
