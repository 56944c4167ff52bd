//! Asks the other nodes about an empty one, and decides what it may do.

use super::waiting::UNFORMATTED;
use crate::config::Config;
use crate::node_command::members::peers;
use crate::status::list;
use base::{Incarnation, NodeId};
use client::{Client, Command, Error, Options};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};

/// How a node can become a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// It is a founding node, under the number in its configuration.
    Fixed,
    /// It is a founding node, and joins again if it has been removed.
    Founder,
    /// It can only join.
    Joiner,
}

/// What to do with an empty directory.
#[derive(Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Format it for a new cluster.
    Found,
    /// Join the cluster of these nodes.
    Join(BTreeMap<NodeId, String>),
    /// The cluster knows the node with another directory.
    Lost { node: NodeId, peers: BTreeMap<NodeId, String> },
    /// Ask again, for this reason.
    Wait(String),
}

/// One round of answers.
#[derive(Debug, Default)]
pub struct Survey {
    /// Those of the running nodes.
    statuses: Vec<Value>,
    /// The nodes that wait for a directory too.
    unformatted: Vec<u64>,
    /// Each endpoint without a usable answer, with the reason.
    failures: Vec<String>,
}

impl Survey {
    /// Asks every endpoint.
    pub fn take(config: &Config, options: &Options) -> Survey {
        let (mut survey, cluster) = (Survey::default(), config.cluster.to_string());
        for endpoint in &options.endpoints {
            let options = Options { endpoints: vec![endpoint.clone()], ..options.clone() };
            let error = match ask(options) {
                Ok(status) if status["cluster"] == cluster => {
                    survey.statuses.push(status);
                    continue;
                }
                Ok(_) => "it belongs to another cluster".into(),
                Err(error) => error,
            };
            let node = error.strip_prefix(&format!("{UNFORMATTED} {cluster} "));
            match node.and_then(|node| node.parse().ok()) {
                Some(node) => survey.unformatted.push(node),
                None => survey.failures.push(format!("{endpoint}: {error}")),
            }
        }
        survey
    }

    /// Whether the cluster knows a node with this data directory.
    pub fn expects(&self, incarnation: Incarnation) -> bool {
        let mut records = self.statuses.iter().flat_map(|status| list(&status["nodes"]));
        records.any(|record| record["incarnation"] == incarnation.to_string())
    }

    /// `incarnation` is the one under which this process asks to join.
    pub fn verdict(&self, config: &Config, role: Role, incarnation: Incarnation) -> Verdict {
        let founders = config.peers.keys().map(|node| node.0).collect();
        let address = config.peers[&config.node].to_string();
        self.decide(&Applicant { role, node: config.node.0, address, founders, incarnation })
    }

    fn decide(&self, applicant: &Applicant) -> Verdict {
        let is_vacant = |status: &&Value| is_current(status) && applicant.record(status).is_none();
        let vacant = self.statuses.iter().find(is_vacant).filter(|_| applicant.role != Role::Fixed);
        // If that node has not heard of a member yet, the cluster refuses a second one at its address.
        if let Some(status) = vacant {
            return Verdict::Join(peers(status));
        }
        for status in &self.statuses {
            let Some(record) = applicant.record(status) else { continue };
            let known = record["incarnation"].as_str().unwrap_or_default();
            if known == applicant.incarnation.to_string() {
                return Verdict::Join(peers(status));
            } else if known.bytes().any(|digit| digit != b'0') {
                let node = NodeId(record["node"].as_u64().unwrap_or_default());
                return Verdict::Lost { node, peers: peers(status) };
            }
        }
        self.obstacle(applicant).map_or(Verdict::Found, Verdict::Wait)
    }

    /// Why a node that nobody knows may not be formatted as a founder.
    fn obstacle(&self, applicant: &Applicant) -> Option<String> {
        let (mut missing, mut reasons) = (applicant.founders.clone(), self.failures.clone());
        missing.retain(|node| *node != applicant.node && !self.unformatted.contains(node));
        for status in &self.statuses {
            let node = status["node"].as_u64().unwrap_or_default();
            // A node that has restarted without a quorum may not have applied what it knows.
            if is_current(status) || list(&status["shards"]).iter().all(|it| it["last"] == 0) {
                missing.remove(&node);
            } else {
                reasons.push(format!("n{node}: it has data but no quorum; see `underpin recover`"));
            }
        }
        let missing = Vec::from_iter(missing.iter().map(|node| format!("n{node}"))).join(", ");
        let awaited = match applicant.role {
            Role::Joiner => "a cluster with a quorum, which it can join".to_owned(),
            _ if !missing.is_empty() => format!("{missing} to confirm that it is new"),
            // The nodes that have joined may be the only ones with data.
            Role::Founder if !reasons.is_empty() => {
                "all nodes to confirm that it is new".to_owned()
            }
            Role::Founder | Role::Fixed => return None,
        };
        reasons.insert(0, format!("waiting for {awaited}"));
        Some(reasons.join("; "))
    }
}

/// The empty node.
struct Applicant {
    role: Role,
    /// Its number in its configuration.
    node: u64,
    address: String,
    founders: BTreeSet<u64>,
    incarnation: Incarnation,
}

impl Applicant {
    /// What a node's status has about it.
    fn record<'a>(&self, status: &'a Value) -> Option<&'a Value> {
        list(&status["nodes"]).iter().find(|record| match self.role {
            Role::Fixed => record["node"] == self.node,
            Role::Founder | Role::Joiner => record["address"] == self.address,
        })
    }
}

/// A node's status, or the reason that it has given instead.
fn ask(options: Options) -> Result<Value, String> {
    match Client::new(options).call(&Command::read(["UNDERPIN.STATUS", "JSON"])) {
        Ok(answer) => Ok(answer.text().and_then(|text| text.parse().ok()).unwrap_or_default()),
        Err(Error::NotDone { mut tried, .. }) => {
            Err(tried.pop().map(|it| it.reason).unwrap_or_default())
        }
        Err(error) => Err(error.to_string()),
    }
}

/// Whether a node has a leader for the cluster's map, and has applied all that it has of it.
fn is_current(status: &Value) -> bool {
    list(&status["shards"]).iter().any(|shard| {
        shard["kind"] == "meta" && shard["leader"].is_u64() && shard["applied"] == shard["last"]
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    /// The second of two founders, at the address `b`.
    fn decide(role: Role, survey: &Survey) -> Verdict {
        let (founders, incarnation) = ([1, 2].into(), Incarnation(77));
        survey.decide(&Applicant { role, node: 2, address: "b".into(), founders, incarnation })
    }

    /// The answer of n1, in whose map a node with this number and incarnation has an address.
    fn answer(leader: Option<u64>, address: &str, node: u64, incarnation: u64) -> Survey {
        let incarnation = Incarnation(incarnation).to_string();
        let status = json!({
            "node": 1,
            "nodes": [{"node": node, "address": address, "incarnation": incarnation}],
            "shards": [{"kind": "meta", "leader": leader, "applied": 9, "last": 9}],
        });
        Survey { statuses: vec![status], ..Survey::default() }
    }

    #[test]
    fn a_node_joins_only_at_an_address_that_a_working_cluster_does_not_know() {
        let only = |node, address: &str| BTreeMap::from([(NodeId(node), address.to_owned())]);
        for role in [Role::Founder, Role::Joiner] {
            assert_eq!(decide(role, &answer(Some(1), "a", 1, 5)), Verdict::Join(only(1, "a")));
            assert!(matches!(decide(role, &answer(None, "a", 1, 5)), Verdict::Wait(_)));
            let lost = Verdict::Lost { node: NodeId(6), peers: only(6, "b") };
            assert_eq!(decide(role, &answer(Some(1), "b", 6, 5)), lost);
            // The answer to its own request was lost.
            assert_eq!(decide(role, &answer(Some(1), "b", 6, 77)), Verdict::Join(only(6, "b")));
        }
    }

    #[test]
    fn empty_founders_form_no_cluster_while_a_node_that_may_have_joined_is_silent() {
        let mut survey = Survey { unformatted: vec![1, 2], ..Survey::default() };
        assert_eq!(decide(Role::Founder, &survey), Verdict::Found);
        assert!(matches!(decide(Role::Joiner, &survey), Verdict::Wait(_)));
        survey.failures.push("c: connection refused".into());
        assert!(matches!(decide(Role::Founder, &survey), Verdict::Wait(_)));
        assert_eq!(decide(Role::Fixed, &survey), Verdict::Found);
        assert_eq!(decide(Role::Founder, &answer(Some(1), "b", 2, 0)), Verdict::Found);
    }
}
