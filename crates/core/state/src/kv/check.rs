//! What a batch touches, and whether it is small enough for the log.

use super::pack;
use crate::changes::RowKey;
use crate::keyspace::limits::{ARGS_OF_COST, COST_MAX, fits};
use crate::keyspace::sharded::{
    STRING_BYTES_MAX, SYSTEM_VALUE_BYTES_MAX, is_bulk_delete, is_sharded, is_system,
};
use crate::keyspace::{Batch, Bucket, Expiry, Op, When, row};
use crate::{redis, users};
use base::key::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use base::{Key, Refusal};

/// The cost of a request in a session at most, since it is applied in one piece.
pub const SESSION_COST_MAX: u64 = 1 << 16;

/// Bytes of keys and values in a batch that fit an entry of a log as it is: a value of 4 MiB, and room for
/// a longest key and its frame.
pub const WHOLE_BYTES_MAX: usize = VALUE_BYTES_MAX + 4 * KEY_BYTES_MAX;
/// The same of any batch: 64 MiB, and room for the frames of its keys.
pub const BATCH_BYTES_MAX: usize = 65 << 20;

/// Bounds on a batch, checked before it enters the log. A configuration may lower them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Longest key in bytes. Default 16 KiB.
    pub key_bytes_max: usize,
    /// Longest value in bytes, outside of system buckets. Default 16 MiB.
    pub value_bytes_max: usize,
    /// Most bytes of keys and values in a batch. Default [`BATCH_BYTES_MAX`].
    pub batch_bytes_max: usize,
    /// Most cost of a batch: one per operation and one per key. Default [`COST_MAX`]; may be set lower.
    pub cost_max: u64,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            key_bytes_max: KEY_BYTES_MAX,
            value_bytes_max: STRING_BYTES_MAX,
            batch_bytes_max: BATCH_BYTES_MAX,
            cost_max: COST_MAX,
        }
    }
}

/// Refuses a batch that is larger or costlier than `limits`, or malformed. What only shows when the
/// rows are known (a value that grows, a longest common subsequence) is refused then.
pub fn check(batch: &Batch, limits: &Limits) -> Result<(), Refusal> {
    fits("request", batch.bytes(), limits.batch_bytes_max)?;
    let (cost, allowed) = (batch.cost(), limits.cost_max.min(COST_MAX));
    if cost > allowed {
        return Err(Refusal::TooCostly { seen: cost, allowed });
    }
    for condition in &batch.conditions {
        if ![crate::keyspace::lock::BUCKET, users::BUCKET].contains(&condition.bucket) {
            check_bucket(condition.bucket.of_range().unwrap_or(condition.bucket))?;
        }
        fits("key", condition.key.len(), limits.key_bytes_max)?;
    }
    batch.ops.iter().try_for_each(|(bucket, op)| check_op(*bucket, op, limits))
}

/// The same for one operation.
pub fn check_op(bucket: Bucket, op: &Op, limits: &Limits) -> Result<(), Refusal> {
    match (op, bucket.of_range()) {
        (Op::Versions(_), Some(_)) => {}
        (Op::Versions(_), None) if bucket == users::BUCKET => {}
        _ => check_bucket(bucket)?,
    }
    // A command whose words are all short need not be looked up for its keys.
    if !matches!(op, Op::Command(_)) || op.value_bytes() > limits.key_bytes_max {
        fits("key", op.longest_key(), limits.key_bytes_max)?;
    }
    let most = if is_system(bucket) { SYSTEM_VALUE_BYTES_MAX } else { limits.value_bytes_max };
    let value = |bytes: usize| fits("value", bytes, most);
    match op {
        Op::Set { value: new, .. } => value(new.len()),
        Op::CompareAndSet { value: new, .. } => value(new.as_ref().map_or(0, |new| new.len())),
        Op::SetMany { pairs, .. } => pairs.iter().try_for_each(|(_, new)| value(new.len())),
        Op::Append(_, part) => value(part.len()),
        Op::SetRange { offset, value: part, .. } => match usize::try_from(*offset) {
            Ok(offset) if !part.is_empty() => value(offset.saturating_add(part.len())),
            _ => Ok(()),
        },
        Op::Copy { bucket, .. } => check_bucket(*bucket),
        Op::Say(answer) if !pack::can_say(answer) => Err(Refusal::Invalid("word")),
        _ => Ok(()),
    }
}

fn check_bucket(bucket: Bucket) -> Result<(), Refusal> {
    match bucket.is_database() || is_sharded(bucket) {
        true => Ok(()),
        false => Err(Refusal::OutOfRange("bucket")),
    }
}

/// The rows that the batch's answers and changes depend on; one may stand there twice. A batch of
/// blind writes has none.
pub fn reads(batch: &Batch) -> Vec<RowKey> {
    let mut rows = Vec::new();
    for condition in &batch.conditions {
        rows.push(row::place(condition.bucket, &condition.key));
    }
    for (bucket, op) in &batch.ops {
        if op.blind(*bucket) {
            continue;
        }
        match op {
            Op::Copy { from, bucket: other, to, .. } => {
                rows.extend([row::place(*bucket, from), row::place(*other, to)]);
            }
            _ => rows.extend(op.keys().map(|key| row::place(*bucket, key))),
        }
    }
    rows
}

/// The rows of all keys that a batch names, whether it reads or writes them. With keyspace
/// notifications, a batch must be given all of these, to tell of the expired keys that it replaces.
pub fn rows(batch: &Batch) -> impl Iterator<Item = RowKey> {
    keys(batch).map(|(bucket, key)| row::place(bucket, key))
}

/// These keys, with their buckets.
pub fn keys(batch: &Batch) -> impl Iterator<Item = (Bucket, &Key)> {
    let conditions = batch.conditions.iter().map(|of| (of.bucket, &of.key));
    let ops = batch.ops.iter().flat_map(|(bucket, op)| {
        let other = if let Op::Copy { bucket, .. } = op { *bucket } else { *bucket };
        let buckets = std::iter::once(*bucket).chain(std::iter::repeat(other));
        buckets.zip(op.keys())
    });
    conditions.chain(ops)
}

impl Op {
    /// Whether neither the answer nor the changes depend on any row.
    pub(super) fn blind(&self, bucket: Bucket) -> bool {
        match self {
            Op::Set { expiry, when, old, .. } => {
                *when == When::Always && *expiry != Expiry::Keep && !old
            }
            Op::SetMany { absent, .. } => !absent,
            Op::Delete(keys) => is_bulk_delete(bucket, keys),
            Op::Flush | Op::FlushAll | Op::Say(_) => true,
            _ => false,
        }
    }

    /// Every key that the operation names.
    pub fn keys(&self) -> impl Iterator<Item = &Key> {
        crate::progress::note();
        let none: &[Key] = &[];
        let (one, two, many, pairs) = match self {
            Op::Get(key)
            | Op::GetVersioned(key)
            | Op::Set { key, .. }
            | Op::CompareAndSet { key, .. }
            | Op::GetDelete(key)
            | Op::GetExpire(key, _)
            | Op::Append(key, _)
            | Op::Length(key)
            | Op::GetRange { key, .. }
            | Op::SetRange { key, .. }
            | Op::Add(key, _)
            | Op::AddDecimal(key, _)
            | Op::Type(key)
            | Op::TimeToLive(key)
            | Op::ExpiresAt(key)
            | Op::Expire(key, ..)
            | Op::IdleTime(key)
            | Op::Encoding(key) => (Some(key), None, none, &[][..]),
            Op::Lcs { a, b, .. } => (Some(a), Some(b), none, &[][..]),
            Op::Rename { from, to, .. } | Op::Copy { from, to, .. } => {
                (Some(from), Some(to), none, &[][..])
            }
            Op::GetMany(keys) | Op::Delete(keys) | Op::Exists(keys) | Op::Versions(keys) => {
                (None, None, &keys[..], &[][..])
            }
            Op::SetMany { pairs, .. } => (None, None, none, &pairs[..]),
            Op::Flush | Op::FlushAll | Op::Say(_) | Op::Command(_) => (None, None, none, &[][..]),
        };
        let command = if let Op::Command(args) = self { Some(redis::keys(args)) } else { None };
        let command = command.into_iter().flatten();
        let pairs = pairs.iter().map(|(key, _)| key);
        one.into_iter().chain(two).chain(many).chain(pairs).chain(command)
    }

    /// About how much work it is.
    pub fn cost(&self) -> u64 {
        1 + self.parts() as u64
    }

    /// How many parts it has: keys, or answers within the one that it says.
    fn parts(&self) -> usize {
        match self {
            Op::Say(answer) => answer.parts(),
            Op::GetMany(keys) | Op::Delete(keys) | Op::Exists(keys) | Op::Versions(keys) => {
                keys.len()
            }
            Op::SetMany { pairs, .. } => pairs.len(),
            Op::Lcs { .. } | Op::Rename { .. } | Op::Copy { .. } => 2,
            Op::Command(args) => args.len() / ARGS_OF_COST,
            Op::Flush | Op::FlushAll => 0,
            _ => 1,
        }
    }

    /// The only key of those operations that most requests are.
    pub fn only_key(&self) -> Option<&Key> {
        match self {
            Op::Get(key) | Op::Set { key, .. } | Op::Add(key, _) => Some(key),
            _ => None,
        }
    }

    fn longest_key(&self) -> usize {
        match self.only_key() {
            Some(key) => key.len(),
            None if matches!(self, Op::Say(_)) => 0,
            None => self.keys().map(|key| key.len()).max().unwrap_or(0),
        }
    }

    /// Bytes of all keys, each with its length.
    fn key_bytes(&self) -> usize {
        match self.only_key() {
            Some(key) => 4 + key.len(),
            // Those of a command are among its arguments.
            None if matches!(self, Op::Command(_) | Op::Say(_)) => 0,
            None => self.keys().map(|key| 4 + key.len()).sum(),
        }
    }

    /// Bytes of values that the operation carries.
    fn value_bytes(&self) -> usize {
        match self {
            Op::Set { value, .. }
            | Op::Append(_, value)
            | Op::SetRange { value, .. }
            | Op::AddDecimal(_, value) => value.len(),
            Op::CompareAndSet { value, .. } => value.as_ref().map_or(0, |value| value.len()),
            Op::SetMany { pairs, .. } => pairs.iter().map(|(_, value)| value.len()).sum(),
            Op::Say(answer) => answer.bytes(),
            Op::Command(args) => args.iter().map(|arg| 4 + arg.len()).sum(),
            _ => 0,
        }
    }
}

impl Batch {
    /// About how much work it is: one for each operation, key and condition. No fewer than the parts
    /// that [`pack`] counts when it reads the batch.
    pub fn cost(&self) -> u64 {
        self.ops.iter().map(|(_, op)| op.cost()).sum::<u64>() + self.conditions.len() as u64
    }

    /// About how many bytes the batch takes in the log.
    pub fn bytes(&self) -> usize {
        let conditions: usize = self.conditions.iter().map(|c| 16 + c.key.len()).sum();
        let op = |op: &Op| 12 + op.key_bytes() + 4 + op.value_bytes();
        conditions + self.ops.iter().map(|(_, it)| op(it)).sum::<usize>()
    }
}
