//! The steps that the client's node sends to participants, and their encoding.

use super::place::{TransactionId, decode_keys, encode_keys};
use super::prefix::Prefix;
use crate::changes::RowKey;
use crate::keyspace::Bucket;
use crate::keyspace::computed::{self, RowChange};
use crate::kv::pack::{decode_range, encode_range};
use base::codec::{DecodeError, Reader, Writer};
use base::{KeyRange, ShardId, Stamp};

/// A request to a participant.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    /// Locks keys, and returns their rows with the shard's time.
    Lock {
        /// The transaction.
        name: TransactionId,
        /// When it began. Of two transactions that conflict, the newer one is aborted (wait-die).
        since: u64,
        /// Whether the locks are exclusive.
        exclusive: bool,
        /// How many keys its earlier rounds have locked here. The shard votes no if it has lost one
        /// of them.
        held: u32,
        /// The rows. One with an empty key stands for its whole space.
        rows: Vec<RowKey>,
    },
    /// Keeps others from writing, making or deleting keys with a prefix. The answer is
    /// [`Vote::Guarded`].
    Guard {
        /// The transaction.
        name: TransactionId,
        /// When it began.
        since: u64,
        /// The keys.
        prefix: Prefix,
        /// Changes after this count.
        after: Stamp,
    },
    /// Locks a range of keys that moves to another shard.
    LockRange {
        /// The transaction.
        name: TransactionId,
        /// The bucket.
        bucket: Bucket,
        /// The keys.
        range: KeyRange,
    },
    /// Writes parts of large values, which nobody sees before their keys are there.
    Fill {
        /// The transaction.
        name: TransactionId,
        /// The rows.
        changes: Vec<RowChange>,
    },
    /// Votes yes if the transaction still has its locks.
    Check {
        /// The transaction.
        name: TransactionId,
        /// The keys that it has read here.
        reads: Vec<RowKey>,
    },
    /// Writes a prepare record. Votes no if the transaction has lost its locks.
    Prepare {
        /// The transaction.
        name: TransactionId,
        /// The shard that stores the commit record.
        coordinator: ShardId,
        /// Keys that it has read here, and that nobody else may write until it is decided.
        reads: Vec<RowKey>,
        /// What is to change here: whole rows.
        changes: Vec<RowChange>,
        /// Keys that are this shard's from then on.
        takes: Option<KeyRange>,
    },
    /// Applies the changes and writes the commit record. Votes no if the transaction has lost its locks.
    Commit {
        /// The transaction.
        name: TransactionId,
        /// Keys that it has read here.
        reads: Vec<RowKey>,
        /// What changes here.
        changes: Vec<RowChange>,
        /// The shards that have prepared.
        others: Vec<ShardId>,
        /// Keys that are not this shard's any more.
        gives: Option<KeyRange>,
    },
    /// Applies or discards the changes of the prepare record, and deletes it.
    Resolve {
        /// The transaction.
        name: TransactionId,
        /// Whether it has committed.
        committed: bool,
    },
    /// Votes yes if the transaction has committed, and no if it never will.
    Ask {
        /// The transaction.
        name: TransactionId,
    },
    /// Deletes the commit record.
    Forget {
        /// The transaction.
        name: TransactionId,
    },
    /// Deletes all keys of a shard that lies wholly inside a range, and votes no otherwise. It is a
    /// transaction by itself, which waits until nothing is locked or moving. It is of version 0.4.
    Empty {
        /// The transaction.
        name: TransactionId,
        /// The shard's bucket.
        bucket: Bucket,
        /// The keys that may go.
        range: KeyRange,
    },
    /// Releases the locks of a transaction that has not prepared.
    Release {
        /// The transaction.
        name: TransactionId,
    },
}

impl Step {
    /// The transaction.
    pub fn name(&self) -> TransactionId {
        match self {
            Step::Lock { name, .. }
            | Step::Guard { name, .. }
            | Step::LockRange { name, .. }
            | Step::Fill { name, .. }
            | Step::Check { name, .. }
            | Step::Prepare { name, .. }
            | Step::Commit { name, .. }
            | Step::Resolve { name, .. }
            | Step::Ask { name }
            | Step::Forget { name }
            | Step::Empty { name, .. }
            | Step::Release { name } => *name,
        }
    }

    /// Whether it asks for locks.
    pub fn locks(&self) -> bool {
        matches!(self, Step::Lock { .. } | Step::Guard { .. } | Step::LockRange { .. })
    }

    /// Whether it may take space.
    pub fn grows(&self) -> bool {
        match self {
            Step::Prepare { changes, .. }
            | Step::Commit { changes, .. }
            | Step::Fill { changes, .. } => {
                changes.iter().any(|change| matches!(change, RowChange::Put(..)))
            }
            _ => false,
        }
    }

    /// Whether something may have changed once it was sent.
    pub fn writes(&self) -> bool {
        !self.locks() && !matches!(self, Step::Check { .. } | Step::Ask { .. })
    }

    /// About how many bytes it takes.
    pub fn bytes(&self) -> usize {
        let keys = |rows: &[RowKey]| rows.iter().map(|row| 8 + row.key.len()).sum::<usize>();
        32 + match self {
            Step::Prepare { changes, reads, .. } | Step::Commit { changes, reads, .. } => {
                computed::bytes(changes) + keys(reads)
            }
            Step::Fill { changes, .. } => computed::bytes(changes),
            Step::Lock { rows, .. } | Step::Check { reads: rows, .. } => keys(rows),
            _ => 0,
        }
    }
}

fn encode_name(TransactionId(life, number): TransactionId, out: &mut Writer) {
    out.u64(life);
    out.u64(number);
}

fn decode_name(reader: &mut Reader) -> Result<TransactionId, DecodeError> {
    Ok(TransactionId(reader.u64()?, reader.u64()?))
}

impl Step {
    /// Appends the step to `out`.
    pub fn encode(&self, out: &mut Writer) {
        let head = |tag: u8, out: &mut Writer| {
            out.u8(tag);
            encode_name(self.name(), out);
        };
        match self {
            Step::Lock { since, exclusive, held, rows, .. } => {
                if *held == 0 {
                    head(0, out);
                } else {
                    head(11, out);
                    out.u32(*held);
                }
                out.u64(*since);
                out.bool(*exclusive);
                encode_keys(rows, out);
            }
            Step::LockRange { bucket, range, .. } | Step::Empty { bucket, range, .. } => {
                head(if self.locks() { 8 } else { 12 }, out);
                out.u16(bucket.0);
                encode_range(range, out);
            }
            Step::Guard { since, prefix, after, .. } => {
                head(10, out);
                out.u64(*since);
                out.u16(prefix.bucket.0);
                out.blob(&prefix.start);
                out.u64(after.0);
            }
            Step::Fill { changes, .. } => {
                head(9, out);
                computed::encode(changes, out);
            }
            Step::Check { reads, .. } => {
                head(1, out);
                encode_keys(reads, out);
            }
            Step::Prepare { coordinator, reads, changes, takes, .. } => {
                head(2, out);
                out.u64(coordinator.0);
                out.option(takes.as_ref(), |out, takes| encode_range(takes, out));
                encode_keys(reads, out);
                computed::encode(changes, out);
            }
            Step::Commit { reads, changes, others, gives, .. } => {
                head(3, out);
                out.option(gives.as_ref(), |out, gives| encode_range(gives, out));
                encode_keys(reads, out);
                computed::encode(changes, out);
                out.u32(others.len() as u32);
                others.iter().for_each(|shard| out.u64(shard.0));
            }
            Step::Resolve { committed, .. } => {
                head(4, out);
                out.bool(*committed);
            }
            Step::Ask { .. } => head(5, out),
            Step::Forget { .. } => head(6, out),
            Step::Release { .. } => head(7, out),
        }
    }

    /// The inverse of [`Step::encode`].
    pub fn decode(reader: &mut Reader) -> Result<Step, DecodeError> {
        let tag = reader.u8()?;
        let name = decode_name(reader)?;
        Ok(match tag {
            0 | 11 => {
                let held = if tag == 0 { 0 } else { reader.u32()? };
                let (since, exclusive) = (reader.u64()?, reader.bool()?);
                Step::Lock { name, since, exclusive, held, rows: decode_keys(reader)? }
            }
            1 => Step::Check { name, reads: decode_keys(reader)? },
            2 => Step::Prepare {
                name,
                coordinator: ShardId(reader.u64()?),
                takes: reader.option(decode_range)?,
                reads: decode_keys(reader)?,
                changes: computed::decode(reader)?,
            },
            8 => Step::LockRange {
                name,
                bucket: Bucket(reader.u16()?),
                range: decode_range(reader)?,
            },
            12 => Step::Empty { name, bucket: Bucket(reader.u16()?), range: decode_range(reader)? },
            10 => Step::Guard {
                name,
                since: reader.u64()?,
                prefix: Prefix { bucket: Bucket(reader.u16()?), start: reader.blob()? },
                after: Stamp(reader.u64()?),
            },
            9 => Step::Fill { name, changes: computed::decode(reader)? },
            3 => {
                let gives = reader.option(decode_range)?;
                let (reads, changes) = (decode_keys(reader)?, computed::decode(reader)?);
                let count = reader.count(8)?;
                let others = (0..count).map(|_| Ok(ShardId(reader.u64()?)));
                let others = others.collect::<Result<_, DecodeError>>()?;
                Step::Commit { name, reads, changes, others, gives }
            }
            4 => Step::Resolve { name, committed: reader.bool()? },
            5 => Step::Ask { name },
            6 => Step::Forget { name },
            7 => Step::Release { name },
            seen => return Err(DecodeError::unknown("step of a transaction", seen)),
        })
    }
}
