//! Joins the simple writes of this node's clients into one command of the log.
//!
//! Encoding, decoding and applying a command costs each replica more than the `SET` in it does. The
//! writes are joined only when they enter the log, so each has been admitted on its own and keeps its
//! place in its connection's order. They share a version, so they are of different keys. A forwarded
//! write stays alone, because its receipt names its place in the entry.

use super::draft::Share;
use super::executor::Drafting;
use super::group::is_free;
use crate::core::Origin;
use crate::machine::Proposal;
use crate::replica::context::Context;
use base::Key;
use state::Command;
use state::kv::BucketKind::{Database, Hashed, Ordered};
use state::kv::{Batch, KeyFilter, Op};

/// So many keys are still told apart by a [`KeyFilter`].
const WRITES_MAX: usize = 96;

/// The key of a local client's lone `SET` or `INCR`, and its batch.
fn simple_write(next: &Proposal) -> Option<(&Key, &Batch)> {
    let (Origin::Client(..), Command::Kv(batch)) = (next.origin, &next.command) else {
        return None;
    };
    match (&batch.conditions[..], &batch.ops[..]) {
        ([], [(bucket, Op::Set { key, old: false, .. } | Op::Add(key, _))]) => {
            matches!(bucket.kind(), Database | Hashed | Ordered).then_some((key, batch))
        }
        _ => None,
    }
}

/// Moves such writes from the front of the queue to the draft. Returns whether there were several.
pub(super) fn join_writes(cx: &Context, on: &mut Drafting) -> bool {
    if on.queue.ready.get(1).and_then(simple_write).is_none() {
        return false;
    }
    let ((room, mut bytes_left), mut keys) =
        (on.draft.room(&cx.core.options), KeyFilter::default());
    let has_bounds = cx.data.bounds().is_some();
    let mut count = 0;
    for next in on.queue.ready.iter().take(room.min(WRITES_MAX)) {
        let Some((key, batch)) = simple_write(next) else { break };
        let Some(left) = bytes_left.checked_sub(next.command.bytes_about()) else { break };
        if !is_free(cx, on.queue, next)
            || has_bounds && cx.data.is_foreign(batch)
            || !keys.insert(key)
        {
            break;
        }
        (count, bytes_left) = (count + 1, left);
    }
    if count < 2 {
        return false;
    }
    on.draft.shares.reserve(count);
    let (place, mut ops) = (on.draft.commands.len(), Vec::with_capacity(count));
    for Proposal { origin, command, .. } in on.queue.ready.drain(..count) {
        let Command::Kv(mut batch) = command else { unreachable!("it was just seen") };
        ops.extend(batch.ops.pop());
        on.draft.shares.push(Share { place, origin, ops: 1 });
    }
    on.draft.push(Origin::Own, Command::Kv(Batch { conditions: Vec::new(), ops }));
    true
}
