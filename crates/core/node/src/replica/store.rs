//! All replicas of a node, with the write-ahead log, tables and files that they share.

use super::Waiter;
use super::Walk;
use super::disk_space::{self, DiskSpace, RoomCounts};
use super::flush::Flush;
use super::rotation::Rotation;
use super::scan::{Found, Postponed, Scans, Wanted};
use super::segments::{self, Scrubber, Transfers};
use super::snapshot::{self, ChunkMessage};
use super::sweeper::SearchKind;
use super::wal_batches::WalBatches;
use super::{Pacing, Replica, Replicas};
use crate::core::effect::{Effect, FetchId, Fetched};
use crate::core::peer::{BlockMessage, Message};
use crate::core::segment_files::Reader;
use crate::core::shard_ids::{META, is_local};
use crate::core::{Core, FetchPurpose, Origin};
use algorithms::raft;
use api::{Consistency, Reply};
use base::codec::DecodeError;
use base::{Failure, Mono, NodeId, NotDone, ReplicaId, ShardId};
use state::meta::ClusterMap;
use state::{Command, Machine, ShardKind};
use std::collections::BTreeSet;
use storage::segments::{Done, Job, Removal};
use storage::wal::Record;

/// See the [module](self).
#[derive(Debug)]
pub(crate) struct Store {
    pub replicas: Replicas,
    pub scans: Scans,
    pub disk_space: DiskSpace,
    /// Dropped leaderless buckets whose keys have been deleted here. They accept no more writes.
    pub emptied_buckets: BTreeSet<u16>,
    pub(super) flush: Flush,
    wal_batches: WalBatches,
    rotation: Rotation,
    sender: snapshot::Sender,
    receiver: snapshot::Receiver,
    transfers: Transfers,
    scrubber: Scrubber,
}

impl Store {
    pub fn new(core: &Core) -> Store {
        Store {
            replicas: Replicas::default(),
            scans: Scans::default(),
            disk_space: DiskSpace::default(),
            emptied_buckets: BTreeSet::new(),
            flush: Flush::default(),
            wal_batches: WalBatches::default(),
            rotation: Rotation::default(),
            sender: snapshot::Sender::default(),
            receiver: snapshot::Receiver::default(),
            transfers: Transfers::default(),
            scrubber: Scrubber::new(core),
        }
    }

    /// The replicas of shards that other nodes may have too.
    pub fn shared(&self) -> impl Iterator<Item = &Replica> {
        self.replicas.values().filter(|replica| !is_local(replica.id))
    }

    pub fn leads(&self, id: ShardId) -> bool {
        self.replicas.get(&id).is_some_and(Replica::leads)
    }

    /// Whether this node leads a shard, and has applied all that earlier leaders left.
    pub fn is_settled_leader(&self, id: ShardId) -> bool {
        self.replicas.get(&id).is_some_and(|replica| replica.leads() && replica.is_settled())
    }

    /// Proposes a command whose outcome nobody waits for, if the shard has a replica here.
    pub fn propose(&mut self, id: ShardId, command: Command) {
        if let Some(replica) = self.replicas.get_mut(&id) {
            replica.propose(command);
        }
    }

    /// Forgets the blocked requests and watchers whose callers are gone.
    pub fn forget_waiters(&mut self, is_gone: impl Fn(Origin) -> bool) {
        self.replicas.each_waited_at(|replica| replica.forget(&is_gone));
    }

    /// Times out the blocked commands of these requests.
    pub fn time_out(&mut self, core: &Core, which: impl Fn(Origin) -> bool) {
        let mut ids = BTreeSet::new();
        self.replicas.each_waited_at(|it| ids.extend(it.has_blocked().then_some(it.id)));
        for id in ids {
            self.replicas.get_mut(&id).expect("just listed").time_out(core, &which);
        }
    }

    pub fn room_counts(&self) -> RoomCounts {
        RoomCounts { left: self.disk_space.transfers, refused: self.receiver.refused_for_space }
    }

    /// Removes a replica with all its data. Returns false if it is busy and must be dropped later.
    pub fn drop_replica(&mut self, core: &mut Core, id: ShardId) -> bool {
        if self.replicas[&id].data.installing.is_some() || self.replicas[&id].applier.is_half_way()
        {
            return false;
        }
        let mut replica = self.replicas.remove(&id).expect("just seen");
        tracing::info!(node = %core.me, shard = %id, "dropping replica {}", replica.data.descriptor.replica);
        replica.abandon(core);
        let (receiver, mut cx) = self.receiver(core);
        receiver.drop_incoming(&mut cx, id);
        self.sender.forget(core, &mut self.scans, id);
        let kind = replica.data.descriptor.kind;
        if kind == ShardKind::Log {
            self.transfers.forget(id);
            core.files.remove_later(Removal::all(replica.data.owner()));
            self.flush.note_dropped_log(replica.data.owner());
        }
        replica.data.descriptor.spaces.into_values().for_each(|data| core.ids.release(data));
        core.log.of(kind).records.push(Record::Drop { shard: id });
        self.wal_batches.forget(core, id, kind);
        self.flush.forget(id);
        self.flush.dropped.insert(id);
        true
    }

    /// At the start, deletes the files of replicas that were dropped just before a crash.
    pub fn remove_orphaned_segments(&self, core: &mut Core) {
        let owners = self.replicas.values().map(|replica| replica.data.owner()).collect();
        core.effects.push(Effect::Segments(Job::RetainOwners(owners)));
    }

    // ---- a turn

    /// Wakes the replicas whose time has come, and runs their Raft timers.
    pub fn tick(&mut self, core: &mut Core) {
        if std::mem::take(&mut core.upset) {
            self.replicas.stir();
        }
        self.sender.tick(core, &mut self.scans);
        self.replicas.wake(core, self.scans.takes_walks(core));
        self.replicas.tick(core);
    }

    /// When [`Store::tick`] has something to do.
    pub fn deadline(&self, core: &Core) -> Option<Mono> {
        if !self.rotation.is_empty() {
            return Some(core.now.mono);
        }
        self.replicas.deadline(core.now.mono).into_iter().chain(self.sender.deadline(core)).min()
    }

    /// Lets each replica that is awake propose, apply and answer, up to the turn's budget.
    pub fn run_replicas(&mut self, core: &mut Core) {
        let budget = core.share_of(core.options.turn_commands);
        self.rotation.choose(core, &mut self.replicas);
        let scans = &mut self.scans;
        self.replicas.each_awake(|replica| {
            core.work.shards += 1;
            replica.run(core, scans, budget);
        });
    }

    /// Runs a slice of the scans. What they have found is to be passed to [`Store::deliver`].
    pub fn run_scans(&mut self, core: &mut Core) -> Vec<Found> {
        let mut found = Vec::new();
        let budget = core.share_of(core.options.turn_rows);
        self.scans.run(core, budget, &mut found);
        found
    }

    /// Hands a scan's result to whoever wanted it. Returns whether the cluster map was loaded.
    pub fn deliver(&mut self, core: &mut Core, found: Found) -> bool {
        match found {
            Found::Walk { origin, more, reply } => {
                core.replies.push((origin, more, Ok(Reply::Walk(reply))));
            }
            Found::Read { origin, outcome } => core.reply(origin, Ok(Reply::Kv(outcome))),
            Found::Hash { shard, index, hash } => {
                if let Some(replica) = self.replicas.get_mut(&shard) {
                    // The scans of two marks can overlap, and the older one can end last.
                    replica.hash = replica.hash.max(Some((index, hash)));
                }
            }
            Found::Load { shard, scan, machine } => {
                return self.load_machine(core, shard, scan, *machine) && shard == META;
            }
            Found::List(shard, listing) => {
                if let Some(replica) = self.replicas.get_mut(&shard) {
                    replica.listed(core, *listing);
                }
            }
            Found::Expired(scan, has_expired) => self.resume_scan(core, *scan, has_expired),
            Found::Sweep { shard, kind, found, is_fetched } => {
                let Some(replica) = self.replicas.get_quietly(&shard) else { return false };
                let rows = || replica.data.machine.reads(&Command::Sweep { index: found.clone() });
                if !is_fetched
                    && !matches!(kind, SearchKind::Ahead(_))
                    && let Err(missing) = replica.data.resolve(core, rows())
                {
                    let then = Found::Sweep { shard, kind, found, is_fetched: true };
                    self.scans.prefetch(core, missing, then);
                    return false;
                }
                let commands = replica.data.sweeper.found(&replica.data.machine, kind, found);
                if replica.leads() && (!commands.is_empty() || replica.data.sweeper.is_eager()) {
                    let replica = self.replicas.get_mut(&shard).expect("just seen");
                    commands.into_iter().for_each(|command| replica.propose(command));
                }
            }
            Found::CacheSlice(shard, slice) => {
                let Some(replica) = self.replicas.get_mut(&shard) else { return false };
                let now = replica.member.raft.shard_time(core);
                if let Some(eviction) = replica.data.caches.found(core.is_map_current, *slice, now)
                {
                    replica.propose(Command::Kv(eviction));
                }
                replica.move_hands(core, &mut self.scans, false);
            }
            Found::Snapshot { shard, to, scan, rows, last } => {
                self.sender.send_rows(core, (shard, to), scan, rows, last);
            }
        }
        false
    }

    /// Takes a strong scan of a client. A scan sees the keys as of the last applied entry, so a new
    /// stamp is committed first if a key has expired since.
    pub fn scan_keys(&mut self, core: &mut Core, scan: Postponed) {
        let replica = self.replicas.get_mut(&scan.shard).expect("the caller found it");
        replica.expect_read(core, scan.origin, scan.until);
        let now = replica.member.raft.shard_time(core);
        if let Some((scan, needs_stamp)) =
            self.scans.postpone(core, &replica.data.descriptor, now, scan)
        {
            self.resume_scan(core, scan, needs_stamp);
        }
    }

    fn resume_scan(&mut self, core: &mut Core, scan: Postponed, needs_stamp: bool) {
        let Postponed { shard, origin, request, until } = scan;
        let Some(replica) = self.replicas.get_mut(&shard) else {
            return core.reply(origin, Err(Failure::NotDone(NotDone::LeaderChanged)));
        };
        if needs_stamp && replica.leads() && core.now.mono < until {
            // As a write of the same connection, it is applied before the scan begins.
            replica.submit(core, origin.beside(), Command::Stamp, Pacing::Never);
        }
        let walk = Walk { origin, request: Wanted::Walk(request), until };
        replica.wait(Waiter::Walk(walk), Consistency::Strong);
    }

    /// Returns whether the replica has its state machine now.
    fn load_machine(
        &mut self,
        core: &mut Core,
        id: ShardId,
        scan: u64,
        machine: Result<Machine, DecodeError>,
    ) -> bool {
        // A snapshot may have replaced the rows that were being read.
        let replica =
            self.replicas.get_mut(&id).filter(|replica| replica.data.loading == Some(scan));
        let Some(replica) = replica else { return false };
        match machine {
            Ok(machine) => replica.data.machine = machine,
            Err(error) => {
                let text = format!("rows of {id}: {error}; run \"underpin node rebuild\"");
                core.effects.push(Effect::Fatal(text));
                return false;
            }
        }
        replica.data.loading = None;
        if let Some(open) =
            replica.data.open_segment().filter(|_| replica.flushed == replica.applied())
        {
            core.files.note_needed_from(replica.data.owner(), open);
        }
        let stamp = replica.data.descriptor.applied.stamp;
        replica.with_driver(core, |driver, cx| driver.loaded(cx, stamp));
        self.transfers.forget(id);
        true
    }

    pub fn start_snapshot(&mut self, core: &mut Core, id: ShardId, to: ReplicaId) {
        self.sender.start(core, &mut self.replicas, &mut self.scans, id, to);
    }

    /// Has the memtable flushed, however little it has.
    pub fn force_flush(&mut self) {
        self.flush.forced = true;
    }

    pub fn flush_if_due(&mut self, core: &mut Core) {
        self.flush.freeze_if_due(core, &mut self.replicas);
    }

    /// Sends what this turn must make durable to the write-ahead log, and lets idle replicas rest.
    pub fn end_turn(&mut self, core: &mut Core) {
        if std::mem::take(&mut self.scans.has_given_up) {
            self.flush.tell_retention(core, &self.scans);
        }
        let garbage = core.engine.take_garbage();
        if !garbage.is_empty() {
            core.effects.push(Effect::Garbage(garbage));
        }
        self.flush.logged_through(self.wal_batches.write(core));
        self.replicas.rest(core);
    }

    // ---- periodic work

    /// Repeats the chunks and acknowledgements that may have been lost.
    pub fn tend_snapshots(&mut self, core: &mut Core) {
        self.sender.repeat_unanswered(core);
        self.receiver.repeat_acknowledgements(core, &self.replicas);
        self.sender.end_stalled(core, &mut self.replicas, &mut self.scans);
        self.sender.lift_limits(core, &self.replicas);
        self.sender.tick(core, &mut self.scans);
    }

    /// Bytes of the changes that all replicas remember for watchers.
    pub fn history_bytes(&self) -> usize {
        self.replicas.values().map(|replica| replica.data.history.bytes()).sum()
    }

    /// Trims the histories of idle shards too, since their shares shrink as the node gains shards.
    pub fn trim_histories(&mut self, core: &mut Core, round: &BTreeSet<ShardId>) {
        // A replica may have left with its loan.
        if core.history_borrowers > 0 {
            let borrowers = self.replicas.values().filter(|it| it.data.history.is_borrowing());
            core.history_borrowers = borrowers.count();
        }
        for id in round {
            if let Some(replica) = self.replicas.get_quietly(id) {
                replica.data.trim_history(core);
            }
        }
    }

    pub fn review_disks(&mut self, core: &mut Core, map: &ClusterMap) {
        self.disk_space.review(core, map, &mut self.replicas);
    }

    /// Looks after a full disk, and after the expired keys and batches of the shards in `round`.
    pub fn tend_disk(&mut self, core: &mut Core, round: &BTreeSet<ShardId>) {
        self.flush.forced |= self.disk_space.wants_flush(core, &self.replicas);
        for id in round {
            if let Some(replica) = self.replicas.get_quietly(id) {
                replica.sweep(core, &mut self.scans, true);
                replica.move_hands(core, &mut self.scans, true);
            }
            if self.replicas.get(id).is_some_and(|replica| replica.has_files_to_free(core)) {
                self.replicas.get_mut(id).expect("just seen").free_files();
            }
        }
        self.flush.hasten_removals(core);
        self.flush.free_deleted(core, &self.scans);
        self.flush.release_kept_logs(core, &mut self.replicas);
        self.transfers.request_all(core, &self.replicas);
        self.scrubber.step(core, &self.replicas);
    }

    // ---- the disk's completions

    /// A class of the write-ahead log is durable up to a ticket.
    pub fn logged(&mut self, core: &mut Core, ticket: u64) {
        for (id, ticket) in self.wal_batches.durable(ticket) {
            if let Some(replica) = self.replicas.get_mut(&id) {
                step_raft(core, replica, raft::Input::Persisted { ticket });
            }
        }
        self.flush.durable_through(core, self.wal_batches.durable_through());
    }

    /// Rows have been read from the tables.
    pub fn fetched(&mut self, core: &mut Core, id: FetchId, fetched: Fetched) {
        let Some(purpose) = core.fetches.remove(&id) else { return };
        match (purpose, fetched) {
            (_, Fetched::Damaged(message)) => core.effects.push(Effect::Fatal(message)),
            (FetchPurpose::Rows { shard, rows: fetch, keys }, Fetched::Keys(rows)) => {
                if let Some(replica) = self.replicas.get_mut(&shard) {
                    replica.fetched(core, fetch, &keys, rows);
                }
            }
            (FetchPurpose::Slice { scan }, Fetched::Range(slice)) => {
                self.scans.sliced(core, scan, slice);
            }
            (FetchPurpose::Slice { scan }, Fetched::Walk(walked)) => {
                self.scans.walked(core, scan, *walked);
            }
            (FetchPurpose::Slice { scan }, Fetched::Sizes(sizes)) => {
                self.scans.sized(core, scan, &sizes);
            }
            (FetchPurpose::Slice { scan }, Fetched::Keys(rows)) => {
                self.scans.found(core, scan, rows)
            }
            (purpose, fetched) => panic!("asked {purpose:?}, answered {fetched:?}"),
        }
    }

    /// A memtable has become a table.
    pub fn flushed(&mut self, core: &mut Core, id: u64, generation: u64) {
        let Store { flush, replicas, scans, receiver, .. } = self;
        flush.flushed(core, (replicas, scans), (id, generation), |core, replicas, installed| {
            receiver.installs_flushed(core, replicas, installed);
        });
    }

    /// The helper thread has finished a job on segment files.
    pub fn segments_done(&mut self, core: &mut Core, done: Done) {
        match done {
            Done::Synced(number) => {
                core.files.note_synced(number);
                self.flush.hand_out(core);
                self.transfers.request_all(core, &self.replicas);
            }
            // Only the driver waits for that.
            Done::Stored(..) => {}
            Done::Read(number, result) => {
                let repairers = (&mut self.transfers, &mut self.scrubber);
                segments::batches_read(core, &self.replicas, repairers, number, result);
            }
        }
    }

    // ---- peers

    pub fn link_up(&mut self, core: &mut Core, node: NodeId) {
        self.sender.link_up(core, node);
        core.send(node, &Message::DiskFull(self.disk_space.is_reported_full));
    }

    /// Passes a Raft message from a replica on `node` to the replica `to`, if that is here.
    pub fn raft_message(
        &mut self,
        core: &mut Core,
        id: ShardId,
        (from, node): (ReplicaId, NodeId),
        to: ReplicaId,
        message: raft::Message,
    ) {
        let Some(replica) = self.replicas.get_mut(&id) else { return };
        if replica.data.descriptor.replica != to {
            tracing::debug!(%node, shard = %id, "message for {to}, here is {}", replica.data.descriptor.replica);
            return;
        }
        replica.member.heard(from, node);
        replica.member.note_leader_commit(&message);
        if self.disk_space.admits(core, replica, &message) {
            step_raft(core, replica, raft::Input::Message { from, message });
        } else if core.needs_reserve() {
            disk_space::note_refusal(core, replica, node);
        }
    }

    pub fn chunk(&mut self, core: &mut Core, from: NodeId, message: ChunkMessage) {
        let (receiver, mut cx) = self.receiver(core);
        receiver.chunk(&mut cx, from, message);
    }

    /// A follower has all chunks of a snapshot before `next`.
    pub fn chunks_acknowledged(
        &mut self,
        core: &mut Core,
        follower: (ShardId, ReplicaId),
        stream: u64,
        next: u64,
    ) {
        self.sender.acknowledged(core, &mut self.replicas, &mut self.scans, follower, stream, next);
    }

    /// Another replica of a log asks for a block, or sends one.
    pub fn block_message(
        &mut self,
        core: &mut Core,
        from: NodeId,
        id: ShardId,
        message: BlockMessage,
    ) {
        match (message, self.replicas.get(&id)) {
            (BlockMessage::Request(extent), Some(replica)) => {
                let reader = Reader::Peer(from, extent);
                core.files.read(replica.data.owner(), vec![extent], reader, &mut core.effects);
            }
            (BlockMessage::Request(extent), None) => {
                core.send(from, &Message::Block(id, BlockMessage::Response(extent, None)));
            }
            (BlockMessage::Response(extent, batches), Some(replica)) => {
                if let Some(outcome) = self.transfers.receive(core, replica, extent, batches) {
                    let (receiver, mut cx) = self.receiver(core);
                    receiver.blocks_fetched(&mut cx, id, &outcome);
                }
                self.transfers.request_all(core, &self.replicas);
            }
            (BlockMessage::Response(..), None) => {}
        }
    }

    fn receiver<'a>(
        &'a mut self,
        core: &'a mut Core,
    ) -> (&'a mut snapshot::Receiver, snapshot::Context<'a>) {
        let Store { receiver, replicas, scans, flush, transfers, .. } = self;
        (receiver, snapshot::Context { core, replicas, scans, flush, transfers })
    }
}

fn step_raft(core: &mut Core, replica: &mut Replica, input: raft::Input) {
    replica.drive(core, |raft, context, effects| raft.step(context, input, effects));
    if core.traces.writes() {
        core.traces.stored(&replica.member.raft.status(), core.now.mono);
    }
}
