//! One node's replica of a key in a leaderless bucket.
//!
//! Each node keeps these replicas in a shard of which it is the only member, so they get the same log,
//! tables and recovery as all other rows. A key's row holds its concurrent writes with their version
//! vector ([`Versions`]), and every command is an operation on those:
//!
//! ```text
//! SET, DEL            replace the writes that this replica has seen; concurrent ones stay as siblings
//! INCR                changes this node's own share of the sum, so no increment is lost
//! SADD, HSET, ...     replace only that member or field; an add wins over a concurrent remove
//! ```
//!
//! The shard answers with the key's new state, and the client's node sends that to the other replicas as a
//! [`Step::Merge`]. That node also chooses the replicas and counts the quorum (`node/tasks/leaderless/`).
//!
//! A replica writes under an actor ID that it drew when it was created ([`StoredReplica`]). A node that has
//! deleted a replica no longer knows its earlier writes, so a new one must not reuse the ID.
//!
//! Deleted keys leave [`tombstones`], and a [`merkle`] tree lets two nodes find the keys in which they differ.

mod commands;
pub mod merkle;
mod parts;
pub mod register;
pub mod tombstones;
mod value;

pub use parts::{Join, Parts};
pub use value::Holds;

use crate::changes::{Change, Changes, RowKey};
use crate::executor::CommandError;
use crate::keyspace::row::{self, Kind, Row};
use crate::keyspace::{Answer, Batch, Bucket, BucketKind, Op, Outcome, Rows};
use crate::redis::errors::too_large;
use algorithms::paxos::{Acceptor, Ballot, Register};
use algorithms::versions::{Dot, Versions};
use base::checksum::hash64;
use base::codec::{DecodeError, Reader, Writer};
use base::{Bytes, Key, Stamp};

/// All that a client's write may leave in a key, in bytes.
pub const BYTES_MAX: usize = 1 << 20;

/// Whether a bucket has no leader.
pub fn is_leaderless(bucket: Bucket) -> bool {
    matches!(bucket.kind(), BucketKind::Leaderless | BucketKind::Paxos)
}

/// Whether the replicas of a bucket's keys agree on every change.
pub fn agrees(bucket: Bucket) -> bool {
    bucket.kind() == BucketKind::Paxos
}

/// What is done to one replica.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Step {
    /// A client's operation on one key. Answers what the client gets, and all that the replica holds then.
    Do {
        /// The node's life; its own shard puts it here.
        node: u64,
        /// What other replicas hold, as [`Versions`]; empty if nobody was asked.
        seen: Bytes,
        /// The operation.
        batch: Batch,
    },
    /// Takes in what another replica holds.
    Merge {
        /// The node's life; its own shard puts it here.
        node: u64,
        /// The key's bucket.
        bucket: Bucket,
        /// The key.
        key: Key,
        /// [`Versions`], encoded.
        versions: Bytes,
    },
    /// Forgets the key, if its replica still has this sum ([`merkle::of`]): others have it, or all know that it
    /// was deleted.
    Forget {
        /// The key's bucket.
        bucket: Bucket,
        /// The key.
        key: Key,
        /// The sum.
        sum: u64,
    },
    /// A proposer wants to be listened to. Answers 1 and what was accepted, or 0 and who is listened to.
    Prepare {
        /// The key's bucket.
        bucket: Bucket,
        /// The key.
        key: Key,
        /// Its ballot.
        ballot: Ballot,
    },
    /// A proposer wants this to be the value. Answers 1, or 0 and who is listened to.
    Accept {
        /// The key's bucket.
        bucket: Bucket,
        /// The key.
        key: Key,
        /// Its ballot.
        ballot: Ballot,
        /// The value, with how it came to be.
        register: Register,
    },
}

impl Step {
    /// The key's place.
    fn place(&self) -> Option<(Bucket, &Key)> {
        match self {
            Step::Do { batch, .. } => {
                let (bucket, op) = batch.ops.first()?;
                Some((*bucket, parts::key_of(op)?))
            }
            Step::Merge { bucket, key, .. }
            | Step::Forget { bucket, key, .. }
            | Step::Prepare { bucket, key, .. }
            | Step::Accept { bucket, key, .. } => Some((*bucket, key)),
        }
    }

    /// The rows that it must be given.
    pub fn reads(&self) -> Vec<RowKey> {
        let Some((bucket, key)) = self.place() else { return Vec::new() };
        if agrees(bucket) {
            return vec![row::place(bucket, key)];
        }
        [row::place(bucket, key)].into_iter().chain(merkle::places(bucket, key)).collect()
    }

    /// The key's bucket.
    pub fn bucket(&self) -> Bucket {
        self.place().map_or(Bucket(0), |(bucket, _)| bucket)
    }

    /// The life of the node whose replica it is.
    fn node(&self) -> u64 {
        match self {
            Step::Do { node, .. } | Step::Merge { node, .. } => *node,
            Step::Forget { .. } | Step::Prepare { .. } | Step::Accept { .. } => 0,
        }
    }

    /// The node's own shard says whose replica it is.
    pub fn is_of(&mut self, life: u64) {
        if let Step::Do { node, .. } | Step::Merge { node, .. } = self {
            *node = life;
        }
    }

    /// Whether it takes more space than it frees.
    pub fn grows(&self) -> bool {
        match self {
            Step::Do { batch, .. } => batch.ops.iter().any(|(_, op)| op.grows()),
            Step::Merge { .. } | Step::Accept { .. } => true,
            Step::Forget { .. } | Step::Prepare { .. } => false,
        }
    }

    /// About how many bytes it takes.
    pub fn bytes(&self) -> usize {
        32 + match self {
            Step::Do { batch, seen, .. } => batch.bytes() + seen.len(),
            Step::Merge { key, versions, .. } => key.len() + versions.len(),
            Step::Forget { key, .. } | Step::Prepare { key, .. } => key.len(),
            Step::Accept { key, register, .. } => 160 + key.len() + register.value.len(),
        }
    }

    /// Appends the step to `out`.
    pub fn encode(&self, out: &mut Writer) {
        match self {
            Step::Do { node, seen, batch } => {
                out.u8(1);
                out.u64(*node);
                out.blob(seen);
                batch.encode(out);
            }
            Step::Merge { node, bucket, key, versions } => {
                out.u8(2);
                out.u64(*node);
                out.u16(bucket.0);
                out.blob(key);
                out.blob(versions);
            }
            Step::Forget { bucket, key, sum } => {
                out.u8(3);
                out.u16(bucket.0);
                out.blob(key);
                out.u64(*sum);
            }
            Step::Prepare { bucket, key, ballot } => {
                out.u8(4);
                out.u16(bucket.0);
                out.blob(key);
                ballot.encode(out);
            }
            Step::Accept { bucket, key, ballot, register } => {
                out.u8(5);
                out.u16(bucket.0);
                out.blob(key);
                ballot.encode(out);
                register.encode(out);
            }
        }
    }

    /// The inverse of [`Step::encode`].
    pub fn decode(r: &mut Reader) -> Result<Step, DecodeError> {
        Ok(match r.u8()? {
            1 => Step::Do { node: r.u64()?, seen: r.blob()?, batch: Batch::decode(r)? },
            2 => Step::Merge {
                node: r.u64()?,
                bucket: Bucket(r.u16()?),
                key: r.blob()?,
                versions: r.blob()?,
            },
            3 => Step::Forget { bucket: Bucket(r.u16()?), key: r.blob()?, sum: r.u64()? },
            4 => Step::Prepare {
                bucket: Bucket(r.u16()?),
                key: r.blob()?,
                ballot: Ballot::decode(r)?,
            },
            5 => Step::Accept {
                bucket: Bucket(r.u16()?),
                key: r.blob()?,
                ballot: Ballot::decode(r)?,
                register: Register::decode(r)?,
            },
            seen => return Err(DecodeError::unknown("step of a copy", seen)),
        })
    }
}

/// What a replica's row holds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredReplica {
    /// The name that this replica writes under.
    pub actor: u64,
    /// [`Versions`], encoded.
    pub versions: Bytes,
}

impl StoredReplica {
    /// The row's value, read.
    pub fn read(value: Bytes) -> Result<StoredReplica, DecodeError> {
        let mut r = Reader::new(value);
        Ok(StoredReplica { actor: r.u64()?, versions: r.rest() })
    }

    fn write(&self) -> Bytes {
        let mut out = Writer::with_capacity(8 + self.versions.len());
        out.u64(self.actor);
        out.raw(&self.versions);
        out.finish()
    }
}

/// Applies a step under its entry's stamp.
pub fn apply(stamp: Stamp, step: &Step, rows: &dyn Rows, changes: &mut Changes) -> Outcome {
    let Some((bucket, key)) = step.place() else {
        return outcome_of(error("ERR it names no key".into()));
    };
    let place = row::place(bucket, key);
    if let Step::Prepare { ballot, .. } | Step::Accept { ballot, .. } = step {
        return accept(stamp, *ballot, step, (place, rows), changes);
    }
    let damaged = |error| panic!("copy of {key:?} in bucket {}: {error}", bucket.0);
    let row = rows.get(&place).map(|row| Row::of_table(&place, row).value);
    let row = row.map(|value| StoredReplica::read(value).unwrap_or_else(damaged));
    let held = row.as_ref().map(|row| row.versions.clone());
    let before = held.clone().map_or_else(Versions::default, |held| {
        Versions::decode(held).unwrap_or_else(|error| panic!("copy of {key:?}: {error}"))
    });
    let mut after = before.clone();
    // Nobody draws the same one: it has the node's life and a moment of its shard in it.
    let actor = row.map_or_else(|| hash64(&stamp.0.to_le_bytes(), step.node()), |row| row.actor);
    let answer = match step {
        Step::Do { seen, batch, .. } => {
            let dot = Dot { at: stamp.0, actor };
            if let Ok(seen) = Versions::decode(seen.clone()) {
                after.merge(&seen);
            }
            match commands::write(&batch.ops[0].1, &mut after, dot, stamp.millis()) {
                Ok(answer) => answer,
                Err(wrong) => return outcome_of(error(wrong)),
            }
        }
        Step::Merge { versions, .. } => match Versions::decode(versions.clone()) {
            Ok(other) => {
                after.merge(&other);
                Answer::Done
            }
            Err(_) => return outcome_of(error("ERR versions that this version can't read".into())),
        },
        Step::Forget { sum, .. } => {
            if let Some(held) = held.filter(|held| merkle::of(key, held) == *sum) {
                changes.push(Change::Delete(place));
                changes.push(Change::Delete(tombstones::place(bucket, key)));
                merkle::change(bucket, key, (Some(&held), None), stamp, rows, changes);
            }
            return outcome_of(Answer::Done);
        }
        Step::Prepare { .. } | Step::Accept { .. } => unreachable!("an acceptor does these"),
    };
    let value = after.encode();
    // What was written on either side of a network partition must meet, however large it is together.
    if value.len() > BYTES_MAX && matches!(step, Step::Do { .. }) && step.grows() {
        return outcome_of(error(too_large(
            "all that the key holds",
            value.len() as u64,
            BYTES_MAX as u64,
        )));
    }
    if held.as_ref() != Some(&value) && (held.is_some() || after != Versions::default()) {
        merkle::change(bucket, key, (held.as_ref(), Some(&value)), stamp, rows, changes);
        tombstones::change((bucket, key), (&before, &after), stamp, changes);
        let value = StoredReplica { actor, versions: value.clone() }.write();
        let row = Row { stamp, expires_at_ms: None, kind: Kind::String, value };
        changes.push(Change::Put(place, row.encode()));
    }
    Outcome::Answers(vec![answer, Answer::Bytes(value)])
}

/// What a replica of a key holds whose replicas agree.
pub fn acceptor(value: Bytes) -> Result<Acceptor, DecodeError> {
    Acceptor::decode(&mut Reader::new(value))
}

/// An acceptor's part in an agreement.
fn accept(
    stamp: Stamp,
    ballot: Ballot,
    step: &Step,
    (place, rows): (RowKey, &dyn Rows),
    changes: &mut Changes,
) -> Outcome {
    let held = rows.get(&place).map(|row| Row::of_table(&place, row).value);
    let damaged = |error| panic!("copy {:?}: {error}", place.key);
    let mut holds = held.map_or_else(Acceptor::default, |it| acceptor(it).unwrap_or_else(damaged));
    let mut out = Writer::new();
    holds.encode(&mut out);
    let before = out.finish();
    let outcome = match step {
        Step::Accept { register, .. } => holds.accept(ballot, register.clone()),
        _ => holds.prepare(ballot),
    };
    let (number, told) = match outcome {
        Ok(()) => {
            let mut out = Writer::new();
            holds.encode(&mut out);
            let (expires_at_ms, kind, value) = (None, Kind::String, out.finish());
            let row = Row { stamp, expires_at_ms, kind, value };
            changes.push(Change::Put(place, row.encode()));
            (1, before)
        }
        Err(above) => {
            let mut out = Writer::new();
            above.encode(&mut out);
            (0, out.finish())
        }
    };
    Outcome::Answers(vec![Answer::Integer(number), Answer::Bytes(told)])
}

/// What a client's reading operation on one key answers, given all that the replicas which were asked hold.
pub fn read(op: &Op, versions: &Versions, now_ms: u64) -> Answer {
    commands::read(op, versions, now_ms).unwrap_or_else(error)
}

fn error(wrong: CommandError) -> Answer {
    Answer::Error(wrong.into_bytes())
}

fn outcome_of(answer: Answer) -> Outcome {
    Outcome::Answers(vec![answer])
}

#[cfg(test)]
mod tests;
