//! The leader's side of an inquiry about a forwarded write; `tasks/failover.rs` has the protocol.
//!
//! The leader first fences the attempt, so that it can no longer enter the log. It then answers
//! like a strong read that waits for everything in the log.

use super::Replica;
use super::read::Waiter;
use crate::core::receipts::Attempt;
use crate::core::{Core, Origin};
use api::failover::{Inquiry, Notice};
use api::{Consistency, Reply};
use base::{Failure, Index, Mono, NotDone, Refusal, Term};
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

/// How long an attempt stays fenced: far longer than a request can be on its way.
const FENCE: Duration = Duration::from_secs(3600);

/// Attempts that must not enter the log any more.
#[derive(Debug, Default)]
pub(super) struct Fenced {
    origins: BTreeSet<Origin>,
    expiry: VecDeque<(Mono, Origin)>,
}

impl Fenced {
    pub fn contains(&self, origin: Origin) -> bool {
        self.origins.contains(&origin)
    }

    fn insert(&mut self, origin: Origin, now: Mono) {
        while let Some((_, expired)) = self.expiry.pop_front_if(|(at, _)| *at <= now) {
            self.origins.remove(&expired);
        }
        if self.origins.insert(origin) {
            self.expiry.push_back((now + FENCE, origin));
        }
    }
}

/// An inquiry that waits until the log is applied.
#[derive(Debug)]
pub(crate) struct Pending {
    pub origin: Origin,
    pub after: Index,
    term: Term,
    inquiry: Inquiry,
    attempt: Attempt,
}

impl Replica {
    pub fn inquire(&mut self, core: &mut Core, origin: Origin, inquiry: Inquiry) {
        let (Some((node, _)), Some(attempt)) =
            (origin.stream(core.me), Attempt::from_wire(inquiry.seq))
        else {
            let refusal = Refusal::Invalid("inquiry: that request has no receipt");
            return core.reply(origin, Err(Failure::Refused(refusal)));
        };
        let write = Origin::Peer(node, inquiry.conn, inquiry.seq);
        if self.writes.parted().contains(&write) {
            // Its last part has no index yet.
            return core.reply(origin, Err(Failure::NotDone(NotDone::Busy { retry_after_ms: 50 })));
        }
        let (term, after) = (self.raft.term(), self.raft.last_index());
        // A request that was sent to another term is refused anyway.
        if inquiry.term >= term {
            self.writes.fenced.insert(write, core.now.mono);
            self.forget(|origin| origin == write);
        }
        let pending = Pending { origin, after, term, inquiry, attempt };
        self.wait(Waiter::Inquiry(Box::new(pending)), Consistency::Strong);
    }

    pub(super) fn answer_inquiry(&self, core: &mut Core, pending: &Pending) {
        let Pending { origin, after, term, inquiry, attempt } = *pending;
        let Some((node, _)) = origin.stream(core.me).filter(|_| term == self.raft.term()) else {
            return core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
        };
        let found = core.retained.answer((node, inquiry.conn, attempt.seq), attempt.retention);
        let complete_after = core.retained.complete_after(attempt.retention).max(self.restored_at);
        let retained_ns = core.now.mono.since(complete_after);
        let notice = Notice::NoReceipt { index: after, retained_ns };
        core.reply(origin, found.unwrap_or(Ok(Reply::Notice(notice))));
    }

    /// Whether this replica has applied every entry since `since` itself, without a snapshot.
    pub fn has_applied_all_since(&self, since: Mono) -> bool {
        self.restored_at < since
    }

    /// Fails the forwarded writes that an earlier leadership left in the queue. Their nodes may
    /// have been told since that they were not executed.
    pub(super) fn refuse_stale_writes(&mut self, core: &mut Core) {
        self.writes.queue.retain(|next| {
            let is_forwarded = matches!(next.origin, Origin::Peer(..));
            if is_forwarded {
                core.reply(next.origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
            }
            !is_forwarded
        });
    }
}
