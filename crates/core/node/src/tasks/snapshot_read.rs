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
//!
//! Logs and the tree can take part. Logs pause first and resume last, so that keys do not wait for
//! thousands of partitions, and each only says where it ends. The tree stays paused until the client
//! has read its last changes.

use super::leaderless::close_view;
use super::{Context, Purpose, late};
use crate::core::Origin;
use crate::core::shard_ids::{KV, META, TREE};
use crate::replica::scan::new_name;
use api::leaderless::AlsoPaused;
use api::{Call, Reply};
use base::Backoff;
use base::{Bytes, Failure, Mono, NodeId, ShardId};
use state::kv::scan::{self, Walk, WalkReply, WalkRequest};
use state::kv::{Answer, Bucket, Outcome};
use state::two_phase::Vote;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long writes are paused at most: in the first attempt, and after many.
const PATIENCE_MS: u64 = 200;
const PATIENCE_MS_MAX: u64 = 2_000;
/// So many logs add a millisecond to that.
const LOGS_PER_MS: u64 = 20;
/// The shortest time between two attempts.
const RESTS: Backoff = Backoff::millis(50, 800);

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
    also: AlsoPaused,
    /// The logs that pause, each with its name and its end.
    logs: BTreeMap<ShardId, (Bytes, u64)>,
    /// The bucket of each shard that has one.
    buckets: BTreeMap<ShardId, u16>,
    /// Which shards there are, as this node knows and as the cluster's local shard says.
    sums: (u64, u64),
    /// Leaders that have not answered.
    waits: usize,
    stage: Stage,
    /// How long the leaders of this attempt may take.
    patience_ms: u64,
    again_at: Option<Mono>,
}

/// What the leaders have last been told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    PausingLogs,
    PausingOthers,
    Resuming,
}

impl SnapshotReads {
    /// When the next one is retried.
    pub fn deadline(&self) -> Option<Mono> {
        self.open.values().filter_map(|it| it.again_at).min()
    }

    /// A client wants a snapshot.
    pub fn begin(&mut self, cx: &mut Context, (origin, until): (Origin, Mono), also: AlsoPaused) {
        let id = cx.next_id();
        let opening = Opening {
            origin,
            until,
            name: 0,
            tries: 0,
            shards: BTreeMap::new(),
            also,
            logs: BTreeMap::new(),
            buckets: BTreeMap::new(),
            sums: (0, 0),
            waits: 0,
            stage: Stage::PausingLogs,
            patience_ms: 0,
            again_at: Some(cx.core.now.mono),
        };
        self.open.insert(id, opening);
        self.retry_due(cx);
    }

    pub fn retry_due(&mut self, cx: &mut Context) {
        let now = cx.core.now.mono;
        let due = |opening: &Opening| opening.again_at.is_some_and(|at| at <= now);
        let due = self.open.iter().filter(|(_, it)| due(it)).map(|(id, _)| *id);
        due.collect::<Vec<_>>().into_iter().for_each(|id| self.attempt(cx, id));
    }

    fn attempt(&mut self, cx: &mut Context, id: u64) {
        let number = cx.next_id();
        let name = new_name(cx.core, number);
        let knows_all = cx.cluster.hold_all(cx.core.now.mono);
        let Some(opening) = self.open.get_mut(&id) else { return };
        let map = &cx.cluster.map;
        let spans = map.spans.values().filter(|span| span.belongs_in_meta());
        opening.buckets = spans.map(|span| (span.shard, span.bucket)).collect();
        let shards = [META, KV].into_iter().chain(opening.buckets.keys().copied());
        opening.shards = shards.map(|shard| (shard, None)).collect();
        let logs = opening.also.logs.then(|| map.logs(None)).into_iter().flatten();
        opening.logs = logs.map(|span| (span.shard, (span.start.clone(), 0))).collect();
        (opening.name, opening.sums, opening.again_at) = (name, (map.shards_sum(), 0), None);
        // Nobody need wait while it is known that a leader will not answer.
        let answers = |shard: &ShardId| {
            cx.view().leader_of(*shard).is_some_and(|(leader, _)| cx.core.is_reachable(leader))
        };
        let may = map.is_formed()
            && knows_all
            && opening.shards.keys().chain(opening.logs.keys()).all(answers)
            && opening.also.tree_ms.is_none_or(|_| answers(&TREE));
        if !may {
            return self.retry_later(cx, id);
        }
        opening.patience_ms = (PATIENCE_MS << opening.tries.min(8)).min(PATIENCE_MS_MAX)
            + opening.logs.len() as u64 / LOGS_PER_MS;
        opening.tries += 1;
        let stage = if opening.logs.is_empty() { Stage::PausingOthers } else { Stage::PausingLogs };
        self.enter(cx, id, stage);
    }

    /// Tells the leaders that a stage concerns.
    fn enter(&mut self, cx: &mut Context, id: u64, stage: Stage) {
        let Some(opening) = self.open.get_mut(&id) else { return };
        let (mut ms, shards, logs) =
            (opening.patience_ms, opening.shards.keys(), opening.logs.keys());
        let open = |ms| scan::SnapshotStep::Open { ms };
        let steps: Vec<_> = match stage {
            Stage::PausingLogs => logs.map(|log| (*log, open(2 * ms))).collect(),
            Stage::PausingOthers => {
                let tree = opening.also.tree_ms.map(|it| it.min(PATIENCE_MS_MAX));
                let tree = tree.map(|tree_ms| (TREE, open(ms + tree_ms)));
                shards.map(|shard| (*shard, open(ms))).chain(tree).collect()
            }
            Stage::Resuming => {
                ms = ms.max(PATIENCE_MS_MAX);
                shards.chain(logs).map(|shard| (*shard, scan::SnapshotStep::Resume)).collect()
            }
        };
        (opening.stage, opening.waits) = (stage, steps.len());
        let (name, until) = (opening.name, cx.core.now.mono + Duration::from_millis(ms));
        for (shard, step) in steps {
            cx.send(shard, until, call(name, step), Purpose::SnapshotRead(id, name));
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
            Ok(Reply::Walk(WalkReply::Count(end))) => {
                opening.logs.get_mut(&shard).map(|log| log.1 = end).is_some()
            }
            result => is_yes(&result),
        };
        let (over, stage) = (opening.waits == 0, opening.stage);
        if !done {
            if stage != Stage::Resuming {
                self.enter(cx, id, Stage::Resuming);
            }
            return self.abandon(cx, id);
        }
        match stage {
            _ if !over => {}
            Stage::PausingLogs => self.enter(cx, id, Stage::PausingOthers),
            Stage::PausingOthers => self.enter(cx, id, Stage::Resuming),
            Stage::Resuming => self.finish(cx, id),
        }
    }

    fn finish(&mut self, cx: &mut Context, id: u64) {
        let Some(opening) = self.open.get(&id) else { return };
        if opening.sums.0 != opening.sums.1 {
            return self.abandon(cx, id);
        }
        let Opening { origin, name, shards, buckets, also, logs, .. } =
            self.open.remove(&id).expect("just seen");
        let mut answers = vec![Answer::Bytes(name.to_string().into())];
        for (shard, node) in shards.into_iter().filter(|(shard, _)| *shard != META) {
            let bucket = buckets.get(&shard).copied().unwrap_or_default();
            let node = node.unwrap_or_default();
            let numbers = [shard.0, node.0, u64::from(bucket)];
            answers.extend(numbers.map(|number| Answer::Integer(number as i64)));
        }
        if also != AlsoPaused::default() {
            let pair = |(log, end): (Bytes, u64)| [Answer::Bytes(log), Answer::Integer(end as i64)];
            answers.push(Answer::List(logs.into_values().flat_map(pair).collect()));
        }
        let answers = vec![Answer::List(answers)];
        cx.core.reply(origin, Ok(Reply::Kv(Outcome::Answers(answers))));
    }

    /// Nobody will read the tree for this attempt, which has failed.
    fn abandon(&mut self, cx: &mut Context, id: u64) {
        if let Some(opening) = self.open.get(&id).filter(|it| it.also.tree_ms.is_some()) {
            let until = cx.core.now.mono + Duration::from_millis(PATIENCE_MS_MAX);
            cx.send_and_forget(TREE, until, call(opening.name, scan::SnapshotStep::Resume));
        }
        self.retry_later(cx, id);
    }

    /// Closes the views of this attempt, and plans the next one.
    fn retry_later(&mut self, cx: &mut Context, id: u64) {
        let now = cx.core.now.mono;
        let Some(opening) = self.open.get_mut(&id) else { return };
        let (name, origin) = (std::mem::take(&mut opening.name), opening.origin);
        let nodes: BTreeSet<NodeId> = opening.shards.values().copied().flatten().collect();
        let rest_ms = RESTS.millis_after(opening.tries);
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

/// A client has read the tree, which has paused for its snapshot.
pub(crate) fn resume_tree(cx: &mut Context, (origin, until): (Origin, Mono), name: u64) {
    cx.send(TREE, until, call(name, scan::SnapshotStep::Resume), Purpose::ResumeTree(origin));
}

/// Tells that client whether the tree has paused all the time.
pub(crate) fn tree_resumed(cx: &mut Context, origin: Origin, result: &Result<Reply, Failure>) {
    let answers = vec![Answer::Integer(is_yes(result).into())];
    cx.core.reply(origin, Ok(Reply::Kv(Outcome::Answers(answers))));
}

fn call(view: u64, step: scan::SnapshotStep) -> Call {
    Call::Walk(WalkRequest { bucket: Bucket(0), walk: Walk::Snapshot { view, step } })
}

fn is_yes(result: &Result<Reply, Failure>) -> bool {
    matches!(result, Ok(Reply::Kv(outcome)) if Vote::of(outcome) == Some(Vote::Yes))
}
