//! Nodes in memory, for a service's own tests. Call these functions inside a tokio runtime.

mod cluster;
mod host;
mod users;
mod world;

pub use cluster::Cluster;
pub use users::TestUsers;

use crate::settings::{Given, Origin};
use crate::{Connection, Context, Service, Settings};
use handle::db::{Database, Memory};
use handle::locked;
use handle::peers::{Network, Node};
use host::TestHost;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use world::TokioWorld;

/// An empty database in memory, on tokio's clock, which a test may pause.
pub fn database() -> Database {
    let world = Arc::new(TokioWorld::new());
    Database::new(world.clone(), Arc::new(Memory::new(world)))
}

/// The context of a service on `database`, with the settings of `underpin dev`. Every client is the
/// user `default` and may do everything. Each such context is node 1 and knows no other node; for
/// nodes that call each other, or for logins, use a [`Cluster`].
pub fn context(service: &Service, database: Database) -> Context {
    let node = Node { id: 1, alive: true, ..Node::default() };
    let transport = Network::default().join(node, &database);
    let host = TestHost::new(database, transport, TestUsers::default(), Arc::default());
    Context::new(Arc::new(host), service, settings(service))
}

/// A service's settings as they are in `underpin dev`.
pub fn settings(service: &Service) -> Settings {
    settings_with(service, &[])
}

/// The same, but with these values for some keys, as if a file gave them.
pub fn settings_with(service: &Service, values: &[(&str, &str)]) -> Settings {
    let given = |(key, text): &(&str, &str)| {
        let setting = service.settings.iter().find(|it| it.key == *key).expect("a declared key");
        let value = Some(setting.kind.parse(text).expect("a valid value"));
        (format!("{}.{key}", service.name), Given { value, origin: Origin::File })
    };
    let configured = values.iter().map(given).collect();
    Settings::new([(service.name, service.settings)], configured, true).section(service.name)
}

/// A connection from this machine. Add it to a test's requests as an extension.
pub fn connection() -> Connection {
    let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 1));
    Connection {
        address,
        certified_user: None,
        certified_incarnation: None,
        is_address_known: true,
        proxies: None,
        exposed: false,
        tls: false,
        client: Default::default(),
    }
}
