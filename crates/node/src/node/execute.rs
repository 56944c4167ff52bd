//! A request has come to the replica that is to carry it out.

use super::{META, Node, reads_only};
use crate::copies::{self};
use crate::core::Origin;
use crate::logs::TRY_AGAIN;
use crate::peer::Forwarded;
use crate::room::{fills, grows};
use crate::scan::Wanted;
use crate::shard::{LogQuery, Read, Waiter, Walk};
use crate::spans::is_given;
use api::trace::Step;
use api::{Call, Consistency, Reply, log};
use base::ShardId;
use base::{Failure, Mono, NodeId, NotDone};
use partition::Query;
use state::command::Command;
use state::kv::scan::{Moment, Walk as Sought, WalkRequest};
use state::kv::{self};
use std::time::Duration;

impl Node {
    pub(super) fn forwarded(
        &mut self,
        from: NodeId,
        id: ShardId,
        term: base::Term,
        request: Forwarded,
    ) {
        self.core.work.forwarded += 1;
        let origin = Origin::Peer(from, request.conn, request.seq);
        if let Some(context) = request.trace {
            self.core.traces.join(origin, context);
        }
        if id == copies::shard_of(self.core.me) {
            let until = self.core.now.mono + Duration::from_millis(request.wait_ms);
            return self.execute_own(origin, until, term.0, request.call);
        }
        let open = self
            .shards
            .get(&id)
            .is_some_and(|shard| shard.raft.takes_proposals() && shard.raft.term() == term);
        if !open {
            // Never taken up under another leadership: a later request of the same connection may
            // have overtaken this one.
            return self.core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
        }
        let until = self.core.now.mono + Duration::from_millis(request.wait_ms);
        self.execute(id, origin, request.consistency, until, request.call);
    }

    /// Carries out a request on a shard of this node; a write only at its leader. Nobody waits for
    /// the answer any longer than `until`.
    pub(super) fn execute(
        &mut self,
        id: ShardId,
        origin: Origin,
        consistency: Consistency,
        until: Mono,
        call: Call,
    ) {
        if !self.has_room(id) && grows(&call) {
            return self.core.reply(origin, Err(Failure::NotDone(NotDone::DiskFull)));
        }
        if self.memtables_refuse(&call) || self.comes_too_late(id, until, &call) {
            let busy = NotDone::Busy { retry_after_ms: 100 };
            return self.core.reply(origin, Err(Failure::NotDone(busy)));
        }
        if matches!(call, Call::NodeReplace { .. }) && self.map.nodes.is_empty() {
            // An operator may be faster than the first map, without which no node is known.
            self.propose_first_map();
        }
        if let Call::Members(command) = &call
            && let Some(refusal) = self.objection(command)
        {
            return self.core.reply(origin, Err(Failure::Refused(refusal)));
        }
        let mut call = call;
        if let Call::Members(command) = &mut call {
            self.place_new(command);
        }
        if self.core.traces.any() {
            let step = if reads_only(&call) { Step::Read } else { Step::Queue };
            self.core.takes_step(origin, Some(step));
        }
        let shard = self.shards.get_mut(&id).expect("the caller found it");
        if let Call::Kv(batch) = &call
            && is_given(id)
            && let Some((_, key)) = kv::keys(batch).next()
        {
            shard.asked.note(key);
        }
        match call {
            Call::Kv(batch) if batch.writes() => shard.propose(origin, Command::Kv(batch)),
            Call::Kv(batch) if batch.is_large() => {
                if consistency == Consistency::Strong {
                    // It reads as of a stamp, by which all has ended that has by now. That is a write of
                    // the same connection, so it comes first; its answer is for nobody.
                    shard.propose(origin.beside(), Command::Stamp);
                }
                let request = Wanted::Read(batch);
                shard.wait(Waiter::Walk(Walk { origin, request, until }), consistency);
            }
            Call::Kv(batch) => {
                let read = Read { origin, batch, consistency, first_run: None, ticket: None };
                shard.wait(Waiter::Read(read), consistency);
            }
            Call::Walk(WalkRequest { walk: Sought::Moment { view, step }, bucket }) => match step {
                Moment::Hold { ms } => {
                    let walk = Sought::Moment { view, step };
                    let request = Wanted::Walk(WalkRequest { bucket, walk });
                    shard.begin_moment(&self.core, Walk { origin, request, until }, ms);
                }
                _ => shard.end_moment(&mut self.core, origin, view),
            },
            Call::Walk(request) => {
                let request = Wanted::Walk(request);
                shard.wait(Waiter::Walk(Walk { origin, request, until }), consistency);
            }
            Call::Watch(watch) if watch.after.is_some() => {
                shard.watch(&mut self.core, origin, *watch)
            }
            Call::Watch(_) => {
                let request = Wanted::Version;
                shard.wait(Waiter::Walk(Walk { origin, request, until }), consistency);
            }
            Call::Once { session, number, batch } => {
                shard.propose(origin, Command::Once { session, number, batch });
            }
            Call::SessionOpen { ttl_ms } => {
                shard.propose(origin, Command::SessionOpen { ttl_ms });
            }
            Call::SessionClose { session } => {
                shard.propose(origin, Command::SessionClose { session });
            }
            Call::Id(command) => shard.propose(origin, Command::Id(command)),
            Call::HashMark => shard.propose(origin, Command::HashMark),
            Call::Mark { .. } => shard.propose(origin, Command::Stamp),
            Call::NodeReplace { node, incarnation } => {
                let command = state::meta::Command::Replace { node, incarnation };
                shard.propose(origin, Command::Meta(Box::new(command)));
            }
            Call::Register(record) => {
                let command = state::meta::Command::Register(*record);
                shard.propose(origin, Command::Meta(Box::new(command)));
            }
            Call::Members(command) => shard.propose(origin, Command::Meta(command)),
            Call::Tree(call) => self.lead_tree(origin, *call),
            Call::Leg { step, .. } => shard.propose(origin, Command::Leg(step)),
            Call::Inquiry(inquiry) => shard.inquire(&mut self.core, origin, *inquiry),
            Call::Log(call) => {
                let (log, query) = match *call {
                    log::Call::Write(_, write) if id != META => {
                        return shard.propose(origin, Command::Log(Box::new(write)));
                    }
                    // At `meta`, any request only asks whether its log exists.
                    log::Call::Write(log, _) => (log, Query::Bounds),
                    log::Call::Query(log, query) => (log, query),
                    log::Call::List(_) => return self.core.reply(origin, Err(TRY_AGAIN)),
                };
                shard.wait(Waiter::Log(LogQuery { origin, log, query }), Consistency::Strong);
            }
            Call::Transfer { to, .. } => self.transfer(id, origin, to),
            Call::Status
            | Call::Ids { .. }
            | Call::Channel(_)
            | Call::Copies(_)
            | Call::Copy(_)
            | Call::Token(_) => {
                self.core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
            }
        }
    }

    /// Whether a write would be answered when nobody waits for it any more, since what went into the
    /// log before it has been waiting for half of the time that it has. If such writes were taken all
    /// the same, and sent again by their clients, there would never be an end of them.
    fn comes_too_late(&self, id: ShardId, until: Mono, call: &Call) -> bool {
        let now = self.core.now.mono;
        2 * self.shards[&id].delay_ns(now) > until.since(now) && fills(call)
    }

    fn transfer(&mut self, id: ShardId, origin: Origin, to: Option<NodeId>) {
        let shard = self.shards.get_mut(&id).expect("the caller found it");
        let membership = shard.raft.membership().clone();
        let replica = to.map(|node| {
            membership.voters.iter().find(|(_, home)| **home == node).map(|(replica, _)| *replica)
        });
        let result = match replica {
            Some(None) => Err(Failure::Refused(base::Refusal::Invalid(
                "that node has no voting replica of the shard",
            ))),
            Some(Some(_)) if to == Some(self.core.me) => Ok(()),
            Some(Some(replica)) => shard.transfer(&mut self.core, Some(replica)),
            None => shard.transfer(&mut self.core, None),
        };
        self.core.reply(origin, result.map(|()| Reply::Done));
    }
}
