//! A node in memory.

use super::{TestUsers, TokioWorld};
use crate::metrics::Registry;
use crate::{Caller, Connection, Credentials, Denied, Hooks, Host, Service, Users};
use handle::db::Database;
use handle::peers::Transport;
use handle::{Later, World};
use resources::Resources;
use std::future::ready;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

pub struct TestHost {
    database: Database,
    transport: Arc<dyn Transport>,
    users: TestUsers,
    disk: Arc<Disk>,
    metrics: Registry,
    resources: Resources,
    hooks: Hooks,
}

/// The name of a temporary directory, which is removed when this is dropped.
pub struct Disk(pub PathBuf);

impl TestHost {
    pub fn new(
        database: Database,
        transport: Arc<dyn Transport>,
        users: TestUsers,
        disk: Arc<Disk>,
    ) -> TestHost {
        let (metrics, resources, hooks) = Default::default();
        TestHost { database, transport, users, disk, metrics, resources, hooks }
    }
}

impl Host for TestHost {
    fn node(&self) -> u64 {
        self.transport.node()
    }

    fn services(&self) -> &'static [Service] {
        &[]
    }

    fn database(&self) -> &Database {
        &self.database
    }

    fn transport(&self) -> Arc<dyn Transport> {
        Arc::clone(&self.transport)
    }

    fn directory(&self) -> &Path {
        &self.disk.0
    }

    fn is_dev(&self) -> bool {
        true
    }

    fn resources(&self) -> &Resources {
        &self.resources
    }

    fn hooks(&self) -> &Hooks {
        &self.hooks
    }

    fn metrics(&self) -> &Registry {
        &self.metrics
    }

    fn users(&self) -> &dyn Users {
        &self.users
    }

    fn login(&self, connection: &Connection, with: Credentials) -> Later<Result<Caller, Denied>> {
        Box::pin(ready(self.users.login(connection, with)))
    }

    fn may(&self, caller: &Caller, permission: &str) -> bool {
        self.users.may(caller, permission)
    }

    fn redis(&self, _: &Caller) -> Arc<dyn World> {
        Arc::new(TokioWorld::new())
    }

    fn listeners(&self) -> &[SocketAddr] {
        &[]
    }

    fn node_addresses(&self) -> Later<Vec<String>> {
        Box::pin(ready(Vec::new()))
    }
}

impl Default for Disk {
    fn default() -> Disk {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        let number = NEXT.fetch_add(1, Ordering::Relaxed);
        let name = format!("underpin-test-{}-{number}", std::process::id());
        let disk = Disk(std::env::temp_dir().join(name));
        // A killed test with the same process ID may have left it.
        disk.erase();
        disk
    }
}

impl Disk {
    pub fn erase(&self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.erase();
    }
}
