//! Shards and plans as clients are shown them.

use super::View;
use crate::core::shard_ids::{KV, META};
use base::{Bytes, KeyRange, NodeId, ShardId};
use state::keyspace::sharded::{at_position, is_ordered, is_sharded};
use state::kv::{Answer, Bucket};
use state::meta::{GAP, META_BUCKET, SpanRecord, meta_rows};

/// What a list of shards shows as the bucket of a log.
const LOGS_NAME: &str = "_logs";

impl View<'_> {
    /// All shards in the map.
    pub fn list_shards(&self) -> Answer {
        Answer::List(self.map.spans.values().filter_map(|span| self.describe(span)).collect())
    }

    /// The shards of a range, as [`Ask::ShardsOf`](api::leaderless::Ask::ShardsOf) answers. A gap in
    /// the map stands as one shard without a leader.
    pub fn list_shards_of(&self, bucket: Bucket, range: &KeyRange) -> Vec<Answer> {
        let first = self.map.shard_at(bucket, &range.start).unwrap_or(GAP);
        let others = self.map.starts.range((bucket.0, range.start.clone())..);
        let others = others
            .take_while(|((of, start), _)| *of == bucket.0 && range.contains(start))
            .filter(|((_, start), _)| *start != range.start)
            .map(|((_, start), shard)| (start, *shard));
        let describe = |(start, shard): (&Bytes, ShardId)| {
            let leader = if shard == GAP { None } else { self.leader_of(shard) };
            let span = self.map.spans.get(&shard);
            Answer::List(vec![
                Answer::Bytes(start.clone()),
                leader.map_or(Answer::Nil, |(node, _)| Answer::Integer(node.0 as i64)),
                Answer::Integer(self.size_of(shard).bytes as i64),
                if shard == GAP { Answer::Nil } else { Answer::Integer(shard.0 as i64) },
                span.map_or(Answer::Nil, |span| Answer::Bytes(span.start.clone())),
                span.and_then(|_| self.map.end_of(shard)).map_or(Answer::Nil, Answer::Bytes),
            ])
        };
        [(&range.start, first)].into_iter().chain(others).map(describe).collect()
    }

    /// What should move, a line for each step.
    pub fn list_plan(&self) -> Answer {
        Answer::List(self.plan().into_iter().map(|step| text(&step.to_string())).collect())
    }

    /// The shards on the way to a key: Root, the Meta shard unless Root has the entry, and the key's
    /// own shard. Returns `None` if the entry must be looked up first.
    pub fn locate(&self, bucket: Bucket, key: &[u8]) -> Option<Answer> {
        let mut steps = vec![self.step("root", META)];
        if !is_sharded(bucket) {
            steps.push(self.step("shard", KV));
            return Some(Answer::List(steps));
        }
        let shard = self.map.shard_of(bucket, key).filter(|shard| *shard != GAP)?;
        if at_position(bucket, key, |it| self.cluster.root().shard_at(bucket, it)) == Some(GAP) {
            let row = meta_rows::key(bucket.0, self.map.end_of(shard).as_deref());
            steps.push(self.step("meta", self.map.shard_at(META_BUCKET, &row)?));
        }
        steps.push(self.step("shard", shard));
        Some(Answer::List(steps))
    }

    fn step(&self, level: &str, shard: ShardId) -> Answer {
        let span = self.map.spans.get(&shard);
        let nodes = match (span, self.store.replicas.get(&shard)) {
            (Some(span), _) => nodes_of(span),
            (None, Some(replica)) => {
                numbers(replica.member.raft.membership().voters.values().copied())
            }
            (None, None) => numbers([].into_iter()),
        };
        let keyed = span.filter(|span| span.belongs_in_meta() && is_ordered(Bucket(span.bucket)));
        let bound = |key: Option<Bytes>| key.map_or(Answer::Nil, Answer::Bytes);
        fields([
            ("level", text(level)),
            ("shard", Answer::Integer(shard.0 as i64)),
            ("from", bound(keyed.map(|span| span.start.clone()))),
            ("until", bound(keyed.and_then(|_| self.map.end_of(shard)))),
            ("nodes", nodes),
            ("leader", self.leader(shard)),
        ])
    }

    /// What a shard has, where it is, and who leads it as far as is known here.
    fn describe(&self, span: &SpanRecord) -> Option<Answer> {
        let bucket = match span.log() {
            Some(_) => LOGS_NAME,
            None => &self.map.sharded.get(&span.bucket)?.name,
        };
        let start = match is_ordered(Bucket(span.bucket)) {
            true if !span.belongs_in_meta() => text(&span.start.escape_ascii().to_string()),
            true => Answer::Bytes(span.start.clone()),
            false => span.log().map_or(Answer::Nil, |log| text(&log.to_string())),
        };
        let size = self.size_of(span.shard);
        let shard = |id: Option<ShardId>| id.map_or(Answer::Nil, |id| Answer::Integer(id.0 as i64));
        Some(fields([
            ("shard", shard(Some(span.shard))),
            ("bucket", text(bucket)),
            ("from", start),
            ("nodes", nodes_of(span)),
            ("leader", self.leader(span.shard)),
            ("split-from", shard(span.from)),
            ("bytes", Answer::Integer(size.bytes as i64)),
            ("requests", Answer::Integer(size.load as i64)),
            ("moving", Answer::Integer(self.is_moving(span).into())),
            ("merging-into", shard(self.map.merges.get(&span.shard).copied())),
        ]))
    }

    fn leader(&self, shard: ShardId) -> Answer {
        Answer::Integer(self.leader_of(shard).map_or(0, |(node, _)| node.0 as i64))
    }

    /// Whether a shard's leader is unknown, or says that it has other members or voters than it is to have.
    pub fn is_moving(&self, span: &SpanRecord) -> bool {
        // The number of voters is odd, and at most five.
        let voters = (span.copies.len().clamp(1, 5) - 1) | 1;
        self.lead_of(span.shard).is_none_or(|lead| {
            lead.members.len() != span.copies.len()
                || lead.voters.len() < voters
                || lead.members.iter().any(|replica| !span.copies.contains_key(replica))
        })
    }
}

fn text(text: &str) -> Answer {
    Answer::Bytes(Bytes::copy_from_slice(text.as_bytes()))
}

fn fields(fields: impl IntoIterator<Item = (&'static str, Answer)>) -> Answer {
    Answer::Map(fields.into_iter().flat_map(|(name, value)| [text(name), value]).collect())
}

fn nodes_of(span: &SpanRecord) -> Answer {
    numbers(span.copies.values().map(|(node, _)| *node))
}

fn numbers(nodes: impl Iterator<Item = NodeId>) -> Answer {
    Answer::List(nodes.map(|node| Answer::Integer(node.0 as i64)).collect())
}
