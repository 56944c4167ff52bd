//! Which shards a call concerns.

use crate::cluster::View;
use crate::core::shard_ids::{KV, META, TREE};
use api::Call;
use api::description::Route as Declared;
use base::{Bytes, KeyRange, Refusal, ShardId};
use state::keyspace::sharded::{at_position, is_ordered, is_sharded};
use state::kv::scan::{Walk, WalkRequest};
use state::kv::{Batch, Bucket, Op};
use state::meta::{ClusterMap, GAP};
use std::collections::{BTreeMap, BTreeSet};

/// Where a request is to go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// To one shard.
    One(ShardId),
    /// A task of this node coordinates it.
    Several,
    /// The entry of its shard must be looked up first.
    Unknown,
}

const DROPPED: Refusal = Refusal::Meta(base::MetaRefusal::BucketDropped);

/// Routes by the cluster map, corrected by what shards have said about splits and merges in progress.
#[derive(Debug, Default)]
pub(crate) struct Routes {
    /// For each shard that gives keys, with its heir: the first position not known to have moved.
    moved_before: BTreeMap<(ShardId, ShardId), Bytes>,
}

impl Routes {
    /// Where a call goes.
    pub fn of(&self, map: &ClusterMap, call: &Call) -> Result<Route, Refusal> {
        let has_sharded = !map.sharded.is_empty();
        let invalid = |why| Err(Refusal::Invalid(why));
        Ok(Route::One(match call.describe().route {
            // A node that has just started may not know any sharded bucket yet.
            Declared::Keys(batch) if has_sharded || names_sharded_bucket(batch) => {
                return self.of_batch(map, batch);
            }
            Declared::SessionKeys(batch)
                if has_sharded && self.of_batch(map, batch)? != Route::One(KV) =>
            {
                return invalid("session: it works only in the databases 0 to 15");
            }
            Declared::Scan(WalkRequest {
                bucket,
                walk: Walk::Range { .. } | Walk::Reverse { .. },
            }) if !is_ordered(*bucket) => {
                return invalid("range: this bucket is not ordered; create one with ORDERED");
            }
            Declared::Scan(WalkRequest { bucket, walk: Walk::Copy { .. } })
                if is_sharded(*bucket) =>
            {
                return invalid("copy: use `underpin backup` for a sharded bucket");
            }
            Declared::Scan(scan) if is_sharded(scan.bucket) => return Ok(Route::Several),
            Declared::Watch(watch) if is_sharded(watch.bucket) => return Ok(Route::Several),
            Declared::Keys(_)
            | Declared::SessionKeys(_)
            | Declared::Scan(_)
            | Declared::Watch(_)
            | Declared::Databases => KV,
            Declared::Meta => META,
            Declared::Tree => TREE,
            Declared::Shard(shard) => shard,
            // Only the leader of `meta` can tell that a log which this node does not know does not exist.
            Declared::Log(call) => call.log().and_then(|log| map.shard_of_log(log)).unwrap_or(META),
            Declared::Node => return invalid("request: no shard answers it"),
        }))
    }

    fn of_batch(&self, map: &ClusterMap, batch: &Batch) -> Result<Route, Refusal> {
        let is_plain = |(bucket, op): &(Bucket, Op)| {
            !is_sharded(*bucket) && !matches!(op, Op::Copy { .. } | Op::Command(_))
        };
        if batch.conditions.is_empty() && batch.ops.iter().all(is_plain) {
            return Ok(Route::One(KV));
        }
        let mut one = None;
        let mut differs = |shard: ShardId| *one.get_or_insert(shard) != shard;
        for condition in &batch.conditions {
            if condition.of_shard().is_some()
                || differs(self.shard_of_key(map, condition.bucket, &condition.key)?)
            {
                return Ok(Route::Several);
            }
        }
        for (bucket, op) in &batch.ops {
            let differ = match op {
                Op::Flush if map.first_gap(*bucket, &KeyRange::all()).is_some() => true,
                Op::Flush if is_sharded(*bucket) => {
                    let mut spans = map.all_spans_of(bucket.0);
                    let first = spans.next().ok_or(DROPPED)?;
                    spans.next().is_some() || differs(first.shard)
                }
                Op::Copy { from, bucket: other, to, .. } => {
                    differs(self.shard_of_key(map, *bucket, from)?)
                        || differs(self.shard_of_key(map, *other, to)?)
                }
                Op::Command(args) if is_sharded(*bucket) && state::redis::roams(args) => true,
                _ => {
                    let mut differ = false;
                    for key in op.keys() {
                        differ |= differs(self.shard_of_key(map, *bucket, key)?);
                    }
                    differ
                }
            };
            if differ {
                return Ok(Route::Several);
            }
        }
        Ok(if one == Some(GAP) { Route::Unknown } else { Route::One(one.unwrap_or(KV)) })
    }

    /// The shard that has a key, or [`GAP`] if its entry must be looked up.
    pub fn shard_of_key(
        &self,
        map: &ClusterMap,
        bucket: Bucket,
        key: &[u8],
    ) -> Result<ShardId, Refusal> {
        if !is_sharded(bucket) {
            return Ok(KV);
        }
        at_position(bucket, key, |position| self.shard_at(map, bucket, position))
    }

    /// The same for a position of a bucket with shards of its own.
    pub fn shard_at(
        &self,
        map: &ClusterMap,
        bucket: Bucket,
        position: &[u8],
    ) -> Result<ShardId, Refusal> {
        let shard = map.shard_at(bucket, position).ok_or(DROPPED)?;
        Ok(self.now_at(map, shard, position).unwrap_or(shard))
    }

    /// A shard says that it has given some of these keys to another one, or that it was not given
    /// them yet. Keys move in ascending order, so the lowest one that is to move has done so. Of
    /// the others, only a local replica of their new shard can tell. A key that is wrongly taken
    /// to have moved would be unreachable from this node until the split arrives there.
    /// Returns whether any route has changed.
    pub fn learn_moved<'a>(
        &mut self,
        view: View,
        keys: impl Iterator<Item = (Bucket, &'a Bytes)>,
    ) -> bool {
        let mut positions: Vec<(Bucket, Bytes)> = keys
            .filter(|(bucket, _)| is_sharded(*bucket))
            .map(|(bucket, key)| (bucket, at_position(bucket, key, Bytes::copy_from_slice)))
            .collect();
        positions.sort_unstable();
        let (mut heirs, mut is_new) = (BTreeSet::new(), false);
        for (bucket, position) in positions {
            let from = view.map.shard_at(bucket, &position);
            let Some(heir) = from.and_then(|from| heir_of(view.map, from, &position)) else {
                continue;
            };
            let bounds =
                view.store.replicas.get(&heir).and_then(|it| it.data.machine.ledger()?.bounds());
            if heirs.insert(heir) || bounds.is_some_and(|it| it.around(&position).is_some()) {
                is_new |= self.learn_moved_at(view.map, bucket, &position);
            }
        }
        is_new
    }

    /// The same for one position.
    pub fn learn_moved_at(&mut self, map: &ClusterMap, bucket: Bucket, position: &[u8]) -> bool {
        let Some(from) = map.shard_at(bucket, position) else { return false };
        let Some(heir) = heir_of(map, from, position) else { return false };
        self.moved_before
            .retain(|(from, heir), _| map.moving.contains(heir) || map.merges.contains_key(from));
        let next = Bytes::from([position, &[0]].concat());
        let known = self.moved_before.entry((from, heir)).or_default();
        let is_new = *known < next;
        *known = next.max(known.clone());
        is_new
    }

    /// The shard to which a position is known to have moved.
    fn now_at(&self, map: &ClusterMap, from: ShardId, position: &[u8]) -> Option<ShardId> {
        let heir = heir_of(map, from, position)?;
        self.moved_before.get(&(from, heir)).filter(|known| position < &known[..]).map(|_| heir)
    }
}

/// The shard to which `from` is giving a position, or is going to.
fn heir_of(map: &ClusterMap, from: ShardId, position: &[u8]) -> Option<ShardId> {
    if let Some(heir) = map.merges.get(&from) {
        return Some(*heir);
    }
    let heir = map.moving.iter().find(|shard| map.spans[shard].from == Some(from))?;
    (map.spans[heir].start <= position).then_some(*heir)
}

/// The shard to which `from` is giving the last keys before `end`, or is going to.
pub(crate) fn heir_before(map: &ClusterMap, from: ShardId, end: Option<&Bytes>) -> Option<ShardId> {
    if let Some(heir) = map.merges.get(&from) {
        return Some(*heir);
    }
    let heir = map.moving.iter().find(|shard| map.spans[shard].from == Some(from))?;
    end.is_none_or(|end| map.spans[heir].start < end).then_some(*heir)
}

fn names_sharded_bucket(batch: &Batch) -> bool {
    batch.ops.iter().any(|(bucket, _)| is_sharded(*bucket))
        || batch.conditions.iter().any(|condition| is_sharded(condition.bucket))
}
