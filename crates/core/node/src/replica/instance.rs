//! One replica, which owns its parts and passes events between them. No part knows [`Replica`].

use super::apply::Applier;
use super::bodies;
use super::catch_up::CatchUp;
use super::context::Context;
use super::data::Data;
use super::fetches;
use super::inquiry;
use super::kv::snapshot_read;
use super::listings;
use super::member::{Member, not_done, role_word};
use super::read::{Log, Reader};
use super::scan::Scans;
use super::waiters::{Inbox, Waiter, Walk};
use super::write::Writer;
use super::write::paced::Pacing;
use crate::core::descriptor::Descriptor;
use crate::core::shard_ids::is_dynamic;
use crate::core::{Core, Followup, Origin, TreeAction};
use crate::machine::kv::key_samples::KeySamples;
use crate::machine::tree::Host;
use crate::machine::{self, Driver, Proposal};
use algorithms::raft::{self, Raft};
use api::failover::Inquiry;
use api::watch::Watch;
use api::{Call, Consistency};
use base::{Bytes, Failure, Index, KeyRange, Mono, NodeId, ReplicaId, ShardId};
use state::keyspace::listing::Listing;
use state::keyspace::row;
use state::kv::{self, Answer, Bucket, Op};
use state::tree::Tree;
use state::two_phase::{Ledger, Step, TransactionId};
use state::{Command, Machine, Rows, ShardKind};
use storage::engine::FetchId as RowFetch;
use storage::wal::Record;
use topic_log::Write;

/// A replica of a shard.
#[derive(Debug)]
pub(crate) struct Replica {
    pub id: ShardId,
    pub member: Member,
    pub data: Data,
    pub applier: Applier,
    writer: Writer,
    pub(super) reader: Reader,
    inbox: Inbox,
    driver: Driver,
    /// The applied index as of the newest flush that is on disk.
    pub flushed: Index,
    /// The newest hash of the rows, and the index at which it was taken.
    pub hash: Option<(Index, u64)>,
    /// Some of the keys that clients ask for, from which a split point is chosen.
    pub samples: KeySamples,
    /// Whether this turn or the next one looks at it, and when it wants to be woken otherwise.
    pub(super) awake: bool,
    pub(super) wakes_at: Option<Mono>,
    /// Snapshots delivered to others, and installed here, since the start.
    pub(super) snapshots: (u64, u64),
    pub(super) catch_up: CatchUp,
    effects: Vec<raft::Effect>,
}

/// A replica's parts, borrowed for one call.
struct Parts<'a> {
    cx: Context<'a>,
    writer: &'a mut Writer,
    applier: &'a mut Applier,
    reader: &'a mut Reader,
}

impl Replica {
    pub fn new(raft: Raft, machine: Machine, descriptor: Descriptor, committed: Index) -> Replica {
        let (id, flushed) = (descriptor.shard, descriptor.applied.index);
        Replica {
            id,
            member: Member::new(id, raft, committed.max(flushed)),
            driver: Driver::new(descriptor.kind),
            data: Data::new(descriptor, machine),
            applier: Applier::default(),
            writer: Writer::default(),
            reader: Reader::default(),
            inbox: Inbox::default(),
            flushed,
            hash: None,
            samples: KeySamples::default(),
            awake: false,
            wakes_at: None,
            snapshots: (0, 0),
            catch_up: CatchUp::default(),
            effects: Vec::new(),
        }
    }

    fn parts<'a>(&'a mut self, core: &'a mut Core) -> Parts<'a> {
        let Replica { member, data, inbox, driver, writer, applier, reader, .. } = self;
        Parts { cx: Context { core, member, data, inbox, driver }, writer, applier, reader }
    }

    fn with_reader(
        &mut self,
        core: &mut Core,
        call: impl FnOnce(&mut Reader, &mut Context, &mut Log),
    ) {
        let Parts { mut cx, writer, applier, reader } = self.parts(core);
        let progress = applier.progress(cx.data);
        call(reader, &mut cx, &mut Log { writer, progress });
    }

    // ---- state

    /// Whether this replica leads.
    pub fn leads(&self) -> bool {
        self.member.leads()
    }

    /// The applied index.
    pub fn applied(&self) -> Index {
        self.data.applied()
    }

    /// See [`Applier::reached`].
    pub fn reached(&self) -> Index {
        self.applier.reached(&self.data)
    }

    /// Whether a leader has applied all that was committed before it led.
    pub fn is_settled(&self) -> bool {
        self.data.descriptor.applied.term == self.member.raft.term()
    }

    /// Whether this replica follows the leader's log, rather than waiting for a snapshot.
    pub fn is_caught_up(&self) -> bool {
        self.is_settled()
            && self.data.installing.is_none()
            && self.member.raft.commit() >= self.member.leader_commit
    }

    /// All replicas, as far as it is committed who they are.
    pub fn settled_members(&self) -> Vec<ReplicaId> {
        self.data.descriptor.applied.membership.all().into_keys().collect()
    }

    /// Those of them that vote.
    pub fn settled_voters(&self) -> Vec<ReplicaId> {
        self.data.descriptor.applied.membership.voters.keys().copied().collect()
    }

    /// Whether this replica has applied every entry since `since` itself, without a snapshot.
    pub fn has_applied_all_since(&self, since: Mono) -> bool {
        self.applier.progress(&self.data).restored_at < since
    }

    /// See [`Writer::delay_ns`].
    pub fn delay_ns(&self, now: Mono) -> u64 {
        self.writer.delay_ns(self.applied(), now)
    }

    /// Whether this leader should log that batches have expired, which any other write would do too,
    /// or that a file takes no more.
    pub fn has_files_to_free(&self, core: &Core) -> bool {
        self.data.partition().filter(|_| self.leads()).is_some_and(|partition| {
            partition.should_close_segment(self.member.raft.term())
                || self.writer.queue.ready.is_empty()
                    && self.writer.in_flight.pending.is_empty()
                    && partition.has_expired(self.member.raft.shard_time(core).millis())
        })
    }

    /// Logs that.
    pub fn free_files(&mut self) {
        let (term, places) = (self.member.raft.term(), &mut self.writer.places);
        let place = self.data.partition().and_then(|partition| places.close(term, partition));
        self.propose(Command::Log(place, Box::new(Write::Expire)));
    }

    // ---- requests

    /// Takes a command of this node's own for the log.
    pub fn propose(&mut self, command: Command) {
        self.writer.queue.push(Proposal::new(Origin::Own, command));
    }

    /// Takes a caller's command for the log.
    pub fn submit(&mut self, core: &mut Core, origin: Origin, command: Command, pacing: Pacing) {
        let (queue, proposal) = (&mut self.writer.queue, Proposal::new(origin, command));
        if let Some(proposal) = queue.paced.admit(core, &self.member, proposal, pacing) {
            queue.push(proposal);
        }
    }

    /// Takes a read or a scan.
    pub fn wait(&mut self, waiter: Waiter, consistency: Consistency) {
        self.inbox.add(waiter, consistency);
    }

    /// Whether it takes writes, and none would have to wait for a transaction.
    pub fn leads_without_locks(&self) -> bool {
        self.member.raft.takes_proposals() && self.writer.queue.participant.locks.are_none()
    }

    /// Whether a strong read of any key may run at once.
    pub fn is_current(&self, core: &Core) -> bool {
        self.member.raft.lease_read(core.context()).is_some_and(|commit| commit <= self.reached())
            && self.data.loading.is_none()
            && !self.applier.is_half_way()
            && self.data.machine.ledger().is_some_and(Ledger::has_no_prepare_records)
    }

    /// Answers a read of a replica that [is current](Self::is_current), unless it has to wait.
    pub fn read_now(&mut self, core: &mut Core, bucket: Bucket, op: &Op) -> Option<Answer> {
        if !self.data.caches.is_empty() {
            self.data.caches.touch_op(bucket, op, self.member.raft.shard_time(core));
        }
        self.reader.counts.leased += 1;
        if let Op::Get(key) = op
            && let Some(value) = self.data.lasting_string(core, bucket, key)
        {
            return Some(Answer::Bytes(value));
        }
        let (applied, now) =
            (self.data.descriptor.applied.stamp, self.member.raft.shard_time(core));
        let rows = self.data.view((&mut core.engine, &core.collections), None);
        kv::read_one((bucket, op), applied, now, &rows).filter(|_| !rows.lacks_rows())
    }

    /// Lets later reads of a connection wait for one that this replica will be given soon.
    pub(super) fn expect_read(&mut self, core: &mut Core, origin: Origin, until: Mono) {
        self.with_reader(core, |reader, cx, _| reader.order.begin(cx, origin, until));
    }

    /// Answers a watcher, or lets it wait.
    pub fn watch(&mut self, core: &mut Core, origin: Origin, watch: Watch) {
        let applied = self.data.descriptor.applied.stamp;
        self.data.history.watch(core, origin, watch, applied, self.applier.is_half_way());
    }

    /// Takes a question about the outcome of a forwarded write.
    pub fn inquire(&mut self, core: &mut Core, origin: Origin, inquiry: Inquiry) {
        let Parts { mut cx, writer, .. } = self.parts(core);
        inquiry::begin(&mut cx, writer, origin, inquiry);
    }

    /// Pauses writes for a snapshot of all shards.
    pub fn pause_writes(&mut self, core: &mut Core, walk: Walk, ms: u64) {
        let Parts { mut cx, writer, .. } = self.parts(core);
        snapshot_read::pause_writes(&mut cx, &mut writer.queue.participant.locks, walk, ms);
    }

    /// Resumes writes after a snapshot of all shards.
    pub fn resume_writes(&mut self, core: &mut Core, origin: Origin, name: u64) {
        let Parts { mut cx, writer, .. } = self.parts(core);
        snapshot_read::resume_writes(&mut cx, &mut writer.queue.participant.locks, origin, name);
    }

    /// Drops the watchers and the blocking commands whose clients are gone.
    pub fn forget(&mut self, gone: impl Fn(Origin) -> bool) {
        self.data.history.forget_watchers(&gone);
        self.writer.queue.forget(gone);
    }

    /// Whether [`Replica::forget`] may find anything to drop.
    pub fn has_waiters(&self) -> bool {
        self.data.history.has_watchers() || self.writer.queue.has_waiters()
    }

    /// Whether any command is blocked here.
    pub fn has_blocked(&self) -> bool {
        !self.writer.queue.blocked.is_empty()
    }

    /// Whether one is blocked on this key.
    pub fn is_awaited(&self, bucket: Bucket, key: &[u8]) -> bool {
        self.has_blocked() && self.writer.queue.blocked.awaits(&row::place(bucket, key))
    }

    /// Times out the blocked commands of these requests.
    pub fn time_out(&mut self, core: &Core, which: impl Fn(Origin) -> bool) {
        self.writer.queue.blocked.time_out(which);
        // At once, so that they run before any write that arrives later.
        self.writer.queue.wake_overdue(core);
    }

    /// Calls the driver of the shard's kind.
    pub fn with_driver<T>(
        &mut self,
        core: &mut Core,
        call: impl FnOnce(&mut Driver, &mut machine::Context) -> T,
    ) -> T {
        self.parts(core).cx.with_driver(call)
    }

    /// Calls the host, if this is a replica of the tree.
    pub fn with_host<T>(
        &mut self,
        core: &mut Core,
        call: impl FnOnce(&mut Host, &Tree, &mut Vec<TreeAction>) -> T,
    ) -> Option<T> {
        match (&mut self.driver, &self.data.machine) {
            (Driver::Tree(host), Machine::Tree(tree)) => {
                Some(call(host, tree, &mut core.tree_actions))
            }
            _ => None,
        }
    }

    /// The host, if this is a replica of the tree.
    pub fn host(&self) -> Option<&Host> {
        if let Driver::Tree(host) = &self.driver { Some(host) } else { None }
    }

    // ---- transactions across shards

    /// Whether this replica leads, knows which keys it has, and is about to be given no others.
    pub fn knows_bounds(&self) -> bool {
        let is_quiet = self.data.machine.ledger().is_some_and(|it| it.coming().next().is_none());
        self.leads() && self.is_settled() && self.data.loading.is_none() && is_quiet
    }

    /// The same, and it has all of these keys.
    pub fn has_for_sure(&self, keys: &KeyRange) -> bool {
        self.knows_bounds() && self.data.bounds().is_none_or(|bounds| bounds.cover(keys))
    }

    /// Whether any transaction has locks or records here.
    pub fn has_transactions(&self) -> bool {
        !self.writer.queue.participant.locks.are_none()
            || !self.data.machine.ledger().is_none_or(Ledger::is_idle)
    }

    /// Releases the locks of abandoned transactions. It also makes a new leader lock the keys of
    /// the prepare records, which no write may have caused yet.
    pub fn release_overdue(&mut self, now: Mono, before: Mono, gone: impl Fn(NodeId) -> bool) {
        if self.data.loading.is_none() {
            self.writer.begin_locks(&self.member, &self.data, now);
        }
        self.writer.queue.participant.release_overdue(before, gone);
    }

    /// Refuses the waiting lock requests of a node's transactions.
    pub fn refuse_lock_waiters_of(&mut self, core: &mut Core, node: NodeId) {
        self.writer.queue.participant.refuse_lock_waiters_of(core, node);
    }

    /// The transactions that prepared here before `before` and are not resolved.
    pub fn unsettled(&self, before: Mono) -> Vec<TransactionId> {
        if self.leads() {
            self.writer.queue.participant.locks.unsettled(before)
        } else {
            Vec::new()
        }
    }

    // ---- a turn

    /// Whether there is something to do without waiting for anything.
    pub fn busy(&self, core: &Core) -> bool {
        self.applier.has_unapplied(&self.member, &self.data) && !self.data.fetches.blocks_entry()
            || self.reader.has_late_reads()
            || self.inbox.has_new
            || self.writer.has_proposals(&self.member, &self.data, core)
    }

    /// Whether commands could enter the log now, and the shard does not wait in the rotation yet.
    pub(super) fn wants_to_propose(&self, core: &Core) -> bool {
        !self.writer.is_in_rotation && self.writer.has_proposals(&self.member, &self.data, core)
    }

    /// Holds back commands that fill no entry, or lets them go.
    pub(super) fn set_in_rotation(&mut self, waits: bool) {
        self.writer.is_in_rotation = waits;
    }

    /// Whether scans wait for nothing but room.
    pub fn has_walks(&self) -> bool {
        self.reader.has_walks(&self.data, self.applier.is_half_way())
    }

    /// When it needs a turn, if nothing happens first.
    pub fn wants_at(&self, core: &Core) -> Option<Mono> {
        let queue = &self.writer.queue;
        let own = [
            self.member.raft.rests_until(core),
            self.reader.order.deadline(),
            queue.paced.deadline(core.now.mono),
            queue.blocked.deadline(),
            self.data.history.watches_until(),
            queue.participant.locks.pause_ends_at(),
        ];
        own.into_iter().flatten().chain(self.driver.deadline()).min()
    }

    /// Proposes, applies and answers what it can. `budget` limits the cost of the applied entries.
    pub fn run(&mut self, core: &mut Core, scans: &mut Scans, budget: usize) {
        let Parts { mut cx, writer, .. } = self.parts(core);
        writer.flush(&mut cx);
        self.with_reader(core, |reader, cx, log| {
            reader.run_late(cx, log, scans);
            reader.start_waiters(cx, log);
        });
        self.flush(core);
        let Parts { mut cx, writer, applier, reader } = self.parts(core);
        let left = applier.apply(&mut cx, writer, reader.needs_rows(), budget);
        core.work.full |= left == 0;
        self.with_reader(core, Reader::run_waiting);
        let is_half_way = self.applier.is_half_way();
        if !is_half_way {
            self.data.history.tell_watchers(core, self.data.descriptor.applied.stamp);
        }
        self.with_driver(core, Driver::end_turn);
        self.reader.start_scans(core, &self.data, is_half_way, scans);
        if self.data.sweeper.is_eager() {
            self.sweep(core, scans, false);
        }
        if !self.data.caches.are_unlimited() {
            self.move_hands(core, scans, false);
        }
    }

    /// Lets a leader look for rows that are due or stale.
    pub fn sweep(&mut self, core: &mut Core, scans: &mut Scans, is_round: bool) {
        if !self.leads() || self.data.loading.is_some() || self.data.machine.ledger().is_none() {
            return;
        }
        let now = (self.member.raft.term(), self.member.raft.shard_time(core));
        for search in self.data.sweeper.searches(&self.data.machine, now, is_round) {
            scans.sweep(core, &self.data.descriptor, search);
        }
    }

    /// Lets a leader read the next slices of its caches.
    pub fn move_hands(&mut self, core: &mut Core, scans: &mut Scans, is_round: bool) {
        if self.data.caches.are_unlimited()
            || !self.leads()
            || !self.is_settled()
            || self.data.loading.is_some()
        {
            return;
        }
        let now = self.member.raft.shard_time(core);
        for (slice, rows) in self.data.caches.next_slices(core.is_map_current, now, is_round) {
            scans.slice_cache(core, &self.data.descriptor, slice, rows);
        }
    }

    /// Notes which keys of caches a call uses.
    pub fn touch(&mut self, core: &Core, call: &Call) {
        let now = self.member.raft.shard_time(core);
        match call {
            Call::Kv(batch) | Call::Once { batch, .. } => self.data.caches.touch(batch, now),
            Call::TwoPhase { step, .. } => {
                if let Step::Lock { rows, .. } = &**step {
                    self.data.caches.touch_rows(rows, now);
                }
            }
            _ => {}
        }
    }

    /// Rows have arrived from the tables.
    pub fn fetched(
        &mut self,
        core: &mut Core,
        fetch: RowFetch,
        keys: &[Bytes],
        rows: Vec<Option<Bytes>>,
    ) {
        let bytes = fetches::size_of_rows(keys, &rows);
        core.engine.fetched(fetch, rows);
        let first_write = self.writer.queue.ready.front().map(|next| next.origin);
        let waiting = [first_write, self.reader.first_to_miss_rows()];
        self.data.fetches.hold(core, (fetch, bytes), waiting, self.reader.order.has_queued());
        self.arrived(core, keys);
    }

    /// The scan for a script's listing of keys has ended.
    pub fn listed(&mut self, core: &mut Core, listing: Listing) {
        let key = listings::key_of(&listing.request);
        self.data.fetches.listings.complete(listing);
        self.arrived(core, &[key]);
    }

    /// Lets the requests go on that waited for these keys. None runs before all of its rows are here.
    fn arrived(&mut self, core: &mut Core, keys: &[Bytes]) {
        self.data.fetches.arrived(keys);
        self.writer.queue.rows_arrived(&mut self.data.fetches);
        self.with_reader(core, |reader, cx, log| reader.read_again(cx, log, keys));
    }

    // ---- Raft

    /// Runs Raft and carries out what it wants.
    pub fn drive<R>(
        &mut self,
        core: &mut Core,
        run: impl FnOnce(&mut Raft, raft::Context<'_>, &mut Vec<raft::Effect>) -> R,
    ) -> R {
        let mut effects = std::mem::take(&mut self.effects);
        let result = run(&mut self.member.raft, core.context(), &mut effects);
        for effect in effects.drain(..) {
            self.carry_out(core, effect);
        }
        self.effects = effects;
        result
    }

    fn carry_out(&mut self, core: &mut Core, effect: raft::Effect) {
        match effect {
            raft::Effect::Persist { ticket, hard_state, entries, reset } => {
                let (kind, owner) = (self.data.descriptor.kind, self.data.owner());
                let bodies = match kind {
                    ShardKind::Log => {
                        entries.iter().map(|it| bodies::write(core, owner, it)).collect()
                    }
                    _ => Vec::new(),
                };
                let batch = core.log.of(kind);
                batch.persist(self.id, hard_state, entries, bodies, reset);
                batch.owed.push((self.id, ticket));
            }
            raft::Effect::Send { to, message } => {
                self.member.send(core, &self.data.descriptor, to, message)
            }
            raft::Effect::Commit { index } => {
                self.member.committed = self.member.committed.max(index)
            }
            raft::Effect::ReadReady { id, index } => self.reader.confirmed(id, index),
            raft::Effect::ReadsFailed => self.reader.unconfirmed(core),
            raft::Effect::NeedSnapshot { to } => {
                core.followups.push(Followup::Snapshot { shard: self.id, to });
            }
            raft::Effect::Role { role, leader, .. } => self.role_changed(core, role, leader),
            raft::Effect::MembershipChanged(_) => core.followups.push(Followup::Routes(self.id)),
            raft::Effect::TimeSet(source) => self.time_set(core, source),
            raft::Effect::Compact { log_start } => {
                let record = Record::LogStart { shard: self.id, start: log_start };
                core.log.of(self.data.descriptor.kind).records.push(record);
            }
            raft::Effect::Truncated { from } => {
                self.reader.cut_off(core, from);
                self.writer.cut_off(from);
            }
        }
    }

    fn role_changed(&mut self, core: &mut Core, role: raft::Role, leader: Option<ReplicaId>) {
        let before = (self.member.role, self.member.leader);
        self.member.role = role;
        if role == raft::Role::Candidate {
            self.member.campaigned_unasked = before.0 == raft::Role::PreCandidate;
        }
        self.member.leader = leader.and_then(|replica| self.member.node_of(replica));
        let Parts { mut cx, writer, .. } = self.parts(core);
        writer.role_changed(&mut cx);
        if self.leads() {
            self.member.first_commit.get_or_insert(self.member.raft.commit());
        }
        if (before.0 == raft::Role::Leader) != self.leads() {
            self.data.caches.forget();
            self.writer.queue.redirect_blocked(core, self.id);
            self.with_driver(core, Driver::leadership_changed);
        }
        if before != (self.member.role, self.member.leader) {
            let (role, term, leader) =
                (role_word(role), self.member.raft.term(), self.member.leader);
            let leader = leader.map_or_else(|| "none known".into(), |leader| leader.to_string());
            match is_dynamic(self.id) {
                // There may be thousands.
                true => {
                    tracing::debug!(node = %core.me, shard = %self.id, %term, role, leader, "role changed")
                }
                false => {
                    tracing::info!(node = %core.me, shard = %self.id, %term, role, leader, "role changed")
                }
            }
        }
        core.followups.push(Followup::Routes(self.id));
    }

    fn time_set(&mut self, core: &mut Core, source: raft::TimeSource) {
        self.writer.time_set(self.member.raft.shard_time(core));
        if source == raft::TimeSource::QuorumClocks {
            let (shard, term) = (self.id, self.member.raft.term());
            tracing::warn!(node = %core.me, %shard, %term, "no replica knows the shard's time, and \
                 some voters' clocks are unknown: if the known clocks run slow, keys will expire \
                 late");
        }
        core.followups.push(Followup::Routes(self.id));
    }

    /// Lets Raft write and send what was proposed and asked in this turn.
    pub fn flush(&mut self, core: &mut Core) {
        if self.member.raft.is_unflushed() {
            self.drive(core, |raft, context, effects| raft.flush(context, effects));
        }
    }

    /// Hands the leadership over, to a replica or to the best of the others.
    pub fn transfer(&mut self, core: &mut Core, to: Option<ReplicaId>) -> Result<(), Failure> {
        self.drive(core, |raft, context, effects| raft.transfer(context, to, effects))
            .map_err(|error| Failure::NotDone(not_done(&error)))
    }

    /// How sending a snapshot ended.
    pub fn snapshot_outcome(
        &mut self,
        core: &mut Core,
        to: ReplicaId,
        index: Index,
        delivered: bool,
    ) {
        self.snapshots.0 += u64::from(delivered);
        if !delivered {
            self.catch_up.end(to);
        }
        self.drive(core, |raft, context, effects| {
            raft.snapshot_outcome(context, to, index, delivered, effects);
        });
    }

    /// A snapshot has replaced the rows, or they are being removed.
    pub fn rows_replaced(&mut self, core: &mut Core) {
        self.writer.in_flight.abandon_displaced(core);
        self.applier.reset(core);
    }

    /// The rows of an installed snapshot are durable: the log may start again behind them.
    pub fn installed(&mut self, core: &mut Core) {
        let log_start = self.data.installing.take().expect("a snapshot is being installed");
        let applied = log_start.index;
        let accepted = self.drive(core, |raft, context, effects| {
            raft.snapshot_received(context, log_start, effects)
        });
        // If it was not accepted the log has moved past it by itself, to the very same rows.
        assert!(accepted || applied <= self.member.raft.commit(), "{}: snapshot refused", self.id);
        self.snapshots.1 += u64::from(accepted);
        self.member.committed = self.member.committed.max(applied);
        self.writer.in_flight.skip(core, applied);
    }

    /// Answers every waiting request, since the replica is removed from this node.
    pub fn abandon(&mut self, core: &mut Core) {
        let Parts { mut cx, writer, .. } = self.parts(core);
        writer.abandon(&mut cx);
        self.reader.abandon(core, &mut self.inbox);
        self.driver.abandon(core);
        self.rows_replaced(core);
        self.data.fetches.release(core);
    }
}
