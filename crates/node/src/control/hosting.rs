//! Creates and drops this node's replicas of buckets and topics, as the map says.
//!
//! The first replicas of a shard are created as soon as the map names them. A later one begins empty
//! when the shard's leader contacts it. A replica is dropped once the leader has removed it.
//!
//! **No replica is created twice**, because one that was dropped has forgotten how it voted. A node
//! that starts may have an old map, by which it should still have such a replica, or not yet have one
//! that it has. So it creates and drops none until its map is as new as the cluster's was at its start.

use crate::core::shard_ids::is_dynamic;
use crate::tasks::Context;
use base::{Membership, ReplicaId, ShardId};
use state::ShardKind;
use state::meta::{GIVEN_FIRST, SpanRecord};
use std::collections::BTreeMap;

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Hosting {
    /// Replicas may be missing here, or may have to be dropped.
    pub needs_check: bool,
}

impl Hosting {
    /// Creates the first replicas of new shards, and drops the replicas that are no longer needed.
    pub fn check(&mut self, cx: &mut Context) {
        if cx.cluster.map.given == 0 || cx.core.stopping {
            return;
        }
        let me = cx.core.home();
        let founds = |span: &&SpanRecord| {
            !cx.store.replicas.contains_key(&span.shard) && span.founder_at(me).is_some()
        };
        let wanted: Vec<SpanRecord> =
            cx.cluster.map.spans.values().filter(founds).cloned().collect();
        let leaving = self.leaving(cx);
        let here = cx.store.replicas.keys().copied();
        let unknown: Vec<ShardId> = here.filter(|id| cx.cluster.lacks_entry(*id)).collect();
        let has_changes = !wanted.is_empty() || !leaving.is_empty();
        self.needs_check = has_changes || !unknown.is_empty();
        cx.cluster.cache.wanted_shards.extend(unknown);
        if has_changes && cx.knows_map() {
            wanted.iter().for_each(|span| self.create(cx, span));
            for id in leaving {
                if cx.store.drop_replica(cx.core, id) {
                    cx.router.parked.forget(id);
                }
            }
        }
    }

    fn create(&mut self, cx: &mut Context, span: &SpanRecord) {
        let me = cx.core.home();
        let replica = span.founder_at(me).expect("it was looked at");
        let membership = Membership::of_voters(span.founders.clone());
        cx.store.create_replica(
            cx.core,
            &cx.cluster.map,
            (span.shard, span.kind()),
            replica,
            membership,
        );
    }

    /// The replicas whose shard is gone, or has removed them.
    fn leaving(&self, cx: &Context) -> Vec<ShardId> {
        let given = ShardId(GIVEN_FIRST)..=ShardId(cx.cluster.map.given);
        let here =
            cx.store.replicas.range(given).map(|(id, shard)| (*id, shard.data.descriptor.replica));
        let leaves = |(id, replica): &(ShardId, ReplicaId)| match cx.cluster.map.spans.get(id) {
            None => cx.cluster.was_dropped(*id),
            Some(span) => {
                let term = cx.store.replicas[id].member.raft.term();
                span.home_of(*replica).is_none()
                    && cx.cluster.leaders.has_removed(*id, term, *replica)
            }
        };
        here.filter(leaves).map(|(id, _)| id).collect()
    }
}

/// Tells replicas and requests what has changed in the records of their shards.
pub(crate) fn follow_spans(cx: &mut Context, before: &BTreeMap<ShardId, SpanRecord>) {
    for (id, span) in cx.cluster.map.spans.iter().filter(|(id, span)| before.get(id) != Some(span))
    {
        if before.get(id).is_none_or(|before| before.from != span.from) {
            cx.router.clients.keys_moved();
        }
        if let Some(shard) = cx.store.replicas.get_mut(id) {
            shard.data.begins_empty.get_or_insert(span.from.is_some());
        }
    }
    if before.keys().any(|id| !cx.cluster.has_shard(*id)) {
        cx.router.clients.keys_moved();
    }
}

/// Creates a replica that a shard's leader has contacted, if this node is to have it.
pub(crate) fn join_if_wanted(cx: &mut Context, id: ShardId, kind: ShardKind, replica: ReplicaId) {
    if cx.cluster.lacks_entry(id) {
        cx.cluster.cache.wanted_shards.insert(id);
    }
    let identity = &cx.core.identity;
    let has_joined = replica == ReplicaId(identity.incarnation.0) && !identity.founder;
    if has_joined && !is_dynamic(id) || cx.view().joins_span(id, replica) && cx.knows_map() {
        tracing::info!(node = %cx.core.me, shard = %id, "hosting replica {replica}");
        cx.store.create_replica(
            cx.core,
            &cx.cluster.map,
            (id, kind),
            replica,
            Membership::default(),
        );
    }
}
