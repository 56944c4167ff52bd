//! Merges: a shard gives all its keys to its lower neighbor, and is then removed.
//!
//! Until the end, the map routes the keys to the shard that gives them, which says which have moved.
//! A shard takes part in one split or merge at a time.
//!
//! The shards that a hashed bucket was created with are never merged away. Its creator asked for
//! that many, and only shards that came from a split know their bounds exactly.

use super::pack::encoded;
use super::{Answer, ClusterMap, SpanRecord, TAG_MERGE, place};
use crate::changes::{Change, Changes};
use crate::keyspace::Bucket;
use crate::keyspace::sharded::{even_starts, is_ordered};
use base::{Bytes, ShardId};
use std::collections::BTreeSet;

/// The apply level from which on shards are merged.
const MERGES_LEVEL: u32 = 12;

impl ClusterMap {
    /// Whether a shard gives or receives keys in a split or a merge.
    pub fn is_resizing(&self, shard: ShardId) -> bool {
        let splits = |heir: &ShardId| *heir == shard || self.spans[heir].from == Some(shard);
        self.moving.iter().any(splits)
            || self.merges.iter().any(|(from, into)| *from == shard || *into == shard)
    }

    /// The shard that is being merged into this one.
    pub fn merging_into(&self, shard: ShardId) -> Option<ShardId> {
        self.merges.iter().find(|(_, into)| **into == shard).map(|(from, _)| *from)
    }

    /// The neighbors in a bucket whose boundary a merge may remove: the lower one, then the upper.
    pub fn mergeable(&self, bucket: u16) -> impl Iterator<Item = (&SpanRecord, &SpanRecord)> {
        let fixed: BTreeSet<Bytes> = match is_ordered(Bucket(bucket)) {
            true => BTreeSet::new(),
            false => {
                even_starts(self.made_with(bucket) as u16).into_iter().map(Bytes::from).collect()
            }
        };
        let neighbors = self.spans_of(bucket).zip(self.spans_of(bucket).skip(1));
        neighbors.filter(move |(lower, upper)| {
            !fixed.contains(&upper.start) && self.shard_before(upper) == Some(lower.shard)
        })
    }

    pub(super) fn begin_merge(
        &mut self,
        shard: ShardId,
        changes: &mut Changes,
    ) -> Result<(), Answer> {
        let invalid = |why| Err(Answer::Invalid(why));
        if self.apply_level < MERGES_LEVEL {
            return invalid("apply level: the cluster needs a newer version");
        }
        let Some(span) = self.spans.get(&shard) else {
            return invalid("shard: there is no shard with that number");
        };
        if span.log().is_some() {
            return invalid("shard: a topic's partitions cannot be merged");
        }
        if self.merges.contains_key(&shard) {
            return Ok(());
        }
        let pair = self.mergeable(span.bucket).find(|(_, upper)| upper.shard == shard);
        let into = pair.map(|(lower, _)| lower.shard);
        if self.is_resizing(shard) || into.is_some_and(|into| self.is_resizing(into)) {
            return invalid(
                "shard: it or its neighbor is being split or merged; try again afterwards",
            );
        }
        let Some(into) = into else {
            return invalid(
                "shard: its bucket was created with it; only a shard that a split made can be merged \
                 into the one before it",
            );
        };
        self.merges.insert(shard, into);
        changes.push(Change::Put(place(TAG_MERGE, &[shard.0]), encoded(|out| out.u64(into.0))));
        Ok(())
    }

    /// The shard has given everything away, and no transaction needs it any more.
    pub(super) fn end_merge(&mut self, shard: ShardId, changes: &mut Changes) {
        if self.merges.contains_key(&shard) {
            let span = self.spans[&shard].clone();
            self.retire_boundary(&span, changes);
            self.remove_span(span, changes);
        }
    }

    pub(super) fn forget_merge(&mut self, shard: ShardId, changes: &mut Changes) {
        if self.merges.remove(&shard).is_some() {
            changes.push(Change::Delete(place(TAG_MERGE, &[shard.0])));
        }
    }
}
