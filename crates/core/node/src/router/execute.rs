//! A request has arrived at the replica that is to execute it.

use super::{Context, local};
use crate::cluster::first_map;
use crate::core::peer::Forwarded;
use crate::core::shard_ids::{META, is_dynamic, local_shard};
use crate::core::{BUSY, Origin, TRY_AGAIN};
use crate::machine::log::LogQuery;
use crate::replica::disk_space::is_of_archivers;
use crate::replica::scan::{Postponed, Wanted};
use crate::replica::{Pacing, Read, Waiter, Walk};
use algorithms::raft::{Feed, Progress};
use api::leaderless::Ask;
use api::trace::Step;
use api::{Call, Consistency, Reply, log, tree};
use base::{Failure, Mono, NodeId, NotDone, ShardId};
use state::ShardKind;
use state::kv;
use state::kv::scan::{SnapshotStep, Walk as Sought, WalkRequest};
use state::machine::Command;
use std::time::Duration;
use topic_log::Query;

/// An essential write that costs no more than a few small keys is never delayed.
const LEASE_COST_MAX: usize = 2;

/// Executes a request that another node has forwarded to the leader of `term`.
pub(crate) fn forwarded(
    cx: &mut Context,
    from: NodeId,
    id: ShardId,
    term: base::Term,
    request: Forwarded,
) {
    cx.core.work.forwarded += 1;
    let origin = Origin::Peer(from, request.conn, request.seq);
    if let Some(context) = request.trace {
        cx.core.traces.join(origin, context);
    }
    if id == local_shard(cx.core.me) {
        let until = cx.core.now.mono + Duration::from_millis(request.wait_ms);
        return local::execute(cx, origin, until, term.0, request.call);
    }
    let open = cx.store.replicas.get(&id).is_some_and(|replica| {
        replica.member.raft.takes_proposals() && replica.member.raft.term() == term
    });
    if !open {
        // Never taken up under another leadership: a later request of the same connection may
        // have overtaken this one.
        return cx.core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
    }
    let until = cx.core.now.mono + Duration::from_millis(request.wait_ms);
    execute(cx, id, origin, request.consistency, until, request.call);
}

/// Executes a request on a replica of this node; a write only at the leader. Nobody waits for the
/// answer after `until`.
pub(crate) fn execute(
    cx: &mut Context,
    id: ShardId,
    origin: Origin,
    consistency: Consistency,
    until: Mono,
    call: Call,
) {
    let is_disk_full = !cx.store.disk_space.has_room(cx.core, &cx.store.replicas[&id])
        && !is_of_archivers(&cx.cluster.map, id);
    let pacing = match admit(cx, id, until, &call, is_disk_full) {
        Ok(pacing) => pacing,
        Err(why) => return cx.core.reply(origin, Err(why)),
    };
    if matches!(call, Call::NodeReplace { .. }) && cx.cluster.map.nodes.is_empty() {
        // An operator may be faster than the first map, without which no node is known.
        cx.store.propose(META, Command::Meta(Box::new(first_map(&cx.core.identity))));
    }
    if let Call::Members(command) = &call
        && let Some(refusal) = cx.view().objection(command)
    {
        return cx.core.reply(origin, Err(Failure::Refused(refusal)));
    }
    let mut call = call;
    if let Call::Members(command) = &mut call {
        cx.cluster.place_new(cx.core, cx.store, command);
        match cx.cluster.map.with_entries((**command).clone()) {
            Some(complete) => **command = complete,
            None => return cx.core.reply(origin, Err(TRY_AGAIN)),
        }
    }
    if let Call::Leaderless(ask) = &call {
        return cx.core.reply(origin, list(cx, ask));
    }
    if cx.core.traces.any() {
        let step = if !call.describe().writes() { Step::Read } else { Step::Queue };
        cx.core.takes_step(origin, Some(step));
    }
    let replica = cx.store.replicas.get_mut(&id).expect("the caller found it");
    replica.data.is_disk_full = is_disk_full;
    if let Call::Kv(batch) = &call
        && is_dynamic(id)
        && let Some((_, key)) = kv::keys(batch).next()
    {
        replica.samples.note(key);
    }
    if !replica.data.caches.is_empty() {
        replica.touch(cx.core, &call);
    }
    let mut propose = |command| replica.submit(cx.core, origin, command, pacing);
    match call {
        Call::Kv(batch) if batch.writes() => propose(Command::Kv(batch)),
        Call::Kv(batch) if batch.is_large() => {
            if consistency == Consistency::Strong {
                // It reads as of a stamp, by which all has ended that has by now. That is a write of
                // the same connection, so it comes first; its answer is for nobody.
                replica.submit(cx.core, origin.beside(), Command::Stamp, Pacing::Never);
            }
            let request = Wanted::Read(batch);
            replica.wait(Waiter::Walk(Walk { origin, request, until }), consistency);
        }
        Call::Kv(batch) => {
            let read = Read { origin, batch, consistency, until, first_run: None, ticket: None };
            replica.wait(Waiter::Read(read), consistency);
        }
        Call::Walk(WalkRequest { walk: Sought::Snapshot { view, step }, bucket }) => match step {
            SnapshotStep::Open { ms } => {
                let walk = Sought::Snapshot { view, step };
                let request = Wanted::Walk(WalkRequest { bucket, walk });
                replica.pause_writes(cx.core, Walk { origin, request, until }, ms);
            }
            _ => replica.resume_writes(cx.core, origin, view),
        },
        Call::Walk(request) if consistency == Consistency::Strong && lists_keys(&request) => {
            cx.store.scan_keys(cx.core, Postponed { shard: id, origin, request, until });
        }
        Call::Walk(request) => {
            let request = Wanted::Walk(request);
            replica.wait(Waiter::Walk(Walk { origin, request, until }), consistency);
        }
        Call::Watch(watch) if watch.after.is_some() => replica.watch(cx.core, origin, *watch),
        Call::Watch(_) => {
            let request = Wanted::Version;
            replica.wait(Waiter::Walk(Walk { origin, request, until }), consistency);
        }
        Call::Once { session, number, batch } => {
            propose(Command::Once { session, number, batch });
        }
        Call::SessionOpen { ttl_ms } => {
            propose(Command::SessionOpen { ttl_ms });
        }
        Call::SessionClose { session } => {
            propose(Command::SessionClose { session });
        }
        Call::Id(command) => propose(Command::Id(command)),
        Call::HashMark => propose(Command::HashMark),
        Call::Mark { .. } => propose(Command::Stamp),
        Call::NodeReplace { node, incarnation } => {
            let command = state::meta::Command::Replace { node, incarnation };
            propose(Command::Meta(Box::new(command)));
        }
        Call::Register(record) => {
            let command = state::meta::Command::Register(*record);
            propose(Command::Meta(Box::new(command)));
        }
        Call::Members(command) => propose(Command::Meta(command)),
        Call::Tree(call) => match *call {
            tree::Call::Command(command) => propose(Command::Tree(Box::new(command))),
            tree::Call::Sync => replica.wait(Waiter::Sync(origin), Consistency::Strong),
            _ => {
                let why = "the tree is read where its client is connected";
                cx.core.reply(origin, Err(Failure::Refused(base::Refusal::Invalid(why))));
            }
        },
        Call::TwoPhase { step, .. } => propose(Command::TwoPhase(step)),
        Call::Inquiry(inquiry) => replica.inquire(cx.core, origin, *inquiry),
        Call::Log(call) => {
            let (log, query) = match *call {
                log::Call::Write(_, write) if id != META => {
                    return propose(Command::Log(None, Box::new(write)));
                }
                // At `meta`, any request only asks whether its log exists.
                log::Call::Write(log, _) => (log, Query::Bounds),
                log::Call::Query(log, query) => (log, query),
                log::Call::List(_) => return cx.core.reply(origin, Err(TRY_AGAIN)),
            };
            replica.wait(Waiter::Log(LogQuery { origin, log, query }), Consistency::Strong);
        }
        Call::Transfer { to, .. } => transfer(cx, id, origin, to),
        Call::Status
        | Call::Ids { .. }
        | Call::Channel(_)
        | Call::Leaderless(_)
        | Call::LeaderlessStep(_)
        | Call::Token(_) => {
            cx.core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
        }
    }
}

/// The controller's answer to a question about all shards.
fn list(cx: &Context, ask: &Ask) -> Result<Reply, Failure> {
    let is_settled = cx.store.replicas.get(&META).is_some_and(|meta| meta.is_settled());
    let answer = match ask {
        _ if !is_settled || cx.cluster.map.has_gaps() => return Err(TRY_AGAIN),
        Ask::Plan => cx.view().list_plan(),
        _ => cx.view().list_shards(),
    };
    Ok(Reply::Kv(kv::Outcome::Answers(vec![answer])))
}

/// How a call is paced, or why a replica cannot take it: its disk is full, or its log is too slow.
fn admit(
    cx: &Context,
    id: ShardId,
    until: Mono,
    call: &Call,
    is_disk_full: bool,
) -> Result<Pacing, Failure> {
    let is_essential = call.is_essential();
    let (replica, call, now) = (&cx.store.replicas[&id], call.describe(), cx.core.now.mono);
    if !call.fills_memtables() {
        return Ok(Pacing::Never);
    }
    if is_disk_full && !is_essential && call.needs_room() {
        return Err(Failure::NotDone(NotDone::DiskFull));
    }
    // Earlier writes have waited for half of the time that this one has, so it would be answered
    // too late. If it were taken all the same, its client's retries would keep the log overloaded.
    if 2 * replica.delay_ns(now) > until.since(now) {
        return Err(BUSY);
    }
    if cx.core.pressure_on(replica.member.raft.membership()) == 0 {
        return Ok(Pacing::WhenFull { until });
    }
    // The services' leases are essential, and so are SQL's commits, which are larger.
    let is_lease = is_essential && call.cost() <= LEASE_COST_MAX;
    Ok(match replica.data.descriptor.kind {
        ShardKind::Meta => Pacing::Never,
        _ if call.grows() && !is_lease => Pacing::Always { until },
        _ => Pacing::WhenFull { until },
    })
}

fn transfer(cx: &mut Context, id: ShardId, origin: Origin, to: Option<NodeId>) {
    let replica = cx.store.replicas.get_mut(&id).expect("the caller found it");
    let membership = replica.member.raft.membership().clone();
    let target = to.map(|node| {
        membership.voters.iter().find(|(_, home)| **home == node).map(|(replica, _)| *replica)
    });
    let follows = |it: &Progress| it.feed == Feed::Replicate && cx.core.is_reachable(it.node);
    let result = match target {
        Some(None) => Err(Failure::Refused(base::Refusal::Invalid(
            "that node has no voting replica of the shard",
        ))),
        Some(Some(_)) if to == Some(cx.core.me) => Ok(()),
        // Writes pause until the target has the whole log, or for an election timeout if it is gone.
        Some(Some(voter)) if !replica.member.raft.progress_of(voter).is_some_and(follows) => {
            Err(TRY_AGAIN)
        }
        Some(Some(voter)) => replica.transfer(cx.core, Some(voter)),
        None => replica.transfer(cx.core, None),
    };
    cx.core.reply(origin, result.map(|()| Reply::Done));
}

/// Whether a scan shows a client which keys exist. The scans of backups carry each key's expiry,
/// and services read ranges of their system buckets, in which a TTL only collects garbage.
fn lists_keys(request: &WalkRequest) -> bool {
    use Sought::{Any, Count, Keys, Page, Range, Reverse};
    use kv::BucketKind::{Database, Hashed, Ordered, System};
    matches!(
        (request.bucket.kind(), &request.walk),
        (Database | Hashed | Ordered | System, Page { .. } | Keys { .. } | Count | Any { .. })
            | (Database | Hashed | Ordered, Range { .. } | Reverse { .. })
    )
}
