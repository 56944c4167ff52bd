//! The parts of one connection.
//!
//! [`Conn`] owns the parts, and has the few methods that involve several of them. No part knows
//! `Conn`, the other connections or the commands. A command's code receives only the parts that it
//! uses.

mod missing_keys;
pub mod ongoing;
pub mod origin;
pub mod partial_scan;
pub mod pipeline;
pub mod runs;
pub mod settings;
pub mod subscriber;
pub mod trace;
pub mod tracking;
pub mod transaction;
pub mod unanswered;
pub mod usage;

use crate::resp::reply::errors::{self, CommandError};
use crate::resp::reply::format::Format;
use crate::resp::reply::output::Output;
use crate::resp::reply::slot::{Body, ListTail, Order, SMALL, Slot};
use crate::resp::reply::{buckets, pubsub};
use crate::resp::table::{self, Spec};
use api::{Answer, FromConn, Reply, channel};
use base::time::SECOND;
use base::{Bytes, ConnId, Mono, Time};
use bytes::BytesMut;
use ongoing::Ongoing;
use origin::Origin;
use partial_scan::PartialScan;
use pipeline::{Pipeline, ReplyMode};
use settings::State;
use state::keyspace::spec::ADMIN;
use state::kv::Outcome;
use state::kv::scan::WalkReply;
use std::fmt::Write;
use subscriber::Subscriber;
use trace::TraceRequest;
use tracking::Tracking;
use transaction::{Multi, Watch};
use usage::Usage;
use wire::resp::{Out, Parser};

/// Replies that are written in one go, so that a client that did not read for long costs no turn of
/// the node more than others.
const REPLIES_AT_ONCE: usize = 1024;

/// A client's connection.
#[derive(Debug)]
pub struct Conn {
    pub id: ConnId,
    pub address: String,
    /// The address that it connected to.
    pub local: String,
    /// That is the address of a listener that is only a Sentinel.
    pub is_of_sentinel: bool,
    /// It has subscribed to events of Sentinel.
    pub hears_events: bool,
    pub opened: Mono,
    /// When it last sent something.
    pub used: Mono,
    /// Since when its stalled request has waited for the host of the gateway.
    pub waits_for_host_since: Option<Mono>,
    /// The last command's name.
    pub last: &'static str,
    /// What a transaction may change, and change back.
    pub state: State,
    pub origin: Origin,
    pub usage: Usage,
    /// What the SCAN that is stalled has found so far.
    pub partial_scan: Option<Box<PartialScan>>,
    pub multi: Option<Multi>,
    pub watch: Watch,
    pub subscriber: Subscriber,
    pub ongoing: Ongoing,
    pub tracking: Option<Tracking>,
    /// What of its requests is to be traced.
    pub traced: Option<TraceRequest>,
    pub parser: Parser,
    /// The command of the request at hand, once it is let through.
    pub accepted: Option<&'static Spec>,
    /// Its memory, as included in the total of all connections.
    pub counted: usize,
    /// It is on the list of those that the caller should look at.
    pub touched: bool,
    pub pipeline: Pipeline,
    /// The number of an EXEC in flight that has changed `state`, and the state to restore if it aborts.
    pub rollback: Option<(u64, Box<State>)>,
}

/// A request whose answer is complete.
pub struct Completed {
    pub spec: &'static Spec,
    pub cost: usize,
    pub order: Order,
    /// When it went to the node, and its arguments, if it is timed.
    pub timed: Option<(Mono, Vec<Bytes>)>,
    /// It was ACL SETUSER or ACL DELUSER, or a transaction with one of them.
    pub changed_users: bool,
    /// The error for the stalled request that waited for this one, which has failed.
    pub stalled_error: Option<CommandError>,
}

impl Conn {
    pub fn new(now: Time, id: ConnId, address: String) -> Conn {
        Conn {
            id,
            address,
            local: String::new(),
            is_of_sentinel: false,
            hears_events: false,
            opened: now.mono,
            used: now.mono,
            waits_for_host_since: None,
            last: "NULL",
            state: State::new(),
            origin: Origin::default(),
            usage: Usage::default(),
            partial_scan: None,
            multi: None,
            watch: Watch::default(),
            subscriber: Subscriber::default(),
            ongoing: Ongoing::default(),
            tracking: None,
            traced: None,
            parser: Parser::default(),
            accepted: None,
            counted: 0,
            touched: false,
            pipeline: Pipeline::new(),
            rollback: None,
        }
    }

    /// Forgets everything that the client has set, except the name and version of its library.
    pub fn reset(&mut self) {
        self.ongoing.unsubscribe_all();
        self.tracking = None;
        self.multi = None;
        self.watch.clear();
        self.pipeline.reply_mode = ReplyMode::All;
        let old = std::mem::replace(&mut self.state, State::new());
        (self.state.lib_name, self.state.lib_version) = (old.lib_name, old.lib_version);
    }

    /// Drops an incomplete request, and returns how many bytes that freed.
    pub fn drop_partial_request(&mut self) -> usize {
        let before = self.parser.held();
        self.parser.give_up();
        before - self.parser.held()
    }

    /// An error in its place among the replies.
    pub fn error(&mut self, wrong: impl Into<CommandError>) {
        let mut buffer = BytesMut::new();
        Out::new(&mut buffer, self.state.resp3).error(wrong.into().as_bytes());
        self.pipeline.written(&table::NONE, self.state.resp3, buffer);
    }

    /// Stores an answer in the slot `at`, and applies what it changes about the connection. `full`
    /// says that there is no memory for it. Returns the request if no more answers will follow.
    #[inline]
    pub fn store_answer(
        &mut self,
        at: usize,
        answer: Answer,
        full: bool,
        keys_bytes_max: usize,
        out: &mut Vec<FromConn>,
    ) -> Option<Completed> {
        let slot = &self.pipeline.slots[at];
        // A node without any replica refuses the delay, so the retries would never end. Those of
        // INFO do, and it must be answered there too.
        let stalled_error = match (&slot.body, &answer.result) {
            (Body::Waiting(Format::Done), Err(failure))
                if self.pipeline.stalled.is_some()
                    && self.pipeline.barrier == Some(answer.seq)
                    && slot.spec.name != "info" =>
            {
                Some(errors::failure(slot.spec, failure))
            }
            _ => None,
        };
        let changed_users = changes_users(slot);
        let has_unread = self.pipeline.answered_bytes + self.pipeline.unsent_bytes() > 0;
        let slot = &mut self.pipeline.slots[at];
        let before = slot.weight();
        let Body::Waiting(format) = &mut slot.body else { return None };
        let kept = match (&mut *format, &answer.result) {
            (Format::Keys(_), Ok(_)) if full => Err(errors::NO_ROOM_FOR_ANSWERS),
            (Format::Keys(keys), Ok(reply)) => keys.collect(reply, keys_bytes_max),
            _ => Ok(()),
        };
        let whole = match kept {
            Ok(()) if answer.more => false,
            Ok(()) => {
                match format {
                    Format::Watch { generation, keys } => {
                        self.watch.answered(*generation, keys, &answer.result);
                    }
                    Format::Channel(shown) if shown.changes_mode() => {
                        if let Ok(Reply::Channel(reply)) = &answer.result
                            && let channel::Reply::Now(subscribed) = &**reply
                        {
                            self.subscriber.counts = subscribed.all;
                        }
                    }
                    Format::Select { .. } => {
                        if let Ok(reply) = &answer.result
                            && let Some(bucket) = buckets::found(reply)
                        {
                            (self.state.db, self.state.db_name) = bucket;
                        }
                    }
                    Format::Done => {
                        if let Some(partial_scan) = &mut self.partial_scan
                            && let Ok(Reply::Walk(WalkReply::Page { next, found })) = &answer.result
                        {
                            partial_scan.add(*next, found);
                        }
                    }
                    Format::Exec(_) => {
                        if let Some((_, before)) =
                            self.rollback.take_if(|(seq, _)| *seq == answer.seq)
                            && !matches!(answer.result, Ok(Reply::Kv(Outcome::Answers(_))))
                        {
                            self.state = *before;
                        }
                    }
                    _ => {}
                }
                slot.answered(answer.result);
                if full && has_unread {
                    slot.drop_read_reply(); // Before it is copied, and others lose theirs for it.
                }
                true
            }
            Err(wrong) => {
                slot.refused(&wrong);
                out.push(FromConn::Cancel(self.id, answer.seq));
                true
            }
        };
        self.pipeline.answered_bytes = self.pipeline.answered_bytes + slot.weight() - before;

        whole.then(|| {
            let (spec, cost, order, timed) = (slot.spec, slot.cost, slot.order, slot.timed.take());
            Completed { spec, cost, order, timed, changed_users, stalled_error }
        })
    }

    /// Writes replies from the front, as long as their answers are there. Large ones stay as they came
    /// while the socket has much to take.
    pub fn write_answered(
        &mut self,
        bytes_max: usize,
        mut write: impl FnMut(Slot, &mut Output) -> Option<ListTail>,
    ) {
        let mut written = 0;
        while written < REPLIES_AT_ONCE {
            if let Some(rest) = &mut self.pipeline.rest {
                if rest.resume(&mut self.pipeline.out, bytes_max) {
                    return;
                }
                self.pipeline.rest = None;
            }
            self.write_pushed();
            let full = self.pipeline.out.len() > bytes_max;
            let next = |slot: &mut Slot| slot.ready() && !(full && slot.weight() > SMALL);
            let Some(slot) = self.pipeline.slots.pop_front_if(next) else { return };
            self.pipeline.answered_bytes -= slot.weight();
            if slot.silent {
                continue;
            }
            written += 1;
            let before = self.pipeline.out.len();
            self.pipeline.rest = write(slot, &mut self.pipeline.out);
            let bytes = self.pipeline.out.len() - before
                + self.pipeline.rest.as_ref().map_or(0, ListTail::bytes);
            self.pipeline.note_reply(bytes);
        }
    }

    /// Delivers a message of a subscription that the request `after` made.
    pub fn push_message(&mut self, now: Time, after: u64, told: &channel::Told) {
        self.push_bytes(now, after, pubsub::message(told, self.state.resp3));
    }

    /// Delivers the invalidation of a cached key, or of all keys.
    pub fn push_invalidation(&mut self, now: Time, after: u64, key: Option<&Bytes>) {
        if let Some(message) =
            tracking::message(key, self.state.resp3, self.subscriber.is_subscribed())
        {
            if self.pipeline.barrier != Some(after) || !self.pipeline.is_blocked() {
                return self.push_bytes(now, after, message);
            }
            // The blocked read may wait for ever, and the client may have cached the key before it.
            self.subscriber.defer(after, message.clone());
            self.push_bytes(now, after - 1, message);
        }
    }

    /// Delivers a line of MONITOR.
    pub fn push_monitor_line(&mut self, now: Time, line: BytesMut) {
        self.push_bytes(now, 0, line);
    }

    fn push_bytes(&mut self, now: Time, after: u64, bytes: BytesMut) {
        if self.pipeline.closing {
            return;
        }
        self.subscriber.keep(after, bytes);
        if self.pipeline.rest.is_none() {
            self.write_pushed();
        }
        if self
            .subscriber
            .is_too_slow(now.mono, self.pipeline.unsent_bytes() + self.subscriber.bytes())
        {
            self.pipeline.kill();
        }
    }

    fn write_pushed(&mut self) {
        let next = self.pipeline.slots.front().map(|slot| slot.seq);
        while let Some(message) = self.subscriber.next(next) {
            self.pipeline.out.write(|buffer| buffer.extend_from_slice(&message));
        }
    }

    /// Whether it may only subscribe and unsubscribe, because RESP2 cannot tell messages from
    /// replies.
    pub fn is_only_subscriber(&self) -> bool {
        !self.state.resp3 && self.subscriber.is_subscribed()
    }

    pub fn output(&mut self) -> &mut BytesMut {
        let output = self.pipeline.out.first();
        self.pipeline.closing |= self.origin.fails_with(output);
        output
    }

    /// The bytes that it counts against the limit on clients' memory.
    pub fn memory_bytes(&self) -> usize {
        let stalled = self.pipeline.stalled.as_ref().map_or(0, |(_, cost)| *cost);
        let queued = self.multi.as_ref().map_or(0, Multi::bytes);
        let requests = self.parser.held() + stalled + self.pipeline.bytes_in_flight + queued;
        let slots = self.pipeline.slots.len() * std::mem::size_of::<Slot>();
        requests
            + slots
            + self.pipeline.answered_bytes
            + self.pipeline.unsent_bytes()
            + self.subscriber.bytes()
    }

    /// Frees all buffers, because the connection is about to be closed.
    pub fn drop_everything(&mut self) {
        self.parser = Parser::default();
        self.pipeline.slots.clear();
        (self.pipeline.stalled, self.multi) = (None, None);
        (self.pipeline.out, self.pipeline.rest) = (Output::default(), None);
        (self.pipeline.waiting, self.pipeline.bytes_in_flight, self.pipeline.answered_bytes) =
            (0, 0, 0);
        self.pipeline.closing = true;
    }

    /// For how long it has been silent, if nothing is under way for it.
    pub fn idle_ns(&self, now: Time) -> u64 {
        let busy = self.pipeline.waiting > 0
            || self.pipeline.unsent_bytes() > 0
            || self.subscriber.is_subscribed();
        if busy { 0 } else { now.mono.since(self.used) }
    }

    pub fn partial_bytes(&self) -> usize {
        self.parser.held()
    }
}

/// Whether the answer that a slot waits for may tell of a change of users.
fn changes_users(slot: &Slot) -> bool {
    let is_change =
        |spec: &Spec| spec.has(ADMIN) && matches!(spec.name, "acl|setuser" | "acl|deluser");
    match &slot.body {
        Body::Waiting(Format::Kv(_) | Format::Fenced(_)) => is_change(slot.spec),
        Body::Waiting(Format::Exec(exec)) => exec.commands().any(is_change),
        _ => false, // Such as a delay before the command.
    }
}

/// One line about a connection, in the fields of Redis that mean something here.
pub fn describe(conn: &Conn, now: Time, text: &mut String) {
    let state = &conn.state;
    let (counts, is_blocked) = (conn.subscriber.counts, conn.pipeline.is_blocked());
    let flags = match &conn.multi {
        _ if conn.pipeline.closing() => "c",
        Some(_) => "x",
        None if is_blocked => "b",
        None if conn.subscriber.is_subscribed() => "P",
        None if conn.tracking.is_some() => "t",
        None => "N",
    };
    let multi = conn.multi.as_ref().map_or(-1, |multi| multi.len() as i64);
    let written = write!(
        text,
        "id={} addr={} laddr={} name={} age={} idle={} flags={flags} db={} sub={} psub={} ssub={} \
         multi={multi} watch={} qbuf={} qbuf-free=0 argv-mem=0 multi-mem=0 obl={} oll={} \
         omem={} tot-mem={} cmd={} user={} redir={} resp={} \
         lib-name={} lib-ver={}",
        conn.id.0,
        conn.address,
        conn.local,
        String::from_utf8_lossy(&state.name),
        seconds_since(now, conn.opened),
        seconds_since(now, conn.used),
        state.db.0,
        counts.channels,
        counts.patterns,
        counts.sharded,
        i32::from(!conn.watch.is_empty()),
        conn.partial_bytes(),
        conn.pipeline.unsent_bytes(),
        conn.pipeline.slots.len(),
        conn.pipeline.unsent_bytes(),
        conn.partial_bytes() + conn.pipeline.unsent_bytes(),
        conn.last,
        String::from_utf8_lossy(&state.user),
        tracking::redirect(conn.tracking.as_ref()),
        if state.resp3 { 3 } else { 2 },
        String::from_utf8_lossy(&state.lib_name),
        String::from_utf8_lossy(&state.lib_version),
    );
    assert!(written.is_ok());
    text.push('\n');
}

/// The whole seconds that have passed since `then`.
pub fn seconds_since(now: Time, then: base::Mono) -> u64 {
    now.mono.since(then) / SECOND
}
