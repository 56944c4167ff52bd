//! Requests of this node's clients, until it is known which shard they are for.

use super::{Node, joint};
use crate::core::peer::Message;
use crate::core::shard_ids::{KV, META, is_dynamic};
use crate::core::{BUSY, Caller, Core, Origin, TRY_AGAIN};
use crate::router::streams::bulky_bytes;
use crate::router::{Route, Router};
use crate::tasks::catalog::{self, About};
use crate::tasks::ids::{self, Ids};
use crate::tasks::{Context, leaderless, snapshot_read};
use api::leaderless::Ask;
use api::{Answer, Call, FromConn, Reply, Request, log};
use base::{Failure, Index, NotDone, Refusal, ShardId, Stamp};
use state::keyspace::sharded::{SYSTEM_VALUE_BYTES_MAX, is_sharded, is_system};
use state::kv::{SESSION_COST_MAX, WHOLE_BYTES_MAX};
use state::meta;

/// Requests that were taken from their connections, and have gone nowhere yet.
#[derive(Debug, Default)]
pub(super) struct Intake {
    /// Those of this turn; kept for its memory.
    taken: Vec<Request>,
    /// Those that came before all nodes had registered.
    early: Vec<Request>,
    /// Those that may be [joined](super::joint).
    pub lone_writes: Vec<Request>,
}

impl Node {
    pub(super) fn client(&mut self, from: FromConn) {
        match from {
            FromConn::Trace(begin) => {
                self.core.traces.begin(*begin, (self.core.me, self.core.now));
            }
            FromConn::Request(request) => {
                if self.router.clients.waiting() >= self.core.options.requests_max {
                    let Request { conn, seq, .. } = request;
                    self.core.answer(Answer { conn, seq, more: false, result: Err(BUSY) });
                } else if self.skew.is_none()
                    && joint::is_lone_write(&self.core, &mut self.router.clients, &request)
                {
                    self.intake.lone_writes.push(request);
                } else {
                    self.router.clients.enqueue(request);
                }
            }
            FromConn::Cancel(conn, seq) => {
                self.with_router(|router, cx| router.cancel(cx, conn, Some(seq)));
                self.router.clients.answered(conn, seq, false, Stamp(0));
                self.core.traces.answered(Origin::Client(conn, seq), true);
            }
            FromConn::Unblock(conn, seq) => {
                self.router.unblocking.insert(conn, seq);
                self.unblock();
            }
            FromConn::Close(conn) => {
                // Every call of a service ends with a close, which must not visit all shards.
                if self.router.clients.has_unanswered(conn) {
                    self.with_router(|router, cx| router.cancel(cx, conn, None));
                }
                self.router.clients.close(conn);
                self.abandon_views(conn);
                self.core.traces.forget(|it| matches!(it, Origin::Client(of, _) if of == conn));
                self.with_tasks(|tasks, cx| {
                    tasks.pubsub.close(cx.core, conn);
                    tasks.tree.close(cx, conn);
                });
            }
        }
    }

    /// Times out the requests that were unblocked. This is repeated until they are answered, since
    /// they may still be queued, or on their way to a leader.
    pub(super) fn unblock(&mut self) {
        let Router { unblocking, clients, .. } = &mut self.router;
        unblocking.retain(|conn, _| clients.has_unanswered(*conn));
        for (conn, seq) in unblocking.clone() {
            let Some(may_write) = self.router.clients.may_write(conn, seq) else { continue };
            let (origin, leaders) =
                (Origin::Client(conn, seq), self.router.clients.asleep(conn, Some(seq)));
            if !may_write {
                self.with_router(|router, cx| router.cancel(cx, conn, Some(seq)));
                self.answer(origin, Ok(Reply::Done));
                continue;
            }
            self.store.time_out(&self.core, |it| it == origin);
            self.with_tasks(|tasks, cx| tasks.transactions.time_out(origin, cx.core.now.mono));
            for node in leaders {
                let conn = self.core.aliased(conn);
                self.core.send(node, &Message::Unblock { conn, seq });
            }
        }
    }

    pub(super) fn take_requests(&mut self) {
        self.take_early();
        if !self.intake.lone_writes.is_empty() {
            self.take_lone_writes();
        }
        let mut budget = self.core.share_of(self.core.options.turn_requests);
        let mut taken = std::mem::take(&mut self.intake.taken);
        while budget > 0 && self.router.clients.take(budget.min(16), &mut taken) > 0 {
            self.core.work.requests += taken.len();
            for request in taken.drain(..) {
                budget = budget.saturating_sub(request.call.describe().cost());
                self.dispatch(request);
            }
        }
        self.core.work.full |= budget == 0;
        self.intake.taken = taken;
    }

    fn take_lone_writes(&mut self) {
        let mut writes = std::mem::take(&mut self.intake.lone_writes);
        self.core.work.requests += writes.len();
        let mut left = writes.drain(..);
        while let Some(request) = self.with_tasks(|_, cx| joint::send(cx, &mut left)) {
            if self.router.clients.take_alone(&request) {
                self.dispatch_now(request);
            }
        }
        drop(left);
        self.intake.lone_writes = writes;
    }

    /// Calls the task of IDs, and dispatches the requests that it passes on to the log.
    pub(super) fn with_ids(&mut self, call: impl FnOnce(&mut Ids, &mut Context)) {
        self.with_tasks(|tasks, cx| call(&mut tasks.ids, cx));
        for request in std::mem::take(&mut self.tasks.ids.redirected) {
            self.dispatch(request);
        }
    }

    /// Dispatches a request, unless it must wait behind others of its connection.
    fn dispatch(&mut self, request: Request) {
        if let Some(request) = self.router.streams.admit(request) {
            self.dispatch_now(request);
        }
    }

    /// Answers a request here, or gives it to a task or to the router.
    pub(super) fn dispatch_now(&mut self, request: Request) {
        if self.intake.early.iter().any(|early| early.conn == request.conn) {
            return self.intake.early.push(request); // Behind what its connection asked before.
        }
        let Request { conn, seq, .. } = request;
        let origin = Origin::Client(conn, seq);
        self.view_users.note(conn, &request.call);
        match request.call {
            Call::Ids { ref name, count } => {
                let name = name.clone();
                self.with_ids(|ids, cx| ids.request(cx, request, name, count));
            }
            Call::Tree(call) => {
                self.with_tasks(|tasks, cx| tasks.tree.request(cx, conn, seq, *call))
            }
            _ if self.core.stopping => {
                self.core.reply(origin, Err(Failure::NotDone(NotDone::Stopping)));
            }
            Call::Watch(watch) if !is_sharded(watch.bucket) => {
                // A gateway's delay watches no key, so it needs no replica of the keys.
                let is_delay = watch.bucket == state::keyspace::channel::BUCKET;
                let shard =
                    if is_delay && !self.store.replicas.contains_key(&KV) { META } else { KV };
                match self.store.replicas.get_mut(&shard) {
                    Some(replica) => replica.watch(&mut self.core, origin, *watch),
                    None => self.send_to(KV, Request { call: Call::Watch(watch), ..request }),
                }
            }
            Call::Token(token) => {
                let clients = &mut self.router.clients;
                self.router.levels.exchange_token(
                    &mut self.core,
                    clients,
                    (conn, seq),
                    token.as_ref(),
                );
            }
            Call::Channel(call) => {
                self.with_tasks(|tasks, cx| tasks.pubsub.request(cx, conn, seq, *call));
            }
            Call::Leaderless(ref ask) => self.dispatch_bucket_call(&request, (**ask).clone()),
            Call::Log(ref call) => match **call {
                log::Call::List(set) => {
                    self.with_tasks(|_, cx| catalog::list_logs(cx, &request, set))
                }
                // There is no log yet.
                _ if !self.cluster.map.is_formed() => self.core.reply(origin, Err(TRY_AGAIN)),
                _ => match self.route_of(&request.call) {
                    Ok(Route::One(shard)) => self.send_to(shard, request),
                    _ => unreachable!("a log has one shard"),
                },
            },
            Call::Status => {
                let status = Box::new(self.status(self.core.now));
                self.core.reply(origin, Ok(Reply::Status(status)));
            }
            _ => self.dispatch_to_shards(request),
        }
    }

    /// A request about the catalog, a leaderless bucket or a snapshot of all shards.
    fn dispatch_bucket_call(&mut self, request: &Request, ask: Ask) {
        let client = (Origin::Client(request.conn, request.seq), request.deadline);
        // A node that has just started cannot say that there is no such bucket.
        if self.cluster.map_at == Index(0) {
            return self.core.reply(client.0, Err(Failure::NotDone(NotDone::LeaderChanged)));
        }
        self.with_tasks(|tasks, cx| match ask {
            Ask::Find(name) => tasks.catalog.ask(cx, request, About::Bucket(name)),
            Ask::List => tasks.catalog.ask(cx, request, About::Buckets),
            Ask::Shards => tasks.catalog.ask(cx, request, About::Shards),
            Ask::Plan => tasks.catalog.ask(cx, request, About::Plan),
            Ask::Locate(bucket, key) => {
                tasks.catalog.ask(cx, request, About::Location(bucket, key))
            }
            Ask::ShardsOf(bucket, range) => catalog::list_shards_of(cx, client.0, bucket, &range),
            Ask::Snapshot(also) => tasks.snapshot_reads.begin(cx, client, also),
            Ask::ResumeTree(name) => snapshot_read::resume_tree(cx, client, name),
            Ask::Of(node, walk) => leaderless::read_view(cx, client, node, walk),
            Ask::ChangedKeys(bucket, after) => tasks.changed_keys.begin(cx, client, bucket, after),
            Ask::Held(bucket) => leaderless::count_held(cx, client, bucket),
            Ask::Walk(walk) => tasks.leaderless.scan(cx, client, walk),
            Ask::Do { bucket, op, quorum } => {
                tasks.leaderless.execute(cx, request, (bucket, op), quorum)
            }
        });
    }

    fn send_to(&mut self, shard: ShardId, request: Request) {
        self.with_router(|router, cx| router.send_to(cx, shard, request));
    }

    pub(super) fn route_of(&self, call: &Call) -> Result<Route, Refusal> {
        self.router.routes.of(&self.cluster.map, call)
    }

    /// Checks a request, and sends it to its shard or queues it for a task that spans shards.
    fn dispatch_to_shards(&mut self, mut request: Request) {
        if let Some(skew) = self.skew {
            skew.correct(self.core.now.wall, &mut request.call);
        }
        let origin = Origin::Client(request.conn, request.seq);
        if self.core.cached.any()
            && let Call::Kv(batch) = &mut request.call
        {
            let Core { cached, effects, .. } = &mut self.core;
            cached.reads(request.conn, request.seq, batch, effects);
        }
        if matches!(request.call, Call::Members(_) | Call::Watch(_))
            && !self.cluster.map.is_formed()
        {
            if self.is_young() {
                return self.intake.early.push(request);
            }
            // A node that is cut off cannot learn more, so the client should ask another.
            let why = if self.is_cut_off() { Failure::NotDone(NotDone::NoQuorum) } else { BUSY };
            return self.core.reply(origin, Err(why));
        }
        if let Call::Members(command) = &mut request.call
            && let Some(result) = self.prepare_change(command)
        {
            return self.core.reply(origin, result);
        }
        if let Call::Id(command) = &request.call
            && let Some(answer) = ids::admit(command)
        {
            return self.core.reply(origin, Ok(Reply::Id(Box::new(answer))));
        }
        // The limits that an operator has lowered apply to clients only.
        if !matches!(Caller::of(request.conn), Caller::Index(_))
            && let Err(refusal) = self.check(&request.call)
        {
            return self.core.reply(origin, Err(Failure::Refused(refusal)));
        }
        if self.is_ahead_of_map(&request.call) {
            return self.core.reply(origin, Err(TRY_AGAIN));
        }
        match self.route_of(&request.call) {
            Ok(Route::One(_)) if bulky_bytes(&self.core, &request.call).is_some() => {
                self.router.streams.enqueue(request)
            }
            Ok(Route::One(shard)) if is_dynamic(shard) => {
                if self.router.clients.is_behind_old_route(&request) {
                    return self.router.streams.enqueue(request);
                }
                self.router.clients.note_route(&request);
                self.send_to(shard, request);
            }
            Ok(Route::One(shard)) => self.send_to(shard, request),
            Ok(Route::Unknown) => self.router.streams.enqueue(request),
            Ok(Route::Several) => match fits_frame(&request.call) {
                Ok(()) => self.router.streams.enqueue(request),
                Err(refusal) => self.core.reply(origin, Err(Failure::Refused(refusal))),
            },
            Err(refusal) => self.core.reply(origin, Err(Failure::Refused(refusal))),
        }
    }

    /// Gives a new bucket the cluster's default number of replicas if it names none. Answers a
    /// finalization that is needless or premature.
    fn prepare_change(&self, command: &mut meta::Command) -> Option<Result<Reply, Failure>> {
        let map = &self.cluster.map;
        match command {
            meta::Command::CreateSharded { name, copies: copies @ 0, .. } => {
                // A repeated creation finds its bucket, whatever the default has become.
                let known = map.sharded_bucket(name.as_bytes());
                *copies = known.map_or(map.default_replicas(), |bucket| bucket.copies);
                None
            }
            meta::Command::Finalize { level } if *level <= map.apply_level => Some(Ok(Reply::Done)),
            meta::Command::Finalize { .. } => {
                self.view().objection(command).map(|refusal| Err(Failure::Refused(refusal)))
            }
            _ => None,
        }
    }

    /// Whether a request names a sharded bucket that this node has not heard of yet. Its keys must
    /// not be looked for in the default shard.
    fn is_ahead_of_map(&self, call: &Call) -> bool {
        let Call::Kv(batch) = call else { return false };
        let conditions = batch.conditions.iter().map(|condition| condition.bucket);
        let mut buckets = batch.ops.iter().map(|(bucket, _)| *bucket).chain(conditions);
        buckets
            .any(|bucket| is_sharded(bucket) && !self.cluster.map.sharded.contains_key(&bucket.0))
    }

    /// Whether the cluster's nodes are still registering.
    fn is_young(&self) -> bool {
        !self.cluster.map.is_formed() && self.core.has_just_started()
    }

    /// What had to wait for that goes on.
    fn take_early(&mut self) {
        if !self.intake.early.is_empty() && !self.is_young() {
            for request in std::mem::take(&mut self.intake.early) {
                if self.router.clients.wants(request.conn, request.seq) {
                    self.dispatch(request);
                }
            }
        }
    }

    fn check(&self, call: &Call) -> Result<(), Refusal> {
        match call {
            Call::Kv(batch) | Call::Once { batch, .. } => {
                let mut limits = self.core.options.limits.clone();
                // In a session, a request is carried out in one go.
                if matches!(call, Call::Once { .. }) {
                    limits.batch_bytes_max = limits.batch_bytes_max.min(WHOLE_BYTES_MAX);
                    limits.cost_max = limits.cost_max.min(SESSION_COST_MAX);
                }
                state::kv::check(batch, &limits)
            }
            Call::SessionOpen { ttl_ms } => state::keyspace::session::check_ttl(*ttl_ms),
            _ => Ok(()),
        }
    }
}

/// Refuses a request over several shards whose parts would be too large for one entry each. A
/// service may write its largest value together with the records about it.
fn fits_frame(call: &Call) -> Result<(), Refusal> {
    let (seen, allowed) = match call {
        Call::Kv(batch) if batch.ops.first().is_some_and(|(bucket, _)| is_system(*bucket)) => {
            (batch.bytes(), SYSTEM_VALUE_BYTES_MAX + (2 << 20))
        }
        Call::Kv(batch) => (batch.bytes(), WHOLE_BYTES_MAX),
        _ => return Ok(()),
    };
    let (what, allowed_bytes) = ("request over several shards", allowed as u64);
    match seen <= allowed {
        true => Ok(()),
        false => Err(Refusal::TooLarge { what, seen: seen as u64, allowed: allowed_bytes }),
    }
}
