//! Whether stopping a node would cost a quorum, or the last available copy of some keys.
//!
//! Every node is asked for its replicas, as for a disaster recovery. A node that does not answer
//! counts as down, and so does a replica that is behind its leader. The answer is about this moment,
//! and reserves nothing: two nodes that are each safe to stop may not be so together.

use super::View;
use api::recover::{Copy, has_majority};
use base::{NodeId, ReplicaId, ShardId};
use state::kv::{Answer, Bucket};
use state::meta::BucketRecord;
use std::collections::{BTreeMap, BTreeSet};

/// A replica is behind if it lacks more entries than this, and also more than [`LAG_MS_MAX`] of writes.
const LAG_ENTRIES_MAX: u64 = 8;
const LAG_MS_MAX: u64 = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Loss {
    LastCopy,
    Quorum,
}

/// What a stop would cost.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Risk {
    loss: Loss,
    /// What is at risk, for people.
    of: String,
    /// The other nodes whose replicas are down or behind.
    missing: BTreeSet<NodeId>,
    /// Whether it passes when the node is drained, because nothing else is wrong.
    is_drainable: bool,
}

impl View<'_> {
    /// Lists what stopping a node would cost, given the replicas of all nodes that have answered.
    pub fn risks_of_stopping(&self, node: NodeId, copies: &[Copy]) -> Answer {
        let up: BTreeSet<NodeId> = copies.iter().map(|copy| copy.node).collect();
        let mut shards = BTreeMap::<ShardId, Vec<&Copy>>::new();
        let on_node = self.map.spans.values().filter(|span| span.replica_on(node).is_some());
        shards.extend(on_node.map(|span| (span.shard, Vec::new())));
        for copy in copies.iter().filter(|copy| copy.is_there()) {
            shards.entry(copy.shard).or_default().push(copy);
        }
        let of_shards = shards.iter().filter_map(|(id, copies)| self.shard_risk(node, *id, copies));
        let buckets = self.map.buckets.values().filter(|bucket| !bucket.name.is_empty());
        let of_rings = buckets.filter_map(|bucket| self.ring_risk(node, bucket, &up));
        let risks: BTreeSet<Risk> = of_shards.chain(of_rings).collect();
        Answer::List(risks.iter().map(|risk| risk.describe(node)).collect())
    }

    fn shard_risk(&self, node: NodeId, id: ShardId, copies: &[&Copy]) -> Option<Risk> {
        let Some(newest) = copies.iter().max_by_key(|copy| (copy.leads, copy.term, copy.last))
        else {
            let (of, missing) = (self.name_of(id, None), BTreeSet::new());
            return Some(Risk { loss: Loss::LastCopy, of, missing, is_drainable: false });
        };
        let members = &newest.membership;
        let voters = || members.voters.iter().chain(&members.outgoing);
        let is_current = |replica: &ReplicaId| {
            copies.iter().any(|copy| copy.replica == *replica && keeps_up(copy, newest))
        };
        let stays =
            |replica: &ReplicaId| members.node_of(*replica) != Some(node) && is_current(replica);
        if voters().all(|(_, home)| *home != node) || has_majority(members, stays) {
            return None;
        }
        let lagging = voters().filter(|(replica, _)| !is_current(replica));
        let mut missing: BTreeSet<NodeId> = lagging.map(|(_, home)| *home).collect();
        let is_drainable = missing.is_empty();
        missing.remove(&node);
        let is_last = !copies.iter().any(|copy| copy.node != node && keeps_up(copy, newest));
        let loss = if is_last { Loss::LastCopy } else { Loss::Quorum };
        Some(Risk { loss, of: self.name_of(id, Some(newest)), missing, is_drainable })
    }

    /// Any nodes may hold the replicas of one key, so the worst case counts.
    fn ring_risk(
        &self,
        node: NodeId,
        bucket: &BucketRecord,
        up: &BTreeSet<NodeId>,
    ) -> Option<Risk> {
        let is_up = up.contains(&node);
        let members: BTreeSet<NodeId> = match bucket.agrees {
            true => bucket.members.keys().copied().collect(),
            false if self.map.draining.contains(&node) && is_up && !self.hands_over(node) => {
                return None;
            }
            false => self.map.active().map(|record| record.node).chain([node]).collect(),
        };
        // A node with a new disk answers long before it has its keys.
        let incomplete = self.cluster.incomplete.get(&Bucket(bucket.number));
        let is_behind = |member| incomplete.is_some_and(|nodes| nodes.contains(&member));
        let is_missing =
            |member: &NodeId| *member != node && (!up.contains(member) || is_behind(*member));
        let missing: BTreeSet<NodeId> = members.iter().copied().filter(is_missing).collect();
        let replicas = members.len().min(bucket.copies.into());
        let left = replicas.saturating_sub(missing.len() + 1);
        let has_quorum = match bucket.agrees {
            true => 2 * left > replicas,
            // Any other node stands in for one that is down.
            false => members.len() - missing.len() > bucket.read.max(bucket.write).into() || !is_up,
        };
        let loss = if left == 0 { Loss::LastCopy } else { Loss::Quorum };
        let (of, is_drainable) = (format!("bucket {}", bucket.name), is_up && missing.is_empty());
        let is_at_risk = members.contains(&node) && (left == 0 || !has_quorum);
        is_at_risk.then_some(Risk { loss, of, missing, is_drainable })
    }

    fn name_of(&self, id: ShardId, copy: Option<&Copy>) -> String {
        let span = self.map.spans.get(&id);
        let bucket = span.and_then(|span| self.map.sharded.get(&span.bucket));
        match (bucket, span, copy) {
            (Some(bucket), ..) => format!("bucket {}", bucket.name),
            (None, Some(_), _) => "the topics".to_owned(),
            (None, None, Some(copy)) => format!("shard {id} ({})", copy.kind.name()),
            (None, None, None) => format!("shard {id}"),
        }
    }
}

fn keeps_up(copy: &Copy, newest: &Copy) -> bool {
    copy.last.0 > 0
        && (copy.last.0 + LAG_ENTRIES_MAX >= newest.last.0
            || copy.stamp.millis() + LAG_MS_MAX >= newest.stamp.millis())
}

impl Risk {
    fn describe(&self, node: NodeId) -> Answer {
        let (kind, what) = match self.loss {
            Loss::LastCopy => {
                ("last_copy", format!("{node} has the last copy of data in {}", self.of))
            }
            Loss::Quorum => ("quorum", format!("there is no quorum without {node} in {}", self.of)),
        };
        let missing: Vec<String> = self.missing.iter().map(NodeId::to_string).collect();
        let reason = match missing.is_empty() {
            true => what,
            false => format!("{what}; down or behind: {}", missing.join(", ")),
        };
        let text = |text: &str| Answer::Bytes(text.to_owned().into());
        let drainable = Answer::Integer(self.is_drainable.into());
        let fields = [("kind", text(kind)), ("reason", text(&reason)), ("drainable", drainable)];
        Answer::Map(fields.into_iter().flat_map(|(name, value)| [text(name), value]).collect())
    }
}
