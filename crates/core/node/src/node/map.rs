//! The cluster's map as a node knows it, and how it learns of a newer one.
//!
//! The map (who the members are, and which life of which data directory each of them is) is the state
//! of the meta shard, and a node that keeps up knows it from there. But a node lets in only those lives
//! that it knows. So one that was away while another was replaced could learn of that only from a
//! leader that is not the newcomer:
//!
//! ```text
//! n3 is away; n2's disk is lost, and n2 is replaced: life 7 is dead, life 8 is pinned
//! n2 (life 8) leads the meta shard; n3 comes back and knows life 7
//! n2 -> n3   refused: "known with incarnation 7"          ... and so no append ever arrives
//! n1 -> n3   let in; Directory { index 41, n2 is life 8 } ... now n2 is let in as well
//! ```
//!
//! So whoever is let in says what it knows: when a link comes up, and whenever the members have changed.
//!
//! What is sent was committed and applied somewhere, and is named by the index of the meta shard's log
//! that it was the state at. A higher index wins, whether it comes from the own replica or from a peer:
//! an older map never takes a newer one's place, and a life that is dead in one is dead in all that
//! follow it. What was learned from a peer is not kept on disk. Whoever starts again asks again.
//!
//! The map may list thousands of shards. While it follows the own replica, a command about shards or
//! buckets costs only the records that it changes (see [`state::meta::Delta`]).

use super::Node;
use crate::cluster::Cluster;
use crate::control::hosting;
use crate::core::effect::Effect;
use crate::core::peer::{Message, Size};
use crate::core::shard_ids::META;
use crate::tasks::index::{self, peers};
use algorithms::liveness;
use base::{Incarnation, Index, NodeId, ShardId};
use state::Machine;
use state::meta::{ClusterMap, FormerSpans};
use std::collections::BTreeMap;

/// So many entries beyond its capacity may stay in the cache until the next housekeeping.
const CACHE_SLACK: usize = 1_024;

impl Node {
    /// The own replica of the meta shard has applied something, or was loaded.
    pub(super) fn map_changed(&mut self) {
        let meta = self.store.replicas.get_mut(&META);
        let Some(meta) = meta.filter(|meta| meta.data.loading.is_none()) else { return };
        let delta = meta.with_driver(&mut self.core, |driver, _| driver.take_delta());
        let delta = delta.filter(|_| self.cluster.follows_replica);
        self.cluster.follows_replica = false;
        let meta = &self.store.replicas[&META];
        let (index, Machine::Meta(map)) = (meta.applied(), &meta.data.machine) else { return };
        if self.is_outdated(index, map) {
            return;
        }
        match delta {
            Some(delta) if delta.is_empty() => self.cluster.map_at = index,
            Some(delta) => {
                self.cluster.map_at = index;
                let former = self.cluster.follow_delta(map, &delta);
                self.core.version = self.cluster.map.version();
                self.spans_changed(&former);
                let changed: Vec<ShardId> = former.into_keys().collect();
                self.with_control(|control, cx| control.hosting.check_shards(cx, &changed));
            }
            None => self.take_map(index, map.clone()),
        }
        self.cluster.follows_replica = true;
        self.with_tasks(|tasks, cx| tasks.catalog.retry(cx));
    }

    /// A peer knows the map as of `index`.
    pub(super) fn learn_map(&mut self, index: Index, map: ClusterMap) {
        if !self.is_outdated(index, &map) {
            self.cluster.follows_replica = false;
            self.take_map(index, map);
            self.with_tasks(|tasks, cx| tasks.catalog.retry(cx));
        }
    }

    fn is_outdated(&self, index: Index, map: &ClusterMap) -> bool {
        // A new node replays the cluster's history, in which others have lives that are over by now.
        index < self.cluster.map_at || map.is_before(self.core.me, self.core.identity.incarnation)
    }

    /// Replaces the whole map, which visits every shard.
    fn take_map(&mut self, index: Index, map: ClusterMap) {
        self.cluster.map_at = index;
        self.core.work.shards += map.spans.len();
        if map == *self.cluster.root() {
            return;
        }
        let before = self.cluster.follow_root(map, self.core.me);
        self.core.version = self.cluster.map.version();
        let (nodes, dead) = (&self.cluster.map.nodes, &self.cluster.map.dead);
        let members_changed = *nodes != before.nodes || *dead != before.dead;
        if !before.caches.is_empty() {
            self.limit_all_caches();
        }
        // Who is removed hears of it before the link is closed.
        for (node, record) in before.nodes {
            if !self.cluster.map.nodes.contains_key(&node) && self.core.roster.is_linked(node) {
                self.core.roster.bid_farewell(record, self.core.now.mono);
                self.tell_map(node);
            }
        }
        self.tell_peers();
        // Until its leader reports again, a merged shard counts with the bytes of both.
        let Cluster { map, sizes, .. } = &mut self.cluster;
        for (from, into) in before.merges.iter().filter(|(from, _)| !map.spans.contains_key(from)) {
            let bytes = sizes.remove(from).map_or(0, |size| size.bytes);
            sizes.entry(*into).or_insert(Size { shard: *into, ..Size::default() }).bytes += bytes;
        }
        let former = self.cluster.map.spans_changed_since(before.spans);
        self.spans_changed(&former);
        self.with_control(|control, cx| control.hosting.check(cx));
        self.with_tasks(|tasks, cx| tasks.leaderless.map_changed(cx));
        if self.cluster.map.is_removed(self.core.me) {
            tracing::warn!(node = %self.core.me, "removed from the cluster: stopping permanently");
            return self.with_control(|control, cx| control.shutdown.begin(cx));
        }
        // Buckets and shards, which change more often and may be thousands, all have from their own replica.
        if members_changed {
            let links: Vec<NodeId> = self.core.roster.linked().collect();
            links.into_iter().for_each(|node| self.tell_map(node));
        }
    }

    /// Tells replicas and requests of the shards whose records have changed.
    fn spans_changed(&mut self, former: &FormerSpans) {
        if !self.cluster.map.caches.is_empty() {
            self.limit_all_caches();
        }
        self.with_control(|_, cx| {
            hosting::follow_spans(cx, former);
            if cx.cluster.map.has_meta_shards() {
                let is_new = |id: &ShardId| former[id].is_none() && cx.cluster.has_shard(*id);
                let added: Vec<ShardId> = former.keys().copied().filter(is_new).collect();
                peers::ask_for_leaders(cx, &added);
                cx.cluster.shards_left.retain(|node, _| cx.cluster.map.draining.contains(node));
                cx.router.parked.stir();
            }
        });
    }

    /// Entries were added to the map, or shards were found to be gone.
    pub(super) fn entries_changed(&mut self) {
        self.control.hosting.needs_check = true;
        self.router.parked.stir();
        self.with_tasks(|tasks, cx| {
            tasks.catalog.retry(cx);
            if cx.cluster.cache.len() > cx.core.options.cached_ranges_max + CACHE_SLACK {
                index::trim_cache(cx);
            }
        });
    }

    /// Starts the lookups that requests wait for, and dispatches the requests to the Meta shards.
    pub(super) fn advance_index(&mut self) {
        if self.cluster.wants_entries() {
            self.with_tasks(|tasks, cx| tasks.index.look_up(cx));
        }
        for request in std::mem::take(&mut self.tasks.index.requests) {
            self.dispatch_now(request);
            self.router.parked.stir(); // The next turn follows at once, and takes it further.
        }
    }

    /// Tells a peer what is known here, if anything is.
    pub(super) fn tell_map(&mut self, node: NodeId) {
        if !self.cluster.map.nodes.is_empty() {
            let (index, map) = (self.cluster.map_at, Box::new(self.cluster.root().clone()));
            self.core.send(node, &Message::Directory { index, map });
        }
    }

    /// Tells the driver whom to connect with, and liveness whom to hear.
    pub(super) fn tell_peers(&mut self) {
        let mut peers = BTreeMap::new();
        let members = self
            .core
            .identity
            .members
            .iter()
            .filter(|(node, _)| !self.cluster.map.is_removed(**node));
        for (node, address) in members {
            peers.insert(*node, (Incarnation::default(), address.clone()));
        }
        for record in self.cluster.map.nodes.values().chain(self.core.roster.leaving()) {
            peers.insert(record.node, (record.incarnation, record.peer_address.clone()));
        }
        peers.remove(&self.core.me);
        let nodes = peers.keys().copied().collect();
        self.core.step_liveness(liveness::Input::Peers(nodes));
        self.core.effects.push(Effect::Peers(peers));
    }
}
