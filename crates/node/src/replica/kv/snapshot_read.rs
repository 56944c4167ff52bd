//! This shard's part in a snapshot of all shards (`tasks/snapshot_read.rs`). Its leader pauses writes,
//! and opens a view once its whole log is applied and its prepare records are settled.

use super::participant::refused;
use crate::core::{Core, Origin};
use crate::replica::Replica;
use crate::replica::read::{Told, Waiter, Walk};
use crate::replica::scan::{Scans, Wanted};
use api::{Consistency, Reply};
use base::Index;
use state::Machine;
use state::kv::scan::{self, SnapshotStep, WalkReply, WalkRequest};
use state::two_phase::Vote;
use std::time::Duration;

impl Walk {
    /// The snapshot whose view it opens, if any.
    pub fn opens(&self) -> Option<u64> {
        match &self.request {
            Wanted::Walk(WalkRequest {
                walk: scan::Walk::Snapshot { view, step: SnapshotStep::Open { .. } },
                ..
            }) => Some(*view),
            _ => None,
        }
    }
}

impl Replica {
    /// Pauses writes. What is in the log already will be in the view.
    pub fn pause_writes(&mut self, core: &Core, walk: Walk, ms: u64) {
        let until = core.now.mono + Duration::from_millis(ms);
        if let Some(name) = walk.opens() {
            self.writes.locks.pause_writes(name, until);
        }
        self.wait(Waiter::Walk(walk), Consistency::Strong);
    }

    /// Resumes writes, and votes yes if they were paused all the time and this replica still leads.
    pub fn resume_writes(&mut self, core: &mut Core, origin: Origin, name: u64) {
        if !self.writes.locks.resume_writes(name) {
            return core.reply(origin, Ok(refused()));
        }
        let reply = state::Reply::Kv(Vote::Yes.into());
        let told = Told { origin, reply, after: Index(0), term: self.raft.term() };
        self.wait(Waiter::Told(Box::new(told)), Consistency::Strong);
    }

    /// Opens the view, now that the whole log is applied.
    pub fn open_snapshot_view(
        &mut self,
        core: &mut Core,
        scans: &mut Scans,
        walk: &Walk,
        name: u64,
    ) {
        let shards = match &self.machine {
            Machine::Meta(map) => map.shards_sum(),
            _ => {
                scans.open_snapshot_view(core, &self.descriptor, name);
                0
            }
        };
        let opened = WalkReply::Opened { node: core.me, shards };
        core.reply(walk.origin, Ok(Reply::Walk(opened)));
    }
}
