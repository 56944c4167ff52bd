//! Which host and which ports each node of a new cluster gets.

use super::Args;
use crate::config::Address;
use crate::report::{Exit, Failed};
use crate::services::listeners;
use std::collections::BTreeMap;

/// The most nodes with which a cluster starts.
const FOUNDERS_MAX: usize = 9;
/// The usual ports of ZooKeeper and HTTP with TLS.
const TLS_ZOOKEEPER_PORT: u16 = 2281;
const TLS_HTTP_PORT: u16 = 7443;

/// One node of the new cluster.
pub struct Node {
    /// The name or address of its machine.
    pub host: String,
    /// Its listeners' ports, by the full names of their settings.
    pub ports: BTreeMap<String, u16>,
}

impl Node {
    /// The address under which other machines reach one of its listeners.
    pub fn address(&self, setting: &str) -> Address {
        Address { host: self.host.clone(), port: self.ports[setting] }
    }

    /// Whether other machines can reach it.
    pub fn is_remote(&self) -> bool {
        !self.address("listen.peer").is_loopback()
    }
}

/// A listener that every node gets.
struct Wanted {
    setting: String,
    /// The flag that chooses its port, for error messages.
    flag: String,
    /// The port of the first node on each host.
    first: u16,
}

/// What `--services` takes.
pub fn service_names() -> Vec<&'static str> {
    let of_services = listeners().into_iter().map(|listener| listener.name);
    ["all", "zookeeper", "http"].into_iter().chain(of_services).collect()
}

/// Assigns every node its host and ports.
pub fn nodes(args: &Args) -> Result<Vec<Node>, Failed> {
    let hosts = hosts(args)?;
    let count = |host: &String, among: &[String]| among.iter().filter(|it| *it == host).count();
    let per_host = hosts.iter().map(|host| count(host, &hosts)).max().unwrap_or(1);
    let wanted = wanted(args, per_host as u16)?;
    let (mut nodes, mut taken) = (Vec::new(), BTreeMap::new());
    for (at, host) in hosts.iter().enumerate() {
        let mut ports = BTreeMap::new();
        for Wanted { setting, flag, first } in &wanted {
            let port = first.checked_add(count(host, &hosts[..at]) as u16);
            let port = port.ok_or_else(|| wrong(format!("{flag} leaves no port for each node")))?;
            if let Some(other) = taken.insert((host, port), flag) {
                return Err(wrong(format!("{other} and {flag} both need {host}:{port}"))
                    .help("nodes on one host get consecutive ports; choose ports further apart"));
            }
            ports.insert(setting.clone(), port);
        }
        nodes.push(Node { host: host.clone(), ports });
    }
    if nodes.iter().any(|node| node.is_remote() != nodes[0].is_remote()) {
        return Err(wrong("--hosts mixes a loopback address with other machines".into())
            .help("give the address under which the other nodes reach this machine"));
    }
    Ok(nodes)
}

/// The host of each node.
fn hosts(args: &Args) -> Result<Vec<String>, Failed> {
    let hosts = match (&args.hosts[..], args.nodes.map(usize::from)) {
        ([], nodes) => vec!["127.0.0.1".to_owned(); nodes.unwrap_or(1)],
        ([host], Some(nodes)) => vec![host.clone(); nodes],
        (hosts, Some(nodes)) if hosts.len() != nodes => {
            return Err(wrong(format!("--nodes is {nodes}, but --hosts names {}", hosts.len())));
        }
        (hosts, _) if hosts.len() > FOUNDERS_MAX => {
            return Err(wrong("a cluster starts with at most 9 nodes; more can join later".into()));
        }
        (hosts, _) => hosts.to_vec(),
    };
    let per_host = args.nodes_per_host.map_or(1, usize::from);
    if hosts.len() * per_host > FOUNDERS_MAX {
        let (count, all) = (hosts.len(), hosts.len() * per_host);
        let what = format!("{count} hosts with {per_host} nodes each are {all} nodes");
        return Err(wrong(format!("{what}, but a cluster starts with at most 9"))
            .help("start with fewer on each host, and add the others with `underpin node join`"));
    }
    Ok(hosts.into_iter().flat_map(|host| vec![host; per_host]).collect())
}

/// The four listeners that every node has, and then those of `--services` and of TLS.
fn wanted(args: &Args, per_host: u16) -> Result<Vec<Wanted>, Failed> {
    let mut further = Vec::new();
    if args.uses_tls() {
        // It follows the plain ports of all nodes on the host.
        further.push(("resp", args.resp_port.saturating_add(per_host)));
        further.push(("http", TLS_HTTP_PORT));
        further.extend(args.opens("zookeeper").then_some(("zookeeper", TLS_ZOOKEEPER_PORT)));
    }
    let chosen = listeners().into_iter().filter(|listener| args.opens(listener.name));
    further.extend(chosen.map(|listener| (listener.name, listener.default_port)));
    for (name, port) in &args.ports {
        let Some(listener) = further.iter_mut().find(|(known, _)| *known == name.as_str()) else {
            let what = format!("--port names `{name}`, which --services and TLS do not open");
            return Err(wrong(what).help(
                "add it to --services; the plain ports of Redis, ZooKeeper and HTTP have flags of \
                 their own",
            ));
        };
        listener.1 = *port;
    }
    let always = [
        ("resp", args.resp_port),
        ("zookeeper", args.zookeeper_port),
        ("peer", args.peer_port),
        ("http", args.http_port),
    ];
    let always = always.map(|(name, first)| Wanted {
        setting: format!("listen.{name}"),
        flag: format!("--{name}-port"),
        first,
    });
    let section = if args.uses_tls() { "tls" } else { "listen" };
    let further = further.into_iter().map(|(name, first)| Wanted {
        setting: format!("{section}.{name}"),
        flag: format!("--port {name}"),
        first,
    });
    Ok(always.into_iter().chain(further).collect())
}

fn wrong(what: String) -> Failed {
    Failed::new(Exit::Usage, what)
}
