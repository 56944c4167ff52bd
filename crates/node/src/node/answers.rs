//! From an answer to whoever asked.

use super::{KV, Node};
use crate::across::{self};
use crate::control::{MEMBERS_LEVEL, PARTS_LEVEL, REASONS_LEVEL};
use crate::copies::{self};
use crate::core::Origin;
use crate::failover::Attempt;
use crate::ids::{self};
use api::failover::Notice;
use api::{Answer, Reply};
use base::Stamp;
use base::{Failure, NotDone};

impl Node {
    /// Another node answers a request that was sent there.
    pub(super) fn answered(&mut self, answer: Answer, at: Stamp) {
        let Answer { conn, seq, more, result } = answer;
        if conn == copies::CONN {
            return self.leg_answered(seq, result);
        }
        let seq = match Attempt::from_wire(seq) {
            Some(attempt) if !self.clients.awaits(conn, attempt) => return,
            Some(attempt) => attempt.seq,
            None => seq,
        };
        if let Ok(Reply::Notice(Notice::Blocked(args))) = result {
            return self.clients.rewrite(conn, seq, args);
        }
        if self.core.traces.any() {
            self.core.takes_step(Origin::Client(conn, seq), None);
        }
        let leader = if result.is_ok() { self.clients.went_to_leader(conn, seq) } else { None };
        let asked = leader.and_then(|(shard, asked)| (shard == KV).then_some(asked));
        if let Some(asked) = asked {
            self.levels.heard_from_leader(asked, at);
        }
        self.clients.learn(conn, seq, at, asked.is_some());
        match result {
            Err(failure @ Failure::NotDone(NotDone::LeaderChanged)) => {
                self.redo_or_fail(conn, seq, failure);
            }
            Err(Failure::Unknown) if self.doubt(conn, seq) => {}
            result => self.answer_client_as_of(Origin::Client(conn, seq), more, result, at),
        }
    }

    pub(super) fn answer(&mut self, conn: base::ConnId, seq: u64, result: Result<Reply, Failure>) {
        if conn == ids::CONN {
            return self.ids_answered(seq, result);
        }
        self.core.answer(Answer { conn, seq, more: false, result });
    }

    pub(super) fn deliver_replies(&mut self) {
        self.trade_tokens();
        self.core.answered_bytes = 0;
        let keys = self.shards.get(&KV);
        self.core.position = keys.map_or(Stamp(0), |shard| shard.descriptor.applied.stamp);
        // Nodes of versions before could not read it.
        self.core.says_position = self.map.apply_level >= MEMBERS_LEVEL;
        self.core.says_reasons = self.map.apply_level >= REASONS_LEVEL;
        self.core.shards_here = self.shards.len();
        self.core.apply_level = self.map.apply_level;
        self.core.parts_entries = self.map.apply_level >= PARTS_LEVEL;
        self.deliver_receipts();
        let mut replies = std::mem::take(&mut self.core.replies);
        self.core.work.answers += replies.len();
        while !replies.is_empty() {
            for (origin, more, result) in replies.drain(..) {
                self.answer_client(origin, more, result);
            }
            // What a client hears may let its next call go on, which may fail at once.
            std::mem::swap(&mut replies, &mut self.core.replies);
        }
        self.core.replies = replies;
    }

    pub(crate) fn answer_client(
        &mut self,
        origin: Origin,
        more: bool,
        result: Result<Reply, Failure>,
    ) {
        self.answer_client_as_of(origin, more, result, self.core.position);
    }

    /// The same, and whoever answered had applied the keys up to there.
    pub(crate) fn answer_client_as_of(
        &mut self,
        origin: Origin,
        more: bool,
        result: Result<Reply, Failure>,
        at: Stamp,
    ) {
        if let (Origin::Client(conn, seq), Ok(Reply::Notice(Notice::Blocked(args)))) =
            (origin, &result)
        {
            return self.clients.rewrite(conn, seq, args.clone());
        }
        match origin {
            Origin::Client(copies::CONN, seq) => self.leg_answered(seq, result),
            Origin::Client(conn, seq) if self.is_word(conn, &result) => {
                self.word(conn, seq, result);
            }
            Origin::Client(conn, seq)
                if result == Err(Failure::NotDone(NotDone::Moved)) && self.has_moved(conn, seq) => {
            }
            // It goes again, in its order.
            Origin::Client(conn, seq)
                if result == Err(Failure::NotDone(NotDone::LeaderChanged))
                    && self.clients.undo(conn, seq, self.core.now.mono) => {}
            Origin::Client(conn, seq) => {
                let wanted = self.clients.answered(conn, seq, more, at);
                if wanted && conn == ids::CONN {
                    self.ids_answered(seq, result);
                } else if wanted && across::is_leg(conn) {
                    self.leg_over(conn, result, at);
                } else if wanted {
                    let answer = Answer { conn, seq, more, result };
                    self.core.answer(answer);
                }
            }
            Origin::Peer(node, conn, seq) => {
                self.core.answer_peer(node, Answer { conn, seq, more, result });
            }
            Origin::Own => {}
        }
    }
}
