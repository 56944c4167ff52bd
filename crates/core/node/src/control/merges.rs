//! Decides which shards are merged. This runs at the leader of `meta`.
//!
//! Two neighbors are merged when together they have less than a quarter of their bucket's split size,
//! and both have been quiet for a long time. The result is far from being split again, by size or by
//! load.

use crate::cluster::Cluster;
use crate::tasks::split_points::QUIET;
use base::{Mono, ShardId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How many merges go on in a cluster at a time.
const MERGES_MAX: usize = 4;

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct MergePlanner {
    /// Since when each shard has had few requests, as far as this leader has seen.
    quiet_since: BTreeMap<ShardId, Mono>,
}

impl MergePlanner {
    /// The shards to merge into the ones before them.
    pub fn plan(&mut self, cluster: &Cluster, now: Mono, merge_after: Duration) -> Vec<ShardId> {
        let map = &cluster.map;
        let is_quiet = |id: &ShardId| {
            cluster.has_shard(*id) && cluster.sizes.get(id).is_some_and(|it| it.load < QUIET)
        };
        self.quiet_since.retain(|id, _| is_quiet(id));
        for id in map.spans.keys().filter(|id| is_quiet(id)) {
            self.quiet_since.entry(*id).or_insert(now);
        }
        if !map.is_formed() {
            return Vec::new();
        }
        let (mut planned, mut taken) = (Vec::new(), BTreeSet::new());
        for bucket in map.sharded.values() {
            for (lower, upper) in map.mergeable(bucket.number) {
                if planned.len() + map.merges.len() >= MERGES_MAX {
                    return planned;
                }
                let pair = [lower.shard, upper.shard];
                let is_free = |id: &ShardId| {
                    self.quiet_since.get(id).is_some_and(|since| *since + merge_after <= now)
                        && !taken.contains(id)
                        && !map.is_resizing(*id)
                };
                let bytes: u64 = pair.iter().map(|id| cluster.size_of(*id).bytes).sum();
                if bytes < bucket.split_bytes / 4 && pair.iter().all(is_free) {
                    planned.push(upper.shard);
                    taken.extend(pair);
                }
            }
        }
        planned
    }
}
