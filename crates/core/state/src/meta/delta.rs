//! Keeps a copy of the map up to date, at a cost that depends only on what has changed.
//!
//! A map may list thousands of shards and buckets, of which a command usually changes one. The rows
//! that the command writes name it. Changes of anything else are rare, and the map is then copied whole.

use super::{
    ClusterMap, Scope, SpanRecord, TAG_BUCKET, TAG_GIVEN, TAG_REPLICAS, TAG_SHARDED, TAG_SPAN,
};
use crate::changes::Change;
use crate::keyspace::row::big_endian;
use base::ShardId;
use base::codec::Reader;
use std::collections::{BTreeMap, BTreeSet};

/// The records of shards and buckets in which a map differs from an earlier one. All else is equal,
/// including the index, so entries that a node has cached are still true.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Delta {
    shards: BTreeSet<ShardId>,
    buckets: BTreeSet<u16>,
    sharded: BTreeSet<u16>,
    scopes: BTreeSet<Scope>,
}

/// The shards whose records have changed, each with its former record unless it is new.
pub type FormerSpans = BTreeMap<ShardId, Option<SpanRecord>>;

impl Delta {
    /// Adds what a command has changed. Returns `None` if a delta cannot express that.
    pub fn with(mut self, changes: &[Change]) -> Option<Delta> {
        for change in changes {
            let (Change::Put(at, _) | Change::Delete(at)) = change else { return None };
            let key = &mut Reader::new(at.key.clone());
            match key.u8().ok()? {
                TAG_SPAN => _ = self.shards.insert(ShardId(big_endian(key).ok()?)),
                TAG_BUCKET => _ = self.buckets.insert(big_endian(key).ok()? as u16),
                TAG_SHARDED => _ = self.sharded.insert(big_endian(key).ok()? as u16),
                TAG_REPLICAS => _ = self.scopes.insert(Scope::decode(key).ok()?),
                TAG_GIVEN => {}
                _ => return None,
            }
        }
        Some(self)
    }

    /// Whether nothing has changed.
    pub fn is_empty(&self) -> bool {
        *self == Delta::default()
    }
}

impl ClusterMap {
    /// Takes over the records in which a newer map differs from this one.
    pub fn follow(&mut self, newer: &ClusterMap, delta: &Delta) -> FormerSpans {
        self.given = newer.given;
        copy(&delta.buckets, &newer.buckets, &mut self.buckets);
        copy(&delta.sharded, &newer.sharded, &mut self.sharded);
        copy(&delta.scopes, &newer.replicas, &mut self.replicas);
        // All go first, because a new shard may begin where a removed one did.
        let former = delta.shards.iter().map(|id| (*id, self.forget_span(*id))).collect();
        for span in delta.shards.iter().filter_map(|id| newer.spans.get(id)) {
            self.learn_span(span.clone());
        }
        former
    }

    /// Compares all shards with those of an earlier map.
    pub fn spans_changed_since(&self, mut before: BTreeMap<ShardId, SpanRecord>) -> FormerSpans {
        let mut former = FormerSpans::new();
        for (id, span) in &self.spans {
            let known = before.remove(id);
            if known.as_ref() != Some(span) {
                former.insert(*id, known);
            }
        }
        former.extend(before.into_iter().map(|(id, span)| (id, Some(span))));
        former
    }

    fn forget_span(&mut self, id: ShardId) -> Option<SpanRecord> {
        let span = self.spans.remove(&id)?;
        if !self.moving.remove(&id) {
            self.starts.remove(&(span.bucket, span.start.clone()));
        }
        Some(span)
    }
}

fn copy<K: Copy + Ord, V: Clone>(
    keys: &BTreeSet<K>,
    from: &BTreeMap<K, V>,
    to: &mut BTreeMap<K, V>,
) {
    for key in keys {
        match from.get(key) {
            Some(record) => to.insert(*key, record.clone()),
            None => to.remove(key),
        };
    }
}
