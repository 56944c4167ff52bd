//! What clients want of buckets without a leader, and of all buckets at once.

use base::{Bytes, KeyRange, NodeId, ShardId};
use state::kv::scan::WalkRequest;
use state::kv::{Bucket, Op};
use std::collections::BTreeMap;

/// What a client wants of them. Answers are as those of [`Call::Kv`](super::Call::Kv).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ask {
    /// An operation.
    Do {
        /// The bucket.
        bucket: Bucket,
        /// What to do.
        op: Op,
        /// How many replicas must answer.
        quorum: Quorum,
    },
    /// A walk over a bucket's keys; answered as [`Call::Walk`](super::Call::Walk).
    Walk(WalkRequest),
    /// Number and name of the bucket with this name or number.
    Find(Bytes),
    /// All buckets.
    List,
    /// All shards of buckets that have their own.
    Shards,
    /// What should move among them, and why.
    Plan,
    /// The way through the index to the shard that has a key.
    Locate(Bucket, Bytes),
    /// The shards of a range of an ordered bucket, as far as this node's map knows them. Answers
    /// for each, in order, a list of its first key in the range, its leader or nil, its bytes,
    /// and its number, its own first key and its end, or nil for each.
    ShardsOf(Bucket, KeyRange),
    /// How many replicas this node holds of a bucket's keys.
    Held(Bucket),
    /// A view of all shards that have a leader, as of one moment. Answers its name; then of each shard its
    /// number, the node whose view it is, and its bucket, 0 for all databases. If more shards have
    /// paused, a list follows with the name and the end of each log among them.
    Snapshot(AlsoPaused),
    /// Ends the pause of the tree for the snapshot with this name. Answers 1 if it has lasted until
    /// now, and otherwise 0.
    ResumeTree(u64),
    /// What that node has of it: [`SnapshotStep`](state::kv::scan::SnapshotStep).
    Of(NodeId, WalkRequest),
    /// The keys that these shards of a bucket have changed after these versions, or else only the
    /// versions of all its shards. Answers of each shard its number, its next version, and a list of
    /// keys, each with the size of its string or with nil for a collection. A shard that does not
    /// remember all its changes is left out.
    ChangedKeys(Bucket, Option<BTreeMap<ShardId, u64>>),
}

/// The shards without keys that pause for a snapshot too, once all nodes support that.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct AlsoPaused {
    /// All logs.
    pub logs: bool,
    /// The tree, which stays paused until [`Ask::ResumeTree`], or for about so many milliseconds.
    pub tree_ms: Option<u64>,
}

impl Ask {
    /// Whether it may change anything.
    pub fn writes(&self) -> bool {
        matches!(self, Ask::Do { op, .. } if op.writes())
    }
}

/// How many replicas must answer; 0: as many as the bucket says.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Quorum {
    /// A read.
    pub read: u8,
    /// A write.
    pub write: u8,
}
