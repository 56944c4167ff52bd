//! Several nodes on one database.

use super::host::{Disk, TestHost};
use super::{TestUsers, TokioWorld, locked};
use crate::{Context, Host, Service, Settings};
use handle::World;
use handle::db::{Database, Memory};
use handle::peers::{Network, Node};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// Nodes with the numbers 1, 2 and so on that share a database, users and a network. Dropping it
/// stops them and removes their directories.
pub struct Cluster {
    world: Arc<TokioWorld>,
    connect: Box<Connect>,
    network: Network,
    users: TestUsers,
    nodes: Mutex<BTreeMap<u64, Process>>,
}

/// Makes the handle of a node, whose tasks run in a world.
type Connect = dyn Fn(u64, Arc<dyn World>) -> Database + Send + Sync;

struct Process {
    world: Arc<TokioWorld>,
    host: Arc<dyn Host>,
    disk: Arc<Disk>,
}

impl Cluster {
    /// A cluster of `nodes` running nodes, without zones and listeners.
    pub fn new(nodes: u64) -> Cluster {
        let world = Arc::new(TokioWorld::new());
        let memory = Memory::new(world.clone());
        let connect = move |_, world: Arc<dyn World>| {
            Database::new(Arc::clone(&world), Arc::new(memory.on(world)))
        };
        Cluster::in_world(nodes, world, Box::new(connect))
    }

    /// The same on another database than one in memory. `connect` gets a node's number and world.
    pub fn with_databases(
        nodes: u64,
        connect: impl Fn(u64, Arc<dyn World>) -> Database + Send + Sync + 'static,
    ) -> Cluster {
        Cluster::in_world(nodes, Arc::new(TokioWorld::new()), Box::new(connect))
    }

    fn in_world(nodes: u64, world: Arc<TokioWorld>, connect: Box<Connect>) -> Cluster {
        let (network, users, processes) = Default::default();
        let cluster = Cluster { world, connect, network, users, nodes: processes };
        (1..=nodes).for_each(|node| cluster.start(node));
        cluster
    }

    /// The context of a service on a node, with the settings of `underpin dev`.
    pub fn context(&self, service: &Service, node: u64) -> Context {
        self.context_with(service, node, super::settings(service))
    }

    /// The same with other [settings](super::settings).
    pub fn context_with(&self, service: &Service, node: u64, settings: Settings) -> Context {
        Context::new(Arc::clone(&locked(&self.nodes)[&node].host), service, settings)
    }

    /// A handle whose tasks belong to no node.
    pub fn database(&self) -> Database {
        (self.connect)(1, self.world.clone())
    }

    /// The network: it sets a node's zone, listeners and draining, cuts it off, and loses calls.
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// The users. Until the first is added, every client is `default` and may do everything.
    pub fn users(&self) -> &TestUsers {
        &self.users
    }

    /// Stops a node as a crash does. Tasks from its `Database::spawn` are aborted, and its requests
    /// and sleeps never end. Its directory stays.
    pub fn stop(&self, node: u64) {
        self.network.update(node, |node| node.alive = false);
        let world = Arc::clone(&locked(&self.nodes)[&node].world);
        world.stop();
    }

    /// Stops a node as SIGTERM does: its services' hooks run, and its roles are handed over.
    pub async fn stop_in_order(&self, node: u64) {
        self.network.update(node, |node| node.stopping = true);
        let host = Arc::clone(&locked(&self.nodes)[&node].host);
        host.hooks().prepare_stop(host.database()).await;
        self.stop(node);
    }

    /// Adds a node, or restarts one. Start its services again with new contexts.
    pub fn start(&self, node: u64) {
        let mut description = Node { id: node, ..Node::default() };
        let mut disk = Arc::default();
        let previous = locked(&self.nodes).remove(&node);
        if let Some(previous) = previous {
            previous.world.stop();
            previous.host.hooks().clear();
            self.network.update(node, |known| description = known.clone());
            disk = previous.disk;
        }
        let world = Arc::new(self.world.sibling());
        let database = (self.connect)(node, world.clone());
        let description = Node { alive: true, stopping: false, ..description };
        let transport = self.network.join(description, &database);
        let host = TestHost::new(database, transport, self.users.clone(), Arc::clone(&disk));
        locked(&self.nodes).insert(node, Process { world, host: Arc::new(host), disk });
    }

    /// Removes the directories of a node's services, as the loss of its disk does.
    pub fn erase(&self, node: u64) {
        locked(&self.nodes)[&node].disk.erase();
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let nodes = std::mem::take(&mut *locked(&self.nodes));
        for (node, process) in nodes {
            process.world.stop();
            process.host.hooks().clear();
            process.disk.erase();
            self.network.remove(node);
        }
    }
}

impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Cluster").field(&self.network).finish()
    }
}
