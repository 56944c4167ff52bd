//! What a node must know about a call before it executes it.
//!
//! [`Call::describe`] is the one place that says this, and its match has no wildcard. A new call
//! therefore does not compile until it has a route, an access and a retry rule.

use crate::{Call, log, tree, watch};
use base::ShardId;
use state::kv::Batch;
use state::kv::scan::WalkRequest;
use state::two_phase::Step;

/// Where a call goes, what it changes and costs, and how it may be retried.
#[derive(Clone, Copy, Debug)]
pub struct Description<'a> {
    /// Where it goes.
    pub route: Route<'a>,
    /// What it changes.
    pub access: Access<'a>,
    /// What a node may do if it was not executed.
    pub retry: Retry,
}

/// Where a call goes.
#[derive(Clone, Copy, Debug)]
pub enum Route<'a> {
    /// The node that receives it answers it, or works for it.
    Node,
    /// The shard of the cluster's own records.
    Meta,
    /// The shard of the sixteen databases.
    Databases,
    /// The shard of the coordination tree.
    Tree,
    /// This shard.
    Shard(ShardId),
    /// The shards that have the keys of a batch.
    Keys(&'a Batch),
    /// The same for a batch in a session, whose keys must be in the sixteen databases.
    SessionKeys(&'a Batch),
    /// The shards of the bucket that is scanned.
    Scan(&'a WalkRequest),
    /// The shards of the bucket that is watched.
    Watch(&'a watch::Watch),
    /// The shard of a log.
    Log(&'a log::Call),
}

/// What a call changes.
#[derive(Clone, Copy, Debug)]
pub enum Access<'a> {
    /// Nothing.
    Read,
    /// Something that a full disk or full memtables must not hold up.
    Control,
    /// One small row, which may be new.
    Row,
    /// Whatever the batch writes, which may be nothing.
    Batch(&'a Batch),
    /// The same, and the session's record of the answer.
    SessionBatch(&'a Batch),
    /// A topic's partition.
    Log(&'a topic_log::Write),
    /// Whatever this step of a transaction writes.
    Step(&'a Step),
    /// The coordination tree.
    Tree(&'a state::tree::Command),
}

/// How a node sends a call again that a former leader did not execute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retry {
    /// Only if no later request of its connection is in flight.
    Alone,
    /// Together with the later requests of its connection, in their order.
    InOrder,
    /// The same. If it writes, its log entry also has a receipt, which tells its outcome after a
    /// failover.
    WithReceipt,
}

impl Call {
    /// A step of a transaction that is not essential.
    pub fn step(shard: ShardId, step: Step) -> Call {
        Call::TwoPhase { shard, step: Box::new(step), is_essential: false }
    }

    /// See [`Description`].
    #[inline]
    pub fn describe(&self) -> Description<'_> {
        use {Access as A, Retry::*, Route as R};
        let (route, access, retry) = match self {
            Call::Kv(batch) => (R::Keys(batch), A::Batch(batch), WithReceipt),
            Call::Once { batch, .. } => {
                (R::SessionKeys(batch), A::SessionBatch(batch), WithReceipt)
            }
            Call::Walk(walk) => (R::Scan(walk), A::Read, InOrder),
            Call::Watch(watch) => (R::Watch(watch), A::Read, InOrder),
            Call::Id(_) | Call::SessionOpen { .. } => (R::Databases, A::Row, WithReceipt),
            Call::SessionClose { .. } => (R::Databases, A::Control, WithReceipt),
            Call::HashMark => (R::Databases, A::Control, Alone),
            Call::Register(_) | Call::NodeReplace { .. } | Call::Members(_) => {
                (R::Meta, A::Control, Alone)
            }
            Call::Transfer { shard, .. } => (R::Shard(*shard), A::Control, Alone),
            Call::Mark { shard } => (R::Shard(*shard), A::Control, InOrder),
            Call::Inquiry(inquiry) => (R::Shard(inquiry.shard), A::Read, InOrder),
            Call::TwoPhase { shard, step, .. } => (R::Shard(*shard), A::Step(step), WithReceipt),
            Call::Log(call) => (R::Log(call), call.write().map_or(A::Read, A::Log), WithReceipt),
            Call::Tree(call) => match &**call {
                tree::Call::Command(command) => (R::Tree, A::Tree(command), Alone),
                tree::Call::Sync => (R::Tree, A::Read, Alone),
                // The others concern the connection's own state at the tree's host.
                _ => (R::Tree, A::Control, Alone),
            },
            Call::Status | Call::Channel(_) | Call::Token(_) => (R::Node, A::Read, Alone),
            Call::Leaderless(ask) if !ask.writes() => (R::Node, A::Read, Alone),
            Call::Leaderless(_) | Call::LeaderlessStep(_) | Call::Ids { .. } => {
                (R::Node, A::Control, Alone)
            }
        };
        Description { route, access, retry }
    }

    /// Whether a full disk takes it although it [grows](Description::grows).
    pub fn is_essential(&self) -> bool {
        match self {
            Call::Kv(batch) => batch.is_essential(),
            Call::TwoPhase { is_essential, .. } => *is_essential,
            _ => false,
        }
    }
}

impl Description<'_> {
    /// Whether it may change something. If not, repeating or losing it does no harm.
    #[inline]
    pub fn writes(&self) -> bool {
        match self.access {
            Access::Read => false,
            Access::Batch(batch) => batch.writes(),
            Access::Step(step) => step.writes(),
            Access::Control
            | Access::Row
            | Access::SessionBatch(_)
            | Access::Log(_)
            | Access::Tree(_) => true,
        }
    }

    /// Whether it may take more space than it frees.
    pub fn grows(&self) -> bool {
        match self.access {
            Access::Read | Access::Control => false,
            Access::Row => true,
            Access::Batch(batch) | Access::SessionBatch(batch) => {
                batch.ops.iter().any(|(_, op)| op.grows())
            }
            Access::Log(write) => write.grows(),
            Access::Step(step) => step.grows(),
            Access::Tree(command) => command.grows(),
        }
    }

    /// Whether a full disk refuses it before it runs.
    pub fn needs_room(&self) -> bool {
        match self.access {
            Access::Batch(batch) => batch.ops.iter().any(|(_, op)| op.needs_room()),
            _ => self.grows(),
        }
    }

    /// Whether it puts rows into memtables for a client, so that it must wait while they are full.
    pub fn fills_memtables(&self) -> bool {
        match self.access {
            Access::Read | Access::Control => false,
            Access::Batch(batch) => batch.writes(),
            Access::Step(step) => step.grows(),
            Access::Row | Access::SessionBatch(_) | Access::Log(_) | Access::Tree(_) => true,
        }
    }

    /// About how much work it is. A `SET` of a few bytes costs 1.
    pub fn cost(&self) -> usize {
        1 + match self.access {
            Access::Batch(batch) | Access::SessionBatch(batch) => {
                batch.cost() as usize / 2 + batch.bytes() / 1024
            }
            Access::Log(write) => write.bytes() / 1024,
            Access::Read | Access::Control | Access::Row | Access::Step(_) | Access::Tree(_) => 0,
        }
    }

    /// Whether it may wait until somebody else writes.
    pub fn blocks(&self) -> bool {
        matches!(self.route, Route::Keys(batch) if batch.blocks())
            || matches!(self.route, Route::Watch(_))
    }

    /// Whether it only waits and takes nothing, so that it is safe to repeat.
    pub fn only_waits(&self) -> bool {
        matches!(self.route, Route::Keys(batch) if batch.only_waits())
    }
}
