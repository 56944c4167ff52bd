//! What this node knows about the cluster: the map, the shards' leaders and sizes, and where the
//! replicas of leaderless buckets are.
//!
//! [`Cluster`] holds that knowledge. A [`View`] combines it with the replicas on this node, which
//! know more about their own shards, and answers questions without changing anything.
//!
//! | file | what it is about |
//! | --- | --- |
//! | `cache` | which entries of the Meta shards the map has |
//! | `leaders` | which node leads a shard |
//! | `listing` | shards and plans as clients are shown them |
//! | `planning` | what the placement algorithm is shown |
//! | `members` | whether a node or a shard may change now |
//! | `rings` | the nodes of a key in a leaderless bucket |
//! | `stopping` | what stopping a node would cost |

mod cache;
mod leaders;
mod listing;
mod members;
mod planning;
mod rings;
mod stopping;

pub(crate) use cache::has_home;
pub(crate) use members::first_map;
pub(crate) use rings::GONE;

use crate::core::Core;
use crate::core::peer::{NodeLoad, Size};
use crate::core::shard_ids::is_dynamic;
use crate::replica::Store;
use base::{Index, NodeId, ShardId};
use cache::RangeCache;
use leaders::Leaders;
use planning::Places;
use rings::Rings;
use state::kv::Bucket;
use state::meta::ClusterMap;
use std::collections::{BTreeMap, BTreeSet};

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct Cluster {
    pub map: ClusterMap,
    /// The index of the `meta` shard's log that the map reflects.
    pub map_at: Index,
    /// Whether Root's map is that of the own replica, as it was when its delta was last taken.
    pub follows_replica: bool,
    pub cache: RangeCache,
    pub start_index: StartIndex,
    pub leaders: Leaders,
    pub sizes: BTreeMap<ShardId, Size>,
    /// What each node last reported about its machine.
    pub loads: BTreeMap<NodeId, NodeLoad>,
    /// For each leaderless bucket that was counted since the ring last changed: the parts that are
    /// still being handed over, and the nodes that may hold keys of each.
    pub locations: BTreeMap<Bucket, BTreeMap<u16, Vec<NodeId>>>,
    /// For each leaderless bucket, the owners that have yet to get keys since the ring changed.
    pub incomplete: BTreeMap<Bucket, BTreeSet<NodeId>>,
    /// In how many shards each draining node may still vote, according to the controller.
    pub shards_left: BTreeMap<NodeId, u64>,
    /// The nodes that have asked for a replica of the databases or of the tree.
    pub replica_requests: BTreeSet<(ShardId, NodeId)>,
    rings: Rings,
    places: Places,
}

/// An index that the `meta` shard's log reached after this process began. A map that is older may
/// predate what an earlier process of this node knew.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum StartIndex {
    #[default]
    Unknown,
    Asked,
    Known(Index),
}

/// See the [module](self).
#[derive(Clone, Copy)]
pub(crate) struct View<'a> {
    pub core: &'a Core,
    pub store: &'a Store,
    pub map: &'a ClusterMap,
    cluster: &'a Cluster,
}

impl View<'_> {
    pub fn size_of(&self, shard: ShardId) -> Size {
        self.cluster.size_of(shard)
    }
}

impl Cluster {
    pub fn view<'a>(&'a self, core: &'a Core, store: &'a Store) -> View<'a> {
        View { core, store, map: &self.map, cluster: self }
    }

    /// What the shard's leader last reported.
    pub fn size_of(&self, shard: ShardId) -> Size {
        self.sizes.get(&shard).copied().unwrap_or_default()
    }

    /// Whether the map lists a shard of a bucket or a topic.
    pub fn has_shard(&self, id: ShardId) -> bool {
        self.map.spans.contains_key(&id)
    }

    /// Whether a shard that the map does not list may still exist, in one of its gaps.
    pub fn lacks_entry(&self, id: ShardId) -> bool {
        self.map.has_gaps() && self.is_unlisted(id) && !self.cache.is_dropped(id)
    }

    fn is_unlisted(&self, id: ShardId) -> bool {
        is_dynamic(id) && id.0 <= self.map.given && !self.has_shard(id)
    }

    /// Whether a shard has been merged away, or dropped with its bucket or topic.
    pub fn was_dropped(&self, id: ShardId) -> bool {
        self.is_unlisted(id) && !self.lacks_entry(id)
    }
}
