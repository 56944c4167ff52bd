//! A broker's node. Each has its own opinion of which nodes are alive.

use super::cluster::BROKERS;
use bytes::Bytes;
use handle::db::Database;
use handle::peers::{Handler, Transport};
use handle::{Later, World};
use kit::metrics::Registry;
use kit::resources::Resources;
use kit::testing::TestUsers;
use kit::{Address, CallError, Caller, Connection, Credentials, Denied, Hooks, Host, Node};
use kit::{Service, Users};
use std::future::ready;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// Pairs of a node and another one that it takes for dead. A pair may occur several times.
pub type Suspicions = Arc<Mutex<Vec<(u64, u64)>>>;

pub struct BrokerHost {
    view: View,
    db: Database,
    world: Arc<dyn World>,
    users: TestUsers,
    metrics: Registry,
    resources: Resources,
    hooks: Hooks,
}

/// The cluster as one node sees it. Brokers do not call each other.
#[derive(Clone)]
struct View {
    node: u64,
    suspicions: Suspicions,
}

impl BrokerHost {
    pub fn new(node: u64, suspicions: Suspicions, db: Database, world: Arc<dyn World>) -> Self {
        let (users, metrics, resources, hooks) = Default::default();
        BrokerHost { view: View { node, suspicions }, db, world, users, metrics, resources, hooks }
    }
}

impl Transport for View {
    fn node(&self) -> u64 {
        self.node
    }

    fn nodes(&self) -> Later<Arc<[Node]>> {
        let suspicions = self.suspicions.lock().unwrap();
        let describe = |id| Node {
            id,
            alive: !suspicions.contains(&(self.node, id)),
            listeners: [("kafka".into(), Address { host: "broker".into(), port: 9092 })].into(),
            ..Node::default()
        };
        Box::pin(ready((1..=BROKERS).map(describe).collect()))
    }

    fn serve(&self, _: &'static str, _: Handler) {}

    fn call(
        &self,
        _: u64,
        _: &'static str,
        _: Bytes,
        _: Duration,
    ) -> Later<Result<Bytes, CallError>> {
        Box::pin(ready(Err(CallError::NotDone("brokers serve no calls".into()))))
    }
}

impl Host for BrokerHost {
    fn node(&self) -> u64 {
        self.view.node
    }

    fn services(&self) -> &'static [Service] {
        &[]
    }

    fn database(&self) -> &Database {
        &self.db
    }

    fn transport(&self) -> Arc<dyn Transport> {
        Arc::new(self.view.clone())
    }

    fn directory(&self) -> &Path {
        unreachable!("a broker keeps no files")
    }

    fn is_dev(&self) -> bool {
        true
    }

    fn users(&self) -> &dyn Users {
        &self.users
    }

    fn metrics(&self) -> &Registry {
        &self.metrics
    }

    fn resources(&self) -> &Resources {
        &self.resources
    }

    fn hooks(&self) -> &Hooks {
        &self.hooks
    }

    fn login(&self, connection: &Connection, _: Credentials) -> Later<Result<Caller, Denied>> {
        Box::pin(ready(self.users.finish_login(connection, b"default", true)))
    }

    fn may(&self, _: &Caller, _: &str) -> bool {
        true
    }

    fn redis(&self, _: &Caller) -> Arc<dyn World> {
        self.world.clone()
    }

    fn listeners(&self) -> &[SocketAddr] {
        &[]
    }

    fn node_addresses(&self) -> Later<Vec<String>> {
        Box::pin(ready(Vec::new()))
    }
}
