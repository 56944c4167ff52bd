//! A view of all shards that have a leader, as of one moment.
//!
//! ```text
//!            n1 ──▶ every shard's leader: Hold                                 ──▶ ...: Free
//! shard 7    ───x1───x2──┤ x3 waits      all up to x2 is applied: a view           ├──x3──
//! shard 8    ──────y1─────────┤ y2 waits      a view                              ├──y2──
//! ```
//!
//! Nobody is told that x3 was done before every view is open. So if somebody wrote y1 knowing that x was done,
//! x is in the view of shard 7: either it was in the log before the leader held others up, or it came after all
//! views. The same holds for a transaction's decision and the changes that it decides on: views wait for pledges
//! to be settled, and nobody pledges or decides anything meanwhile.
//!
//! What could break this is a leader that others have replaced: they don't know that they should wait. So each
//! leader is asked in the end whether it has held everybody up and still leads, and the leader of the cluster's
//! own shard, which shards there were. If not everything is as it should be, or somebody is late, everybody goes
//! on and it all begins anew, with a little more patience.

use super::{Purpose, late};
use crate::control::MOMENTS_LEVEL;
use crate::core::Origin;
use crate::node::{KV, META, Node};
use crate::scan::new_name;
use api::{Call, Reply};
use base::{Failure, Mono, NodeId, Refusal, ShardId};
use state::kv::scan::{self, Walk, WalkReply, WalkRequest};
use state::kv::{Answer, Bucket, Outcome};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long others are held up at most: at first, and after many tries.
const PATIENCE_MS: u64 = 200;
const PATIENCE_MS_MAX: u64 = 2_000;
/// How long they have then before it is tried again, at least.
const REST_MS: u64 = 50;

/// One that is not there yet.
#[derive(Debug)]
pub(super) struct Moment {
    origin: Origin,
    /// When nobody waits for it any more.
    until: Mono,
    name: u64,
    tries: u32,
    /// The shards, each with the node that has opened its view.
    shards: BTreeMap<ShardId, Option<NodeId>>,
    /// Which shards there are, as this node knows and as the cluster's own shard says.
    sums: (u64, u64),
    /// Leaders that have not answered.
    waits: usize,
    /// All views are open.
    frees: bool,
    again_at: Option<Mono>,
}

impl Moment {
    pub fn again_at(&self) -> Option<Mono> {
        self.again_at
    }
}

impl Node {
    /// A client wants one.
    pub(crate) fn begin_moment(&mut self, origin: Origin, until: Mono) {
        if self.map.apply_level < MOMENTS_LEVEL && !self.has_just_begun() {
            let why = "apply level: the cluster needs a newer version";
            return self.core.reply(origin, Err(Failure::Refused(Refusal::Invalid(why))));
        }
        let id = self.across.number();
        let moment = Moment {
            origin,
            until,
            name: 0,
            tries: 0,
            shards: BTreeMap::new(),
            sums: (0, 0),
            waits: 0,
            frees: false,
            again_at: Some(self.core.now.mono),
        };
        self.across.moments.insert(id, moment);
        self.try_moments_again();
    }

    pub(super) fn try_moments_again(&mut self) {
        let now = self.core.now.mono;
        let due = |moment: &Moment| moment.again_at.is_some_and(|at| at <= now);
        let due = self.across.moments.iter().filter(|(_, it)| due(it)).map(|(id, _)| *id);
        due.collect::<Vec<_>>().into_iter().for_each(|id| self.hold_everybody(id));
    }

    fn hold_everybody(&mut self, id: u64) {
        let name = new_name(&self.core, self.across.number());
        let spans = self.map.spans.values().filter(|span| span.log().is_none());
        let shards: Vec<ShardId> =
            [META, KV].into_iter().chain(spans.map(|span| span.shard)).collect();
        // Nobody need wait while it is known that a leader will not answer.
        let answers = |shard: &ShardId| {
            self.leader_of(*shard).is_some_and(|(leader, _)| self.is_reachable(leader))
        };
        let may = self.map.apply_level >= MOMENTS_LEVEL && shards.iter().all(answers);
        let sum = self.map.shards_sum();
        let Some(moment) = self.across.moments.get_mut(&id) else { return };
        moment.again_at = None;
        (moment.name, moment.sums, moment.frees) = (name, (sum, 0), false);
        moment.shards = shards.iter().map(|shard| (*shard, None)).collect();
        moment.waits = shards.len();
        if !may {
            return self.rest_moment(id);
        }
        let ms = (PATIENCE_MS << moment.tries.min(8)).min(PATIENCE_MS_MAX);
        moment.tries += 1;
        self.tell_leaders(id, scan::Moment::Hold { ms }, ms);
    }

    fn tell_leaders(&mut self, id: u64, step: scan::Moment, ms: u64) {
        let Some(moment) = self.across.moments.get(&id) else { return };
        let (view, shards) = (moment.name, moment.shards.keys().copied().collect::<Vec<_>>());
        let until = self.core.now.mono + Duration::from_millis(ms);
        for shard in shards {
            let walk = Walk::Moment { view, step: step.clone() };
            let call = Call::Walk(WalkRequest { bucket: Bucket(0), walk });
            self.send_leg_to(shard, until, call, Purpose::Moment(id, view));
        }
    }

    /// A leader has done what it was told, or could not.
    pub(super) fn moment_told(
        &mut self,
        (id, name): (u64, u64),
        shard: ShardId,
        result: Result<Reply, Failure>,
    ) {
        let moment = self.across.moments.get_mut(&id).filter(|moment| moment.name == name);
        let Some(moment) = moment else {
            if let Ok(Reply::Walk(WalkReply::Opened { node, .. })) = result {
                self.drop_moment(node, name); // It comes too late.
            }
            return;
        };
        moment.waits -= 1;
        let done = match result {
            Ok(Reply::Walk(WalkReply::Opened { node, shards })) => {
                moment.shards.insert(shard, Some(node));
                if shard == META {
                    moment.sums.1 = shards;
                }
                true
            }
            Ok(Reply::Kv(Outcome::Answers(answers))) => answers[..] == [Answer::Integer(1)],
            _ => false,
        };
        let (over, frees) = (moment.waits == 0, moment.frees);
        if !done {
            if !frees {
                self.free_everybody(id);
            }
            return self.rest_moment(id);
        }
        match (over, frees) {
            (true, false) => self.free_everybody(id),
            (true, true) => self.end_moment(id),
            (false, _) => {}
        }
    }

    fn free_everybody(&mut self, id: u64) {
        let Some(moment) = self.across.moments.get_mut(&id) else { return };
        (moment.frees, moment.waits) = (true, moment.shards.len());
        self.tell_leaders(id, scan::Moment::Free, PATIENCE_MS_MAX);
    }

    fn end_moment(&mut self, id: u64) {
        let Some(moment) = self.across.moments.get(&id) else { return };
        if moment.sums.0 != moment.sums.1 {
            return self.rest_moment(id);
        }
        let Moment { origin, name, shards, .. } =
            self.across.moments.remove(&id).expect("just seen");
        let mut answers = vec![Answer::Bytes(name.to_string().into())];
        for (shard, node) in shards.into_iter().filter(|(shard, _)| *shard != META) {
            let bucket = self.map.spans.get(&shard).map_or(0, |span| span.bucket);
            let node = node.unwrap_or_default();
            let numbers = [shard.0, node.0, u64::from(bucket)];
            answers.extend(numbers.map(|number| Answer::Integer(number as i64)));
        }
        let answers = vec![Answer::List(answers)];
        self.core.reply(origin, Ok(Reply::Kv(Outcome::Answers(answers))));
    }

    /// It is nothing this time.
    fn rest_moment(&mut self, id: u64) {
        let now = self.core.now.mono;
        let Some(moment) = self.across.moments.get_mut(&id) else { return };
        let (name, origin) = (std::mem::take(&mut moment.name), moment.origin);
        let nodes: BTreeSet<NodeId> = moment.shards.values().copied().flatten().collect();
        let rest_ms = REST_MS << moment.tries.min(4);
        let again_at = now + Duration::from_millis(rest_ms + self.random.below(rest_ms));
        moment.again_at = Some(again_at);
        let over = moment.until <= again_at;
        nodes.into_iter().for_each(|node| self.drop_moment(node, name));
        let wanted = matches!(origin, Origin::Client(conn, seq) if self.clients.wants(conn, seq));
        if over || !wanted {
            self.across.moments.remove(&id);
            self.core.reply(origin, Err(late()));
        }
    }
}
