//! Nodes have come or gone, and copies are not all where the ring has them yet.
//!
//! The ring changes at once, and [`agree`](super::agree) takes a while to follow. Meanwhile R of a key's new
//! homes may know nothing of it. So each node counts who holds how many keys of each part. Until a part's homes
//! hold alike and nobody else holds any, whoever holds some is asked before the homes are, and is not removed.

use super::{Heard, LEG, Purpose, agree};
use crate::node::Node;
use api::Call;
use base::{Failure, Mono, NodeId};
use state::copies::sums::{self, PARTS, Sum};
use state::kv::{Batch, Bucket, Op};
use state::meta::{BucketRecord, Members};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeBounds;
use std::time::Duration;

/// Between two counts; and before the first, so that all nodes write by the new ring.
const PAUSE: Duration = Duration::from_secs(1);
/// A node that is silent for so long is not expected to hand anything over.
const SILENCE: Duration = Duration::from_secs(10);

/// What was counted since the ring last changed.
#[derive(Debug, Default)]
pub(super) struct Handover {
    ring: Members,
    at: Mono,
    /// By bucket, once it was counted: parts that are not settled, and who may hold keys of each.
    holders: BTreeMap<Bucket, BTreeMap<u16, Vec<NodeId>>>,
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
    /// Whether copies are known to be on their way.
    pub fn goes_on(&self) -> bool {
        self.holders.values().any(|parts| !parts.is_empty())
    }
}

impl Node {
    /// The map has changed, and perhaps the ring.
    pub(crate) fn follow_ring(&mut self) {
        let (ring, at) = (self.map.members(), self.core.now.mono + PAUSE);
        if ring != self.copies.handover.ring {
            self.copies.handover = Handover { ring, at, ..Handover::default() };
        }
    }

    fn leaderless(&self) -> impl Iterator<Item = &BucketRecord> {
        self.map.buckets.values().filter(|record| !record.agrees && !record.name.is_empty())
    }

    /// Who can be reached and may hold keys of these parts that their homes lack.
    pub(super) fn former_holders(&self, bucket: Bucket, of: impl RangeBounds<u16>) -> Vec<NodeId> {
        let nodes: BTreeSet<&NodeId> = match self.copies.handover.holders.get(&bucket) {
            Some(parts) => parts.range(of).flat_map(|(_, holders)| holders).collect(),
            None => self.map.nodes.keys().collect(),
        };
        nodes.into_iter().copied().filter(|node| self.is_reachable(*node)).collect()
    }

    /// Whether a node that is drained may have copies left to hand over.
    pub(crate) fn hands_over(&self, node: NodeId) -> bool {
        let holds = |record: &BucketRecord| {
            let parts = self.copies.handover.holders.get(&Bucket(record.number));
            parts.is_none_or(|parts| parts.values().any(|holders| holders.contains(&node)))
        };
        let lost = self.roster.is_silent_for(node, SILENCE, self.core.now.mono);
        self.map.draining.contains(&node) && !lost && self.leaderless().any(holds)
    }

    /// Counts the buckets that are not settled, if it is time.
    pub(super) fn count_holders(&mut self) {
        let now = self.core.now.mono;
        if now < self.copies.handover.at || !self.copies.handover.counts.is_empty() {
            return;
        }
        self.copies.handover.at = now + PAUSE;
        let buckets: BTreeMap<Bucket, usize> =
            self.leaderless().map(|it| (Bucket(it.number), it.copies.into())).collect();
        self.copies.handover.holders.retain(|bucket, _| buckets.contains_key(bucket));
        let nodes = self.map.nodes.keys().copied().filter(|node| self.is_reachable(*node));
        let nodes: Vec<NodeId> = nodes.collect();
        for (bucket, copies) in buckets {
            if self.copies.handover.holders.get(&bucket).is_some_and(BTreeMap::is_empty) {
                continue;
            }
            let (id, awaited, told) = (self.copies.number(), nodes.len(), BTreeMap::new());
            self.copies.handover.counts.insert(id, Count { bucket, copies, awaited, told });
            let names = (0..PARTS).map(|part| sums::part_name(bucket, part)).collect();
            let call = Call::Kv(Batch::one(sums::BUCKET, Op::GetMany(names)));
            for node in &nodes {
                self.send_leg(*node, now + LEG, call.clone(), Purpose::Count(id));
            }
        }
    }

    pub(super) fn holder_counted(&mut self, id: u64, node: NodeId, result: Result<Heard, Failure>) {
        let Some(count) = self.copies.handover.counts.get_mut(&id) else { return };
        if let Ok(Heard::Answers(answers)) = result {
            count.told.insert(node, agree::read_sums(answers));
        }
        count.awaited -= 1;
        if count.awaited == 0
            && let Some(count) = self.copies.handover.counts.remove(&id)
        {
            self.settle_parts(&count);
        }
    }

    fn settle_parts(&mut self, count: &Count) {
        let parts = self.copies.handover.holders.remove(&count.bucket);
        let mut parts = parts.unwrap_or_else(|| (0..PARTS).map(|it| (it, Vec::new())).collect());
        parts.retain(|part, holders| {
            let mut homes = self.places(*part);
            homes.truncate(count.copies);
            let held = |node: &NodeId| Some(count.told.get(node)?.get(usize::from(*part))?.count);
            *holders = self.map.nodes.keys().copied().filter(|it| held(it) != Some(0)).collect();
            let alike = homes.iter().all(|it| held(it).is_some() && held(it) == held(&homes[0]));
            !alike || holders.iter().any(|node| !homes.contains(node))
        });
        self.copies.handover.holders.insert(count.bucket, parts);
    }
}
