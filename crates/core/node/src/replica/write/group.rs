//! Runs consecutive commands on collections as one batch.
//!
//! Many clients often push to the same list or update the same sorted set. Alone, each command would
//! decode the same pages, encode them again and log their difference. As a group they do that once, and
//! each client still gets its own answer.
//!
//! ```text
//! LPUSH q a | LPUSH q b | ZADD z 1 c     one command in the entry: the changes of q and z
//! ```
//!
//! A forwarded request also gets an empty command, whose place its receipt names.
//!
//! The result is that of running them one by one, except for those who must see every step. A command
//! therefore runs alone if a client is blocked on its key, or if keyspace notifications are enabled.

use super::draft::Share;
use super::evict;
use super::executor::{Drafting, Executed};
use super::queue::{Halt, Queue};
use crate::core::Origin;
use crate::machine::{Attempts, Proposal};
use crate::replica::context::Context;
use crate::replica::waiters::Unlogged;
use base::Stamp;
use state::kv::{self, Answer, Batch, Bucket, Op, Outcome};
use state::{Command, Reply, redis};

/// So many at most, so that one that goes wrong has few to do again.
const GROUP_MAX: usize = 256;
/// Commands of one request that may be in a group, such as a pipeline's run.
const REQUEST_MAX: usize = 16;

/// Commands, each with who proposed it.
#[derive(Debug, Default)]
pub(super) struct Group {
    /// Each with the number of its operations.
    origins: Vec<(Origin, usize)>,
    batch: Batch,
    attempts: Option<Attempts>,
}

impl Group {
    /// Whether it is a client's request whose few commands each change the elements of one key.
    pub fn joins(next: &Proposal) -> bool {
        let Command::Kv(batch) = &next.command else { return false };
        let joins =
            |(_, op): &(Bucket, Op)| matches!(op, Op::Command(it) if redis::is_on_elements(it));
        next.origin != Origin::Own
            && next.waited.is_none()
            && batch.conditions.is_empty()
            && (1..=REQUEST_MAX).contains(&batch.ops.len())
            && batch.ops.iter().all(joins)
    }

    fn add(&mut self, next: Proposal) {
        if let Command::Kv(mut batch) = next.command {
            self.origins.push((next.origin, batch.ops.len()));
            self.batch.ops.append(&mut batch.ops);
            self.attempts = Attempts::most(self.attempts, next.attempts);
        }
    }

    fn into_proposals(self) -> Vec<Proposal> {
        let (attempts, mut ops) = (self.attempts, self.batch.ops.into_iter());
        Vec::from_iter(self.origins.into_iter().map(|(origin, count)| {
            let batch = Batch { conditions: Vec::new(), ops: ops.by_ref().take(count).collect() };
            Proposal { attempts, ..Proposal::new(origin, Command::Kv(batch)) }
        }))
    }

    /// Returns the commands to the front of the queue.
    fn give_back(self, queue: &mut Queue) {
        self.into_proposals().into_iter().rev().for_each(|next| queue.ready.push_front(next));
    }
}

/// Takes commands that can run together from the front of the queue, if there are at least two.
pub(super) fn take_group(cx: &Context, on: &mut Drafting) -> Option<Group> {
    if on.executor.singly > 0 {
        on.executor.singly -= 1;
        return None;
    }
    let ((room, bytes_max), mut bytes, mut ops) = (on.draft.room(&cx.core.options), 0, 0);
    let fits = |next: &&Proposal| {
        let Command::Kv(batch) = &next.command else { return false };
        ops += batch.ops.len();
        Group::joins(next) && ops <= GROUP_MAX && is_free(cx, on.queue, next) && {
            bytes += next.command.bytes_about();
            bytes <= bytes_max
        }
    };
    let count = on.queue.ready.iter().take(room).take_while(fits).count();
    let may_run = || {
        !cx.core.events.any()
            && cx.member.raft.takes_proposals()
            && on.in_flight.awaited(cx.data.applied()).is_none()
    };
    if count < 2 || !may_run() {
        return None;
    }
    let mut group = Group::default();
    on.queue.ready.drain(..count).for_each(|next| group.add(next));
    Some(group)
}

/// Whether a command has nothing to wait for, and no blocked command to wake.
fn is_free(cx: &Context, queue: &Queue, next: &Proposal) -> bool {
    let Command::Kv(batch) = &next.command else { return false };
    let (participant, me) = (&queue.participant, cx.core.me);
    !queue.fenced.contains(next.origin)
        && !queue.deferred.holds_up(me, next.origin)
        && (participant.locks.are_none() || !participant.must_wait_for_lock(me, next))
        && (cx.data.caches.is_empty()
            || !evict::must_wait(cx.data, next) && !evict::is_refused(cx.data, next))
        && (queue.blocked.is_empty() || !kv::rows(batch).any(|it| queue.blocked.awaits(&it)))
}

/// Executes a group, and adds its changes to the draft.
pub(super) fn compute_group(cx: &mut Context, on: &mut Drafting, mut group: Group) {
    let (entry, place) = (cx.member.raft.last_index().next(), on.draft.commands.len());
    let first = cx.member.raft.next_stamp(cx.core.context());
    let is_forwarded = |origin: &Origin| matches!(origin, Origin::Peer(..));
    let last = place + group.origins.iter().filter(|(origin, _)| is_forwarded(origin)).count();
    let command = Command::Kv(std::mem::take(&mut group.batch));
    let (origin, _) = group.origins[0];
    let first_run = on.executor.first_run(origin).or(group.attempts.map(|it| it.first_run));
    let stamp = Stamp(first.0 + last as u64);
    cx.core.work.runs += 1;
    let ran = on.run(cx, (entry, first), (stamp, &command), first_run, false);
    if let Command::Kv(batch) = command {
        group.batch = batch;
    }
    let Executed { reply, changes, logged, looked, met_ended, met_held, met_foreign } = match ran {
        Ok(ran) => ran,
        Err(missing) => {
            if let Some(attempts) = Attempts::after(group.attempts, stamp) {
                return on.queue.defer(cx, group.into_proposals(), attempts, missing);
            }
            on.executor.lacked = Some((origin, first_run.unwrap_or(stamp)));
            on.queue.ask_for_rows(cx, missing);
            group.give_back(on.queue);
            on.queue.halt = Some(Halt::Rows);
            return;
        }
    };
    *on.budget = on.budget.saturating_sub(group.batch.ops.len() + looked);
    let logged = Command::Rows(logged);
    let fits = on.draft.bytes() + logged.bytes_about() <= cx.core.options.entry_whole_bytes_max;
    let has_keys = !met_held && !met_foreign && !on.queue.participant.would_write_locked(&changes);
    // Something is wrong with one of them, or too much for all: which, it will say by itself.
    let wrong = |answer: &Answer| matches!(answer, Answer::Refused(_)) || answer.is_broken();
    let answers = match reply {
        Reply::Kv(Outcome::Answers(answers)) if fits && has_keys && !answers.iter().any(wrong) => {
            answers
        }
        _ => {
            on.executor.singly = group.origins.len();
            return group.give_back(on.queue);
        }
    };
    let mut answers = answers.into_iter();
    let reply = |answers| Reply::Kv(Outcome::Answers(answers));
    if changes.is_empty() {
        if met_ended {
            on.draft.push(Origin::Own, Command::Stamp);
        }
        let after = if on.draft.commands.is_empty() { entry.prev() } else { entry };
        for (origin, ops) in group.origins {
            let reply = reply(answers.by_ref().take(ops).collect());
            let told = Unlogged { origin, reply, after, term: cx.member.raft.term() };
            cx.inbox.add_unlogged(told);
        }
        return;
    }
    on.executor.speculation.add((entry, last), &changes);
    let mut shared = Vec::with_capacity(answers.len());
    for (origin, ops) in group.origins {
        let own = answers.by_ref().take(ops);
        if is_forwarded(&origin) {
            on.draft.answers.push_back((on.draft.commands.len(), reply(own.collect())));
            on.draft.push(origin, Command::Rows(Vec::new()));
        } else {
            shared.extend(own);
            on.draft.shares.push(Share { place: last, origin, ops });
        }
    }
    on.draft.answers.push_back((last, reply(shared)));
    on.draft.push(Origin::Own, logged);
}
