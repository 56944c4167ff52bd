//! What clients want of buckets without a leader, and of all buckets at once.

use base::{Bytes, NodeId};
use state::kv::scan::WalkRequest;
use state::kv::{Bucket, Op};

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
    /// How many replicas this node holds of a bucket's keys.
    Held(Bucket),
    /// A view of all shards that have a leader, as of one moment. Answers its name; then of each shard its
    /// number, the node whose view it is, and its bucket, 0 for all databases.
    SnapshotStep,
    /// What that node has of it: [`SnapshotStep`](state::kv::scan::SnapshotStep).
    Of(NodeId, WalkRequest),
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
