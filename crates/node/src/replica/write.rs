//! Writes: from a client's command to an entry of the log, and from the entry to the client's answer.
//!
//! Commands are gathered and share entries: an entry holds a list of commands and its stamp is the last
//! command's, so each command has a stamp of its own. A few writes wait while entries are under way to
//! the others, and go out together with what comes meanwhile: an entry costs every replica a sync and
//! some wake-ups, however little is in it. When an entry is applied, those who proposed it are answered.
//! If an entry of another term is applied in its place the command did not happen; if that can't be told
//! (a snapshot skipped the entry) the outcome is unknown.
//!
//! Most commands go into the log as they came. One that must be carried out first (`compute`) leaves
//! its place to the rows that it changed; nothing of its connection overtakes it meanwhile.

use super::deferred::Deferred;
use super::inquiry::Fenced;
use super::parts::Parting;
use super::rows::Lead;
use super::{Replica, large};
use crate::core::options::Options;
use crate::core::receipts::encode_receipts;
use crate::core::{Core, Origin};
use crate::machine::Proposal;
use crate::machine::kv::blocked::BlockedCommands;
use crate::machine::kv::locks::KeyLocks;
use crate::machine::kv::speculation::Speculation;
use base::codec::Writer;
use base::{ConnId, Entry, Failure, Index, Mono, NodeId, NotDone, Stamp, Term};
use protocols::raft;
use state::keyspace::events::Events;
use state::machine::Command;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Entries of ours under way from which on a few more commands wait. With two, one is on its way to
/// the disks while answers to the other leave and new requests come.
const ENTRIES_AHEAD: usize = 2;
/// When a log that had no room may have some.
const AGAIN: Duration = Duration::from_millis(50);

/// What a leader has to do with commands until they are applied.
#[derive(Debug, Default)]
pub(super) struct Writes {
    /// On their way into the log, in order.
    pub queue: VecDeque<Proposal>,
    queued_bytes: usize,
    /// Entries of ours whose fate is not known yet, oldest first.
    pub pending: VecDeque<Pending>,
    /// Entries of ours that were cut from this log. Another leader may still commit them.
    pub displaced: Vec<Pending>,
    pub fenced: Fenced,
    /// What was in the log when this replica was elected, and when that was.
    pub inherited: Option<(Index, Mono)>,
    /// Where each connection's newest write is, while it may not be applied.
    pub last_of: BTreeMap<(NodeId, ConnId), Index>,
    /// What the log will have done.
    pub speculation: Speculation,
    /// The newest entry of ours that is applied over several turns.
    pub large: Option<Index>,
    /// An entry of which the log has some parts. Nothing else goes there meanwhile.
    pub parting: Option<Parting>,
    /// So many of the next commands are not carried out together.
    pub singly: usize,
    /// Why the first in the queue can't go on, if it can't.
    pub halt: Option<Halt>,
    /// Whose command lacked rows when it ran last, and when it ran first.
    pub lacked: Option<(Origin, Stamp)>,
    pub deferred: Deferred,
    pub blocked: BlockedCommands,
    /// When this leadership began, by the shard's time.
    pub led_since: Stamp,
    /// Keys that transactions over several shards hold.
    pub locks: KeyLocks,
    /// The leadership whose holds these are.
    pub locks_of: Option<Term>,
}

impl Writes {
    /// A command is about to run: when it did first, if it has lacked rows.
    pub fn first_run(&mut self, origin: Origin) -> Option<Stamp> {
        self.lacked.take().filter(|(of, _)| *of == origin).map(|(_, stamp)| stamp)
    }

    /// What commands may know of it.
    pub fn lead(&self, events: Events, apply_level: u32) -> Lead<'_> {
        let (speculation, blocked, locks) = (&self.speculation, &self.blocked, Some(&self.locks));
        Lead {
            speculation,
            blocked,
            queue: &self.queue,
            locks,
            bounds: None,
            since: self.led_since,
            first_run: None,
            has_waited: false,
            events,
            apply_level,
        }
    }
}

/// What the first command in the queue waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Halt {
    /// Rows that were asked of the tables.
    Rows,
    /// This entry: the last that an earlier leader left, or a batch of many keys.
    Applied(Index),
}

/// An entry of ours whose fate is not known yet.
#[derive(Debug)]
pub(super) struct Pending {
    pub term: Term,
    pub index: Index,
    pub since: Mono,
    /// The stamp of its first command.
    pub first: Stamp,
    pub origins: Vec<Origin>,
    /// What is in it, so that whoever wrote it need not read it back.
    pub commands: Vec<Command>,
    /// What those commands answer that were carried out already, by their places, in order.
    pub answers: VecDeque<(usize, state::Reply)>,
}

/// An entry that is being put together.
#[derive(Debug, Default)]
pub(super) struct Draft {
    pub origins: Vec<Origin>,
    pub commands: Vec<Command>,
    pub answers: VecDeque<(usize, state::Reply)>,
    bytes: usize,
    /// It takes no more.
    pub closed: bool,
    /// Steps of transactions are in it, by which keys are held or free already.
    pub has_steps: bool,
    /// The tickets of those who fell asleep by what they saw of it.
    pub blocked: Vec<u64>,
}

impl Draft {
    fn takes(&self, next: &Command, options: &Options) -> bool {
        self.origins.is_empty()
            || (!self.closed
                && self.origins.len() < options.entry_commands_max
                && self.bytes + next.bytes_about()
                    <= options.entry_bytes_max.min(options.entry_whole_bytes_max)
                && !self.is_large(options)
                && !large::alone(std::slice::from_ref(next), options))
    }

    /// Whether there is a command in it that does much, and has an entry of its own.
    fn is_large(&self, options: &Options) -> bool {
        large::alone(&self.commands, options)
    }

    /// About how many bytes it takes.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Appends the entry's data: the number of commands, each with its length, then the receipts.
    pub fn encode(&self, out: &mut Writer) {
        out.u32(self.commands.len() as u32);
        for command in &self.commands {
            out.nested(|out| command.encode_to(out));
        }
        encode_receipts(&self.origins, &self.answers, out);
    }

    pub fn push(&mut self, origin: Origin, command: Command) {
        self.bytes += command.bytes_about();
        self.origins.push(origin);
        self.commands.push(command);
    }
}

impl Replica {
    /// Takes a command for the log; it goes there with the turn's others.
    pub fn propose(&mut self, origin: Origin, command: Command) {
        self.writes.queued_bytes += command.bytes_about();
        self.writes.queue.push_back(Proposal::new(origin, command));
    }

    /// For how many nanoseconds the oldest of what this leader has in its log has been waiting to be
    /// applied: a command that comes now will hardly take less.
    pub fn delay_ns(&self, now: Mono) -> u64 {
        let inherited = self.writes.inherited.filter(|(last, _)| self.applied() < *last);
        let oldest = self.writes.pending.front().map(|pending| pending.since);
        let since = inherited.map(|(_, since)| since).into_iter().chain(oldest);
        let since = since.chain(self.writes.parting_since()).min();
        since.map_or(0, |since| now.since(since))
    }

    /// Whether commands wait that could go into the log now.
    pub(super) fn has_proposals(&self, options: &Options) -> bool {
        if let Some(takes) = self.takes_parts(options) {
            return takes;
        }
        !self.writes.queue.is_empty() && !self.halted() && !self.gathers(options)
    }

    /// Whether commands should wait for others, since entries are under way and these would fill
    /// none.
    fn gathers(&self, options: &Options) -> bool {
        self.writes.pending.len() >= ENTRIES_AHEAD
            && self.writes.queue.len() < options.entry_commands_max
            && self.writes.queued_bytes < options.entry_bytes_max
            && self.raft.takes_proposals()
    }

    fn halted(&self) -> bool {
        match self.writes.halt {
            // What is pledged is not known yet.
            _ if self.loading.is_some() && self.machine.ledger().is_some() => true,
            None => false,
            Some(Halt::Rows) => true,
            Some(Halt::Applied(index)) => self.applied() < index,
        }
    }

    /// Packs the commands that wait into entries and appends them.
    pub fn flush_proposals(&mut self, core: &mut Core) {
        self.wake_overdue(core);
        self.writes.locks.end_late_pauses(core.now.mono);
        if self.writes.locks.freed() {
            let mut waited = self.writes.locks.take_aside();
            waited.append(&mut self.writes.queue);
            self.writes.queue = waited;
        }
        self.wake_next();
        self.log_parts(core);
        if self.writes.parting.is_some() || !self.has_proposals(&core.options) {
            return;
        }
        self.writes.halt = None;
        if let Some(last) = self.begin_locks(core.now.mono) {
            self.writes.halt = Some(Halt::Applied(last));
            return;
        }
        let mut budget = core.share_of(core.options.turn_computed);
        while !self.writes.queue.is_empty()
            && self.writes.halt.is_none()
            && self.writes.parting.is_none()
            && budget > 0
        {
            let draft = self.draft(core, &mut budget);
            if !draft.commands.is_empty() {
                self.append(core, draft);
            }
        }
        let queue = self.writes.queue.iter();
        self.writes.queued_bytes = queue.map(|proposal| proposal.command.bytes_about()).sum();
        core.work.full |= budget == 0;
    }

    /// Takes commands for the next entry, until it is full or one of them has to wait.
    fn draft(&mut self, core: &mut Core, budget: &mut usize) -> Draft {
        let mut draft = Draft::default();
        loop {
            self.wake_next();
            let takes = |next: &Proposal| draft.takes(&next.command, &core.options);
            if !self.writes.queue.front().is_some_and(takes)
                || self.writes.halt.is_some()
                || *budget == 0
            {
                return draft;
            }
            if let Some(group) = self.take_group(core, &draft) {
                self.compute_group(core, &mut draft, group, budget);
                continue;
            }
            let next = self.writes.queue.pop_front().expect("just seen");
            if self.writes.fenced.contains(next.origin) {
                continue;
            }
            let Some(next) = self.writes.deferred.line_up(core.me, next) else { continue };
            if !self.writes.locks.are_none() && self.must_wait_for_lock(core.me, &next) {
                self.writes.locks.put_aside(next);
                continue;
            }
            if let Command::Sweep { index } = next.command {
                self.sweep(core, &mut draft, index);
                continue;
            }
            if let Command::Kv(batch) = &next.command
                && self.is_foreign(batch)
            {
                core.reply(next.origin, Err(Failure::NotDone(NotDone::Moved)));
                continue;
            }
            match next.command.is_computed() {
                true => self.compute(core, &mut draft, next, budget),
                false => {
                    self.wake_by_command(&next.command);
                    draft.push(next.origin, next.command);
                }
            }
        }
    }

    pub(super) fn append(&mut self, core: &mut Core, draft: Draft) {
        if core.parts_entries && draft.bytes > core.options.entry_whole_bytes_max {
            return self.part(core, draft);
        }
        let count = draft.commands.len() as u64;
        draft.encode(&mut core.scratch);
        let data = core.scratch.take();
        let first = self.raft.next_stamp(core.context());
        match self.raft.propose(core.context(), data, count) {
            Ok((index, last)) => {
                // What was carried out beforehand has its stamp in its rows.
                assert_eq!(last.0, first.0 + count - 1, "{} entry {index}: its stamps", self.id);
                if draft.is_large(&core.options) {
                    self.writes.large = Some(index);
                }
                if core.traces.any() {
                    self.trace_entry(core, index, &draft.origins);
                }
                let at = (self.raft.term(), index);
                self.await_entry(core.me, at, (core.now.mono, first), draft);
            }
            Err(error) => {
                let failure = Failure::NotDone(not_done(&error));
                self.discard(core, draft, &failure);
                self.untell(core, &failure);
            }
        }
    }

    /// An entry gets no place in the log: nothing counts that was done for it beforehand.
    pub(super) fn discard(&mut self, core: &mut Core, draft: Draft, failure: &Failure) {
        self.writes.speculation.clear();
        self.writes.blocked.look_again(&draft.blocked, core.now.mono + AGAIN);
        if draft.has_steps && self.leads() && self.writes.locks_of == Some(self.raft.term()) {
            // What is held is learnt again from the rows, as by a new leader.
            let last = self.writes.pending.back().map_or(self.applied(), |pending| pending.index);
            self.writes.inherited = Some((last, core.now.mono));
            (self.writes.locks_of, self.writes.halt) = (None, Some(Halt::Applied(last)));
        }
        for origin in draft.origins {
            core.reply(origin, Err(failure.clone()));
        }
    }

    /// An entry has its place in the log: those who proposed it are answered when it is applied.
    pub(super) fn await_entry(
        &mut self,
        me: NodeId,
        (term, index): (Term, Index),
        (since, first): (Mono, Stamp),
        draft: Draft,
    ) {
        let Draft { origins, commands, answers, .. } = draft;
        for stream in origins.iter().filter_map(|origin| origin.stream(me)) {
            self.writes.last_of.insert(stream, index);
        }
        let pending = Pending { term, index, since, first, origins, commands, answers };
        self.writes.pending.push_back(pending);
    }

    /// An entry with commands of these has its place in the log.
    fn trace_entry(&self, core: &mut Core, index: Index, origins: &[Origin]) {
        let others = self.raft.membership().all();
        let others = others.iter().filter(|(_, node)| **node != core.me);
        for origin in origins {
            let others = others.clone().map(|(replica, node)| (*replica, *node));
            core.traces.logged(*origin, (self.id, index), others, (core.me, core.now));
        }
    }

    /// Tells those whose entries can't be applied any more.
    pub(super) fn settle(&mut self, core: &mut Core, entry: &Entry) {
        while let Some(pending) =
            self.writes.pending.pop_front_if(|pending| pending.index <= entry.index)
        {
            let failure = if pending.index == entry.index && pending.term != entry.term {
                Failure::NotDone(NotDone::LeaderChanged)
            } else {
                Failure::Unknown
            };
            for origin in pending.origins {
                core.reply(origin, Err(failure.clone()));
            }
        }
        // Terms never decrease along a log, so an entry of an older term can't come any more.
        let is_lost = |it: &mut Pending| it.index <= entry.index || it.term < entry.term;
        for origin in self.writes.displaced.extract_if(.., is_lost).flat_map(|it| it.origins) {
            core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
        }
        self.writes.speculation.applied(entry.index);
        if self.writes.last_of.len() > 64 {
            self.writes.last_of.retain(|_, index| *index > entry.index);
        }
    }

    /// Our own entries from `from` on are replaced in this log. Another replica may still hold them
    /// and win an election with them (Raft, figure 8), so their outcome is known only when
    /// their index is applied.
    pub(super) fn cut_off(&mut self, core: &mut Core, from: Index) {
        self.writes.speculation.clear();
        self.cut_off_reads(core, from);
        while let Some(pending) = self.writes.pending.pop_back_if(|pending| pending.index >= from) {
            self.writes.displaced.push(pending);
        }
    }

    /// Takes back an entry that was cut from this log, if another leader has committed it.
    pub(super) fn reclaim_displaced(&mut self, entry: &Entry) {
        let is_it = |it: &Pending| (it.index, it.term) == (entry.index, entry.term);
        if let Some(at) = self.writes.displaced.iter().position(is_it) {
            self.writes.pending.push_front(self.writes.displaced.remove(at));
        }
    }

    /// This replica will not see whether the entries that were cut from its log are committed.
    pub(super) fn abandon_displaced(&mut self, core: &mut Core) {
        for origin in self.writes.displaced.drain(..).flat_map(|pending| pending.origins) {
            core.reply(origin, Err(Failure::Unknown));
        }
    }
}

pub(super) fn not_done(error: &raft::ProposeError) -> NotDone {
    match error {
        raft::ProposeError::NotLeader { .. } | raft::ProposeError::Transferring => {
            NotDone::LeaderChanged
        }
        raft::ProposeError::Busy => NotDone::Busy { retry_after_ms: 50 },
        _ => NotDone::LeaderChanged,
    }
}
