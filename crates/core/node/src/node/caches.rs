//! Gives the replicas the limits of their caches, as the cluster's map has them.

use super::Node;
use crate::core::shard_ids::{KV, META};
use crate::replica::Replica;
use api::CacheStatus;
use base::ShardId;
use state::kv::Bucket;
use state::meta::ClusterMap;
use std::collections::BTreeSet;

impl Node {
    /// The map has changed. A lifted limit must end on every shard before the next command runs.
    pub(super) fn limit_all_caches(&mut self) {
        self.store.replicas.values_quietly().for_each(|replica| limit(&self.cluster.map, replica));
    }

    /// Sees to replicas that may be newer than the last change of the map.
    pub(super) fn limit_caches(&mut self, shards: &BTreeSet<ShardId>) {
        for shard in shards.iter().filter(|_| !self.cluster.map.caches.is_empty()) {
            if let Some(replica) = self.store.replicas.get_quietly(shard) {
                limit(&self.cluster.map, replica);
            }
        }
    }

    /// See [`Core::is_map_current`](crate::core::Core::is_map_current).
    pub(super) fn check_map_is_current(&mut self) {
        self.core.is_map_current = !self.cluster.map.caches.is_empty()
            && self.store.replicas.get(&META).is_some_and(|meta| {
                meta.member.leader.is_some()
                    && meta.is_caught_up()
                    && self.cluster.map_at >= meta.member.raft.last_index()
            });
    }

    pub(super) fn cache_statuses(&self) -> Vec<CacheStatus> {
        let map = &self.cluster.map;
        let statuses = map.caches.iter().map(|(number, limit)| {
            let (bucket, replicas) = (Bucket(*number), self.store.replicas.values());
            CacheStatus {
                bucket,
                name: map
                    .sharded
                    .get(number)
                    .map_or_else(|| number.to_string(), |it| it.name.clone()),
                limit: *limit,
                used_bytes: replicas.map(|replica| replica.data.caches.used_bytes(bucket)).sum(),
                evicted_keys: self.core.evicted_keys.get(&bucket).copied().unwrap_or(0),
            }
        });
        statuses.collect()
    }
}

fn limit(map: &ClusterMap, replica: &mut Replica) {
    let of_databases = map.database_limits().filter(|_| replica.id == KV);
    let limits = of_databases.chain(map.shard_limit(replica.id));
    let limits =
        limits.map(|(bucket, limit)| (bucket, (limit, map.caches[&bucket.0].bytes))).collect();
    replica.data.caches.set_limits(limits);
}
