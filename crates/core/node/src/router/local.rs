//! Requests for a node's local shard, which holds its replicas of leaderless buckets. The node is the
//! shard's only member, so a write is committed as soon as its own disk has it.

use super::Context;
use crate::core::Origin;
use crate::core::shard_ids::local_shard;
use crate::replica::scan::Wanted;
use crate::replica::{Pacing, Read, Waiter, Walk};
use api::{Call, Consistency};
use base::{Failure, Mono, NotDone, Refusal};
use state::Command;
use state::kv::Bucket;
use state::kv::scan::{self, WalkRequest};

/// Executes a request on the local shard. For a Paxos bucket, `epoch` says which members the caller
/// knows.
pub(crate) fn execute(cx: &mut Context, origin: Origin, until: Mono, epoch: u64, mut call: Call) {
    if let Call::Walk(request @ WalkRequest { walk: scan::Walk::Snapshot { .. }, .. }) = call {
        return cx.store.scans.snapshot_step(cx.core, origin, request);
    }
    let id = local_shard(cx.core.me);
    let ready = cx.store.replicas.get(&id).is_some_and(|shard| shard.member.raft.takes_proposals());
    let bucket = match &call {
        Call::LeaderlessStep(step) => step.bucket(),
        Call::Kv(batch) => batch.ops.first().map_or(Bucket(0), |(bucket, _)| *bucket),
        Call::Walk(request) => request.bucket,
        _ => Bucket(0),
    };
    let foreign_places = state::leaderless::agrees(bucket) && !may_accept(cx, bucket, epoch);
    let refusal = match &mut call {
        _ if !ready || foreign_places => Some(NotDone::LeaderChanged),
        Call::LeaderlessStep(_) if cx.store.emptied_buckets.contains(&bucket.0) => {
            Some(NotDone::NoQuorum)
        }
        Call::LeaderlessStep(step)
            if step.grows() && !cx.store.disk_space.has_room(cx.core, &cx.store.replicas[&id]) =>
        {
            Some(NotDone::DiskFull)
        }
        _ => None,
    };
    if let Some(why) = refusal {
        return cx.core.reply(origin, Err(Failure::NotDone(why)));
    }
    if let Call::LeaderlessStep(step) = &mut call {
        step.is_of(cx.core.identity.incarnation.0);
    }
    let shard = cx.store.replicas.get_mut(&id).expect("just seen");
    let consistency = Consistency::Strong;
    match call {
        Call::LeaderlessStep(step) => {
            let pacing =
                if step.grows() { Pacing::Always { until } } else { Pacing::WhenFull { until } };
            shard.submit(cx.core, origin, Command::Leaderless(step), pacing);
        }
        Call::Kv(batch) if !batch.writes() => {
            let read = Read { origin, batch, consistency, until, first_run: None, ticket: None };
            shard.wait(Waiter::Read(read), consistency);
        }
        Call::Walk(request) => {
            let request = Wanted::Walk(request);
            shard.wait(Waiter::Walk(Walk { origin, request, until }), consistency);
        }
        _ => cx.core.reply(
            origin,
            Err(Failure::Refused(Refusal::Unsupported("not for a node's own shard"))),
        ),
    }
}

/// Whether the caller knows the same members of a Paxos bucket, and this incarnation is one of
/// them.
fn may_accept(cx: &Context, bucket: Bucket, epoch: u64) -> bool {
    let Some(record) = cx.cluster.map.buckets.get(&bucket.0) else { return false };
    let (me, life) = (cx.core.me, cx.core.identity.incarnation);
    let members = [&record.members, &record.next];
    record.epoch == epoch && members.iter().any(|members| members.get(&me) == Some(&life))
}
