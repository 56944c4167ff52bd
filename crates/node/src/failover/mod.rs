//! Finds out what happened to a forwarded write whose answer was lost.
//!
//! A node forwards a write to the shard's leader, and then the leader dies or the link breaks. The
//! write may or may not be in the log, so it can be neither sent again nor reported as failed. The
//! log itself holds the answer: each entry ends with a *receipt* for every forwarded write in it.
//!
//! ```text
//! n2 ── INCR a ──▶ n1        n1 logs the command and a receipt for n2, then dies
//! n2 ── inquiry ─▶ n3        n3 is the new leader; it fences that attempt, and names its last index
//! n2 applies up to there     it meets the receipt and answers its client, or sends INCR again
//! ```
//!
//! A node that has a replica of the shard reads its receipts as it applies the log, so nothing is
//! stored for it. For a node without one, every replica keeps recent receipts in memory, and the
//! leader answers the inquiry from those.
//!
//! The outcome stays unknown if no leader answers in time, if a snapshot replaced the part of the
//! log in question, or if the receipt is no longer in memory. A write is never sent again unless it
//! is certain that it was not executed.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `attempt` | how a forwarded write asks for a receipt |
//! | `receipt` | receipts in a log entry |
//! | `retained` | receipts that are kept in memory |
//!
//! The leader's side of an inquiry is in `shard/inquiry.rs`.

mod attempt;
mod receipt;
mod retained;

pub(crate) use attempt::{Attempt, Retention};
pub(crate) use receipt::{Receipt, decode_receipts, encode_receipts};
pub(crate) use retained::Retained;

use crate::clients::Forwarding;
use crate::control::RECEIPTS_LEVEL;
use crate::core::Origin;
use crate::node::{Node, reads_only, sleeps};
use api::failover::{Inquiry, Notice};
use api::{Call, Reply};
use base::{ConnId, Failure, Index, Mono, NotDone, ShardId};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a write stays in doubt at most. This matters for commands that block without a timeout.
const DOUBT_MAX: Duration = Duration::from_secs(10);

/// The writes of this node whose outcome is in doubt, by connection and request number.
#[derive(Debug, Default)]
pub(crate) struct Doubts(BTreeMap<(ConnId, u64), Doubt>);

#[derive(Clone, Copy, Debug)]
struct Doubt {
    sent: Forwarding,
    until: Mono,
    stage: Stage,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The inquiry failed, and is repeated at the next housekeeping.
    Retry,
    Inquiring,
    /// The write was not executed unless the local replica meets its receipt by this index.
    Applying(Index),
}

impl Node {
    /// Decides which receipt a call needs that is forwarded to a shard's leader.
    pub(crate) fn retention_for(&self, shard: ShardId, call: &Call) -> Option<Retention> {
        let is_logged = matches!(
            call,
            Call::Kv(_)
                | Call::Once { .. }
                | Call::Id(_)
                | Call::SessionOpen { .. }
                | Call::SessionClose { .. }
                | Call::Leg { .. }
                | Call::Log(_)
        );
        if !is_logged || reads_only(call) || self.map.apply_level < RECEIPTS_LEVEL {
            return None;
        }
        // A replica that is behind may get a snapshot instead of the entries.
        Some(match self.shards.get(&shard).is_some_and(|shard| shard.is_caught_up()) {
            true => Retention::LogOnly,
            false if sleeps(call) => Retention::Blocking,
            false => Retention::Recent,
        })
    }

    /// Starts to find out the outcome of a write. Returns false if the write has no receipt.
    pub(crate) fn doubt(&mut self, conn: ConnId, seq: u64) -> bool {
        let Some(sent) = self.clients.doubt(conn, seq) else { return false };
        let known = self.doubts.0.get(&(conn, seq));
        if known.is_none_or(|known| known.sent.attempt != sent.attempt) {
            let until = self.core.now.mono + DOUBT_MAX;
            self.inquire(conn, Doubt { sent, until, stage: Stage::Inquiring });
        }
        true
    }

    fn inquire(&mut self, conn: ConnId, doubt: Doubt) {
        let Forwarding { shard, term, attempt, .. } = doubt.sent;
        self.doubts.0.insert((conn, attempt.seq), Doubt { stage: Stage::Inquiring, ..doubt });
        let inquiry = Inquiry { shard, term, conn: self.aliased(conn), seq: attempt.to_wire() };
        self.send_inquiry(inquiry, doubt.until);
    }

    /// Handles the leader's answer to an inquiry.
    pub(crate) fn inquiry_answered(&mut self, inquiry: Inquiry, result: Result<Reply, Failure>) {
        let Some(attempt) = Attempt::from_wire(inquiry.seq) else { return };
        let (conn, now) = (self.aliased(inquiry.conn), self.core.now.mono);
        let doubt = self.doubts.0.get_mut(&(conn, attempt.seq));
        let Some(doubt) = doubt.filter(|doubt| doubt.sent.attempt == attempt) else { return };
        let result = match result {
            Ok(Reply::Notice(Notice::NoReceipt { index, retained_ns })) => {
                if attempt.retention == Retention::LogOnly {
                    doubt.stage = Stage::Applying(index);
                    return self.parked.stir(); // The next turn looks at it.
                }
                // The margin allows for clocks that run at different rates.
                let age_ns = now.since(doubt.sent.since);
                Err(not_executed_if(age_ns + age_ns / 8 < retained_ns))
            }
            Err(Failure::NotDone(_)) => {
                doubt.stage = Stage::Retry;
                return;
            }
            result => result,
        };
        self.resolve_doubt(conn, attempt, result);
    }

    /// Answers the writes whose receipts the local replicas have applied, and sends those again
    /// that turn out to have none.
    pub(crate) fn deliver_receipts(&mut self) {
        let mut receipts = std::mem::take(&mut self.core.receipts);
        for (conn, seq, result) in receipts.drain(..) {
            let conn = self.aliased(conn);
            // An answer that is too large for a receipt is on its way from the leader.
            if result == Err(Failure::Unknown) && self.clients.executed(conn, seq) {
                continue;
            }
            if self.clients.forwarding(conn, seq).is_some() {
                self.answer_client(Origin::Client(conn, seq), false, result);
            }
        }
        self.core.receipts = receipts;
        let verdicts = self.doubts.0.iter().filter_map(|((conn, _), doubt)| {
            let Stage::Applying(index) = doubt.stage else { return None };
            let saw_all = match self.shards.get(&doubt.sent.shard) {
                Some(shard) if shard.reached() < index => return None,
                Some(shard) => shard.has_applied_all_since(doubt.sent.since),
                None => false,
            };
            Some((*conn, doubt.sent.attempt, not_executed_if(saw_all)))
        });
        for (conn, attempt, failure) in verdicts.collect::<Vec<_>>() {
            self.resolve_doubt(conn, attempt, Err(failure));
        }
    }

    /// Repeats the inquiries that failed, and gives up on those that took too long.
    pub(crate) fn tend_doubts(&mut self) {
        let clients = &self.clients;
        self.doubts.0.retain(|(conn, _), doubt| clients.awaits(*conn, doubt.sent.attempt));
        for ((conn, _), doubt) in self.doubts.0.clone() {
            if doubt.until <= self.core.now.mono {
                self.resolve_doubt(conn, doubt.sent.attempt, Err(Failure::Unknown));
            } else if doubt.stage == Stage::Retry {
                self.inquire(conn, doubt);
            }
        }
    }

    fn resolve_doubt(&mut self, conn: ConnId, attempt: Attempt, result: Result<Reply, Failure>) {
        self.doubts.0.remove(&(conn, attempt.seq));
        if self.clients.awaits(conn, attempt) {
            if result == Err(Failure::Unknown) {
                self.nobody_waits(conn, Some(attempt.seq));
            }
            self.answer_client(Origin::Client(conn, attempt.seq), false, result);
            self.parked.stir();
        }
    }
}

/// The failure for a write without a receipt: it is sent again only if `is_certain`.
fn not_executed_if(is_certain: bool) -> Failure {
    match is_certain {
        true => Failure::NotDone(NotDone::LeaderChanged),
        false => Failure::Unknown,
    }
}
