//! Nodes have come or gone, and replicas are not all where the ring has them yet.
//!
//! The ring changes at once, and anti-entropy takes a while to follow. Meanwhile R of a key's new
//! owners may know nothing of it. So each node counts who holds how many keys of each part. Until a part's owners
//! hold alike and nobody else holds any, whoever holds some is asked before the owners are, and is not removed.

use super::{Context, Heard, NodePurpose, TIMEOUT, anti_entropy};
use api::Call;
use base::{Failure, Mono, NodeId};
use state::kv::{Batch, Bucket, Op};
use state::leaderless::merkle::{self, PARTS, Sum};
use state::meta::Members;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Between two counts; and before the first, so that all nodes write by the new ring.
const PAUSE: Duration = Duration::from_secs(1);

/// What was counted since the ring last changed.
#[derive(Debug, Default)]
pub(super) struct Handover {
    ring: Members,
    at: Mono,
    counts: BTreeMap<u64, Count>,
}

/// A count under way.
#[derive(Debug)]
struct Count {
    bucket: Bucket,
    copies: usize,
    awaited: usize,
    told: BTreeMap<NodeId, Vec<Sum>>,
}

impl Handover {
    /// The map has changed, and perhaps the ring.
    pub(super) fn follow_ring(&mut self, cx: &mut Context) {
        let (ring, at) = (cx.cluster.map.members(), cx.core.now.mono + PAUSE);
        if ring != self.ring {
            // After a start, this node's own disk is the one that may be new.
            let is_new = |node: &NodeId| match self.ring.is_empty() {
                true => *node == cx.core.me,
                false => ring.get(node) != self.ring.get(node),
            };
            let new: Vec<NodeId> = ring.keys().copied().filter(is_new).collect();
            let buckets: Vec<Bucket> = cx.view().leaderless().map(|it| Bucket(it.number)).collect();
            for bucket in buckets {
                cx.cluster.incomplete.entry(bucket).or_default().extend(&new);
            }
            *self = Handover { ring, at, counts: BTreeMap::new() };
            cx.cluster.locations.clear();
        }
    }

    /// Counts the buckets that are not settled, if it is time.
    pub(super) fn tend(&mut self, cx: &mut Context) {
        let now = cx.core.now.mono;
        if now < self.at || !self.counts.is_empty() {
            return;
        }
        self.at = now + PAUSE;
        let buckets: BTreeMap<Bucket, usize> =
            cx.view().leaderless().map(|it| (Bucket(it.number), it.copies.into())).collect();
        cx.cluster.locations.retain(|bucket, _| buckets.contains_key(bucket));
        cx.cluster.incomplete.retain(|bucket, _| buckets.contains_key(bucket));
        let nodes = cx.cluster.map.nodes.keys().copied().filter(|node| cx.core.is_reachable(*node));
        let nodes: Vec<NodeId> = nodes.collect();
        for (bucket, copies) in buckets {
            if cx.cluster.locations.get(&bucket).is_some_and(BTreeMap::is_empty) {
                continue;
            }
            let (id, awaited, told) = (cx.next_node_request_id(), nodes.len(), BTreeMap::new());
            self.counts.insert(id, Count { bucket, copies, awaited, told });
            let names = (0..PARTS).map(|part| merkle::part_name(bucket, part)).collect();
            let call = Call::Kv(Batch::one(merkle::BUCKET, Op::GetMany(names)));
            for node in &nodes {
                cx.send_to_node(*node, now + TIMEOUT, call.clone(), NodePurpose::Count(id));
            }
        }
    }

    pub(super) fn counted(
        &mut self,
        cx: &mut Context,
        id: u64,
        node: NodeId,
        result: Result<Heard, Failure>,
    ) {
        let Some(count) = self.counts.get_mut(&id) else { return };
        if let Ok(Heard::Answers(answers)) = result {
            count.told.insert(node, anti_entropy::read_sums(answers));
        }
        count.awaited -= 1;
        if count.awaited == 0
            && let Some(count) = self.counts.remove(&id)
        {
            self.settle_parts(cx, &count);
        }
    }

    fn settle_parts(&mut self, cx: &mut Context, count: &Count) {
        let parts = cx.cluster.locations.remove(&count.bucket);
        let mut parts = parts.unwrap_or_else(|| (0..PARTS).map(|it| (it, Vec::new())).collect());
        let mut incomplete = BTreeSet::new();
        parts.retain(|part, nodes| {
            let mut homes = cx.cluster.preference_list(cx.core, *part);
            homes.truncate(count.copies);
            let held = |node: &NodeId| Some(count.told.get(node)?.get(usize::from(*part))?.count);
            *nodes =
                cx.cluster.map.nodes.keys().copied().filter(|it| held(it) != Some(0)).collect();
            let most = nodes.iter().filter_map(held).max().unwrap_or(0);
            incomplete.extend(homes.iter().filter(|it| held(it) < Some(most)));
            let alike = homes.iter().all(|it| held(it).is_some() && held(it) == held(&homes[0]));
            !alike || nodes.iter().any(|node| !homes.contains(node))
        });
        cx.cluster.locations.insert(count.bucket, parts);
        cx.cluster.incomplete.insert(count.bucket, incomplete);
    }
}
