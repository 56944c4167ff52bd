//! `underpin status`: how the cluster is, as one of its nodes sees it.

use crate::availability;
use crate::cli::Done;
use crate::connect::Connect;
use crate::node_command::state;
use crate::report::{Exit, Failed, put};
use crate::table::Table;
use client::{Client, Command};
pub use kit::cli::units::duration;
use serde_json::Value;
use std::time::{Duration, Instant};

/// Show the state of the cluster, as one of its nodes sees it
///
/// It exits with 3 if a shard has no quorum and therefore serves no requests.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The output format: a table, or the node's complete answer as JSON
    #[arg(short, long, value_enum, default_value = "table")]
    output: Output,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Output {
    Table,
    Json,
}

/// How long a shard may be without a leader before that is told: longer than an election.
const ELECTION_MAX: Duration = Duration::from_secs(2);

/// Each of thousands of shards can have a problem. The worst come first.
const PROBLEMS_MAX: usize = 10;

/// Carries it out.
pub fn run(args: &Args) -> Done {
    let mut client = args.connect.client(0)?;
    let started = Instant::now();
    let mut status = loop {
        let status = ask(&mut client)?;
        // Without a majority of the nodes there is nothing to wait for.
        if leaderless(&status).is_empty() || !majority(&status) || started.elapsed() > ELECTION_MAX
        {
            break status;
        }
        std::thread::sleep(Duration::from_millis(100));
    };
    let ask = availability::asker(args.connect.options(0)?, client.endpoint());
    if let Some(mut brief) = ask(&format!("/v1/status?brief&after={}", u64::MAX)) {
        status["problems"] = brief["problems"].take();
        if let Some(report) = ask("/v1/availability") {
            status["availability"] = report;
        }
    }
    match args.output {
        Output::Json => put(&status.to_string())?,
        Output::Table => put(text(&status).trim_end())?,
    }
    match quorum(&status) {
        Some(missing) => Err(Failed::new(Exit::Unavailable, missing)
            .help("start the nodes that are down; what was acknowledged is on their disks")),
        None => Ok(()),
    }
}

/// A node's whole answer.
pub fn ask(client: &mut Client) -> Result<Value, Failed> {
    let answer = client.call(&Command::read(["UNDERPIN.STATUS", "JSON"])).map_err(Failed::call)?;
    let odd = || Failed::new(Exit::Usage, format!("{} is not an Underpin node", client.endpoint()));
    answer.text().and_then(|text| serde_json::from_str(text).ok()).ok_or_else(odd)
}

/// The kinds of shards without a leader.
fn leaderless(status: &Value) -> Vec<&str> {
    let led = |shard: &&Value| shard["leader"].as_u64().is_some();
    let shards = list(&status["shards"]).iter().filter(|shard| !led(shard));
    shards.filter_map(|shard| shard["kind"].as_str()).collect()
}

fn live(status: &Value) -> usize {
    list(&status["nodes"]).iter().filter(|node| node["live"] == true).count()
}

fn majority(status: &Value) -> bool {
    2 * live(status) > list(&status["nodes"]).len()
}

/// What there is to say if there is no quorum.
fn quorum(status: &Value) -> Option<String> {
    let leaderless = leaderless(status);
    if leaderless.is_empty() {
        return None;
    }
    let (live, all) = (live(status), list(&status["nodes"]).len());
    let shards = match leaderless.len() == list(&status["shards"]).len() {
        true => String::new(),
        false => format!(" for {}", leaderless.join(" and ")),
    };
    Some(format!("no quorum{shards}: n{} sees {live} of {all} nodes", status["node"]))
}

/// The status as text.
fn text(status: &Value) -> String {
    let mut out = format!(
        "Cluster  {}   seen from n{}, version {}, up {}\n",
        word(&status["cluster"]),
        status["node"],
        word(&status["version"]),
        duration(status["uptime_ms"].as_u64().unwrap_or_default()),
    );
    if status["disk_full"] == true {
        out.push_str("Disk     full: writes are refused until some is free\n");
    }
    out.push_str(&problems(status));
    if let upgrade @ Value::Object(_) = &status["upgrade"] {
        let (what, help) = (word(&upgrade["what"]), word(&upgrade["do"]));
        out.push_str(&format!("Upgrade  {what}\n         {help}\n"));
    }
    out.push_str(&format!(
        "Waiting  {} requests   Memory  {}\n\n",
        status["requests_waiting"],
        size(status["memory_bytes"].as_u64().unwrap_or_default()),
    ));
    out.push_str(&nodes(status).text());
    out.push('\n');
    out.push_str(&shards(status).text());
    out.push_str(&replicas(status));
    if let Some(report) = status.get("availability") {
        out.push_str(&format!("\n{}", availability::text(report)));
    }
    out
}

/// What the node's HTTP port has named, but for the upgrade, which has a line of its own.
fn problems(status: &Value) -> String {
    let Some(all) = status["problems"].as_array() else {
        return "Problems unknown, since the node's HTTP port is out of reach\n".to_owned();
    };
    let all = Vec::from_iter(all.iter().filter(|it| it["what"] != status["upgrade"]["what"]));
    // An archiver's words are among them.
    let plain = |text: &Value| word(text).replace(char::is_control, " ");
    let lines =
        |it: &&Value| format!("Problem  {}\n         {}\n", plain(&it["what"]), plain(&it["do"]));
    let mut out = String::from_iter(all.iter().take(PROBLEMS_MAX).map(lines));
    if all.len() > PROBLEMS_MAX {
        out.push_str(&format!("         and {} more problems\n", all.len() - PROBLEMS_MAX));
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

/// The items of a list.
pub fn list(value: &Value) -> &[Value] {
    value.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// A text, or a dash.
pub fn word(value: &Value) -> String {
    match value.as_str() {
        Some("") | None => "-".to_owned(),
        Some(text) => text.to_owned(),
    }
}

/// A number; large ones come as texts.
fn number(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Bytes in the largest unit that they fill.
pub fn size(bytes: u64) -> String {
    match bytes {
        0..1_024 => format!("{bytes} bytes"),
        1_024..1_048_576 => format!("{} KiB", bytes >> 10),
        1_048_576..10_737_418_240 => format!("{} MiB", bytes >> 20),
        _ => format!("{} GiB", bytes >> 30),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_status_reads_like_this() {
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

    #[test]
    fn without_leaders_there_is_no_quorum_and_it_says_whom_it_sees() {
        let status = |leaders: [Option<u64>; 2], live: bool| {
            json!({
                "node": 1,
                "nodes": [{ "live": true }, { "live": live }, { "live": false }],
                "shards": [
                    { "kind": "meta", "leader": leaders[0] },
                    { "kind": "kv", "leader": leaders[1] },
                ],
            })
        };
        assert_eq!(quorum(&status([Some(1), Some(2)], true)), None);
        let none = quorum(&status([None, None], false));
        assert_eq!(none.unwrap(), "no quorum: n1 sees 1 of 3 nodes");
        let some = quorum(&status([Some(1), None], true));
        assert_eq!(some.unwrap(), "no quorum for kv: n1 sees 2 of 3 nodes");
    }

    #[test]
    fn memory_is_never_nothing() {
        let sizes = [512, 300 << 10, 48 << 20, 20 << 30].map(size);
        assert_eq!(sizes, ["512 bytes", "300 KiB", "48 MiB", "20 GiB"]);
    }
}
