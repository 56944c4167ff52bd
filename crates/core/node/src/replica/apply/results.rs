//! What becomes of the changes and the reply of an applied command.

use crate::core::{Core, Followup};
use crate::replica::context::Context;
use crate::replica::write::Writer;
use crate::replica::write::draft::Share;
use api::{Reply, channel};
use base::{Failure, Index, Stamp};
use state::keyspace::row;
use state::kv::BucketKind::{Database, Hashed, Ordered};
use state::kv::{Bucket, Outcome};
use state::{Change, Changes, ShardKind, two_phase};
use std::collections::BTreeSet;

/// Writes a command's changes to the rows, and informs watchers, caches and subscribers. `ours` says
/// that this node has proposed the command.
pub(super) fn store(
    cx: &mut Context,
    writer: &mut Writer,
    stamp: Stamp,
    changes: &mut Changes,
    ours: bool,
) {
    if cx.data.descriptor.kind == ShardKind::Kv {
        cx.data.note(cx.core, stamp, changes);
        let sets_bounds =
            |it: &Change| matches!(it, Change::Put(at, _) if two_phase::is_bounds(at));
        if changes.iter().any(sets_bounds)
            && let Some(ledger) = cx.data.machine.ledger()
        {
            writer.queue.participant.locks.bounds_changed(ledger);
            // The changes of the keys that came or went are in another shard's history.
            cx.data.forget_history(stamp);
            writer.queue.wake_all();
        }
        if cx.core.cached.any() {
            cx.core.cached.changed(changes, &mut cx.core.effects);
        }
        publish(cx.core, changes, ours);
    }
    cx.driver.rows_changed(changes);
    cx.data.write(cx.core, stamp, changes);
}

/// Gives each client its part of the answers to a group.
pub(super) fn answer_shares(core: &mut Core, shares: &[Share], reply: state::Reply) {
    let state::Reply::Kv(Outcome::Answers(answers)) = reply else {
        unreachable!("a group has no condition and never blocks")
    };
    let mut answers = answers.into_iter();
    for Share { origin, ops, .. } in shares {
        let mut own = Vec::with_capacity(*ops);
        (0..*ops).for_each(|_| own.extend(answers.next()));
        core.reply(*origin, Ok(Reply::Kv(Outcome::Answers(own))));
    }
}

/// How many keys of clients these changes delete. A sweep may delete one several times.
pub(super) fn deleted_keys(changes: &Changes) -> u64 {
    let is_clients = |bucket: Bucket| matches!(bucket.kind(), Database | Hashed | Ordered);
    let deleted = changes.iter().filter_map(|change| match change {
        Change::Delete(at)
            if row::is_key(at) && row::bucket_of(at.space).is_some_and(is_clients) =>
        {
            Some(at)
        }
        _ => None,
    });
    BTreeSet::from_iter(deleted).len() as u64
}

/// Removes the messages for channels, which no replica stores. Only the node that proposed the command
/// publishes them, since the others apply it too, and perhaps again after a restart.
fn publish(core: &mut Core, changes: &mut Changes, ours: bool) {
    let channels = row::space(state::keyspace::channel::BUCKET);
    if !changes.iter().any(|change| matches!(change, Change::Put(at, _) if at.space == channels)) {
        return;
    }
    changes.retain(|change| {
        let Change::Put(place, text) = change else { return true };
        let Some((sharded, channel)) = state::keyspace::channel::of_place(place) else {
            return true;
        };
        if ours {
            let message = channel::Message { sharded, channel, text: text.clone() };
            core.followups.push(Followup::Say(message));
        }
        false
    });
}

pub(in crate::replica) fn api_reply(reply: state::Reply, index: Index) -> Result<Reply, Failure> {
    match reply {
        state::Reply::Kv(outcome) => Ok(Reply::Kv(outcome)),
        state::Reply::Session(session) => Ok(Reply::Session(session)),
        state::Reply::Done => Ok(Reply::Index(index)),
        state::Reply::Log(answer, _) => Ok(Reply::Log(answer)),
        state::Reply::Id(answer) => Ok(Reply::Id(answer)),
        state::Reply::Meta(state::meta::Answer::Joined(node)) => Ok(Reply::Node(node)),
        state::Reply::Meta(state::meta::Answer::Bucket(number)) => Ok(integer(number.into())),
        state::Reply::Meta(state::meta::Answer::NewerLog(shard)) => Ok(integer(shard.0 as i64)),
        state::Reply::Meta(state::meta::Answer::Stale) => Err(crate::core::TRY_AGAIN),
        state::Reply::Meta(answer) => match meta_failure(&answer) {
            None => Ok(Reply::Done),
            Some(refusal) => Err(Failure::Refused(refusal)),
        },
        state::Reply::Tree(..) => unreachable!("its host hears of it"),
        state::Reply::Failed(failure) => Err(failure),
    }
}

fn integer(number: i64) -> Reply {
    Reply::Kv(Outcome::Answers(vec![state::kv::Answer::Integer(number)]))
}

fn meta_failure(answer: &state::meta::Answer) -> Option<base::Refusal> {
    use base::{MetaRefusal, Refusal};
    use state::meta::Answer;
    let invalid = |reason| Some(Refusal::Invalid(reason));
    match answer {
        Answer::Done
        | Answer::Joined(_)
        | Answer::Bucket(_)
        | Answer::NewerLog(_)
        | Answer::Stale => None,
        Answer::BucketTaken => Some(Refusal::Meta(MetaRefusal::BucketExists)),
        Answer::UnknownBucket => Some(Refusal::Meta(MetaRefusal::UnknownBucket)),
        Answer::AddressTaken(_) => invalid(
            "address: another node has it; use `node replace` to bring that node back on a new \
             disk",
        ),
        Answer::NotDrained(_) => invalid("node: drain it first"),
        Answer::LastNode(_) => invalid("node: it is the last one that votes"),
        Answer::OtherCluster(_) => invalid("cluster: the node belongs to another one"),
        Answer::UnknownNode(_) => invalid("node: there is no node with that number"),
        Answer::OtherIncarnation { .. } => {
            invalid("incarnation: the node is registered with another one")
        }
        Answer::DeadIncarnation { .. } => {
            invalid("incarnation: it was replaced and can't come back")
        }
        Answer::LevelTooLow { .. } => invalid("apply level: the cluster needs a newer version"),
        Answer::Invalid(what) => invalid(what),
    }
}
