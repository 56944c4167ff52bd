//! The read path, from a request to its answer.
//!
//! A strong read runs at the leader, under its lease or after a round of ReadIndex. It waits until its read
//! index and all earlier writes of its connection are applied. An eventual read runs at once on any replica.
//! A read that misses a row runs again when the row has been fetched. Later reads of its connection fetch
//! their rows meanwhile, but are answered after it (`read_order`).

use super::apply::Progress;
use super::cold_reads::ColdReads;
use super::context::Context;
use super::data::Data;
use super::inquiry;
use super::kv::snapshot_read;
use super::member::not_done;
use super::read_order::ReadOrder;
use super::waiters::{Inbox, Read, Waiter, Walk};
use super::write::Writer;
use crate::core::{Core, Origin};
use crate::replica::scan::{Scans, Wanted};
use algorithms::raft::ReadId;
use api::{Consistency, Reply, tree};
use base::{Bytes, ConnId, Failure, Index, NodeId, NotDone};
use state::keyspace::cursor::Cursor;
use state::kv::{self, ReadOutcome};
use state::two_phase::TransactionId;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// What reads and walks of a shard wait for.
#[derive(Debug, Default)]
pub(super) struct Reader {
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
    walks: VecDeque<(Walk, BTreeSet<TransactionId>)>,
    /// Wait for earlier reads of their connections.
    pub order: ReadOrder,
    /// What those may still cost until the next turn.
    queued_budget: usize,
    pub counts: ReadCounts,
}

/// The parts of a replica that say when a read may run.
pub(super) struct Log<'a> {
    pub writer: &'a mut Writer,
    pub progress: Progress,
}

impl Reader {
    /// Whether reads wait for nothing but a turn.
    pub fn has_late_reads(&self) -> bool {
        !self.late.is_empty() || self.order.has_ready()
    }

    /// Rows that reads waited for are here.
    pub fn read_again(&mut self, cx: &mut Context, log: &mut Log, keys: &[Bytes]) {
        for (read, mut awaited) in self.missing.take(keys) {
            match cx.data.fetches.next_awaited(&mut awaited) {
                Some(_) => self.missing.add(read, awaited),
                None => self.read(cx, log, read),
            }
        }
        self.run_queued(cx, log);
    }

    /// Finds out from which index on the turn's reads may run.
    pub fn start_waiters(&mut self, cx: &mut Context, log: &mut Log) {
        cx.inbox.has_new = false;
        if cx.inbox.waiters.is_empty() {
            return;
        }
        let mut waiters = std::mem::take(&mut cx.inbox.waiters);
        for (waiter, _) in &waiters {
            if let Waiter::Unlogged(told) = waiter
                && told.after > log.progress.reached
                && let Some(stream) = told.origin.stream(cx.core.me)
            {
                log.writer.in_flight.has_seen(stream, told.after.min(cx.member.raft.last_index()));
            }
        }
        let parted = !log.writer.uploading().is_empty();
        if parted {
            let opens = |(waiter, _): &mut (Waiter, Consistency)| waiter.opens();
            cx.inbox.waiters.extend(waiters.extract_if(.., opens));
        }
        let queue = &log.writer.queue;
        if parted
            || !queue.ready.is_empty()
            || !queue.participant.locks.are_none()
            || !queue.deferred.is_empty()
            || !queue.paced.is_empty()
        {
            self.wait_for_own_writes(cx, log.writer, &mut waiters);
        }
        let reads = waiters.iter().filter_map(|(waiter, _)| match waiter {
            Waiter::Read(read) => Some(&read.batch),
            Waiter::Walk(_)
            | Waiter::Sync(_)
            | Waiter::Unlogged(_)
            | Waiter::Inquiry(_)
            | Waiter::Log(_) => None,
        });
        cx.data.warm(&cx.core.engine, reads, false);
        let lease = cx.member.raft.lease_read(cx.core.context());
        let mut unconfirmed = Vec::new();
        for (waiter, consistency) in waiters {
            let own =
                waiter.origin().stream(cx.core.me).and_then(|it| log.writer.in_flight.last_of(it));
            let mut own = own.unwrap_or_default().max(waiter.after());
            if waiter.opens() {
                own = cx.member.raft.last_index(); // Whoever wrote that is told before anybody writes again.
            }
            match (consistency, lease) {
                (level, _) if level != Consistency::Strong => {
                    self.run_at(cx, log, waiter, Index(0))
                }
                (_, Some(commit)) => {
                    self.counts.leased += 1;
                    self.run_at(cx, log, waiter, commit.max(own));
                }
                (_, None) => {
                    self.keep_place(cx, &waiter);
                    unconfirmed.push((waiter, own));
                }
            }
        }
        if !unconfirmed.is_empty() {
            self.confirm(cx, unconfirmed);
        }
    }

    /// Those whose connection's writes have no place in the log yet wait until they have.
    fn wait_for_own_writes(
        &self,
        cx: &mut Context,
        writer: &Writer,
        waiters: &mut Vec<(Waiter, Consistency)>,
    ) {
        let streams = writer.queue.ready.iter().filter_map(|write| write.origin.stream(cx.core.me));
        let parted = writer.uploading().iter().filter_map(|origin| origin.stream(cx.core.me));
        let streams =
            streams.chain(writer.queue.participant.locks.streams(cx.core.me)).chain(parted);
        let streams =
            streams.chain(writer.queue.deferred.streams()).chain(writer.queue.paced.streams());
        let streams: BTreeSet<(NodeId, ConnId)> = streams.collect();
        let waits = |(waiter, _): &mut (Waiter, Consistency)| {
            waiter.origin().stream(cx.core.me).is_some_and(|stream| streams.contains(&stream))
        };
        cx.inbox.waiters.extend(waiters.extract_if(.., waits));
    }

    fn confirm(&mut self, cx: &mut Context, waiters: Vec<(Waiter, Index)>) {
        match cx.member.raft.read_index(cx.core.context()) {
            Ok(id) => self.confirming.entry(id).or_default().extend(waiters),
            Err(error) => {
                for (waiter, _) in waiters {
                    self.refuse(cx.core, waiter.origin(), not_done(&error));
                }
            }
        }
    }

    fn run_at(&mut self, cx: &mut Context, log: &mut Log, waiter: Waiter, index: Index) {
        if index <= log.progress.reached && cx.data.loading.is_none() && !log.progress.is_half_way {
            self.run(cx, log, waiter);
        } else {
            self.keep_place(cx, &waiter);
            self.waiting.entry(index).or_default().push(waiter);
        }
    }

    /// Lets no later read of its connection overtake a read or a walk that has to wait.
    fn keep_place(&mut self, cx: &Context, waiter: &Waiter) {
        if let Waiter::Read(Read { origin, until, .. }) | Waiter::Walk(Walk { origin, until, .. }) =
            waiter
        {
            self.order.begin(cx, *origin, *until);
        }
    }

    fn refuse(&mut self, core: &mut Core, origin: Origin, why: NotDone) {
        self.order.end(origin);
        core.reply(origin, Err(Failure::NotDone(why)));
    }

    /// Runs the reads that waited only for earlier ones of their connections.
    fn run_queued(&mut self, cx: &mut Context, log: &mut Log) {
        while self.queued_budget > 0
            && let Some(waiter) = self.order.next_ready()
        {
            let cost =
                if let Waiter::Read(read) = &waiter { read.batch.cost() as usize } else { 0 };
            self.queued_budget = self.queued_budget.saturating_sub(1 + cost / 2);
            self.run_at(cx, log, waiter, Index(0));
        }
    }

    fn run(&mut self, cx: &mut Context, log: &mut Log, waiter: Waiter) {
        match waiter {
            Waiter::Read(read) => self.read(cx, log, read),
            Waiter::Walk(Walk { origin, until, .. }) if self.order.is_behind(origin) => {
                self.order.queue(waiter, until);
            }
            Waiter::Walk(walk) => {
                self.order.begin(cx, walk.origin, walk.until);
                let prepared_ids =
                    cx.data.machine.ledger().filter(|ledger| !ledger.has_no_prepare_records());
                let after = prepared_ids.map(|ledger| ledger.prepared_ids()).unwrap_or_default();
                match walk.opens() {
                    Some(_) => self.walks.push_front((walk, after)),
                    None => self.walks.push_back((walk, after)),
                }
            }
            Waiter::Sync(origin) => {
                let here =
                    tree::Reply::Logged { at: cx.data.descriptor.applied.stamp.0, answer: None };
                cx.core.reply(origin, Ok(Reply::Tree(Box::new(here))));
            }
            Waiter::Inquiry(pending) => inquiry::answer(cx, &pending, log.progress.restored_at),
            Waiter::Log(query) => cx.with_driver(|driver, cx| driver.query(cx, query)),
            // Under another leadership, what it has seen may never have happened.
            Waiter::Unlogged(told) if told.term != cx.member.raft.term() => {
                cx.core.reply(told.origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
            }
            Waiter::Unlogged(told) => {
                cx.core.reply(told.origin, super::apply::api_reply(told.reply, told.after))
            }
        }
    }

    /// Runs reads whose answers were too much for an earlier turn, and those behind them.
    pub fn run_late(&mut self, cx: &mut Context, log: &mut Log, scans: &mut Scans) {
        while !cx.core.answered_enough()
            && let Some(read) = self.late.pop_front()
        {
            self.read(cx, log, read);
        }
        self.order.expire(cx.core);
        self.queued_budget = cx.core.share_of(cx.core.options.turn_requests);
        while self.queued_budget > 0 && self.order.has_ready() {
            self.run_queued(cx, log);
            self.start_scans(cx.core, cx.data, log.progress.is_half_way, scans);
        }
    }

    /// Runs what waited for an index that is applied now.
    pub fn run_waiting(&mut self, cx: &mut Context, log: &mut Log) {
        if cx.data.loading.is_some() || log.progress.is_half_way {
            return;
        }
        if !self.open.is_empty() {
            for read in std::mem::take(&mut self.open) {
                self.read(cx, log, read);
            }
        }
        let reached = log.progress.reached;
        while let Some(first) = self.waiting.first_entry() {
            if *first.key() > reached {
                return;
            }
            for waiter in first.remove() {
                self.run(cx, log, waiter);
            }
        }
    }

    fn read(&mut self, cx: &mut Context, log: &mut Log, read: Read) {
        let Read { origin, until, .. } = read;
        if log.progress.is_half_way {
            // It began before, and waited for rows or for its turn.
            return self.waiting.entry(Index(0)).or_default().push(Waiter::Read(read));
        }
        if is_in_doubt(cx.data, &read) {
            self.order.begin(cx, origin, until);
            return self.open.push(read);
        }
        if cx.data.is_foreign(&read.batch) {
            return self.refuse(cx.core, origin, NotDone::Moved);
        }
        let applied = cx.data.descriptor.applied.stamp;
        let now = match read.consistency {
            Consistency::Strong => cx.member.raft.shard_time(cx.core).max(applied),
            _ => applied,
        };
        cx.core.work.runs += 1;
        let mut rows = cx.data.view((&mut cx.core.engine, &cx.core.collections), None);
        rows.first_run = read.first_run;
        let outcome = kv::read(&read.batch, applied, now, &rows);
        let missing = rows.missing();
        if !missing.is_empty() {
            cx.data.fetches.ask(cx.core, cx.member.id, missing.clone());
            let read = Read { first_run: read.first_run.or(Some(now)), ..read };
            self.order.begin(cx, origin, until);
            return self.missing.add(read, missing);
        }
        match outcome {
            ReadOutcome::Done(_) if self.order.is_behind(origin) => {
                self.order.queue(Waiter::Read(read), until);
            }
            ReadOutcome::Done(outcome) => {
                let result = Ok(Reply::Kv(outcome));
                if cx.core.takes_answer(origin, api::weight(&result)) {
                    self.order.end(origin);
                    cx.core.reply(origin, result);
                } else {
                    self.order.begin(cx, origin, until);
                    self.late.push_back(read);
                }
            }
            ReadOutcome::Due => self.stamp_first(cx, log, read),
        }
    }

    /// A key is past due, but no committed stamp says so yet: commits one, then reads again.
    fn stamp_first(&mut self, cx: &mut Context, log: &mut Log, read: Read) {
        self.order.begin(cx, read.origin, read.until);
        if !log.writer.uploading().is_empty() {
            return self.open.push(read); // Nothing comes between the parts of an entry.
        }
        match log.writer.log_stamp(cx) {
            Some(index) => self.waiting.entry(index).or_default().push(Waiter::Read(read)),
            None => self.refuse(cx.core, read.origin, NotDone::LeaderChanged),
        }
    }

    /// The log ends before `from` now, and may never come there again.
    pub fn cut_off(&mut self, core: &mut Core, from: Index) {
        for waiter in self.waiting.split_off(&from).into_values().flatten() {
            self.refuse(core, waiter.origin(), NotDone::LeaderChanged);
        }
    }

    /// The replica is no more: all who wait for reads ask elsewhere.
    pub fn abandon(&mut self, core: &mut Core, inbox: &mut Inbox) {
        let Reader { confirming, waiting, missing, late, open, walks, order, .. } =
            std::mem::take(self);
        let waiters = std::mem::take(inbox).waiters.into_iter().map(|(waiter, _)| waiter);
        let waiters = waiters
            .chain(confirming.into_values().flatten().map(|(waiter, _)| waiter))
            .chain(waiting.into_values().flatten())
            .chain(order.into_waiters());
        let reads = missing.into_reads().chain(late).chain(open).map(|read| read.origin);
        let walks = walks.into_iter().map(|(walk, _)| walk.origin);
        for origin in waiters.map(|waiter| waiter.origin()).chain(reads).chain(walks) {
            core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
        }
    }

    /// Whether reads wait for rows, or will need the fetched ones again.
    pub fn needs_rows(&self) -> bool {
        !self.missing.is_empty() || self.order.has_queued()
    }

    /// Whose read has waited for rows for longest.
    pub fn first_to_miss_rows(&self) -> Option<Origin> {
        self.missing.first().map(|read| read.origin)
    }

    pub fn confirmed(&mut self, id: ReadId, index: Index) {
        self.counts.confirmed += 1;
        let later = self.confirming.split_off(&ReadId(id.0 + 1));
        for (waiter, own) in std::mem::replace(&mut self.confirming, later).into_values().flatten()
        {
            self.waiting.entry(index.max(own)).or_default().push(waiter);
        }
    }

    pub fn unconfirmed(&mut self, core: &mut Core) {
        for (waiter, _) in std::mem::take(&mut self.confirming).into_values().flatten() {
            self.counts.refused += 1;
            self.refuse(core, waiter.origin(), NotDone::LeaderChanged);
        }
    }

    /// Starts the scans that are ready, as far as there is room for them.
    pub fn start_scans(
        &mut self,
        core: &mut Core,
        data: &Data,
        is_half_way: bool,
        scans: &mut Scans,
    ) {
        while let Some(walk) = self.next_walk(data, is_half_way, scans.takes_walks(core)) {
            if core.now.mono >= walk.until {
                self.order.end(walk.origin);
                continue;
            }
            if let Some(name) = walk.opens() {
                self.order.end(walk.origin);
                snapshot_read::open_view(core, data, scans, walk.origin, name);
                continue;
            }
            let Some(mut walk) = self.unless_in_doubt(data, walk) else { continue };
            self.order.end(walk.origin);
            match bound_walk(data, &mut walk) {
                Ok(()) => {
                    scans.begin(core, &data.descriptor, (walk.origin, walk.until), walk.request)
                }
                Err(moved) => core.reply(walk.origin, Err(Failure::NotDone(moved))),
            }
        }
    }

    /// The next walk that may begin; without room only one that just opens a view.
    fn next_walk(&mut self, data: &Data, is_half_way: bool, room: bool) -> Option<Walk> {
        let opens = self.walks.front().is_some_and(|(walk, _)| walk.opens().is_some());
        let may = (room || opens) && self.has_walks(data, is_half_way);
        if may { self.walks.pop_front().map(|(walk, _)| walk) } else { None }
    }

    /// Keeps a read of many keys, some of which have come into doubt while it waited; gives back any other.
    fn unless_in_doubt(&mut self, data: &Data, walk: Walk) -> Option<Walk> {
        if let Some(ledger) =
            data.machine.ledger().filter(|ledger| !ledger.has_no_prepare_records())
            && let Wanted::Read(batch) = &walk.request
            && kv::rows(batch).any(|key| ledger.is_in_doubt(&key))
        {
            self.walks.push_back((walk, ledger.prepared_ids()));
            return None;
        }
        Some(walk)
    }

    /// Whether walks wait to begin, and may.
    pub fn has_walks(&self, data: &Data, is_half_way: bool) -> bool {
        let settled = |after: &BTreeSet<TransactionId>| {
            let ledger = data.machine.ledger();
            after.is_empty() || ledger.is_none_or(|ledger| ledger.prepared_ids().is_disjoint(after))
        };
        self.walks.front().is_some_and(|(_, after)| settled(after)) && !is_half_way
    }
}

/// Whether it reads a key of which nobody here knows whether it has changed.
fn is_in_doubt(data: &Data, read: &Read) -> bool {
    let ledger = data.machine.ledger().filter(|ledger| !ledger.has_no_prepare_records());
    read.consistency == Consistency::Strong
        && ledger.is_some_and(|ledger| kv::rows(&read.batch).any(|key| ledger.is_in_doubt(&key)))
}

/// Lets a walk end where this shard's keys do. An error if it begins with another one's.
fn bound_walk(data: &Data, walk: &mut Walk) -> Result<(), NotDone> {
    let Some(bounds) = data.bounds() else { return Ok(()) };
    let request = match &mut walk.request {
        Wanted::Walk(request) => request,
        Wanted::Read(batch) if data.is_foreign(batch) => return Err(NotDone::Moved),
        Wanted::Read(_) | Wanted::Page(..) | Wanted::Version => return Ok(()),
    };
    match &mut request.walk {
        kv::scan::Walk::Range { range, goes_on, .. } => {
            let here = bounds.around(&range.start).ok_or(NotDone::Moved)?.and(range);
            *goes_on |= here.end != range.end;
            *range = here;
        }
        kv::scan::Walk::Reverse { range, goes_on, .. } => {
            let here = bounds.before(range.end.as_ref()).ok_or(NotDone::Moved)?.and(range);
            *goes_on |= here.start != range.start;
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

/// How a replica's strong reads began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadCounts {
    /// Reads for which the leader's lease was enough.
    pub leased: u64,
    /// Rounds that confirmed the leadership.
    pub confirmed: u64,
    /// Reads that were refused because it had ended.
    pub refused: u64,
}
