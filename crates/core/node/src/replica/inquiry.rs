//! The leader's side of an inquiry about a forwarded write; `tasks/failover.rs` has the protocol.
//!
//! The leader first fences the attempt, so that it can no longer enter the log. It then answers
//! like a strong read that waits for everything in the log.

use super::context::Context;
use super::waiters::{PendingInquiry, Waiter};
use super::write::Writer;
use crate::core::Origin;
use crate::core::receipts::Attempt;
use api::failover::{Inquiry, Notice};
use api::{Consistency, Reply};
use base::{Failure, Mono, NotDone, Refusal};

/// Fences the attempt, and lets the inquiry wait for the whole log.
pub(super) fn begin(cx: &mut Context, writer: &mut Writer, origin: Origin, inquiry: Inquiry) {
    let (Some((node, _)), Some(attempt)) =
        (origin.stream(cx.core.me), Attempt::from_wire(inquiry.seq))
    else {
        let refusal = Refusal::Invalid("inquiry: that request has no receipt");
        return cx.core.reply(origin, Err(Failure::Refused(refusal)));
    };
    let write = Origin::Peer(node, inquiry.conn, inquiry.seq);
    if writer.uploading().contains(&write) {
        // Its last part has no index yet.
        return cx.core.reply(origin, Err(Failure::NotDone(NotDone::Busy { retry_after_ms: 50 })));
    }
    let (term, after) = (cx.member.raft.term(), cx.member.raft.last_index());
    // A request that was sent to another term is refused anyway.
    if inquiry.term >= term {
        writer.queue.fenced.insert(write, cx.core.now.mono);
        cx.data.history.forget_watchers(|origin| origin == write);
        writer.queue.forget(|origin| origin == write);
    }
    let pending = PendingInquiry { origin, after, term, inquiry, attempt };
    cx.inbox.add(Waiter::Inquiry(Box::new(pending)), Consistency::Strong);
}

/// Answers with the write's receipt, or says that it has none.
pub(super) fn answer(cx: &mut Context, pending: &PendingInquiry, restored_at: Mono) {
    let PendingInquiry { origin, after, term, inquiry, attempt } = *pending;
    let Some((node, _)) = origin.stream(cx.core.me).filter(|_| term == cx.member.raft.term())
    else {
        return cx.core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
    };
    let found = cx.core.retained.answer((node, inquiry.conn, attempt.seq), attempt.retention);
    let complete_after = cx.core.retained.complete_after(attempt.retention).max(restored_at);
    let retained_ns = cx.core.now.mono.since(complete_after);
    let notice = Notice::NoReceipt { index: after, retained_ns };
    cx.core.reply(origin, found.unwrap_or(Ok(Reply::Notice(notice))));
}
