//! This shard's part in a moment of all shards (`tasks/snapshot_read.rs`): its leader lets nobody write, and opens a
//! view once all is applied that its log holds, and settled that was pledged.

use super::participant::refused;
use crate::core::{Core, Origin};
use crate::replica::Replica;
use crate::replica::read::{Told, Waiter, Walk};
use crate::replica::scan::{Scans, Wanted};
use api::{Consistency, Reply};
use base::Index;
use state::Machine;
use state::kv::scan::{self, Moment, WalkReply, WalkRequest};
use state::vote::Vote;
use std::time::Duration;

impl Walk {
    /// The moment that it opens the view of, if it does.
    pub fn opens(&self) -> Option<u64> {
        match &self.request {
            Wanted::Walk(WalkRequest {
                walk: scan::Walk::Moment { view, step: Moment::Hold { .. } },
                ..
            }) => Some(*view),
            _ => None,
        }
    }
}

impl Replica {
    /// Nobody writes here from now on. What is in the log already will be in the view.
    pub fn begin_moment(&mut self, core: &Core, walk: Walk, ms: u64) {
        let until = core.now.mono + Duration::from_millis(ms);
        if let Some(name) = walk.opens() {
            self.writes.holds.begin_moment(name, until);
        }
        self.wait(Waiter::Walk(walk), Consistency::Strong);
    }

    /// Others may write again. Nobody has meanwhile if this replica held them up all the time, and still leads.
    pub fn end_moment(&mut self, core: &mut Core, origin: Origin, name: u64) {
        if !self.writes.holds.end_moment(name) {
            return core.reply(origin, Ok(refused()));
        }
        let reply = state::Reply::Kv(Vote::Yes.into());
        let told = Told { origin, reply, after: Index(0), term: self.raft.term() };
        self.wait(Waiter::Told(Box::new(told)), Consistency::Strong);
    }

    /// All is applied that was in the log.
    pub fn open_moment(&mut self, core: &mut Core, scans: &mut Scans, walk: &Walk, name: u64) {
        let shards = match &self.machine {
            Machine::Meta(map) => map.shards_sum(),
            _ => {
                scans.open_moment(core, &self.descriptor, name);
                0
            }
        };
        let opened = WalkReply::Opened { node: core.me, shards };
        core.reply(walk.origin, Ok(Reply::Walk(opened)));
    }
}
