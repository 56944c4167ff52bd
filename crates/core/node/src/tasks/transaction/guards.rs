//! Ranges of keys that a transaction over several shards rests on.
//!
//! UNDERPIN.GUARD has noted the version of every shard that had a part of the range. The transaction asks
//! every shard that has a part now whether something changed there since, and holds the range as it holds keys:
//!
//! ```text
//! GUARD job:     7 is at 120, 8 at 95
//! EXEC           7: Guard job: after 120     8: Guard job: after 95     neither has changed, and both hold it
//! ```
//!
//! Keys may have gone from shard to shard meanwhile. A shard whose bounds changed says that anything may have;
//! one that was not there at first counts as changed; and their bounds together must leave nothing out.

use crate::core::shard_ids::KV;
use base::{Bytes, KeyRange, ShardId, Stamp};
use state::keyspace::sharded::is_sharded;
use state::kv::{Batch, Bucket};
use state::meta::ClusterMap;
use state::two_phase::{Bounds, Prefix};
use std::collections::BTreeMap;

/// Ranges, each with the versions that shards had before it was read.
#[derive(Debug, Default)]
pub(super) struct Guards(BTreeMap<Prefix, BTreeMap<ShardId, Stamp>>);

impl Guards {
    /// Takes a batch's conditions on ranges out of it.
    pub fn take(batch: &mut Batch) -> Guards {
        let mut guards = Guards::default();
        batch.conditions.retain(|condition| {
            let Some(bucket) = condition.bucket.of_range() else { return true };
            let (shard, start) = condition.of_shard().unwrap_or((KV, condition.key.clone()));
            let versions = guards.0.entry(Prefix { bucket, start }).or_default();
            let oldest = versions.entry(shard).or_insert(Stamp(condition.version));
            *oldest = Stamp(condition.version).min(*oldest);
            false
        });
        guards
    }

    /// The positions of its ranges in sharded buckets.
    pub fn ranges(&self) -> Vec<(Bucket, KeyRange)> {
        let sharded = self.0.keys().filter(|prefix| is_sharded(prefix.bucket));
        sharded.map(|prefix| (prefix.bucket, prefix.positions())).collect()
    }

    /// Which shard is to be asked about what; nothing if a shard has come or a bucket has gone since.
    pub fn questions(&self, map: &ClusterMap) -> Option<Vec<(ShardId, Prefix, Stamp)>> {
        let mut questions = Vec::new();
        for (prefix, versions) in &self.0 {
            let shards: Vec<ShardId> = match is_sharded(prefix.bucket) {
                true => {
                    map.spans_in(prefix.bucket, &prefix.positions()).map(|it| it.shard).collect()
                }
                false => vec![KV],
            };
            shards.first()?;
            for shard in shards {
                questions.push((shard, prefix.clone(), *versions.get(&shard)?));
            }
        }
        Some(questions)
    }
}

/// The bounds that shards had when they began to hold a range, or a whole bucket.
#[derive(Debug, Default)]
pub(super) struct Covered(BTreeMap<Prefix, Bounds>);

impl Covered {
    /// A shard holds its part of `prefix`, and this is the row of its bounds. `span`: see [`span_of`].
    pub fn add(&mut self, prefix: Prefix, span: &Span, row: Option<Bytes>) {
        if !is_sharded(prefix.bucket) {
            return;
        }
        let bounds = self.0.entry(prefix).or_default();
        // One that was made for keys of another has none before it has bounds.
        if (row.is_some() || !span.is_heir) && bounds.add(row, &span.positions).is_err() {
            *bounds = Bounds::default();
        }
    }

    /// Whether no key has gone to a shard that was not asked.
    pub fn is_all(&self) -> bool {
        self.0.iter().all(|(prefix, bounds)| bounds.cover(&prefix.positions()))
    }
}

/// What the map said of a shard when it was asked: by the time it answers, a split may have ended.
#[derive(Debug)]
pub(super) struct Span {
    positions: KeyRange,
    is_heir: bool,
}

pub(super) fn span_of(map: &ClusterMap, shard: ShardId) -> Span {
    let span = map.spans.get(&shard);
    let positions = span.map_or_else(KeyRange::all, |span| map.positions_of(span));
    Span { positions, is_heir: span.is_some_and(|span| span.from.is_some()) }
}
