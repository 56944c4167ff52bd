//! `underpin node bootstrap`: formats a data directory only when that is known to be safe.
//!
//! A container that starts with an empty volume is either new or has lost its data. If it formatted
//! in both cases, two nodes with lost volumes would form an empty cluster of their own. So an empty
//! node first asks all other founding nodes, and formats only if none of them can have known it.
//! While it waits, it tells them on its Redis ports that it is empty too.

use super::read_identity;
use crate::cli::Done;
use crate::config::{Address, Config};
use crate::config_command::From;
use crate::connect::Connect;
use crate::format::format_founder;
use crate::report::{Exit, Failed, put, say};
use crate::signals::{self, Hangups};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use client::{Client, Command, Error, Options};
use serde_json::Value;
use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::mpsc::channel;
use std::time::Duration;
use tokio_rustls::rustls::{ServerConfig, ServerConnection, StreamOwned, version};

/// Wait until this node has a data directory, and format one if the cluster is new
///
/// For containers: run it before `underpin server` at every start, with the addresses of all
/// founding nodes in --endpoint. If the directory exists, it does nothing. Otherwise it formats
/// one once all other nodes have answered that they never knew this node. If they did, the data was
/// lost, and it waits until you run `underpin node replace`. Meanwhile /livez succeeds and /readyz
/// fails.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(flatten)]
    from: From,
    #[command(flatten)]
    connect: Connect,
}

/// The error with which a waiting node answers, followed by its cluster and its id. The code sends
/// other clients on to their next endpoint.
const UNFORMATTED: &str = "CLUSTERDOWN this node has no data directory:";
/// The time between two rounds of questions.
const PAUSE: Duration = Duration::from_millis(500);

/// What another node says about this one.
#[derive(Debug, PartialEq, Eq)]
enum PeerReport {
    /// The node with this id has never known it.
    NeverKnew(u64),
    /// It is a member, with the data directory of this incarnation.
    Knew(String),
    /// There was no usable answer, for this reason.
    Unsure(String),
}

/// Runs the command.
pub fn run(args: &Args) -> Done {
    let config = args.from.config()?;
    if has_data(&config) {
        return Ok(());
    }
    let mut options = args.connect.options(0)?;
    // A waiting node is recognized by its answer to AUTH, so there is always a password.
    options.password = Some(options.password.or(config.password.clone()).unwrap_or_default());
    // It may be process 1 of a container, which has no default action for SIGTERM.
    let (sender, stop) = channel();
    signals::watch(sender, Hangups::AsInherited, || ())?;
    answer_while_waiting(&config)?;
    let mut said = String::new();
    while !is_replaced(&config, &options) {
        let Some(obstacle) = obstacle(&config, &options) else {
            format_founder(&config)?;
            return put(&format!("formatted {} for {}", config.data.display(), config.node));
        };
        if obstacle != said {
            say(&format!("{} has no data: {obstacle}", config.node));
            said = obstacle;
        }
        if stop.recv_timeout(PAUSE).is_ok() {
            return Err(Failed::new(Exit::No, "stopped before the node had a data directory"));
        }
    }
    Ok(())
}

/// Whether the directory has anything in it. The server reports what may be wrong with that.
fn has_data(config: &Config) -> bool {
    match config.data.read_dir() {
        Ok(mut entries) => entries.next().is_some(),
        Err(error) => error.kind() != io::ErrorKind::NotFound,
    }
}

/// Why this node may not be formatted now.
fn obstacle(config: &Config, options: &Options) -> Option<String> {
    let mut missing: BTreeSet<u64> = config.peers.keys().map(|node| node.0).collect();
    missing.remove(&config.node.0);
    let mut reasons = String::new();
    for endpoint in &options.endpoints {
        match ask(config, options, endpoint) {
            PeerReport::NeverKnew(node) => drop(missing.remove(&node)),
            PeerReport::Unsure(why) => reasons += &format!("; {endpoint}: {why}"),
            PeerReport::Knew(_) => {
                return Some(
                    "the cluster knows it, so its data was lost. Waiting for `underpin node \
                     replace`; if most nodes lost their data, run `underpin recover` first"
                        .to_owned(),
                );
            }
        }
    }
    let missing: Vec<String> = missing.iter().map(|node| format!("n{node}")).collect();
    let nodes = missing.join(", ");
    (!missing.is_empty()).then(|| format!("waiting for {nodes} to confirm that it is new{reasons}"))
}

/// Whether `node replace` has made a directory, and has told the cluster to expect it.
fn is_replaced(config: &Config, options: &Options) -> bool {
    read_identity(&config.data).is_ok_and(|identity| {
        let expected = PeerReport::Knew(identity.incarnation.to_string());
        options.endpoints.iter().any(|endpoint| ask(config, options, endpoint) == expected)
    })
}

fn ask(config: &Config, options: &Options, endpoint: &str) -> PeerReport {
    let options = Options { endpoints: vec![endpoint.to_owned()], ..options.clone() };
    let error = match Client::new(options).call(&Command::read(["UNDERPIN.STATUS", "JSON"])) {
        Ok(answer) => {
            let status = answer.text().and_then(|text| serde_json::from_str(text).ok());
            return classify(
                &status.unwrap_or_default(),
                &config.cluster.to_string(),
                config.node.0,
            );
        }
        Err(Error::NotDone { mut tried, .. }) => {
            tried.pop().map(|it| it.reason).unwrap_or_default()
        }
        Err(error) => error.to_string(),
    };
    let node = error.strip_prefix(&format!("{UNFORMATTED} {} ", config.cluster));
    node.and_then(|node| node.parse().ok()).map_or(PeerReport::Unsure(error), PeerReport::NeverKnew)
}

/// What the status of a running node says about `node`.
fn classify(status: &Value, cluster: &str, node: u64) -> PeerReport {
    let Some(peer) = status["node"].as_u64().filter(|_| status["cluster"] == cluster) else {
        return PeerReport::Unsure("it belongs to another cluster".into());
    };
    let list = |name: &str| status[name].as_array().into_iter().flatten();
    let record = list("nodes").find(|record| record["node"] == node);
    let incarnation = record.and_then(|record| record["incarnation"].as_str()).unwrap_or_default();
    if incarnation.bytes().any(|digit| digit != b'0') {
        return PeerReport::Knew(incarnation.to_owned());
    }
    // A node that has restarted without a quorum may not have applied what it knows.
    let is_empty = list("shards").all(|shard| shard["last"] == 0);
    let is_current = list("shards").any(|shard| {
        shard["kind"] == "meta" && shard["leader"].is_u64() && shard["applied"] == shard["last"]
    });
    match is_empty || is_current {
        true => PeerReport::NeverKnew(peer),
        false => PeerReport::Unsure("it has data but no quorum; see `underpin recover`".into()),
    }
}

/// Answers other nodes and health checks until the process ends, also on the ports with TLS.
fn answer_while_waiting(config: &Config) -> Done {
    let unformatted = format!("-{UNFORMATTED} {} {}\r\n", config.cluster, config.node.0);
    let redis = |address, tls| listen(address, |it| serve_redis(it, tls, unformatted.clone()));
    let http = |address, tls| listen(address, |it| cmdline::http::serve(it, tls, health));
    redis(&config.resp, None)?;
    http(&config.http, None)?;
    let Some(tls) = &config.tls else { return Ok(()) };
    let server = tls.files.server(&[&version::TLS13, &version::TLS12]).map_err(|why| {
        Failed::new(Exit::Usage, format!("the files in [tls] cannot be used: {why}"))
    })?;
    let server = Arc::new(server);
    if let Some(address) = tls.listeners.get("resp") {
        redis(address, Some(Arc::clone(&server)))?;
    }
    if let Some(address) = tls.listeners.get("http") {
        http(address, Some(server))?;
    }
    Ok(())
}

fn listen(address: &Address, serve: impl FnOnce(TcpListener) -> io::Result<()>) -> Done {
    TcpListener::bind((address.host.as_str(), address.port))
        .and_then(serve)
        .map_err(|error| Failed::new(Exit::No, format!("listening on {address}: {error}")))
}

fn health(path: &str) -> Response {
    let unready = (StatusCode::SERVICE_UNAVAILABLE, "[-] the node has no data directory yet\n");
    if path == "/livez" { "ok\n".into_response() } else { unready.into_response() }
}

/// Answers one command on each connection.
fn serve_redis(
    listener: TcpListener,
    tls: Option<Arc<ServerConfig>>,
    answer: String,
) -> io::Result<()> {
    let reply = move |mut socket: TcpStream| {
        socket.set_read_timeout(Some(PAUSE))?;
        let Some(tls) = &tls else { return exchange(&mut socket, &answer) };
        let connection = ServerConnection::new(Arc::clone(tls)).map_err(io::Error::other)?;
        exchange(&mut StreamOwned::new(connection, socket), &answer)
    };
    // A client whose connection fails asks again.
    let accept = move || listener.incoming().flatten().for_each(|it| drop(reply(it)));
    std::thread::Builder::new().spawn(accept).map(drop)
}

fn exchange(stream: &mut (impl Read + Write), answer: &str) -> io::Result<()> {
    let (mut request, mut length) = ([0; 4096], 0);
    while !request[..length].ends_with(b"\r\n") {
        match stream.read(&mut request[length..])? {
            0 => break,
            count => length += count,
        }
    }
    stream.write_all(answer.as_bytes())?;
    stream.flush()
}
