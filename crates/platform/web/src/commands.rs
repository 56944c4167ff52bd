//! ZooKeeper's admin commands over HTTP, as its exporters and scripts read them: `/commands/monitor`
//! and the like answer with an object in JSON, under the names of ZooKeeper 3.8's.

use crate::Site;
use crate::health::ANSWER_MAX;
use api::tree::{self, Client, Facts};
use api::{Call, Consistency, Reply};
use axum::Router;
use axum::extract::{Path, State};
use axum::http::header;
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use base::Failure;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// Each command with its other names.
const COMMANDS: [(&str, &[&str]); 12] = [
    ("configuration", &["conf", "config"]),
    ("connections", &["cons"]),
    ("dump", &[]),
    ("environment", &["env", "envi"]),
    ("is_read_only", &["isro"]),
    ("monitor", &["mntr"]),
    ("ruok", &[]),
    ("server_stats", &["srvr"]),
    ("stats", &["stat"]),
    ("watch_summary", &["wchs"]),
    ("watches", &["wchc"]),
    ("watches_by_path", &["wchp"]),
];

pub(crate) fn routes() -> Router<Arc<Site>> {
    Router::new().route("/commands", get(list)).route("/commands/{command}", get(command))
}

async fn list() -> Html<String> {
    let link = |(name, _): &(&str, _)| format!("<a href=\"/commands/{name}\">{name}</a>\n<br/>\n");
    Html(COMMANDS.iter().map(link).collect())
}

/// What went wrong is said within, as ZooKeeper does: its clients look for `error` there.
async fn command(State(site): State<Arc<Site>>, Path(asked): Path<String>) -> Response {
    let known = COMMANDS.iter().find(|(name, others)| *name == asked || others.contains(&&*asked));
    let (name, told) = match known {
        None => (&*asked, Err(format!("Unknown command: {asked}"))),
        // It asks whether the process is there, which this answers by itself.
        Some(("ruok", _)) => ("ruok", Ok(Map::new())),
        Some((name, _)) => (*name, facts(&site).await.and_then(|facts| report(name, &facts))),
    };
    let error = told.as_ref().err().map_or(Value::Null, |error| json!(error));
    let mut object = told.unwrap_or_default();
    object.extend([("command".to_owned(), json!(name)), ("error".to_owned(), error)]);
    let text = format!("{:#}\n", Value::Object(object));
    ([(header::CONTENT_TYPE, "application/json")], text).into_response()
}

const ODD: &str = "the node's answer made no sense";

/// How the tree and its clients are, at the first node of this process.
async fn facts(site: &Site) -> Result<Facts, String> {
    let call = Call::Tree(Box::new(tree::Call::Facts));
    match site.nodes[0].call(call, Consistency::Strong, ANSWER_MAX).await {
        Ok(Reply::Tree(reply)) => match *reply {
            tree::Reply::Facts(facts) => Ok(*facts),
            _ => Err(ODD.to_owned()),
        },
        Ok(_) => Err(ODD.to_owned()),
        Err(Failure::NotDone(why)) => Err(why.to_string()),
        Err(_) => Err("this node cannot reach the leader of the tree".to_owned()),
    }
}

/// What ZooKeeper says while it serves nobody; scripts look for it.
const NOT_SERVING: &str = "This ZooKeeper instance is not currently serving requests";

/// Numbers are for everybody; who is connected and what is there only where all four letter words are.
fn report(name: &str, facts: &Facts) -> Result<Map<String, Value>, String> {
    let names = ["connections", "dump", "stats", "watches", "watches_by_path"].contains(&name);
    if !facts.serving && name != "environment" {
        return Err(NOT_SERVING.to_owned());
    }
    if names && !facts.clients.shown {
        return Err(format!(
            "{name} shows names: set zookeeper.words = \"all\" to allow that, and let clients \
             without a login read the tree"
        ));
    }
    Ok(tell(name, facts))
}

fn tell(name: &str, facts: &Facts) -> Map<String, Value> {
    let clients = &facts.clients;
    let told = match name {
        "configuration" => json!({
            "client_port": clients.port,
            "tick_time": clients.tick_ms,
            "min_session_timeout": 2 * clients.tick_ms,
            "max_session_timeout": 20 * clients.tick_ms,
        }),
        "connections" => json!({ "connections": connections(facts), "secure_connections": [] }),
        "dump" => {
            let of =
                facts.ephemerals.iter().map(|(session, path)| (session.to_string(), json!(path)));
            json!({ "session_id_to_ephemeral_paths": grouped(of) })
        }
        "environment" => json!({
            "zookeeper.version": clients.version,
            "os.name": std::env::consts::OS,
            "os.arch": std::env::consts::ARCH,
        }),
        "is_read_only" => json!({ "read_only": false }),
        "monitor" => {
            let mut told = json!({
                "version": clients.version,
                "server_state": facts.mode,
                "avg_latency": clients.traffic.ms_average(),
            });
            facts.numbers().iter().for_each(|(name, value)| told[*name] = json!(value));
            told
        }
        "server_stats" => stats(facts),
        "stats" => {
            let mut told = stats(facts);
            told["connections"] = connections(facts);
            told["secure_connections"] = json!([]);
            told
        }
        "watch_summary" => {
            let count = |mut all: Vec<&str>| {
                all.sort_unstable();
                all.dedup();
                all.len()
            };
            let watching = facts.watches.chunk_by(|a, b| a.0 == b.0).count();
            json!({
                "num_connections": watching,
                "num_paths": count(facts.watches.iter().map(|(_, path)| &**path).collect()),
                "num_total_watches": facts.watches.len(),
            })
        }
        "watches" => {
            let of = facts
                .watches
                .iter()
                .map(|(conn, path)| (clients.session(*conn).to_string(), json!(path)));
            json!({ "session_id_to_watched_paths": grouped(of) })
        }
        "watches_by_path" => {
            let of = facts
                .watches
                .iter()
                .map(|(conn, path)| (path.clone(), json!(clients.session(*conn))));
            json!({ "path_to_session_ids": grouped(of) })
        }
        _ => json!({}),
    };
    let Value::Object(told) = told else { unreachable!("all of them are objects") };
    told
}

fn grouped(pairs: impl Iterator<Item = (String, Value)>) -> BTreeMap<String, Vec<Value>> {
    let mut groups: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    pairs.for_each(|(of, value)| groups.entry(of).or_default().push(value));
    groups
}

fn connections(facts: &Facts) -> Value {
    facts.clients.conns.iter().map(connection).collect()
}

fn connection(client: &Client) -> Value {
    let traffic = &client.traffic;
    json!({
        "remote_socket_address": client.address,
        "outstanding_requests": client.waiting,
        "packets_received": traffic.received,
        "packets_sent": traffic.sent,
        "session_id": client.session,
        "session_timeout": client.timeout_ms,
        "min_latency": traffic.ms_min.unwrap_or(0),
        "avg_latency": traffic.ms_average(),
        "max_latency": traffic.ms_max,
    })
}

fn stats(facts: &Facts) -> Value {
    let (clients, traffic) = (&facts.clients, &facts.clients.traffic);
    json!({
        "version": clients.version,
        "read_only": false,
        "server_stats": {
            "packets_sent": traffic.sent,
            "packets_received": traffic.received,
            "server_state": facts.mode,
            "last_processed_zxid": facts.zxid,
            "outstanding_requests": clients.outstanding(),
            "min_latency": traffic.ms_min.unwrap_or(0),
            "avg_latency": traffic.ms_average(),
            "max_latency": traffic.ms_max,
            "num_alive_client_connections": clients.conns.len(),
            "uptime": facts.uptime_ms,
        },
        "node_count": facts.nodes,
    })
}
