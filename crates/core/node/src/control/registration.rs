//! Keeps this node's record in the cluster map true.

use crate::cluster::first_map;
use crate::core::peer::{Forwarded, Message};
use crate::core::shard_ids::META;
use crate::core::{Caller, Core};
use crate::tasks::Context;
use api::{Call, Consistency};
use base::ClusterVersion;
use state::Command;
use state::meta::{self, NodeRecord};

/// The leader of `meta` writes the first map, and raises that of an older release to the previous
/// release's level. Every node writes its own record whenever the map has it wrong. Nobody waits for
/// the outcome, since the next round checks again.
pub(crate) fn tend(cx: &mut Context) {
    let Some(meta) = cx.store.replicas.get(&META) else { return };
    if meta.data.loading.is_some() || cx.core.stopping {
        return;
    }
    let version =
        if agrees_to_finalize(cx) { ClusterVersion::LATEST } else { cx.cluster.map.version() };
    let (nodes, own) = (&cx.cluster.map.nodes, own_record(cx.core, version));
    let level = ClusterVersion::PREVIOUS.level();
    // Level 0 means that a founder has yet to register.
    if meta.leads() && (1..level).contains(&cx.cluster.map.apply_level) {
        cx.store.propose(META, Command::Meta(Box::new(meta::Command::Finalize { level })));
    } else if nodes.is_empty() {
        if meta.leads() {
            cx.store.propose(META, Command::Meta(Box::new(first_map(&cx.core.identity))));
        }
    } else if nodes.get(&cx.core.me).is_none_or(|known| differs(known, &own)) {
        if meta.leads() {
            cx.store.propose(META, Command::Meta(Box::new(meta::Command::Register(own))));
        } else if let Some(leader) = meta.member.leader.filter(|leader| *leader != cx.core.me) {
            let request = Forwarded {
                conn: Caller::Nobody.conn(),
                seq: 0,
                wait_ms: 0,
                consistency: Consistency::Strong,
                call: Call::Register(Box::new(own)),
                trace: None,
            };
            cx.core.send(
                leader,
                &Message::Forward { shard: META, term: meta.member.raft.term(), request },
            );
        }
    }
}

/// An upgrade is finalized when every node's record names the new version. The previous release writes
/// its own version there, so the wait begins again after a rollback.
fn agrees_to_finalize(cx: &Context) -> bool {
    let (core, map) = (&*cx.core, &cx.cluster.map);
    let has_agreed = |own: &NodeRecord| own.apply_level == ClusterVersion::LATEST.level();
    // While the log is replayed, an old cluster has no level yet either.
    let is_new_cluster = map.apply_level == 0 && cx.store.replicas[&META].is_caught_up();
    core.options.finalizes
        && (core.boot.started + core.options.finalize_after <= core.now.mono
            || is_new_cluster
            || map.nodes.get(&core.me).is_some_and(has_agreed))
}

fn own_record(core: &Core, version: ClusterVersion) -> NodeRecord {
    NodeRecord {
        node: core.me,
        incarnation: core.identity.incarnation,
        peer_address: core.identity.members.get(&core.me).cloned().unwrap_or_default(),
        client_address: core.boot.client_address.clone(),
        protocol_min: 1,
        protocol_max: 1,
        apply_level: version.level(),
        ..NodeRecord::default()
    }
}

fn differs(known: &NodeRecord, own: &NodeRecord) -> bool {
    known.incarnation != own.incarnation
        || known.client_address != own.client_address
        || known.apply_level != own.apply_level
}
