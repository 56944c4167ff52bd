//! Reads: from a request to its answer.
//!
//! They run at the leader, on a lease or after a round of ReadIndex, once everything up to the read's
//! index *and* every earlier write of the same connection is applied. An eventual read runs at once on
//! any replica. One that meets a row which is not in memory runs again when that is here.

use super::cold_reads::ColdReads;
use super::rows::View;
use super::write::{Draft, not_done};
use super::{Replica, inquiry};
use crate::core::{Core, Origin};
use crate::machine::log::LogQuery;
use crate::replica::ReadCounts;
use crate::replica::scan::Wanted;
use api::{Consistency, Reply, tree};
use base::{Bytes, ConnId, Failure, Index, Mono, NodeId, NotDone, Stamp, Term};
use protocols::raft::ReadId;
use state::keyspace::cursor::Cursor;
use state::kv::{self, Batch, ReadOutcome};
use state::machine::Command;
use state::two_phase::TransactionId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// What reads and walks of a shard wait for.
#[derive(Debug, Default)]
pub(super) struct Reads {
    /// Came in this turn.
    turn: Vec<(Waiter, Consistency)>,
    /// Some of them were not looked at.
    fresh: bool,
    /// Wait to hear that this replica still leads.
    confirming: BTreeMap<ReadId, Vec<(Waiter, Index)>>,
    /// Wait for an index to be applied.
    waiting: BTreeMap<Index, Vec<Waiter>>,
    /// Wait for rows.
    missing: ColdReads,
    /// Could run, but for their large answers, of which a turn had enough.
    late: VecDeque<Read>,
    /// Read keys that may have changed, by transactions of which nobody here knows whether they did.
    open: Vec<Read>,
    /// Walks that may begin once there are few enough, and transactions of which it must be known.
    pub walks: VecDeque<(Walk, BTreeSet<TransactionId>)>,
    pub counts: ReadCounts,
}

/// A read on its way.
#[derive(Debug)]
pub(crate) struct Read {
    pub origin: Origin,
    pub batch: Batch,
    pub consistency: Consistency,
    /// When it ran first, if it lacked rows then.
    pub first_run: Option<Stamp>,
    /// Its place among the reads that wait for rows.
    pub ticket: Option<u64>,
}

/// Something that waits until the shard has applied an index: a read, or a walk that then begins.
#[derive(Debug)]
pub(crate) enum Waiter {
    Read(Read),
    Walk(Walk),
    /// Wants to know that it is.
    Sync(Origin),
    /// Was carried out, changed nothing, and is answered when what it has seen is committed.
    Told(Box<Told>),
    Inquiry(Box<inquiry::Pending>),
    Log(LogQuery),
}

/// The answer of a command that changed nothing.
#[derive(Debug)]
pub(crate) struct Told {
    pub origin: Origin,
    pub reply: state::Reply,
    /// It has seen what everything up to here does.
    pub after: Index,
    /// The leadership under which it has.
    pub term: Term,
}

/// A client's walk that has not begun.
#[derive(Debug)]
pub(crate) struct Walk {
    pub origin: Origin,
    pub request: Wanted,
    /// Nobody waits for it any longer than this.
    pub until: Mono,
}

impl Replica {
    /// Rows that reads waited for are here.
    pub(super) fn read_again(&mut self, core: &mut Core, keys: &[Bytes]) {
        for (read, mut awaited) in self.reads.missing.take(keys) {
            match self.fetches.next_awaited(&mut awaited) {
                Some(_) => self.reads.missing.add(read, awaited),
                None => self.read(core, read),
            }
        }
    }

    /// An entry did not get into the log: whoever has seen what it would have done was told wrong.
    pub(super) fn untell(&mut self, core: &mut Core, failure: &Failure) {
        let last = self.raft.last_index();
        let wrong = |(waiter, _): &mut (Waiter, Consistency)| waiter.after() > last;
        for (waiter, _) in self.reads.turn.extract_if(.., wrong) {
            core.reply(waiter.origin(), Err(failure.clone()));
        }
    }

    /// The log ends before `from` now, and may never come there again.
    pub(super) fn cut_off_reads(&mut self, core: &mut Core, from: Index) {
        for waiter in self.reads.waiting.split_off(&from).into_values().flatten() {
            core.reply(waiter.origin(), Err(Failure::NotDone(NotDone::LeaderChanged)));
        }
    }

    /// The replica is no more: all who wait for reads ask elsewhere.
    pub(super) fn abandon_reads(&mut self, core: &mut Core) {
        let Reads { turn, confirming, waiting, missing, late, open, walks, .. } =
            std::mem::take(&mut self.reads);
        let waiters = turn.into_iter().map(|(waiter, _)| waiter);
        let waiters = waiters
            .chain(confirming.into_values().flatten().map(|(waiter, _)| waiter))
            .chain(waiting.into_values().flatten());
        let reads = missing.into_reads().chain(late).chain(open).map(|read| read.origin);
        let walks = walks.into_iter().map(|(walk, _)| walk.origin);
        for origin in waiters.map(|waiter| waiter.origin()).chain(reads).chain(walks) {
            core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
        }
    }

    /// Whether reads wait for rows.
    pub(super) fn reads_miss_rows(&self) -> bool {
        !self.reads.missing.is_empty()
    }

    /// Whose read has waited for rows for longest.
    pub(super) fn first_to_miss_rows(&self) -> Option<Origin> {
        self.reads.missing.first().map(|read| read.origin)
    }

    /// Whether reads wait for nothing but a turn.
    pub(super) fn has_late_reads(&self) -> bool {
        !self.reads.late.is_empty() || self.reads.fresh
    }

    /// The next walk that may begin; without room only one that just opens a view.
    pub fn next_walk(&mut self, room: bool) -> Option<Walk> {
        let opens = self.reads.walks.front().is_some_and(|(walk, _)| walk.opens().is_some());
        let may = (room || opens) && self.has_walks();
        if may { self.reads.walks.pop_front().map(|(walk, _)| walk) } else { None }
    }

    /// Keeps a read of many keys, some of which were pledged while it waited; gives back any other.
    pub fn unless_in_doubt(&mut self, walk: Walk) -> Option<Walk> {
        if let Some(ledger) =
            self.machine.ledger().filter(|ledger| !ledger.has_no_prepare_records())
            && let Wanted::Read(batch) = &walk.request
            && kv::rows(batch).any(|key| ledger.is_in_doubt(&key))
        {
            self.reads.walks.push_back((walk, ledger.prepared_ids()));
            return None;
        }
        Some(walk)
    }

    /// Lets a walk end where this shard's keys do. An error if it begins with another one's.
    pub fn bound_walk(&self, walk: &mut Walk) -> Result<(), NotDone> {
        let Some(bounds) = self.bounds() else { return Ok(()) };
        let request = match &mut walk.request {
            Wanted::Walk(request) => request,
            Wanted::Read(batch) if self.is_foreign(batch) => return Err(NotDone::Moved),
            Wanted::Read(_) | Wanted::Page(..) | Wanted::Version => return Ok(()),
        };
        match &mut request.walk {
            kv::scan::Walk::Range { range, goes_on, .. } => {
                let here = bounds.around(&range.start).ok_or(NotDone::Moved)?.and(range);
                *goes_on |= here.end != range.end;
                *range = here;
            }
            kv::scan::Walk::Page { cursor, .. } => {
                if let Some(end) = &bounds.around(&cursor.position()).ok_or(NotDone::Moved)?.end {
                    walk.request = Wanted::Page(request.clone(), Cursor::of_position(end));
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Whether walks wait to begin, and may.
    pub fn has_walks(&self) -> bool {
        let settled = |after: &BTreeSet<TransactionId>| {
            let ledger = self.machine.ledger();
            after.is_empty() || ledger.is_none_or(|ledger| ledger.prepared_ids().is_disjoint(after))
        };
        self.reads.walks.front().is_some_and(|(_, after)| settled(after)) && !self.is_half_way()
    }

    /// Takes a read or a walk; it is dealt with after the turn's writes are in the log.
    pub fn wait(&mut self, waiter: Waiter, consistency: Consistency) {
        self.reads.turn.push((waiter, consistency));
        self.reads.fresh = true;
    }

    /// Finds out from which index on the turn's reads may run.
    pub fn start_waiters(&mut self, core: &mut Core) {
        self.reads.fresh = false;
        if self.reads.turn.is_empty() {
            return;
        }
        let mut waiters = std::mem::take(&mut self.reads.turn);
        let parted = !self.writes.parted().is_empty();
        if parted {
            let opens = |(waiter, _): &mut (Waiter, Consistency)| waiter.opens();
            self.reads.turn.extend(waiters.extract_if(.., opens));
        }
        let writes = &self.writes;
        if parted
            || !writes.queue.is_empty()
            || !writes.locks.are_none()
            || !writes.deferred.is_empty()
        {
            self.wait_for_own_writes(core, &mut waiters);
        }
        let reads = waiters.iter().filter_map(|(waiter, _)| match waiter {
            Waiter::Read(read) => Some(&read.batch),
            Waiter::Walk(_)
            | Waiter::Sync(_)
            | Waiter::Told(_)
            | Waiter::Inquiry(_)
            | Waiter::Log(_) => None,
        });
        self.warm(&core.engine, reads, false);
        let lease = self.raft.lease_read(core.context());
        let mut unconfirmed = Vec::new();
        for (waiter, consistency) in waiters {
            let own = waiter.origin().stream(core.me).and_then(|s| self.writes.last_of.get(&s));
            let mut own = own.copied().unwrap_or_default().max(waiter.after());
            if waiter.opens() {
                own = self.raft.last_index(); // Whoever wrote that is told before anybody writes again.
            }
            match (consistency, lease) {
                (level, _) if level != Consistency::Strong => self.run_at(core, waiter, Index(0)),
                (_, Some(commit)) => {
                    self.reads.counts.leased += 1;
                    self.run_at(core, waiter, commit.max(own));
                }
                (_, None) => unconfirmed.push((waiter, own)),
            }
        }
        if !unconfirmed.is_empty() {
            self.confirm(core, unconfirmed);
        }
    }

    /// Those whose connection's writes have no place in the log yet wait until they have.
    fn wait_for_own_writes(&mut self, core: &Core, waiters: &mut Vec<(Waiter, Consistency)>) {
        let streams = self.writes.queue.iter().filter_map(|write| write.origin.stream(core.me));
        let parted = self.writes.parted().iter().filter_map(|origin| origin.stream(core.me));
        let streams = streams.chain(self.writes.locks.streams(core.me)).chain(parted);
        let streams = streams.chain(self.writes.deferred.streams());
        let streams: BTreeSet<(NodeId, ConnId)> = streams.collect();
        let waits = |(waiter, _): &mut (Waiter, Consistency)| {
            waiter.origin().stream(core.me).is_some_and(|stream| streams.contains(&stream))
        };
        self.reads.turn.extend(waiters.extract_if(.., waits));
    }

    fn confirm(&mut self, core: &mut Core, waiters: Vec<(Waiter, Index)>) {
        match self.raft.read_index(core.context()) {
            Ok(id) => self.reads.confirming.entry(id).or_default().extend(waiters),
            Err(error) => {
                for (waiter, _) in waiters {
                    core.reply(waiter.origin(), Err(Failure::NotDone(not_done(&error))));
                }
            }
        }
    }

    pub(super) fn confirmed(&mut self, id: ReadId, index: Index) {
        self.reads.counts.confirmed += 1;
        let later = self.reads.confirming.split_off(&ReadId(id.0 + 1));
        for (waiter, own) in
            std::mem::replace(&mut self.reads.confirming, later).into_values().flatten()
        {
            self.reads.waiting.entry(index.max(own)).or_default().push(waiter);
        }
    }

    pub(super) fn unconfirmed(&mut self, core: &mut Core) {
        for (waiter, _) in std::mem::take(&mut self.reads.confirming).into_values().flatten() {
            self.reads.counts.refused += 1;
            core.reply(waiter.origin(), Err(Failure::NotDone(NotDone::LeaderChanged)));
        }
    }

    fn run_at(&mut self, core: &mut Core, waiter: Waiter, index: Index) {
        if index <= self.reached() && self.loading.is_none() && !self.is_half_way() {
            self.run(core, waiter);
        } else {
            self.reads.waiting.entry(index).or_default().push(waiter);
        }
    }

    fn run(&mut self, core: &mut Core, waiter: Waiter) {
        match waiter {
            Waiter::Read(read) => self.read(core, read),
            Waiter::Walk(walk) => {
                let prepared_ids =
                    self.machine.ledger().filter(|ledger| !ledger.has_no_prepare_records());
                let after = prepared_ids.map(|ledger| ledger.prepared_ids()).unwrap_or_default();
                match walk.opens() {
                    Some(_) => self.reads.walks.push_front((walk, after)),
                    None => self.reads.walks.push_back((walk, after)),
                }
            }
            Waiter::Sync(origin) => {
                let here =
                    tree::Reply::Logged { at: self.descriptor.applied.stamp.0, answer: None };
                core.reply(origin, Ok(Reply::Tree(Box::new(here))));
            }
            Waiter::Inquiry(pending) => self.answer_inquiry(core, &pending),
            Waiter::Log(query) => self.run_query(core, query),
            // Under another leadership, what it has seen may never have happened.
            Waiter::Told(told) if told.term != self.raft.term() => {
                core.reply(told.origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
            }
            Waiter::Told(told) => {
                core.reply(told.origin, super::apply::api_reply(told.reply, told.after))
            }
        }
    }

    /// Runs reads whose answers were too much for an earlier turn.
    pub fn run_late(&mut self, core: &mut Core) {
        while !core.answered_enough()
            && let Some(read) = self.reads.late.pop_front()
        {
            self.read(core, read);
        }
    }

    /// Runs what waited for an index that is applied now.
    pub fn run_waiting(&mut self, core: &mut Core) {
        if self.loading.is_some() || self.is_half_way() {
            return;
        }
        if !self.reads.open.is_empty() {
            for read in std::mem::take(&mut self.reads.open) {
                self.read(core, read);
            }
        }
        let reached = self.reached();
        while let Some(first) = self.reads.waiting.first_entry() {
            if *first.key() > reached {
                return;
            }
            for waiter in first.remove() {
                self.run(core, waiter);
            }
        }
    }

    /// Whether it reads a key of which nobody here knows whether it has changed.
    fn is_in_doubt(&self, read: &Read) -> bool {
        let ledger = self.machine.ledger().filter(|ledger| !ledger.has_no_prepare_records());
        read.consistency == Consistency::Strong
            && ledger
                .is_some_and(|ledger| kv::rows(&read.batch).any(|key| ledger.is_in_doubt(&key)))
    }

    fn read(&mut self, core: &mut Core, read: Read) {
        if self.is_half_way() {
            // It began before, and waited for rows or for its turn.
            return self.reads.waiting.entry(Index(0)).or_default().push(Waiter::Read(read));
        }
        if self.is_in_doubt(&read) {
            return self.reads.open.push(read);
        }
        if self.is_foreign(&read.batch) {
            return core.reply(read.origin, Err(Failure::NotDone(NotDone::Moved)));
        }
        let applied = self.descriptor.applied.stamp;
        let now = match read.consistency {
            Consistency::Strong => self.raft.shard_time(core).max(applied),
            _ => applied,
        };
        core.work.runs += 1;
        let mut rows = View::new(&self.descriptor, &self.history, &mut core.engine, None);
        rows.first_run = read.first_run;
        let outcome = kv::read(&read.batch, applied, now, &rows);
        let missing = rows.missing();
        if !missing.is_empty() {
            self.ask(core, missing.clone());
            let read = Read { first_run: read.first_run.or(Some(now)), ..read };
            return self.reads.missing.add(read, missing);
        }
        match outcome {
            ReadOutcome::Done(outcome) => {
                let result = Ok(Reply::Kv(outcome));
                match core.takes_answer(read.origin, api::weight(&result)) {
                    true => core.reply(read.origin, result),
                    false => self.reads.late.push_back(read),
                }
            }
            ReadOutcome::Due => self.stamp_first(core, read),
        }
    }

    /// A key is past due, but no committed stamp says so yet: commits one, then reads again.
    fn stamp_first(&mut self, core: &mut Core, read: Read) {
        if self.writes.parting.is_some() {
            return self.reads.open.push(read); // Nothing comes between the parts of an entry.
        }
        let mut draft = Draft::default();
        draft.push(Origin::Own, Command::Stamp);
        self.append(core, draft);
        match self.writes.pending.back() {
            Some(pending) if self.leads() => {
                let index = pending.index;
                self.reads.waiting.entry(index).or_default().push(Waiter::Read(read));
            }
            _ => core.reply(read.origin, Err(Failure::NotDone(NotDone::LeaderChanged))),
        }
    }
}

impl Waiter {
    pub fn origin(&self) -> Origin {
        match self {
            Waiter::Read(read) => read.origin,
            Waiter::Walk(walk) => walk.origin,
            Waiter::Sync(origin) => *origin,
            Waiter::Told(told) => told.origin,
            Waiter::Inquiry(pending) => pending.origin,
            Waiter::Log(query) => query.origin,
        }
    }

    /// Whether it opens a view of a moment.
    fn opens(&self) -> bool {
        matches!(self, Waiter::Walk(walk) if walk.opens().is_some())
    }

    /// What it must see applied in any case.
    fn after(&self) -> Index {
        match self {
            Waiter::Told(told) => told.after,
            Waiter::Inquiry(pending) => pending.after,
            _ => Index(0),
        }
    }
}
