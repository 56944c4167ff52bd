//! Requests of this node's clients, until it is known which shard they are for.

use super::{KV, Node};
use crate::across::Route;
use crate::control::{
    COMPUTED_LEVEL, COPIES_LEVEL, IDS_LEVEL, MEMBERS_LEVEL, PARTS_LEVEL, RANGES_LEVEL,
    SHARDS_LEVEL, ZONES_LEVEL,
};
use crate::core::{Core, Origin};
use crate::ids::{self};
use crate::logs::TRY_AGAIN;
use crate::peer::Message;
use crate::spans::is_given;
use api::{Call, FromConn, Reply, Request, log};
use base::Stamp;
use base::{Failure, NotDone};
use state::kv::sharded::is_sharded;
use state::kv::{COST_MAX_BEFORE, WHOLE_BYTES_MAX};
use state::meta::LOGS_LEVEL;
use std::time::Duration;

/// How long after its start a node waits for the others to say which version they are.
const YOUTH: Duration = Duration::from_secs(5);

/// Requests that were taken from their connections, and have gone nowhere yet.
#[derive(Debug, Default)]
pub(super) struct Intake {
    /// Those of this turn; kept for its memory.
    taken: Vec<Request>,
    /// Those that came before the nodes knew each other's versions.
    early: Vec<Request>,
}

impl Node {
    pub(super) fn client(&mut self, from: FromConn) {
        match from {
            FromConn::Trace(begin) => {
                self.core.traces.begin(*begin, (self.core.me, self.core.now));
            }
            FromConn::Request(request) => {
                if self.clients.waiting() >= self.core.options.requests_max {
                    let busy = NotDone::Busy { retry_after_ms: 100 };
                    self.answer(request.conn, request.seq, Err(Failure::NotDone(busy)));
                } else {
                    self.clients.enqueue(request);
                }
            }
            FromConn::Cancel(conn, seq) => {
                self.nobody_waits(conn, Some(seq));
                self.clients.answered(conn, seq, false, Stamp(0));
                self.core.traces.answered(Origin::Client(conn, seq), true);
            }
            FromConn::Close(conn) => {
                // Every call of a service ends with a close, which must not visit all shards.
                if self.clients.has_unanswered(conn) {
                    self.nobody_waits(conn, None);
                }
                self.clients.close(conn);
                self.core.traces.forget(|it| matches!(it, Origin::Client(of, _) if of == conn));
                self.channels.leave(conn);
                self.core.cached.set(conn, None);
                self.leave_tree(conn);
            }
        }
    }

    /// A client has left, or does not wait for this answer any more: whatever sleeps for it is woken no
    /// more, wherever that is.
    pub(crate) fn nobody_waits(&mut self, conn: base::ConnId, seq: Option<u64>) {
        self.forget(|origin| {
            matches!(origin, Origin::Client(of, it) if of == conn && seq.is_none_or(|seq| seq == it))
        });
        for node in self.clients.asleep(conn, seq) {
            let conn = self.aliased(conn);
            self.core.send(node, &Message::Forget { conn, seq });
        }
    }

    pub(super) fn forget(&mut self, gone: impl Fn(Origin) -> bool) {
        self.shards.values_quietly().for_each(|shard| shard.forget(&gone));
    }

    pub(super) fn take_requests(&mut self) {
        self.take_early();
        let mut budget = self.core.share_of(self.core.options.turn_requests);
        let mut taken = std::mem::take(&mut self.intake.taken);
        while budget > 0 && self.clients.take(budget.min(16), &mut taken) > 0 {
            self.core.work.requests += taken.len();
            for request in taken.drain(..) {
                budget = budget.saturating_sub(cost(&request.call));
                self.dispatch(request);
            }
        }
        self.core.work.full |= budget == 0;
        self.intake.taken = taken;
    }

    /// Sends a request of an own connection where it belongs, in its order.
    pub(crate) fn dispatch(&mut self, request: Request) {
        if !self.keeps_place(&request) {
            self.dispatch_now(request);
        }
    }

    /// Sends a request where it belongs.
    pub(crate) fn dispatch_now(&mut self, mut request: Request) {
        if self.intake.early.iter().any(|early| early.conn == request.conn) {
            return self.intake.early.push(request); // Behind what its connection asked before.
        }
        let origin = Origin::Client(request.conn, request.seq);
        if let Call::Ids { name, count } = &request.call {
            let (name, count) = (name.clone(), *count);
            return self.want_ids(request, name, count);
        }
        if let Call::Tree(call) = request.call {
            return self.ask_tree(request.conn, request.seq, *call);
        }
        if self.core.stopping {
            return self.core.reply(origin, Err(Failure::NotDone(NotDone::Stopping)));
        }
        if let Call::Watch(watch) = &request.call
            && !is_sharded(watch.bucket)
        {
            return match self.shards.get_mut(&KV) {
                Some(shard) => shard.watch(&mut self.core, origin, (**watch).clone()),
                None => self.core.reply(origin, Err(Failure::NotDone(NotDone::NoQuorum))),
            };
        }
        if let Call::Token(token) = &request.call {
            return self.exchange_token(request.conn, request.seq, token.as_ref());
        }
        if let Call::Channel(call) = request.call {
            return self.channel_call(request.conn, request.seq, *call);
        }
        if let Call::Copies(ask) = &request.call {
            let ask = (**ask).clone();
            return self.ask_copies(&request, ask);
        }
        if let Call::Log(call) = &request.call {
            return match **call {
                log::Call::List(set) => self.list_logs(&request, set),
                // There is no log yet, and the leader of `meta` might not understand the question.
                _ if self.map.apply_level < LOGS_LEVEL => self.core.reply(origin, Err(TRY_AGAIN)),
                _ => self.send_to(self.shard_for_log(call), request),
            };
        }
        if matches!(request.call, Call::Status) {
            let status = Box::new(self.status(self.core.now));
            return self.core.reply(origin, Ok(Reply::Status(status)));
        }
        if self.core.cached.any()
            && let Call::Kv(batch) = &request.call
        {
            let Core { cached, effects, .. } = &mut self.core;
            cached.reads(request.conn, request.seq, batch, effects);
        }
        let level = match &request.call {
            Call::Kv(_) if self.map.apply_level >= COMPUTED_LEVEL => 0,
            Call::Id(_) => IDS_LEVEL,
            Call::Kv(batch) | Call::Once { batch, .. } if batch.computed() => COMPUTED_LEVEL,
            Call::Members(command) if command.is_of_logs() => LOGS_LEVEL,
            Call::Members(command) if command.is_of_shards() => SHARDS_LEVEL,
            Call::Members(command) if command.is_of_buckets() => COPIES_LEVEL,
            Call::Members(command) if matches!(**command, state::meta::Command::Zone { .. }) => {
                ZONES_LEVEL
            }
            Call::Members(_) => MEMBERS_LEVEL,
            Call::Watch(_) => RANGES_LEVEL,
            _ => 0,
        };
        if self.map.apply_level < level && self.is_young() {
            return self.intake.early.push(request);
        }
        if self.map.apply_level < level {
            // Some node was not heard of yet, or is of a version that could not read this.
            let busy = NotDone::Busy { retry_after_ms: 100 };
            return self.core.reply(origin, Err(Failure::NotDone(busy)));
        }
        if let Call::Id(command) = &mut request.call
            && let Some(answer) = ids::admit(command, self.map.apply_level)
        {
            return self.core.reply(origin, Ok(Reply::Id(Box::new(answer))));
        }
        if let Err(refusal) = self.check(&request.call) {
            return self.core.reply(origin, Err(Failure::Refused(refusal)));
        }
        if self.is_ahead_of_map(&request.call) {
            return self.core.reply(origin, Err(TRY_AGAIN));
        }
        match self.route_of(&request.call) {
            Ok(Route::One(_)) if self.is_bulky(&request.call) => self.begin_across(request),
            Ok(Route::One(shard)) if is_given(shard) => {
                if self.clients.is_behind_old_route(&request) {
                    return self.begin_across(request);
                }
                self.clients.note_route(&request);
                self.send_to(shard, request);
            }
            Ok(Route::One(shard)) => self.send_to(shard, request),
            Ok(Route::Several) => match fits_frame(&request.call) {
                Ok(()) => self.begin_across(request),
                Err(refusal) => self.core.reply(origin, Err(Failure::Refused(refusal))),
            },
            Err(refusal) => self.core.reply(origin, Err(Failure::Refused(refusal))),
        }
    }

    /// Whether a request names a sharded bucket that this node has not heard of yet. Its keys must
    /// not be looked for in the default shard.
    fn is_ahead_of_map(&self, call: &Call) -> bool {
        let Call::Kv(batch) = call else { return false };
        let conditions = batch.conditions.iter().map(|condition| condition.bucket);
        let mut buckets = batch.ops.iter().map(|(bucket, _)| *bucket).chain(conditions);
        buckets.any(|bucket| is_sharded(bucket) && !self.map.sharded.contains_key(&bucket.0))
    }

    /// Whether the cluster's nodes are still telling each other which version they are.
    fn is_young(&self) -> bool {
        self.map.apply_level < COMPUTED_LEVEL && self.has_just_begun()
    }

    /// Whether this node may not know yet which versions the others are.
    pub(crate) fn has_just_begun(&self) -> bool {
        self.core.now.mono < self.boot.started + YOUTH
    }

    /// What had to wait for that goes on.
    fn take_early(&mut self) {
        if !self.intake.early.is_empty() && !self.is_young() {
            for request in std::mem::take(&mut self.intake.early) {
                if self.clients.wants(request.conn, request.seq) {
                    self.dispatch(request);
                }
            }
        }
    }

    fn check(&self, call: &Call) -> Result<(), base::Refusal> {
        match call {
            Call::Kv(batch) | Call::Once { batch, .. } => {
                let mut limits = self.core.options.limits.clone();
                // Versions before read no larger ones, and in a session one is carried out in one go.
                let small = self.map.apply_level < COMPUTED_LEVEL;
                if self.map.apply_level < PARTS_LEVEL || matches!(call, Call::Once { .. }) {
                    limits.batch_bytes_max = limits.batch_bytes_max.min(WHOLE_BYTES_MAX);
                }
                if small || matches!(call, Call::Once { .. }) {
                    limits.cost_max = limits.cost_max.min(COST_MAX_BEFORE);
                }
                state::kv::check(batch, &limits)
            }
            Call::SessionOpen { ttl_ms } => state::session::check_ttl(*ttl_ms),
            _ => Ok(()),
        }
    }
}

/// Refuses a request over several shards whose parts would be too large for one entry each.
fn fits_frame(call: &Call) -> Result<(), base::Refusal> {
    let (seen, allowed) = match call {
        Call::Kv(batch) => (batch.bytes(), WHOLE_BYTES_MAX),
        _ => return Ok(()),
    };
    let (what, allowed_bytes) = ("request over several shards", allowed as u64);
    match seen <= allowed {
        true => Ok(()),
        false => Err(base::Refusal::TooLarge { what, seen: seen as u64, allowed: allowed_bytes }),
    }
}

/// About how much work a request is, next to a `SET` of few bytes.
pub(super) fn cost(call: &Call) -> usize {
    match call {
        Call::Kv(batch) | Call::Once { batch, .. } => {
            1 + batch.cost() as usize / 2 + batch.bytes() / 1024
        }
        Call::Log(call) => 1 + call.write().map_or(0, |write| write.bytes() / 1024),
        _ => 1,
    }
}
