//! What the number of a shard says about it.

use base::{NodeId, ShardId};
use state::ShardKind;
use state::meta::GIVEN_FIRST;

/// The shard of the cluster's own records.
pub const META: ShardId = ShardId(1);
/// The shard that holds the sixteen default buckets.
pub const KV: ShardId = ShardId(2);
/// The shard of the coordination tree.
pub const TREE: ShardId = ShardId(3);
/// The shards that a cluster begins with.
pub(crate) const FOUNDING: [(ShardId, ShardKind); 3] =
    [(META, ShardKind::Meta), (KV, ShardKind::Kv), (TREE, ShardKind::Tree)];

/// Local shards have numbers from here on, far above all others.
const LOCAL_FIRST: u64 = 1 << 32;

/// The shard in which a node stores its replicas of leaderless buckets. The node is its only member.
pub(crate) fn local_shard(node: NodeId) -> ShardId {
    ShardId(LOCAL_FIRST + node.0)
}

/// Whether a shard is some node's local shard, which holds its replicas of leaderless buckets.
pub fn is_local(shard: ShardId) -> bool {
    shard.0 >= LOCAL_FIRST
}

/// Whether a shard was created while the cluster ran, for a bucket or a topic.
pub(crate) fn is_dynamic(shard: ShardId) -> bool {
    shard.0 > GIVEN_FIRST && !is_local(shard)
}
