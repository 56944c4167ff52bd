//! `underpin node list`, `drain`, `undrain`, `zone` and `remove`.

use super::stopping::{self, Step};
use crate::cli::Done;
use crate::connect::Connect;
use crate::report::{Exit, Failed, put, say};
use crate::status::{ask, list as items, word};
use crate::table::Table;
use base::NodeId;
use client::{Client, Command, Error, ErrorReason, MetaRefusal};
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

#[derive(Debug, clap::Args)]
pub struct ListArgs {
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct OneArgs {
    /// The node: 4 or n4
    #[arg(value_parser = number)]
    node: u64,
    #[command(flatten)]
    connect: Connect,
}

#[derive(Debug, clap::Args)]
pub struct RemoveArgs {
    /// Remove it even if that costs a quorum or the last copy of some data
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    one: OneArgs,
}

#[derive(Debug, clap::Args)]
pub struct ZoneArgs {
    /// The failure domain, such as a rack or a data center; '' for none
    zone: String,
    /// The nodes: 4 or n4
    #[arg(required = true, value_parser = number)]
    nodes: Vec<u64>,
    #[command(flatten)]
    connect: Connect,
}

/// How long nothing may change until somebody is told why that may be.
const PATIENCE: Duration = Duration::from_secs(15);

pub(super) fn number(text: &str) -> Result<u64, String> {
    let digits = text.strip_prefix(['n', 'N']).unwrap_or(text);
    digits.parse().map_err(|_| "write a node's number: 4 or n4".to_owned())
}

/// Shows the nodes.
pub fn list(args: &ListArgs) -> Done {
    let status = ask(&mut args.connect.client(0)?)?;
    let mut table = Table::new(["NODE", "STATE", "VOTES IN", "CLIENTS", "PEERS", "ZONE"]);
    for node in items(&status["nodes"]) {
        let number = node["node"].as_u64().unwrap_or_default();
        let votes = votes(&status, number);
        table.row([
            format!("n{number}"),
            state(node).to_owned(),
            if votes.is_empty() { "-".to_owned() } else { votes.join(" ") },
            word(&node["client_address"]),
            word(&node["address"]),
            node["zone"].as_str().unwrap_or_default().to_owned(),
        ]);
    }
    put(table.text().trim_end())
}

/// How a node is, in a word.
pub fn state(node: &Value) -> &'static str {
    match (node["live"] == true, node["draining"] == true) {
        (true, false) => "live",
        (true, true) => "drained",
        (false, false) => "down",
        (false, true) => "drained, down",
    }
}

/// Every node's peer address in a status.
pub(super) fn peers(status: &Value) -> BTreeMap<NodeId, String> {
    let peer = |it: &Value| Some((NodeId(it["node"].as_u64()?), it["address"].as_str()?.into()));
    items(&status["nodes"]).iter().filter_map(peer).collect()
}

/// The kinds of shards in which a node votes.
fn votes(status: &Value, node: u64) -> Vec<String> {
    let votes = |shard: &&Value| items(&shard["voters"]).iter().any(|it| it.as_u64() == Some(node));
    let shards = items(&status["shards"]).iter().filter(votes);
    let mut kinds: Vec<String> = Vec::new();
    for kind in shards.map(|shard| word(&shard["kind"])) {
        if !kinds.contains(&kind) {
            kinds.push(kind);
        }
    }
    // The node that was asked has only some of the buckets' shards.
    let own = items(&status["nodes"]).iter().find(|it| it["node"].as_u64() == Some(node));
    let left = own.and_then(|own| own["shards_left"].as_u64()).filter(|left| *left > 0);
    kinds.extend(left.map(|left| format!("({left} shards of buckets)")));
    kinds
}

/// Puts nodes into a zone.
pub fn zone(args: &ZoneArgs) -> Done {
    let mut client = args.connect.client(0)?;
    for node in &args.nodes {
        let words = ["UNDERPIN.NODE", "ZONE", &node.to_string(), &args.zone];
        client.call(&Command::repeatable(words)).map_err(Failed::call)?;
        put(&match &args.zone[..] {
            "" => format!("n{node} is in no zone"),
            zone => format!("n{node} is in zone {zone}"),
        })?;
    }
    Ok(())
}

/// Drains one and waits until it has no votes.
pub fn drain(args: &OneArgs) -> Done {
    let mut client = args.connect.client(0)?;
    empty(&mut client, args.node)?;
    let node = args.node;
    put(&format!("n{node} has no voting replicas and leads no shard: it can be stopped"))?;
    let flags = args.connect.flags();
    put(&format!("\nNext:  underpin node undrain {node}{flags}   # to give it votes again"))?;
    put(&format!("       underpin node remove {node}{flags}    # to take it out for good"))
}

fn empty(client: &mut Client, node: u64) -> Done {
    tell(client, "DRAIN", node)?;
    let (mut before, mut since, mut told) = (None, Instant::now(), false);
    loop {
        let status = ask(client)?;
        let left = votes(&status, node);
        // The node that was asked may not have heard of the draining yet.
        let unheard = |it: &Value| it["node"].as_u64() == Some(node) && it["draining"] != true;
        if left.is_empty() && !items(&status["nodes"]).iter().any(unheard) {
            return Ok(());
        }
        if !left.is_empty() && before.as_ref() != Some(&left) {
            say(&format!("n{node} still votes in: {}", left.join(" ")));
            (before, since) = (Some(left), Instant::now());
        } else if since.elapsed() > PATIENCE && !told {
            told = true;
            say(
                "nothing has changed for a while. Its voting replicas can move only to nodes that \
                 are up and have caught up, which `underpin status --details` shows. If it was \
                 lost with a shard's only voting replica, see `underpin recover`. Ctrl-C stops \
                 the waiting, not the draining",
            );
        }
        std::thread::sleep(Duration::from_millis(200));
    }
}

/// Lets one have votes again.
pub fn undrain(args: &OneArgs) -> Done {
    tell(&mut args.connect.client(0)?, "UNDRAIN", args.node)?;
    put(&format!("n{} may have voting replicas again", args.node))
}

/// Takes one out of the cluster.
pub fn remove(RemoveArgs { force, one: args }: &RemoveArgs) -> Done {
    let mut client = args.connect.client(0)?;
    let (node, status, mut told) = (args.node, ask(&mut client)?, false);
    if !items(&status["nodes"]).iter().any(|it| it["node"].as_u64() == Some(node)) {
        return Err(Failed::new(Exit::No, format!("the cluster has no n{node}"))
            .help("`underpin node list` shows those that it has"));
    }
    let options = args.connect.options(0)?;
    let check = |step| if *force { Ok(()) } else { stopping::check(&options, node, step) };
    check(Step::Drain)?;
    empty(&mut client, node)?;
    crate::services::hooks::wait_until_drained(&args.connect, node)?;
    check(Step::Remove)?;
    while let Err(error) = send(&mut client, "REMOVE", node) {
        if !is_still_draining(&error) {
            return Err(Failed::call(error));
        }
        if !told {
            told = true;
            say(&format!(
                "n{node} is moving its replicas to other nodes, which must all be up or \
                 drained"
            ));
        }
        std::thread::sleep(Duration::from_millis(200));
    }
    put(&format!("n{node} is out of the cluster; its data directory can be deleted"))
}

/// Whether a removal was refused only because the node's replicas or votes have not all moved yet.
fn is_still_draining(error: &Error) -> bool {
    matches!(
        error.reason(),
        Some(ErrorReason::Meta(MetaRefusal::ReplicasMoving | MetaRefusal::NodeVotes))
    )
}

fn tell(client: &mut Client, word: &str, node: u64) -> Done {
    send(client, word, node).map_err(Failed::call)
}

fn send(client: &mut Client, word: &str, node: u64) -> Result<(), Error> {
    // Saying it twice changes nothing.
    let command = Command::repeatable(["UNDERPIN.NODE".to_owned(), word.into(), node.to_string()]);
    client.call(&command).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The replies are spelled out, because the command recognizes them by their text.
    #[test]
    fn remove_waits_only_while_the_node_is_draining() {
        let waits = |reply| is_still_draining(&Error::refused(reply));
        assert!(waits(
            "ERR node: its replicas are still moving to other nodes; try again in a moment"
        ));
        assert!(waits("ERR node: it still has voting replicas; drain it first"));
        assert!(!waits("ERR node: drain it first"));
        assert!(!waits("ERR node: it is the last one that votes"));
        assert!(!waits("ERR node: there is no node with that number"));
        assert!(!is_still_draining(&Error::NotDone { tried: Vec::new(), timeout: true }));
    }
}
