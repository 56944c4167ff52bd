//! The leader's side of a snapshot.
//!
//! Snapshots for the new replicas of a bucket's shards, and for the spare replicas of the databases,
//! share one rate limit, so that moves leave the disk and the processor to clients. A replica must catch
//! up from the log afterwards, and the leader keeps only so much of that. So the limit ends for a shard
//! whose log grows too much meanwhile.
//!
//! All snapshots for one node share one window of unacknowledged bytes, so the receiver can slow them
//! down however many they are. They go one after the other. The receiver's flushes then give each
//! replica files of its own, which no merge has to write again.

use super::REFUSED;
use super::chunk::{Chunk, Row};
use crate::core::Core;
use crate::core::peer::Message;
use crate::core::shard_ids::{KV, is_dynamic};
use crate::replica::scan::{SLICE_BYTES, Scans};
use crate::replica::{Replica, Replicas};
use base::log::LogStart;
use base::time::SECOND;
use base::{Bytes, Index, Mono, NodeId, ReplicaId, ShardId};
use state::hash::StateHash;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// A stream that makes no progress for so long is given up.
const PATIENCE: Duration = Duration::from_secs(20);
/// Chunks without an answer for so long are sent again: the bulk link may have broken under them, or
/// not been up yet.
const RESEND: Duration = Duration::from_secs(2);

/// A shard, and the replica that gets its snapshot.
type StreamKey = (ShardId, ReplicaId);

/// The snapshots that this node sends.
#[derive(Debug, Default)]
pub(crate) struct Sender {
    outgoing: BTreeMap<StreamKey, Outgoing>,
    /// Until then, the snapshots with a rate limit wait.
    ready_at: Mono,
}

#[derive(Debug)]
struct Outgoing {
    stream: u64,
    from: ReplicaId,
    node: NodeId,
    scan: u64,
    index: Index,
    /// For the first chunk.
    log_start: Option<LogStart>,
    disk_bytes: Option<u64>,
    hash: StateHash,
    next: u64,
    /// Sent and not acknowledged.
    unacknowledged: VecDeque<(u64, Bytes)>,
    /// The receiver has taken a chunk. A full disk refuses many offers, which are not logged.
    is_accepted: bool,
    scan_state: ScanState,
    /// While the rate limit applies: how the shard's log has grown.
    limited: Option<LogGrowth>,
    progress_at: Mono,
    /// When chunks were last sent again.
    repeated_at: Mono,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ScanState {
    /// It waits for its turn, for room in the window, or for the rate limit.
    Paused,
    Reading,
    /// The last chunk has been sent.
    Over,
}

/// The snapshots for one node.
#[derive(Default)]
struct Line {
    /// What is sent and not acknowledged.
    bytes: usize,
    is_reading: bool,
    /// The lowest rank of those that could go on.
    first: Option<(bool, bool, StreamKey)>,
}

#[derive(Debug)]
struct LogGrowth {
    /// The log's size when it was last looked at. A flush may shorten it.
    last_bytes: usize,
    grown_bytes: usize,
}

impl Sender {
    /// Begins to send a replica the rows of its shard.
    pub fn start(
        &mut self,
        core: &mut Core,
        shards: &mut Replicas,
        scans: &mut Scans,
        id: ShardId,
        to: ReplicaId,
    ) {
        if self.outgoing.contains_key(&(id, to)) {
            return;
        }
        let Some(shard) = shards.get_mut(&id) else { return };
        let node = shard.member.node_of(to).filter(|node| core.roster.is_linked(*node));
        let Some(node) = node.filter(|_| {
            shard.leads() && shard.data.loading.is_none() && !shard.applier.is_half_way()
        }) else {
            return shard.snapshot_outcome(core, to, Index(0), false);
        };
        let log_start = shard.data.descriptor.applied.clone();
        let index = log_start.index;
        shard.member.raft.snapshot_started(to, index);
        shard.catch_up.begin(to, index);
        let members = shard.member.raft.membership();
        // The databases have an even number of votes while one is missing, and one while they grow.
        let has_all_votes = matches!(members.voters.len(), 3 | 5);
        let is_limited = (is_dynamic(id) || id == KV && has_all_votes) && !members.votes(to);
        let growth = LogGrowth { last_bytes: shard.member.raft.log_bytes(), grown_bytes: 0 };
        let outgoing = Outgoing {
            stream: core.random.u64(),
            from: shard.data.descriptor.replica,
            node,
            scan: scans.snapshot(core, &shard.data.descriptor, to),
            index,
            log_start: Some(log_start),
            disk_bytes: Some(disk_bytes(core, shard)),
            hash: StateHash::new(),
            next: 0,
            unacknowledged: VecDeque::new(),
            is_accepted: false,
            scan_state: ScanState::Paused,
            limited: is_limited.then_some(growth),
            progress_at: core.now.mono,
            repeated_at: core.now.mono,
        };
        self.outgoing.insert((id, to), outgoing);
    }

    /// The scan found rows for a snapshot.
    pub fn send_rows(
        &mut self,
        core: &mut Core,
        (id, to): StreamKey,
        scan: u64,
        rows: Vec<Row>,
        last: bool,
    ) {
        let Some(outgoing) = self.outgoing.get_mut(&(id, to)) else { return };
        if outgoing.scan != scan {
            return;
        }
        rows.iter().for_each(|(space, key, row)| outgoing.hash.add(*space, key, row));
        let (log_start, hash) = (outgoing.log_start.take(), outgoing.hash.finish());
        let data =
            Chunk { last, log_start, hash, rows, disk_bytes: outgoing.disk_bytes.take() }.encode();
        let number = outgoing.next;
        outgoing.next += 1;
        outgoing.unacknowledged.push_back((number, data.clone()));
        if outgoing.limited.is_some() {
            let nanos = data.len() as u64 * SECOND / core.options.move_bytes_per_second;
            self.ready_at = core.now.mono.max(self.ready_at + Duration::from_nanos(nanos));
        }
        outgoing.send(core, id, to, number, data);
        outgoing.scan_state = if last { ScanState::Over } else { ScanState::Paused };
    }

    /// When a snapshot may go on that waits for nothing but the rate limit.
    pub fn deadline(&self, core: &Core) -> Option<Mono> {
        let next = self.next_in_line(core).into_iter().map(|key| &self.outgoing[&key]);
        next.map(|it| if it.limited.is_some() { self.ready_at } else { core.now.mono }).min()
    }

    /// Lets the snapshots go on whose turn it is.
    pub fn tick(&mut self, core: &Core, scans: &mut Scans) {
        for key in self.next_in_line(core) {
            let outgoing = self.outgoing.get_mut(&key).expect("just listed");
            if outgoing.limited.is_none() || self.ready_at <= core.now.mono {
                if outgoing.unacknowledged.is_empty() {
                    outgoing.progress_at = core.now.mono;
                }
                outgoing.scan_state = ScanState::Reading;
                scans.resume(outgoing.scan);
            }
        }
    }

    /// For each node that has room for another chunk, the snapshot that is to send it.
    fn next_in_line(&self, core: &Core) -> Vec<StreamKey> {
        let mut lines = BTreeMap::<NodeId, Line>::new();
        for (key @ (shard, _), outgoing) in &self.outgoing {
            let line = lines.entry(outgoing.node).or_default();
            // A replica that does not answer must not hold up the others of its node.
            if core.now.mono < outgoing.progress_at + RESEND {
                line.bytes += outgoing.unacknowledged_bytes();
                line.is_reading |= outgoing.scan_state == ScanState::Reading;
            }
            // The databases are the only shard that is never split, so others go first.
            let rank = (outgoing.limited.is_some(), *shard == KV, *key);
            if outgoing.has_room(core) && line.first.is_none_or(|first| rank < first) {
                line.first = Some(rank);
            }
        }
        let window = core.options.snapshot_chunks * SLICE_BYTES;
        let open = lines.into_values().filter(|line| !line.is_reading && line.bytes < window);
        open.filter_map(|line| line.first).map(|(.., key)| key).collect()
    }

    /// Ends the rate limit for the shards whose logs have grown by a quarter of what is kept.
    pub fn lift_limits(&mut self, core: &Core, shards: &Replicas) {
        for ((shard, _), outgoing) in &mut self.outgoing {
            let bytes = shards[shard].member.raft.log_bytes();
            outgoing.limited.take_if(|growth| {
                growth.grown_bytes += bytes.saturating_sub(growth.last_bytes);
                growth.last_bytes = bytes;
                growth.grown_bytes >= core.options.raft.retain_bytes_max / 4
            });
        }
    }

    /// The receiver has all chunks before `next`.
    pub fn acknowledged(
        &mut self,
        core: &mut Core,
        shards: &mut Replicas,
        scans: &mut Scans,
        (id, to): (ShardId, ReplicaId),
        stream: u64,
        next: u64,
    ) {
        let Some(outgoing) = self.outgoing.get_mut(&(id, to)) else { return };
        if outgoing.stream != stream {
            return;
        }
        if next == REFUSED {
            return self.end(core, shards, scans, (id, to), false);
        }
        if !std::mem::replace(&mut outgoing.is_accepted, true) {
            let Outgoing { index, node, .. } = outgoing;
            tracing::info!(node = %core.me, shard = %id, %index, "sending a snapshot to {to} on {node}");
        }
        outgoing.progress_at = core.now.mono;
        while outgoing.unacknowledged.front().is_some_and(|(number, _)| *number < next) {
            outgoing.unacknowledged.pop_front();
        }
        if outgoing.unacknowledged.is_empty() && outgoing.scan_state == ScanState::Over {
            self.end(core, shards, scans, (id, to), true);
        }
    }

    fn end(
        &mut self,
        core: &mut Core,
        shards: &mut Replicas,
        scans: &mut Scans,
        (id, to): (ShardId, ReplicaId),
        delivered: bool,
    ) {
        let Some(outgoing) = self.outgoing.remove(&(id, to)) else { return };
        scans.cancel(core, outgoing.scan);
        let index = outgoing.index;
        if outgoing.is_accepted {
            tracing::info!(node = %core.me, shard = %id, %index, delivered, "snapshot to {to} ended");
        }
        if let Some(shard) = shards.get_mut(&id) {
            shard.snapshot_outcome(core, to, index, delivered);
        }
    }

    /// Sends the chunks again that have not been acknowledged for a while.
    pub fn repeat_unanswered(&mut self, core: &mut Core) {
        let now = core.now.mono;
        for ((shard, to), outgoing) in &mut self.outgoing {
            if outgoing.progress_at.max(outgoing.repeated_at) + RESEND <= now {
                outgoing.repeated_at = now;
                outgoing.repeat(core, *shard, *to);
            }
        }
    }

    /// Gives up the streams that nobody takes, or that are no longer this node's to send.
    pub fn end_stalled(&mut self, core: &mut Core, shards: &mut Replicas, scans: &mut Scans) {
        let now = core.now.mono;
        let over = self.outgoing.iter().filter(|((shard, _), outgoing)| {
            let waits_here =
                outgoing.scan_state == ScanState::Paused && outgoing.unacknowledged.is_empty();
            outgoing.progress_at + PATIENCE <= now && !waits_here || !shards[shard].leads()
        });
        let over: Vec<_> = over.map(|(key, _)| *key).collect();
        for (shard, to) in over {
            self.end(core, shards, scans, (shard, to), false);
        }
    }

    /// A link is up (again): whatever was not acknowledged is sent again.
    pub fn link_up(&mut self, core: &mut Core, node: NodeId) {
        for ((shard, to), outgoing) in &self.outgoing {
            if outgoing.node == node {
                outgoing.repeat(core, *shard, *to);
            }
        }
    }

    /// Stops the snapshots of a replica that is dropped.
    pub fn forget(&mut self, core: &mut Core, scans: &mut Scans, id: ShardId) {
        for (_, outgoing) in self.outgoing.extract_if(.., |(shard, _), _| *shard == id) {
            scans.cancel(core, outgoing.scan);
        }
    }
}

/// About the space that a replica's rows and batches take. Rows in memtables fit the headroom.
fn disk_bytes(core: &Core, replica: &Replica) -> u64 {
    let ids = replica.data.descriptor.spaces.values();
    let batches = replica.data.partition().map_or(0, |partition| partition.bounds().bytes);
    batches + ids.filter_map(|id| core.tables.live_bytes.get(id)).sum::<u64>()
}

impl Outgoing {
    /// Whether the scan is paused although the window has room.
    fn has_room(&self, core: &Core) -> bool {
        // A chunk holds a whole row, and several of the largest would overflow the link's queue.
        self.scan_state == ScanState::Paused
            && self.unacknowledged.len() < core.options.snapshot_chunks
            && self.unacknowledged_bytes() <= base::key::VALUE_BYTES_MAX
    }

    fn unacknowledged_bytes(&self) -> usize {
        self.unacknowledged.iter().map(|(_, data)| data.len()).sum()
    }

    fn repeat(&self, core: &mut Core, shard: ShardId, to: ReplicaId) {
        for (number, data) in &self.unacknowledged {
            self.send(core, shard, to, *number, data.clone());
        }
    }

    fn send(&self, core: &mut Core, shard: ShardId, to: ReplicaId, number: u64, data: Bytes) {
        let (from, stream) = (self.from, self.stream);
        core.send(self.node, &Message::Chunk { shard, from, to, stream, number, data });
    }
}
