//! This shard's part in a snapshot of all shards (`tasks/snapshot_read.rs`). Its leader pauses writes,
//! and opens a view once its whole log is applied and its prepare records are settled.

use super::participant::refused;
use crate::core::{Core, Origin};
use crate::machine::kv::locks::KeyLocks;
use crate::replica::context::Context;
use crate::replica::data::Data;
use crate::replica::scan::Scans;
use crate::replica::waiters::{Unlogged, Waiter, Walk};
use api::{Consistency, Reply};
use base::Index;
use state::Machine;
use state::kv::scan::WalkReply;
use state::two_phase::Vote;
use std::time::Duration;

/// Pauses writes. What is in the log already will be in the view.
pub(in crate::replica) fn pause_writes(
    cx: &mut Context,
    locks: &mut KeyLocks,
    walk: Walk,
    ms: u64,
) {
    let until = cx.core.now.mono + Duration::from_millis(ms);
    if let Some(name) = walk.opens() {
        locks.pause_writes(name, until);
    }
    cx.inbox.add(Waiter::Walk(walk), Consistency::Strong);
}

/// Resumes writes, and votes yes if they were paused all the time and this replica still leads.
pub(in crate::replica) fn resume_writes(
    cx: &mut Context,
    locks: &mut KeyLocks,
    origin: Origin,
    name: u64,
) {
    if !locks.resume_writes(name) {
        return cx.core.reply(origin, Ok(refused()));
    }
    let reply = state::Reply::Kv(Vote::Yes.into());
    let told = Unlogged { origin, reply, after: Index(0), term: cx.member.raft.term() };
    cx.inbox.add_unlogged(told);
}

/// Opens the view, now that the whole log is applied. A log needs none, and says where it ends. The
/// tree is read by its own protocol while it is paused.
pub(in crate::replica) fn open_view(
    core: &mut Core,
    data: &Data,
    scans: &mut Scans,
    origin: Origin,
    name: u64,
) {
    let shards = match &data.machine {
        Machine::Meta(map) => map.shards_sum(),
        Machine::Log(partition) => {
            return core.reply(origin, Ok(Reply::Walk(WalkReply::Count(partition.bounds().end))));
        }
        Machine::Tree(_) => return core.reply(origin, Ok(Reply::Kv(Vote::Yes.into()))),
        _ => {
            scans.open_snapshot_view(core, &data.descriptor, name);
            0
        }
    };
    let opened = WalkReply::Opened { node: core.me, shards };
    core.reply(origin, Ok(Reply::Walk(opened)));
}
