//! Requests of this node's own connections, from arrival to answer.
//!
//! Each connection has a queue; a turn takes from the queues in round-robin, so that a connection
//! with a deep pipeline does not starve the others. A request taken up is *in flight* until its last
//! answer, wherever it is dealt with; what is known of its progress decides what its client is told
//! when time runs out or a link breaks: "not done" if it can't have reached a log, else "unknown".
//!
//! When a shard's leader changes, requests come back that were not done. Their client need not know:
//! they go again, to the next leader. A connection's requests keep their order by that:
//!
//! ```text
//! sent to the old leader     4  5  6  7        4 is done, 5 and 6 come back, 7 has yet to
//! came meanwhile                         8     follows them, and goes nowhere by itself
//! 7 comes back too                             5, 6, 7 and 8 go to the new leader, in this order
//! 7 was done after all                         5 and 6 would come too late: "not done"
//! ```
//!
//! Requests to different shards have no order among each other, so only what was done on the same one counts.
//! But a split changes which shard has a key: a request goes by new routes only when those before it that went by
//! older ones are answered.

mod reads;
#[cfg(test)]
mod tests;

pub(crate) use reads::reads_keys;

use super::consistency::{Seen, is_beyond_stamps};
use crate::core::receipts::{Attempt, Retention};
use api::description::Retry;
use api::{Call, Request};
use base::{Bytes, ConnId, Failure, Mono, NodeId, NotDone, ShardId, Stamp, Term};
use state::IdMap;
use state::kv::Wait;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// Where a request in flight is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Place {
    /// On this node, not in a log: waiting for a leader, or a read of something other than keys.
    Here,
    /// A read of keys at this node's replica.
    Reading {
        shard: ShardId,
        /// Whether it is there because that replica led.
        as_leader: bool,
    },
    /// In this node's log or on the way there; in that of this shard, if it is only one.
    Logged(Option<ShardId>),
    /// On its way to another node, which may log it.
    Sent {
        /// The node.
        to: NodeId,
        /// The shard that it leads, or led.
        shard: ShardId,
        /// Whether it may change something there.
        writes: bool,
        /// When it went there.
        since: Mono,
    },
    /// It was not done where it went, on this shard if it was only one, and is to go again.
    Undone(Option<ShardId>),
}

impl Place {
    /// Whether it may change something where it is, or have done so.
    fn writes(self) -> bool {
        matches!(self, Place::Logged(_) | Place::Sent { writes: true, .. })
    }

    /// The only shard that it concerns, as far as is known.
    fn shard(self) -> Option<ShardId> {
        match self {
            Place::Sent { shard, .. } | Place::Reading { shard, .. } => Some(shard),
            Place::Logged(shard) | Place::Undone(shard) => shard,
            Place::Here => None,
        }
    }
}

#[derive(Debug)]
struct InFlight {
    seq: u64,
    deadline: Mono,
    /// Until when its outcome is awaited, if it may have reached a log by the deadline.
    outcome_deadline: Mono,
    /// Whether it is to change something.
    writes: bool,
    place: Place,
    /// What went to a shard's leader, to go elsewhere if that one did not do it.
    sent: Option<Box<Request>>,
    /// Its client has a part of the answer.
    begun: bool,
    /// By which routes its shard was chosen, if that may be split.
    routed: Option<u64>,
    /// The newest numbered attempt to forward it, and the term of the leader it went to.
    attempt: Option<(Attempt, Term)>,
    /// Whether the answer to that attempt may have been lost.
    in_doubt: bool,
    /// A receipt has shown that it was executed, but did not carry its answer.
    executed: bool,
    /// It is a read of keys that has had to go again.
    is_repeated_read: bool,
}

impl InFlight {
    fn new(request: &Request) -> InFlight {
        InFlight {
            seq: request.seq,
            deadline: request.deadline,
            outcome_deadline: request.deadline,
            writes: request.call.describe().writes(),
            place: Place::Here,
            sent: None,
            begun: false,
            routed: None,
            attempt: None,
            in_doubt: false,
            executed: false,
            is_repeated_read: false,
        }
    }

    /// Its shard, if it may be done there without our knowing: by a former leader, or with a lost answer.
    fn stray_of(&self, leader: impl Fn(ShardId) -> Option<NodeId>, me: NodeId) -> Option<ShardId> {
        match self.place {
            Place::Sent { to, shard, .. } => {
                (self.in_doubt || leader(shard) != Some(to)).then_some(shard)
            }
            Place::Logged(Some(shard)) | Place::Reading { shard, as_leader: true } => {
                (leader(shard) != Some(me)).then_some(shard)
            }
            _ => None,
        }
    }
}

/// A forwarded write that has a receipt if it is executed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Forwarding {
    pub shard: ShardId,
    pub term: Term,
    pub attempt: Attempt,
    /// When it was sent.
    pub since: Mono,
}

#[derive(Debug, Default)]
struct Client {
    queue: VecDeque<Request>,
    /// In order of their numbers; answers mostly come to the first.
    in_flight: VecDeque<InFlight>,
    /// The newest requests that may have read or changed keys and are over, by their shards, as long as older
    /// ones are in flight.
    done: Vec<(Option<ShardId>, u64)>,
    seen: Seen,
    /// None of its requests goes by older routes than these.
    routes: u64,
    /// The newest request that has gone to another node, or is to.
    last_forwarded: Option<u64>,
    /// The newest weak read that the replica of the databases here was given.
    last_local_read: Option<u64>,
    /// It waits for a write that is joined with others, and its queue waits for that.
    is_joined: bool,
    /// It has had a request wait like that.
    has_pipelined: bool,
}

/// A stamp that no replica has applied yet: only the leader will do.
const ANYTHING: Stamp = Stamp(u64::MAX);

impl Client {
    fn place_of(&self, seq: u64) -> Option<usize> {
        match self.in_flight.front()?.seq {
            first if first == seq => Some(0),
            _ => self.in_flight.binary_search_by_key(&seq, |flight| flight.seq).ok(),
        }
    }

    /// Whether something behind this request was done that it must not follow.
    fn was_overtaken(&self, seq: u64, shard: Option<ShardId>) -> bool {
        let meets = |of: Option<ShardId>| of.is_none() || shard.is_none() || of == shard;
        self.done.iter().any(|(of, done)| *done > seq && meets(*of))
    }

    /// A request is over that may have read or changed keys.
    fn note_done(&mut self, seq: u64, shard: Option<ShardId>) {
        let first = self.in_flight.front().map_or(u64::MAX, |flight| flight.seq);
        self.done.retain(|(_, done)| *done > first);
        if first > seq {
            return;
        }
        match self.done.iter_mut().find(|(of, _)| *of == shard) {
            Some((_, done)) => *done = seq.max(*done),
            None => self.done.push((shard, seq)),
        }
    }
}

/// All connections of a node.
#[derive(Debug, Default)]
pub(crate) struct Clients {
    clients: IdMap<ConnId, Client>,
    /// Connections that may have seen anything: up to this request, something was answered without a stamp.
    blind: BTreeMap<ConnId, u64>,
    /// Connections whose weak reads went to the leader, since this node had no replica of the databases.
    ahead_of_replica: BTreeSet<ConnId>,
    /// Connections with queued requests, next first.
    ready: VecDeque<ConnId>,
    waiting: usize,
    /// Connections with requests that are to go again.
    undone: BTreeSet<ConnId>,
    /// Shards of which a request is under way to a former leader.
    strays: BTreeSet<ShardId>,
    /// Who was the last to send one back; this node itself if it had no place to go.
    refused_by: Option<NodeId>,
    /// Counts how often keys were heard to have another shard.
    routes: u64,
}

impl Clients {
    /// A request arrived.
    pub fn enqueue(&mut self, request: Request) {
        if is_beyond_stamps(&request.call) {
            self.blind.insert(request.conn, request.seq);
        }
        let client = self.clients.entry(request.conn).or_default();
        client.has_pipelined |= client.is_joined;
        if client.queue.is_empty() && !client.is_joined {
            self.ready.push_back(request.conn);
        }
        client.queue.push_back(request);
        self.waiting += 1;
    }

    /// Whether a connection has nothing under way, and may be joined. It then waits for one write.
    pub fn join(&mut self, conn: ConnId) -> bool {
        let client = self.clients.entry(conn).or_default();
        let is_idle = client.queue.is_empty() && client.in_flight.is_empty() && !client.is_joined;
        if !is_idle || client.has_pipelined {
            return false;
        }
        client.is_joined = true;
        self.waiting += 1;
        true
    }

    /// Its write is over, and has seen the databases up to `at`. Returns whether it is still open.
    pub fn leave(&mut self, conn: ConnId, at: Stamp) -> bool {
        let Some(client) = self.clients.get_mut(&conn) else { return false };
        (client.is_joined, client.seen.wrote) = (false, at.max(client.seen.wrote));
        self.waiting -= 1;
        if !client.queue.is_empty() {
            self.ready.push_back(conn);
        }
        true
    }

    /// Its write has found no others, and is in flight like any request, if the connection is still open.
    pub fn take_alone(&mut self, request: &Request) -> bool {
        let Some(client) = self.clients.get_mut(&request.conn) else { return false };
        client.in_flight.push_back(InFlight::new(request));
        self.waiting += 1;
        self.leave(request.conn, Stamp(0))
    }

    /// A request of this node itself is under way, on a connection of its own.
    pub fn begin(&mut self, request: &Request) {
        let client = Client { in_flight: [InFlight::new(request)].into(), ..Client::default() };
        self.clients.insert(request.conn, client);
        self.waiting += 1;
    }

    /// What a request wants that went to a shard's leader.
    pub fn sent(&self, conn: ConnId, seq: u64) -> Option<&Call> {
        let client = self.clients.get(&conn)?;
        client.in_flight[client.place_of(seq)?].sent.as_ref().map(|sent| &sent.call)
    }

    /// Requests that came back may go to any leader.
    pub fn may_try_any(&mut self) {
        self.refused_by = Some(NodeId(0));
    }

    /// This node may have done what a request wants.
    pub fn is_logged(&mut self, conn: ConnId, seq: u64) {
        if let Some(flight) = self.in_flight(conn, seq) {
            flight.place = Place::Logged(None);
        }
    }

    /// The shard of each request that has gone to one.
    pub fn shards(&self) -> impl Iterator<Item = ShardId> {
        let flights = self.clients.values().flat_map(|client| &client.in_flight);
        flights.filter_map(|flight| flight.place.shard())
    }

    /// Requests queued or in flight.
    pub fn waiting(&self) -> usize {
        self.waiting
    }

    /// Whether requests are queued.
    pub fn has_queued(&self) -> bool {
        !self.ready.is_empty()
    }

    /// Takes up the next few requests of the connection whose turn it is; they are in flight now.
    pub fn take(&mut self, most: usize, out: &mut Vec<Request>) -> usize {
        let Some(conn) = self.ready.pop_front() else { return 0 };
        let client = self.clients.get_mut(&conn).expect("a ready connection is known");
        let taken = client.queue.len().min(most);
        for request in client.queue.drain(..taken) {
            let seq = request.seq;
            let newest = client.in_flight.back().map(|flight| flight.seq);
            assert!(newest < Some(seq), "{conn} used request number {seq} after {newest:?}");
            client.in_flight.push_back(InFlight::new(&request));
            out.push(request);
        }
        if !client.queue.is_empty() {
            self.ready.push_back(conn);
        }
        taken
    }

    /// Until when somebody waits for this request, if anybody does.
    pub fn deadline(&mut self, conn: ConnId, seq: u64) -> Option<Mono> {
        self.in_flight(conn, seq).map(|flight| flight.deadline)
    }

    /// Waits longer for the outcome of a write. It is still not sent again after its deadline.
    pub fn await_outcome(&mut self, conn: ConnId, seq: u64, until: Mono) {
        if let Some(flight) = self.in_flight(conn, seq) {
            flight.outcome_deadline = until;
        }
    }

    /// Notes where a request went.
    pub fn went(&mut self, request: &Request, place: Place) {
        let Some(client) = self.clients.get_mut(&request.conn) else { return };
        let Some(at) = client.place_of(request.seq) else { return };
        client.note_place(request.seq, place);
        let flight = &mut client.in_flight[at];
        flight.place = place;
        flight.sent = Some(Box::new(request.clone()));
        flight.in_doubt = false;
    }

    /// Returns the number under which a request is forwarded now.
    pub fn next_attempt(
        &mut self,
        conn: ConnId,
        seq: u64,
        term: Term,
        retention: Option<Retention>,
    ) -> u64 {
        let Some(flight) = self.in_flight(conn, seq) else { return seq };
        let of_read = flight.is_repeated_read.then_some(Retention::LogOnly);
        let Some(retention) = retention.or(of_read) else { return seq };
        let attempt = Attempt::after(flight.attempt.map(|(last, _)| last), seq, retention);
        flight.attempt = attempt.map(|attempt| (attempt, term));
        attempt.map_or(seq, Attempt::to_wire)
    }

    /// How a request was forwarded, if it is at another node under a numbered attempt.
    pub fn forwarding(&self, conn: ConnId, seq: u64) -> Option<Forwarding> {
        let client = self.clients.get(&conn)?;
        let flight = &client.in_flight[client.place_of(seq)?];
        let Place::Sent { shard, since, .. } = flight.place else { return None };
        flight.attempt.map(|(attempt, term)| Forwarding { shard, term, attempt, since })
    }

    /// Whether a request still waits for the outcome of this attempt.
    pub fn awaits(&self, conn: ConnId, attempt: Attempt) -> bool {
        self.forwarding(conn, attempt.seq).is_some_and(|sent| sent.attempt == attempt)
    }

    /// Notes that the answer to a forwarded write may be lost. Later requests of its connection
    /// wait for its outcome.
    pub fn mark_in_doubt(&mut self, conn: ConnId, seq: u64) -> Option<Forwarding> {
        let sent = self.forwarding(conn, seq)?;
        self.in_flight(conn, seq).filter(|flight| !flight.executed)?.in_doubt = true;
        self.strays.insert(sent.shard);
        Some(sent)
    }

    /// Notes that a write was executed, so it must never be sent again. Returns whether the
    /// leader's own answer can still be expected.
    pub fn executed(&mut self, conn: ConnId, seq: u64) -> bool {
        self.in_flight(conn, seq).is_some_and(|flight| {
            flight.executed = true;
            !flight.in_doubt
        })
    }

    /// Replaces a blocked command with the form in which it must be sent again.
    pub fn rewrite(&mut self, conn: ConnId, seq: u64, instead: Vec<Bytes>) {
        let sent = self.in_flight(conn, seq).and_then(|flight| flight.sent.as_mut());
        if let Some(Call::Kv(batch)) = sent.map(|sent| &mut sent.call) {
            batch.go_on_as(&Wait { instead, ..Wait::default() });
        }
    }

    /// A request was not done where it went: it, if it is none of those that go again in their order and
    /// may go elsewhere by itself. That is so while there is time and no later request of its connection
    /// is under way, which it would follow then.
    pub fn redo(&mut self, conn: ConnId, seq: u64, now: Mono) -> Option<Request> {
        let client = self.clients.get_mut(&conn)?;
        let flight = client.in_flight.back_mut()?;
        let in_order = flight.sent.as_ref().is_some_and(|sent| goes_again(&sent.call));
        if flight.seq != seq || flight.deadline <= now || in_order {
            return None;
        }
        flight.place = Place::Here;
        flight.sent.take().map(|request| *request)
    }

    /// A request was not done where it went. Whether it goes again, by [`Clients::take_undone`]: while
    /// there is time, and nothing behind it was done.
    pub fn undo(&mut self, conn: ConnId, seq: u64, now: Mono) -> bool {
        let Some(client) = self.clients.get_mut(&conn) else { return false };
        let Some(place) = client.place_of(seq) else { return false };
        let shard = client.in_flight[place].place.shard();
        let late = client.was_overtaken(seq, shard);
        let flight = &mut client.in_flight[place];
        let known = flight.sent.as_ref().is_some_and(|sent| goes_again(&sent.call));
        let may = known && !flight.begun && flight.deadline > now && !late;
        if may {
            self.refused_by = match flight.place {
                Place::Sent { to, .. } => Some(to),
                _ => None,
            };
            flight.is_repeated_read |= flight.is_reading();
            flight.place = Place::Undone(shard);
            self.undone.insert(conn);
        }
        may
    }

    /// Whether requests before this one are to go again, or may have to, since a former leader of the shard
    /// has them. Then it follows them: at the new leader it would overtake them.
    pub fn follows(
        &mut self,
        request: &Request,
        shard: ShardId,
        leader: Option<NodeId>,
        me: NodeId,
    ) -> bool {
        let undone = !self.undone.is_empty() && self.undone.contains(&request.conn);
        let strays = || {
            let before = |flight: &&InFlight| flight.seq < request.seq;
            let away = |flight: &InFlight| {
                flight.place == Place::Logged(None)
                    || flight.stray_of(|_| leader, me) == Some(shard)
            };
            let client = self.clients.get(&request.conn);
            client.is_some_and(|it| it.in_flight.iter().take_while(before).any(away))
        };
        let follows =
            (undone || self.strays.contains(&shard) && strays()) && goes_again(&request.call);
        if follows {
            self.undone.insert(request.conn);
            self.went(request, Place::Undone(Some(shard)));
        }
        follows
    }

    /// Some keys go to another shard from now on.
    pub fn keys_moved(&mut self) {
        self.routes += 1;
    }

    /// A request's shard was chosen just now.
    pub fn note_route(&mut self, request: &Request) {
        let routes = self.routes;
        if let Some(flight) = self.in_flight(request.conn, request.seq) {
            flight.routed = Some(routes);
        }
    }

    /// Whether keys have moved since a request's shard was chosen.
    pub fn has_old_route(&mut self, request: &Request) -> bool {
        let routed = self.in_flight(request.conn, request.seq).and_then(|flight| flight.routed);
        routed.is_some_and(|routes| routes < self.routes)
    }

    /// Whether that is so for one before it.
    pub fn is_behind_old_route(&mut self, request: &Request) -> bool {
        let client = self.clients.get_mut(&request.conn).filter(|it| it.routes < self.routes);
        let Some(client) = client else { return false };
        let is_old = |flight: &&InFlight| flight.routed.is_some_and(|routes| routes < self.routes);
        let first = client.in_flight.iter().find(is_old);
        if first.is_none() {
            client.routes = self.routes;
        }
        first.is_some_and(|flight| flight.seq < request.seq)
    }

    /// Whether requests are under way to former leaders, as far as is known.
    pub fn has_strays(&self) -> bool {
        !self.strays.is_empty()
    }

    /// Shards of which requests are under way to others than their leaders.
    pub fn strays(
        &self,
        leader: impl Fn(ShardId) -> Option<NodeId>,
        me: NodeId,
    ) -> BTreeSet<ShardId> {
        let stray = |flight: &InFlight| flight.stray_of(&leader, me);
        self.clients.values().flat_map(|client| &client.in_flight).filter_map(stray).collect()
    }

    /// These are known from now on.
    pub fn note_strays(&mut self, strays: BTreeSet<ShardId>) {
        self.strays = strays;
    }

    /// Whether requests that came back may go to this leader now, or should wait a little: it is the one
    /// that sent them back.
    pub fn may_try(&self, leader: NodeId, me: NodeId) -> bool {
        self.refused_by.unwrap_or(me) != leader
    }

    /// Takes the requests that go again, in their order, of connections that have nothing else under way;
    /// and those that can't, since one behind them was done.
    pub fn take_undone(&mut self) -> (Vec<Request>, Vec<(ConnId, u64)>) {
        let (mut again, mut late) = (Vec::new(), Vec::new());
        let clients = &mut self.clients;
        self.undone.retain(|conn| {
            let Some(client) = clients.get_mut(conn) else { return false };
            // Who is answered later would else be behind those who came after it.
            let away = |place| !matches!(place, Place::Here | Place::Undone(_));
            if client.in_flight.iter().any(|flight| away(flight.place)) {
                return true;
            }
            for at in 0..client.in_flight.len() {
                let (seq, place) = (client.in_flight[at].seq, client.in_flight[at].place);
                let Place::Undone(shard) = place else { continue };
                let overtaken = client.was_overtaken(seq, shard);
                let flight = &mut client.in_flight[at];
                flight.place = Place::Here;
                match flight.sent.take() {
                    Some(request) if !overtaken => again.push(*request),
                    _ => late.push((*conn, seq)),
                }
            }
            false
        });
        (again, late)
    }

    fn in_flight(&mut self, conn: ConnId, seq: u64) -> Option<&mut InFlight> {
        let client = self.clients.get_mut(&conn)?;
        let place = client.place_of(seq)?;
        client.in_flight.get_mut(place)
    }

    /// Other nodes at which a request of this connection may sleep: that one, or any.
    pub fn asleep(&self, conn: ConnId, seq: Option<u64>) -> BTreeSet<NodeId> {
        let Some(client) = self.clients.get(&conn) else { return BTreeSet::new() };
        let nodes =
            client.in_flight.iter().filter_map(|flight| match (&flight.sent, flight.place) {
                (Some(sent), Place::Sent { to, .. }) => (sent.call.describe().blocks()
                    && seq.is_none_or(|seq| seq == flight.seq))
                .then_some(to),
                _ => None,
            });
        nodes.collect()
    }

    /// Whether a request in flight is where it may change something. `None` if it is not in flight.
    pub fn may_write(&self, conn: ConnId, seq: u64) -> Option<bool> {
        let client = self.clients.get(&conn)?;
        let flight = &client.in_flight[client.place_of(seq)?];
        Some(flight.place.writes() || flight.in_doubt)
    }

    /// Whether a connection has a request that is queued or in flight.
    pub fn has_unanswered(&self, conn: ConnId) -> bool {
        let client = self.clients.get(&conn);
        client.is_some_and(|client| !client.queue.is_empty() || !client.in_flight.is_empty())
    }

    /// Whether an answer to this request is still wanted; with the last part it is forgotten.
    /// Whoever answered had applied the keys up to there.
    pub fn answered(&mut self, conn: ConnId, seq: u64, more: bool, at: Stamp) -> bool {
        let Some(client) = self.clients.get_mut(&conn) else { return false };
        let Some(place) = client.place_of(seq) else { return false };
        if more {
            client.in_flight[place].begun = true;
        } else if let Some(over) = client.in_flight.remove(place) {
            self.waiting -= 1;
            let seen = if over.writes { &mut client.seen.wrote } else { &mut client.seen.read };
            *seen = at.max(*seen);
            if over.has_logged_read() {
                client.seen.read = at.max(client.seen.read);
            }
            let has_read_ahead = place > 0 && over.is_reading();
            // A change of leader that is asked for changes no keys, so it overtakes nothing.
            let transfers = over.sent.is_some_and(|it| matches!(it.call, Call::Transfer { .. }));
            if over.place.writes() && !transfers || has_read_ahead {
                client.note_done(seq, over.place.shard());
            }
        }
        true
    }

    /// Whether a connection may have seen anything.
    pub fn is_blind(&self, conn: ConnId) -> bool {
        self.blind.contains_key(&conn)
    }

    /// What a connection has seen.
    pub fn seen(&self, conn: ConnId) -> Seen {
        match self.is_blind(conn) {
            true => Seen { read: ANYTHING, wrote: ANYTHING },
            false => self.clients.get(&conn).map(|client| client.seen).unwrap_or_default(),
        }
    }

    /// A weak read of a connection goes to the leader for want of a replica here.
    pub fn read_without_replica(&mut self, conn: ConnId) {
        self.ahead_of_replica.insert(conn);
    }

    /// Whether a new replica has applied all that the leader has shown to a connection in its place.
    pub fn has_replica_caught_up(&mut self, request: &Request, applied: Stamp) -> bool {
        let conn = request.conn;
        if self.ahead_of_replica.contains(&conn) {
            let read = self.clients.get(&conn).map_or(Stamp(0), |client| client.seen.read);
            if applied < read || self.waits_before(conn, request.seq) {
                return false;
            }
            self.ahead_of_replica.remove(&conn);
        }
        true
    }

    /// Whether somebody waits to hear that something was changed.
    pub fn await_writes(&self) -> bool {
        let mut flights = self.clients.values().flat_map(|client| &client.in_flight);
        flights.any(|flight| flight.writes)
    }

    /// A connection reads the keys as of this stamp, without a request.
    pub fn has_read(&mut self, conn: ConnId, at: Stamp) {
        let seen = &mut self.clients.entry(conn).or_default().seen;
        seen.read = at.max(seen.read);
    }

    /// It has seen this, too.
    pub fn has_seen(&mut self, conn: ConnId, at: Stamp) {
        match self.clients.get_mut(&conn) {
            Some(_) if at == ANYTHING => self.go_blind(conn),
            Some(client) => client.seen.read = at.max(client.seen.read),
            None => {}
        }
    }

    fn go_blind(&mut self, conn: ConnId) {
        if let Some(client) = self.clients.get(&conn) {
            let last = client.in_flight.back().map_or(0, |flight| flight.seq);
            let known = self.blind.entry(conn).or_default();
            *known = last.max(*known);
        }
    }

    /// Another node answers, and had applied the keys up to there. While versions before are about, it
    /// does not say. Once a leader does for a request that went there later, that covers everything.
    pub fn learn(&mut self, conn: ConnId, seq: u64, at: Stamp, leads: bool) {
        if at == Stamp(0) {
            self.go_blind(conn);
        } else if leads && self.blind.get(&conn).is_some_and(|last| *last < seq) {
            self.blind.remove(&conn);
        }
    }

    /// Whether something that changes anything is under way for a connection before this request.
    pub fn writes_before(&self, conn: ConnId, seq: u64) -> bool {
        let client = self.clients.get(&conn);
        let mut before = client.into_iter().flat_map(|client| &client.in_flight);
        before.any(|flight| flight.seq < seq && flight.writes)
    }

    /// When a request went to the leader of a shard, if it did and is of a kind that only a true leader
    /// answers.
    pub fn went_to_leader(&self, conn: ConnId, seq: u64) -> Option<(ShardId, Mono)> {
        let client = self.clients.get(&conn)?;
        let flight = &client.in_flight[client.place_of(seq)?];
        match (flight.place, &flight.sent) {
            (Place::Sent { shard, since, .. }, Some(sent)) if goes_again(&sent.call) => {
                Some((shard, since))
            }
            _ => None,
        }
    }

    /// Whether a connection waits for answers to what it asked before.
    pub fn waits_before(&self, conn: ConnId, seq: u64) -> bool {
        let first = self.clients.get(&conn).and_then(|client| client.in_flight.front());
        first.is_some_and(|flight| flight.seq < seq)
    }

    /// Whether anybody still waits for this request.
    pub fn wants(&self, conn: ConnId, seq: u64) -> bool {
        self.clients.get(&conn).is_some_and(|client| client.place_of(seq).is_some())
    }

    /// The connection is gone, and with it the need for its answers.
    pub fn close(&mut self, conn: ConnId) {
        self.blind.remove(&conn);
        self.ahead_of_replica.remove(&conn);
        if let Some(client) = self.clients.swap_remove(&conn) {
            self.waiting -=
                client.queue.len() + client.in_flight.len() + usize::from(client.is_joined);
            self.ready.retain(|ready| *ready != conn);
        }
    }

    /// Requests whose time is up, with what their clients may conclude; they stay in flight until
    /// answered.
    pub fn overdue(&mut self, now: Mono) -> Vec<(ConnId, u64, Failure)> {
        self.failing(|flight| match flight.place.writes() {
            true => (flight.outcome_deadline <= now).then_some(Failure::Unknown),
            false => (flight.deadline <= now).then_some(Failure::NotDone(NotDone::Deadline)),
        })
    }

    /// Requests sent to a node whose link broke, with what their clients may conclude.
    pub fn lost(&mut self, node: NodeId) -> Vec<(ConnId, u64, Failure)> {
        self.sent_where(|to, _| to == node)
    }

    /// Requests sent to a former leader of their shard that is frozen or cut off and may never answer, with
    /// what their clients may conclude. One that still `lives` knows better, and says so.
    pub fn outlived(
        &self,
        leader: impl Fn(ShardId) -> Option<NodeId>,
        lives: impl Fn(NodeId) -> bool,
    ) -> Vec<(ConnId, u64, Failure)> {
        self.sent_where(|to, of| leader(of).is_some_and(|leader| leader != to) && !lives(to))
    }

    /// Requests that are in the log of a shard without a quorum, or at its silent leader, with what
    /// their clients may conclude.
    pub fn stranded(
        &self,
        lacks_quorum: impl Fn(ShardId) -> bool,
        is_heard: impl Fn(NodeId) -> bool,
    ) -> Vec<(ConnId, u64, Failure)> {
        self.failing(|flight| {
            let is_stranded = match flight.place {
                Place::Sent { to, shard, .. } => lacks_quorum(shard) && !is_heard(to),
                Place::Logged(Some(shard)) => lacks_quorum(shard),
                Place::Here | Place::Reading { .. } | Place::Logged(None) | Place::Undone(_) => {
                    false
                }
            };
            is_stranded.then_some(match flight.place.writes() {
                true => Failure::Unknown,
                false => Failure::NotDone(NotDone::NoQuorum),
            })
        })
    }

    fn sent_where(&self, which: impl Fn(NodeId, ShardId) -> bool) -> Vec<(ConnId, u64, Failure)> {
        self.failing(|flight| match flight.place {
            Place::Sent { to, shard, writes, .. } if which(to, shard) => Some(match writes {
                true => Failure::Unknown,
                false => Failure::NotDone(NotDone::LeaderChanged),
            }),
            _ => None,
        })
    }

    fn failing(
        &self,
        mut verdict: impl FnMut(&InFlight) -> Option<Failure>,
    ) -> Vec<(ConnId, u64, Failure)> {
        let mut failing = Vec::new();
        for (conn, client) in &self.clients {
            for flight in &client.in_flight {
                if let Some(failure) = verdict(flight) {
                    failing.push((*conn, flight.seq, failure));
                }
            }
        }
        failing
    }
}

/// Whether a request that was not done may go again behind others of its connection. What concerns the
/// tree has an order of its own, and what an operator asks for is theirs to repeat.
fn goes_again(call: &Call) -> bool {
    call.describe().retry != Retry::Alone
}
