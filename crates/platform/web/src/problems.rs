//! What is wrong with the cluster, and what to do about it.

use api::{NodeStatus, ShardStatus, Status};
use base::{NodeId, NotDone};
use kit::cli::units::duration;
use runtime::LinkStatus;
use serde_json::{Value, json};

/// Entries that a replica may be behind before that is told.
const BEHIND_MAX: u64 = 100_000;
/// Milliseconds that two clocks may differ before that is told.
const OFFSET_MS_MAX: u64 = 1_000;
/// Shard time that is ahead loses one part in so many.
const SLEW_FACTOR: u64 = 125;

/// Something that is wrong.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Problem {
    severity: Severity,
    what: String,
    help: String,
    headline: Option<&'static str>,
}

/// How much a problem matters. The worst comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Severity {
    /// Requests fail because of it.
    Failing,
    /// No request fails because of it, but an operator must act now.
    Urgent,
    /// The cluster is worse off than it could be.
    Warning,
    /// It is intended, and an operator should know of it.
    Notice,
}

impl Severity {
    fn name(self) -> &'static str {
        match self {
            Severity::Failing => "failing",
            Severity::Urgent => "urgent",
            Severity::Warning => "warning",
            Severity::Notice => "notice",
        }
    }
}

impl Problem {
    /// A problem with its remedy.
    pub fn new(severity: Severity, what: impl Into<String>, help: impl Into<String>) -> Problem {
        Problem { severity, what: what.into(), help: help.into(), headline: None }
    }

    /// Adds the few words with which the web page's header names it.
    #[must_use]
    pub fn with_headline(self, headline: &'static str) -> Problem {
        Problem { headline: Some(headline), ..self }
    }

    fn describe(&self) -> Value {
        json!({
            "bad": self.severity <= Severity::Urgent,
            "severity": self.severity.name(),
            "headline": self.headline,
            "what": self.what,
            "do": self.help,
        })
    }
}

/// Finds problems whenever the status is asked for.
pub trait Check: std::fmt::Debug + Send + Sync {
    /// What it finds within a second.
    fn problems(&self) -> kit::handle::Later<Vec<Problem>>;
}

/// A problem with its remedy. It is `bad` if requests fail because of it, and otherwise a warning.
pub fn problem(bad: bool, what: impl Into<String>, help: impl Into<String>) -> Problem {
    Problem::new(if bad { Severity::Failing } else { Severity::Warning }, what, help)
}

/// What one node shows.
pub(crate) fn find(node: NodeId, status: Option<&Status>, links: &[LinkStatus]) -> Vec<Problem> {
    let Some(status) = status else {
        let help = "its log has the reason why it stopped; start it again: underpin server";
        return vec![problem(true, format!("{node} does not answer"), help)];
    };
    let mut found = Vec::new();
    let live = status.nodes.iter().filter(|peer| peer.live).count();
    let quorum = 2 * live > status.nodes.len();
    found.extend(status.nodes.iter().flat_map(|peer| of_peer(peer, links)));
    found.extend(links.iter().filter_map(|link| {
        let (peer, address) = (link.peer, &link.address);
        let what = format!("{node} reaches {peer} only through {}", link.via?);
        Some(problem(false, what, format!("repair the network between {node} and {address}")))
    }));
    found.extend(status.shards.iter().filter_map(|shard| of_shard(shard, quorum)));
    if !quorum && !status.nodes.is_empty() {
        let (all, needed) = (status.nodes.len(), status.nodes.len() / 2 + 1);
        let what = format!("{node} sees {live} of {all} nodes: {}", NotDone::NoQuorum);
        let help =
            format!("start nodes until {needed} are up; what was acknowledged is on their disks");
        found.push(problem(true, what, help));
    }
    let is_full = |peer: &&NodeStatus| peer.disk_full && peer.node != node;
    let peers = status.nodes.iter().filter(is_full).map(|peer| peer.node);
    found.extend(status.disk_full.then_some(node).into_iter().chain(peers).map(|node| {
        let help = "drop tables, topics, objects or keys, or make the disk larger; writes resume \
                    automatically. A node counts as full until it has caught up";
        problem(true, format!("the disk of {node} is full"), help)
    }));
    if status.time_ahead_ms > 0 {
        let [ahead, lasts] = [1, SLEW_FACTOR].map(|it| duration(status.time_ahead_ms * it));
        let what = format!(
            "the cluster's time is {ahead} ahead of the nodes' clocks, and returns within {lasts}"
        );
        let help = "check that the clocks are right now. Until then, use TTLs instead of absolute \
                    times of expiry in scripts";
        found.push(problem(false, what, help));
    }
    found.extend(status.upgrade().map(|(what, help)| problem(false, what, help)));
    found.extend(status.nodes.iter().filter(|peer| peer.is_damaged).map(|peer| {
        let what = format!("a table file of {} is damaged", peer.node);
        let help = "its log names the file. The node stops when it reads the damage, so run \
                    \"underpin node rebuild\" on it now, or restore a backup if it is the only one";
        Problem::new(Severity::Urgent, what, help).with_headline("A table file is damaged")
    }));
    if status.disk.pressure >= 100 {
        let what = format!("the disk of {node} does not keep up, so writes wait");
        let help = "write less at a time, or give it a faster disk";
        found.push(Problem::new(Severity::Urgent, what, help).with_headline("Writes are waiting"));
    }
    found
}

fn of_peer(peer: &NodeStatus, links: &[LinkStatus]) -> Vec<Problem> {
    let node = peer.node;
    if !peer.live {
        let link = links.iter().find(|link| link.peer == node && !link.up);
        let why = link.filter(|link| !link.trouble.is_empty());
        let why =
            why.map(|link| format!(" ({}: {})", link.address, link.trouble)).unwrap_or_default();
        let help = "start it again: underpin server. If it runs, check its machine and its network. \
                    If its disk is lost: underpin node replace";
        return vec![problem(false, format!("{node} is down{why}"), help)];
    }
    let offset = peer.clock_offset_ms.filter(|offset| offset.unsigned_abs() > OFFSET_MS_MAX);
    let told = offset.map(|offset| {
        let what = format!("the clock of {node} is off by {offset} ms");
        problem(
            false,
            what,
            "synchronize it by NTP (chrony); keys expire by the clocks of the \
                 majority of nodes",
        )
    });
    told.into_iter().collect()
}

fn of_shard(shard: &ShardStatus, quorum: bool) -> Option<Problem> {
    let name = format!("shard {} ({})", shard.shard, shard.kind);
    if shard.leader.is_none() {
        // Without a quorum that is said of all of them at once.
        let help = "wait for its election, which takes a second";
        return quorum.then(|| problem(true, format!("{name} has no leader"), help));
    }
    let behind = shard.commit.0.saturating_sub(shard.applied.0);
    let what = || format!("{name}: {behind} committed entries wait to be applied");
    (behind > BEHIND_MAX).then(|| problem(false, what(), "wait: this node was away, or is busy"))
}

/// What several nodes show, each thing once and the worst first.
pub(crate) fn merged(mut found: Vec<Problem>) -> Vec<Value> {
    found.sort();
    found.dedup_by(|one, other| one.what == other.what);
    found.iter().map(Problem::describe).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use base::ShardId;

    fn status(live: [bool; 3], leader: Option<u64>) -> Status {
        let node = |(id, live): (u64, &bool)| NodeStatus {
            node: NodeId(id),
            live: *live,
            ..NodeStatus::default()
        };
        let shard = ShardStatus {
            shard: ShardId(2),
            kind: "kv",
            leader: leader.map(NodeId),
            ..ShardStatus::default()
        };
        Status {
            nodes: (1..).zip(&live).map(node).collect(),
            shards: vec![shard],
            ..Status::default()
        }
    }

    fn found(status: Option<&Status>) -> Vec<(bool, String)> {
        let told = merged(find(NodeId(1), status, &[]));
        let one = |one: &Value| (one["bad"] == true, one["what"].as_str().unwrap().to_owned());
        told.iter().map(one).collect()
    }

    #[test]
    fn each_thing_is_told_once_and_the_worst_first() {
        assert_eq!(found(Some(&status([true; 3], Some(1)))), []);
        let one_down = found(Some(&status([true, true, false], Some(1))));
        assert_eq!(one_down, [(false, "n3 is down".to_owned())]);
        let two_down = found(Some(&status([true, false, false], None)));
        assert!(two_down[0].0 && two_down[0].1.starts_with("n1 sees 1 of 3 nodes"), "{two_down:?}");
        assert_eq!(two_down.len(), 3);
        assert_eq!(found(None), [(true, "n1 does not answer".to_owned())]);
    }
}
