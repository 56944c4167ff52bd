//! The log that a leader keeps for followers that got a snapshot.
//!
//! Such a follower needs every entry that was written while its snapshot was on the way. If the
//! leader dropped them like those of any other slow follower, a fast writer would make each snapshot
//! useless before it arrives. So these followers have a larger budget, for as long as their nodes
//! answer. All shards of a node share it.

use crate::core::Core;
use algorithms::raft::Raft;
use base::{Index, ReplicaId, ShardId};
use std::collections::BTreeMap;

/// The followers of one shard that got a snapshot from this replica, each with the snapshot's index.
#[derive(Debug, Default)]
pub(crate) struct CatchUp(BTreeMap<ReplicaId, Index>);

impl CatchUp {
    pub fn begin(&mut self, follower: ReplicaId, index: Index) {
        self.0.insert(follower, index);
    }

    pub fn end(&mut self, follower: ReplicaId) {
        self.0.remove(&follower);
    }

    /// Returns the index up to which the log may be dropped, `flushed` at most. What it keeps beyond
    /// that is taken from `budget`. A follower that needs more than is left is given up.
    pub fn droppable(
        &mut self,
        core: &Core,
        (shard, raft): (ShardId, &Raft),
        flushed: Index,
        budget: &mut usize,
    ) -> Index {
        let mut droppable = flushed;
        self.0.retain(|follower, snapshot| {
            let progress = raft.progress_of(*follower).filter(|it| core.hears(it.node));
            let Some(progress) = progress else { return false };
            let held = progress.matched.max(*snapshot).min(droppable);
            let Some(bytes) = raft.log_bytes_between(held, droppable) else { return false };
            if bytes <= *budget {
                (droppable, *budget) = (held, *budget - bytes);
                return true;
            }
            if bytes > core.options.raft.retain_bytes_max && !core.disk_full() {
                tracing::warn!(
                    node = %core.me, %shard,
                    "the replica on {} is {bytes} bytes behind and needs another snapshot; if this \
                     repeats, raise `[log] catch_up_bytes` or write more slowly",
                    progress.node
                );
            }
            false
        });
        droppable
    }
}
