//! What the limits of caches mean for a command that is about to enter the log.

use super::executor::Drafting;
use super::queue::Halt;
use crate::core::Origin;
use crate::machine::Proposal;
use crate::replica::context::Context;
use crate::replica::data::Data;
use base::Failure;
use state::keyspace::cache::FULL;
use state::keyspace::row;
use state::kv::Batch;
use state::two_phase::{Step, position};
use state::{Command, redis};

/// Returns the command if it may go on. A write is refused if its cache is full, and halts the queue if
/// the cache's hand is behind.
pub(super) fn admit(cx: &mut Context, on: &mut Drafting, next: Proposal) -> Option<Proposal> {
    if must_wait(cx.data, &next) {
        on.queue.halt(next, Halt::Eviction);
        return None;
    }
    if is_refused(cx.data, &next) {
        cx.core.reply(next.origin, Err(Failure::Refused(FULL)));
        return None;
    }
    Some(next)
}

/// Whether a command waits until the hand of its cache has caught up.
pub(super) fn must_wait(data: &Data, next: &Proposal) -> bool {
    match &next.command {
        Command::Kv(batch) | Command::Once { batch, .. } => data.caches.delay(batch),
        Command::TwoPhase(step) => {
            matches!(&**step, Step::Lock { exclusive: true, rows, .. } if data.caches.delay_locks(rows))
        }
        _ => false,
    }
}

/// Whether it adds data to a full cache. One that has been blocked was accepted before.
pub(super) fn is_refused(data: &Data, next: &Proposal) -> bool {
    next.waited.is_none()
        && matches!(&next.command, Command::Kv(batch) if data.caches.refuse(batch))
}

/// Takes those keys out of an eviction that must stay: their limit has changed or may be changing, a
/// transaction holds them, or they have moved to another shard. Returns whether the command still has something to do.
pub(super) fn spare(cx: &Context, on: &Drafting, next: &mut Proposal) -> bool {
    let (Origin::Own, Command::Kv(Batch { ops, .. })) = (next.origin, &mut next.command) else {
        return true;
    };
    let bounds = cx.data.bounds();
    ops.retain(|(bucket, op)| {
        let Some(at) = redis::victim(op).map(|key| row::place(*bucket, key)) else { return true };
        cx.core.is_map_current
            && cx.data.caches.is_victim(*bucket, &at)
            && !on.queue.participant.locks.blocks_write(&at)
            && bounds.as_ref().zip(position(&at)).is_none_or(|(it, key)| it.around(&key).is_some())
    });
    !ops.is_empty()
}
