//! A connection's requests in flight, and their replies in order.
//!
//! Every request takes a slot at the end of a queue, and slots are written from the front. Replies
//! therefore keep the order of the requests, in whatever order the node answers.
//!
//! Requests also take effect in order. The node keeps the order of what it logs, but it runs a read
//! whenever it gets to it, possibly after later writes. So a write is stalled while reads are
//! unanswered, and a read behind an unanswered write is sent through the log. A pipeline that
//! alternates reads and writes waits once, not at every change.

use super::runs;
use crate::resp::reply::format::Format;
use crate::resp::reply::output::Output;
use crate::resp::reply::slot::{Body, ListTail, Order, Slot};
use crate::resp::table::{self, Spec};
use api::{BYTES_IN_FLIGHT_MAX, REQUESTS_IN_FLIGHT_MAX};
use base::Bytes;
use bytes::BytesMut;
use state::kv::PIECE_COST;
use std::collections::VecDeque;

/// Bytes of answers that a connection should have on their way from the node. It decides, with the
/// size of the last answers, how many requests are consumed ahead of them.
const ANSWER_BYTES_MAX: usize = 16 << 20;

/// What an answer is taken for before there was one. A client that begins with a deep pipeline waits
/// for a few of its answers, so that it is not asked in vain for a thousand large values.
const ANSWER_BYTES_GUESS: usize = 512 << 10;

/// Which requests get a reply (CLIENT REPLY).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplyMode {
    All,
    None,
    AllButNext,
}

/// The requests in flight and the unwritten replies of one connection.
#[derive(Debug)]
pub struct Pipeline {
    pub reply_mode: ReplyMode,
    pub out: Output,
    /// What is left to be written of the last reply in `out`.
    pub(super) rest: Option<ListTail>,
    /// Replies to come, with numbers that count up by one.
    pub slots: VecDeque<Slot>,
    /// Requests without an answer.
    pub(super) waiting: usize,
    pub seq_next: u64,
    /// The number and the kind of the last request, if more commands may join it.
    pub run: Option<(u64, runs::Kind)>,
    pub(super) bytes_in_flight: usize,
    /// Requests without an answer that look at rows, and those that have a place in the log.
    reads_waiting: usize,
    pub logged_waiting: usize,
    /// A request that must wait for an answer before it can go on, with its bytes.
    pub stalled: Option<(Vec<Bytes>, usize)>,
    /// Nothing is consumed before this request's answer: it may change the state back.
    pub barrier: Option<u64>,
    /// The request that CLIENT UNBLOCK has timed out, and whether that is to be an error.
    pub unblocked: Option<(u64, bool)>,
    /// About how many bytes an answer takes.
    pub(super) answer_bytes: usize,
    /// Bytes of replies that are there and not written yet.
    pub(super) answered_bytes: usize,
    /// A write has ended without a known outcome. It may yet take effect, and only the node can keep
    /// later reads behind it.
    pub has_unknown_outcome: bool,
    pub closing: bool,
    killed: bool,
}

impl Pipeline {
    pub fn new() -> Pipeline {
        Pipeline {
            reply_mode: ReplyMode::All,
            out: Output::default(),
            rest: None,
            slots: VecDeque::new(),
            waiting: 0,
            seq_next: 1,
            run: None,
            bytes_in_flight: 0,
            reads_waiting: 0,
            logged_waiting: 0,
            stalled: None,
            barrier: None,
            unblocked: None,
            answer_bytes: ANSWER_BYTES_GUESS,
            answered_bytes: 0,
            has_unknown_outcome: false,
            closing: false,
            killed: false,
        }
    }

    /// Whether the limits on requests in flight allow another one.
    pub fn has_room(&self) -> bool {
        self.stalled.is_none()
            && self.barrier.is_none()
            && self.waiting < REQUESTS_IN_FLIGHT_MAX
            && self.bytes_in_flight < BYTES_IN_FLIGHT_MAX
            && self.waiting * self.answer_bytes <= ANSWER_BYTES_MAX
    }

    /// Whether a request of `cost` bytes must wait until earlier ones are answered.
    pub fn exceeds_bytes_in_flight(&self, cost: usize) -> bool {
        self.bytes_in_flight > 0 && self.bytes_in_flight + cost > BYTES_IN_FLIGHT_MAX
    }

    /// Whether the node has answered every request.
    pub fn is_all_answered(&self) -> bool {
        self.waiting == 0
    }

    /// Whether no write is in flight and recent answers were small, so that reads may form a run.
    pub fn allows_runs_of_reads(&self) -> bool {
        self.logged_waiting == 0 && self.has_small_answers()
    }

    pub fn has_small_answers(&self) -> bool {
        self.answer_bytes < runs::ANSWER_BYTES_MAX
    }

    /// A reply of so many bytes was written.
    pub fn note_reply(&mut self, bytes: usize) {
        self.answer_bytes = (self.answer_bytes / 8 * 7).max(bytes);
    }

    /// Whether a read has nothing to wait for, and its reply is wanted.
    pub fn may_read_at_once(&self) -> bool {
        self.slots.is_empty() && self.reply_mode == ReplyMode::All && !self.has_unknown_outcome
    }

    /// Whether no reply is partly written.
    pub fn is_between_replies(&self) -> bool {
        self.rest.is_none()
    }

    /// Keeps a request until an answer has come.
    pub fn stall(&mut self, args: &[Bytes], cost: usize) {
        assert!(self.stalled.is_none(), "two requests of a connection are stalled");
        self.stalled = Some((args.to_vec(), cost));
    }

    /// Whether a request must wait until those before it are answered: a write behind reads, which might
    /// see what it did; and a read of many keys behind writes, which can't be sent along the log.
    pub fn must_wait(&self, writes: bool, keys: impl FnOnce() -> usize) -> bool {
        match writes {
            true => self.reads_wait(),
            false => self.logged_waiting > 0 && keys() as u64 >= PIECE_COST / 2,
        }
    }

    /// Whether reads wait for their answers, so that a write behind them must wait too: they would
    /// see what it did.
    pub fn reads_wait(&self) -> bool {
        self.reads_waiting > 0
    }

    pub fn await_answer(
        &mut self,
        spec: &'static Spec,
        resp3: bool,
        cost: usize,
        order: Order,
        format: Format,
    ) {
        match order {
            Order::Reads => self.reads_waiting += 1,
            Order::Logged => self.logged_waiting += 1,
            Order::None => {}
        }
        self.bytes_in_flight += cost;
        self.waiting += 1;
        self.push(spec, resp3, cost, order, Body::Waiting(format));
    }

    /// Nothing more is consumed before the answer to `seq`.
    pub fn wait_for(&mut self, seq: u64) {
        self.barrier = Some(seq);
    }

    fn push(&mut self, spec: &'static Spec, resp3: bool, cost: usize, order: Order, body: Body) {
        let silent = self.silence();
        let seq = self.seq_next;
        self.seq_next += 1;

        let slot = Slot { seq, spec, resp3, silent, cost, order, run: 0, body, timed: None };
        self.answered_bytes += slot.weight();
        self.slots.push_back(slot);
    }

    /// Whether a reply can be written at once, since none is before it.
    pub fn all_written(&self) -> bool {
        self.slots.is_empty() && self.rest.is_none()
    }

    /// Whether the reply that is about to be made is unwanted.
    fn silence(&mut self) -> bool {
        match self.reply_mode {
            ReplyMode::All => false,
            ReplyMode::None => true,
            ReplyMode::AllButNext => {
                self.reply_mode = ReplyMode::All;
                true
            }
        }
    }

    /// Puts a reply that is written into its place.
    pub fn written(&mut self, spec: &'static Spec, resp3: bool, reply: BytesMut) {
        if !self.all_written() {
            return self.push(spec, resp3, 0, Order::None, Body::Written(reply.freeze()));
        }
        if !self.silence() {
            self.out.write_reply(spec, |buffer| buffer.extend_from_slice(&reply));
        }
    }

    /// Whether a blocking command is waiting.
    pub fn is_blocked(&self) -> bool {
        let slot = self.barrier.and_then(|seq| self.slot_of(seq)).map(|at| &self.slots[at]);
        slot.is_some_and(|slot| slot.spec.has(table::BLOCKING) && !slot.ready())
    }

    pub fn slot_of(&self, seq: u64) -> Option<usize> {
        let place = usize::try_from(seq.checked_sub(self.slots.front()?.seq)?).ok()?;
        (place < self.slots.len()).then_some(place)
    }

    /// A request waits no more.
    pub fn settle(&mut self, seq: u64, cost: usize, order: Order) {
        self.waiting -= 1;
        self.bytes_in_flight -= cost;
        match order {
            Order::Reads => self.reads_waiting -= 1,
            Order::Logged => self.logged_waiting -= 1,
            Order::None => {}
        }
        if self.barrier == Some(seq) {
            self.barrier = None;
        }
    }

    /// The output's length and whether it is closing. The caller is notified when these change.
    pub fn observable(&self) -> (usize, bool) {
        (self.out.len(), self.closing())
    }

    /// Whether the connection is over once its output is sent.
    pub fn closing(&self) -> bool {
        self.killed || self.closing && self.all_written()
    }

    /// Whether the connection was ended at once, without its output.
    pub fn is_killed(&self) -> bool {
        self.killed
    }

    /// Ends the connection once what was asked before is answered.
    pub fn quit(&mut self) {
        self.closing = true;
    }

    /// Ends the connection after the replies that come before the slot `at`.
    pub fn quit_before(&mut self, at: usize) {
        self.slots.iter_mut().skip(at).for_each(|slot| slot.silent = true);
        (self.reply_mode, self.stalled, self.closing) = (ReplyMode::None, None, true);
    }

    /// Ends the connection at once.
    pub fn kill(&mut self) {
        (self.closing, self.killed) = (true, true);
        (self.out, self.rest) = (Output::default(), None);
    }

    /// Bytes of answers that the client has not taken.
    pub fn unread_bytes(&self) -> usize {
        self.answered_bytes
    }

    /// Replaces large replies to reads with an error, since the client can repeat them.
    pub fn drop_read_replies(&mut self) {
        for slot in &mut self.slots {
            let before = slot.weight();
            slot.drop_read_reply();
            self.answered_bytes = self.answered_bytes + slot.weight() - before;
        }
    }

    pub fn unsent_bytes(&self) -> usize {
        self.out.len() + self.rest.as_ref().map_or(0, ListTail::bytes)
    }
}
