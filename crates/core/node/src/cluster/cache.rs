//! The entries of the Meta shards that this node keeps in its map, and those that it waits for.
//!
//! The map is Root's, with some gaps filled. A cached entry needs no expiry: it passes through Root
//! whenever it changes, and this node follows Root. Only a node that has missed a flush, because it
//! was cut off or slow, cannot tell what has changed. It forgets all entries and looks them up again.

use super::Cluster;
use base::{Bytes, KeyRange, Mono, NodeId, ShardId};
use state::kv::Bucket;
use state::meta::{ClusterMap, Delta, Entry, FormerSpans, SpanRecord};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

/// How long a range is looked up and kept after it was last needed.
const HOLD: Duration = Duration::from_secs(5);
/// How many dropped shards are remembered.
const DROPPED_MAX: usize = 16_384;

/// A bucket, and the start and end of some of its positions.
type Positions = (Bucket, Bytes, Option<Bytes>);

/// See the [module](self).
#[derive(Debug, Default)]
pub(crate) struct RangeCache {
    /// Root's own map, if there are Meta shards.
    root: Option<ClusterMap>,
    /// The cached entries of other nodes' shards, oldest first.
    order: VecDeque<ShardId>,
    /// The positions that are to be looked up, and until when.
    wanted: BTreeMap<Positions, Mono>,
    /// The positions whose entries must stay, and until when.
    held: BTreeMap<Positions, Mono>,
    /// Shards about which the controller is to be asked.
    pub wanted_shards: BTreeSet<ShardId>,
    /// Shards that no longer exist, according to the controller.
    dropped: BTreeSet<ShardId>,
}

impl RangeCache {
    pub fn is_dropped(&self, shard: ShardId) -> bool {
        self.dropped.contains(&shard)
    }

    pub fn note_dropped(&mut self, shards: Vec<ShardId>) {
        if self.dropped.len() > DROPPED_MAX {
            self.dropped.clear();
        }
        self.dropped.extend(shards);
    }

    /// How many entries of other nodes' shards it has.
    pub fn len(&self) -> usize {
        self.order.len()
    }
}

impl Cluster {
    /// The map without the cached entries.
    pub fn root(&self) -> &ClusterMap {
        self.cache.root.as_ref().unwrap_or(&self.map)
    }

    /// Takes a newer map of Root, and keeps the cached entries that are still true. Returns the map
    /// as it was.
    pub fn follow_root(&mut self, root: ClusterMap, me: NodeId) -> ClusterMap {
        self.cache.root = root.has_meta_shards().then(|| root.clone());
        self.places.clear();
        let before = std::mem::replace(&mut self.map, root);
        let order = std::mem::take(&mut self.cache.order);
        let has_missed_changes = before.index.version < self.map.index.flushed;
        if self.map.has_gaps() && !has_missed_changes {
            for entry in order.iter().chain(before.spans.keys()).filter_map(|it| before.entry(*it))
            {
                self.cache_entry(&entry, me);
            }
        }
        before
    }

    /// Takes the records in which a newer map of Root differs. All cached entries stay.
    pub fn follow_delta(&mut self, root: &ClusterMap, delta: &Delta) -> FormerSpans {
        if let Some(known) = &mut self.cache.root {
            known.follow(root, delta);
        }
        self.map.follow(root, delta)
    }

    /// Adds an entry that is true in this map's version. Returns whether it was missing.
    pub fn cache_entry(&mut self, entry: &Entry, me: NodeId) -> bool {
        let is_new = self.map.fill_gap(entry);
        if is_new && !has_home(&entry.span, me) {
            self.cache.order.push_back(entry.span.shard);
        }
        is_new
    }

    /// Has the entry of a position looked up.
    pub fn want_position(&mut self, bucket: Bucket, position: &[u8], now: Mono) {
        let KeyRange { start, end } = single(position);
        self.cache.wanted.insert((bucket, start, end), now + HOLD);
    }

    /// Returns whether the entries of all these positions are known. The missing ones are looked up,
    /// and all are kept for a while.
    pub fn hold_range(&mut self, bucket: Bucket, range: &KeyRange, now: Mono) -> bool {
        if !self.map.has_meta_shards() {
            return true;
        }
        let positions = (bucket, range.start.clone(), range.end.clone());
        let is_known = self.map.first_gap(bucket, range).is_none();
        if !is_known {
            self.cache.wanted.insert(positions.clone(), now + HOLD);
        }
        self.cache.held.insert(positions, now + HOLD);
        is_known
    }

    /// The same for one position.
    pub fn hold_position(&mut self, bucket: Bucket, position: &[u8], now: Mono) {
        self.hold_range(bucket, &single(position), now);
    }

    /// The same for all buckets.
    pub fn hold_all(&mut self, now: Mono) -> bool {
        for bucket in Vec::from_iter(self.map.index.buckets.keys().copied()) {
            self.hold_range(Bucket(bucket), &KeyRange::all(), now);
        }
        !self.map.has_gaps()
    }

    pub fn wants_entries(&self) -> bool {
        !self.cache.wanted.is_empty()
    }

    /// Calls `look_up` with the first missing position of each range that is still wanted, until it
    /// returns false. Its last argument says whether more than that position is wanted.
    pub fn each_wanted(&mut self, now: Mono, mut look_up: impl FnMut(Bucket, Bytes, bool) -> bool) {
        let mut done = Vec::new();
        for (positions @ (bucket, start, end), until) in &self.cache.wanted {
            let range = KeyRange { start: start.clone(), end: end.clone() };
            let Some(position) = self.map.first_gap(*bucket, &range).filter(|_| now < *until)
            else {
                done.push(positions.clone());
                continue;
            };
            if !look_up(*bucket, position, range != single(start)) {
                break;
            }
        }
        done.iter().for_each(|positions| _ = self.cache.wanted.remove(positions));
    }

    /// Forgets the oldest entries beyond `capacity` that are neither held nor in use, and returns
    /// their shards.
    pub fn trim_cache(
        &mut self,
        capacity: usize,
        now: Mono,
        in_use: impl FnOnce() -> BTreeSet<ShardId>,
    ) -> Vec<ShardId> {
        self.cache.held.retain(|_, until| now < *until);
        if self.cache.order.len() <= capacity {
            return Vec::new();
        }
        let mut spared = in_use();
        for (bucket, start, end) in self.cache.held.keys() {
            let range = KeyRange { start: start.clone(), end: end.clone() };
            spared.extend(self.map.spans_in(*bucket, &range).map(|span| span.shard));
        }
        let (excess, mut trimmed) = (self.cache.order.len() - capacity, Vec::new());
        self.cache.order.retain(|shard| {
            let stays = trimmed.len() == excess || spared.contains(shard);
            trimmed.extend((!stays).then_some(*shard));
            stays
        });
        for shard in &trimmed {
            self.map.leave_gap(*shard);
            self.leaders.forget(*shard);
        }
        trimmed
    }
}

/// Whether a node has a replica of a shard, or is to have one.
pub(crate) fn has_home(span: &SpanRecord, node: NodeId) -> bool {
    span.copies.values().chain(span.leaving.values()).any(|(home, _)| *home == node)
}

fn single(position: &[u8]) -> KeyRange {
    KeyRange {
        start: Bytes::copy_from_slice(position),
        end: Some([position, &[0]].concat().into()),
    }
}

#[cfg(test)]
mod tests;
