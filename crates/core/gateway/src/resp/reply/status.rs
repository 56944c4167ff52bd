//! Encodes a node's status, for INFO, WAIT, WAITAOF, MEMORY STATS and UNDERPIN.STATUS.

use super::role::Role;
use api::{NodeStatus, ShardStatus, Status};
use base::{Index, NodeId, ReplicaId};
use state::kv::Bucket;
use wire::resp::Out;

/// What INFO is asked for, and by whom.
#[derive(Debug)]
pub struct InfoRequest {
    pub sections: Vec<&'static str>,
    /// The bucket that the connection has selected.
    pub selected: Bucket,
    pub role: Role,
    /// Whether a rule allows it. Other users get only what Sentinel clients need.
    pub has_rule: bool,
}

/// What of a node's status a command shows.
#[derive(Debug)]
pub enum StatusFormat {
    /// The text of INFO.
    Info(Box<InfoRequest>),
    /// The limits of the caches.
    Caches,
    /// Everything, as a map.
    Map,
    /// Everything, as JSON.
    Json,
    /// How many other replicas have every acknowledged write, for WAIT.
    Replicas,
    /// The same after the leader's own, for WAITAOF.
    Synced,
    /// What is in memory, for MEMORY STATS.
    Memory,
}

impl StatusFormat {
    /// Writes the reply. `info` returns the text of INFO.
    pub fn write(
        &self,
        status: &Status,
        info: impl FnOnce(&InfoRequest, &Status) -> Vec<u8>,
        out: &mut Out,
    ) {
        match self {
            StatusFormat::Info(asked) => out.verbatim(&info(asked, status)),
            StatusFormat::Caches => {
                out.array(status.caches.len());
                for cache in &status.caches {
                    out.map(3);
                    out.bulk(b"name");
                    out.bulk(cache.name.as_bytes());
                    out.bulk(b"maxmemory");
                    out.integer(cache.limit.bytes as i64);
                    out.bulk(b"maxmemory-policy");
                    out.bulk(cache.limit.policy.name().as_bytes());
                }
            }
            StatusFormat::Map => tree(status).write(out),
            StatusFormat::Json => out.bulk(tree(status).json().as_bytes()),
            StatusFormat::Replicas => out.integer(other_replicas(status)),
            StatusFormat::Synced => {
                out.array(2);
                out.integer(1);
                out.integer(other_replicas(status));
            }
            StatusFormat::Memory => {
                let bytes = status.memory_bytes as i64;
                let numbers = [
                    ("peak.allocated", bytes),
                    ("total.allocated", bytes),
                    ("dataset.bytes", bytes),
                    ("underpin.unflushed", status.unflushed_bytes as i64),
                ];
                // It is bounded, and counted without what is around the rows.
                let ratios: [(&str, &[u8]); 3] = [
                    ("dataset.percentage", b"100"),
                    ("peak.percentage", b"100"),
                    ("fragmentation", b"1"),
                ];
                out.map(numbers.len() + ratios.len());
                for (name, number) in numbers {
                    out.bulk(name.as_bytes());
                    out.integer(number);
                }
                for (name, ratio) in ratios {
                    out.bulk(name.as_bytes());
                    out.double_text(ratio);
                }
            }
        }
    }
}

fn other_replicas(status: &Status) -> i64 {
    let voters = |shard: &ShardStatus| {
        shard.replicas.iter().filter(|(_, _, part, _)| *part == "voter").count()
    };
    let known = status.shards.iter().filter(|shard| shard.kind == "kv").map(voters).max();
    // A node without a replica has joined a cluster that grew, which has at most five voters.
    (known.filter(|count| *count > 0).unwrap_or(status.nodes.len().min(5)) / 2) as i64
}

/// A node's status as a tree, to be shown as a reply or as JSON. Numbers of 64 bits that are drawn at
/// random are texts, and so is any other from 2^53 on, since many readers of JSON keep 53 bits only.
enum Tree {
    Text(String),
    Number(i64),
    Truth(bool),
    Nothing,
    List(Vec<Tree>),
    Map(Vec<(&'static str, Tree)>),
}

use Tree::{List, Map, Nothing, Number, Text, Truth};

impl Tree {
    fn write(&self, out: &mut Out) {
        match self {
            Text(text) => out.bulk(text.as_bytes()),
            Number(number) => out.integer(*number),
            Truth(truth) => out.boolean(*truth),
            Nothing => out.null(),
            List(list) => {
                out.array(list.len());
                list.iter().for_each(|tree| tree.write(out));
            }
            Map(pairs) => {
                out.map(pairs.len());
                for (name, tree) in pairs {
                    out.bulk(name.as_bytes());
                    tree.write(out);
                }
            }
        }
    }

    fn json(&self) -> String {
        match self {
            Text(text) => crate::audit::json_text(text),
            Number(number) => number.to_string(),
            Truth(truth) => truth.to_string(),
            Nothing => "null".to_owned(),
            List(list) => {
                let items: Vec<String> = list.iter().map(Tree::json).collect();
                format!("[{}]", items.join(","))
            }
            Map(pairs) => {
                let pair = |(name, tree): &(&str, Tree)| format!("\"{name}\":{}", tree.json());
                let items: Vec<String> = pairs.iter().map(pair).collect();
                format!("{{{}}}", items.join(","))
            }
        }
    }
}

fn number(number: u64) -> Tree {
    match i64::try_from(number) {
        Ok(small) if number < 1 << 53 => Number(small),
        _ => Text(number.to_string()),
    }
}

fn tree(status: &Status) -> Tree {
    let upgrade =
        |(what, help): (String, &str)| Map(vec![("what", Text(what)), ("do", Text(help.into()))]);
    Map(vec![
        ("cluster", Text(status.cluster.to_string())),
        ("node", number(status.node.0)),
        ("incarnation", Text(status.incarnation.to_string())),
        ("version", Text(status.version.clone())),
        ("uptime_ms", number(status.uptime_ms)),
        ("default_replicas", number(status.default_replicas.into())),
        ("disk_full", Truth(status.disk_full)),
        ("requests_waiting", number(status.requests_waiting)),
        ("memory_bytes", number(status.memory_bytes)),
        ("nodes", List(status.nodes.iter().map(tree_of_node).collect())),
        ("shards", List(status.shards.iter().map(tree_of_shard).collect())),
        ("cluster_version", status.cluster_version.map_or(Nothing, |it| Text(it.to_string()))),
        ("upgrade", status.upgrade().map_or(Nothing, upgrade)),
    ])
}

fn tree_of_node(node: &NodeStatus) -> Tree {
    Map(vec![
        ("node", number(node.node.0)),
        ("incarnation", Text(node.incarnation.to_string())),
        ("address", Text(node.address.clone())),
        ("client_address", Text(node.client_address.clone())),
        ("live", Truth(node.live)),
        ("draining", Truth(node.draining)),
        ("clock_offset_ms", node.clock_offset_ms.map_or(Nothing, Number)),
        ("zone", Text(node.zone.clone())),
        ("shards_left", number(node.shards_left)),
    ])
}

fn tree_of_shard(shard: &ShardStatus) -> Tree {
    let replica = |(replica, node, part, matched): &(ReplicaId, NodeId, &'static str, Index)| {
        Map(vec![
            ("replica", number(replica.0)),
            ("node", number(node.0)),
            ("part", Text((*part).to_owned())),
            ("matched", number(matched.0)),
        ])
    };
    let hash = |(index, hash): (Index, u64)| {
        Map(vec![("index", number(index.0)), ("hash", Text(format!("{hash:016x}")))])
    };
    Map(vec![
        ("shard", number(shard.shard.0)),
        ("kind", Text(shard.kind.to_owned())),
        ("replica", number(shard.replica.0)),
        ("role", Text(shard.role.to_owned())),
        ("leader", shard.leader.map_or(Nothing, |leader| number(leader.0))),
        ("term", number(shard.term.0)),
        ("commit", number(shard.commit.0)),
        ("applied", number(shard.applied.0)),
        ("first", number(shard.first.0)),
        ("last", number(shard.last.0)),
        ("voters", List(shard.voters.iter().map(|node| number(node.0)).collect())),
        ("replicas", List(shard.replicas.iter().map(replica).collect())),
        ("hash", shard.hash.map_or(Nothing, hash)),
        ("snapshots_sent", number(shard.snapshots_sent)),
        ("snapshots_installed", number(shard.snapshots_installed)),
    ])
}
