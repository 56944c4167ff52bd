//! What the Redis gateway learns from its process: the nodes' addresses, and figures for `INFO`.

use super::clients::OtherClients;
use super::host::NodeHost;
use gateway::resp::{KeyCount, Member, ProcessUsage, Surroundings};
use handle::peers::{Address, Node, Peers};
use kit::Host;
use runtime::usage::{Keys, known_keys};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::runtime::Handle;

/// How long `INFO` waits for a new count of the keys before it shows the previous one.
const COUNT_WAIT: Duration = Duration::from_millis(100);

/// The gateway starts before the services, and learns nothing until they run.
#[derive(Debug, Default)]
pub struct RedisSurroundings(OnceLock<(Weak<NodeHost>, Handle, OtherClients)>);

impl RedisSurroundings {
    /// Call it inside the services' runtime.
    pub(super) fn connect(&self, host: &Arc<NodeHost>) {
        let clients =
            OtherClients::start(Peers::new(host.transport(), "clients"), host.node.clone());
        self.0.get_or_init(|| (Arc::downgrade(host), Handle::current(), clients));
    }

    fn with_host<T>(&self, ask: impl FnOnce(&NodeHost) -> T) -> Option<T> {
        let (host, runtime, _) = self.0.get()?;
        let _entered = runtime.enter();
        Some(ask(&*host.upgrade()?))
    }
}

impl Surroundings for RedisSurroundings {
    fn nodes(&self) -> Option<Vec<Member>> {
        self.with_host(|host| {
            // Such a node cannot tell which of the others are alive, and cannot serve clients itself.
            let is_cut_off = host.node.is_cut_off();
            let resp = |listeners: &BTreeMap<String, Address>| {
                listeners.get("resp").map(|at| (at.host.clone(), at.port))
            };
            let member = |node: &Node| Member {
                id: node.id,
                takes_clients: node.is_up() && !node.draining && !is_cut_off,
                plain: resp(&node.listeners),
                tls: resp(&node.tls_listeners),
            };
            Some(host.nodes.for_discovery()?.iter().map(member).collect())
        })?
    }

    fn has_discovering_clients(&self) -> bool {
        self.with_host(|host| host.nodes.has_discovering_clients()).unwrap_or(false)
    }

    fn key_counts(&self) -> Option<Vec<KeyCount>> {
        let counts = self.with_host(|host| known_keys(&host.node, host.nodes.count(), COUNT_WAIT));
        let count = |Keys { bucket, count, expiring, ttl_ms_mean }| KeyCount {
            bucket,
            keys: count,
            expiring,
            ttl_ms_mean,
        };
        Some(counts.unwrap_or(Some(Vec::new()))?.into_iter().map(count).collect())
    }

    fn other_clients(&self) -> Option<String> {
        let Some((_, runtime, clients)) = self.0.get() else { return Some(String::new()) };
        let _entered = runtime.enter();
        clients.lines()
    }

    fn usage(&self) -> ProcessUsage {
        let usage = self.with_host(|host| ProcessUsage {
            cpu: process_cpu(),
            received_bytes: host.node.metrics().client_bytes_received.get(),
            sent_bytes: host.node.metrics().client_bytes_sent.get(),
        });
        usage.unwrap_or_default()
    }
}

/// `utime` and `stime` of proc(5), which Linux counts in hundredths of a second.
fn process_cpu() -> Option<(Duration, Duration)> {
    let stat = std::fs::read_to_string("/proc/self/stat").ok()?;
    let mut fields = stat.rsplit_once(") ")?.1.split(' ').skip(11);
    let mut next = || Some(Duration::from_millis(10 * fields.next()?.parse::<u64>().ok()?));
    next().zip(next())
}
