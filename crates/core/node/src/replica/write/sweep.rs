//! Decides which rows of a sweep may enter the log.
//!
//! The scan found them a while ago. Whatever is left out here, a later sweep finds again.

use super::executor::Drafting;
use super::queue::Halt;
use crate::core::Origin;
use crate::machine::Proposal;
use crate::replica::context::Context;
use base::Bytes;
use state::keyspace::row::{self, Owner};
use state::{Command, RowKey, Rows, Space};

pub(super) fn sweep(cx: &mut Context, on: &mut Drafting, mut index: Vec<Bytes>) {
    if !cx.member.raft.takes_proposals() {
        return;
    }
    // A transaction may write back what it holds, as it was.
    index.retain(|due| match row::owner(&place(due)) {
        Owner::Key(bucket, key) => {
            !on.queue.participant.locks.blocks_write(&row::place(bucket, &key))
        }
        _ => true,
    });
    match without_stale_checks(cx, on, &index) {
        Ok(index) if index.is_empty() => {}
        Ok(index) => {
            wake_by_expiry(on, &index);
            on.draft.push(Origin::Own, Command::Sweep { index });
        }
        Err(halt) => {
            let command = Command::Sweep { index };
            on.queue.halt(Proposal::new(Origin::Own, command), halt);
        }
    }
}

/// A read of a consumer group ends when its stream expires.
fn wake_by_expiry(on: &mut Drafting, index: &[Bytes]) {
    if on.queue.blocked.is_empty() {
        return;
    }
    for due in index {
        if let Owner::Key(bucket, key) = row::owner(&place(due)) {
            on.queue.blocked.written(&row::place(bucket, &key));
        }
    }
}

/// The orphan check of a value that has been renamed since would find its key gone, and delete its pages.
fn without_stale_checks(
    cx: &mut Context,
    on: &mut Drafting,
    index: &[Bytes],
) -> Result<Vec<Bytes>, Halt> {
    if !index.iter().any(|due| row::is_orphan_check(&place(due))) {
        return Ok(index.to_vec());
    }
    if let Some(awaited) = on.in_flight.awaited(cx.data.applied()) {
        return Err(Halt::Applied(awaited));
    }
    let entry = (cx.member.raft.last_index().next(), cx.member.raft.next_stamp(cx.core.context()));
    let left = on.speculate(cx, entry).and_then(|()| {
        let lead = Some(on.executor.lead(on.queue, cx.core.events, &cx.core.subscribers));
        let rows = cx.data.view((&mut cx.core.engine, &cx.core.collections), lead);
        let counts = |at: &RowKey| !row::is_orphan_check(at) || rows.get(at).is_some();
        let left = index.iter().map(place).filter(counts).map(|at| at.key).collect();
        let missing = rows.missing();
        if missing.is_empty() { Ok(left) } else { Err(missing) }
    });
    left.map_err(|missing| {
        on.queue.ask_for_rows(cx, missing);
        Halt::Rows
    })
}

fn place(due: &Bytes) -> RowKey {
    RowKey { space: Space::SHARD, key: due.clone() }
}
