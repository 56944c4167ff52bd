//! The commands that have not entered the log yet, and what each of them waits for.
//!
//! Most are ready. The others are *paced* while a disk is behind, *deferred* until pages arrive, *blocked*
//! until a key is written, or wait for a transaction's key lock. If the first ready command cannot go on, the whole queue halts.

use super::deferred::Deferred;
use super::draft::Draft;
use super::fenced::Fenced;
use super::paced::Paced;
use crate::core::receipts::Attempt;
use crate::core::{Core, Followup, Origin};
use crate::machine::kv::blocked::{BlockedCommand, BlockedCommands};
use crate::machine::{Attempts, Proposal};
use crate::replica::context::Context;
use crate::replica::fetches::Fetches;
use crate::replica::kv::participant::Participant;
use api::failover::Notice;
use api::{Call, Consistency, Reply, Request};
use base::{Bytes, Failure, Index, Mono, NotDone, ShardId};
use state::keyspace::row;
use state::kv::{self, BUCKETS, Bucket, Op, Wait};
use state::{Command, redis};
use std::collections::VecDeque;
use std::time::Duration;
use storage::engine::Lookup;

/// Keys of waiting commands that are looked for when the queue halts.
const KEYS_BEHIND: usize = 128;

#[derive(Debug, Default)]
pub(in crate::replica) struct Queue {
    /// In the order in which they enter the log.
    pub ready: VecDeque<Proposal>,
    /// About how many bytes they have.
    pub(super) bytes: usize,
    /// Why the first of them cannot go on, if it cannot.
    pub halt: Option<Halt>,
    pub paced: Paced,
    pub deferred: Deferred,
    pub blocked: BlockedCommands,
    pub participant: Participant,
    pub fenced: Fenced,
}

/// What the first command in the queue waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::replica) enum Halt {
    /// Rows that were asked of the tables.
    Rows,
    /// The hand of the cache that it writes to.
    Eviction,
    /// This entry: the last that an earlier leader left, or a batch of many keys.
    Applied(Index),
}

impl Queue {
    /// Adds a command, which enters the log with the turn's others.
    pub fn push(&mut self, proposal: Proposal) {
        self.bytes += proposal.command.bytes_about();
        self.ready.push_back(proposal);
    }

    /// Makes the paced commands ready whose time has come.
    pub(super) fn release_paced(&mut self, cx: &mut Context) {
        while let Some(proposal) = self.paced.next_due(cx.core, cx.member) {
            self.push(proposal);
        }
    }

    /// Whether a command waits for rows, or the queue has halted.
    pub fn is_waiting(&self) -> bool {
        self.halt.is_some() || !self.deferred.is_empty()
    }

    /// Puts commands that have waited in front of the ready ones.
    pub(super) fn prepend(&mut self, mut waited: VecDeque<Proposal>) {
        waited.append(&mut self.ready);
        self.ready = waited;
    }

    /// Makes the commands ready that were paced, deferred or waited for locks, since the role has changed.
    pub(super) fn release_all(&mut self) {
        self.ready.extend(std::iter::from_fn(|| self.paced.pop()));
        self.deferred.resume(&mut self.ready, |_| true);
        let waited = self.participant.end();
        self.prepend(waited);
    }

    /// Requests the missing rows of clients' commands, and lets other connections go on meanwhile.
    pub fn defer(
        &mut self,
        cx: &mut Context,
        commands: impl IntoIterator<Item = Proposal>,
        attempts: Attempts,
        missing: Vec<Bytes>,
    ) {
        self.deferred.add(cx.core.me, commands, attempts, missing.clone());
        cx.data.fetches.ask(cx.core, cx.member.id, missing);
    }

    /// Has the processor fetch the rows that the next scripts declare, all at once.
    pub(super) fn warm(&self, cx: &Context, count: usize) {
        let is_script =
            |(_, op): &(Bucket, Op)| matches!(op, Op::Command(it) if redis::is_script(it));
        let scripts = self.ready.iter().take(count).map_while(|next| match &next.command {
            Command::Kv(batch) if batch.ops.iter().any(is_script) => Some(batch),
            _ => None,
        });
        cx.data.warm(&cx.core.engine, scripts, false);
    }

    /// Requests the rows for which the queue halts. The keys that later commands name are requested
    /// too, since each would halt it again.
    pub fn ask_for_rows(&self, cx: &mut Context, mut missing: Vec<Bytes>) {
        let batches = self.ready.iter().take(KEYS_BEHIND).filter_map(|next| match &next.command {
            Command::Kv(batch) if batch.computed() => Some(batch),
            _ => None,
        });
        for at in batches.flat_map(kv::rows).take(KEYS_BEHIND) {
            if cx.data.descriptor.look_up(&mut cx.core.engine, &at) == Lookup::Unknown {
                missing.extend(cx.data.descriptor.engine_key(&at));
            }
        }
        cx.data.fetches.ask_for_queue(cx.core, cx.member.id, missing);
    }

    /// Lets the commands go on whose rows have all arrived.
    pub fn rows_arrived(&mut self, fetches: &mut Fetches) {
        if self.halt == Some(Halt::Rows) && fetches.has_rows_of_queue() {
            self.halt = None;
        }
        self.deferred.resume(&mut self.ready, |keys| fetches.next_awaited(keys).is_none());
    }

    /// Wakes all blocked commands, so that those whose keys have moved can follow them.
    pub fn wake_all(&mut self) {
        for waiter in self.blocked.leave().into_iter().rev() {
            self.ready.push_front(waiter.woken());
        }
    }

    /// The first command can't go on, and nothing overtakes it.
    pub fn halt(&mut self, next: Proposal, halt: Halt) {
        self.ready.push_front(next);
        self.halt = Some(halt);
    }

    /// Lets a command wait that has found nothing to take.
    pub fn block(&mut self, core: &mut Core, draft: &mut Draft, next: Proposal, wait: Wait) {
        let Proposal { origin, mut command, waited, .. } = next;
        let mut line = None;
        if let Command::Kv(batch) = &mut command {
            batch.go_on_as(&wait);
            line = batch.wait_line();
        }
        let takes_notices = match origin {
            Origin::Client(..) => true,
            Origin::Peer(_, _, seq) => Attempt::from_wire(seq).is_some(),
            Origin::Own => false,
        };
        if takes_notices && waited.is_none() && !wait.instead.is_empty() {
            let notice = Reply::Notice(Notice::Blocked(wait.instead.clone()));
            core.replies.push((origin, true, Ok(notice)));
        }
        let now = core.now.mono;
        let after = |ms: u64| (ms > 0).then(|| now + Duration::from_millis(ms));
        let (ticket, until) = match waited {
            Some(waited) => (waited.ticket, waited.until),
            None => (self.blocked.ticket(), after(wait.timeout_ms)),
        };
        draft.blocked.push(ticket);
        let rows = wait.keys.iter().map(|(bucket, key)| row::place(*bucket, key)).collect();
        let again = after(wait.again_ms);
        self.blocked.add_unserved(BlockedCommand {
            ticket,
            origin,
            command,
            rows,
            line,
            until,
            again,
        });
    }

    /// Puts the next one whose row was written at the front of the queue, unless one is there.
    pub fn wake_next(&mut self) {
        if self.ready.front().is_none_or(|next| next.waited.is_none())
            && let Some(waiter) = self.blocked.wake_next()
        {
            self.ready.push_front(waiter.woken());
        }
    }

    /// A command that goes into the log as it is may wake blocked ones too: it may rename a list to
    /// the key that they wait for, or delete their stream.
    pub fn wake_by_command(&mut self, command: &Command) {
        let blocked = &mut self.blocked;
        if blocked.is_empty() {
            return;
        }
        let (Command::Kv(batch) | Command::Once { batch, .. }) = command else { return };
        kv::rows(batch).for_each(|row| blocked.written(&row));
        for (bucket, op) in &batch.ops {
            match op {
                Op::Flush => blocked.emptied(row::space(*bucket)),
                Op::FlushAll => (0..BUCKETS).for_each(|it| blocked.emptied(row::space(Bucket(it)))),
                _ => {}
            }
        }
    }

    /// Runs the blocked commands again whose timer has fired. After their timeout they cannot block again.
    pub fn wake_overdue(&mut self, core: &Core) {
        if self.blocked.deadline().is_none_or(|at| core.now.mono < at) {
            return;
        }
        let now = core.now.mono;
        for mut waiter in self.blocked.overdue(now) {
            if waiter.until.is_some_and(|until| until <= now)
                && let Command::Kv(batch) = &mut waiter.command
            {
                batch.hurry();
            }
            self.ready.push_back(waiter.woken());
        }
    }

    /// Drops the blocking commands whose clients are gone.
    pub fn forget(&mut self, gone: impl Fn(Origin) -> bool) {
        if !self.blocked.is_empty() {
            self.blocked.forget(&gone);
        }
        // One that was just woken, or has just come, is on its way; it must not take anything any more.
        let waits = |next: &Proposal| {
            next.waited.is_some() || matches!(&next.command, Command::Kv(batch) if batch.blocks())
        };
        self.ready.retain(|next| !(gone(next.origin) && waits(next)));
        self.paced.forget(|next| gone(next.origin) && waits(next));
        self.deferred.retain(|next| !(gone(next.origin) && waits(next)));
        self.participant.locks.take_aside_if(|next| gone(next.origin) && waits(next));
    }

    /// Whether any command is queued, blocked or set aside.
    pub fn has_waiters(&self) -> bool {
        !(self.blocked.is_empty()
            && self.ready.is_empty()
            && self.paced.is_empty()
            && self.deferred.is_empty()
            && self.participant.locks.are_none())
    }

    /// Sends the blocked commands to the next leader.
    pub fn redirect_blocked(&mut self, core: &mut Core, shard: ShardId) {
        for BlockedCommand { origin, command, .. } in self.blocked.leave() {
            match (origin, command) {
                (Origin::Client(conn, seq), Command::Kv(batch)) => {
                    let (deadline, consistency) = (Mono(u64::MAX), Consistency::Strong);
                    let call = Call::Kv(batch);
                    let request = Request { conn, seq, deadline, consistency, call };
                    core.followups.push(Followup::Again(shard, request));
                }
                (origin, _) => {
                    core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
                }
            }
        }
    }

    /// Fails the forwarded writes that an earlier leadership left in the queue. Their nodes may
    /// have been told since that they were not executed.
    pub fn refuse_stale_writes(&mut self, core: &mut Core) {
        self.ready.retain(|next| {
            let is_forwarded = matches!(next.origin, Origin::Peer(..));
            if is_forwarded {
                core.reply(next.origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
            }
            !is_forwarded
        });
    }
}
