//! A node in memory, for a service's own tests. Call these functions inside a tokio runtime.

use crate::metrics::Registry;
use crate::{
    Action, Caller, Connection, Context, Credentials, Denied, Host, Service, SettingKind, Settings,
};
use base::{Bytes, Random};
use handle::db::{Database, Memory};
use handle::{Later, Line, World};
use std::future::ready;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;
use tokio::time::Instant;

/// An empty database in memory, on tokio's clock, which a test may pause.
pub fn database() -> Database {
    let world = TokioWorld::new();
    Database::new(Arc::clone(&world), Arc::new(Memory::new(world)))
}

/// The context of a service on `database`, with the settings of `underpin dev`. Every client is the
/// user `default` and may do everything. Several contexts on one database are several nodes.
pub fn context(service: &Service, database: Database) -> Context {
    let mut settings = Settings::default();
    for setting in service.settings {
        let (key, text) = (setting.key, setting.dev.unwrap_or(setting.default));
        match setting.kind {
            SettingKind::Number(..) | SettingKind::Bytes(..) => {
                settings.numbers.insert(key, text.parse().expect("a default is a plain number"));
            }
            SettingKind::Choice(_) => drop(settings.choices.insert(key, text.to_owned())),
            SettingKind::List(_) => {
                let items = text.split(',').map(str::trim).filter(|item| !item.is_empty());
                settings.lists.insert(key, items.map(str::to_owned).collect());
            }
        }
    }
    Context::new(Arc::new(OpenHost { database, metrics: Registry::default() }), service, settings)
}

/// A connection from this machine. Add it to a test's requests as an extension.
pub fn connection() -> Connection {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    Connection { address, certified_user: None, exposed: false }
}

struct OpenHost {
    database: Database,
    metrics: Registry,
}

impl Host for OpenHost {
    fn node(&self) -> u64 {
        1
    }

    fn services(&self) -> &'static [Service] {
        &[]
    }

    fn database(&self) -> &Database {
        &self.database
    }

    fn metrics(&self) -> &Registry {
        &self.metrics
    }

    fn login(&self, connection: &Connection, _: Credentials) -> Later<Result<Caller, Denied>> {
        let user = Bytes::from_static(b"default");
        Box::pin(ready(Ok(Caller { user, address: connection.address })))
    }

    fn may(&self, _: &Caller, _: &str) -> bool {
        true
    }

    fn audit(&self, _: &Caller, _: &'static str, _: &Action, _: &str, _: bool) {}

    fn redis(&self, _: &Caller) -> Arc<dyn World> {
        TokioWorld::new()
    }

    fn listeners(&self) -> &[SocketAddr] {
        &[]
    }

    fn node_addresses(&self) -> Later<Vec<String>> {
        Box::pin(ready(Vec::new()))
    }
}

/// Tokio's time and tasks, with seeded randomness and no nodes to connect to.
struct TokioWorld {
    began: Instant,
    random: Mutex<Random>,
}

impl TokioWorld {
    #[expect(clippy::new_ret_no_self, reason = "it is only ever used through the trait")]
    fn new() -> Arc<dyn World> {
        Arc::new(TokioWorld { began: Instant::now(), random: Mutex::new(Random::new(1)) })
    }
}

impl World for TokioWorld {
    fn now(&self) -> Duration {
        self.began.elapsed()
    }

    fn sleep(&self, time: Duration) -> Later<()> {
        if time.is_zero() {
            return Box::pin(tokio::task::yield_now());
        }
        Box::pin(tokio::time::sleep(time))
    }

    fn spawn(&self, task: Later<()>) {
        tokio::spawn(task);
    }

    fn random(&self) -> u64 {
        self.random.lock().unwrap_or_else(PoisonError::into_inner).u64()
    }

    fn endpoints(&self) -> Vec<String> {
        vec!["memory".into()]
    }

    fn connect(&self, _: usize) -> Later<Result<Box<dyn Line>, String>> {
        Box::pin(ready(Err("a database in memory has no Redis gateway".into())))
    }
}
