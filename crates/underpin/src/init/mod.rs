//! `underpin init`: writes the configurations, secrets and certificates of a new cluster. It never
//! overwrites a file.

mod layout;
mod settings;

use crate::certificates::{DAYS, issue};
use crate::cli::Done;
use crate::config::Address;
use crate::report::{Exit, Failed, put, say, shell_word};
use clap::builder::PossibleValuesParser;
use layout::Node;
use std::io::{Read, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// Write commented configurations and the secrets of a new cluster
///
/// One node gets underpin.toml. Several nodes get a file each (underpin-1.toml, …). Without --hosts
/// they all run on this machine. With --hosts, copy each node's file and the secret files to its
/// machine. Nodes on the same host get consecutive ports. Existing files are never overwritten.
///
/// Nodes on other machines get certificates, and encrypt all traffic. --services opens further
/// protocols. A complete cluster for production is `underpin init --hosts db1,db2,db3 --services all`.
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
    /// The protocols to serve besides Redis', separated by commas: kafka, mysql, s3, grpc (also for
    /// RocketMQ), thrift, zookeeper, http, or all. Clients on other machines must then log in
    #[arg(long, value_name = "NAME", value_delimiter = ',', hide_possible_values = true)]
    #[arg(value_parser = PossibleValuesParser::new(layout::service_names()))]
    services: Vec<String>,
    /// Create certificates, and require TLS and a login from nodes and clients. This opens HTTPS
    /// too. The plain ports of Redis, ZooKeeper and HTTP stay on loopback [default: on if --hosts
    /// names other machines]
    #[arg(long)]
    tls: bool,
    /// Set up no TLS for --hosts. Anyone on the network can then read and change passwords and data
    #[arg(long, conflicts_with_all = ["tls", "certificate_names"])]
    unencrypted: bool,
    /// Further names or IP addresses for every certificate, such as that of a load balancer
    #[arg(long, value_name = "HOST", value_delimiter = ',', value_parser = host)]
    certificate_names: Vec<String>,
    /// Another port for a listener that --services or TLS opens, such as kafka=9093 or http=443
    /// (may be repeated)
    #[arg(long = "port", value_name = "NAME=PORT", value_parser = named_port)]
    ports: Vec<(String, u16)>,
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

/// The name of a file with the keys that seal stored secrets.
pub const KEY: &str = "underpin.key";

/// The name of the file with the clients' password, for nodes that other machines reach.
const PASSWORD: &str = "underpin.password";

/// The directory of the certificates, beside the configurations.
const CERTIFICATES: &str = "certs";

impl Args {
    /// Whether `--services` includes this listener.
    fn opens(&self, name: &str) -> bool {
        self.services.iter().any(|it| it == name || it == "all")
    }

    fn uses_tls(&self) -> bool {
        let is_remote = |host: &String| !Address { host: host.clone(), port: 0 }.is_loopback();
        self.tls || !self.unencrypted && self.hosts.iter().any(is_remote)
    }

    fn needs_password(&self, node: &Node) -> bool {
        self.uses_tls() || node.is_remote()
    }
}

/// Carries it out.
pub fn run(args: &Args) -> Done {
    if !args.certificate_names.is_empty() && !args.uses_tls() {
        let what = "--certificate-names needs TLS, which nodes on loopback do not get by default";
        return Err(Failed::new(Exit::Usage, what).help("add --tls, or name machines with --hosts"));
    }
    let cluster = kit::hex(&random::<16>()?);
    let nodes = layout::nodes(args)?;
    let files: Vec<String> = match nodes.len() {
        1 => vec!["underpin.toml".to_owned()],
        nodes => (1..=nodes).map(|node| format!("underpin-{node}.toml")).collect(),
    };
    let secrets =
        if args.needs_password(&nodes[0]) { &[SECRET, KEY, PASSWORD][..] } else { &[SECRET, KEY] };
    let hosts = if args.uses_tls() { distinct_hosts(&nodes) } else { Vec::new() };
    let certificates = hosts.iter().flat_map(|host| certificate_files(host));
    let names = files.iter().cloned().chain(secrets.iter().map(ToString::to_string));
    if let Some(name) = names.chain(certificates).find(|name| args.dir.join(name).exists()) {
        let what = format!("{} exists already", shown(&args.dir, &name));
        return Err(Failed::new(Exit::Conflict, what)
            .help("nothing was written; choose another place with --dir"));
    }
    std::fs::create_dir_all(&args.dir).map_err(|error| Failed::file("make", &args.dir, &error))?;
    for host in &hosts {
        let names = [&[host.to_string()][..], &args.certificate_names].concat();
        issue(&args.dir.join(CERTIFICATES), &names, DAYS)?;
    }
    for name in secrets {
        write(&args.dir.join(name), 0o600, &format!("{}\n", kit::hex(&random::<32>()?)))?;
    }
    for (name, node) in files.iter().zip(1..) {
        // A password may come to stand in it.
        write(&args.dir.join(name), 0o600, &settings::file(node, &nodes, args, &cluster))?;
    }
    list_files(&args.dir, &files, secrets.contains(&PASSWORD), &hosts)?;
    if nodes.len() == 2 {
        say("warning: a cluster of two nodes stops if either fails; three survive one failure");
    }
    next_steps(args, &files, &nodes)
}

fn distinct_hosts(nodes: &[Node]) -> Vec<&str> {
    let mut hosts = Vec::new();
    for node in nodes {
        if !hosts.contains(&node.host.as_str()) {
            hosts.push(node.host.as_str());
        }
    }
    hosts
}

/// A certificate and its key, relative to the configurations.
fn certificate_files(name: &str) -> [String; 2] {
    ["pem", "key"].map(|end| format!("{CERTIFICATES}/{name}.{end}"))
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

fn named_port(text: &str) -> Result<(String, u16), String> {
    let (name, port) = text.split_once('=').ok_or("expected NAME=PORT, such as kafka=9093")?;
    let port = port.parse().ok().filter(|port| *port != 0);
    Ok((name.to_owned(), port.ok_or("expected a port from 1 to 65535")?))
}

fn list_files(dir: &Path, files: &[String], has_password: bool, certified: &[&str]) -> Done {
    for name in files {
        put(&format!("wrote {}", shown(dir, name)))?;
    }
    put(&format!("wrote {} (give it to no one but the nodes)", shown(dir, SECRET)))?;
    put(&format!(
        "wrote {} (for the nodes; keep a copy, since a restore needs it)",
        shown(dir, KEY)
    ))?;
    if has_password {
        put(&format!("wrote {} (the password for clients)", shown(dir, PASSWORD)))?;
    }
    for host in certified {
        let [certificate, key] = certificate_files(host).map(|name| shown(dir, &name));
        put(&format!("wrote {certificate} and {key} (only for {host})"))?;
    }
    if !certified.is_empty() {
        let [certificate, key] = certificate_files("ca").map(|name| shown(dir, &name));
        put(&format!("\nAll nodes and clients need {certificate}. Copy {key} to no node."))?;
    }
    Ok(())
}

fn next_steps(args: &Args, files: &[String], nodes: &[Node]) -> Done {
    let word = |name: &str| shell_word(&shown(&args.dir, name));
    let per_process = args.nodes_per_host.map_or(1, usize::from);
    put(if per_process == 1 { "\nNext, for each node:" } else { "\nNext, for each host:" })?;
    for process in files.chunks(per_process) {
        let words: Vec<_> = process.iter().map(|name| word(name)).collect();
        put(&format!("  underpin format --config {}", words.join(" ")))?;
        put(&format!("  underpin server --config {}", words.join(" ")))?;
    }
    if args.uses_tls() {
        let endpoint = nodes[0].address("tls.resp");
        let (ca, password) = (word(&format!("{CERTIFICATES}/ca.pem")), word(PASSWORD));
        let endpoint = shell_word(&format!("rediss://{endpoint}"));
        let flags = format!("--endpoint {endpoint} --ca-file {ca} --password-file {password}");
        put(&format!("\nThen:\n  underpin status {flags}"))?;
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
