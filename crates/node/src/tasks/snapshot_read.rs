//! A consistent snapshot of all shards that have a leader.
//!
//! ```text
//!            n1 ──▶ every shard's leader: Hold                                 ──▶ ...: Free
//! shard 7    ───x1───x2──┤ x3 waits      all up to x2 is applied: a view           ├──x3──
//! shard 8    ──────y1─────────┤ y2 waits      a view                              ├──y2──
//! ```
//!
//! No client is told that x3 was done before every view is open. So if a client wrote y1 knowing that
//! x was done, x is in the view of shard 7: either it was in the log before the leader paused writes,
//! or it came after all views. The same holds for transactions across shards: a view waits until
//! prepare records are settled, and nothing prepares or commits meanwhile.
//!
//! A leader that has been replaced could break this, because its successor does not pause. So each
//! leader is asked in the end whether it has paused writes all the time and still leads, and the
//! leader of `meta` which shards there were. If anything is wrong or late, all shards resume and the
//! snapshot is retried with a longer timeout.

use super::leaderless::close_view;
use super::{Context, Purpose, late};
use crate::core::Origin;
use crate::core::levels::SNAPSHOT_READS_LEVEL;
use crate::core::shard_ids::{KV, META};
use crate::replica::scan::new_name;
use api::{Call, Reply};
use base::{Failure, Mono, NodeId, Refusal, ShardId};
use state::kv::scan::{self, Walk, WalkReply, WalkRequest};
use state::kv::{Answer, Bucket, Outcome};
use state::two_phase::Vote;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long writes are paused at most: in the first attempt, and after many.
const PATIENCE_MS: u64 = 200;
const PATIENCE_MS_MAX: u64 = 2_000;
/// The shortest time between two attempts.
const REST_MS: u64 = 50;

/// The snapshots that are being opened.
#[derive(Debug, Default)]
pub(crate) struct SnapshotReads {
    open: BTreeMap<u64, Opening>,
}

/// A snapshot that is being opened.
#[derive(Debug)]
struct Opening {
    origin: Origin,
    /// When nobody waits for it any more.
    until: Mono,
    name: u64,
    tries: u32,
    /// The shards, each with the node that has opened its view.
    shards: BTreeMap<ShardId, Option<NodeId>>,
    /// The bucket of each shard that has one.
    buckets: BTreeMap<ShardId, u16>,
    /// Which shards there are, as this node knows and as the cluster's local shard says.
    sums: (u64, u64),
    /// Leaders that have not answered.
    waits: usize,
    /// All views are open.
    frees: bool,
    again_at: Option<Mono>,
}

impl SnapshotReads {
    /// When the next one is retried.
    pub fn deadline(&self) -> Option<Mono> {
        self.open.values().filter_map(|it| it.again_at).min()
    }

    /// A client wants a snapshot.
    pub fn begin(&mut self, cx: &mut Context, origin: Origin, until: Mono) {
        if cx.cluster.map.apply_level < SNAPSHOT_READS_LEVEL && !cx.core.has_just_started() {
            let why = "apply level: the cluster needs a newer version";
            return cx.core.reply(origin, Err(Failure::Refused(Refusal::Invalid(why))));
        }
        let id = cx.next_id();
        let opening = Opening {
            origin,
            until,
            name: 0,
            tries: 0,
            shards: BTreeMap::new(),
            buckets: BTreeMap::new(),
            sums: (0, 0),
            waits: 0,
            frees: false,
            again_at: Some(cx.core.now.mono),
        };
        self.open.insert(id, opening);
        self.retry_due(cx);
    }

    pub fn retry_due(&mut self, cx: &mut Context) {
        let now = cx.core.now.mono;
        let due = |opening: &Opening| opening.again_at.is_some_and(|at| at <= now);
        let due = self.open.iter().filter(|(_, it)| due(it)).map(|(id, _)| *id);
        due.collect::<Vec<_>>().into_iter().for_each(|id| self.pause_writes(cx, id));
    }

    fn pause_writes(&mut self, cx: &mut Context, id: u64) {
        let number = cx.next_id();
        let name = new_name(cx.core, number);
        let knows_all = cx.cluster.hold_all(cx.core.now.mono);
        let spans = cx.cluster.map.spans.values().filter(|span| span.belongs_in_meta());
        let buckets: BTreeMap<ShardId, u16> = spans.map(|span| (span.shard, span.bucket)).collect();
        let shards: Vec<ShardId> = [META, KV].into_iter().chain(buckets.keys().copied()).collect();
        // Nobody need wait while it is known that a leader will not answer.
        let answers = |shard: &ShardId| {
            cx.view().leader_of(*shard).is_some_and(|(leader, _)| cx.core.is_reachable(leader))
        };
        let may = cx.cluster.map.apply_level >= SNAPSHOT_READS_LEVEL
            && knows_all
            && shards.iter().all(answers);
        let sum = cx.cluster.map.shards_sum();
        let Some(opening) = self.open.get_mut(&id) else { return };
        opening.again_at = None;
        (opening.name, opening.sums, opening.frees) = (name, (sum, 0), false);
        opening.shards = shards.iter().map(|shard| (*shard, None)).collect();
        (opening.buckets, opening.waits) = (buckets, shards.len());
        if !may {
            return self.retry_later(cx, id);
        }
        let ms = (PATIENCE_MS << opening.tries.min(8)).min(PATIENCE_MS_MAX);
        opening.tries += 1;
        self.tell_leaders(cx, id, scan::SnapshotStep::Open { ms }, ms);
    }

    fn tell_leaders(&mut self, cx: &mut Context, id: u64, step: scan::SnapshotStep, ms: u64) {
        let Some(opening) = self.open.get(&id) else { return };
        let (view, shards) = (opening.name, opening.shards.keys().copied().collect::<Vec<_>>());
        let until = cx.core.now.mono + Duration::from_millis(ms);
        for shard in shards {
            let walk = Walk::Snapshot { view, step: step.clone() };
            let call = Call::Walk(WalkRequest { bucket: Bucket(0), walk });
            cx.send(shard, until, call, Purpose::SnapshotRead(id, view));
        }
    }

    /// A leader has answered.
    pub fn answered(
        &mut self,
        cx: &mut Context,
        (id, name): (u64, u64),
        shard: ShardId,
        result: Result<Reply, Failure>,
    ) {
        let opening = self.open.get_mut(&id).filter(|opening| opening.name == name);
        let Some(opening) = opening else {
            if let Ok(Reply::Walk(WalkReply::Opened { node, .. })) = result {
                close_view(cx, node, name); // It comes too late.
            }
            return;
        };
        opening.waits -= 1;
        let done = match result {
            Ok(Reply::Walk(WalkReply::Opened { node, shards })) => {
                opening.shards.insert(shard, Some(node));
                if shard == META {
                    opening.sums.1 = shards;
                }
                true
            }
            Ok(Reply::Kv(outcome)) => Vote::of(&outcome) == Some(Vote::Yes),
            _ => false,
        };
        let (over, frees) = (opening.waits == 0, opening.frees);
        if !done {
            if !frees {
                self.resume_writes(cx, id);
            }
            return self.retry_later(cx, id);
        }
        match (over, frees) {
            (true, false) => self.resume_writes(cx, id),
            (true, true) => self.finish(cx, id),
            (false, _) => {}
        }
    }

    fn resume_writes(&mut self, cx: &mut Context, id: u64) {
        let Some(opening) = self.open.get_mut(&id) else { return };
        (opening.frees, opening.waits) = (true, opening.shards.len());
        self.tell_leaders(cx, id, scan::SnapshotStep::Resume, PATIENCE_MS_MAX);
    }

    fn finish(&mut self, cx: &mut Context, id: u64) {
        let Some(opening) = self.open.get(&id) else { return };
        if opening.sums.0 != opening.sums.1 {
            return self.retry_later(cx, id);
        }
        let Opening { origin, name, shards, buckets, .. } =
            self.open.remove(&id).expect("just seen");
        let mut answers = vec![Answer::Bytes(name.to_string().into())];
        for (shard, node) in shards.into_iter().filter(|(shard, _)| *shard != META) {
            let bucket = buckets.get(&shard).copied().unwrap_or_default();
            let node = node.unwrap_or_default();
            let numbers = [shard.0, node.0, u64::from(bucket)];
            answers.extend(numbers.map(|number| Answer::Integer(number as i64)));
        }
        let answers = vec![Answer::List(answers)];
        cx.core.reply(origin, Ok(Reply::Kv(Outcome::Answers(answers))));
    }

    /// This attempt has failed.
    fn retry_later(&mut self, cx: &mut Context, id: u64) {
        let now = cx.core.now.mono;
        let Some(opening) = self.open.get_mut(&id) else { return };
        let (name, origin) = (std::mem::take(&mut opening.name), opening.origin);
        let nodes: BTreeSet<NodeId> = opening.shards.values().copied().flatten().collect();
        let rest_ms = REST_MS << opening.tries.min(4);
        let again_at = now + Duration::from_millis(rest_ms + cx.core.random.below(rest_ms));
        opening.again_at = Some(again_at);
        let over = opening.until <= again_at;
        nodes.into_iter().for_each(|node| close_view(cx, node, name));
        let wanted =
            matches!(origin, Origin::Client(conn, seq) if cx.router.clients.wants(conn, seq));
        if over || !wanted {
            self.open.remove(&id);
            cx.core.reply(origin, Err(late()));
        }
    }
}
