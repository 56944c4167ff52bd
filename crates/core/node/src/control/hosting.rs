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
use state::meta::{FormerSpans, SpanRecord};

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Hosting {
    /// Replicas may be missing here, or may have to be dropped.
    pub needs_check: bool,
}

impl Hosting {
    /// Checks all shards that are in the map or have a replica here.
    pub fn check(&mut self, cx: &mut Context) {
        let unlisted = cx.store.replicas.keys().filter(|id| !cx.cluster.has_shard(**id));
        let all: Vec<ShardId> = cx.cluster.map.spans.keys().chain(unlisted).copied().collect();
        self.needs_check = false;
        self.check_shards(cx, &all);
    }

    /// Creates the first replicas of these shards, and drops the replicas that are no longer needed.
    pub fn check_shards(&mut self, cx: &mut Context, shards: &[ShardId]) {
        if cx.cluster.map.given == 0 || cx.core.stopping {
            return;
        }
        cx.core.work.shards += shards.len();
        let me = cx.core.home();
        let (here, absent): (Vec<ShardId>, Vec<ShardId>) =
            shards.iter().partition(|id| cx.store.replicas.contains_key(id));
        let spans = absent.iter().filter_map(|id| cx.cluster.map.spans.get(id));
        let wanted: Vec<SpanRecord> =
            spans.filter(|span| span.founder_at(me).is_some()).cloned().collect();
        let leaving: Vec<ShardId> = here.iter().copied().filter(|id| leaves(cx, *id)).collect();
        let unknown: Vec<ShardId> =
            here.into_iter().filter(|id| cx.cluster.lacks_entry(*id)).collect();
        let has_changes = !wanted.is_empty() || !leaving.is_empty();
        self.needs_check |= has_changes || !unknown.is_empty();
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
}

/// Whether the shard of a replica is gone, or has removed it.
fn leaves(cx: &Context, id: ShardId) -> bool {
    let Some(span) = cx.cluster.map.spans.get(&id) else { return cx.cluster.was_dropped(id) };
    let shard = &cx.store.replicas[&id];
    let replica = shard.data.descriptor.replica;
    span.home_of(replica).is_none()
        && cx.cluster.leaders.has_removed(id, shard.member.raft.term(), replica)
}

/// Tells replicas and requests what has changed in the records of their shards.
pub(crate) fn follow_spans(cx: &mut Context, former: &FormerSpans) {
    for (id, before) in former {
        let span = cx.cluster.map.spans.get(id);
        if before.as_ref().map(|it| it.from) != span.map(|it| it.from) {
            cx.router.clients.keys_moved();
        }
        if let Some(span) = span
            && let Some(shard) = cx.store.replicas.get_mut(id)
        {
            shard.data.begins_empty.get_or_insert(span.from.is_some());
        }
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
