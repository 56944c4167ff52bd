//! Three nodes of Underpin, each in a zone of its own, with all the listeners that the lines need.

use crate::size::node::metrics;
use crate::zones::{ZONES, Zones};
use std::cell::Cell;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::{fs, io};
use underpin_e2e::cluster::{self, Servers, Setup};
use underpin_e2e::files::FileServers;
use underpin_e2e::{place, resp};

/// The one setting that differs from the defaults, so that memtables are alike on all machines.
pub const MEMORY: &str = "storage.memory_bytes=4 GiB";

/// A listener that a node does not have by default.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listener {
    S3,
    Kafka,
    MySql,
}

/// The running nodes.
pub struct Nodes {
    /// Their processes, with an access key for S3.
    pub files: FileServers,
    first_port: u16,
}

impl Listener {
    const ALL: [Listener; 3] = [Listener::S3, Listener::Kafka, Listener::MySql];

    fn addresses(self, first_port: u16) -> Vec<SocketAddr> {
        let ports = (first_port + self as u16 * ZONES as u16..).take(ZONES);
        ports.map(|port| (Ipv4Addr::LOCALHOST, port).into()).collect()
    }
}

impl Nodes {
    /// Starts them, and waits until they serve.
    pub fn start(zones: &Zones) -> Nodes {
        let first_port = place::ports((Listener::ALL.len() * ZONES) as u16);
        let next = Cell::new(0);
        let prepare = |home: &Path| {
            let (path, node) = (home.join("underpin.toml"), next.replace(next.get() + 1));
            let listen = |it: Listener| {
                format!("\n{it:?} = \"{}\"", it.addresses(first_port)[node]).to_lowercase()
            };
            let listeners = format!("[listen]{}", Listener::ALL.map(listen).concat());
            let config = fs::read_to_string(&path).expect("a node's configuration");
            let config = with_relays(&config, zones).replace("[listen]", &listeners);
            fs::write(path, config).expect("a node's configuration");
        };
        let setup = Setup { prepare: &prepare, ..Setup::default() };
        let mut servers = Servers::formatted_with(ZONES as u16, &setup).set(MEMORY);
        let variables = zones.volumes.environment().into_iter();
        servers.environment.extend(variables.map(|(name, value)| (name, value.into())));
        let servers = servers.started();
        cluster::registered(&servers);
        let root = ["ACL", "SETUSER", "root", "on", "nopass", "+@all", "~*"];
        resp::ask_patiently(servers.address(0), &root);
        let endpoints = Listener::S3.addresses(first_port).into_iter();
        let endpoints = endpoints.map(|address| format!("http://{address}")).collect();
        let mut files = FileServers { servers, endpoints, key: <_>::default() };
        files.key = files.create_key("default");
        Nodes { files, first_port }
    }

    /// Their processes.
    pub fn servers(&self) -> &Servers {
        &self.files.servers
    }

    /// The address of a listener in each zone.
    pub fn addresses(&self, listener: Listener) -> Vec<SocketAddr> {
        listener.addresses(self.first_port)
    }

    /// The sum of a metric over the nodes.
    pub fn total(&self, metric: &str) -> io::Result<u64> {
        let of = |node| metrics(self.servers().http(node), [metric])[0];
        let sum: Option<u64> = (0..ZONES).map(of).sum();
        sum.ok_or_else(|| io::Error::other(format!("a node does not report {metric}")))
    }
}

/// Puts relays in the place of the addresses in `[cluster] peers`. Nodes use only those to reach
/// each other, also for the calls of services.
fn with_relays(config: &str, zones: &Zones) -> String {
    let peers = config.lines().find(|line| line.starts_with("peers = ")).expect("a line of peers");
    let relayed = |part: &str| part.parse().map_or(part.into(), |it| zones.afar(it).to_string());
    config.replace(peers, &Vec::from_iter(peers.split('"').map(relayed)).join("\""))
}
