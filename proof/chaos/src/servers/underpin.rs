//! Ours: `underpin server`, configured so that much happens in a minute: small memtables, a log that
//! forgets soon, so that who was away comes back by snapshot.

use super::{Clock, Driver, Place};
use crate::connection::{Connection, Resp};
use serde_json::Value as Json;
use std::fs;
use std::io;
use std::net::SocketAddr;
use std::process::Command;
use std::time::{Duration, Instant};
use underpin_e2e::{cluster, place, wait};
use wire::resp::Value;

/// `underpin server`.
pub struct Underpin;

const RESP: u16 = 6379;
const LISTENERS: [(&str, u16); 5] =
    [("zookeeper", 2181), ("mysql", 3306), ("grpc", 8081), ("s3", 9000), ("kafka", 9092)];
const PEER: u16 = 7400;
/// Clients have to say it, since nodes listen off loopback.
const PASSWORD: &str = "chaos";
const SETTINGS: &str = "[log]\nsegment_bytes = \"10 MiB\"\nretention_bytes = \"256 KiB\"\n\
                        [storage]\nmemtable_bytes = \"256 KiB\"\nflush_log_bytes = \"512 KiB\"\n";

/// A user who may do everything, on every protocol.
#[derive(Debug)]
pub struct Login {
    /// Its name.
    pub user: &'static str,
    /// Its password.
    pub password: &'static str,
    /// The ID of its access key.
    pub key_id: String,
    /// The secret of that key.
    pub key_secret: String,
}

/// Creates that user. Other nodes may learn of it a moment later.
pub fn create_login(place: &Place) -> Result<Login, String> {
    let (user, password) = ("chaos", "chaos-password");
    let create = || {
        let mut conn = open(place, 0, Duration::from_secs(10)).ok()?;
        conn.ask(&["ACL", "SETUSER", user, "on", &format!(">{password}"), "+@all", "~*"]).ok()?;
        let mut command = Command::new(place::underpin());
        let endpoint = format!("{}:{RESP}", place.net.client_address(0));
        command.args(["user", "key", "create", user, "--endpoint", &endpoint]);
        let output = command.env("UNDERPIN_PASSWORD", PASSWORD).output().ok()?;
        let printed = String::from_utf8(output.stdout).ok()?;
        let mut values = printed.lines().filter_map(|line| Some(line.split_once('=')?.1.into()));
        Some(Login { user, password, key_id: values.next()?, key_secret: values.next()? })
    };
    wait::within(wait::READY, create).ok_or_else(|| "the clients' user cannot be created".into())
}

/// Takes the small memtables and the short log out of the nodes' configurations.
pub fn use_default_storage(place: &Place) -> Result<(), String> {
    (0..place.nodes).try_for_each(|node| {
        let path = place.home(node).join("underpin.toml");
        fs::write(&path, configuration(place, node).replace(SETTINGS, ""))
            .map_err(|error| format!("{}: {error}", path.display()))
    })
}

impl Driver for Underpin {
    fn prepare(&self, place: &Place) -> Result<(), String> {
        for node in 0..place.nodes {
            let home = place.home(node);
            let write = |name: &str, text: &str| {
                let path = home.join(name);
                fs::write(&path, text).map_err(|error| format!("{}: {error}", path.display()))
            };
            write("underpin.secret", "chaos, not a secret: 0123456789abcdef\n")?;
            write("underpin.toml", &configuration(place, node))?;
            crate::sandbox::run(&mut underpin(place, node, "format"))?;
        }
        Ok(())
    }

    fn command(&self, place: &Place, node: usize, clock: Clock) -> Command {
        let mut command = underpin(place, node, "server");
        let Clock { offset_ms, rate_ppm, mono_ppm } = clock;
        let flags = [("offset-ms", offset_ms), ("rate-ppm", rate_ppm), ("mono-ppm", mono_ppm)];
        for (flag, number) in flags.into_iter().filter(|(_, number)| *number != 0) {
            command.arg(format!("--test-clock-{flag}={number}"));
        }
        command
    }

    fn dial(
        &self,
        place: &Place,
        node: usize,
        patience: Duration,
    ) -> io::Result<Box<dyn Connection>> {
        Ok(Box::new(open(place, node, patience)?))
    }

    fn leader(&self, place: &Place) -> Option<usize> {
        let leads = |node: usize| {
            let kv = kv(place, node)?;
            (kv["role"] == "leader").then(|| (kv["term"].as_u64(), node))
        };
        (0..place.nodes).filter_map(leads).max().map(|(_, node)| node)
    }

    fn is_ready(&self, place: &Place, node: usize) -> bool {
        crate::sandbox::run(&mut underpin(place, node, "health")).is_ok()
    }

    fn describe(&self, place: &Place) -> String {
        let nodes = (0..place.nodes).filter_map(|node| status(place, node));
        nodes.map(|status| format!("{status}\n")).collect()
    }

    fn agree(&self, place: &Place, limit: Duration) -> Result<(), String> {
        let until = Instant::now() + limit;
        let mut seen = Vec::new();
        let mut mark = None;
        while Instant::now() < until {
            // Whoever jumped over a mark by a snapshot has no hash of it: then there is another one.
            mark = self.leader(place).and_then(|leader| hash_mark(place, leader)).or(mark);
            std::thread::sleep(Duration::from_millis(300));
            seen = (0..place.nodes).map(|node| hash(place, node)).collect();
            let at = seen.iter().flatten().map(|(index, _)| *index).max();
            let reached = at.is_some() && at >= mark;
            let all = seen.iter().all(|hash| hash.as_ref().is_some_and(|it| Some(it.0) == at));
            if reached && all {
                return match seen.windows(2).all(|pair| pair[0] == pair[1]) {
                    true => Ok(()),
                    false => Err(format!("the replicas differ: {seen:?}")),
                };
            }
        }
        Err(format!("the replicas come to no common mark in {limit:?}: {mark:?}, {seen:?}"))
    }
}

fn configuration(place: &Place, node: usize) -> String {
    let peer = |node: usize| format!("{} = \"{}:{PEER}\"", node + 1, place.net.peer_address(node));
    let peers: Vec<String> = (0..place.nodes).map(peer).collect();
    let host = place.net.client_address(node);
    let listeners = LISTENERS.map(|(name, port)| format!("{name} = \"{host}:{port}\"\n")).concat();
    format!(
        "[node]\nid = {}\ndata = \"disk/data\"\n\n[listen]\n{listeners}resp = \"{}:{RESP}\"\n\
         peer = \"{}:{PEER}\"\nhttp = \"127.0.0.1:7480\"\nzookeeper_open_to = \"anyone\"\n\n\
         [cluster]\nid = \"{:032x}\"\n\
         peers = {{ {} }}\n\n[auth]\npassword = \"{PASSWORD}\"\n\n\
         [files]\nreserve_bytes = 0\n\n{SETTINGS}",
        node + 1,
        place.net.client_address(node),
        place.net.peer_address(node),
        0xc4a05,
        peers.join(", "),
    )
}

fn underpin(place: &Place, node: usize, verb: &str) -> Command {
    let binary = place::underpin().to_string_lossy();
    let mut command = place.net.command(node, &binary);
    command.args([verb, "--config", "underpin.toml"]).current_dir(place.home(node));
    command
}

fn open(place: &Place, node: usize, patience: Duration) -> io::Result<Resp> {
    let address = SocketAddr::from((place.net.client_address(node), RESP));
    Resp::open_with(address, patience, PASSWORD)
}

fn status(place: &Place, node: usize) -> Option<Json> {
    let mut conn = open(place, node, Duration::from_millis(500)).ok()?;
    let reply = conn.ask(&["UNDERPIN.STATUS", "JSON"]).ok()?;
    serde_json::from_str(reply.text()?).ok()
}

/// A node's `kv` shard in its status.
fn kv(place: &Place, node: usize) -> Option<Json> {
    cluster::shard(&status(place, node)?, "kv").cloned()
}

fn hash_mark(place: &Place, node: usize) -> Option<i64> {
    let mut conn = open(place, node, Duration::from_secs(2)).ok()?;
    conn.ask(&["UNDERPIN.STATUS", "HASH"]).ok().as_ref().and_then(Value::integer)
}

/// A replica's last hash: at which index, and what.
fn hash(place: &Place, node: usize) -> Option<(i64, Json)> {
    let hash = kv(place, node)?["hash"].clone();
    Some((hash["index"].as_i64()?, hash))
}
