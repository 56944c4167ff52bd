//! `underpin init`: writes commented configurations and a secret; never over anything.

use crate::cli::Done;
use crate::config::{Address, template};
use crate::report::{Exit, Failed, put, shell_word};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Write commented configurations and a secret for a new cluster
///
/// One node gets underpin.toml. Several nodes get a file each (underpin-1.toml, …). Without --hosts
/// they all run on this machine. With --hosts, copy each node's file and the secret files to its
/// machine. Nodes on the same host get consecutive ports. Existing files are never overwritten.
///
/// To use all cores of large machines, give each of them several nodes with --nodes-per-host, and
/// run those in one `underpin server`.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// How many nodes the cluster starts with [default: one for each of --hosts, or 1]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes: Option<u16>,
    /// The name or IP address of each node's machine, separated by commas [default: 127.0.0.1]
    #[arg(long, value_name = "HOST", value_delimiter = ',', value_parser = host)]
    hosts: Vec<String>,
    /// How many nodes each host runs in one process
    #[arg(long, value_name = "N", conflicts_with = "nodes", value_parser = clap::value_parser!(u16).range(1..=9))]
    nodes_per_host: Option<u16>,
    /// The port for Redis clients
    #[arg(long, value_name = "PORT", default_value_t = 6379, value_parser = port())]
    resp_port: u16,
    /// The port for ZooKeeper clients
    #[arg(long, value_name = "PORT", default_value_t = 2181, value_parser = port())]
    zookeeper_port: u16,
    /// The port for other nodes
    #[arg(long, value_name = "PORT", default_value_t = 7400, value_parser = port())]
    peer_port: u16,
    /// The port for HTTP
    #[arg(long, value_name = "PORT", default_value_t = 7480, value_parser = port())]
    http_port: u16,
    /// Where to write
    #[arg(long, value_name = "DIR", default_value = ".")]
    dir: PathBuf,
    /// Where the nodes are to keep their data [default: beside their files]
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
}

/// The name of a file with a cluster's secret.
pub const SECRET: &str = "underpin.secret";

/// The name of the file with the clients' password, for nodes that other machines reach.
const PASSWORD: &str = "underpin.password";

/// The addresses of one node.
struct Listeners {
    resp: Address,
    zookeeper: Address,
    peer: Address,
    http: Address,
}

/// Carries it out.
pub fn run(args: &Args) -> Done {
    let cluster = hex(&random::<16>()?);
    let nodes = listeners(args)?;
    let files: Vec<(usize, String)> = match nodes.len() {
        1 => vec![(1, "underpin.toml".to_owned())],
        nodes => (1..=nodes).map(|node| (node, format!("underpin-{node}.toml"))).collect(),
    };
    let is_remote = !nodes[0].peer.is_loopback();
    let secrets = if is_remote { &[SECRET, PASSWORD][..] } else { &[SECRET] };
    let names = files.iter().map(|(_, name)| name.as_str()).chain(secrets.iter().copied());
    for name in names {
        if args.dir.join(name).exists() {
            let what = format!("{} exists already", shown(&args.dir, name));
            return Err(Failed::new(Exit::Conflict, what)
                .help("nothing was written; choose another place with --dir"));
        }
    }
    std::fs::create_dir_all(&args.dir).map_err(|error| Failed::file("make", &args.dir, &error))?;
    for name in secrets {
        write(&args.dir.join(name), 0o600, &format!("{}\n", hex(&random::<32>()?)))?;
    }
    for (node, name) in &files {
        // A password may come to stand in it.
        write(&args.dir.join(name), 0o600, &file(*node, &nodes, args, &cluster))?;
    }
    tell(&args.dir, &files, args.nodes_per_host.map_or(1, usize::from), is_remote)
}

fn port() -> clap::builder::RangedI64ValueParser<u16> {
    clap::value_parser!(u16).range(1..)
}

fn host(text: &str) -> Result<String, String> {
    let text = text.trim().trim_start_matches('[').trim_end_matches(']');
    let is_name = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    match text.parse::<std::net::IpAddr>() {
        Ok(ip) if ip.is_unspecified() => Err("other nodes cannot connect to this address".into()),
        Err(_) if text.is_empty() || !text.chars().all(is_name) => {
            Err("expected a host name or an IP address, without a port".into())
        }
        _ => Ok(text.to_owned()),
    }
}

/// Assigns every node its host and ports.
fn listeners(args: &Args) -> Result<Vec<Listeners>, Failed> {
    let wrong = |what: String| Failed::new(Exit::Usage, what);
    let hosts = match (&args.hosts[..], args.nodes.map(usize::from)) {
        ([], nodes) => vec!["127.0.0.1".to_owned(); nodes.unwrap_or(1)],
        ([host], Some(nodes)) => vec![host.clone(); nodes],
        (hosts, Some(nodes)) if hosts.len() != nodes => {
            return Err(wrong(format!("--nodes is {nodes}, but --hosts names {}", hosts.len())));
        }
        (hosts, _) if hosts.len() > 9 => {
            return Err(wrong("a cluster starts with at most 9 nodes; more can join later".into()));
        }
        (hosts, _) => hosts.to_vec(),
    };
    let per_host = args.nodes_per_host.map_or(1, usize::from);
    if hosts.len() * per_host > 9 {
        let (count, all) = (hosts.len(), hosts.len() * per_host);
        let what = format!("{count} hosts with {per_host} nodes each are {all} nodes");
        return Err(wrong(format!("{what}, but a cluster starts with at most 9"))
            .help("start with fewer on each host, and add the others with `underpin node join`"));
    }
    let hosts: Vec<String> = hosts.into_iter().flat_map(|host| vec![host; per_host]).collect();
    let (mut nodes, mut taken) = (Vec::new(), BTreeMap::new());
    for (at, host) in hosts.iter().enumerate() {
        let offset = hosts[..at].iter().filter(|other| *other == host).count() as u16;
        let mut address = |flag: &'static str, first: u16| {
            let port = first.checked_add(offset);
            let port = port.ok_or_else(|| wrong(format!("{flag} leaves no port for each node")))?;
            match taken.insert((host, port), flag) {
                None => Ok(Address { host: host.clone(), port }),
                Some(other) => Err(wrong(format!("{other} and {flag} both need {host}:{port}"))
                    .help("nodes on one host get consecutive ports; choose ports further apart")),
            }
        };
        nodes.push(Listeners {
            resp: address("--resp-port", args.resp_port)?,
            zookeeper: address("--zookeeper-port", args.zookeeper_port)?,
            peer: address("--peer-port", args.peer_port)?,
            http: address("--http-port", args.http_port)?,
        });
    }
    if nodes.iter().any(|node| node.peer.is_loopback() != nodes[0].peer.is_loopback()) {
        return Err(wrong("--hosts mixes a loopback address with other machines".into())
            .help("give the address under which the other nodes reach this machine"));
    }
    Ok(nodes)
}

/// The file of one of the nodes, which are numbered from 1.
fn file(node: usize, nodes: &[Listeners], args: &Args, cluster: &str) -> String {
    let peers = nodes.iter().zip(1..).map(|(node, id)| format!("{id} = \"{}\"", node.peer));
    let mut set = BTreeMap::from([
        ("node.id", node.to_string()),
        ("cluster.id", format!("\"{cluster}\"")),
        ("cluster.peers", format!("{{ {} }}", peers.collect::<Vec<_>>().join(", "))),
        ("cluster.secret_file", format!("\"{SECRET}\"")),
        ("sql.account_hosts", "\"enforce\"".to_owned()),
    ]);
    // A file's paths are relative to it, and what is said here is not.
    let said = args.data.as_ref().map(|data| std::path::absolute(data).unwrap_or(data.clone()));
    let mut data = said.unwrap_or_else(|| "data".into());
    if nodes.len() > 1 {
        data.push(format!("n{node}"));
    }
    set.insert("node.data", serde_json::Value::from(data.display().to_string()).to_string());
    let Listeners { resp, zookeeper, peer, http } = &nodes[node - 1];
    let is_remote = !peer.is_loopback();
    let everywhere = if peer.host.contains(':') { "[::]" } else { "0.0.0.0" };
    // ZooKeeper's protocol and HTTP ask for no password, so they stay on loopback.
    let listeners = [
        ("listen.resp", resp, everywhere),
        ("listen.zookeeper", zookeeper, "127.0.0.1"),
        ("listen.peer", peer, everywhere),
        ("listen.http", http, "127.0.0.1"),
    ];
    for (name, address, host) in listeners {
        let bind = if is_remote { format!("{host}:{}", address.port) } else { address.to_string() };
        set.insert(name, format!("\"{bind}\""));
    }
    if is_remote {
        set.insert("listen.resp_advertised", format!("\"{resp}\""));
        set.insert("auth.password_file", format!("\"{PASSWORD}\""));
    }
    template(&set)
}

fn tell(dir: &Path, files: &[(usize, String)], per_process: usize, has_password: bool) -> Done {
    for (_, name) in files {
        put(&format!("wrote {}", shown(dir, name)))?;
    }
    put(&format!("wrote {} (give it to no one but the nodes)", shown(dir, SECRET)))?;
    if has_password {
        put(&format!("wrote {} (the password for clients)", shown(dir, PASSWORD)))?;
    }
    put(if per_process == 1 { "\nNext, for each node:" } else { "\nNext, for each host:" })?;
    for process in files.chunks(per_process) {
        let words: Vec<_> = process.iter().map(|(_, name)| shell_word(&shown(dir, name))).collect();
        put(&format!("  underpin format --config {}", words.join(" ")))?;
        put(&format!("  underpin server --config {}", words.join(" ")))?;
    }
    Ok(())
}

/// A file as a person would call it from here.
fn shown(dir: &Path, name: &str) -> String {
    match dir == Path::new(".") {
        true => name.to_owned(),
        false => dir.join(name).display().to_string(),
    }
}

/// Writes a file that is not there yet.
pub fn write(path: &Path, mode: u32, text: &str) -> Done {
    let file = std::fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes()))
        .map_err(|error| Failed::file("write", path, &error))
}

/// Random bytes from the operating system.
pub fn random<const N: usize>() -> Result<[u8; N], Failed> {
    let mut bytes = [0; N];
    let path = Path::new("/dev/urandom");
    std::fs::File::open(path)
        .and_then(|mut file| file.read_exact(&mut bytes))
        .map_err(|error| Failed::file("read", path, &error))?;
    Ok(bytes)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
