//! Which shards a request concerns.

use crate::node::{KV, META, Node, TREE};
use api::Call;
use base::{Bytes, Refusal, ShardId};
use state::kv::scan::{Walk, WalkRequest};
use state::kv::sharded::{at_position, is_ordered, is_sharded};
use state::kv::{Batch, Bucket, Op};
use state::meta::ClusterMap;
use std::collections::{BTreeMap, BTreeSet};

/// How far shards that are being given their keys have come, as others said; see [`Node::learn_moved`].
#[derive(Debug, Default)]
pub(super) struct Moved {
    /// The first key of which nothing is known.
    known: BTreeMap<ShardId, Bytes>,
}

impl Moved {
    fn heir(map: &ClusterMap, from: ShardId, key: &[u8]) -> Option<ShardId> {
        let heir = map.moving.iter().find(|shard| map.spans[shard].from == Some(from))?;
        (map.spans[heir].start <= key).then_some(*heir)
    }

    fn now_at(&self, map: &ClusterMap, from: ShardId, key: &[u8]) -> Option<ShardId> {
        let heir = Moved::heir(map, from, key)?;
        self.known.get(&heir).filter(|known| key < &known[..]).map(|_| heir)
    }

    /// Whether that is new.
    fn learn(&mut self, map: &ClusterMap, from: ShardId, key: &[u8]) -> bool {
        let Some(heir) = Moved::heir(map, from, key) else { return false };
        self.known.retain(|shard, _| map.moving.contains(shard));
        let next = Bytes::from([key, &[0]].concat());
        let known = self.known.entry(heir).or_default();
        let is_new = *known < next;
        *known = next.max(known.clone());
        is_new
    }
}

/// Where a request is to go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// To one shard.
    One(ShardId),
    /// This node works for it.
    Several,
}

const DROPPED: Refusal = Refusal::Invalid("bucket: it has been dropped");

impl Node {
    /// Where a request goes.
    pub(crate) fn route_of(&self, call: &Call) -> Result<Route, Refusal> {
        let sharded = !self.map.sharded.is_empty();
        Ok(Route::One(match call {
            // A node that has just started may not know any sharded bucket yet.
            Call::Kv(batch) if sharded || names_sharded_bucket(batch) => {
                return self.route_of_batch(batch);
            }
            Call::Once { batch, .. } if sharded => match self.route_of_batch(batch)? {
                Route::One(KV) => KV,
                _ => {
                    return Err(Refusal::Invalid(
                        "session: it works only in the databases 0 to 15",
                    ));
                }
            },
            Call::Walk(WalkRequest { bucket, walk: Walk::Range { .. } })
                if !is_ordered(*bucket) =>
            {
                return Err(Refusal::Invalid(
                    "range: this bucket is not ordered; create one with ORDERED",
                ));
            }
            Call::Walk(WalkRequest { bucket, walk: Walk::Copy { .. } }) if is_sharded(*bucket) => {
                return Err(Refusal::Invalid("copy: use `underpin backup` for a sharded bucket"));
            }
            Call::Watch(watch) if is_sharded(watch.bucket) => return Ok(Route::Several),
            Call::Walk(walk) if is_sharded(walk.bucket) => return Ok(Route::Several),
            Call::Leg { shard, .. } | Call::Transfer { shard, .. } | Call::Mark { shard } => *shard,
            Call::NodeReplace { .. } | Call::Register(_) | Call::Members(_) => META,
            Call::Inquiry(inquiry) => inquiry.shard,
            Call::Tree(_) => TREE,
            Call::Log(call) => self.shard_for_log(call),
            Call::Kv(_)
            | Call::Once { .. }
            | Call::Walk(_)
            | Call::Watch(_)
            | Call::Id(_)
            | Call::SessionOpen { .. }
            | Call::SessionClose { .. }
            | Call::HashMark => KV,
            Call::Ids { .. }
            | Call::Status
            | Call::Channel(_)
            | Call::Copies(_)
            | Call::Copy(_)
            | Call::Token(_) => return Err(Refusal::Invalid("request: no shard answers it")),
        }))
    }

    fn route_of_batch(&self, batch: &Batch) -> Result<Route, Refusal> {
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
                || differs(self.shard_of_key(condition.bucket, &condition.key)?)
            {
                return Ok(Route::Several);
            }
        }
        for (bucket, op) in &batch.ops {
            let differ = match op {
                Op::Flush if is_sharded(*bucket) => {
                    let mut spans = self.map.all_spans_of(bucket.0);
                    let first = spans.next().ok_or(DROPPED)?;
                    spans.next().is_some() || differs(first.shard)
                }
                Op::Copy { from, bucket: other, to, .. } => {
                    differs(self.shard_of_key(*bucket, from)?)
                        || differs(self.shard_of_key(*other, to)?)
                }
                Op::Command(args) if is_sharded(*bucket) && state::redis::roams(args) => true,
                _ => {
                    let mut differ = false;
                    for key in op.keys() {
                        differ |= differs(self.shard_of_key(*bucket, key)?);
                    }
                    differ
                }
            };
            if differ {
                return Ok(Route::Several);
            }
        }
        Ok(Route::One(one.unwrap_or(KV)))
    }

    /// The shard that has a key.
    pub(super) fn shard_of_key(&self, bucket: Bucket, key: &[u8]) -> Result<ShardId, Refusal> {
        if !is_sharded(bucket) {
            return Ok(KV);
        }
        at_position(bucket, key, |position| self.shard_at(bucket, position))
    }

    /// The shard that has a position of a bucket with shards of its own.
    pub(super) fn shard_at(&self, bucket: Bucket, position: &[u8]) -> Result<ShardId, Refusal> {
        let shard = self.map.shard_at(bucket, position).ok_or(DROPPED)?;
        Ok(self.across.moved.now_at(&self.map, shard, position).unwrap_or(shard))
    }

    /// A shard says that it has given some of these keys to another one, or that it was not given
    /// them yet. Keys move in ascending order, so the lowest one that is to move has done so. Of
    /// the others, only a local replica of their new shard can tell. A key that is wrongly taken
    /// to have moved would be unreachable from this node until the split arrives there.
    pub(super) fn learn_moved<'a>(&mut self, keys: impl Iterator<Item = (Bucket, &'a Bytes)>) {
        let mut positions: Vec<(Bucket, Bytes)> = keys
            .filter(|(bucket, _)| is_sharded(*bucket))
            .map(|(bucket, key)| (bucket, at_position(bucket, key, Bytes::copy_from_slice)))
            .collect();
        positions.sort_unstable();
        let mut heirs = BTreeSet::new();
        for (bucket, position) in positions {
            let from = self.map.shard_at(bucket, &position);
            let Some(heir) = from.and_then(|from| Moved::heir(&self.map, from, &position)) else {
                continue;
            };
            let bounds = self.shards.get(&heir).and_then(|it| it.machine.ledger()?.bounds());
            if heirs.insert(heir) || bounds.is_some_and(|it| it.around(&position).is_some()) {
                self.learn_moved_at(bucket, &position);
            }
        }
    }

    /// The same of one position.
    pub(super) fn learn_moved_at(&mut self, bucket: Bucket, position: &[u8]) {
        if let Some(from) = self.map.shard_at(bucket, position)
            && self.across.moved.learn(&self.map, from, position)
        {
            self.clients.keys_moved();
        }
    }
}

fn names_sharded_bucket(batch: &Batch) -> bool {
    batch.ops.iter().any(|(bucket, _)| is_sharded(*bucket))
        || batch.conditions.iter().any(|condition| is_sharded(condition.bucket))
}
