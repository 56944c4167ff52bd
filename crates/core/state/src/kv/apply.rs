//! Applies a batch of writes, or answers a batch of reads.
//!
//! Both run the same executor over the same rows. This module sets it up for the batch and gives it
//! the Redis commands.

use super::KeyFilter;
use crate::changes::Changes;
use crate::executor::collection::OpenCollections;
use crate::executor::{Budget, Executor, Mode};
use crate::keyspace::{Answer, Batch, Bucket, Op, Outcome, Rows};
use crate::redis;
use base::{Bytes, Key, Stamp};

/// What a batch of reads comes to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReadOutcome {
    /// The answers.
    Done(Outcome),
    /// A key that it read ended by now, though no applied entry says so: commit a stamp, then read
    /// again.
    Due,
}

/// Applies a batch under its entry's stamp: pushes what changes, and says what to answer. A
/// [computed](Batch::computed) one is run by the leader, with the stamp that the entry of changed rows
/// will have, and answers [`Outcome::Wait`] if there is nothing for it to take yet.
pub fn apply(stamp: Stamp, batch: &Batch, rows: &dyn Rows, changes: &mut Changes) -> Outcome {
    if !batch.computed() || rows.events().any() {
        return executor_for(stamp, stamp, batch, rows, changes).run(batch);
    }
    let before = changes.len();
    let mut executor = executor_for(stamp, stamp, batch, rows, changes);
    executor.open = OpenCollections::new(true);
    let outcome = executor.run(batch);
    if !executor.open.has_lost() || rows.lacks_rows() {
        return outcome;
    }
    changes.truncate(before);
    executor_for(stamp, stamp, batch, rows, changes).run(batch)
}

/// Answers a batch of reads over rows as of the stamp `applied`, at the shard's time `now`.
pub fn read(batch: &Batch, applied: Stamp, now: Stamp, rows: &dyn Rows) -> ReadOutcome {
    assert!(!batch.writes(), "a batch that writes was taken for one that reads");
    let mut nothing = Changes::new();
    let mut executor = executor_for(applied, now.max(applied), batch, rows, &mut nothing);
    let outcome = executor.run_within(batch, &mut Budget::of_reads());
    if executor.due { ReadOutcome::Due } else { ReadOutcome::Done(outcome) }
}

/// Answers one operation that only reads, or returns `None` where [`read`] would find a key due.
pub fn read_one(
    (bucket, op): (Bucket, &Op),
    applied: Stamp,
    now: Stamp,
    rows: &dyn Rows,
) -> Option<Answer> {
    let (time, mut nothing) = ((applied, now.max(applied)), Changes::new());
    let mut executor =
        Executor::new(time, &Batch::default(), Mode::Direct, redis::run, rows, &mut nothing);
    let answer = executor.op(bucket, op).unwrap_or_else(Answer::Refused);
    (!executor.due).then_some(answer)
}

/// Applies a piece of a batch (see [`Pieces`](crate::kv::Pieces)), as [`apply`] does a whole one.
pub fn apply_piece(
    stamp: Stamp,
    piece: &Batch,
    rows: &dyn Rows,
    changes: &mut Changes,
    budget: &mut Budget,
) -> Outcome {
    executor_for(stamp, stamp, piece, rows, changes).run_within(piece, budget)
}

/// Answers a piece of a batch of reads, over rows of which nothing ended since `applied`.
pub fn read_piece(piece: &Batch, applied: Stamp, rows: &dyn Rows, budget: &mut Budget) -> Outcome {
    executor_for(applied, applied, piece, rows, &mut Changes::new()).run_within(piece, budget)
}

/// A key's value as DUMP has it, but only so many elements from a place on, and when the key ends. `None` if there
/// is no such key, or if that is more than a command may read.
pub fn dump(
    (bucket, key): (Bucket, &Key),
    slice: (u64, u64),
    applied: Stamp,
    rows: &dyn Rows,
) -> Option<(Bytes, Option<u64>)> {
    let mut changes = Changes::new();
    let mut executor = executor_for(applied, applied, &Batch::default(), rows, &mut changes);
    let end = executor.find(bucket, key)?.key_expiry();
    match redis::dump(&mut executor, bucket, key, slice) {
        Ok(Answer::Bytes(value)) => Some((value, end)),
        _ => None,
    }
}

fn executor_for<'a>(
    stamp: Stamp,
    now: Stamp,
    batch: &Batch,
    rows: &'a dyn Rows,
    changes: &'a mut Changes,
) -> Executor<'a> {
    let is_independent = match &batch.ops[..] {
        [(bucket, op @ Op::Delete(keys))] => keys.len() < 2 || op.blind(*bucket),
        // Such as a pipeline's run of `SET`s. A notification looks at the row that is replaced.
        ops => {
            let are_blind = || ops.iter().all(|(of, op)| op.blind(*of));
            ops.len() < 2 || !rows.events().any() && (are_blind() || have_distinct_keys(ops))
        }
    };
    let mode = match () {
        () if batch.computed() => Mode::Computed,
        () if !is_independent && batch.writes() => Mode::ReadsOwnWrites,
        () => Mode::Direct,
    };
    Executor::new((stamp, now), batch, mode, redis::run, rows, changes)
}

/// Whether each operation certainly has a key of its own, and no other.
fn have_distinct_keys(ops: &[(Bucket, Op)]) -> bool {
    let mut keys = KeyFilter::default();
    ops.iter().all(|(_, op)| op.only_key().is_some_and(|key| keys.insert(key)))
}
