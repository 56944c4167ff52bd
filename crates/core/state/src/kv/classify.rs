//! Whether a batch writes, blocks, or must be run by the leader alone.
//!
//! For a batch that contains Redis commands, the answers come from the table of commands.

use crate::keyspace::{Batch, Bucket, Op};
use base::Bytes;

impl Op {
    /// Whether the operation may change rows.
    pub fn writes(&self) -> bool {
        match self {
            Op::Get(_)
            | Op::GetMany(_)
            | Op::GetVersioned(_)
            | Op::Length(_)
            | Op::GetRange { .. }
            | Op::Lcs { .. }
            | Op::Exists(_)
            | Op::Type(_)
            | Op::TimeToLive(_)
            | Op::ExpiresAt(_)
            | Op::Versions(_)
            | Op::IdleTime(_)
            | Op::Encoding(_)
            | Op::Say(_) => false,
            Op::Set { .. }
            | Op::CompareAndSet { .. }
            | Op::SetMany { .. }
            | Op::GetDelete(_)
            | Op::GetExpire(..)
            | Op::Append(..)
            | Op::SetRange { .. }
            | Op::Add(..)
            | Op::AddDecimal(..)
            | Op::Delete(_)
            | Op::Expire(..)
            | Op::Rename { .. }
            | Op::Copy { .. }
            | Op::Flush
            | Op::FlushAll => true,
            Op::Command(args) => {
                crate::progress::note();
                crate::redis::writes(args)
            }
        }
    }

    /// Whether it may pick elements at random without changing anything.
    pub fn draws(&self) -> bool {
        matches!(self, Op::Command(args) if crate::redis::draws(args))
    }

    /// The bucket that must have room for the operation, as Redis' flag `denyoom` has it. A script is
    /// checked when it first writes.
    fn fills(&self, bucket: Bucket) -> Option<Bucket> {
        match self {
            Op::Command(args) => crate::redis::adds_data(args).then_some(bucket),
            op => op.plainly_fills(bucket),
        }
    }

    /// Whether the operation may take more space than it frees.
    pub fn grows(&self) -> bool {
        match self {
            Op::Command(args) => crate::redis::grows(args),
            Op::Delete(_) | Op::GetDelete(_) | Op::Flush | Op::FlushAll => false,
            Op::CompareAndSet { value, .. } => value.is_some(),
            op => op.writes(),
        }
    }

    /// Whether a full disk refuses the operation before it runs. A script is checked as it runs.
    pub fn needs_room(&self) -> bool {
        self.grows() && !matches!(self, Op::Command(args) if crate::redis::checks_disk(args))
    }
}

impl Batch {
    /// Whether the batch must enter the log.
    pub fn writes(&self) -> bool {
        self.ops.iter().any(|(_, op)| op.writes())
    }

    /// The caches that must have room for the batch.
    pub fn fills(&self) -> impl Iterator<Item = Bucket> {
        self.ops.iter().filter_map(|(bucket, op)| op.fills(*bucket))
    }

    /// Whether it runs a script or a function.
    pub fn has_script(&self) -> bool {
        let is_script = |op: &Op| matches!(op, Op::Command(args) if crate::redis::is_script(args));
        self.ops.iter().any(|(_, op)| is_script(op))
    }

    /// Whether the leader must run the batch and log the rows that changed, instead of logging the
    /// batch: it writes, and has a command or a condition in it that replicas can't deal with.
    pub fn computed(&self) -> bool {
        let command = |(_, op): &(Bucket, Op)| matches!(op, Op::Command(_));
        (self.has_ranges() || self.ops.iter().any(command)) && self.writes()
    }

    /// Whether a command of the batch may pick elements at random without changing anything.
    pub fn draws(&self) -> bool {
        self.ops.iter().any(|(_, op)| op.draws())
    }

    /// The line in which it waits while it is blocked; see [`crate::redis::wait_line`].
    pub fn wait_line(&self) -> Option<Bytes> {
        self.ops.iter().find_map(|(_, op)| match op {
            Op::Command(args) => crate::redis::wait_line(args),
            _ => None,
        })
    }

    /// Whether it is one blocking command that changes nothing, such as `XREAD`.
    pub fn only_waits(&self) -> bool {
        let reads = |op: &Op| matches!(op, Op::Command(args) if crate::redis::only_waits(args));
        self.patient() && self.ops.iter().any(|(_, op)| reads(op))
    }

    /// Whether it is one command that may answer [`Outcome::Wait`].
    pub fn blocks(&self) -> bool {
        let blocks = |op: &Op| matches!(op, Op::Command(args) if crate::redis::blocks(args));
        self.patient() && self.ops.iter().any(|(_, op)| blocks(op))
    }
}
