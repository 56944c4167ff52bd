//! Requests that concern several shards: the node that a client is connected to works for it.
//!
//! It sends *legs*, each a request to one shard, and goes on when they are answered. Each leg has a
//! connection of its own, so none waits for another, and whatever holds for a client's request holds for it:
//! it finds the shard's leader, goes again if that has changed, and has an end in any case.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `routes` | which shards a request concerns |
//! | `transaction` | one that reads or writes keys of several |
//! | `settle` | how transactions end whose node is gone |
//! | `guards` | ranges of keys that a transaction rests on |
//! | `watch` | changes of keys, wherever they lie |
//! | `count` | DBSIZE of a bucket with shards of its own |
//! | `whole` | requests that are too large for a frame between nodes |
//! | `moment` | a view of all shards, as of one moment |
//! | `range` | SCAN, KEYS, RANDOMKEY and UNDERPIN.RANGE over such a bucket |
//!
//! **Order.** Requests of a connection to different shards may overtake each other, as they may on their way
//! back. One that concerns several shards waits for all before it, and those behind it wait for it.

mod count;
mod guards;
mod moment;
mod range;
mod routes;
mod settle;
mod transaction;
mod watch;
mod whole;

pub(crate) use routes::Route;
pub(crate) use whole::Piece;

use crate::core::Origin;
use crate::node::{META, Node};
use crate::spans::SplitLeg;
use api::failover::Inquiry;
use api::watch::{Watch, Watched};
use api::{Call, Consistency, Reply, Request};
use base::{Bytes, ConnId, Failure, Mono, NotDone, ShardId, Stamp};
use settle::Unsettled;
use state::kv::scan::{Walk, WalkRequest};
use state::kv::{self, Bucket};
use state::legs::{Name, Step};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;
use transaction::Transaction;

/// Legs' connections have numbers from here on; no client comes so far.
const LEGS: u64 = 1 << 62;

/// How long a step of a split may take.
const SPLIT_STEP: Duration = Duration::from_secs(8);

/// Whether a connection is a leg of this node's own.
pub(crate) fn is_leg(conn: ConnId) -> bool {
    conn.0 >> 62 == 1
}

/// What this node does for requests over several shards.
#[derive(Debug, Default)]
pub(crate) struct Across {
    number: u64,
    legs: BTreeMap<ConnId, (ShardId, Purpose)>,
    transactions: BTreeMap<u64, Transaction>,
    counts: BTreeMap<u64, count::Count>,
    watches: BTreeMap<u64, watch::Watching>,
    /// Connections that have such a request under way, or waiting.
    streams: BTreeMap<ConnId, Stream>,
    ranges: BTreeMap<u64, range::Stretch>,
    /// Positions that were told to clients as numbers.
    cursors: range::Cursors,
    moments: BTreeMap<u64, moment::Moment>,
    moved: routes::Moved,
    unsettled: Unsettled,
    whole: whole::Whole,
}

/// Requests of a connection that must keep their place around one over several shards.
#[derive(Debug, Default)]
struct Stream {
    busy: bool,
    waiting: VecDeque<Request>,
}

/// What a leg is for.
#[derive(Debug)]
enum Purpose {
    /// A step of a transaction.
    Transaction(u64, transaction::Leg),
    /// A shard's keys are counted.
    Count(u64),
    /// What changed on a shard.
    Watch(u64),
    /// A part of a walk.
    Range(u64),
    /// A step of a moment, which has this name.
    Moment(u64, u64),
    /// A shard is being split.
    Split(ShardId, Name, SplitLeg),
    /// How much a shard has.
    Measure,
    /// A pledge is settled.
    Settle(Name),
    /// Whether a transaction was decided, of which this shard has a pledge.
    Ask(Name, ShardId),
    /// How far the cluster's own log is.
    Mark,
    /// The same for a client, without writing to it.
    NewestMap(u64),
    /// A client's request, of so many bytes.
    Whole(ConnId, u64, usize),
    /// The outcome of a forwarded write.
    Inquiry(Inquiry),
    /// Nobody waits.
    Nothing,
}

impl Across {
    fn number(&mut self) -> u64 {
        self.number += 1;
        self.number
    }

    fn new_leg(&mut self) -> ConnId {
        ConnId(LEGS + self.number())
    }

    /// The shard that a leg goes to.
    pub fn shard_of_leg(&self, conn: ConnId) -> Option<ShardId> {
        self.legs.get(&conn).map(|(shard, _)| *shard)
    }

    /// When a transaction tries again.
    pub fn deadline(&self) -> Option<Mono> {
        let ranges = self.ranges.values().filter_map(range::Stretch::again_at);
        let moments = self.moments.values().filter_map(moment::Moment::again_at);
        let transactions = self.transactions.values().filter_map(Transaction::again_at);
        transactions.chain(ranges).chain(moments).min()
    }
}

impl Node {
    /// A request that concerns several shards, or comes behind one: whether it was kept.
    pub(crate) fn keeps_place(&mut self, request: &Request) -> bool {
        match self.across.streams.get_mut(&request.conn) {
            Some(stream) => {
                stream.waiting.push_back(request.clone());
                true
            }
            None => false,
        }
    }

    /// A request waits for its turn: it concerns several shards, or its keys may have gone from one to another.
    pub(crate) fn begin_across(&mut self, request: Request) {
        let stream = self.across.streams.entry(request.conn).or_default();
        let place = stream.waiting.partition_point(|other| other.seq < request.seq);
        stream.waiting.insert(place, request);
    }

    /// Those whose turn it is go on.
    pub(crate) fn go_on_across(&mut self) {
        self.try_moments_again();
        if self.across.transactions.is_empty() && self.across.streams.is_empty() {
            return;
        }
        self.try_transactions_again();
        self.try_ranges_again();
        let idle = self.across.streams.iter().filter(|(_, stream)| !stream.busy);
        for conn in idle.map(|(conn, _)| *conn).collect::<Vec<_>>() {
            self.go_on_in_stream(conn);
        }
    }

    fn go_on_in_stream(&mut self, conn: ConnId) {
        loop {
            let Some(stream) = self.across.streams.get_mut(&conn) else { return };
            if stream.busy {
                return;
            }
            let Some(next) = stream.waiting.pop_front() else {
                self.across.streams.remove(&conn);
                return;
            };
            if !self.clients.wants(next.conn, next.seq) {
                continue;
            }
            let several = matches!(self.route_of(&next.call), Ok(Route::Several));
            let bulky = !several && self.is_bulky(&next.call);
            if !bulky && !several && !self.clients.is_behind_old_route(&next) {
                self.dispatch_now(next);
                continue;
            }
            if self.clients.waits_before(conn, next.seq) {
                let stream = self.across.streams.get_mut(&conn).expect("just seen");
                stream.waiting.push_front(next);
                return;
            }
            let stream = self.across.streams.get_mut(&conn).expect("just seen");
            stream.busy = true;
            if bulky {
                if let Some(next) = self.send_whole(next) {
                    let stream = self.across.streams.entry(conn).or_default();
                    stream.busy = false;
                    return stream.waiting.push_front(next);
                }
                continue;
            }
            let asks = (Origin::Client(conn, next.seq), next.deadline);
            match next.call {
                Call::Walk(WalkRequest { bucket, walk: Walk::Count }) => {
                    self.begin_count(asks, bucket)
                }
                Call::Walk(walk) => self.stretch(asks, walk),
                Call::Watch(watch) => self.begin_watching(asks, *watch),
                _ => self.begin_transaction(next),
            }
        }
    }

    /// A client's request over several shards has its answer.
    fn end_across(&mut self, origin: Origin, result: Result<Reply, Failure>) {
        if let Origin::Client(conn, _) = origin
            && let Some(stream) = self.across.streams.get_mut(&conn)
        {
            stream.busy = false;
        }
        self.core.reply(origin, result);
    }

    // ---- legs --------------------------------------------------------------------------------

    fn send_leg_to(&mut self, shard: ShardId, until: Mono, call: Call, purpose: Purpose) {
        let conn = self.across.new_leg();
        self.send_leg_on(conn, shard, until, call, purpose);
    }

    fn send_leg_on(
        &mut self,
        conn: ConnId,
        shard: ShardId,
        until: Mono,
        call: Call,
        purpose: Purpose,
    ) {
        let consistency = Consistency::Strong;
        let request = Request { conn, seq: 1, deadline: until, consistency, call };
        if self.core.traces.any() {
            self.trace_leg(conn, &purpose);
        }
        self.across.legs.insert(conn, (shard, purpose));
        self.clients.begin(&request);
        self.send_to(shard, request);
    }

    /// Nobody waits for a leg any more.
    fn call_off(&mut self, leg: ConnId) {
        self.nobody_waits(leg, None);
        self.clients.close(leg);
        self.across.legs.remove(&leg);
    }

    /// A leg of a transaction that is traced is a step of it.
    fn trace_leg(&mut self, conn: ConnId, purpose: &Purpose) {
        let Purpose::Transaction(id, leg) = purpose else { return };
        let Some(of) = self.across.transactions.get(id).map(Transaction::origin) else { return };
        let here = (self.core.me, self.core.now);
        self.core.traces.branch(of, Origin::Client(conn, 1), leg.step(), here);
    }

    /// A request was not done since its key has moved: it goes there. The error is for those of this node.
    pub(crate) fn has_moved(&mut self, conn: ConnId, seq: u64) -> bool {
        if let Some(Call::Kv(batch)) = self.clients.sent(conn, seq) {
            let batch = batch.clone();
            self.learn_moved(kv::keys(&batch));
        }
        let again = !is_leg(conn) && self.clients.undo(conn, seq, self.core.now.mono);
        if again {
            self.clients.may_try_any();
            self.parked.stir();
        }
        again
    }

    /// A step of a shard's split.
    pub(crate) fn send_split_step(&mut self, of: ShardId, to: ShardId, call: Call, leg: SplitLeg) {
        let until = self.core.now.mono + SPLIT_STEP;
        let name = self.name_of_bit(of);
        self.send_leg_to(to, until, call, Purpose::Split(of, name, leg));
    }

    /// Asks a shard's leader for the outcome of a forwarded write.
    pub(crate) fn send_inquiry(&mut self, inquiry: Inquiry, until: Mono) {
        let call = Call::Inquiry(Box::new(inquiry));
        self.send_leg_to(inquiry.shard, until, call, Purpose::Inquiry(inquiry));
    }

    /// Has a shard measured.
    pub(crate) fn send_measure(&mut self, shard: ShardId, bucket: Bucket) {
        let until = self.core.now.mono + SPLIT_STEP;
        let call = Call::Walk(WalkRequest { bucket, walk: Walk::Measure });
        self.send_leg_to(shard, until, call, Purpose::Measure);
    }

    /// A number that no other transaction of this process has.
    pub(crate) fn new_name(&mut self) -> Name {
        Name(self.boot.life, self.across.number())
    }

    /// A request of this node for a shard, whose answer nobody waits for.
    pub(crate) fn send_unheard(&mut self, shard: ShardId, until: Mono, call: Call) {
        self.send_leg_to(shard, until, call, Purpose::Nothing);
    }

    /// A transaction between two shards does not happen.
    pub(crate) fn void(&mut self, name: Name, holds: ShardId, pledged: ShardId) {
        let until = self.core.now.mono + SPLIT_STEP;
        self.send_step(holds, until, Step::Release { name }, Purpose::Nothing);
        self.send_step(pledged, until, Step::Settle { name, done: false }, Purpose::Nothing);
    }

    /// Asks how far the cluster's own log is.
    pub(crate) fn send_mark(&mut self, shard: ShardId, until: Mono, call: Call) {
        self.send_leg_to(shard, until, call, Purpose::Mark);
    }

    /// The same for a client's question. A watch that begins is told that.
    pub(crate) fn ask_for_newest_map(&mut self, id: u64, until: Mono) {
        let keys = Watched::Prefix(Bytes::new());
        let watch = Watch { bucket: Bucket(0), keys, after: None, wait_ms: 0 };
        self.send_leg_to(META, until, Call::Watch(Box::new(watch)), Purpose::NewestMap(id));
    }

    fn send_step(&mut self, shard: ShardId, until: Mono, step: Step, purpose: Purpose) {
        let call = Call::Leg { shard, step: Box::new(step) };
        self.send_leg_to(shard, until, call, purpose);
    }

    /// A leg is answered.
    pub(crate) fn leg_over(&mut self, conn: ConnId, result: Result<Reply, Failure>, at: Stamp) {
        if self.core.traces.any() {
            self.core.traces.answered(Origin::Client(conn, 1), result.is_err());
        }
        self.clients.close(conn);
        let Some((shard, purpose)) = self.across.legs.remove(&conn) else { return };
        match purpose {
            Purpose::Transaction(id, leg) => self.step_taken(id, leg, shard, result),
            Purpose::Count(id) => self.counted(id, result),
            Purpose::Watch(id) => self.watched(id, shard, result),
            Purpose::Range(id) => self.stretched(id, result),
            Purpose::Moment(id, name) => self.moment_told((id, name), shard, result),
            Purpose::Split(shard, name, leg) => self.split_step((shard, name), leg, result),
            Purpose::Measure => self.measured(shard, result),
            Purpose::Settle(name) => self.pledge_settled(name, shard, result.is_ok()),
            Purpose::Ask(name, of) => self.told_outcome(name, of, result),
            Purpose::Mark => self.map_is_at(match result {
                Ok(Reply::Index(index)) => Some(index),
                _ => None,
            }),
            Purpose::NewestMap(id) => self.newest_map_told(id, result),
            Purpose::Whole(conn, seq, bytes) => self.whole_over((conn, seq), bytes, result, at),
            Purpose::Inquiry(inquiry) => {
                // The client's later reads must see the write, also on a replica that lags.
                let conn = self.aliased(inquiry.conn);
                self.clients.has_seen(conn, at);
                self.inquiry_answered(inquiry, result);
            }
            Purpose::Nothing => {}
        }
    }
}

/// What is to be said when a shard can't be found: its bucket was dropped.
fn gone() -> Failure {
    Failure::Refused(base::Refusal::Invalid("bucket: it has been dropped"))
}

/// What is to be said when there was no time left.
fn late() -> Failure {
    Failure::NotDone(NotDone::Deadline)
}
