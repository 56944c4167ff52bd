//! `underpin node join`: a new machine becomes a node.
//!
//! It gets a configuration, the cluster's secret and a data directory of its own, under a number that the
//! cluster gives it. Once it is started the leaders send it a copy of everything, and let it vote when
//! that makes the cluster safer.

use super::inherited::toml;
use super::members::peers;
use super::token::Token;
use crate::cli::Done;
use crate::config::{Address, Loaded, Sources, Value, parse_override, quoted, template};
use crate::format::{draw_incarnation, format_joining};
use crate::init::{SECRET, write};
use crate::report::{Exit, Failed, put};
use crate::status::ask;
use base::{Incarnation, NodeId};
use client::{Client, Command, Options};
use std::collections::BTreeMap;
use std::io::Read;
use std::net::{TcpListener, UdpSocket};
use std::path::{Path, PathBuf};

#[derive(Debug, clap::Args)]
pub struct Args {
    /// The token from `underpin node token`. To hide it from other users of this machine, put it in
    /// UNDERPIN_TOKEN, or pass `-` and send it on stdin
    token: Option<String>,
    /// The directory for the configuration, the secret and the data
    #[arg(long, value_name = "DIR", default_value = ".")]
    dir: PathBuf,
    /// The address at which the other nodes reach this machine [default: the local address of the
    /// route to them]
    #[arg(long, value_name = "ADDRESS")]
    host: Option<String>,
    /// This machine's certificate, if the cluster uses TLS. Its key (*.key) and the cluster's
    /// `ca.pem` must be next to it
    #[arg(long, value_name = "FILE")]
    certificate: Option<PathBuf>,
    /// Write this setting into the configuration (may be repeated)
    #[arg(long = "set", value_name = "SECTION.KEY=VALUE")]
    set: Vec<String>,
}

const CONFIG: &str = "underpin.toml";
/// Ports that are tried, from the usual one on.
const PORTS_TRIED: u16 = 200;

/// Carries it out.
pub fn run(args: &Args) -> Done {
    let given = args.token.clone().or_else(|| std::env::var("UNDERPIN_TOKEN").ok());
    let token = Token::read(&match given.as_deref() {
        Some("-") => stdin()?,
        token => token.unwrap_or_default().to_owned(),
    })?;
    let flags = token.settings.iter().chain(&args.set);
    let overrides = flags
        .map(|flag| parse_override(flag).map_err(|why| (flag, why)))
        .collect::<Result<Vec<_>, _>>()
        .map_err(|(flag, why)| Failed::new(Exit::Usage, format!("--set {flag}: {why}")))?;
    let tls = tls(args.certificate.as_deref(), &token, &overrides)?;
    for name in [CONFIG, SECRET, "data"].into_iter().chain(token.inherited.copies().map(|it| it.0))
    {
        let path = args.dir.join(name);
        if path.exists() {
            let what = format!("{} exists already", path.display());
            return Err(Failed::new(Exit::Conflict, what)
                .help("nothing was changed; choose another place with --dir"));
        }
    }
    std::fs::create_dir_all(&args.dir).map_err(|error| Failed::file("make", &args.dir, &error))?;
    let ca_file = args.certificate.as_ref().map(|it| it.with_file_name("ca.pem"));
    let password = token.password();
    let options = Options { password, ca_file, ..Options::new(token.endpoints.clone()) };
    let mut client = Client::new(options);
    let status = ask(&mut client)?;
    if status["cluster"].as_str() != Some(token.cluster.as_str()) {
        let what =
            format!("the cluster that answers is {}, not {}", status["cluster"], token.cluster);
        return Err(Failed::new(Exit::Conflict, what).help("take a new token from the right one"));
    }
    let peers = peers(&status);
    let host = match &args.host {
        Some(host) => host.clone(),
        None => way_to(peers.values().next())?,
    };
    let is_plain = token.settings.is_empty();
    let ports = Ports::free(&host, token.opens_resp, &overrides)?;
    let mut set = tls;
    let mut clients = ports.resp.clone();
    if let Some(address) = given_address(&overrides, "tls.resp").filter(|_| !is_plain) {
        clients = Address { host, port: address.port };
        set.insert("listen.resp_advertised", quoted(&clients.to_string()));
    }
    let incarnation = draw_incarnation()?;
    let node = request_number(&mut client, incarnation, &ports.peer.to_string())?.0;
    set.extend(settings(node, &token, peers, &ports, &overrides));
    let data = overrides.iter().rev().find_map(|it| match it {
        ("node.data", Value::Text(data)) => Some(data.as_str()),
        _ => None,
    });
    token.inherited.complete(&mut set, data.unwrap_or("data").as_ref());
    let made =
        make(&args.dir, &token, &set).and_then(|config| format_joining(&config, incarnation));
    made.map_err(|failed| {
        failed.help(format!("the cluster expects n{node} now: `underpin node remove {node}` there"))
    })?;
    let config = args.dir.join(CONFIG);
    put(&format!("this machine is n{node} of cluster {}", token.cluster))?;
    put(&format!("  Redis clients  {clients}\n  other nodes    {}", ports.peer))?;
    put(&format!("\nNext:  underpin server --config {}", config.display()))
}

/// Asks the cluster to take a node, and returns its number. Asking again gives the same number.
pub(super) fn request_number(
    client: &mut Client,
    incarnation: Incarnation,
    peer_address: &str,
) -> Result<NodeId, Failed> {
    let command = ["UNDERPIN.NODE", "JOIN", &incarnation.to_string(), peer_address];
    let answer = client.call(&Command::repeatable(command)).map_err(Failed::call)?;
    answer.integer().and_then(|node| u64::try_from(node).ok()).map(NodeId).ok_or_else(|| {
        Failed::new(Exit::No, format!("the cluster answered {answer:?} instead of a number"))
    })
}

/// The address that the last of the overrides gives to a setting.
fn given_address<'a>(overrides: &'a [(&str, Value)], name: &str) -> Option<&'a Address> {
    match overrides.iter().rev().find(|(overridden, _)| *overridden == name) {
        Some((_, Value::Address(address))) => Some(address),
        _ => None,
    }
}

/// What the configuration says of certificates, and of TLS between nodes.
fn tls(
    certificate: Option<&Path>,
    token: &Token,
    overrides: &[(&'static str, Value)],
) -> Result<BTreeMap<&'static str, String>, Failed> {
    let Some(certificate) = certificate else {
        let overridden = overrides.iter().any(|(name, _)| *name == "peer_tls.certificate");
        let whom = match (token.tls && !overridden, token.settings.is_empty()) {
            (true, _) => "peers",
            (false, false) => "clients",
            (false, true) => return Ok(BTreeMap::new()),
        };
        let what = format!("the nodes of this cluster accept only TLS connections from {whom}");
        return Err(Failed::new(Exit::Usage, what).help(
            "`underpin cert create NAME`, where the cluster's ca.key is, makes a certificate; bring \
             NAME.pem, NAME.key and ca.pem here, and add --certificate NAME.pem",
        ));
    };
    let mut files = vec![
        ("peer_tls.certificate", certificate.to_owned()),
        ("peer_tls.key", certificate.with_extension("key")),
        ("peer_tls.ca", certificate.with_file_name("ca.pem")),
    ];
    if !token.settings.is_empty() {
        files.push(("tls.certificate", certificate.to_owned()));
        files.push(("tls.key", certificate.with_extension("key")));
    }
    let mode = if token.tls { "require" } else { "prefer" };
    let mut set = BTreeMap::from([("peer_tls.mode", quoted(mode))]);
    for (name, path) in files {
        let found = path.canonicalize().map_err(|error| Failed::file("read", &path, &error))?;
        set.insert(name, quoted(&found.display().to_string()));
    }
    Ok(set)
}

fn stdin() -> Result<String, Failed> {
    let mut text = String::new();
    let read = std::io::stdin().read_to_string(&mut text);
    read.map_err(|error| Failed::new(Exit::No, format!("cannot read stdin: {error}")))?;
    Ok(text)
}

/// The address of this machine from which packets go to a peer.
fn way_to(peer: Option<&String>) -> Result<String, Failed> {
    let found = peer.and_then(|peer| {
        let socket = UdpSocket::bind("0.0.0.0:0").ok()?;
        socket.connect(peer.as_str()).ok()?; // Sends nothing: it only asks for the route.
        socket.local_addr().ok()
    });
    found.map(|address| address.ip().to_string()).ok_or_else(|| {
        Failed::new(Exit::Usage, "at which address do the other nodes reach this machine?")
            .help("say so with --host")
    })
}

/// Where the node listens.
struct Ports {
    resp: Address,
    zookeeper: Address,
    peer: Address,
    http: Address,
}

impl Ports {
    /// The usual ports, or the first free ones behind them. Only `opens_resp` takes one of the clients off loopback.
    fn free(
        host: &str,
        opens_resp: bool,
        overrides: &[(&'static str, Value)],
    ) -> Result<Ports, Failed> {
        const LOOPBACK: &str = "127.0.0.1";
        let mut taken = Vec::new();
        let mut free = |name: &str, host: &str, usual: u16| {
            if let Some(address) = given_address(overrides, name) {
                return Ok::<_, Failed>(address.clone());
            }
            let mut ports = usual..usual + PORTS_TRIED;
            let found = ports
                .find(|port| !taken.contains(port) && TcpListener::bind((host, *port)).is_ok());
            let port = found.ok_or_else(|| {
                let what = format!("{host} has no free port from {usual} on");
                Failed::new(Exit::No, what).help("is it an address of this machine? see --host")
            })?;
            taken.push(port);
            Ok(Address { host: host.to_owned(), port })
        };
        Ok(Ports {
            peer: free("listen.peer", host, 7400)?,
            resp: free("listen.resp", if opens_resp { host } else { LOOPBACK }, 6379)?,
            zookeeper: free("listen.zookeeper", LOOPBACK, 2181)?,
            http: free("listen.http", LOOPBACK, 7480)?,
        })
    }
}

/// What the configuration says about this node and its machine.
fn settings(
    node: u64,
    token: &Token,
    mut peers: BTreeMap<NodeId, String>,
    ports: &Ports,
    overrides: &[(&'static str, Value)],
) -> BTreeMap<&'static str, String> {
    peers.insert(NodeId(node), ports.peer.to_string());
    let peers: Vec<_> =
        peers.iter().map(|(node, peer)| format!("{} = {}", node.0, quoted(peer))).collect();
    let mut set = BTreeMap::from([
        ("node.id", node.to_string()),
        ("node.data", quoted("data")),
        ("cluster.id", quoted(&token.cluster)),
        ("cluster.peers", format!("{{ {} }}", peers.join(", "))),
        ("cluster.secret_file", quoted(SECRET)),
        ("listen.resp", quoted(&ports.resp.to_string())),
        ("listen.zookeeper", quoted(&ports.zookeeper.to_string())),
        ("listen.peer", quoted(&ports.peer.to_string())),
        ("listen.http", quoted(&ports.http.to_string())),
    ]);
    set.extend(overrides.iter().map(|(name, value)| (*name, toml(value))));
    set
}

/// Writes secret and configuration, and reads them as the server will.
fn make(
    dir: &Path,
    token: &Token,
    set: &BTreeMap<&'static str, String>,
) -> Result<crate::config::Config, Failed> {
    write(&dir.join(SECRET), 0o600, &format!("{}\n", token.secret))?;
    token.inherited.copies().try_for_each(|(name, text)| write(&dir.join(name), 0o600, text))?;
    let path = dir.join(CONFIG);
    write(&path, 0o600, &template(set))?;
    let loaded = Loaded::read(&Sources::of_process(&path, &[]));
    loaded.and_then(|loaded| loaded.config()).map_err(|problems| Failed::config(&problems))
}
