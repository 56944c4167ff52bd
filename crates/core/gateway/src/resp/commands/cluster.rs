//! CLUSTER, READONLY, READWRITE and ASKING, for clients in Cluster mode.
//!
//! They see a Redis Cluster with one shard that has all slots. One live node is its master
//! (`server/discovery.rs`), and the other live nodes are its replicas. No request is ever redirected.

use crate::resp::conn::Conn;
use crate::resp::options::{ClusterMode, Options};
use crate::resp::reply::answer::{write, write_status};
use crate::resp::reply::errors::{CommandError, arity};
use crate::resp::server::discovery::{Endpoint, has_tls};
use crate::resp::server::shared::Server;
use base::Bytes;
use state::kv::Answer;
use state::redis::args::is;
use wire::resp::Out;

const SLOTS: u16 = 16_384;
/// Clients know a standalone server by exactly these words.
const DISABLED: CommandError = CommandError::of("ERR This instance has cluster support disabled");
const DOWN: CommandError = CommandError::of("CLUSTERDOWN The cluster is down");

/// READONLY, READWRITE and ASKING change nothing, since every node serves every key.
pub fn accept(options: &Options, out: &mut Out) {
    let is_off = options.discovery.cluster_mode == ClusterMode::Off;
    write_status(out, if is_off { Err(DISABLED) } else { Ok("OK") });
}

/// CLUSTER INFO | KEYSLOT key | MYID | NODES | SHARDS | SLOTS
pub fn cluster(server: &Server, conn: &Conn, args: &[Bytes], out: &mut Out) {
    match answer(server, conn, args) {
        Ok(answer) => write(&answer, out),
        Err(wrong) => out.error(wrong.as_bytes()),
    }
}

fn answer(server: &Server, conn: &Conn, args: &[Bytes]) -> Result<Answer, CommandError> {
    let options = &server.options;
    match options.discovery.cluster_mode {
        ClusterMode::Off => return Err(DISABLED),
        ClusterMode::On if detects_clusters(conn) => return Err(DISABLED),
        ClusterMode::On | ClusterMode::Announced => {}
    }
    let words = ["info", "keyslot", "myid", "nodes", "shards", "slots"];
    let word = words.into_iter().find(|word| is(&args[1], word)).ok_or_else(|| {
        let after = "'. CLUSTER has INFO, KEYSLOT, MYID, NODES, SHARDS and SLOTS.";
        CommandError::quoting("ERR unknown subcommand '", &args[1], after)
    })?;
    if args.len() != 2 + usize::from(word == "keyslot") {
        return Err(arity(&format!("cluster|{word}")));
    }
    let mut nodes = server.directory.ranked(options, conn);
    nodes.retain(|node| node.is_up);
    Ok(match word {
        "keyslot" => Answer::Integer(key_slot(&args[2]).into()),
        "myid" => text(format!("{:040x}", options.node.0)),
        "info" => info(nodes.len()),
        _ if nodes.is_empty() => return Err(DOWN),
        "nodes" => lines(&nodes, options.node.0),
        "shards" => shards(&nodes, has_tls(options, conn)),
        _ => slots(&nodes),
    })
}

/// StackExchange.Redis has no setting for Cluster mode. It enters that mode whenever CLUSTER NODES
/// succeeds, and then refuses other databases and keys in several slots. Before 2.7, it has its library
/// only in its default client name.
fn detects_clusters(conn: &Conn) -> bool {
    const LIBRARY: &[u8] = b"SE.Redis";
    let names = [&conn.state.lib_name, &conn.state.name];
    names.iter().any(|name| name.windows(LIBRARY.len()).any(|it| it == LIBRARY))
}

fn text(text: impl Into<String>) -> Answer {
    Answer::Bytes(text.into().into())
}

fn all_slots() -> [Answer; 2] {
    [0, SLOTS - 1].map(|slot| Answer::Integer(slot.into()))
}

fn info(nodes: usize) -> Answer {
    let (state, ok) = if nodes == 0 { ("fail", 0) } else { ("ok", SLOTS) };
    let failed = SLOTS - ok;
    let lines = format!(
        "cluster_state:{state}\r\ncluster_slots_assigned:{SLOTS}\r\ncluster_slots_ok:{ok}\r\n\
         cluster_slots_pfail:0\r\ncluster_slots_fail:{failed}\r\ncluster_known_nodes:{nodes}\r\n\
         cluster_size:1\r\ncluster_current_epoch:1\r\ncluster_my_epoch:1\r\n"
    );
    Answer::Verbatim(lines.into())
}

fn slots(nodes: &[Endpoint]) -> Answer {
    let server = |node: &Endpoint| {
        let port = Answer::Integer(node.port.into());
        Answer::List(vec![text(node.host), port, text(node.name()), Answer::Map(Vec::new())])
    };
    let range = all_slots().into_iter().chain(nodes.iter().map(server));
    Answer::List(vec![Answer::List(range.collect())])
}

fn shards(nodes: &[Endpoint], has_tls: bool) -> Answer {
    let server = |(at, node): (usize, &Endpoint)| {
        let fields = [
            ("id", text(node.name())),
            (if has_tls { "tls-port" } else { "port" }, Answer::Integer(node.port.into())),
            ("ip", text(node.host)),
            ("endpoint", text(node.host)),
            ("role", text(if at == 0 { "master" } else { "replica" })),
            ("replication-offset", Answer::Integer(0)),
            ("health", text("online")),
        ];
        Answer::Map(fields.into_iter().flat_map(|(name, value)| [text(name), value]).collect())
    };
    let nodes = Answer::List(nodes.iter().enumerate().map(server).collect());
    let shard = vec![text("slots"), Answer::List(all_slots().into()), text("nodes"), nodes];
    Answer::List(vec![Answer::Map(shard)])
}

/// The text of CLUSTER NODES. There is no cluster bus, so its port is 0.
fn lines(nodes: &[Endpoint], own_id: u64) -> Answer {
    let line = |(at, node): (usize, &Endpoint)| {
        let Endpoint { host, port, .. } = node;
        let (name, myself) = (node.name(), if node.id == own_id { "myself," } else { "" });
        let role = match at {
            0 => format!("master - 0 0 1 connected 0-{}", SLOTS - 1),
            _ => format!("slave {} 0 0 1 connected", nodes[0].name()),
        };
        format!("{name} {host}:{port}@0 {myself}{role}\n")
    };
    Answer::Verbatim(String::from_iter(nodes.iter().enumerate().map(line)).into())
}

/// CRC16 (XMODEM) of the key, or of its hash tag, as the Redis Cluster specification defines it.
fn key_slot(key: &[u8]) -> u16 {
    let tag = key.iter().position(|byte| *byte == b'{').and_then(|open| {
        let rest = &key[open + 1..];
        Some(&rest[..rest.iter().position(|byte| *byte == b'}')?]).filter(|tag| !tag.is_empty())
    });
    let shift = |crc: u16, _| (crc << 1) ^ if crc & 0x8000 == 0 { 0 } else { 0x1021 };
    let add = |crc: u16, byte: &u8| (0..8).fold(crc ^ (u16::from(*byte) << 8), shift);
    tag.unwrap_or(key).iter().fold(0, add) % SLOTS
}
