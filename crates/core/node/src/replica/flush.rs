//! When memtables become tables, and what that allows.
//!
//! Descriptors are written into the memtable, it is frozen, and the frozen one goes to the helper
//! thread once the log is durable past everything that it contains: entries are applied as soon as a
//! quorum has them, which this node's own disk may not be part of yet. The segment files that its rows
//! refer to must be durable too.
//!
//! One flush is under way at a time. If it takes long, full memtables behind it are frozen as well
//! and wait their turn, so that no table becomes larger than one memtable: for so much a full disk
//! keeps room in reserve.

use super::scan::Scans;
use super::{Replica, Replicas};
use crate::core::effect::Effect;
use crate::core::{Core, descriptor};
use base::{Index, Mono, ShardId};
use state::ShardKind;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;
use storage::engine::FlushJob;
use storage::segments::{Owner, Removal};
use storage::tables::Retention;

/// How many bytes of their Raft logs all `log` shards together keep for slow followers. A follower
/// that needs more gets a snapshot, which carries only the batches that it lacks.
const LOGS_RETAIN_BYTES: usize = 64 << 20;

/// Segment files that are no longer needed wait at most this long for a flush to begin.
const REMOVAL_DELAY: Duration = Duration::from_secs(5);

/// Deletions wait at most this long for a flush, without which no compaction can free their rows.
const DELETION_DELAY: Duration = Duration::from_secs(30);
/// That holds if they are at least so many. Fewer may have deleted large values too, and wait longer.
const DELETIONS_MIN: usize = 64;
const FEW_DELETIONS_DELAY: Duration = Duration::from_secs(600);

/// Without flushes, a log that is kept for a follower is looked at again after this time.
const CATCH_UP_CHECK: Duration = Duration::from_secs(1);

/// Stands for the last log ticket of the present turn.
const THIS_TURN: u64 = u64::MAX;

/// Frozen memtables that are no tables yet.
#[derive(Debug, Default)]
pub(crate) struct Flush {
    /// The first of them is, or will be, with the helper thread.
    frozen: VecDeque<Frozen>,
    /// The newest log ticket that went out, and the newest that is durable.
    emitted: u64,
    durable: u64,
    frozen_at: Mono,
    /// The shards that keep flushed entries for followers that catch up, as of `compacted_at`.
    catching_up: Vec<ShardId>,
    compacted_at: Mono,
    /// Freeze at the next chance, however little there is.
    pub forced: bool,
    /// Data ids that died before any descriptor referred to them. Unlike others their rows may go
    /// at once.
    pub unused: BTreeSet<u64>,
    /// Dropped replicas whose descriptors may still be in the tables.
    pub dropped: BTreeSet<ShardId>,
    /// Dropped replicas of `log` shards, until this ticket has removed them from the write-ahead log.
    dropped_logs: Vec<(Owner, u64)>,
    /// Data ids that nothing in the tables refers to, as of the last flush.
    dead: BTreeSet<u64>,
    /// What the tables were last told to keep, and whether a scan kept some dead ids out of that.
    told: (Retention, bool),
}

#[derive(Debug)]
struct Frozen {
    id: u64,
    /// Not handed out before this ticket is durable.
    job: Option<(u64, FlushJob)>,
    /// Nor before this sync of the segment files has ended.
    sync: u64,
    /// Segment files that nothing in it refers to.
    removals: Vec<Removal>,
    /// The files that its `log` shards have open for large batches.
    open_segments: Vec<(Owner, u64)>,
    applied: Vec<(ShardId, Index)>,
    /// Data ids that nothing in it refers to. Those that died since then are still referred to by
    /// what is on the disk: after a crash their rows would be needed again.
    dead: BTreeSet<u64>,
    /// Shards whose installed snapshot becomes durable with this.
    installing: Vec<ShardId>,
}

impl Flush {
    pub fn logged_through(&mut self, ticket: u64) {
        self.emitted = ticket;
        if let Some(Frozen { job: Some((after @ THIS_TURN, _)), .. }) = self.frozen.back_mut() {
            *after = ticket;
        }
        for (_, after) in self.dropped_logs.iter_mut().filter(|(_, after)| *after == THIS_TURN) {
            *after = ticket;
        }
    }

    pub fn note_dropped_log(&mut self, owner: Owner) {
        self.dropped_logs.push((owner, THIS_TURN));
    }

    pub fn durable_through(&mut self, core: &mut Core, ticket: u64) {
        self.durable = ticket;
        for (owner, _) in self.dropped_logs.extract_if(.., |(_, after)| *after <= ticket) {
            core.files.note_needed_from(owner, u64::MAX);
        }
        self.hand_out(core);
    }

    /// Sees to it that unneeded segment files get deleted. On a full disk a flush may need their
    /// space, so they go at once. After a crash, replay then deletes their batches again.
    pub fn hasten_removals(&mut self, core: &mut Core) {
        if core.disk_full() {
            let Core { files, effects, .. } = core;
            for frozen in &mut self.frozen {
                let removals = std::mem::take(&mut frozen.removals).into_iter();
                frozen.removals =
                    removals.filter_map(|it| files.remove_early(it, effects)).collect();
            }
            for removal in files.take_removals() {
                if let Some(rest) = files.remove_early(removal, effects) {
                    files.remove_later(rest);
                }
            }
        }
        self.forced |= core.files.has_removals() && self.frozen_at + REMOVAL_DELAY <= core.now.mono;
    }

    /// Lets compactions get at what was deleted, also on a node that no longer writes.
    pub fn free_deleted(&mut self, core: &mut Core, scans: &Scans) {
        let has_waited = |delay| self.frozen.is_empty() && self.frozen_at + delay <= core.now.mono;
        if has_waited(DELETION_DELAY) {
            let enough = if has_waited(FEW_DELETIONS_DELAY) { 1 } else { DELETIONS_MIN };
            self.forced |=
                core.engine.stats().active_deletions >= enough || *core.ids.dead() != self.dead;
        }
        // A dropped replica may be all that a full disk can free.
        self.forced |= core.disk_full() && self.frozen.is_empty() && *core.ids.dead() != self.dead;
        // Readers may have ended or gone on.
        if !self.told.0.older.is_empty() || self.told.1 {
            self.tell_retention(core, scans);
        }
    }

    pub fn hand_out(&mut self, core: &mut Core) {
        let Some(first) = self.frozen.front_mut().filter(|it| core.files.is_synced(it.sync)) else {
            return;
        };
        if let Some((_, job)) = first.job.take_if(|(ticket, _)| *ticket <= self.durable) {
            core.effects.push(Effect::Flush(job));
        }
    }

    /// Freezes the memtable when it is full or holds the log back.
    pub fn freeze_if_due(&mut self, core: &mut Core, shards: &mut Replicas) {
        let waited_for =
            self.frozen.is_empty() && (self.forced || Flush::log_is_held(core, shards));
        // A table must not have half of what an entry does.
        let half = shards.awake().any(|shard| shard.applier.is_half_way());
        if half || !(waited_for || core.engine.should_freeze()) {
            return;
        }
        self.forced = false;
        let descriptors = shards.values().map(|shard| shard.data.descriptor.row());
        let dropped = std::mem::take(&mut self.dropped);
        let dropped = dropped.into_iter().map(descriptor::no_row);
        let rows: Vec<_> = descriptors.chain(dropped).chain([core.ids.row()]).collect();
        core.engine.write(rows);
        let Some(job) = core.engine.freeze() else { return };
        let id = job.id;
        core.work.frozen += 1;
        shards.values_quietly().for_each(|shard| shard.applier.applied_bytes = 0);
        let applied = shards.iter().map(|(id, shard)| (*id, shard.applied())).collect();
        // What this turn has gathered for the log goes out with the next tickets. Either class
        // may still get records, so those are known only at its end.
        let ticket = if core.log.is_empty() { self.emitted } else { THIS_TURN };
        let (dead, mut installing) = (core.ids.dead().clone(), installing(shards));
        installing.retain(|shard| !self.frozen.iter().any(|f| f.installing.contains(shard)));
        let job = Some((ticket, job));
        let sync = core.files.sync(&mut core.effects);
        let removals = core.files.take_removals();
        self.frozen_at = core.now.mono;
        let open = |shard: &Replica| Some((shard.data.owner(), shard.data.open_segment()?));
        let open_segments = shards.values().filter_map(open).collect();
        self.frozen.push_back(Frozen {
            id,
            job,
            sync,
            removals,
            open_segments,
            applied,
            dead,
            installing,
        });
        self.hand_out(core);
    }

    /// Whether a flush would let go of much of some shard's log. What waits to be applied, and what
    /// is kept for a node that is away, stays all the same.
    fn log_is_held(core: &Core, shards: &Replicas) -> bool {
        let log_bytes = core.options.flush_log_bytes;
        let unsynced_max = log_bytes.min(core.options.memtables_bytes_max as u64 / 2);
        core.files.unsynced_bytes() > unsynced_max
            || shards.awake().any(|shard| shard.applier.applied_bytes as u64 > log_bytes)
    }

    /// A replica was dropped: flushes under way say nothing of the next one that its shard has here.
    pub fn forget(&mut self, id: ShardId) {
        self.catching_up.retain(|shard| *shard != id);
        for frozen in &mut self.frozen {
            frozen.applied.retain(|(shard, _)| *shard != id);
            frozen.open_segments.retain(|((shard, _), _)| *shard != id);
        }
    }

    /// A memtable is a table now. `installs_durable` hears of the snapshots that it contains.
    pub fn flushed(
        &mut self,
        core: &mut Core,
        (shards, scans): (&mut Replicas, &Scans),
        (id, generation): (u64, u64),
        installs_durable: impl FnOnce(&mut Core, &mut Replicas, Vec<ShardId>),
    ) {
        let flushed = self.frozen.pop_front().expect("a flush was under way");
        assert_eq!(flushed.id, id, "flushes end in order");
        core.engine.flushed(id, generation);
        for (owner, segment) in flushed.open_segments {
            core.files.note_needed_from(owner, segment);
        }
        flushed.removals.into_iter().for_each(|it| core.files.remove(it, &mut core.effects));
        for (shard, applied) in &flushed.applied {
            let Some(shard) = shards.get_mut(shard) else { continue };
            shard.flushed = shard.flushed.max(*applied);
        }
        self.compact_logs(core, shards, flushed.applied.iter().map(|(id, _)| *id).collect());
        installs_durable(core, shards, flushed.installing);
        self.unused.retain(|id| !flushed.dead.contains(id));
        self.dead = flushed.dead;
        self.tell_retention(core, scans);
        self.hand_out(core);
    }

    /// Drops the entries that were kept for followers that have since caught up or gone. An idle
    /// node has no flush that would do so.
    pub fn release_kept_logs(&mut self, core: &mut Core, shards: &mut Replicas) {
        if !self.catching_up.is_empty() && self.compacted_at + CATCH_UP_CHECK <= core.now.mono {
            self.compact_logs(core, shards, self.catching_up.clone());
        }
    }

    /// Drops the flushed entries of these shards, except for those that are kept for followers.
    fn compact_logs(&mut self, core: &mut Core, shards: &mut Replicas, ids: Vec<ShardId>) {
        self.catching_up.clear();
        self.compacted_at = core.now.mono;
        let is_log = |shard: &Replica| shard.data.descriptor.kind == ShardKind::Log;
        let logs =
            shards.values().filter(|it| is_log(it) && it.member.raft.log_bytes() > 0).count();
        // A full disk needs the space of the log.
        let mut spare = if core.disk_full() { 0 } else { core.options.catch_up_bytes_max };
        for id in ids {
            let Some(shard) = shards.get_mut(&id) else { continue };
            let to = shard.flushed;
            let to = shard.catch_up.droppable(core, (shard.id, &shard.member.raft), to, &mut spare);
            if to < shard.flushed {
                self.catching_up.push(id);
            }
            let before = shard.member.raft.log_bytes();
            let budget = if is_log(shard) { LOGS_RETAIN_BYTES / logs.max(1) } else { usize::MAX };
            shard.drive(core, |raft, _, effects| raft.compact_within(to, budget, effects));
            core.work.dropped += before - shard.member.raft.log_bytes();
        }
    }

    /// Tells the tables what is still read, if that has changed. A data id is dead for them once nothing
    /// on the disk refers to it, and no scan: one that began before its rows died reads them to the end.
    pub fn tell_retention(&mut self, core: &mut Core, scans: &Scans) {
        let read = scans.data_ids();
        let (spared, dead): (BTreeSet<u64>, _) =
            self.dead.union(&self.unused).partition(|id| read.contains(id));
        let retention =
            Retention { from: core.engine.generation(), older: scans.older_readers(core), dead };
        if retention != self.told.0 {
            core.effects.push(Effect::Retain(retention.clone()));
        }
        self.told = (retention, !spared.is_empty());
    }
}

/// The replicas whose snapshot becomes durable with the memtable that is about to be frozen.
fn installing(shards: &Replicas) -> Vec<ShardId> {
    let installing = shards.values().filter(|shard| shard.data.installing.is_some());
    installing.map(|shard| shard.id).collect()
}
