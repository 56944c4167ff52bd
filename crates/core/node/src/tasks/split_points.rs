//! Decides when and where a shard is split.
//!
//! A shard is split in the middle of its bytes when it is larger than its bucket allows. A shard of an
//! ordered bucket is also split when it gets many requests for different keys, in the middle of those.
//! If keys are appended to it, it is split [near their end](state::kv::Growth) before it is full.
//!
//! A large shard's size comes from the metadata of the tables' files. Measuring a shard reads all of
//! it, so a large one is measured only if it may have to be split. A new leader waits until the shard
//! has grown by an eighth of its limit, or exceeds that by a quarter.

use super::context::SHORT;
use super::{Context, Purpose};
use crate::core::Origin;
use crate::core::peer::Size;
use crate::core::shard_ids::{META, is_dynamic};
use crate::replica::{Replica, Replicas};
use api::{Call, Reply};
use base::{ConnId, Failure, Key, Mono, ShardId};
use state::keyspace::row;
use state::keyspace::sharded::is_ordered;
use state::kv::Bucket;
use state::kv::scan::{Walk, WalkReply, WalkRequest};
use state::meta;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Requests a second from which on a shard is split for its load.
const BUSY: u64 = 5_000;
/// Requests a second below which a shard may be merged.
pub(crate) const QUIET: u64 = BUSY / 20;
/// Requests are counted over so long.
const BUSY_FOR: Duration = Duration::from_secs(5);
/// Shards with less are quickly measured, and much of what they have is not in the tables yet.
const MEASURED: u64 = 4 << 20;
/// While writes go on, the size that is reported can be so old.
const STALE_FOR: Duration = Duration::from_secs(60);
/// Shards that a node reads through at a time, to measure them.
const MEASURED_AT_ONCE: usize = 4;
/// How long measuring a shard may take. One that needs longer is never split, so this must allow
/// for the largest shard on a slow disk.
const MEASURE: Duration = Duration::from_secs(24 * 3600);

/// The sizes and request rates of the shards that this node leads.
#[derive(Debug, Default)]
pub(crate) struct SplitPoints {
    /// Shards that are being measured, each with its subrequest.
    measuring: BTreeMap<ShardId, ConnId>,
    /// How much had been written to each shard when it was last measured, and when that was.
    measured: BTreeMap<ShardId, (u64, Mono)>,
    bytes: BTreeMap<ShardId, u64>,
    /// For each large shard: its size in the tables, and the least that this has been since the shard
    /// was last measured.
    stored: BTreeMap<ShardId, (u64, u64)>,
    /// How much had been written to each at the last round.
    written: BTreeMap<ShardId, u64>,
    /// For each shard: a time, its count of requests then, and its request rate before that.
    asked: BTreeMap<ShardId, (Mono, u64, u64)>,
    /// The splits that the `meta` shard may not have heard of.
    unconfirmed: BTreeMap<ShardId, Key>,
}

impl SplitPoints {
    /// The sizes of the shards that this node leads.
    pub fn sizes(&self, shards: &Replicas) -> Vec<Size> {
        let led = self.asked.iter().filter(|(id, _)| shards.get(id).is_some_and(Replica::leads));
        let size = |(id, (.., load)): (&ShardId, &(Mono, u64, u64))| {
            // Small changes are not worth telling.
            Some(Size { shard: *id, bytes: *self.bytes.get(id)?, load: load / 10 * 10 })
        };
        led.filter_map(size).collect()
    }

    /// Forgets the shards that are no longer here.
    pub fn forget_dropped(&mut self, replicas: &Replicas) {
        self.measured.retain(|id, _| replicas.contains_key(id));
        self.bytes.retain(|id, _| replicas.contains_key(id));
        self.stored.retain(|id, _| replicas.contains_key(id));
        self.written.retain(|id, _| replicas.contains_key(id));
        self.unconfirmed.retain(|id, _| replicas.contains_key(id));
        self.asked.retain(|id, _| replicas.contains_key(id));
    }

    /// Has a shard measured again, although nothing was written to it.
    pub fn remeasure(&mut self, shard: ShardId) {
        self.measured.remove(&shard);
    }

    /// Measures the shards that were written to, and splits those that get too many requests.
    pub fn tend(&mut self, cx: &mut Context, round: &BTreeSet<ShardId>) {
        let now = cx.core.now.mono;
        self.abandon_those_led_elsewhere(cx);
        let mut splits = Vec::new();
        let mut grown = Vec::new();
        let given = round.iter().filter(|id| is_dynamic(**id));
        for (id, shard) in given.filter_map(|id| Some((id, cx.store.replicas.get(id)?))) {
            let Some(span) = cx.cluster.map.spans.get(id) else { continue };
            if !shard.leads() || cx.cluster.map.moving.contains(id) {
                self.asked.remove(id);
                self.measured.remove(id);
                self.unconfirmed.remove(id);
                continue;
            }
            splits.extend(self.unconfirmed.remove_entry(id));
            if let Some(partition) = shard.data.partition() {
                self.bytes.insert(*id, partition.bounds().bytes);
                self.asked.insert(*id, (now, 0, 0));
                continue;
            }
            let count = shard.samples.count();
            let (since, before, load) = *self.asked.entry(*id).or_insert((now, count, 0));
            let is_ordered = is_ordered(Bucket(span.bucket));
            if since + BUSY_FOR <= now {
                // A replica that left and came back counts again.
                let rate = count.saturating_sub(before) * 1_000_000_000 / now.since(since).max(1);
                self.asked.insert(*id, (now, count, rate));
                let middle = shard.samples.middle().filter(|_| is_ordered && rate > BUSY);
                splits.extend(middle.map(|key| (*id, key)));
            }
            let split_bytes =
                cx.cluster.map.sharded.get(&span.bucket).map_or(0, |it| it.split_bytes);
            let Some(data) = shard.data.descriptor.spaces.get(&row::space(Bucket(span.bucket)))
            else {
                // There is nothing to measure, but its requests are reported all the same.
                self.bytes.insert(*id, 0);
                self.measured.remove(id);
                continue;
            };
            if let Some((stored, least)) =
                self.follow_tables(*id, cx.core.tables.live_bytes.get(data))
            {
                let most = stored + shard.applier.applied_bytes as u64;
                let has_grown = most > split_bytes / 2 && stored > least + split_bytes / 8;
                // Files take a little more than their rows, so a full shard can seem too large. Only
                // the leader that has measured it would know better.
                let slack = if self.measured.contains_key(id) { 0 } else { split_bytes / 4 };
                if most <= split_bytes.saturating_add(slack) && !has_grown {
                    continue;
                }
            }
            let has = self.bytes.get(id).copied().unwrap_or_default();
            let more = has.max(MEASURED).min(split_bytes) / 4;
            let is_calm =
                self.written.insert(*id, shard.applier.written) == Some(shard.applier.written);
            let much_more = (split_bytes.saturating_sub(has) / 3).max(split_bytes / 4);
            let is_due = match self.measured.get(id) {
                Some((written, at)) if shard.applier.written > written + more => {
                    is_calm || *at + STALE_FOR <= now || shard.applier.written > written + much_more
                }
                // Deletes write little, so a shard that has shrunk is found only by looking again.
                Some((written, at)) => {
                    let is_old = cx.core.options.merge_after.is_some_and(|it| *at + it / 2 <= now);
                    shard.applier.written > *written && load < QUIET && is_old
                }
                // What it had when this node began to lead it, nobody here has counted.
                None => true,
            };
            if is_due
                && !cx.cluster.map.is_resizing(*id)
                && self.measuring.len() + grown.len() < MEASURED_AT_ONCE
                && !self.measuring.contains_key(id)
            {
                self.measured.insert(*id, (shard.applier.written, now));
                if let Some((stored, least)) = self.stored.get_mut(id) {
                    tracing::info!(node = %cx.core.me, shard = %id, "measuring a shard of {stored} bytes");
                    *least = *stored;
                }
                grown.push((*id, Bucket(span.bucket)));
            }
        }
        for (shard, bucket) in grown {
            let call = Call::Walk(WalkRequest { bucket, walk: Walk::Measure });
            self.measuring.insert(shard, cx.send(shard, now + MEASURE, call, Purpose::Measure));
        }
        for (shard, at) in splits {
            self.split(cx, shard, at);
        }
    }

    /// Takes a shard's size in the tables. Returns its entry of `stored` if it is large.
    fn follow_tables(&mut self, id: ShardId, stored: Option<&u64>) -> Option<(u64, u64)> {
        let before = self.stored.remove(&id);
        let Some(&stored) = stored.filter(|stored| **stored >= MEASURED) else {
            before.into_iter().for_each(|_| self.remeasure(id));
            return None;
        };
        if before.is_none_or(|(before, _)| before != stored) {
            self.bytes.insert(id, stored);
        }
        let least = before.map_or(stored, |(_, least)| least.min(stored));
        Some(*self.stored.entry(id).or_insert((stored, least)))
    }

    fn abandon_those_led_elsewhere(&mut self, cx: &mut Context) {
        self.measuring.retain(|id, subrequest| {
            let is_led = cx.store.replicas.get(id).is_some_and(Replica::leads);
            if !is_led {
                cx.cancel(*subrequest);
                cx.store.scans.end_walk(Origin::Client(*subrequest, 1));
                self.measured.remove(id);
            }
            is_led
        });
    }

    /// A shard was measured.
    pub fn measured(&mut self, cx: &mut Context, shard: ShardId, result: Result<Reply, Failure>) {
        self.measuring.remove(&shard);
        let Ok(Reply::Walk(WalkReply::Measured { bytes, middle, growth, .. })) = result else {
            self.measured.remove(&shard);
            return;
        };
        self.bytes.insert(shard, bytes);
        let map = &cx.cluster.map;
        let Some(span) = map.spans.get(&shard) else { return };
        let Some(limit) = map.sharded.get(&span.bucket).map(|it| it.split_bytes) else { return };
        let bucket = Bucket(span.bucket);
        let ahead = growth
            .filter(|_| bytes > limit / 2 && is_ordered(bucket) && bucket != meta::META_BUCKET)
            .and_then(|growth| growth.split_point(limit, map.end_of(shard).as_ref()));
        if let Some(at) = ahead.or(middle.filter(|_| bytes > limit)) {
            self.split(cx, shard, at);
        }
    }

    fn split(&mut self, cx: &mut Context, shard: ShardId, at: Key) {
        let command = meta::Command::SplitSpan { shard, at: at.clone(), nodes: Vec::new() };
        let (call, until) = (Call::Members(Box::new(command)), cx.core.now.mono + SHORT);
        cx.send(META, until, call, Purpose::SplitPoint(shard, at));
    }

    /// Queues a failed request for a split again. A duplicate is refused, since its key then lies
    /// outside the shard.
    pub fn requested(&mut self, shard: ShardId, at: Key, result: &Result<Reply, Failure>) {
        if let Err(Failure::NotDone(_) | Failure::Unknown) = result {
            self.unconfirmed.insert(shard, at);
        }
    }
}
