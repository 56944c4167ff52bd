//! Hands an answer to the client or the task that waits for it, or has its request sent again.

use super::{Node, joint};
use crate::cluster::StartIndex;
use crate::core::receipts::Attempt;
use crate::core::shard_ids::KV;
use crate::core::{BUSY, Caller, Origin};
use crate::tasks::failover::Verdict;
use crate::tasks::{Purpose, snapshot_read};
use api::failover::Notice;
use api::{Answer, Call, Reply};
use base::{ConnId, Failure, NotDone, Stamp};
use state::two_phase::Vote;

impl Node {
    /// Another node answers a request that was sent there.
    pub(super) fn answered(&mut self, answer: Answer, at: Stamp) {
        let Answer { conn, seq, more, result } = answer;
        if Caller::of(conn) == Caller::NodeRequest {
            return self.with_tasks(|tasks, cx| tasks.leaderless.answered(cx, seq, result));
        }
        let seq = match Attempt::from_wire(seq) {
            Some(attempt) if !self.router.clients.awaits(conn, attempt) => return,
            Some(attempt) => attempt.seq,
            None if self.router.clients.is_repeated_read(conn, seq) => return,
            None => seq,
        };
        if let Ok(Reply::Notice(Notice::Blocked(args))) = result {
            return self.router.clients.rewrite(conn, seq, args);
        }
        if self.core.traces.any() {
            self.core.takes_step(Origin::Client(conn, seq), None);
        }
        let leader =
            if result.is_ok() { self.router.clients.went_to_leader(conn, seq) } else { None };
        let asked = leader.and_then(|(shard, asked)| (shard == KV).then_some(asked));
        if let Some(asked) = asked {
            self.router.levels.heard_from_leader(asked, at);
        }
        self.router.clients.learn(conn, seq, at, asked.is_some());
        match result {
            Err(failure @ Failure::NotDone(NotDone::LeaderChanged)) => {
                self.redo_or_fail(conn, seq, failure);
            }
            // The leader had no room for the answer, and took the numbered attempt for a write.
            Err(Failure::Unknown) if self.router.clients.is_repeated_read(conn, seq) => {
                self.answer(Origin::Client(conn, seq), Err(BUSY));
            }
            Err(Failure::Unknown) if self.inquire(conn, seq) => {}
            result => self.answer_as_of(Origin::Client(conn, seq), more, result, at),
        }
    }

    /// Shards have new leaders, and the old ones may never answer what was sent to them.
    pub(super) fn fail_outlived(&mut self) {
        let lost = self.with_router(|router, cx| router.outlived(cx));
        self.fail_sent(lost);
    }

    /// The node that these requests were sent to cannot be heard any more.
    pub(super) fn fail_sent(&mut self, lost: Vec<(ConnId, u64, Failure)>) {
        for (conn, seq, failure) in lost {
            let sent = self.router.clients.sent(conn, seq);
            let locks = matches!(sent, Some(Call::TwoPhase { step, .. }) if step.locks());
            match failure {
                // The first request may still be answered, with locks that have been lost since. A
                // second one would take them again and hide that, so the transaction starts over.
                Failure::NotDone(_) if locks => {
                    self.answer(Origin::Client(conn, seq), Ok(Reply::Kv(Vote::No.into())));
                }
                Failure::NotDone(_) => self.redo_or_fail(conn, seq, failure),
                Failure::Unknown if self.inquire(conn, seq) => {}
                failure => self.answer(Origin::Client(conn, seq), Err(failure)),
            }
        }
    }

    /// Another node did not execute a request.
    fn redo_or_fail(&mut self, conn: ConnId, seq: u64, failure: Failure) {
        if !self.with_router(|router, cx| router.resend_alone(cx, conn, seq)) {
            self.answer(Origin::Client(conn, seq), Err(failure));
        }
    }

    /// Starts to find out the outcome of a forwarded write. Returns false if it has no receipt.
    fn inquire(&mut self, conn: ConnId, seq: u64) -> bool {
        self.with_tasks(|tasks, cx| tasks.in_doubt.begin(cx, conn, seq))
    }

    pub(super) fn deliver_verdict(&mut self, verdict: Verdict) {
        if self.with_tasks(|tasks, cx| tasks.in_doubt.close(cx, &verdict)) {
            self.answer(Origin::Client(verdict.conn, verdict.attempt.seq), verdict.result);
            self.router.parked.stir();
        }
    }

    /// Answers the writes whose receipts the local replicas have applied, and sends those again that
    /// turn out to have none.
    fn deliver_receipts(&mut self) {
        let mut receipts = std::mem::take(&mut self.core.receipts);
        for (conn, seq, result) in receipts.drain(..) {
            let conn = self.core.aliased(conn);
            // An answer that is too large for a receipt is on its way from the leader.
            if result == Err(Failure::Unknown) && self.router.clients.executed(conn, seq) {
                continue;
            }
            if self.router.clients.forwarding(conn, seq).is_some() {
                self.answer(Origin::Client(conn, seq), result);
            }
        }
        self.core.receipts = receipts;
        for verdict in self.with_tasks(|tasks, cx| tasks.in_doubt.verdicts(cx)) {
            self.deliver_verdict(verdict);
        }
    }

    pub(super) fn deliver_replies(&mut self) {
        self.router.levels.trade_tokens(&mut self.core, &mut self.router.clients);
        self.core.answered_bytes = 0;
        let keys = self.store.replicas.get(&KV);
        self.core.position = keys.map_or(Stamp(0), |shard| shard.data.descriptor.applied.stamp);
        self.core.shards_here = self.store.replicas.len();
        self.deliver_receipts();
        let mut replies = std::mem::take(&mut self.core.replies);
        self.core.work.answers += replies.len();
        while !replies.is_empty() {
            for (origin, more, result) in replies.drain(..) {
                self.answer_as_of(origin, more, result, self.core.position);
            }
            // An idle node has its next turn only at its next timer.
            self.router.levels.trade_tokens(&mut self.core, &mut self.router.clients);
            // What a client hears may let its next call go on, which may fail at once.
            std::mem::swap(&mut replies, &mut self.core.replies);
        }
        self.core.replies = replies;
    }

    pub(super) fn answer(&mut self, origin: Origin, result: Result<Reply, Failure>) {
        self.answer_as_of(origin, false, result, self.core.position);
    }

    /// Delivers an answer, or a part of it, from a node that had applied the databases up to `at`.
    pub(super) fn answer_as_of(
        &mut self,
        origin: Origin,
        more: bool,
        result: Result<Reply, Failure>,
        at: Stamp,
    ) {
        let (conn, seq) = match origin {
            Origin::Client(conn, seq) => (conn, seq),
            Origin::Peer(node, conn, seq) => {
                return self.core.answer_peer(node, Answer { conn, seq, more, result });
            }
            Origin::Own => return,
        };
        if let Ok(Reply::Notice(Notice::Blocked(args))) = result {
            return self.router.clients.rewrite(conn, seq, args);
        }
        let caller = Caller::of(conn);
        if caller == Caller::NodeRequest {
            return self.with_tasks(|tasks, cx| tasks.leaderless.answered(cx, seq, result));
        }
        if self.with_tasks(|tasks, cx| tasks.tree.is_for_host(cx, conn, &result)) {
            return self.with_tasks(|tasks, cx| tasks.tree.leader_answered(cx, conn, seq, result));
        }
        let is_resent = match result {
            Err(Failure::NotDone(NotDone::Moved)) => {
                self.with_router(|router, cx| router.follow_move(cx, conn, seq))
            }
            Err(Failure::NotDone(NotDone::LeaderChanged)) => {
                self.router.clients.undo(conn, seq, self.core.now.mono)
            }
            Ok(_) if !more => self.router.clients.repeats_read(conn, seq, self.core.now.mono),
            _ => false,
        };
        if is_resent || !self.router.clients.answered(conn, seq, more, at) {
            return;
        }
        match caller {
            Caller::Client(_) => self.core.answer(Answer { conn, seq, more, result }),
            Caller::Subrequest(_) => self.subrequest_answered(conn, result, at),
            Caller::Index(_) => {
                if self.with_tasks(|tasks, cx| tasks.index.answered(cx, conn, result)) {
                    self.entries_changed();
                }
            }
            Caller::Ids => self.with_ids(|ids, cx| ids.supply_answered(cx, seq, result)),
            Caller::NodeRequest | Caller::Nobody => {}
        }
    }

    fn subrequest_answered(&mut self, conn: ConnId, result: Result<Reply, Failure>, at: Stamp) {
        if self.core.traces.any() {
            self.core.traces.answered(Origin::Client(conn, 1), result.is_err());
        }
        let seen = self.router.clients.seen(conn);
        let (tasks, control, mut cx) = self.parts();
        let cx = &mut cx;
        let Some((shard, purpose)) = cx.end_subrequest(conn) else { return };
        match purpose {
            Purpose::Transaction(id, phase) => {
                tasks.transactions.answered(cx, id, phase, shard, result)
            }
            Purpose::Settle(name) => cx.settled(name, shard, result.is_ok()),
            Purpose::Outcome(name, of) => tasks.recovery.told_outcome(cx, name, of, result),
            Purpose::Sum(id) => tasks.sums.answered(cx, id, shard, result),
            Purpose::Watch(id) => tasks.watches.answered(cx, id, shard, result),
            Purpose::Scan(id) => tasks.scans.answered(cx, id, result),
            Purpose::SnapshotRead(id, name) => {
                tasks.snapshot_reads.answered(cx, (id, name), shard, result)
            }
            Purpose::ResumeTree(origin) => snapshot_read::tree_resumed(cx, origin, &result),
            Purpose::ChangedKeys(id) => tasks.changed_keys.answered(cx, id, shard, result),
            Purpose::Split(to, name, step) => {
                tasks.splits.answered(cx, (to, name), step, result);
                tasks.splits.shrunk.drain(..).for_each(|shard| tasks.split_points.remeasure(shard));
            }
            Purpose::Measure => tasks.split_points.measured(cx, shard, result),
            Purpose::SplitPoint(of, at) => tasks.split_points.requested(of, at, &result),
            Purpose::StartIndex => match result {
                Ok(Reply::Index(index)) => {
                    cx.cluster.start_index = StartIndex::Known(index);
                    control.hosting.check(cx);
                }
                // The next caller asks again.
                _ => cx.cluster.start_index = StartIndex::Unknown,
            },
            Purpose::Catalog(id) => tasks.catalog.newest_map_told(cx, id, result),
            Purpose::Listing(id) => tasks.catalog.controller_told(cx, id, result),
            Purpose::Bulky(conn, seq, bytes) => self.bulky_answered((conn, seq), bytes, result, at),
            // An inquiry may have seen more than the replica here has applied.
            Purpose::Joint(members) => joint::answered(cx, members, result, at.max(seen.read)),
            Purpose::Inquiry(inquiry) => {
                // The client's later reads must see the write, also on a replica that lags.
                cx.router.clients.has_seen(cx.core.aliased(inquiry.conn), at);
                if let Some(verdict) = tasks.in_doubt.inquiry_answered(cx, inquiry, result) {
                    self.deliver_verdict(verdict);
                }
            }
            Purpose::Nothing => {}
        }
    }
}
