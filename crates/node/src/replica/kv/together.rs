//! Commands on elements that came at the same time, carried out as one.
//!
//! Jobs are pushed to one list and scores kept in one set by many clients at once. Each command by itself
//! would read pages of the value, write them again, and log how they differ. Together they are a batch, as
//! MULTI makes one: pages are read and written once, and each client gets its own answer.
//!
//! ```text
//! LPUSH q a | LPUSH q b | ZADD z 1 c     3 commands in the entry: nothing, nothing, what changed of q and z
//! ```
//!
//! No client can tell this from running them one after the other, unless it must hear of each. So a
//! command runs alone if a client is blocked on its key, or if keyspace events are enabled.

use super::compute::{Ran, run};
use crate::core::{Core, Origin};
use crate::machine::{Attempts, Proposal};
use crate::replica::Replica;
use crate::replica::read::{Told, Waiter};
use crate::replica::rows::Lead;
use crate::replica::write::{Draft, Halt};
use api::Consistency;
use base::Stamp;
use state::kv::{self, Answer, Batch, Op, Outcome};
use state::machine::Command;
use state::{Reply, redis};

/// So many at most, so that one that goes wrong has few to do again.
const TOGETHER_MAX: usize = 256;

/// Commands, each with who proposed it.
#[derive(Debug, Default)]
pub(in crate::replica) struct Group {
    origins: Vec<Origin>,
    /// An operation of each.
    batch: Batch,
    attempts: Option<Attempts>,
}

impl Group {
    /// Whether it is one command of a client on the elements of one key.
    pub fn joins(next: &Proposal) -> bool {
        let Command::Kv(batch) = &next.command else { return false };
        if next.origin == Origin::Own {
            return false;
        }
        match (&batch.conditions[..], &batch.ops[..]) {
            ([], [(_, Op::Command(args))]) => {
                next.waited.is_none() && redis::changes_elements(args)
            }
            _ => false,
        }
    }

    fn add(&mut self, next: Proposal) {
        if let Command::Kv(batch) = next.command {
            self.batch.ops.extend(batch.ops);
            self.origins.push(next.origin);
            self.attempts = Attempts::most(self.attempts, next.attempts);
        }
    }

    fn into_proposals(self) -> impl DoubleEndedIterator<Item = Proposal> {
        let attempts = self.attempts;
        self.origins.into_iter().zip(self.batch.ops).map(move |(origin, (bucket, op))| Proposal {
            attempts,
            ..Proposal::new(origin, Command::Kv(Batch::one(bucket, op)))
        })
    }
}

impl Replica {
    /// Takes commands from the front of the queue that can be carried out together; none if there are not
    /// several.
    pub(in crate::replica) fn take_group(&mut self, core: &Core, draft: &Draft) -> Option<Group> {
        if self.writes.singly > 0 {
            self.writes.singly -= 1;
            return None;
        }
        let writes = &self.writes;
        let options = &core.options;
        let room = options.entry_commands_max.saturating_sub(draft.commands.len());
        let most = room.min(TOGETHER_MAX);
        let mut bytes = draft.bytes();
        let fits = |next: &&Proposal| {
            bytes += next.command.bytes_about();
            Group::joins(next)
                && self.is_free(core, next)
                && bytes <= options.entry_bytes_max.min(options.entry_whole_bytes_max)
        };
        let count = writes.queue.iter().take(most).take_while(fits).count();
        let may_run =
            || !core.events.any() && self.raft.takes_proposals() && self.awaited().is_none();
        if count < 2 || !may_run() {
            return None;
        }
        let mut group = Group::default();
        self.writes.queue.drain(..count).for_each(|next| group.add(next));
        Some(group)
    }

    /// Whether a command has nothing to wait for, and nobody to wake.
    fn is_free(&self, core: &Core, next: &Proposal) -> bool {
        let (writes, Command::Kv(batch)) = (&self.writes, &next.command) else { return false };
        !writes.fenced.contains(next.origin)
            && !writes.deferred.holds_up(core.me, next.origin)
            && (writes.locks.are_none() || !self.must_wait_for_lock(core.me, next))
            && (writes.blocked.is_empty() || !kv::rows(batch).any(|it| writes.blocked.awaits(&it)))
    }

    /// They come one by one now, as they did.
    fn give_back(&mut self, group: Group) {
        group.into_proposals().rev().for_each(|next| self.writes.queue.push_front(next));
    }

    /// Carries them out for the entry that is being put together.
    pub(in crate::replica) fn compute_group(
        &mut self,
        core: &mut Core,
        draft: &mut Draft,
        mut group: Group,
        budget: &mut usize,
    ) {
        let (entry, place) = (self.raft.last_index().next(), draft.commands.len());
        let first = self.raft.next_stamp(core.context());
        let last = place + group.origins.len() - 1;
        let command = Command::Kv(std::mem::take(&mut group.batch));
        let origin = group.origins[0];
        let first_run = self.writes.first_run(origin).or(group.attempts.map(|it| it.first_run));
        let stamp = Stamp(first.0 + last as u64);
        core.work.runs += 1;
        let ran = self.look_ahead(core, (entry, first), &draft.commands).and_then(|()| {
            let bounds = self.bounds();
            let lead =
                Lead { bounds, first_run, ..self.writes.lead(core.events, core.apply_level) };
            let rows = (&self.descriptor, &self.history, &mut core.engine);
            run(&mut self.machine, lead, rows, stamp, &command)
        });
        if let Command::Kv(batch) = command {
            group.batch = batch;
        }
        let Ran { reply, changes, logged, looked, met_ended, met_held, met_foreign } = match ran {
            Ok(ran) => ran,
            Err(missing) => {
                if let Some(attempts) = Attempts::after(group.attempts, stamp) {
                    return self.defer(core, group.into_proposals(), attempts, missing);
                }
                self.writes.lacked = Some((origin, first_run.unwrap_or(stamp)));
                self.ask_for_queue(core, missing);
                self.give_back(group);
                self.writes.halt = Some(Halt::Rows);
                return;
            }
        };
        *budget = budget.saturating_sub(group.origins.len() + looked);
        let logged = Command::Rows(logged);
        let fits = draft.bytes() + logged.bytes_about() <= core.options.entry_whole_bytes_max;
        let has_keys = !met_held && !met_foreign && !self.would_write_locked(&changes);
        // Something is wrong with one of them, or too much for all: which, it will say by itself.
        let wrong = |answer: &Answer| matches!(answer, Answer::Refused(_)) || answer.is_broken();
        let answers = match reply {
            Reply::Kv(Outcome::Answers(answers))
                if fits && has_keys && !answers.iter().any(wrong) =>
            {
                answers
            }
            _ => {
                self.writes.singly = group.origins.len();
                return self.give_back(group);
            }
        };
        let replies = answers.into_iter().map(|answer| Reply::Kv(Outcome::Answers(vec![answer])));
        if changes.is_empty() {
            if met_ended {
                draft.push(Origin::Own, Command::Stamp);
            }
            let after = if draft.commands.is_empty() { entry.prev() } else { entry };
            for (origin, reply) in group.origins.into_iter().zip(replies) {
                let told = Told { origin, reply, after, term: self.raft.term() };
                self.wait(Waiter::Told(Box::new(told)), Consistency::Strong);
            }
            return;
        }
        self.writes.speculation.add((entry, last), &changes);
        let mut logged = Some(logged);
        for (at, (origin, reply)) in (place..).zip(group.origins.into_iter().zip(replies)) {
            draft.answers.push_back((at, reply));
            let rows = if at == last { logged.take() } else { None };
            draft.push(origin, rows.unwrap_or(Command::Rows(Vec::new())));
        }
    }
}
