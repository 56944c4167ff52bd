//! How the node is, for those who ask.

use super::Node;
use crate::core::shard_ids::{FOUNDING, local_shard};
use crate::replica::disk_space::RoomCounts;
use crate::replica::{Observed, Replica, status};
use api::{DiskStatus, NodeStatus, Status};
use base::{NodeId, Time};
use state::meta::ClusterMap;

impl Node {
    /// How this node and its shards are.
    pub fn status(&self, now: Time) -> Status {
        self.status_with(now, self.store.shared())
    }

    /// The same without the shards of buckets and topics, of which there may be thousands.
    pub fn summary(&self, now: Time) -> Status {
        self.status_with(now, FOUNDING.iter().filter_map(|(id, _)| self.store.replicas.get(id)))
    }

    fn status_with<'a>(&self, now: Time, shards: impl Iterator<Item = &'a Replica>) -> Status {
        let local = self.store.replicas.get(&local_shard(self.core.me));
        Status {
            cluster: self.core.identity.cluster,
            node: self.core.me,
            incarnation: self.core.identity.incarnation,
            version: self.core.boot.version.clone(),
            cluster_version: self.cluster.map.is_formed().then(|| self.cluster.map.version()),
            uptime_ms: now.mono.since(self.core.boot.started) / base::time::MILLISECOND,
            nodes: self.node_statuses(now),
            shards: shards.map(|shard| status::status(shard, self.core.me)).collect(),
            leaderless_loading: local.is_some_and(status::is_recovering),
            default_replicas: self.cluster.map.default_replicas(),
            disk_full: self.core.disk_full(),
            time_ahead_ms: self.skew.map_or(0, |skew| skew.ahead_ms),
            damaged_segments: self.damaged_segments(),
            expiry_lag_ms: {
                let led = self.store.replicas.values().filter(|replica| replica.leads());
                led.map(|replica| replica.data.sweeper.lag_ms).max().unwrap_or(0)
            },
            expired_keys: self.core.expired_keys,
            evicted_keys: self.core.evicted_keys.values().sum(),
            caches: self.cache_statuses(),
            rows_visited: self.core.engine.stats().rows_visited,
            requests_waiting: self.router.clients.waiting() as u64,
            memory_bytes: (self.core.engine.memory_bytes()
                + self.core.collections.journal_bytes()
                + self.store.history_bytes()) as u64,
            unflushed_bytes: self.core.engine.unflushed_bytes() as u64,
            memtables_full: self.core.memtables_full(),
            disk: self.disk_status(),
            ids: self.tasks.ids.counts,
        }
    }

    fn disk_status(&self) -> DiskStatus {
        let tables = self.core.tables.stats;
        DiskStatus {
            pressure: self.core.pressure(),
            paced_writes: self.core.throttle.paced,
            tables_bytes: tables.disk_bytes,
            garbage_bytes: tables.garbage_bytes,
            runs: tables.runs as u64,
            flushed_bytes: tables.flushed_bytes,
            merged_bytes: tables.merged_bytes,
            split_bytes: self.tasks.splits.copied_bytes,
            damage: self.core.tables.damage.clone(),
        }
    }

    /// How many damaged segment files this node has found since it started.
    pub fn damaged_segments(&self) -> u64 {
        self.core.files.damaged
    }

    /// Root's map with the entries that this node has cached.
    pub fn map(&self) -> &ClusterMap {
        &self.cluster.map
    }

    /// Whether this node takes no more requests, and is about to end.
    pub fn is_stopping(&self) -> bool {
        self.core.stopping
    }

    /// Whether this node has heard from no majority of the voters for about a second. Requests that
    /// need the other nodes fail at once then.
    pub fn is_cut_off(&self) -> bool {
        self.router.isolation.is_cut_off()
    }

    /// Whether full disks make some shard of the services refuse what is not essential.
    pub fn services_lack_room(&self) -> bool {
        self.store.disk_space.services_lack_room
    }

    /// Whether a node has lately answered this one's heartbeats.
    pub fn hears(&self, node: NodeId, now: Time) -> bool {
        self.is_live(node, now)
    }

    /// What was done here for want of room.
    pub fn room_counts(&self) -> RoomCounts {
        self.store.room_counts()
    }

    /// Its replicas, in order of their shards.
    pub fn observe(&self) -> impl Iterator<Item = Observed> {
        self.store.replicas.values().map(status::observe)
    }

    /// Whether all copies of buckets without a leader are where they are to be, as far as this node knows.
    pub fn copies_rest(&self) -> bool {
        let members = self.cluster.map.members();
        let mut buckets =
            self.cluster.map.buckets.values().filter(|it| it.agrees && !it.name.is_empty());
        buckets.all(|it| it.next.is_empty() && it.members == members)
    }

    fn node_statuses(&self, now: Time) -> Vec<NodeStatus> {
        let founders = self.core.identity.members.iter().map(|(node, address)| NodeStatus {
            node: *node,
            address: address.clone(),
            ..NodeStatus::default()
        });
        let mut nodes: Vec<NodeStatus> =
            founders.filter(|status| self.is_unknown(status.node)).collect();
        nodes.extend(self.cluster.map.nodes.values().map(|record| NodeStatus {
            node: record.node,
            incarnation: record.incarnation,
            address: record.peer_address.clone(),
            client_address: record.client_address.clone(),
            draining: self.cluster.map.draining.contains(&record.node),
            shards_left: self.view().spans_left(record.node) as u64
                + u64::from(self.view().hands_over(record.node)),
            zone: self.cluster.map.zone_of(record.node).to_owned(),
            ..NodeStatus::default()
        }));
        for status in &mut nodes {
            status.live = self.is_live(status.node, now);
            status.disk_full = self.store.disk_space.is_full(&self.core, status.node);
            let disk = self.core.throttle.peers.get(&status.node);
            status.is_damaged = disk.is_some_and(|disk| disk.is_damaged)
                || status.node == self.core.me && self.core.tables.damage.is_some();
            status.is_outdated = self.core.roster.is_outdated(status.node);
            status.clock_offset_ms = self.clock_offset_ms(status.node, now);
        }
        nodes.sort_by_key(|status| status.node);
        nodes
    }

    /// Whether a founder is in no map yet.
    fn is_unknown(&self, node: NodeId) -> bool {
        !self.cluster.map.nodes.contains_key(&node) && !self.cluster.map.is_removed(node)
    }

    fn is_live(&self, node: NodeId, now: Time) -> bool {
        node == self.core.me || self.core.liveness.supported_by(node, now.mono).is_some()
    }

    fn clock_offset_ms(&self, node: NodeId, now: Time) -> Option<i64> {
        let theirs = self.core.liveness.clock_of(node, now.mono)?.0 as i128;
        Some(((theirs - i128::from(now.wall.0)) / 1_000_000) as i64)
    }
}
