//! Takes a request to the replica that executes it: on this node, on another one, or once its shard
//! has a leader.
//!
//! The router does not deliver answers. They come back through the node, which knows whether a
//! client or a task waits for them.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `clients` | requests in flight, and their order when they are retried |
//! | `routes` | which shards a call concerns |
//! | `consistency` | reads that a follower may answer |
//! | `parked` | requests that wait for a leader |
//! | `isolation` | whether this node is cut off from the majority |
//! | `streams` | the order of a connection's requests around one that spans shards |
//! | `execute`, `local` | a request has arrived at its replica |
//! | `fragments`, `reasons` | requests and answers as they arrive from other nodes |

mod clients;
mod consistency;
pub mod execute;
pub mod fragments;
mod isolation;
pub mod local;
mod parked;
pub mod reasons;
mod routes;
pub mod streams;

pub(crate) use clients::{Clients, Forwarding, Place};
pub(crate) use routes::{Route, heir_before};

use crate::cluster::{Cluster, View};
use crate::core::effect::Link;
use crate::core::peer::{Forwarded, Message};
use crate::core::receipts::Retention;
use crate::core::shard_ids::{FOUNDING, KV, META, TREE};
use crate::core::{Caller, Core, Origin};
use crate::replica::Store;
use api::description::Retry;
use api::trace::Step;
use api::{Answer, Call, Consistency, Reply, Request};
use base::{ConnId, Failure, NodeId, NotDone, ShardId, Stamp};
use clients::reads_keys;
use consistency::Levels;
use execute::execute;
use isolation::Isolation;
use parked::Parked;
use routes::Routes;
use std::collections::{BTreeMap, BTreeSet};
use streams::Streams;

/// What the router works with.
pub(crate) struct Context<'a> {
    pub core: &'a mut Core,
    pub store: &'a mut Store,
    pub cluster: &'a mut Cluster,
}

impl Context<'_> {
    fn view(&self) -> View<'_> {
        self.cluster.view(self.core, self.store)
    }
}

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Router {
    pub clients: Clients,
    /// The blocking requests that are to time out, until they are answered.
    pub unblocking: BTreeMap<ConnId, u64>,
    pub routes: Routes,
    pub levels: Levels,
    pub parked: Parked,
    pub isolation: Isolation,
    pub streams: Streams,
    /// The shard that a task has chosen for each of its subrequests.
    pinned: BTreeMap<ConnId, ShardId>,
}

impl Router {
    /// Sends a request to a shard's leader, behind those that already wait for one.
    pub fn send_to(&mut self, cx: &mut Context, id: ShardId, request: Request) {
        let is_elsewhere = id == KV && cx.cluster.map.is_formed();
        if !cx.store.replicas.contains_key(&id) && !cx.cluster.has_shard(id) && !is_elsewhere {
            if cx.cluster.lacks_entry(id) && !self.isolation.is_cut_off() {
                return self.parked.push(id, request);
            }
            let origin = Origin::Client(request.conn, request.seq);
            let why = match (cx.cluster.was_dropped(id), &request.call) {
                // The shard was merged away, or dropped with its bucket.
                (true, _) if Caller::of(request.conn).is_subrequest() => NotDone::Moved,
                (true, Call::Kv(_)) => return self.reroute(request),
                // A node that is just joining lacks the first shards.
                _ => NotDone::NoQuorum,
            };
            return cx.core.reply(origin, Err(Failure::NotDone(why)));
        }
        match self.parked.has(id) {
            true => self.parked.push(id, request),
            false => self.route(cx, id, request),
        }
    }

    fn route(&mut self, cx: &mut Context, id: ShardId, mut request: Request) {
        let reads = !request.call.describe().writes();
        let local = reads && self.levels.is_readable_here(cx, &mut self.clients, id, &request);
        let leads =
            cx.store.replicas.get(&id).is_some_and(|shard| shard.member.raft.takes_proposals());
        if reads && !local && !leads && id == KV {
            self.clients.await_local_reads(&request);
        }
        // What is not answered by the copy here is answered by the leader, who has everything.
        if !local {
            request.consistency = Consistency::Strong;
        }
        let leader = cx.view().leader_of(id).map(|(leader, _)| leader);
        if !local && self.clients.follows(&request, id, leader, cx.core.me) {
            return;
        }
        let to = match leader {
            _ if local || leads => Some(cx.core.me),
            Some(leader)
                if leader != cx.core.me
                    && cx.core.roster.is_linked(leader)
                    && cx.core.outbox.takes_requests(leader)
                    // A write that is sent into the void has an unknown outcome.
                    && (!self.isolation.is_suspected() || cx.core.hears(leader)) =>
            {
                Some(leader)
            }
            _ => None,
        };
        let led_here = to.is_none_or(|to| to == cx.core.me);
        let is_hopeless = !local
            && led_here
            && (self.parked.is_hopeless(id, cx.core.now.mono) || self.is_out_of_reach(id));
        if is_hopeless && !matches!(request.call, Call::Tree(_)) {
            let origin = Origin::Client(request.conn, request.seq);
            return cx.core.reply(origin, Err(Failure::NotDone(NotDone::NoQuorum)));
        }
        if to.is_none() && cx.core.traces.any() {
            let origin = Origin::Client(request.conn, request.seq);
            cx.core.takes_step(origin, Some(Step::Leader));
        }
        match to {
            None => self.parked.push(id, request),
            Some(_)
                if matches!(request.call, Call::Tree(_))
                    && !tree_call_may_go(cx, request.conn, request.seq) =>
            {
                let origin = Origin::Client(request.conn, request.seq);
                cx.core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
            }
            Some(to) if to == cx.core.me => {
                let place = match reads {
                    true if reads_keys(&request.call) => {
                        Place::Reading { shard: id, as_leader: !local }
                    }
                    true => Place::Here,
                    false => Place::Logged(Some(id)),
                };
                self.clients.went(&request, place);
                let origin = Origin::Client(request.conn, request.seq);
                // The request keeps its own level, in case it has to go again.
                let level = if local { Consistency::Eventual } else { Consistency::Strong };
                execute(cx, id, origin, level, request.deadline, request.call);
            }
            Some(leader) => self.forward(cx, id, leader, request),
        }
    }

    fn forward(&mut self, cx: &mut Context, id: ShardId, leader: NodeId, request: Request) {
        let writes = request.call.describe().writes() && !request.call.describe().only_waits();
        let since = cx.core.now.mono;
        self.clients.went(&request, Place::Sent { to: leader, shard: id, writes, since });
        let term = cx.view().leader_of(id).map(|(_, term)| term).unwrap_or_default();
        let wait_ms = request.deadline.since(cx.core.now.mono) / 1_000_000;
        let retention = retention_for(cx, id, &request.call);
        let Request { conn, seq, consistency, call, .. } = request;
        let forwarded_seq = self.clients.next_attempt(conn, seq, term, retention);
        let trace = match cx.core.traces.any() {
            true => cx.core.takes_step(Origin::Client(conn, seq), Some(Step::Forward(leader))),
            false => None,
        };
        let alias = cx.core.aliased(conn);
        let request =
            Forwarded { conn: alias, seq: forwarded_seq, wait_ms, consistency, call, trace };
        let body = Message::Forward { shard: id, term, request }.encode();
        // Requests of clients keep their order by going the same way.
        let in_pieces = Caller::of(conn).is_subrequest();
        match in_pieces && body.len() > cx.core.options.entry_whole_bytes_max {
            true => cx.core.outbox.ask(leader, alias, body, &mut cx.core.effects),
            false => cx.core.send_body(leader, Link::Normal, body),
        }
    }

    /// Routes the requests that waited for a leader, if there may be one now.
    pub fn unpark(&mut self, cx: &mut Context) {
        for (id, parked) in self.parked.take_stirred() {
            let mut budget = cx.core.share_of(cx.core.options.turn_requests);
            for request in parked {
                if !self.clients.wants(request.conn, request.seq) {
                    continue;
                }
                if self.parked.has(id) {
                    self.parked.push(id, request); // There is nowhere to go yet.
                } else if budget == 0 {
                    self.parked.push(id, request);
                    self.parked.stir(); // The next turn goes on.
                } else {
                    budget = budget.saturating_sub(request.call.describe().cost());
                    self.send_to(cx, id, request);
                }
            }
        }
    }

    /// Sends the requests that a former leader did not execute to the next one, ahead of later
    /// requests. Returns those that cannot be sent again because a later one has overtaken them.
    pub fn send_again(&mut self, cx: &mut Context) -> Vec<(ConnId, u64)> {
        if self.clients.has_strays() {
            self.find_strays(cx);
        }
        let (again, late) = self.clients.take_undone();
        for request in again.into_iter().rev() {
            let is_old = self.clients.has_old_route(&request);
            let Some(shard) = self.only_shard_of(cx, &request).filter(|_| !is_old) else {
                self.reroute(request);
                continue;
            };
            self.parked.push_first(shard, request);
            let (leader, me) = (cx.view().leader_of(shard), cx.core.me);
            if leader.is_some_and(|(it, _)| self.clients.may_try(it, me)) {
                self.parked.stir();
            }
        }
        late
    }

    /// Finds the shards that cannot have a leader within reach of this node. Their requests fail
    /// when they are next routed.
    pub fn look_for_quorums(&mut self, cx: &mut Context) {
        let now = cx.core.now.mono;
        if let Some(meta) = cx.store.replicas.get(&META) {
            self.isolation.observe(cx.core, meta.member.raft.membership());
        }
        let in_use: BTreeSet<ShardId> = match self.isolation.is_suspected() {
            true => self.clients.shards().collect(),
            false => BTreeSet::new(),
        };
        let (core, shards, parked) = (&*cx.core, &cx.store.replicas, &mut self.parked);
        // Of those that nobody wants anything of, nobody needs to know.
        let awake = shards.awake().map(|shard| shard.id);
        let wanted = parked.wanted().chain(parked.alone()).chain(awake).chain(in_use.clone());
        let wanted = wanted.chain(FOUNDING.map(|(id, _)| id)).collect::<BTreeSet<_>>();
        for (id, shard) in wanted.iter().filter_map(|id| Some((id, shards.get(id)?))) {
            let membership = shard.member.raft.membership();
            let sets = [&membership.voters, &membership.outgoing].into_iter();
            let has_quorum = sets
                .filter(|set| !set.is_empty())
                .all(|set| 2 * set.values().filter(|node| core.hears(**node)).count() > set.len());
            parked.note_quorum(*id, has_quorum, now);
        }
        let is_far =
            |id: &ShardId| !cx.store.replicas.contains_key(id) && !cx.cluster.lacks_entry(*id);
        let far = self.parked.wanted().chain(self.parked.alone()).chain(in_use).filter(is_far);
        for id in far.collect::<BTreeSet<_>>() {
            let leader = cx.view().leader_of(id).map(|(leader, _)| leader);
            let heard = |leader| cx.core.liveness.supported_by(leader, now).is_some();
            self.parked.note_quorum(id, leader.is_some_and(heard), now);
        }
    }

    /// Whether this node is cut off, and a shard has no quorum on its side.
    fn is_out_of_reach(&self, shard: ShardId) -> bool {
        self.isolation.is_cut_off() && self.parked.is_alone(shard)
    }

    /// The requests in flight that get no answer while this node is cut off, with what their callers
    /// may conclude.
    pub fn stranded(&self, core: &Core) -> Vec<(ConnId, u64, Failure)> {
        if !self.isolation.is_cut_off() {
            return Vec::new();
        }
        self.clients.stranded(|shard| self.is_out_of_reach(shard), |node| core.hears(node))
    }

    /// Chooses the shard of a request again, and of the parked requests behind it.
    fn reroute(&mut self, request: Request) {
        let behind = self.parked.take_behind(&request);
        behind.into_iter().chain([request]).for_each(|request| self.streams.enqueue(request));
        self.parked.stir();
    }

    /// The one shard of a request. There is none if a split has separated its keys, or their bucket
    /// is gone.
    fn only_shard_of(&self, cx: &Context, request: &Request) -> Option<ShardId> {
        match (
            self.pinned.get(&request.conn).copied(),
            self.routes.of(&cx.cluster.map, &request.call),
        ) {
            (Some(shard), _) | (None, Ok(Route::One(shard))) => Some(shard),
            (None, Ok(Route::Several | Route::Unknown) | Err(_)) => None,
        }
    }

    /// The shards at which requests are, or for which they wait.
    pub fn shards_in_use(&self) -> impl Iterator<Item = ShardId> {
        self.clients.shards().chain(self.parked.wanted())
    }

    /// Sends a task's request, which has a connection of its own.
    pub fn send_subrequest(&mut self, cx: &mut Context, shard: ShardId, request: Request) {
        self.pinned.insert(request.conn, shard);
        self.clients.begin(&request);
        self.send_to(cx, shard, request);
    }

    /// Forgets a subrequest, and returns its shard.
    pub fn end_subrequest(&mut self, conn: ConnId) -> Option<ShardId> {
        self.clients.close(conn);
        self.pinned.remove(&conn)
    }

    /// Parks a request that another node did not execute, if it may be sent again on its own.
    pub fn resend_alone(&mut self, cx: &Context, conn: ConnId, seq: u64) -> bool {
        let Some(request) = self.clients.redo(conn, seq, cx.core.now.mono) else { return false };
        let shard = self.only_shard_of(cx, &request).unwrap_or(KV);
        self.parked.push(shard, request);
        true
    }

    /// A shard has said that a request's key has moved. Returns whether the request is sent again;
    /// a task retries its subrequests itself.
    pub fn follow_move(&mut self, cx: &Context, conn: ConnId, seq: u64) -> bool {
        if let Some(Call::Kv(batch)) = self.clients.sent(conn, seq)
            && self.routes.learn_moved(cx.view(), state::kv::keys(batch))
        {
            self.clients.keys_moved();
        }
        let is_resent =
            !Caller::of(conn).is_subrequest() && self.clients.undo(conn, seq, cx.core.now.mono);
        if is_resent {
            self.clients.may_try_any();
            self.parked.stir();
        }
        is_resent
    }

    /// The requests that are at former leaders which may never answer, with what their callers may
    /// conclude.
    pub fn outlived(&mut self, cx: &Context) -> Vec<(ConnId, u64, Failure)> {
        let lives = |node| cx.core.liveness.supported_by(node, cx.core.now.mono).is_some();
        let leader = |shard| cx.view().leader_of(shard).map(|(node, _)| node);
        let lost = self.clients.outlived(leader, lives);
        self.find_strays(cx);
        lost
    }

    fn find_strays(&mut self, cx: &Context) {
        let leader = |shard| cx.view().leader_of(shard).map(|(node, _)| node);
        let strays = self.clients.strays(leader, cx.core.me);
        self.clients.note_strays(strays);
    }

    /// Gives a client its last answer, if it still waits. `at` is what the answer has seen.
    pub fn answer_client(
        &mut self,
        core: &mut Core,
        (conn, seq): (ConnId, u64),
        result: Result<Reply, Failure>,
        at: Stamp,
    ) {
        if self.clients.answered(conn, seq, false, at) {
            core.answer(Answer { conn, seq, more: false, result });
        }
    }

    /// Nobody waits any more for this request, or for any of the connection. Those that are blocked
    /// are forgotten, on whichever node they wait.
    pub fn cancel(&mut self, cx: &mut Context, conn: ConnId, seq: Option<u64>) {
        cx.store.forget_waiters(|origin| {
            matches!(origin, Origin::Client(of, it) if of == conn && seq.is_none_or(|seq| seq == it))
        });
        for node in self.clients.asleep(conn, seq) {
            let conn = cx.core.aliased(conn);
            cx.core.send(node, &Message::Forget { conn, seq });
        }
    }
}

/// Decides which receipt a call needs that is forwarded to a shard's leader.
fn retention_for(cx: &Context, shard: ShardId, call: &Call) -> Option<Retention> {
    let call = call.describe();
    if call.retry != Retry::WithReceipt || !call.writes() {
        return None;
    }
    // A replica that is behind may get a snapshot instead of the entries.
    Some(match cx.store.replicas.get(&shard).is_some_and(|replica| replica.is_caught_up()) {
        true => Retention::LogOnly,
        false if call.blocks() => Retention::Blocking,
        false => Retention::Recent,
    })
}

/// Whether a call of the tree may go to its present leader without breaking its connection's order.
fn tree_call_may_go(cx: &mut Context, conn: ConnId, seq: u64) -> bool {
    let replica = cx.store.replicas.get_mut(&TREE).expect("the caller found it");
    let term = replica.member.raft.term();
    replica.with_host(cx.core, |host, _, _| host.goes(conn, seq, term)) == Some(true)
}
