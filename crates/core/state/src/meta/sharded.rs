//! Buckets whose keys lie on shards of their own, and where those have their replicas.
//!
//! Numbers of shards and replicas are given out here and never again. A shard begins with *founders*, which
//! all vote and know nothing; whoever has a replica later learns everything from the others. Where a shard
//! is to have its copies may change at any time: its leader sees to it that it comes true. A replica that is
//! to go stays on record as *leaving* until the leader says that it votes no more. So a founder begins although
//! it was down when its shard was moved away, and a shard that is sent back keeps the replica that it has.

use super::pack::encoded;
use super::{Answer, ClusterMap, META_BUCKET, TAG_GIVEN, TAG_SHARDED, TAG_SPAN, place};
use crate::changes::{Change, Changes};
use crate::keyspace::Bucket;
use crate::keyspace::bucket::{HASHED, ORDERED, SYSTEM};
use crate::keyspace::cursor::Cursor;
use crate::keyspace::sharded::{
    at_position, boundary, even_start, even_starts, is_ordered, is_system,
};
use base::checksum::hash64;
use base::{Bytes, Incarnation, KeyRange, NodeId, ReplicaId, ShardId};
use std::collections::BTreeMap;
use std::ops::Bound;

/// The most shards that a bucket is made with.
pub const SHARDS_MAX: usize = 4_096;
/// A shard is split when it has more bytes than this, unless its bucket says otherwise.
pub const SPLIT_BYTES: u64 = 256 << 20;
/// Numbers up to here are those of the shards and replicas that a cluster begins with.
pub const GIVEN_FIRST: u64 = 1 << 16;
/// The apply level from which on shards of hashed buckets are split.
const SLOTS_LEVEL: u32 = 8;
/// The apply level from which on replicas that leave stay on record.
const LEAVING_LEVEL: u32 = 9;
/// The apply level from which on there are system buckets.
const SYSTEM_LEVEL: u32 = 10;

/// What the cluster knows of a sharded bucket.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ShardedRecord {
    /// Its number: a client's database.
    pub number: u16,
    /// Its name; empty once it was dropped.
    pub name: String,
    /// On how many nodes each of its shards is to be.
    pub copies: u8,
    /// A shard is split when it has more than so many bytes.
    pub split_bytes: u64,
}

/// A node that has a replica, in the life that its data directory had.
pub type Host = (NodeId, Incarnation);

/// A shard of a sharded bucket.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct SpanRecord {
    /// The shard.
    pub shard: ShardId,
    /// Its bucket.
    pub bucket: u16,
    /// The first position that it has; it has all up to the next one's.
    pub start: Bytes,
    /// The replicas that it began with.
    pub founders: BTreeMap<ReplicaId, NodeId>,
    /// The replicas that it is to have.
    pub copies: BTreeMap<ReplicaId, Host>,
    /// Those that it is to have no more, and that may still vote.
    pub leaving: BTreeMap<ReplicaId, Host>,
    /// Counts how often it was told where to be.
    pub epoch: u64,
    /// The shard that still gives it what it is to have, if one does; until then that one is asked first.
    pub from: Option<ShardId>,
}

impl SpanRecord {
    pub(super) fn new(
        shard: ShardId,
        bucket: u16,
        start: Bytes,
        copies: BTreeMap<ReplicaId, Host>,
    ) -> Self {
        let (founders, leaving) = (founders(&copies), BTreeMap::new());
        SpanRecord { shard, bucket, start, founders, copies, leaving, epoch: 0, from: None }
    }

    /// Where a replica is, if it is to stay or has not left yet.
    pub fn home_of(&self, replica: ReplicaId) -> Option<Host> {
        self.copies.get(&replica).or_else(|| self.leaving.get(&replica)).copied()
    }

    /// The founder that must be there.
    pub fn founder_at(&self, home: Host) -> Option<ReplicaId> {
        self.founders.keys().copied().find(|replica| self.home_of(*replica) == Some(home))
    }

    /// The replica that a node is to have.
    pub fn replica_on(&self, node: NodeId) -> Option<(ReplicaId, Incarnation)> {
        let found = self.copies.iter().find(|(_, (home, _))| *home == node);
        found.map(|(replica, (_, incarnation))| (*replica, *incarnation))
    }
}

impl ClusterMap {
    /// The sharded bucket of that name or number.
    pub fn sharded_bucket(&self, name: &[u8]) -> Option<&ShardedRecord> {
        let number = std::str::from_utf8(name).ok().and_then(|text| text.parse().ok());
        let known = |record: &&ShardedRecord| {
            !record.name.is_empty()
                && record.number != META_BUCKET.0
                && (record.name.as_bytes() == name || Some(record.number) == number)
        };
        self.sharded.values().find(known)
    }

    /// The known shards of a bucket, in the order of what they have.
    pub fn spans_of(&self, bucket: u16) -> impl Iterator<Item = &SpanRecord> {
        let first = (bucket, Bytes::new());
        let starts = self.starts.range(first..).take_while(move |((of, _), _)| *of == bucket);
        starts.filter_map(|(_, shard)| self.spans.get(shard))
    }

    /// The same, and those that are still being given what they are to have.
    pub fn all_spans_of(&self, bucket: u16) -> impl Iterator<Item = &SpanRecord> {
        let moving = self.moving.iter().filter_map(|shard| self.spans.get(shard));
        self.spans_of(bucket).chain(moving.filter(move |span| span.bucket == bucket))
    }

    /// Those of them that have some of these positions, or are being given some.
    pub fn spans_in(&self, bucket: Bucket, range: &KeyRange) -> impl Iterator<Item = &SpanRecord> {
        // The shard before the first may be getting its keys in a merge.
        let before = self.starts.range(..=(bucket.0, range.start.clone())).rev().take(2);
        let first = before.filter(|((of, _), _)| *of == bucket.0).last();
        let first = first.map_or((bucket.0, Bytes::new()), |(start, _)| start.clone());
        let is_before_end = |start: &Bytes| range.end.as_ref().is_none_or(|end| start < end);
        let starts = self.starts.range(first..);
        let starts =
            starts.take_while(move |((of, start), _)| *of == bucket.0 && is_before_end(start));
        let spans = starts.map(|(_, shard)| shard).chain(&self.moving);
        spans.filter_map(|shard| self.spans.get(shard)).filter(move |span| {
            span.bucket == bucket.0 && !self.positions_of(span).and(range).is_empty()
        })
    }

    /// What a shard has, is being given, or has not finished giving away.
    pub fn positions_of(&self, span: &SpanRecord) -> KeyRange {
        let last = self.merging_into(span.shard).unwrap_or(span.shard);
        KeyRange { start: span.start.clone(), end: self.end_of(last) }
    }

    /// How many shards a hashed bucket had before any was split: its second began where no split cuts.
    pub(super) fn made_with(&self, bucket: u16) -> usize {
        if let Some(flushed) = self.index.buckets.get(&bucket) {
            return flushed.created_with.into();
        }
        let most = self.spans_of(bucket).count().min(SHARDS_MAX) as u16;
        let began =
            |shards: &u16| self.starts.contains_key(&(bucket, even_start(1, *shards).position()));
        (2..=most).rfind(began).map_or(1, usize::from)
    }

    /// The shard that has a key.
    pub fn shard_of(&self, bucket: Bucket, key: &[u8]) -> Option<ShardId> {
        at_position(bucket, key, |position| self.shard_at(bucket, position))
    }

    /// The shard that has a position, or [`GAP`](super::GAP).
    pub fn shard_at(&self, bucket: Bucket, position: &[u8]) -> Option<ShardId> {
        let last = (bucket.0, Bytes::copy_from_slice(position));
        let (of, shard) = self.starts.range(..=last).next_back()?;
        (of.0 == bucket.0).then_some(*shard)
    }

    /// The shard or [`GAP`](super::GAP) that has the last positions before `end`, with its start.
    pub fn shard_up_to(&self, bucket: Bucket, end: Option<&Bytes>) -> Option<(&Bytes, ShardId)> {
        let end = match (end, bucket.0.checked_add(1)) {
            (Some(end), _) => Bound::Excluded((bucket.0, end.clone())),
            (None, Some(next)) => Bound::Excluded((next, Bytes::new())),
            (None, None) => Bound::Unbounded,
        };
        let ((of, start), shard) = self.starts.range((Bound::Unbounded, end)).next_back()?;
        (*of == bucket.0).then_some((start, *shard))
    }

    /// The same for two maps that have the same shards.
    pub fn shards_sum(&self) -> u64 {
        if self.has_meta_shards() {
            return self.index.version;
        }
        let shards: Vec<u8> = self.spans.keys().flat_map(|shard| shard.0.to_le_bytes()).collect();
        hash64(&shards, 0)
    }

    pub(super) fn give(&mut self) -> u64 {
        self.given = self.given.max(GIVEN_FIRST) + 1;
        self.given
    }

    pub(super) fn put_given(&self, changes: &mut Changes) {
        changes.push(Change::Put(place(TAG_GIVEN, &[]), encoded(|out| out.u64(self.given))));
    }

    pub(super) fn create_sharded(
        &mut self,
        (name, ordered, copies, split_bytes): (&str, bool, u8, u64),
        nodes: &[Vec<NodeId>],
        changes: &mut Changes,
    ) -> Result<u16, Answer> {
        let system_name = name.strip_prefix('_').filter(|_| ordered);
        if system_name.is_some() && self.apply_level < SYSTEM_LEVEL {
            return Err(Answer::Invalid("apply level: the cluster needs a newer version"));
        }
        super::buckets::check_name(system_name.unwrap_or(name))?;
        if !(1..=super::REPLICAS_MAX).contains(&copies) {
            return Err(Answer::Invalid("copies: a shard has 1 to 9 replicas"));
        }
        if !(1..=SHARDS_MAX).contains(&nodes.len()) {
            return Err(Answer::Invalid("shards: a bucket is created with 1 to 4096"));
        }
        let range = match (system_name, ordered) {
            (Some(_), _) => SYSTEM..META_BUCKET.0,
            (None, true) => ORDERED..SYSTEM,
            (None, false) => HASHED..ORDERED,
        };
        if let Some(known) = self.sharded_bucket(name.as_bytes()) {
            let same = known.copies == copies
                && range.contains(&known.number)
                && (ordered || self.made_with(known.number) == nodes.len());
            return if same { Ok(known.number) } else { Err(Answer::BucketTaken) };
        }
        if self.bucket(name.as_bytes()).is_some() {
            return Err(Answer::BucketTaken);
        }
        let last = self.sharded.range(range.clone()).next_back();
        let number = last.map_or(range.start, |(last, _)| last + 1);
        if !range.contains(&number) {
            return Err(Answer::Invalid("bucket: all numbers are used up"));
        }
        nodes.iter().try_for_each(|nodes| self.check_hosts(nodes))?;
        let starts = if ordered { vec![Vec::new()] } else { even_starts(nodes.len() as u16) };
        for (start, nodes) in starts.into_iter().zip(nodes) {
            let shard = ShardId(self.give());
            let copies = self.replicas_on(nodes)?;
            self.put_span(SpanRecord::new(shard, number, start.into(), copies), changes);
        }
        self.put_given(changes);
        let name = name.to_owned();
        self.put_sharded(ShardedRecord { number, name, copies, split_bytes }, changes);
        Ok(number)
    }

    /// A new shard is to have what another one has from this key on; without a key, half of its slots.
    pub(super) fn split_span(
        &mut self,
        from: ShardId,
        at: &Bytes,
        nodes: &[NodeId],
        changes: &mut Changes,
    ) -> Result<(), Answer> {
        let Some(known) = self.spans.get(&from).cloned() else {
            return Err(Answer::Invalid("shard: there is no shard with that number"));
        };
        if known.log().is_some() {
            return Err(Answer::Invalid(
                "shard: a topic's partition cannot be split; add partitions",
            ));
        }
        let bucket = Bucket(known.bucket);
        if !is_ordered(bucket) && self.apply_level < SLOTS_LEVEL {
            return Err(Answer::Invalid("apply level: the cluster needs a newer version"));
        }
        if is_ordered(bucket) && at.is_empty() {
            return Err(Answer::Invalid(
                "key: a shard of an ordered bucket is split at a key; name the new shard's first",
            ));
        }
        let at = &match is_ordered(bucket) || !at.is_empty() {
            true => boundary(bucket, at),
            false => middle(&self.positions_of(&known)),
        };
        if known.from.is_some()
            || self.moving.iter().any(|shard| self.spans[shard].from == Some(from))
        {
            return Err(Answer::Invalid("shard: it is being split already"));
        }
        if self.is_resizing(from) {
            return Err(Answer::Invalid("shard: it is being merged; try again afterwards"));
        }
        if *at <= known.start || self.end_of(from).is_some_and(|end| *at >= end) {
            return Err(Answer::Invalid(
                "key: it must lie inside the shard's range, and not be its first key",
            ));
        }
        self.check_hosts(nodes)?;
        let shard = ShardId(self.give());
        let copies = self.replicas_on(nodes)?;
        let span = SpanRecord::new(shard, known.bucket, at.clone(), copies);
        self.put_span(SpanRecord { from: Some(from), ..span }, changes);
        self.put_given(changes);
        Ok(())
    }

    /// A shard has all that it was to be given.
    pub(super) fn end_split(
        &mut self,
        shard: ShardId,
        changes: &mut Changes,
    ) -> Result<(), Answer> {
        match self.spans.get(&shard).cloned() {
            Some(span) if span.from.is_some() => {
                self.put_span(SpanRecord { from: None, ..span }, changes);
            }
            _ => {}
        }
        Ok(())
    }

    /// Where the next shard of the same bucket begins.
    pub fn end_of(&self, shard: ShardId) -> Option<Bytes> {
        let span = self.spans.get(&shard)?;
        let (first, last) = ((span.bucket, span.start.clone()), (span.bucket + 1, Bytes::new()));
        let mut behind = self.starts.range((Bound::Excluded(first), Bound::Excluded(last)));
        behind.next().map(|((_, start), _)| start.clone())
    }

    /// Whether replicas can be on these nodes. It is asked before a number is given out: what is refused must
    /// leave no trace that rows don't tell.
    pub(super) fn check_hosts(&self, nodes: &[NodeId]) -> Result<(), Answer> {
        for (at, node) in nodes.iter().enumerate() {
            let known = self.nodes.get(node).ok_or(Answer::UnknownNode(*node))?;
            if known.incarnation == Incarnation(0) || nodes[..at].contains(node) {
                return Err(Answer::Invalid(
                    "nodes: name each node at most once, and only nodes that have registered",
                ));
            }
        }
        if nodes.is_empty() { Err(Answer::Invalid("nodes: a shard needs one")) } else { Ok(()) }
    }

    /// New replicas on these nodes.
    pub(super) fn replicas_on(
        &mut self,
        nodes: &[NodeId],
    ) -> Result<BTreeMap<ReplicaId, Host>, Answer> {
        self.check_hosts(nodes)?;
        let home = |node: &NodeId| (*node, self.nodes[node].incarnation);
        let homes: Vec<Host> = nodes.iter().map(home).collect();
        Ok(homes.into_iter().map(|home| (ReplicaId(self.give()), home)).collect())
    }

    /// A shard is to have its replicas on these nodes; those that are there already stay.
    pub(super) fn place_span(
        &mut self,
        shard: ShardId,
        nodes: &[NodeId],
        changes: &mut Changes,
    ) -> Result<(), Answer> {
        let Some(mut span) = self.spans.get(&shard).cloned() else {
            return Err(Answer::Invalid("shard: there is no shard with that number"));
        };
        let lives = |(node, incarnation): &Host| self.is_pinned(*node, *incarnation);
        let all = span.copies.into_iter().chain(span.leaving).filter(|(_, home)| lives(home));
        (span.copies, span.leaving) = all.partition(|(_, (node, _))| nodes.contains(node));
        match self.apply_level < LEAVING_LEVEL {
            true => span.leaving.clear(),
            false => span.epoch += 1,
        }
        let stays = |node: &&NodeId| !span.copies.values().any(|(home, _)| home == *node);
        let new: Vec<NodeId> = nodes.iter().filter(stays).copied().collect();
        if !new.is_empty() {
            span.copies.extend(self.replicas_on(&new)?);
            self.put_given(changes);
        }
        if span.copies.is_empty() {
            return Err(Answer::Invalid("nodes: a shard needs one"));
        }
        self.put_span(span, changes);
        Ok(())
    }

    /// Those that were leaving a shard in this epoch vote no more. Of a later one that says nothing.
    pub(super) fn end_move(&mut self, shard: ShardId, epoch: u64, changes: &mut Changes) {
        let is_meant = |span: &&SpanRecord| span.epoch == epoch && !span.leaving.is_empty();
        if let Some(span) = self.spans.get(&shard).filter(is_meant).cloned() {
            self.put_span(SpanRecord { leaving: BTreeMap::new(), ..span }, changes);
        }
    }

    pub(super) fn drop_sharded(&mut self, name: &str, changes: &mut Changes) -> Option<u16> {
        let known = self.sharded_bucket(name.as_bytes());
        let known = known.filter(|known| !is_system(Bucket(known.number)))?.clone();
        let spans = self.spans.values().filter(|span| span.bucket == known.number);
        for span in spans.cloned().collect::<Vec<_>>() {
            self.remove_span(span, changes);
        }
        let number = known.number;
        self.drop_gaps(number, changes);
        self.put_cache(number, None, changes);
        self.put_sharded(ShardedRecord { name: String::new(), ..known }, changes);
        Some(number)
    }

    pub(super) fn remove_span(&mut self, span: SpanRecord, changes: &mut Changes) {
        self.moving.remove(&span.shard);
        self.forget_merge(span.shard, changes);
        self.forget_change(span.shard, changes);
        changes.push(Change::Delete(place(TAG_SPAN, &[span.shard.0])));
        self.starts.remove(&(span.bucket, span.start));
        self.spans.remove(&span.shard);
    }

    pub(super) fn put_sharded(&mut self, record: ShardedRecord, changes: &mut Changes) {
        let row = encoded(|out| record.encode(out));
        changes.push(Change::Put(place(TAG_SHARDED, &[u64::from(record.number)]), row));
        self.sharded.insert(record.number, record);
    }

    pub(super) fn put_span(&mut self, record: SpanRecord, changes: &mut Changes) {
        let row = encoded(|out| record.encode(out));
        let shard = record.shard;
        changes.push(Change::Put(place(TAG_SPAN, &[shard.0]), row));
        self.learn_span(record);
        self.note_change(shard, changes);
    }

    /// Knows a span from now on.
    pub(super) fn learn_span(&mut self, record: SpanRecord) {
        if let Some(before) = self.spans.get(&record.shard).filter(|before| before.from.is_none()) {
            self.starts.remove(&(before.bucket, before.start.clone()));
        }
        match record.from {
            None => {
                self.moving.remove(&record.shard);
                self.starts.insert((record.bucket, record.start.clone()), record.shard);
            }
            Some(_) => drop(self.moving.insert(record.shard)),
        }
        self.spans.insert(record.shard, record);
    }
}

/// A step beyond the middle of these slots, so that it is not taken for where a new bucket's shard begins.
fn middle(slots: &KeyRange) -> Bytes {
    let end = slots.end.as_deref().map_or(Cursor::END, Cursor::of_position);
    Cursor::at(Cursor::of_position(&slots.start).0.midpoint(end.0)).next().position()
}

/// Those who vote first: an even number of voters survives no more than one less does.
fn founders(copies: &BTreeMap<ReplicaId, Host>) -> BTreeMap<ReplicaId, NodeId> {
    let voters = copies.len() - usize::from(copies.len().is_multiple_of(2));
    copies.iter().take(voters).map(|(replica, (node, _))| (*replica, *node)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::meta::{Command, NodeRecord};
    use base::ClusterId;

    fn map(nodes: u64) -> ClusterMap {
        let node = |node| NodeRecord {
            node: NodeId(node),
            incarnation: Incarnation(100 + node),
            peer_address: format!("n{node}"),
            ..NodeRecord::default()
        };
        let nodes = (1..=nodes).map(node).collect();
        let mut map = ClusterMap::default();
        let init = Command::Init { cluster: ClusterId(1), nodes, shards: Vec::new() };
        map.apply(&init, &mut Vec::new());
        map
    }

    fn on(nodes: &[u64]) -> Vec<NodeId> {
        nodes.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn a_replica_that_is_leaving_can_stay_and_one_that_has_left_never_comes_again() {
        let (mut map, changes) =
            (ClusterMap { apply_level: LEAVING_LEVEL, ..map(4) }, &mut Vec::new());
        map.create_sharded(("a", false, 3, 0), &[on(&[1, 2, 3])], changes).unwrap();
        let SpanRecord { shard, copies: first, .. } = map.spans_of(HASHED).next().unwrap().clone();
        let (away, back) = (on(&[2, 3, 4]), on(&[1, 2, 3]));
        for nodes in [&away, &back, &away] {
            map.place_span(shard, nodes, changes).unwrap();
        }
        let mut out = base::codec::Writer::new();
        map.encode(&mut out);
        assert_eq!(ClusterMap::decode(&mut base::codec::Reader::new(out.finish())).unwrap(), map);

        map.end_move(shard, 1, changes);
        map.place_span(shard, &back, changes).unwrap();
        assert_eq!(map.spans[&shard].copies, first, "word of the first move came late");
        map.place_span(shard, &away, changes).unwrap();
        map.end_move(shard, 5, changes);
        map.place_span(shard, &back, changes).unwrap();
        assert!(!first.contains_key(&map.spans[&shard].replica_on(NodeId(1)).unwrap().0));
    }

    #[test]
    fn every_key_has_one_shard_and_no_number_is_given_twice() {
        let (mut map, mut changes) = (map(4), Vec::new());
        let create = |name: &str| Command::CreateSharded {
            name: name.into(),
            ordered: false,
            copies: 3,
            split_bytes: 0,
            nodes: vec![on(&[1, 2, 3]), on(&[2, 3, 4]), on(&[3, 4, 1])],
        };
        assert_eq!(map.apply(&create("a"), &mut changes), Answer::Bucket(HASHED));
        assert_eq!(map.apply(&create("a"), &mut changes), Answer::Bucket(HASHED));
        assert_eq!(map.apply(&create("b"), &mut changes), Answer::Bucket(HASHED + 1));
        let shards: Vec<ShardId> = map.spans_of(HASHED).map(|span| span.shard).collect();
        assert_eq!(shards.len(), 3);
        for key in 0..1_000_u32 {
            let shard = map.shard_of(Bucket(HASHED), &key.to_le_bytes()).unwrap();
            assert!(shards.contains(&shard));
        }
        let mut numbers: Vec<u64> = map.spans.keys().map(|shard| shard.0).collect();
        let replicas = map.spans.values().flat_map(|span| span.copies.keys());
        numbers.extend(replicas.map(|replica| replica.0));
        let all = numbers.len();
        numbers.sort_unstable();
        numbers.dedup();
        assert_eq!(numbers.len(), all);

        let moved = Command::PlaceSpan { shard: shards[0], nodes: on(&[2, 3, 4]) };
        let before = map.spans[&shards[0]].clone();
        assert_eq!(map.apply(&moved, &mut changes), Answer::Done);
        let after = &map.spans[&shards[0]];
        assert_eq!(after.replica_on(NodeId(2)), before.replica_on(NodeId(2)));
        assert_eq!(after.replica_on(NodeId(1)), None);
        assert!(after.replica_on(NodeId(4)).unwrap().0.0 > *numbers.last().unwrap());

        let (known, rows) = (map.clone(), changes.len());
        let wrong = Command::PlaceSpan { shard: shards[0], nodes: on(&[1, 99]) };
        assert_eq!(map.apply(&wrong, &mut changes), Answer::UnknownNode(NodeId(99)));
        assert!(map == known && changes.len() == rows, "what is refused leaves no trace");

        assert_eq!(
            map.apply(&Command::DropBucket { name: "a".into() }, &mut changes),
            Answer::Done
        );
        assert_eq!(map.spans_of(HASHED).count(), 0);
        assert_eq!(map.apply(&create("a"), &mut changes), Answer::Bucket(HASHED + 2));
        let mut rows = BTreeMap::new();
        for change in changes {
            match change {
                Change::Put(at, row) => drop(rows.insert(at.key, row)),
                Change::Delete(at) => drop(rows.remove(&at.key)),
                Change::Reset(_) => unreachable!("nobody empties the cluster's records"),
            }
        }
        let read = ClusterMap::load(rows.into_iter()).unwrap();
        assert_eq!((read.spans, read.sharded), (map.spans.clone(), map.sharded.clone()));
        let mut out = base::codec::Writer::new();
        map.encode(&mut out);
        assert_eq!(ClusterMap::decode(&mut base::codec::Reader::new(out.finish())).unwrap(), map);
    }
}
