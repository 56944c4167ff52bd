//! What a task's request is for. The node uses it to hand the answer back.

use super::{split, transaction};
use crate::core::Origin;
use api::failover::Inquiry;
use base::{ConnId, Key, ShardId};
use state::two_phase::TransactionId;

/// The purpose of a request to a shard's leader. The numbers identify a job within its task.
#[derive(Debug)]
pub(crate) enum Purpose {
    Transaction(u64, transaction::Phase),
    /// A participant is told that a transaction has committed.
    Settle(TransactionId),
    /// The coordinator is asked for the outcome of a transaction that this participant has prepared.
    Outcome(TransactionId, ShardId),
    Sum(u64),
    Watch(u64),
    Scan(u64),
    /// The second number is the name of the attempt.
    SnapshotRead(u64, u64),
    /// The end of the tree's pause for a client's snapshot.
    ResumeTree(Origin),
    ChangedKeys(u64),
    /// A step in moving one batch of keys to this shard.
    Split(ShardId, TransactionId, split::SplitStep),
    /// The size of a shard.
    Measure,
    /// The `meta` shard is asked to split this shard at this key.
    SplitPoint(ShardId, Key),
    /// An index of the `meta` shard's log that is newer than this process.
    StartIndex,
    /// The newest version of the map, for a client's question.
    Catalog(u64),
    /// The controller's answer to a client's question about all shards.
    Listing(u64),
    /// A client's bulky request, with its size in bytes.
    Bulky(ConnId, u64, usize),
    /// The lone writes of these clients, in this order.
    Joint(Vec<(ConnId, u64)>),
    /// The outcome of a forwarded write.
    Inquiry(Inquiry),
    /// Nobody waits for the answer.
    Nothing,
}
