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

use super::Node;
use crate::control::hosting;
use crate::core::effect::Effect;
use crate::core::peer::{Message, Size};
use crate::core::shard_ids::META;
use crate::tasks::index::{self, peers};
use base::{Incarnation, Index, NodeId, ShardId};
use protocols::liveness;
use state::Machine;
use state::meta::ClusterMap;
use std::collections::BTreeMap;

/// So many entries beyond its capacity may stay in the cache until the next housekeeping.
const CACHE_SLACK: usize = 1_024;

impl Node {
    /// The own replica of the meta shard has applied something, or was loaded.
    pub(super) fn map_changed(&mut self) {
        let Some(meta) = self.store.replicas.get(&META).filter(|meta| meta.data.loading.is_none())
        else {
            return;
        };
        if let Machine::Meta(map) = &meta.data.machine {
            self.learn_map(meta.applied(), map.clone());
        }
    }

    /// Somebody knows the map as of `index`.
    pub(super) fn learn_map(&mut self, index: Index, map: ClusterMap) {
        // A new node replays the cluster's history, in which others have lives that are over by now.
        if index < self.cluster.map_at
            || map.is_before(self.core.me, self.core.identity.incarnation)
        {
            return;
        }
        self.cluster.map_at = index;
        if map == *self.cluster.root() {
            return self.with_tasks(|tasks, cx| tasks.catalog.retry(cx));
        }
        let before = self.cluster.follow_root(map, self.core.me);
        let (nodes, dead) = (&self.cluster.map.nodes, &self.cluster.map.dead);
        let members_changed = *nodes != before.nodes || *dead != before.dead;
        // Who is removed hears of it before the link is closed.
        for (node, record) in before.nodes {
            if !self.cluster.map.nodes.contains_key(&node) && self.core.roster.is_linked(node) {
                self.core.roster.bid_farewell(record, self.core.now.mono);
                self.tell_map(node);
            }
        }
        self.tell_peers();
        let (tasks, control, mut cx) = self.parts();
        // Until its leader reports again, a merged shard counts with the bytes of both.
        for (from, into) in
            before.merges.iter().filter(|(from, _)| !cx.cluster.map.spans.contains_key(from))
        {
            let bytes = cx.cluster.sizes.remove(from).map_or(0, |size| size.bytes);
            cx.cluster
                .sizes
                .entry(*into)
                .or_insert(Size { shard: *into, ..Size::default() })
                .bytes += bytes;
        }
        hosting::follow_spans(&mut cx, &before.spans);
        if cx.cluster.map.has_meta_shards() {
            let is_new = |id: &ShardId| !before.spans.contains_key(id);
            let added: Vec<ShardId> = cx.cluster.map.spans.keys().copied().filter(is_new).collect();
            peers::ask_for_leaders(&mut cx, &added);
            cx.cluster.shards_left.retain(|node, _| cx.cluster.map.draining.contains(node));
            cx.router.parked.stir();
        }
        control.hosting.check(&mut cx);
        tasks.leaderless.map_changed(&mut cx);
        tasks.catalog.retry(&mut cx);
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
