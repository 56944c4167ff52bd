//! Makes the machine the failure domain, in a cluster in which a process runs several nodes.
//!
//! Such a process gives every node that has no zone the host of its peer address as its zone. That
//! includes nodes on other machines: all nodes without a zone count as one zone, so placement would
//! otherwise take two single nodes on two machines for one failure domain. A zone that an operator
//! has assigned is left alone.

use crate::config::Address;
use api::{Call, Consistency, NodeStatus, Status};
use base::NodeId;
use runtime::Cluster;
use state::meta::Command;
use std::time::Duration;

/// The pause between two looks at the cluster, which finds the nodes that have joined.
const PAUSE: Duration = Duration::from_secs(2);
/// The same while the cluster's map is not known, or has just been changed.
const SHORT_PAUSE: Duration = Duration::from_millis(200);
const ANSWER_MAX: Duration = Duration::from_secs(5);
/// The longest name of a zone.
const NAME_MAX: usize = 63;

/// Assigns zones for as long as it is polled. `nodes` are those of this process.
pub async fn assign(nodes: Vec<Cluster>) {
    let own: Vec<NodeId> = nodes.iter().map(Cluster::node).collect();
    // They take turns, since one of them may have been removed from the cluster.
    for cluster in nodes.iter().cycle() {
        let Some(status) = cluster.summary(ANSWER_MAX).await.filter(has_current_map) else {
            tokio::time::sleep(SHORT_PAUSE).await;
            continue;
        };
        let mut pause = PAUSE;
        for (node, zone) in changes(&own, &status.nodes) {
            let call = Call::Members(Box::new(Command::Zone { node, zone: zone.clone() }));
            match cluster.call(call, Consistency::Strong, ANSWER_MAX).await {
                Ok(_) => tracing::info!(%node, zone, "the node's machine is now its zone"),
                Err(failure) => {
                    tracing::debug!(%node, ?failure, "the zone could not be assigned yet");
                    pause = SHORT_PAUSE;
                }
            }
        }
        tokio::time::sleep(pause).await;
    }
}

/// An outdated map could lack a zone that an operator has assigned.
fn has_current_map(status: &Status) -> bool {
    let mut shards = status.shards.iter();
    shards.any(|shard| shard.kind == "meta" && shard.leader.is_some() && shard.has_caught_up)
}

/// The zones that are to be assigned. The `own` nodes all get the same, also if their peer addresses
/// name this machine in different ways.
fn changes(own: &[NodeId], members: &[NodeStatus]) -> Vec<(NodeId, String)> {
    let first = members.iter().filter(|it| own.contains(&it.node)).min_by_key(|it| it.node);
    let machine = first.and_then(zone_of_host);
    let change = |member: &NodeStatus| {
        let by_host = zone_of_host(member)?;
        let wanted = if own.contains(&member.node) { machine.as_ref()? } else { &by_host };
        // Another process knows only the host, and may have assigned that.
        let is_automatic = member.zone.is_empty() || member.zone == by_host;
        (is_automatic && member.zone != *wanted).then(|| (member.node, wanted.clone()))
    };
    members.iter().filter_map(change).collect()
}

/// The host of a node's peer address, as a valid name of a zone.
fn zone_of_host(member: &NodeStatus) -> Option<String> {
    let host = Address::parse(&member.address).ok()?.host.to_ascii_lowercase();
    let name = host.replace(|c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c), "-");
    if name.len() <= NAME_MAX {
        return Some(name);
    }
    let digest = ring::digest::digest(&ring::digest::SHA256, name.as_bytes());
    let suffix = kit::hex(&digest.as_ref()[..4]);
    Some(format!("{}-{suffix}", &name[..NAME_MAX - 1 - suffix.len()]))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The changes that the process of nodes 1 and 2 makes, given each node's address and zone.
    fn assigned(members: &[(&str, &str)]) -> Vec<String> {
        let member = |((address, zone), id): (&(&str, &str), u64)| NodeStatus {
            node: NodeId(id),
            address: (*address).into(),
            zone: (*zone).into(),
            ..NodeStatus::default()
        };
        let members: Vec<_> = members.iter().zip(1..).map(member).collect();
        let changes = changes(&[NodeId(1), NodeId(2)], &members);
        changes.iter().map(|(node, zone)| format!("{node} {zone}")).collect()
    }

    #[test]
    fn every_node_without_a_zone_gets_its_host() {
        let members = [("DB1:1", ""), ("db1:2", "rack-a"), ("[fd00::3]:1", ""), ("db4:1", "db4")];
        assert_eq!(assigned(&members), ["n1 db1", "n3 fd00--3"]);
    }

    #[test]
    fn the_nodes_of_a_process_share_a_zone_under_any_names() {
        assert_eq!(assigned(&[("a:1", "a"), ("b:1", "b"), ("c:1", "a")]), ["n2 a"]);
    }

    #[test]
    fn long_hosts_get_valid_and_different_zones() {
        let [one, other] = ["1", "2"].map(|end| format!("{}{end}:1", "x".repeat(80)));
        let zones = assigned(&[(&one, ""), ("a:1", "b"), (&other, "")]);
        assert_eq!([zones[0].len(), zones[1].len()], ["n1 ".len() + NAME_MAX; 2]);
        assert_ne!(zones[0][3..], zones[1][3..]);
    }
}
