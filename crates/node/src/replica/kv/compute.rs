//! Commands that the leader carries out before they enter the log.
//!
//! Scripts, collections and whatever else can't name its keys beforehand run here, once: over this
//! leader's rows and the outcome of what is in its log already ([`Speculation`](crate::machine::kv::speculation::Speculation)). The log
//! gets the rows that changed (`state::keyspace::computed`), in the command's own place. So the next command on
//! the same key need not wait for any disk.
//!
//! ```text
//! LPUSH q x          -> rows, logged; answered when the entry is applied
//! LLEN in a script   -> nothing changed; answered when what it has seen is committed
//! BLPOP q            -> nothing there: sleeps until a row that it named is written
//! a row not here     -> the tables are asked, and the command runs again from its start
//! ```

use super::history::History;
use super::participant;
use super::together::Group;
use crate::core::descriptor::Descriptor;
use crate::core::receipts::Attempt;
use crate::core::{Core, Followup, Origin};
use crate::machine::kv::blocked::BlockedCommand;
use crate::machine::kv::locks::Admission;
use crate::machine::{Attempts, Proposal};
use crate::replica::Replica;
use crate::replica::read::{Told, Waiter};
use crate::replica::rows::{Lead, View};
use crate::replica::write::{Draft, Halt};
use api::failover::Notice;
use api::{Call, Consistency, Reply, Request};
use base::{Bytes, Failure, Index, Mono, NotDone, Refusal, Stamp};
use state::keyspace::events::Events;
use state::keyspace::{computed, row};
use state::kv::{self, BUCKETS, Bucket, Op, Outcome, Wait};
use state::machine::Command;
use state::{Change, Changes, Machine};
use std::time::Duration;
use storage::engine::Engine;

/// Bytes of rows that one command may change: it is carried out in one turn, and its log made in another.
const CHANGED_BYTES_MAX: usize = 32 << 20;
/// The same where a frame between nodes has to take them, or an entry in one part.
const CHANGED_WHOLE_MAX: usize = 8 << 20;
/// How long a command that keeps lacking rows may hold up all behind it.
const LACKS_MS_MAX: u64 = 8_000;

impl Replica {
    /// Carries out a command for the entry that is being put together.
    pub(in crate::replica) fn compute(
        &mut self,
        core: &mut Core,
        draft: &mut Draft,
        mut next: Proposal,
        budget: &mut usize,
    ) {
        if !self.raft.takes_proposals() {
            let failure = Failure::NotDone(NotDone::LeaderChanged);
            return core.reply(next.origin, Err(failure));
        }
        if let Command::Once { batch, .. } = &mut next.command
            && batch.blocks()
        {
            batch.never_wait(); // Its answer is kept, so there must be one.
        }
        if let Some(awaited) = self.awaited() {
            return self.halt(next, Halt::Applied(awaited));
        }
        let (entry, place) = (self.raft.last_index().next(), draft.commands.len());
        let first = self.raft.next_stamp(core.context());
        let stamp = Stamp(first.0 + place as u64);
        if let Command::TwoPhase(step) = &next.command {
            match self.admit(stamp, step) {
                // Keys that are on their way here are held until they have come.
                Admission::Free if self.is_foreign_step(step) => {
                    return core.reply(next.origin, Err(Failure::NotDone(NotDone::Moved)));
                }
                Admission::Free => {}
                Admission::Wait => return self.writes.locks.put_aside(next),
                Admission::GiveWay => return core.reply(next.origin, Ok(participant::refused())),
            }
        }
        let first_run = self.writes.first_run(next.origin).or(next.attempts.map(|it| it.first_run));
        let has_waited = next.waited.is_some();
        core.work.runs += usize::from(!matches!(next.command, Command::TwoPhase(_)));
        let ran = self.look_ahead(core, (entry, first), &draft.commands).and_then(|()| {
            let bounds = self.bounds();
            let lead = Lead {
                bounds,
                first_run,
                has_waited,
                ..self.writes.lead(core.events, core.apply_level)
            };
            let machine = &mut self.machine;
            let rows = (&self.descriptor, &self.history, &mut core.engine);
            run(machine, lead, rows, stamp, &next.command)
        });
        let ran = match ran {
            Ok(ran) => ran,
            Err(_)
                if first_run
                    .is_some_and(|first| first.millis() + LACKS_MS_MAX < stamp.millis()) =>
            {
                return core.reply(next.origin, Err(Failure::NotDone(NotDone::Deadline)));
            }
            Err(missing) => {
                if Group::joins(&next)
                    && let Some(attempts) = Attempts::after(next.attempts, stamp)
                {
                    return self.defer(core, [next], attempts, missing);
                }
                self.writes.lacked = Some((next.origin, first_run.unwrap_or(stamp)));
                self.ask_for_queue(core, missing);
                return self.halt(next, Halt::Rows);
            }
        };
        *budget = budget.saturating_sub(1 + ran.looked);
        let is_step = matches!(next.command, Command::TwoPhase(_));
        if !is_step && (ran.met_held || self.would_write_locked(&ran.changes)) {
            return self.writes.locks.put_aside(next);
        }
        if !is_step && ran.met_foreign {
            return core.reply(next.origin, Err(Failure::NotDone(NotDone::Moved)));
        }
        let command = Command::Rows(ran.logged);
        let bytes = command.bytes_about();
        let allowed = match core.parts_entries && !is_step {
            true => CHANGED_BYTES_MAX,
            false => CHANGED_WHOLE_MAX,
        };
        if bytes > allowed {
            let (what, seen, allowed) = ("request", bytes as u64, allowed as u64);
            let refusal = Refusal::TooLarge { what, seen, allowed };
            return core.reply(next.origin, Err(Failure::Refused(refusal)));
        }
        let most = core.options.entry_whole_bytes_max;
        let is_large = bytes > most;
        if draft.bytes() + bytes > most && !draft.commands.is_empty() && !ran.changes.is_empty() {
            // It needs another entry, for which it is carried out again.
            draft.closed = true;
            return self.writes.queue.push_front(next);
        }
        draft.closed |= is_large;
        if let Command::TwoPhase(step) = &next.command {
            self.took_step(next.origin, core.now.mono, step, &ran.reply);
            draft.has_steps |= !ran.changes.is_empty();
        }
        let waits = match &ran.reply {
            state::Reply::Kv(Outcome::Wait(wait)) => Some((**wait).clone()),
            _ => None,
        };
        if ran.changes.is_empty()
            && let Some(wait) = waits
        {
            return self.sleep(core, draft, next, wait);
        }
        if ran.changes.is_empty() {
            if ran.met_ended {
                // That the key is gone must be in the log, or a later leader could show it again.
                draft.push(Origin::Own, Command::Stamp);
            }
            // It rests on all that is before it: no answer before that is committed.
            let after = if draft.commands.is_empty() { entry.prev() } else { entry };
            let told =
                Told { origin: next.origin, reply: ran.reply, after, term: self.raft.term() };
            return self.wait(Waiter::Told(Box::new(told)), Consistency::Strong);
        }
        if !is_large {
            self.writes.speculation.add((entry, place), &ran.changes);
        }
        match waits {
            None => {
                draft.answers.push_back((place, ran.reply));
                draft.push(next.origin, command);
            }
            Some(wait) => {
                draft.push(Origin::Own, command);
                self.sleep(core, draft, next, wait);
            }
        }
        if !self.writes.blocked.is_empty() {
            for change in &ran.changes {
                match change {
                    Change::Put(key, _) | Change::Delete(key) => self.writes.blocked.written(key),
                    Change::Reset(space) => self.writes.blocked.emptied(*space),
                }
            }
        }
    }

    /// What must be applied before anything is carried out beforehand.
    pub(in crate::replica) fn awaited(&self) -> Option<Index> {
        let inherited = self.writes.inherited.map(|(last, _)| last);
        // What a batch of many keys will do is not worked out beforehand: that would take as long.
        inherited.max(self.writes.large).filter(|last| self.applied() < *last)
    }

    /// The first command can't go on, and nothing overtakes it.
    pub(in crate::replica) fn halt(&mut self, next: Proposal, halt: Halt) {
        self.writes.queue.push_front(next);
        self.writes.halt = Some(halt);
    }

    /// Works out what those commands will do that are in the log, or in the entry that is being put
    /// together, and were not looked at.
    pub(in crate::replica) fn look_ahead(
        &mut self,
        core: &mut Core,
        (entry, first): (Index, Stamp),
        drafted: &[Command],
    ) -> Result<(), Vec<Bytes>> {
        let applied = self.applied();
        let writes = &mut self.writes;
        let speculation = &mut writes.speculation;
        let logged = writes.pending.iter().map(|it| (it.index, it.first, &it.commands[..]));
        for (index, first, commands) in logged.chain([(entry, first, drafted)]) {
            let (next, place) = speculation.next(applied);
            if index < next {
                continue;
            }
            for (at, command) in
                commands.iter().enumerate().skip(if index == next { place } else { 0 })
            {
                let stamp = Stamp(first.0 + at as u64);
                let (machine, engine) = (&mut self.machine, &mut core.engine);
                // What is to be said of it is said when it is applied.
                let (blocked, since) = (&writes.blocked, writes.led_since);
                let lead = Lead {
                    speculation,
                    blocked,
                    queue: &writes.queue,
                    locks: None,
                    bounds: None,
                    since,
                    first_run: None,
                    has_waited: false,
                    events: Events::default(),
                    apply_level: core.apply_level,
                };
                let rows = (&self.descriptor, &self.history, engine);
                let ran = run(machine, lead, rows, stamp, command)?;
                speculation.add((index, at), &ran.changes);
            }
        }
        Ok(())
    }

    // ---- those who sleep ---------------------------------------------------------------------

    fn sleep(&mut self, core: &mut Core, draft: &mut Draft, next: Proposal, wait: Wait) {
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
            None => (self.writes.blocked.ticket(), after(wait.timeout_ms)),
        };
        draft.blocked.push(ticket);
        let rows = wait.keys.iter().map(|(bucket, key)| row::place(*bucket, key)).collect();
        let again = after(wait.again_ms);
        self.writes.blocked.add_unserved(BlockedCommand {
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
    pub(in crate::replica) fn wake_next(&mut self) {
        if self.writes.queue.front().is_none_or(|next| next.waited.is_none())
            && let Some(waiter) = self.writes.blocked.wake_next()
        {
            self.writes.queue.push_front(waiter.woken());
        }
    }

    /// A command that goes into the log as it is may concern sleepers too: it may rename a list to
    /// the key that they wait for, or delete their stream.
    pub(in crate::replica) fn wake_by_command(&mut self, command: &Command) {
        let blocked = &mut self.writes.blocked;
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

    /// Those whose time has come look once more; if it is up, they answer whatever they find.
    pub(in crate::replica) fn wake_overdue(&mut self, core: &Core) {
        if self.writes.blocked.deadline().is_none_or(|at| core.now.mono < at) {
            return;
        }
        let now = core.now.mono;
        for mut waiter in self.writes.blocked.overdue(now) {
            if waiter.until.is_some_and(|until| until <= now)
                && let Command::Kv(batch) = &mut waiter.command
            {
                batch.hurry();
            }
            self.writes.queue.push_back(waiter.woken());
        }
    }

    /// When the next sleeper's time is up.
    pub fn sleeps_until(&self) -> Option<Mono> {
        self.writes.blocked.deadline()
    }

    /// Nobody waits for the answers to these any more.
    pub fn forget(&mut self, gone: impl Fn(Origin) -> bool) {
        self.forget_watchers(&gone);
        if !self.writes.blocked.is_empty() {
            self.writes.blocked.forget(&gone);
        }
        // One that was just woken, or has just come, is on its way; it must not take anything any more.
        let waits = |next: &Proposal| {
            next.waited.is_some() || matches!(&next.command, Command::Kv(batch) if batch.blocks())
        };
        self.writes.queue.retain(|next| !(gone(next.origin) && waits(next)));
        self.writes.deferred.retain(|next| !(gone(next.origin) && waits(next)));
        self.writes.locks.take_aside_if(|next| gone(next.origin) && waits(next));
    }

    /// This replica leads no more: who sleeps here asks the next leader.
    pub(in crate::replica) fn send_sleepers_away(&mut self, core: &mut Core) {
        for BlockedCommand { origin, command, .. } in self.writes.blocked.leave() {
            match (origin, command) {
                (Origin::Client(conn, seq), Command::Kv(batch)) => {
                    let (deadline, consistency) = (Mono(u64::MAX), Consistency::Strong);
                    let call = Call::Kv(batch);
                    let request = Request { conn, seq, deadline, consistency, call };
                    core.followups.push(Followup::Again(self.id, request));
                }
                (origin, _) => {
                    core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
                }
            }
        }
    }
}

/// What came of a command.
pub(in crate::replica) struct Ran {
    pub reply: state::Reply,
    pub changes: Changes,
    /// The changes as a log gets them.
    pub logged: Vec<computed::RowChange>,
    /// Rows that it looked at.
    pub looked: usize,
    /// Among them a key that has ended.
    pub met_ended: bool,
    /// Among them a key that is about to change, by a transaction over several shards.
    pub met_held: bool,
    /// Among them a key that another shard has.
    pub met_foreign: bool,
}

/// Carries out a command on the rows as they will be; the error has the engine's keys of those that are
/// not in memory.
pub(in crate::replica) fn run(
    machine: &mut Machine,
    lead: Lead,
    (descriptor, history, engine): (&Descriptor, &History, &mut Engine),
    stamp: Stamp,
    command: &Command,
) -> Result<Ran, Vec<Bytes>> {
    let view = View::new(descriptor, history, engine, Some(lead)).at(stamp);
    let mut changes = Changes::new();
    let reply = machine.apply(stamp, command, &view, &mut changes);
    let logged = match command.is_computed() {
        true => computed::of_changes(&changes, |key| view.known(key)),
        false => Vec::new(),
    };
    let (looked, met_ended, met_held) = (view.looked(), view.met_ended(), view.met_held());
    let met_foreign = view.met_foreign();
    match view.missing() {
        missing if missing.is_empty() => {
            Ok(Ran { reply, changes, logged, looked, met_ended, met_held, met_foreign })
        }
        missing => Err(missing),
    }
}
