//! Fetching blocks from other replicas: those that a snapshot refers to, and damaged ones.
//!
//! The replica that lacks a block asks for it, a few at a time. The other one needs no state for
//! that. Only committed batches are ever written, always to the same place, so whatever it finds
//! there with a valid checksum is right.

use crate::core::Core;
use crate::core::peer::{BlockMessage, Message};
use crate::replica::{Replica, Replicas};
use base::{Mono, NodeId, ShardId};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use topic_log::{Batch, Extent, FileChange, Partition};

/// How many blocks one replica, and all replicas of a node, wait for at once.
const SHARD_WINDOW: usize = 8;
const NODE_WINDOW: usize = 24;
/// A node asks for no more while it waits for so many bytes, since they must fit into a link's queue.
const NODE_WINDOW_BYTES: u64 = 16 << 20;
/// A block that has not come by then is asked for again.
const PATIENCE: Duration = Duration::from_secs(3);
/// The pause after a replica could not supply a block.
const PAUSE: Duration = Duration::from_millis(250);

/// How the fetching for a snapshot has ended.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Complete,
    /// The sender no longer has one of the blocks.
    Failed,
}

/// The blocks that the replicas of this node lack.
#[derive(Debug, Default)]
pub(crate) struct Transfers {
    shards: BTreeMap<ShardId, Transfer>,
    /// Blocks that came for snapshots which were not installed. The next one need not fetch them.
    received: BTreeMap<ShardId, BTreeSet<Extent>>,
}

#[derive(Debug, Default)]
struct Transfer {
    /// The node whose snapshot waits for the blocks. Without one they are repairs.
    sender: Option<NodeId>,
    /// The oldest go first, because retention deletes them first.
    lacking: BTreeSet<Extent>,
    /// Those of them that were asked for, and until when they may come.
    asked: BTreeMap<Extent, Mono>,
    /// Each failure moves a repair on to the next replica.
    failures: usize,
    paused_until: Mono,
}

impl Transfers {
    /// Asks for more of the blocks that any replica lacks.
    pub fn request_all(&mut self, core: &mut Core, replicas: &Replicas) {
        let lacking: Vec<ShardId> = self.shards.keys().copied().collect();
        for replica in lacking.iter().filter_map(|id| replicas.get(id)) {
            self.request(core, replica);
        }
    }

    /// Notes which blocks of a snapshot are not here. Returns how many bytes they have.
    pub fn begin_snapshot(&mut self, shard: &Replica, sender: NodeId, new: &Partition) -> u64 {
        let damaged = self.shards.remove(&shard.id).unwrap_or_default().lacking;
        let mut here = own_extents(shard);
        here.retain(|extent| !damaged.contains(extent));
        here.extend(self.received.get(&shard.id).into_iter().flatten());
        let lacking: BTreeSet<Extent> = new.extents().filter(|it| !here.contains(it)).collect();
        let bytes = lacking.iter().map(|extent| extent.length).sum();
        if !lacking.is_empty() {
            let transfer = Transfer { sender: Some(sender), lacking, ..Transfer::default() };
            self.shards.insert(shard.id, transfer);
        }
        bytes
    }

    /// A snapshot was given up. Of the blocks that are lacking, only damaged ones still matter.
    pub fn abandon_snapshot(&mut self, shard: &Replica) {
        if let Some(transfer) = self.shards.get_mut(&shard.id).filter(|it| it.sender.is_some()) {
            let own = own_extents(shard);
            transfer.lacking.retain(|extent| own.contains(extent));
            transfer.asked.clear();
            transfer.sender = None;
        }
    }

    /// The replica has new rows, or is gone.
    pub fn forget(&mut self, shard: ShardId) {
        self.shards.remove(&shard);
        self.received.remove(&shard);
    }

    /// Has a damaged segment fetched again. Returns false if its repair has begun already.
    pub fn repair(&mut self, shard: &Replica, damaged: Extent) -> bool {
        let transfer = self.shards.entry(shard.id).or_default();
        let same_file = |extent: &Extent| extent.segment == damaged.segment;
        let overlaps = |it: &Extent| it.position < damaged.end() && damaged.position < it.end();
        if transfer.lacking.iter().any(|extent| same_file(extent) && overlaps(extent)) {
            return false;
        }
        transfer.lacking.extend(own_extents(shard).into_iter().filter(same_file));
        true
    }

    /// Asks for as many blocks as the windows allow.
    pub fn request(&mut self, core: &mut Core, shard: &Replica) {
        let now = core.now.mono;
        let mut in_flight: usize = self.shards.values().map(|it| it.asked.len()).sum();
        let asked =
            self.shards.values().flat_map(|it| &it.asked).filter(|(_, until)| **until > now);
        let mut bytes: u64 = asked.map(|(extent, _)| extent.length).sum();
        let Some(transfer) = self.shards.get_mut(&shard.id) else { return };
        if transfer.asked.extract_if(.., |_, until| *until <= now).count() > 0 {
            transfer.failures += 1;
        }
        if transfer.lacking.is_empty() {
            return drop(self.shards.remove(&shard.id));
        }
        let Some(source) = transfer.source(core, shard) else { return };
        if now < transfer.paused_until || core.needs_reserve() || core.memtables_full() {
            return;
        }
        while transfer.asked.len() < SHARD_WINDOW
            && in_flight < NODE_WINDOW
            && bytes < NODE_WINDOW_BYTES
            && let Some(extent) = transfer.next()
        {
            if transfer.sender.is_none() && !shard.data.holds(extent) {
                transfer.lacking.remove(&extent);
                continue;
            }
            transfer.asked.insert(extent, now + PATIENCE);
            (in_flight, bytes) = (in_flight + 1, bytes + extent.length);
            core.send(source, &Message::Block(shard.id, BlockMessage::Request(extent)));
        }
    }

    /// Takes another replica's response. Says so if that ends the fetching for a snapshot.
    pub fn receive(
        &mut self,
        core: &mut Core,
        shard: &Replica,
        extent: Extent,
        batches: Option<Vec<Batch>>,
    ) -> Option<Outcome> {
        let transfer = self.shards.get_mut(&shard.id)?;
        let was_asked = transfer.asked.remove(&extent).is_some();
        let Some(batches) = batches else {
            if was_asked && core.now.mono >= transfer.paused_until {
                transfer.failures += 1;
                transfer.paused_until = core.now.mono + PAUSE;
            }
            return transfer.sender.filter(|_| was_asked).map(|_| Outcome::Failed);
        };
        let is_for_snapshot = transfer.sender.is_some();
        if !transfer.lacking.remove(&extent) || !(is_for_snapshot || shard.data.holds(extent)) {
            return None;
        }
        core.files.change(
            shard.data.owner(),
            FileChange::Write(extent, batches),
            &mut core.effects,
        );
        if is_for_snapshot {
            self.received.entry(shard.id).or_default().insert(extent);
        }
        if !transfer.lacking.is_empty() {
            return None;
        }
        self.shards.remove(&shard.id);
        if !is_for_snapshot {
            tracing::info!(node = %core.me, shard = %shard.id, "repaired the damaged segments");
        }
        is_for_snapshot.then_some(Outcome::Complete)
    }
}

impl Transfer {
    fn next(&self) -> Option<Extent> {
        self.lacking.iter().copied().find(|extent| !self.asked.contains_key(extent))
    }

    /// The node to ask, if one can be reached.
    fn source(&self, core: &Core, shard: &Replica) -> Option<NodeId> {
        let mut nodes: Vec<NodeId> = match self.sender {
            Some(sender) => vec![sender],
            None => shard.member.raft.membership().all().into_values().collect(),
        };
        nodes.retain(|node| *node != core.me && core.hears(*node));
        nodes.get(self.failures.checked_rem(nodes.len())?).copied()
    }
}

fn own_extents(shard: &Replica) -> BTreeSet<Extent> {
    shard.data.partition().into_iter().flat_map(Partition::extents).collect()
}
