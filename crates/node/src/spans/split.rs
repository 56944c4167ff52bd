//! Splitting a shard: it gives the upper part of its keys to a new shard, bit by bit.
//!
//! The node that leads the old shard sees to it. Each bit is a transaction over the two shards, so at any
//! moment a key has one owner, whoever dies:
//!
//! ```text
//! old has a..z, new was made for m..z and has nothing
//!   Look       what lies from m on, about 256 KiB: it ends before p
//!   HoldRange  old: nobody writes m..p
//!   Read       the rows as they are now
//!   HoldRange  new, if there are large values: nobody else brings pages for m..p
//!   Fill       new: pages of large values, which nobody sees yet
//!   Prepare    new pledges the rows, and that m..p is its own
//!   Commit     old deletes them, and m..p is not its own any more
//! old has a..m and p..z, new has m..p                          ... and so on, until new has m..z
//! ```
//!
//! Whoever asks the old shard for a key that it has given away is told so, and asks the new one. Once that has
//! all, the cluster's map says where its keys are.
//!
//! A shard is split when it has more than its bucket says, in the middle of its bytes; or when one key after
//! the other is asked for so often that it should be on two nodes, in the middle of these.
//! In a hashed bucket slots stand in the place of keys, and only bytes count.

use super::{ASK, Size, is_given};
use crate::node::{META, Node};
use crate::shard::Shard;
use crate::shards::Shards;
use api::{Call, Reply};
use base::{Bytes, Failure, Key, KeyRange, Mono, ShardId};
use state::computed::RowChange;
use state::kv::scan::{Cursor, Found, Walk, WalkReply, WalkRequest};
use state::kv::sharded::{boundary, is_ordered};
use state::kv::{Answer, Bucket, Outcome};
use state::legs::{Name, Step};
use state::row::{self, Home};
use state::{RowKey, meta};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// About so many bytes go at a time: few enough that nobody waits long to write them.
const BIT_BYTES: u64 = 256 << 10;
/// And so many of pages of large values.
const FILL_BYTES: u64 = 1 << 20;
/// A bit that did not go is tried again after so long, from the first step.
const REST: Duration = Duration::from_millis(100);
/// Requests a second from which on a shard is split for its load.
const BUSY: u64 = 5_000;
/// Over so long.
const BUSY_FOR: Duration = Duration::from_secs(5);
/// Shards with less need not be measured again and again.
const MEASURED: u64 = 4 << 20;
/// Shards that a node reads through at a time, to measure them.
const MEASURED_AT_ONCE: usize = 4;

/// Splits under way and what leads to them.
#[derive(Debug, Default)]
pub(super) struct Splits {
    /// By the new shard.
    moves: BTreeMap<ShardId, Move>,
    /// How often a bit could not be held, since some key of it was: then smaller ones go.
    tight: BTreeMap<ShardId, u32>,
    /// Shards that are being measured, and how much was written to each when it was last.
    measuring: BTreeSet<ShardId>,
    measured: BTreeMap<ShardId, u64>,
    bytes: BTreeMap<ShardId, u64>,
    /// Requests that each had been asked at some moment, and how many a second came before.
    asked: BTreeMap<ShardId, (Mono, u64, u64)>,
}

impl Splits {
    /// What the shards have that are led here.
    pub fn sizes(&self, shards: &Shards) -> Vec<Size> {
        let led = self.asked.iter().filter(|(id, _)| shards.get(id).is_some_and(Shard::leads));
        let size = |(id, (.., load)): (&ShardId, &(Mono, u64, u64))| {
            // Small changes are not worth telling.
            Some(Size { shard: *id, bytes: *self.bytes.get(id)?, load: load / 10 * 10 })
        };
        led.filter_map(size).collect()
    }
}

/// One bit on its way.
#[derive(Debug)]
struct Move {
    from: ShardId,
    bucket: Bucket,
    name: Name,
    range: KeyRange,
    rows: Vec<RowChange>,
    /// What the old shard deletes.
    gone: Vec<RowChange>,
    /// Large values whose pages are still to go, and from which page on.
    values: Vec<(Home, KeyRange)>,
    rest_until: Mono,
}

/// What a step of a split is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SplitLeg {
    Look,
    Hold,
    Read,
    Await,
    Pages,
    Fill,
    Prepare,
    Commit,
    End,
}

impl Node {
    /// Goes on with splits, and begins some.
    pub(crate) fn tend_splits(&mut self, round: &BTreeSet<ShardId>) {
        let now = self.core.now.mono;
        let moving = self.map.moving.iter().filter_map(|to| Some((*to, self.map.spans[to].from?)));
        let led = |from: &ShardId| self.shards.get(from).is_some_and(|shard| shard.leads());
        let mine: Vec<(ShardId, ShardId)> = moving.filter(|(_, from)| led(from)).collect();
        self.spans.splits.moves.retain(|to, _| mine.iter().any(|(mine, _)| mine == to));
        self.spans.splits.tight.retain(|to, _| self.map.moving.contains(to));
        for (to, from) in mine {
            let rests = self.spans.splits.moves.get(&to).map(|it| it.rest_until);
            let is_due = rests.is_none_or(|until| until > Mono(0) && until <= now);
            // Keys that have yet to arrive from an earlier split would seem to have gone.
            let [start, end] = [from, to].map(|id| self.map.spans[&id].start.clone());
            if is_due && self.shards[&from].has_for_sure(&KeyRange { start, end: Some(end) }) {
                self.move_next(to, from);
            }
        }
        self.look_for_splits(round);
    }

    /// The next bit goes, or all have gone.
    fn move_next(&mut self, to: ShardId, from: ShardId) {
        let Some(span) = self.map.spans.get(&to) else { return };
        let (bucket, start, end) = (Bucket(span.bucket), span.start.clone(), self.map.end_of(from));
        let ledger = self.shards.get(&from).and_then(|shard| shard.machine.ledger());
        let next = match ledger.and_then(|ledger| ledger.bounds()) {
            Some(bounds) => bounds.next(&start),
            None => Some(start.clone()),
        };
        let next = next.filter(|next| end.as_ref().is_none_or(|end| next < end));
        let name = self.new_name();
        let range = KeyRange { start: next.clone().unwrap_or(start), end };
        let (rows, gone, values, rest_until) = (Vec::new(), Vec::new(), Vec::new(), Mono(0));
        let bit = Move { from, bucket, name, range: range.clone(), rows, gone, values, rest_until };
        self.spans.splits.moves.insert(to, bit);
        if next.is_none() {
            self.spans.splits.measured.remove(&from); // It has less now, and may still have too much.
            let command = Box::new(meta::Command::EndSplit { shard: to });
            return self.send_split_step(to, META, Call::Members(command), SplitLeg::End);
        }
        let tight = self.spans.splits.tight.get(&to).copied().unwrap_or_default();
        let bytes = BIT_BYTES >> tight.min(8);
        self.send_rows_of(to, from, bucket, row::places(bucket, &range), bytes, SplitLeg::Look);
    }

    fn send_rows_of(
        &mut self,
        to: ShardId,
        from: ShardId,
        bucket: Bucket,
        range: KeyRange,
        bytes: u64,
        leg: SplitLeg,
    ) {
        let call = Call::Walk(WalkRequest { bucket, walk: Walk::Rows { range, bytes } });
        self.send_split_step(to, from, call, leg);
    }

    /// Which bit is on its way to a shard.
    pub(crate) fn name_of_bit(&self, to: ShardId) -> Name {
        self.spans.splits.moves.get(&to).map(|bit| bit.name).unwrap_or_default()
    }

    /// A step was taken, or was not.
    pub(crate) fn split_step(
        &mut self,
        (to, of): (ShardId, Name),
        leg: SplitLeg,
        result: Result<Reply, Failure>,
    ) {
        // What was asked for another bit says nothing about this one.
        let bit = self.spans.splits.moves.get_mut(&to).filter(|bit| bit.name == of);
        let Some(bit) = bit else { return };
        let (from, bucket, name) = (bit.from, bit.bucket, bit.name);
        let (next, found) = match (leg, result) {
            (SplitLeg::End, _) => return self.rest_split(to),
            (_, Ok(Reply::Walk(WalkReply::Range { next, found }))) => (next, found),
            (_, Ok(Reply::Kv(Outcome::Answers(answers)))) if answers[0] != Answer::Integer(0) => {
                (None, Vec::new())
            }
            (SplitLeg::Commit, Err(Failure::Unknown)) => return self.rest_split(to),
            (SplitLeg::Hold, _) => {
                *self.spans.splits.tight.entry(to).or_default() += 1;
                return self.abandon_bit(to);
            }
            _ => return self.abandon_bit(to),
        };
        match leg {
            SplitLeg::Look => {
                if let Some(next) = next.and_then(|place| row::key_of_place(&place).ok()) {
                    bit.end_before(&next.1);
                }
                let range = bit.range.clone();
                self.send_leg_of(to, from, Step::HoldRange { name, bucket, range }, SplitLeg::Hold);
            }
            SplitLeg::Hold => {
                let range = row::places(bucket, &bit.range);
                self.send_rows_of(to, from, bucket, range, u64::MAX, SplitLeg::Read);
            }
            SplitLeg::Read => {
                bit.take_rows(found);
                let step = Step::HoldRange { name, bucket, range: bit.range.clone() };
                match bit.values.is_empty() {
                    true => self.move_pages(to),
                    false => self.send_leg_of(to, to, step, SplitLeg::Await),
                }
            }
            SplitLeg::Pages => {
                let changes = bit.take_pages(next, found);
                self.send_leg_of(to, to, Step::Fill { name, changes }, SplitLeg::Fill);
                // A value may take longer than keys are held for who is not heard of.
                let step = Box::new(Step::Check { name, reads: Vec::new() });
                self.send_unheard(from, self.core.now.mono + ASK, Call::Leg { shard: from, step });
            }
            SplitLeg::Await | SplitLeg::Fill => self.move_pages(to),
            SplitLeg::Prepare => {
                let (changes, gives) = (std::mem::take(&mut bit.gone), Some(bit.range.clone()));
                let step =
                    Step::Commit { name, reads: Vec::new(), changes, others: vec![to], gives };
                self.send_leg_of(to, from, step, SplitLeg::Commit);
            }
            SplitLeg::Commit => {
                if let Some(tight) = self.spans.splits.tight.get_mut(&to) {
                    *tight = tight.saturating_sub(1);
                }
                self.settle_pledges(name, from, [to].into());
                self.move_next(to, from);
            }
            SplitLeg::End => {}
        }
    }

    fn send_leg_of(&mut self, of: ShardId, shard: ShardId, step: Step, leg: SplitLeg) {
        self.send_split_step(of, shard, Call::Leg { shard, step: Box::new(step) }, leg);
    }

    /// The next pages of large values go; then the rows that tell of them.
    fn move_pages(&mut self, to: ShardId) {
        let Some(bit) = self.spans.splits.moves.get_mut(&to) else { return };
        let (from, bucket, name) = (bit.from, bit.bucket, bit.name);
        if let Some((_, range)) = bit.values.last().cloned() {
            return self.send_rows_of(to, from, bucket, range, FILL_BYTES, SplitLeg::Pages);
        }
        let (changes, takes) = (std::mem::take(&mut bit.rows), Some(bit.range.clone()));
        let step = Step::Prepare { name, home: from, reads: Vec::new(), changes, takes };
        self.send_leg_of(to, to, step, SplitLeg::Prepare);
    }

    /// Nothing of this bit happens; it begins anew in a moment.
    fn abandon_bit(&mut self, to: ShardId) {
        if let Some(bit) = self.spans.splits.moves.get(&to) {
            let (from, name) = (bit.from, bit.name);
            self.void(name, from, to);
        }
        self.rest_split(to);
    }

    fn rest_split(&mut self, to: ShardId) {
        let until = self.core.now.mono + REST;
        if let Some(bit) = self.spans.splits.moves.get_mut(&to) {
            bit.rest_until = until;
        }
    }

    // ---- when and where ----------------------------------------------------------------------

    /// Has shards measured that were written to, and splits those that are asked for too much.
    fn look_for_splits(&mut self, round: &BTreeSet<ShardId>) {
        let now = self.core.now.mono;
        let mut busy = Vec::new();
        let mut grown = Vec::new();
        let given = round.iter().filter(|id| is_given(**id));
        for (id, shard) in given.filter_map(|id| Some((id, self.shards.get(id)?))) {
            let Some(span) = self.map.spans.get(id) else { continue };
            let splits = &mut self.spans.splits;
            if !shard.leads() || self.map.moving.contains(id) {
                splits.asked.remove(id);
                splits.measured.remove(id);
                continue;
            }
            if let Some(partition) = shard.partition() {
                splits.bytes.insert(*id, partition.bounds().bytes);
                splits.asked.insert(*id, (now, 0, 0));
                continue;
            }
            let count = shard.asked.count();
            let (since, before, _) = *splits.asked.entry(*id).or_insert((now, count, 0));
            let is_ordered = is_ordered(Bucket(span.bucket));
            if since + BUSY_FOR <= now {
                // A replica that left and came back counts anew.
                let rate = count.saturating_sub(before) * 1_000_000_000 / now.since(since).max(1);
                splits.asked.insert(*id, (now, count, rate));
                let middle = shard.asked.middle().filter(|_| is_ordered && rate > BUSY);
                busy.extend(middle.map(|key| (*id, key)));
            }
            let split_bytes = self.map.sharded.get(&span.bucket).map_or(0, |it| it.split_bytes);
            let has = splits.bytes.get(id).copied().unwrap_or_default();
            let more = has.max(MEASURED).min(split_bytes) / 4;
            let is_due = match splits.measured.get(id) {
                Some(measured) => shard.written > measured + more,
                // What it had when this node began to lead it, nobody here has counted.
                None => shard.descriptor.spaces.contains_key(&row::space(Bucket(span.bucket))),
            };
            let gives = self.map.moving.iter().any(|to| self.map.spans[to].from == Some(*id));
            if is_due
                && !gives
                && splits.measuring.len() < MEASURED_AT_ONCE
                && splits.measuring.insert(*id)
            {
                splits.measured.insert(*id, shard.written);
                grown.push((*id, Bucket(span.bucket)));
            }
        }
        for (shard, bucket) in grown {
            self.send_measure(shard, bucket);
        }
        for (shard, at) in busy {
            self.split(shard, at);
        }
    }

    /// A shard was measured.
    pub(crate) fn measured(&mut self, shard: ShardId, result: Result<Reply, Failure>) {
        self.spans.splits.measuring.remove(&shard);
        let Ok(Reply::Walk(WalkReply::Measured { bytes, middle, .. })) = result else {
            self.spans.splits.measured.remove(&shard);
            return;
        };
        self.spans.splits.bytes.insert(shard, bytes);
        let Some(at) = middle else { return };
        let bucket = self.map.spans.get(&shard).and_then(|span| self.map.sharded.get(&span.bucket));
        if bucket.is_some_and(|bucket| bytes > bucket.split_bytes) {
            self.split(shard, at);
        }
    }

    fn split(&mut self, shard: ShardId, at: Key) {
        let command = meta::Command::SplitSpan { shard, at, nodes: Vec::new() };
        self.tell_meta(command);
    }
}

impl Move {
    /// The bit ends before this key, as far as it can: keys of one step of a hashed bucket stay together.
    fn end_before(&mut self, key: &Key) {
        let end = boundary(self.bucket, key);
        let is_empty = !is_ordered(self.bucket) && end == self.range.start;
        self.range.end =
            Some(if is_empty { Cursor::of_position(&end).next().position() } else { end });
    }

    fn take_rows(&mut self, found: Vec<Found>) {
        let space = row::space(self.bucket);
        for Found { key, value, .. } in found {
            let (at, row) = (RowKey { space, key }, value.unwrap_or_default());
            let beside = row::beside(&at, &row).into_iter();
            self.rows.extend(beside.map(|at| RowChange::Put(at, Bytes::new())));
            if let Some(home) = row::home_of_key(&at, &row) {
                let (pages, graves) = row::pages(self.bucket, home);
                self.gone.extend(graves.map(|grave| RowChange::Put(grave, Bytes::new())));
                self.values.push((home, pages));
            }
            self.gone.push(RowChange::Delete(at.clone()));
            self.rows.push(RowChange::Put(at, row));
        }
    }

    fn take_pages(&mut self, next: Option<Bytes>, found: Vec<Found>) -> Vec<RowChange> {
        match (next, self.values.last_mut()) {
            (Some(next), Some((_, range))) => range.start = next,
            _ => drop(self.values.pop()),
        }
        let space = row::space(self.bucket);
        let put = |Found { key, value, .. }| {
            RowChange::Put(RowKey { space, key }, value.unwrap_or_default())
        };
        found.into_iter().map(put).collect()
    }
}

/// Keys that a shard was asked for lately.
#[derive(Debug, Default)]
pub(crate) struct Asked {
    count: u64,
    some: Vec<Key>,
}

impl Asked {
    /// Of so many requests one key is remembered, and so many keys.
    const EACH: u64 = 16;
    const KEPT: usize = 64;

    /// A request came about this key.
    pub fn note(&mut self, key: &Key) {
        self.count += 1;
        if !self.count.is_multiple_of(Asked::EACH) {
            return;
        }
        match self.some.len() < Asked::KEPT {
            true => self.some.push(key.clone()),
            false => {
                let at = (self.count / Asked::EACH) as usize % Asked::KEPT;
                self.some[at] = key.clone();
            }
        }
    }

    fn count(&self) -> u64 {
        self.count
    }

    /// The key that half of them lie before, if they are different ones.
    fn middle(&self) -> Option<Key> {
        let mut some = self.some.clone();
        some.sort_unstable();
        some.dedup();
        (some.len() > Asked::KEPT / 4).then(|| some.swap_remove(some.len() / 2))
    }
}
