//! The write path of a leader, from a client's command to an entry of the log.
//!
//! Commands share entries, because an entry costs every replica a sync however little it holds. While
//! entries are on their way to the followers, a few new commands wait and leave together with the next ones.
//!
//! | file | responsibility |
//! | --- | --- |
//! | `queue`, `paced`, `deferred`, `fenced` | the commands that are not in the log yet |
//! | `draft`, `upload` | the next entry, and one that is logged in parts |
//! | `executor`, `compute`, `group`, `sweep` | commands that the leader executes before it logs their changes |
//! | `evict` | writes to caches that are full, and the keys that an eviction must spare |
//! | `in_flight`, `window` | the proposed entries until their clients are answered, and how many there may be |

mod compute;
mod deferred;
pub mod draft;
mod evict;
mod executor;
mod fenced;
mod group;
pub mod in_flight;
pub mod paced;
mod queue;
mod sweep;
mod upload;
mod window;

use super::bodies;
use super::context::Context;
use super::data::Data;
use super::member::{Member, not_done};
use crate::core::{Core, Origin};
use crate::machine::Proposal;
use algorithms::raft::ProposeError;
use base::{Entry, Failure, Index, Mono, NotDone, Stamp};
use draft::Draft;
use executor::{Drafting, Executor};
use in_flight::InFlight;
use queue::{Halt, Queue};
use state::Command;
use std::time::Duration;
use topic_log::Places;
use upload::Upload;
use window::Window;

/// When a log that had no room may have some.
const AGAIN: Duration = Duration::from_millis(50);

#[derive(Debug, Default)]
pub(super) struct Writer {
    pub queue: Queue,
    pub in_flight: InFlight,
    pub window: Window,
    pub places: Places,
    executor: Executor,
    /// While an entry is logged in parts, nothing else enters the log.
    upload: Option<Upload>,
    /// The shard waits in the node's [rotation](super::rotation).
    pub is_in_rotation: bool,
}

impl Writer {
    /// The requests whose entry is being logged in parts.
    pub fn uploading(&self) -> &[Origin] {
        self.upload.as_ref().map_or(&[], |upload| &upload.draft.origins)
    }

    /// For how many nanoseconds the oldest unapplied entry has been waiting. A new command will
    /// hardly take less.
    pub fn delay_ns(&self, applied: Index, now: Mono) -> u64 {
        let inherited = self.in_flight.inherited.filter(|(last, _)| applied < *last);
        let oldest = self.in_flight.pending.front().map(|pending| pending.since);
        let since = inherited.map(|(_, since)| since).into_iter().chain(oldest);
        let since = since.chain(self.upload.as_ref().map(|upload| upload.since)).min();
        since.map_or(0, |since| now.since(since))
    }

    /// Whether commands wait that could enter the log now.
    pub fn has_proposals(&self, member: &Member, data: &Data, core: &Core) -> bool {
        if self.upload.is_some() {
            return Upload::has_room(&member.raft, &core.options);
        }
        !self.queue.ready.is_empty() && !self.is_halted(data) && !self.gathers(member, core)
    }

    /// Whether commands should wait for more, since they would fill no entry and others come first.
    fn gathers(&self, member: &Member, core: &Core) -> bool {
        (self.is_in_rotation || self.in_flight.pending.len() >= self.window.entries())
            && self.queue.ready.len() < core.options.entry_commands_max
            && self.queue.bytes < core.options.entry_bytes_max
            && member.raft.takes_proposals()
    }

    fn is_halted(&self, data: &Data) -> bool {
        match self.queue.halt {
            // The prepare records are not known yet.
            _ if data.loading.is_some() && data.machine.ledger().is_some() => true,
            None => false,
            Some(Halt::Rows) => true,
            Some(Halt::Eviction) => {
                self.queue.ready.front().is_some_and(|next| evict::must_wait(data, next))
            }
            Some(Halt::Applied(index)) => data.applied() < index,
        }
    }

    /// Packs the waiting commands into entries and appends them to the log.
    pub fn flush(&mut self, cx: &mut Context) {
        self.queue.release_paced(cx);
        self.queue.wake_overdue(cx.core);
        let locks = &mut self.queue.participant.locks;
        locks.end_late_pauses(cx.core.now.mono);
        if locks.freed() {
            let waited = locks.take_aside();
            self.queue.prepend(waited);
        }
        self.queue.wake_next();
        self.log_parts(cx);
        if self.upload.is_some() || !self.has_proposals(cx.member, cx.data, cx.core) {
            return;
        }
        self.queue.halt = self.begin_locks(cx.member, cx.data, cx.core.now.mono).map(Halt::Applied);
        if self.queue.halt.is_some() {
            return;
        }
        let mut budget = cx.core.share_of(cx.core.options.turn_computed);
        while !self.queue.ready.is_empty()
            && self.queue.halt.is_none()
            && self.upload.is_none()
            && budget > 0
        {
            let count = self.queue.ready.len().min(cx.core.options.entry_commands_max);
            self.queue.warm(cx, count);
            let mut draft = Draft::with_capacity(count);
            let Writer { queue, in_flight, executor, places, .. } = self;
            fill(
                cx,
                &mut Drafting {
                    draft: &mut draft,
                    queue,
                    executor,
                    in_flight,
                    budget: &mut budget,
                },
                places,
            );
            if !draft.commands.is_empty() {
                self.append(cx, draft);
            }
        }
        self.queue.bytes = self.queue.ready.iter().map(|next| next.command.bytes_about()).sum();
        cx.core.work.full |= budget == 0;
    }

    /// Makes a new leader lock the keys of the prepare records. Returns the entry that it must apply
    /// first, if there is one.
    pub fn begin_locks(&mut self, member: &Member, data: &Data, now: Mono) -> Option<Index> {
        self.queue.participant.begin(
            member,
            data,
            now,
            self.in_flight.inherited.map(|(last, _)| last),
        )
    }

    /// Logs an entry that only commits a stamp. Returns the index of this leader's newest entry.
    pub fn log_stamp(&mut self, cx: &mut Context) -> Option<Index> {
        let mut draft = Draft::default();
        draft.push(Origin::Own, Command::Stamp);
        self.append(cx, draft);
        self.in_flight.pending.back().filter(|_| cx.member.leads()).map(|pending| pending.index)
    }

    fn append(&mut self, cx: &mut Context, mut draft: Draft) {
        draft.seal();
        if draft.bytes() > cx.core.options.entry_whole_bytes_max {
            self.upload = Some(Upload::new(cx, draft));
            return match self.log_part(cx) {
                Ok(()) => self.log_parts(cx),
                Err(error) => self.end_upload(cx, &Failure::NotDone(not_done(&error))),
            };
        }
        let count = draft.commands.len() as u64;
        draft.encode(&mut cx.core.scratch);
        let data = cx.core.scratch.take();
        let first = cx.member.raft.next_stamp(cx.core.context());
        match cx.member.raft.propose(cx.core.context(), data, count) {
            Ok((index, last)) => {
                // Executed commands have their stamps in their rows already.
                assert_eq!(
                    last.0,
                    first.0 + count - 1,
                    "{} entry {index}: its stamps",
                    cx.member.id
                );
                if draft.is_large(&cx.core.options) {
                    self.in_flight.large = Some(index);
                }
                if cx.core.traces.any() {
                    trace_entry(cx, index, &draft.origins);
                }
                let at = (cx.member.raft.term(), index);
                self.in_flight.add(cx.core.me, at, (cx.core.now.mono, first), draft);
            }
            Err(error) => {
                let failure = Failure::NotDone(not_done(&error));
                self.discard(cx, draft, &failure);
                cx.inbox.fail_behind(cx.core, cx.member.raft.last_index(), &failure);
            }
        }
    }

    /// Logs further parts of an upload, as far as there is room.
    fn log_parts(&mut self, cx: &mut Context) {
        if cx.core.disk_full() {
            return self.end_upload(cx, &Failure::NotDone(NotDone::DiskFull));
        }
        while self.upload.is_some() && Upload::has_room(&cx.member.raft, &cx.core.options) {
            if self.log_part(cx).is_err() {
                return; // There will be room, or another leader.
            }
        }
    }

    fn log_part(&mut self, cx: &mut Context) -> Result<(), ProposeError> {
        let Some(upload) = &mut self.upload else { return Ok(()) };
        if let Some(index) = upload.log_part(cx)?
            && let Some(Upload { term, since, first, draft, .. }) = self.upload.take()
        {
            self.in_flight.large = Some(index);
            self.in_flight.add(cx.core.me, (term, index), (since, first), draft);
        }
        Ok(())
    }

    fn end_upload(&mut self, cx: &mut Context, failure: &Failure) {
        if let Some(upload) = self.upload.take() {
            self.discard(cx, upload.draft, failure);
        }
    }

    /// Fails a draft that gets no place in the log, and forgets the results of its commands.
    fn discard(&mut self, cx: &mut Context, draft: Draft, failure: &Failure) {
        let (now, participant) = (cx.core.now.mono, &mut self.queue.participant);
        self.executor.speculation.clear();
        self.queue.blocked.look_again(&draft.blocked, now + AGAIN);
        if draft.has_steps && cx.member.leads() && participant.term == Some(cx.member.raft.term()) {
            // The locks are taken from the prepare records again, as by a new leader.
            let last = self.in_flight.pending.back().map_or(cx.data.applied(), |it| it.index);
            self.in_flight.inherited = Some((last, now));
            (participant.term, self.queue.halt) = (None, Some(Halt::Applied(last)));
        }
        for origin in draft.origins {
            cx.core.reply(origin, Err(failure.clone()));
        }
    }

    /// An entry has been applied.
    pub fn applied(&mut self, core: &mut Core, entry: &Entry) {
        self.in_flight.settle(core, entry);
        self.executor.speculation.applied(entry.index);
    }

    /// The log has lost its entries from `from` on.
    pub fn cut_off(&mut self, from: Index) {
        self.executor.speculation.clear();
        self.in_flight.cut_off(from);
    }

    /// The leader knows the shard's time, which is `now`.
    pub fn time_set(&mut self, now: Stamp) {
        self.executor.led_since = now;
    }

    /// Drops everything that belongs to the previous leadership.
    pub fn role_changed(&mut self, cx: &mut Context) {
        let leads = cx.member.leads();
        self.in_flight.role_changed(cx.member.raft.last_index(), leads.then_some(cx.core.now.mono));
        self.executor.speculation.clear();
        self.queue.halt = None;
        self.queue.release_all();
        let led = leads.then(|| cx.member.raft.term());
        if self.upload.as_ref().is_some_and(|upload| Some(upload.term) != led) {
            self.end_upload(cx, &Failure::NotDone(NotDone::LeaderChanged));
        }
        if leads {
            self.queue.refuse_stale_writes(cx.core);
        }
    }

    /// Answers every write, since the replica is removed from this node.
    pub fn abandon(&mut self, cx: &mut Context) {
        let failure = Failure::NotDone(NotDone::LeaderChanged);
        self.in_flight.skip(cx.core, Index(u64::MAX));
        self.queue.release_all();
        self.end_upload(cx, &failure);
        for proposal in self.queue.ready.drain(..) {
            cx.core.reply(proposal.origin, Err(failure.clone()));
        }
        self.queue.redirect_blocked(cx.core, cx.member.id);
    }
}

/// Moves commands from the queue to the draft, until it is full or one of them has to wait.
fn fill(cx: &mut Context, on: &mut Drafting, places: &mut Places) {
    loop {
        on.queue.wake_next();
        let takes = |next: &Proposal| on.draft.takes(&next.command, &cx.core.options);
        if !on.queue.ready.front().is_some_and(takes) || on.queue.halt.is_some() || *on.budget == 0
        {
            return;
        }
        if let Some(group) = group::take_group(cx, on) {
            group::compute_group(cx, on, group);
            continue;
        }
        let mut next = on.queue.ready.pop_front().expect("just seen");
        if on.queue.fenced.contains(next.origin) || !evict::spare(cx, on, &mut next) {
            continue;
        }
        if !cx.data.caches.is_empty() {
            let Some(admitted) = evict::admit(cx, on, next) else { continue };
            next = admitted;
        }
        let Some(next) = on.queue.deferred.line_up(cx.core.me, next) else { continue };
        let participant = &mut on.queue.participant;
        if !participant.locks.are_none() && participant.must_wait_for_lock(cx.core.me, &next) {
            participant.locks.put_aside(next);
            continue;
        }
        match next.command {
            Command::Sweep { index } => sweep::sweep(cx, on, index),
            Command::Kv(batch) if cx.data.is_foreign(&batch) => {
                cx.core.reply(next.origin, Err(Failure::NotDone(NotDone::Moved)));
            }
            _ if next.command.is_computed() => compute::compute(cx, on, next),
            mut command => {
                on.queue.wake_by_command(&command);
                if let Some(bytes) = bodies::bytes_to_place(cx.core, &command)
                    && let (Command::Log(place, _), Some(partition)) =
                        (&mut command, cx.data.partition())
                    && cx.member.raft.takes_proposals()
                {
                    *place = places.take(cx.member.raft.term(), partition, bytes);
                    on.draft.closed = true;
                }
                on.draft.push(next.origin, command);
            }
        }
    }
}

/// Notes in the traces of these requests that their entry is in the log.
fn trace_entry(cx: &mut Context, index: Index, origins: &[Origin]) {
    let others = cx.member.raft.membership().all();
    let others = others.iter().filter(|(_, node)| **node != cx.core.me);
    for origin in origins {
        let others = others.clone().map(|(replica, node)| (*replica, *node));
        cx.core.traces.logged(*origin, (cx.member.id, index), others, (cx.core.me, cx.core.now));
    }
}
