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
//! Receipts are in `core/receipts`, and the leader's side of an inquiry is in `replica/inquiry.rs`.

use super::{Context, Purpose};
use crate::core::receipts::{Attempt, Retention};
use crate::router::Forwarding;
use api::failover::{Inquiry, Notice};
use api::{Call, Reply};
use base::{ConnId, Failure, Index, Mono, NotDone};
use std::collections::BTreeMap;
use std::time::Duration;

/// How long a write stays in doubt at most. This matters for commands that block without a timeout.
const IN_DOUBT_MAX: Duration = Duration::from_secs(10);

/// The writes of this node whose outcome is in doubt, by connection and request number.
#[derive(Debug, Default)]
pub(crate) struct InDoubtWrites(BTreeMap<(ConnId, u64), InDoubtWrite>);

/// What has become of a write that was in doubt.
#[derive(Debug)]
pub(crate) struct Verdict {
    pub conn: ConnId,
    pub attempt: Attempt,
    pub result: Result<Reply, Failure>,
}

#[derive(Clone, Copy, Debug)]
struct InDoubtWrite {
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

impl InDoubtWrites {
    /// Starts to find out the outcome of a write. Returns false if the write has no receipt.
    pub fn begin(&mut self, cx: &mut Context, conn: ConnId, seq: u64) -> bool {
        let Some(sent) = cx.router.clients.mark_in_doubt(conn, seq) else { return false };
        let known = self.0.get(&(conn, seq));
        if known.is_none_or(|known| known.sent.attempt != sent.attempt) {
            let until = cx.core.now.mono + IN_DOUBT_MAX;
            self.inquire(cx, conn, InDoubtWrite { sent, until, stage: Stage::Inquiring });
        }
        true
    }

    fn inquire(&mut self, cx: &mut Context, conn: ConnId, write: InDoubtWrite) {
        let Forwarding { shard, term, attempt, .. } = write.sent;
        self.0.insert((conn, attempt.seq), InDoubtWrite { stage: Stage::Inquiring, ..write });
        let inquiry = Inquiry { shard, term, conn: cx.core.aliased(conn), seq: attempt.to_wire() };
        cx.send(shard, write.until, Call::Inquiry(Box::new(inquiry)), Purpose::Inquiry(inquiry));
    }

    /// Handles the leader's answer to an inquiry.
    pub fn inquiry_answered(
        &mut self,
        cx: &mut Context,
        inquiry: Inquiry,
        result: Result<Reply, Failure>,
    ) -> Option<Verdict> {
        let attempt = Attempt::from_wire(inquiry.seq)?;
        let (conn, now) = (cx.core.aliased(inquiry.conn), cx.core.now.mono);
        let write = self.0.get_mut(&(conn, attempt.seq));
        let write = write.filter(|write| write.sent.attempt == attempt)?;
        let result = match result {
            Ok(Reply::Notice(Notice::NoReceipt { index, retained_ns })) => {
                if attempt.retention == Retention::LogOnly {
                    write.stage = Stage::Applying(index);
                    cx.router.parked.stir(); // The next turn looks at it.
                    return None;
                }
                // The margin allows for clocks that run at different rates.
                let age_ns = now.since(write.sent.since);
                Err(not_executed_if(age_ns + age_ns / 8 < retained_ns))
            }
            Err(Failure::NotDone(_)) => {
                write.stage = Stage::Retry;
                return None;
            }
            result => result,
        };
        Some(Verdict { conn, attempt, result })
    }

    /// The writes that the local replicas have now shown to have no receipt.
    pub fn verdicts(&self, cx: &Context) -> Vec<Verdict> {
        let verdicts = self.0.iter().filter_map(|((conn, _), write)| {
            let Stage::Applying(index) = write.stage else { return None };
            let saw_all = match cx.store.replicas.get(&write.sent.shard) {
                Some(shard) if shard.reached() < index => return None,
                Some(shard) => shard.has_applied_all_since(write.sent.since),
                None => false,
            };
            let result = Err(not_executed_if(saw_all));
            Some(Verdict { conn: *conn, attempt: write.sent.attempt, result })
        });
        verdicts.collect()
    }

    /// Repeats the inquiries that failed. Returns the writes that have been in doubt for too long.
    pub fn tend(&mut self, cx: &mut Context) -> Vec<Verdict> {
        let clients = &cx.router.clients;
        self.0.retain(|(conn, _), write| clients.awaits(*conn, write.sent.attempt));
        let mut overdue = Vec::new();
        for ((conn, _), write) in self.0.clone() {
            if write.until <= cx.core.now.mono {
                let result = Err(Failure::Unknown);
                overdue.push(Verdict { conn, attempt: write.sent.attempt, result });
            } else if write.stage == Stage::Retry {
                self.inquire(cx, conn, write);
            }
        }
        overdue
    }

    /// Forgets a write in doubt. Returns whether the caller still waits, and is to be given the verdict.
    pub fn close(&mut self, cx: &mut Context, verdict: &Verdict) -> bool {
        let Verdict { conn, attempt, result } = verdict;
        self.0.remove(&(*conn, attempt.seq));
        let is_awaited = cx.router.clients.awaits(*conn, *attempt);
        if is_awaited && *result == Err(Failure::Unknown) {
            let (router, mut cx) = cx.routing();
            router.cancel(&mut cx, *conn, Some(attempt.seq));
        }
        is_awaited
    }
}

/// The failure for a write without a receipt: it is sent again only if `is_certain`.
fn not_executed_if(is_certain: bool) -> Failure {
    match is_certain {
        true => Failure::NotDone(NotDone::LeaderChanged),
        false => Failure::Unknown,
    }
}
