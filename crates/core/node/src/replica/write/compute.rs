//! Commands that the leader executes before they enter the log.
//!
//! Scripts, commands on collections and the steps of transactions run here once, on the leader's rows
//! plus the results of its unapplied entries. The log gets the changed rows in place of the command
//! (`state::keyspace::computed`), so the next command on the same key need not wait for a disk.
//!
//! ```text
//! LPUSH q x          the changed rows are logged; answered when the entry is applied
//! LLEN in a script   nothing changed; answered when all that it has seen is committed
//! BLPOP q            nothing to take; blocks until one of its keys is written
//! a missing row      is fetched, and the command runs again from its start
//! ```

use super::executor::Drafting;
use super::group::Group;
use super::queue::Halt;
use crate::core::Origin;
use crate::machine::kv::locks::Admission;
use crate::machine::{Attempts, Proposal};
use crate::replica::context::Context;
use crate::replica::kv::participant;
use crate::replica::waiters::Unlogged;
use base::{Failure, NotDone, Refusal, Stamp};
use state::kv::Outcome;
use state::two_phase::Step;
use state::{Change, Command};

/// Bytes of rows that one command may change: it is carried out in one turn, and its log made in another.
const CHANGED_BYTES_MAX: usize = 32 << 20;

/// The same of a transaction's step. Its prepare record is one row, which a snapshot's chunk must take.
const STEP_BYTES_MAX: usize = 20 << 20;

/// How long a command that keeps lacking rows may hold up all behind it.
const LACKS_MS_MAX: u64 = 8_000;

/// Executes a command, and adds its changes to the draft.
pub(super) fn compute(cx: &mut Context, on: &mut Drafting, mut next: Proposal) {
    if !cx.member.raft.takes_proposals() {
        let failure = Failure::NotDone(NotDone::LeaderChanged);
        return cx.core.reply(next.origin, Err(failure));
    }
    if let Command::Once { batch, .. } = &mut next.command
        && batch.blocks()
    {
        batch.never_wait(); // Its answer is kept, so there must be one.
    }
    if let Some(awaited) = on.in_flight.awaited(cx.data.applied()) {
        return on.queue.halt(next, Halt::Applied(awaited));
    }
    let (entry, place) = (cx.member.raft.last_index().next(), on.draft.commands.len());
    let first = cx.member.raft.next_stamp(cx.core.context());
    let stamp = Stamp(first.0 + place as u64);
    if let Command::TwoPhase(step) = &next.command {
        if let Step::Release { name } = **step {
            on.queue.participant.refuse_lock_waiters_named(cx.core, name);
        }
        match on.queue.participant.admit(stamp, step, cx.data.bounds()) {
            // Keys that are on their way here are held until they have come.
            Admission::Free if cx.data.is_foreign_step(step) => {
                return cx.core.reply(next.origin, Err(Failure::NotDone(NotDone::Moved)));
            }
            Admission::Free => {}
            Admission::Wait => return on.queue.participant.locks.put_aside(next),
            Admission::GiveWay => return cx.core.reply(next.origin, Ok(participant::refused())),
        }
    }
    let first_run = on.executor.first_run(next.origin).or(next.attempts.map(|it| it.first_run));
    let has_waited = next.waited.is_some();
    cx.core.work.runs += usize::from(!matches!(next.command, Command::TwoPhase(_)));
    let ran = on.run(cx, (entry, first), (stamp, &next.command), first_run, has_waited);
    let ran = match ran {
        Ok(ran) => ran,
        Err(_) if first_run.is_some_and(|first| first.millis() + LACKS_MS_MAX < stamp.millis()) => {
            return cx.core.reply(next.origin, Err(Failure::NotDone(NotDone::Deadline)));
        }
        Err(missing) => {
            if Group::joins(&next)
                && let Some(attempts) = Attempts::after(next.attempts, stamp)
            {
                return on.queue.defer(cx, [next], attempts, missing);
            }
            on.executor.lacked = Some((next.origin, first_run.unwrap_or(stamp)));
            on.queue.ask_for_rows(cx, missing);
            return on.queue.halt(next, Halt::Rows);
        }
    };
    *on.budget = on.budget.saturating_sub(1 + ran.looked);
    let is_step = matches!(next.command, Command::TwoPhase(_));
    if !is_step && (ran.met_held || on.queue.participant.would_write_locked(&ran.changes)) {
        return on.queue.participant.locks.put_aside(next);
    }
    if !is_step && ran.met_foreign {
        return cx.core.reply(next.origin, Err(Failure::NotDone(NotDone::Moved)));
    }
    let command = Command::Rows(ran.logged);
    let bytes = command.bytes_about();
    let allowed = if is_step { STEP_BYTES_MAX } else { CHANGED_BYTES_MAX };
    if bytes > allowed {
        let (what, seen, allowed) = ("request", bytes as u64, allowed as u64);
        let refusal = Refusal::TooLarge { what, seen, allowed };
        return cx.core.reply(next.origin, Err(Failure::Refused(refusal)));
    }
    let most = cx.core.options.entry_whole_bytes_max;
    let is_large = bytes > most;
    if on.draft.bytes() + bytes > most && !on.draft.commands.is_empty() && !ran.changes.is_empty() {
        // It needs another entry, for which it is carried out again.
        on.draft.closed = true;
        return on.queue.ready.push_front(next);
    }
    on.draft.closed |= is_large;
    if let Command::TwoPhase(step) = &next.command {
        on.queue.participant.took_step(next.origin, cx.core.now.mono, step, &ran.reply);
        on.draft.has_steps |= !ran.changes.is_empty();
    }
    let waits = match &ran.reply {
        state::Reply::Kv(Outcome::Wait(wait)) => Some((**wait).clone()),
        _ => None,
    };
    if ran.changes.is_empty()
        && let Some(wait) = waits
    {
        return on.queue.block(cx.core, on.draft, next, wait);
    }
    if ran.changes.is_empty() {
        if ran.met_ended {
            // That the key is gone must be in the log, or a later leader could show it again.
            on.draft.push(Origin::Own, Command::Stamp);
        }
        // It rests on all that is before it: no answer before that is committed.
        let after = if on.draft.commands.is_empty() { entry.prev() } else { entry };
        let told =
            Unlogged { origin: next.origin, reply: ran.reply, after, term: cx.member.raft.term() };
        return cx.inbox.add_unlogged(told);
    }
    if !is_large {
        on.executor.speculation.add((entry, place), &ran.changes);
    }
    match waits {
        None => {
            on.draft.answers.push_back((place, ran.reply));
            on.draft.push(next.origin, command);
        }
        Some(wait) => {
            on.draft.push(Origin::Own, command);
            on.queue.block(cx.core, on.draft, next, wait);
        }
    }
    if !on.queue.blocked.is_empty() {
        for change in &ran.changes {
            match change {
                Change::Put(key, _) | Change::Delete(key) => on.queue.blocked.written(key),
                Change::Reset(space) => on.queue.blocked.emptied(*space),
            }
        }
    }
}
