//! The leader's side of a snapshot.

use super::REFUSED;
use super::chunk::{Chunk, Row};
use crate::core::Core;
use crate::core::peer::Message;
use crate::replica::Replicas;
use crate::replica::scan::Scans;
use base::log::LogStart;
use base::{Bytes, Index, Mono, NodeId, ReplicaId, ShardId};
use state::hash::StateHash;
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// A stream that makes no progress for so long is given up.
const PATIENCE: Duration = Duration::from_secs(20);
/// Chunks without an answer for so long are sent again: the bulk link may have broken under them, or
/// not been up yet.
const RESEND: Duration = Duration::from_secs(2);

/// The snapshots that this node sends.
#[derive(Debug, Default)]
pub(crate) struct Sender {
    outgoing: BTreeMap<(ShardId, ReplicaId), Outgoing>,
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
    hash: StateHash,
    next: u64,
    /// Sent and not acknowledged.
    unacknowledged: VecDeque<(u64, Bytes)>,
    /// The scan waits for room in the window.
    paused: bool,
    progress_at: Mono,
    /// When chunks were last sent again.
    repeated_at: Mono,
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
        let node = shard.node_of(to).filter(|node| core.roster.is_linked(*node));
        let Some(node) =
            node.filter(|_| shard.leads() && shard.loading.is_none() && !shard.is_half_way())
        else {
            return shard.snapshot_outcome(core, to, Index(0), false);
        };
        let log_start = shard.descriptor.applied.clone();
        let index = log_start.index;
        shard.raft.snapshot_started(to, index);
        let outgoing = Outgoing {
            stream: core.random.u64(),
            from: shard.descriptor.replica,
            node,
            scan: scans.snapshot(core, &shard.descriptor, to),
            index,
            log_start: Some(log_start),
            hash: StateHash::new(),
            next: 0,
            unacknowledged: VecDeque::new(),
            paused: false,
            progress_at: core.now.mono,
            repeated_at: core.now.mono,
        };
        tracing::info!(node = %core.me, shard = %id, %index, "sending a snapshot to {to} on {node}");
        self.outgoing.insert((id, to), outgoing);
    }

    /// The scan found rows for a snapshot.
    pub fn send_rows(
        &mut self,
        core: &mut Core,
        scans: &mut Scans,
        (id, to): (ShardId, ReplicaId),
        scan: u64,
        rows: Vec<Row>,
        last: bool,
    ) {
        let window = core.options.snapshot_chunks;
        let Some(outgoing) = self.outgoing.get_mut(&(id, to)) else { return };
        if outgoing.scan != scan {
            return;
        }
        rows.iter().for_each(|(space, key, row)| outgoing.hash.add(*space, key, row));
        let (log_start, hash) = (outgoing.log_start.take(), outgoing.hash.finish());
        let data = Chunk { last, log_start, hash, rows }.encode();
        let number = outgoing.next;
        outgoing.next += 1;
        outgoing.unacknowledged.push_back((number, data.clone()));
        outgoing.send(core, id, to, number, data);
        if outgoing.unacknowledged.len() < window {
            scans.resume(scan);
        } else {
            outgoing.paused = true;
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
        outgoing.progress_at = core.now.mono;
        while outgoing.unacknowledged.front().is_some_and(|(number, _)| *number < next) {
            outgoing.unacknowledged.pop_front();
        }
        // The last chunk may have filled the window: then the scan is paused and over.
        let (scan, paused) = (outgoing.scan, std::mem::take(&mut outgoing.paused));
        if outgoing.unacknowledged.is_empty() && !scans.contains(scan) {
            self.end(core, shards, scans, (id, to), true);
        } else if paused {
            scans.resume(scan);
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
        tracing::info!(node = %core.me, shard = %id, %index, delivered, "snapshot to {to} ended");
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
            outgoing.progress_at + PATIENCE <= now || !shards[shard].leads()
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

impl Outgoing {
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
