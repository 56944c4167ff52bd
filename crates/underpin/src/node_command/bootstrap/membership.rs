//! The membership of a container whose node number the cluster chooses.

use crate::cli::Done;
use crate::config::{Address, Config};
use crate::node_command::join::request_number;
use crate::node_command::members::peers;
use crate::node_command::read_identity;
use crate::node_command::replace::move_aside;
use crate::report::{Exit, Failed, shell_word};
use crate::status::ask;
use base::{Incarnation, NodeId};
use client::{Client, Options};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// How long a start waits to hear whether its node was removed. Nobody answers while all nodes start.
const ANSWER_MAX: Duration = Duration::from_secs(3);
/// Part of the refusal with which the cluster answers the incarnation of a removed node.
const HAS_LEFT: &str = "it has left";

/// Asks the cluster of these `peers` for a number, and returns the configuration with that.
pub fn join(
    config: &Config,
    options: &Options,
    incarnation: Incarnation,
    peers: BTreeMap<NodeId, String>,
) -> Result<Config, Failed> {
    let own = config.peers[&config.node].clone();
    let node = request_number(&mut Client::new(options.clone()), incarnation, &own.to_string())?;
    let peers = peers.into_iter().map(|(node, address)| Ok((node, Address::parse(&address)?)));
    let peers: Result<_, String> = peers.chain([Ok((node, own))]).collect();
    Ok(Config { node, peers: peers.map_err(|why| Failed::new(Exit::No, why))?, ..config.clone() })
}

/// Moves the data directory aside if the cluster confirms that its node was removed.
pub fn move_aside_if_removed(config: &Config, options: &Options) -> Done {
    let Ok(identity) = read_identity(&config.data) else { return Ok(()) };
    if options.endpoints.len() == 1 || identity.cluster != config.cluster {
        return Ok(());
    }
    let mut client = Client::new(Options { timeout: ANSWER_MAX, ..options.clone() });
    let status = ask(&mut client).ok().filter(|it| it["cluster"] == config.cluster.to_string());
    let members = status.map(|status| peers(&status)).unwrap_or_default();
    // A status may be stale, but a request to join goes through the log. Under the address of
    // another node it adds no member, and its refusal tells whether this directory has left.
    if let Some(taken) = members.values().next().filter(|_| !members.contains_key(&identity.node))
        && let Err(failed) = request_number(&mut client, identity.incarnation, taken)
        && failed.what.contains(HAS_LEFT)
    {
        move_aside(&config.data, "removed")?;
    }
    Ok(())
}

/// Writes the settings that differ from the configuration, as commands for a shell.
pub fn write(file: &Path, node: NodeId, peers: &BTreeMap<NodeId, String>) -> Done {
    let peers = Vec::from_iter(peers.iter().map(|(node, at)| format!("{}={at}", node.0)));
    let peers = shell_word(&peers.join(","));
    let text = format!("export UNDERPIN_NODE__ID={} UNDERPIN_CLUSTER__PEERS={peers}\n", node.0);
    if std::fs::read_to_string(file).is_ok_and(|written| written == text) {
        return Ok(());
    }
    std::fs::write(file, text).map_err(|error| Failed::file("write", file, &error))
}
