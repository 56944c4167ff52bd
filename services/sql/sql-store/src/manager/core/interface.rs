//! What the core is told, and what it asks for.
//!
//! A job names the input that ends it. A task that finds the manager replaced stops it instead.

use super::reclaim_roster::ReclaimRoster;
use super::records::{BatchWrite, HeadWrite, Proposal};
use super::redo::Redo;
use crate::layout::positions::Positions;
use crate::layout::slots::SlotShards;
use crate::layout::{HolderId, Reserved, Staged};
use crate::manager::locks::{CallId, Question, Spill, StoredLocks};
use crate::message::{Body, Reply, Request};
use crate::{KeyRange, Mode};
use bytes::Bytes;
use handle::db::Version;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Input {
    /// It gets one [`Effect::Reply`], unless its caller hangs up.
    Call(CallId, Request),
    Hangup(CallId),
    /// The deadline may have passed.
    Tick,
    Yielded,
    /// The batch is durable, and its slot has this version.
    BatchWritten(Box<BatchWrite>, Version),
    /// The batch will never be written.
    BatchFailed(Proposal, BatchFailure),
    ShardsSeen(SlotShards),
    /// With the positions, if they are known to be stored.
    ApplierStarted(Option<Positions>),
    /// With the cluster's time.
    Staged(Result<Staged, String>, u64),
    /// All versions with this reserved timestamp are in their shards.
    StepsWritten(u64),
    ClockRead(u64),
    HeadWritten,
    /// Nothing was written, and the same write would fail again.
    HeadRefused(String),
    /// These positions are stored. The ranges that have `failed` stay where they were.
    Applied {
        reached: Positions,
        attempted: u64,
        failed: Vec<KeyRange>,
    },
    /// With the number of redo records that the round has deleted.
    RoundEnded(usize),
    /// The collector has nothing to do. All garbage up to this horizon is gone, if there is one.
    CollectorIdle(Option<u64>),
    /// Every node has answered since the takeover.
    NodesAnswered,
    EpochRead(Epoch),
    CounterRead(CallId, Bytes, Result<u64, String>),
    /// Without locks if the node has not answered.
    Conflicts(CallId, Spill, Option<Vec<(Bytes, Mode)>>),
    OutcomeFound(CallId, Reply),
    /// Whether it is known to be stored.
    RosterStored(bool),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Effect {
    Reply(CallId, Reply),
    /// Let the node's other tasks run first. Ends with [`Input::Yielded`].
    Yield,
    /// Ends with [`Input::BatchWritten`] or [`Input::BatchFailed`], after all batches before it.
    WriteBatch(Proposal),
    Writer(WriterJob),
    /// Gives [`Input::Applied`] if it has stored positions, and ends with [`Input::RoundEnded`].
    Apply(Plan),
    /// With a horizon if there may be garbage. Ends with [`Input::CollectorIdle`].
    Collect(Option<u64>),
    Errand(Errand),
    Count(Count),
    /// Another manager must take over. The core takes no further input.
    Stop,
}

/// At most one is under way.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum WriterJob {
    /// Ends with [`Input::HeadWritten`] or [`Input::HeadRefused`].
    Write { write: Box<HeadWrite>, publishes: bool },
    /// Store the chunks and the locks of a large transaction. Ends with [`Input::Staged`].
    Stage { holder: HolderId, body: Body, locks: Option<Box<StoredLocks>> },
    /// Ends with [`Input::ClockRead`].
    ReadClock,
}

/// The jobs that wait for no other.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Errand {
    /// Ends with [`Input::EpochRead`].
    ReadEpoch,
    /// Ends with [`Input::CounterRead`].
    ReadCounter(CallId, Bytes),
    /// Ends with [`Input::Conflicts`].
    Ask(CallId, Question),
    /// Search the records between two timestamps for a commit. Ends with [`Input::OutcomeFound`].
    FindOutcome { call: CallId, holder: HolderId, since: u64, until: u64 },
    /// With the keys whose earlier versions nobody reads. Ends with [`Input::StepsWritten`].
    WriteSteps(Reserved, Vec<KeyRange>),
    /// Store that the shards have come this far. Ends with [`Input::ApplierStarted`].
    StartApplier(Positions),
    /// Delete the stored locks of a large transaction. Nothing waits for that.
    DiscardLocks(HolderId),
    /// Ends with [`Input::RosterStored`].
    StoreRoster(ReclaimRoster),
}

/// What a round of the applier is to do.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Plan {
    /// Of the versions up to this timestamp, each key needs only the last.
    pub floor: u64,
    /// The position for all keys, and that with the keys of large transactions.
    pub general: u64,
    pub target: Positions,
    pub applied: Positions,
    pub batches: Vec<Redo>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum BatchFailure {
    /// Small writes can replace large values. In steps, they fit.
    TooLarge,
    /// Another attempt may succeed.
    Passing(String),
    Lasting(String),
}

/// Whose the stored epoch is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Epoch {
    Own,
    Replaced,
    Unreadable,
}

/// What the metrics count.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Count {
    Call,
    Commit,
    Batch,
    LockWait,
    Deadlock,
}
