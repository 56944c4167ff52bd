//! What `underpin status --details` adds: the state of Raft, the outages and the roles.

use super::{availability, duration, list, size, word};
use crate::node_command::state;
use crate::table::Table;
use serde_json::Value;

pub fn text(status: &Value) -> String {
    let mut out = format!(
        "Cluster  {}   seen from n{}, version {}, up {}\nWaiting  {} requests   Memory  {}\n\n",
        word(&status["cluster"]),
        status["node"],
        word(&status["version"]),
        duration(status["uptime_ms"].as_u64().unwrap_or_default()),
        status["requests_waiting"],
        size(status["memory_bytes"].as_u64().unwrap_or_default()),
    );
    out.push_str(&nodes(status).text());
    out.push('\n');
    out.push_str(&shards(status).text());
    out.push_str(&replicas(status));
    if let Some(report) = status.get("availability") {
        out.push_str(&format!("\n{}", availability::history(report)));
    }
    out
}

fn nodes(status: &Value) -> Table {
    let mut table = Table::new(["NODE", "STATE", "CLIENTS", "PEERS", "INCARNATION", "CLOCK"]);
    for node in list(&status["nodes"]) {
        let clock = match (node["clock_offset_ms"].as_i64(), node["node"] == status["node"]) {
            (_, true) => "here".to_owned(),
            (Some(offset), _) => format!("{offset:+} ms"),
            (None, _) => "?".to_owned(),
        };
        table.row([
            format!("n{}", node["node"]),
            state(node).to_owned(),
            word(&node["client_address"]),
            word(&node["address"]),
            word(&node["incarnation"]),
            clock,
        ]);
    }
    table
}

fn shards(status: &Value) -> Table {
    let mut table = Table::new(["SHARD", "KIND", "LEADER", "TERM", "COMMIT", "APPLIED", "HERE"]);
    for shard in list(&status["shards"]) {
        let leader = match shard["leader"].as_u64() {
            Some(leader) => format!("n{leader}"),
            None => "none".to_owned(),
        };
        table.row([
            format!("s{}", shard["shard"]),
            word(&shard["kind"]),
            leader,
            shard["term"].to_string(),
            shard["commit"].to_string(),
            shard["applied"].to_string(),
            word(&shard["role"]),
        ]);
    }
    table
}

/// What a leader knows of its followers.
fn replicas(status: &Value) -> String {
    let mut table = Table::new(["SHARD", "REPLICA", "NODE", "PART", "MATCHED", "BEHIND"]);
    for shard in list(&status["shards"]) {
        let last = shard["last"].as_u64().unwrap_or_default();
        for replica in list(&shard["replicas"]) {
            let matched = replica["matched"].as_u64().unwrap_or_default();
            table.row([
                format!("s{}", shard["shard"]),
                format!("r{}", number(&replica["replica"])),
                format!("n{}", replica["node"]),
                word(&replica["part"]),
                matched.to_string(),
                last.saturating_sub(matched).to_string(),
            ]);
        }
    }
    if table.is_empty() { String::new() } else { format!("\n{}", table.text()) }
}

/// A number; large ones come as texts.
fn number(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn the_details_read_like_this() {
        let status = json!({
            "cluster": "000102030405060708090a0b0c0d0e0f", "node": 1, "incarnation": "00000000000000aa",
            "version": "0.1.0", "uptime_ms": 61_000, "disk_full": false, "requests_waiting": 0,
            "memory_bytes": 3 << 20, "problems": [],
            "nodes": [
                { "node": 1, "incarnation": "00000000000000aa", "address": "127.0.0.1:7400",
                  "client_address": "127.0.0.1:6379", "live": true, "clock_offset_ms": null },
                { "node": 2, "incarnation": "00000000000000bb", "address": "127.0.0.1:7401",
                  "client_address": "", "live": false, "clock_offset_ms": -12 },
            ],
            "shards": [
                { "shard": 1, "kind": "kv", "replica": 1, "role": "leader", "leader": 1, "term": 3,
                  "commit": 90, "applied": 90, "first": 1, "last": 91, "hash": null,
                  "replicas": [
                      { "replica": 1, "node": 1, "part": "voter", "matched": 91 },
                      { "replica": 2, "node": 2, "part": "voter", "matched": 40 },
                  ] },
            ],
        });
        let expected = "\
Cluster  000102030405060708090a0b0c0d0e0f   seen from n1, version 0.1.0, up 1 min 1 s
Waiting  0 requests   Memory  3 MiB

NODE  STATE  CLIENTS         PEERS           INCARNATION       CLOCK
n1    live   127.0.0.1:6379  127.0.0.1:7400  00000000000000aa  here
n2    down   -               127.0.0.1:7401  00000000000000bb  -12 ms

SHARD  KIND  LEADER  TERM  COMMIT  APPLIED  HERE
s1     kv    n1      3     90      90       leader

SHARD  REPLICA  NODE  PART   MATCHED  BEHIND
s1     r1       n1    voter  91       0
s1     r2       n2    voter  40       51
";
        assert_eq!(text(&status), expected);
    }
}
