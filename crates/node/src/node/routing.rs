//! From a request for a shard to its leader: here, on another node, or once there is one.

use super::requests::cost;
use super::{FOUNDING, KV, Node, only_waits, reads_only};
use crate::across::{self, Route};
use crate::clients::Place;
use crate::control::TRACES_LEVEL;
use crate::core::Origin;
use crate::peer::{Forwarded, Message};
use api::trace::Step;
use api::{Call, Consistency, Request};
use base::ShardId;
use base::{Failure, NodeId, NotDone};
use std::collections::BTreeSet;

/// The connection number of a node's own wishes; no client has it.
const OWN_CONN: base::ConnId = base::ConnId(u64::MAX);

impl Node {
    /// Whoever a request was sent to can't be heard any more.
    pub(super) fn fail_sent(&mut self, lost: Vec<(base::ConnId, u64, Failure)>) {
        for (conn, seq, failure) in lost {
            match failure {
                Failure::NotDone(_) => self.redo_or_fail(conn, seq, failure),
                Failure::Unknown if self.doubt(conn, seq) => {}
                failure => self.answer_client(Origin::Client(conn, seq), false, Err(failure)),
            }
        }
    }

    /// Shards have new leaders: the old ones may never answer what was sent to them.
    pub(crate) fn fail_outlived(&mut self) {
        let (liveness, now) = (&self.core.liveness, self.core.now.mono);
        let lives = |node| liveness.supported_by(node, now).is_some();
        let leader = |shard| self.leader_of(shard).map(|(node, _)| node);
        let lost = self.clients.outlived(leader, lives);
        let strays = self.clients.strays(leader, self.core.me);
        self.clients.note_strays(strays);
        self.fail_sent(lost);
    }

    /// A request that was sent to another node did not happen there.
    pub(super) fn redo_or_fail(&mut self, conn: base::ConnId, seq: u64, failure: Failure) {
        match self.clients.redo(conn, seq, self.core.now.mono) {
            Some(request) => {
                let shard = self.only_shard_of(&request).unwrap_or(KV);
                self.parked.push(shard, request);
            }
            None => self.answer_client(Origin::Client(conn, seq), false, Err(failure)),
        }
    }

    /// The shard of a request that went to one; none if its keys have come apart since, or their bucket is gone.
    fn only_shard_of(&self, request: &Request) -> Option<ShardId> {
        match (self.across.shard_of_leg(request.conn), self.route_of(&request.call)) {
            (Some(shard), _) | (None, Ok(Route::One(shard))) => Some(shard),
            (None, Ok(Route::Several) | Err(_)) => None,
        }
    }

    /// Sends a request to whoever leads a shard, after those that wait for that already.
    pub(crate) fn send_to(&mut self, id: ShardId, request: Request) {
        if !self.shards.contains_key(&id) && !self.is_span(id) {
            // Only a node that is just joining lacks one of the first shards.
            let origin = Origin::Client(request.conn, request.seq);
            return self.core.reply(origin, Err(Failure::NotDone(NotDone::NoQuorum)));
        }
        match self.parked.has(id) {
            true => self.parked.push(id, request),
            false => self.route(id, request),
        }
    }

    fn route(&mut self, id: ShardId, mut request: Request) {
        let reads = reads_only(&request.call);
        let local = reads && self.answers_here(id, &request);
        // What is not answered by the copy here is answered by the leader, who has everything.
        request.consistency = if local { Consistency::Eventual } else { Consistency::Strong };
        if !local && self.clients.follows(&request, id) {
            return;
        }
        let leads = self.shards.get(&id).is_some_and(|shard| shard.raft.takes_proposals());
        let to = match self.leader_of(id).map(|(leader, _)| leader) {
            _ if local || leads => Some(self.core.me),
            Some(leader)
                if leader != self.core.me
                    && self.roster.is_linked(leader)
                    && self.core.outbox.takes_requests(leader) =>
            {
                Some(leader)
            }
            _ => None,
        };
        let led_here = to.is_none_or(|to| to == self.core.me);
        let is_hopeless = !local && led_here && self.parked.is_hopeless(id, self.core.now.mono);
        if is_hopeless && !matches!(request.call, Call::Tree(_)) {
            let origin = Origin::Client(request.conn, request.seq);
            return self.core.reply(origin, Err(Failure::NotDone(NotDone::NoQuorum)));
        }
        if to.is_none() && self.core.traces.any() {
            let origin = Origin::Client(request.conn, request.seq);
            self.core.takes_step(origin, Some(Step::Leader));
        }
        match to {
            None => self.parked.push(id, request),
            Some(_)
                if matches!(request.call, Call::Tree(_))
                    && !self.tree_goes(request.conn, request.seq) =>
            {
                let origin = Origin::Client(request.conn, request.seq);
                self.core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
            }
            Some(to) if to == self.core.me => {
                let place = match reads {
                    true => Place::Here,
                    false => Place::Logged(Some(id)),
                };
                self.clients.went(&request, place);
                let origin = Origin::Client(request.conn, request.seq);
                self.execute(id, origin, request.consistency, request.deadline, request.call);
            }
            Some(leader) => self.forward(id, leader, request),
        }
    }

    fn forward(&mut self, id: ShardId, leader: NodeId, request: Request) {
        let writes = !reads_only(&request.call) && !only_waits(&request.call);
        let since = self.core.now.mono;
        self.clients.went(&request, Place::Sent { to: leader, shard: id, writes, since });
        let term = self.leader_of(id).map(|(_, term)| term).unwrap_or_default();
        let wait_ms = request.deadline.since(self.core.now.mono) / 1_000_000;
        let retention = self.retention_for(id, &request.call);
        let Request { conn, seq, consistency, call, .. } = request;
        let forwarded_seq = self.clients.next_attempt(conn, seq, term, retention);
        let trace = match self.core.traces.any() {
            true => self.core.takes_step(Origin::Client(conn, seq), Some(Step::Forward(leader))),
            false => None,
        };
        let trace = trace.filter(|_| self.map.apply_level >= TRACES_LEVEL);
        let alias = self.aliased(conn);
        let request =
            Forwarded { conn: alias, seq: forwarded_seq, wait_ms, consistency, call, trace };
        let body = Message::Forward { shard: id, term, request }.encode();
        // Requests of clients keep their order by going the same way.
        let in_pieces = self.core.parts_entries && across::is_leg(conn);
        match in_pieces && body.len() > self.core.options.entry_whole_bytes_max {
            true => self.core.outbox.ask(leader, alias, body, &mut self.core.effects),
            false => self.core.send_body(leader, false, body),
        }
    }

    /// A connection as other nodes know it, and as they are answered for.
    pub(crate) fn aliased(&self, conn: base::ConnId) -> base::ConnId {
        base::ConnId(conn.0 ^ self.boot.life)
    }

    /// Requests that waited for a leader go on, if there may be one.
    pub(super) fn unpark(&mut self) {
        for (id, parked) in self.parked.take_stirred() {
            let mut budget = self.core.share_of(self.core.options.turn_requests);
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
                    budget = budget.saturating_sub(cost(&request.call));
                    self.send_to(id, request);
                }
            }
        }
    }

    /// Requests that were not done by a leader that is none any more go to the next one, before those
    /// that came later.
    pub(super) fn send_again(&mut self) {
        if self.clients.has_strays() {
            let leader = |shard| self.leader_of(shard).map(|(node, _)| node);
            let strays = self.clients.strays(leader, self.core.me);
            self.clients.note_strays(strays);
        }
        let (again, late) = self.clients.take_undone();
        for request in again.into_iter().rev() {
            let is_old = self.clients.has_old_route(&request);
            let Some(shard) = self.only_shard_of(&request).filter(|_| !is_old) else {
                self.route_anew(request);
                continue;
            };
            self.parked.push_first(shard, request);
            let (leader, me) = (self.leader_of(shard), self.core.me);
            if leader.is_some_and(|(it, _)| self.clients.may_try(it, me)) {
                self.parked.stir();
            }
        }
        for (conn, seq) in late {
            let failure = Failure::NotDone(NotDone::LeaderChanged);
            self.answer_client(Origin::Client(conn, seq), false, Err(failure));
        }
    }

    /// Sees which shards can have no leader that this node could reach; those who wait for one are told
    /// when they are routed again, which is next.
    pub(super) fn look_for_quorums(&mut self) {
        let now = self.core.now.mono;
        let Node { core, shards, parked, .. } = self;
        // Of those that nobody wants anything of, nobody needs to know.
        let awake = shards.awake().map(|shard| shard.id);
        let wanted = parked.wanted().chain(parked.alone()).chain(awake);
        let wanted = wanted.chain(FOUNDING.map(|(id, _)| id)).collect::<BTreeSet<_>>();
        for (id, shard) in wanted.iter().filter_map(|id| Some((id, shards.get(id)?))) {
            let membership = shard.raft.membership();
            let sets = [&membership.voters, &membership.outgoing].into_iter();
            let has_quorum = sets
                .filter(|set| !set.is_empty())
                .all(|set| 2 * set.values().filter(|node| core.hears(**node)).count() > set.len());
            parked.note_quorum(*id, has_quorum, now);
        }
        let far = self.parked.wanted().filter(|id| !self.shards.contains_key(id));
        for id in far.collect::<Vec<_>>() {
            let leader = self.leader_of(id).map(|(leader, _)| leader);
            let heard = |leader| self.core.liveness.supported_by(leader, now).is_some();
            self.parked.note_quorum(id, leader.is_some_and(heard), now);
        }
    }

    /// A request's shard is chosen again, and that of those behind it which have gone nowhere yet.
    fn route_anew(&mut self, request: Request) {
        let behind = self.parked.take_behind(&request);
        behind.into_iter().chain([request]).for_each(|request| self.begin_across(request));
        self.parked.stir();
    }

    /// A wish of this node itself for a shard that another one leads; nobody waits for the answer.
    pub(crate) fn forward_own(&mut self, id: ShardId, leader: NodeId, call: Call) {
        let term = self.shards[&id].raft.term();
        let consistency = Consistency::Strong;
        let (conn, seq, wait_ms, trace) = (OWN_CONN, 0, 0, None);
        let request = Forwarded { conn, seq, wait_ms, consistency, call, trace };
        self.core.send(leader, &Message::Forward { shard: id, term, request });
    }
}
