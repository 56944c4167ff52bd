//! `--control`: a program causes faults through standard input. The pytest plugin is one.
//!
//! Each line is a command, and gets one line of JSON. The cluster stops when the input ends, so it
//! does not outlive a program that was killed.

use super::card::Card;
use super::cluster::Cluster;
use super::{Event, environment};
use base::NodeId;
use rustix::process::Signal;
use serde_json::{Value, json};
use std::sync::mpsc::Sender;

/// Sends each line of standard input to `to`, and a signal at its end.
pub fn read(to: Sender<Event>) {
    std::thread::spawn(move || {
        for line in std::io::stdin().lines().map_while(Result::ok) {
            drop(to.send(Event::Line(line)));
        }
        drop(to.send(Event::Signal(Signal::HUP)));
    });
}

/// The card, with the variables for the whole cluster and for each node.
pub fn greeting(card: &Card, database: &str) -> Value {
    let variables =
        |nodes| json!(environment::of(nodes, card.listen.password.as_deref(), database));
    let mut json = card.json();
    json["environment"] = variables(&card.nodes);
    for (place, node) in card.nodes.chunks(1).enumerate() {
        json["nodes"][place]["environment"] = variables(node);
    }
    json
}

/// Carries a command out, and describes the cluster after it.
pub fn answer(cluster: &mut Cluster, line: &str) -> Value {
    if let Err(error) = execute(cluster, line) {
        return json!({"error": error});
    }
    cluster.look();
    let running = Vec::from_iter(cluster.running().map(|node| node.0));
    json!({"running": running, "leader": cluster.leader().map(|lead| lead.node)})
}

fn execute(cluster: &mut Cluster, line: &str) -> Result<(), String> {
    let count = cluster.size();
    let node = |word: &str| {
        let number = word.strip_prefix('n').unwrap_or(word).parse().ok();
        let node = number.filter(|it| (1..=count).contains(it)).map(NodeId);
        node.ok_or_else(|| format!("there is no node `{word}`; expected 1 to {count}"))
    };
    match Vec::from_iter(line.split_whitespace())[..] {
        ["status"] => {}
        ["kill", victim] => drop(cluster.kill(node(victim)?)),
        ["cut", one, other] => match (node(one)?, node(other)?) {
            (one, other) if one == other => return Err("a link joins two different nodes".into()),
            (one, other) => cluster.cut(one, other),
        },
        ["heal"] => {
            let before = cluster.addresses();
            let lines = cluster.heal();
            if cluster.running().count() as u64 != count || cluster.addresses() != before {
                return Err(lines.join("; "));
            }
        }
        _ => return Err(format!("`{line}`: expected status, kill NODE, cut NODE NODE or heal")),
    }
    Ok(())
}
