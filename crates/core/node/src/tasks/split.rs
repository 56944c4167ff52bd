//! Splitting a shard: it gives the upper part of its keys to a new shard, in batches. A merge is the
//! same with all keys, which go to the shard before.
//!
//! The node that leads the old shard sees to it. Each batch is a transaction over the two shards, so at any
//! moment a key has one owner, whoever dies:
//!
//! ```text
//! old has a..z, new was made for m..z and has nothing
//!   Look       what lies from m on, up to 2,048 rows or 2 MiB: it ends before p
//!   HoldRange  old: nobody writes m..p
//!   Read       the rows as they are now
//!   HoldRange  new, if there are large values: nobody else brings pages for m..p
//!   Fill       new: pages of large values, which nobody sees yet
//!   Prepare    new prepares the rows, and that m..p is its own
//!   Commit     old deletes them, and m..p is not its own any more
//! old has a..m and p..z, new has m..p                          ... and so on, until new has m..z
//! ```
//!
//! Whoever asks the old shard for a key that it has given away is told so, and asks the new one. Once that has
//! all, the cluster's map says where its keys are.
//!
//! A merged shard holds the commit records of its batches, so it is removed only when these are gone.
//! Its large values get new IDs: the receiver may have had them before a split, and may still be
//! deleting their pages.

use super::context::SHORT;
use super::{Context, Purpose};
use crate::core::shard_ids::META;
use api::{Call, Reply};
use base::{Bytes, Failure, Key, KeyRange, Mono, ShardId};
use state::keyspace::computed::RowChange;
use state::keyspace::cursor::Cursor;
use state::keyspace::row::{self, ValueId};
use state::keyspace::sharded::{boundary, is_ordered};
use state::kv::Bucket;
use state::kv::scan::{Found, Walk, WalkReply, WalkRequest};
use state::two_phase::{Ledger, Step, TransactionId, Vote};
use state::{RowKey, meta};
use std::collections::BTreeMap;
use std::time::Duration;

/// About so many bytes go at a time at most: few enough that nobody waits long to write them.
const BATCH_BYTES: u64 = 2 << 20;
/// A batch also has at most about so many rows, since other writes wait while it is applied.
const BATCH_ROWS: usize = 2_048;
/// The first batch is halved so many times, and none more often than the second number.
const FIRST_HALVINGS: u32 = 3;
const HALVINGS_MAX: u32 = 11;
/// So many bytes of the pages of large values go at a time.
const FILL_BYTES: u64 = 1 << 20;
/// A batch that did not go is tried again after so long, from the first step.
const REST: Duration = Duration::from_millis(100);
/// How long a step may take.
const STEP: Duration = Duration::from_secs(8);

/// The splits of the shards that this node leads.
#[derive(Debug, Default)]
pub(crate) struct Splits {
    /// By the new shard.
    moves: BTreeMap<ShardId, KeyBatch>,
    /// How often the next batch is halved. A batch that has gone makes the next one larger, and one
    /// that has met a locked key makes it smaller.
    halvings: BTreeMap<ShardId, u32>,
    /// The bytes of the rows that were read for a move.
    pub copied_bytes: u64,
    /// The mean size of the rows that were last looked at.
    row_bytes: BTreeMap<ShardId, u64>,
    /// Shards that have finished giving keys away, and should be measured again.
    pub shrunk: Vec<ShardId>,
}

/// One batch on its way.
#[derive(Debug)]
struct KeyBatch {
    from: ShardId,
    is_merge: bool,
    bucket: Bucket,
    name: TransactionId,
    range: KeyRange,
    rows: Vec<RowChange>,
    /// What the old shard deletes.
    gone: Vec<RowChange>,
    /// Large values whose pages are still to go, and from which page on.
    values: Vec<(ValueId, KeyRange)>,
    rest_until: Mono,
}

/// What a step of a split is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SplitStep {
    Look,
    Lock,
    Read,
    Await,
    Pages,
    Fill,
    Prepare,
    Commit,
    End,
}

impl Splits {
    /// Starts or resumes the splits and merges that the map lists.
    pub fn tend(&mut self, cx: &mut Context) {
        let (now, map) = (cx.core.now.mono, &cx.cluster.map);
        let splits = map.moving.iter().filter_map(|to| Some((*to, map.spans[to].from?)));
        let merges = map.merges.iter().map(|(from, to)| (*to, *from));
        let mine: BTreeMap<ShardId, ShardId> =
            splits.chain(merges).filter(|(_, from)| cx.store.leads(*from)).collect();
        self.moves.retain(|to, batch| mine.get(to) == Some(&batch.from));
        self.halvings.retain(|to, _| mine.contains_key(to));
        self.row_bytes.retain(|to, _| mine.contains_key(to));
        for (to, from) in mine {
            let rests = self.moves.get(&to).map(|it| it.rest_until);
            let is_due = rests.is_none_or(|until| until > Mono(0) && until <= now);
            // Keys that have yet to arrive from an earlier split would seem to have gone.
            let [start, end] = [from, to].map(|id| cx.cluster.map.spans[&id].start.clone());
            let is_ready = match cx.cluster.map.merges.contains_key(&from) {
                true => cx.store.replicas[&from].knows_bounds(),
                false => cx.store.replicas[&from].has_for_sure(&KeyRange { start, end: Some(end) }),
            };
            if is_due && is_ready {
                self.move_next(cx, to, from);
            }
        }
    }

    /// The next batch goes, or all have gone.
    fn move_next(&mut self, cx: &mut Context, to: ShardId, from: ShardId) {
        let map = &cx.cluster.map;
        let is_merge = map.merges.get(&from) == Some(&to);
        let span = match is_merge {
            true => map.spans.get(&from),
            false => map.spans.get(&to).filter(|span| span.from == Some(from)),
        };
        let Some(span) = span else { return };
        let (bucket, start, end) = (Bucket(span.bucket), span.start.clone(), map.end_of(from));
        let ledger = cx.store.replicas.get(&from).and_then(|shard| shard.data.machine.ledger());
        let next = match ledger.and_then(|ledger| ledger.bounds()) {
            Some(bounds) => bounds.next(&start),
            None => Some(start.clone()),
        };
        let next = next.filter(|next| end.as_ref().is_none_or(|end| next < end));
        let is_idle = ledger.is_some_and(Ledger::is_idle);
        let name = cx.new_name();
        let range = KeyRange { start: next.clone().unwrap_or(start), end };
        let (rows, gone, values, rest_until) = (Vec::new(), Vec::new(), Vec::new(), Mono(0));
        let batch = KeyBatch {
            from,
            is_merge,
            bucket,
            name,
            range: range.clone(),
            rows,
            gone,
            values,
            rest_until,
        };
        self.moves.insert(to, batch);
        if next.is_none() {
            let command = match is_merge {
                true if !is_idle => return self.pause(cx, to),
                true => meta::Command::EndMerge { shard: from },
                false => meta::Command::EndSplit { shard: to },
            };
            self.shrunk.push(from); // It has less now, and may still have too much.
            return self.send(cx, to, META, Call::Members(Box::new(command)), SplitStep::End);
        }
        let halvings = *self.halvings.entry(to).or_insert(FIRST_HALVINGS);
        let row_bytes = self.row_bytes.get(&to).copied().unwrap_or(BATCH_BYTES);
        let bytes = BATCH_BYTES.min(row_bytes * BATCH_ROWS as u64) >> halvings;
        let call = read_rows(bucket, row::places(bucket, &range), bytes);
        self.send(cx, to, from, call, SplitStep::Look);
    }

    fn send(&mut self, cx: &mut Context, of: ShardId, to: ShardId, call: Call, phase: SplitStep) {
        let name = self.moves.get(&of).map(|batch| batch.name).unwrap_or_default();
        cx.send(to, cx.core.now.mono + STEP, call, Purpose::Split(of, name, phase));
    }

    /// Handles the answer to a step.
    pub fn answered(
        &mut self,
        cx: &mut Context,
        (to, of): (ShardId, TransactionId),
        phase: SplitStep,
        result: Result<Reply, Failure>,
    ) {
        // What was asked for another batch says nothing about this one.
        let batch = self.moves.get_mut(&to).filter(|batch| batch.name == of);
        let Some(batch) = batch else { return };
        let (from, bucket, name) = (batch.from, batch.bucket, batch.name);
        let (next, found) = match (phase, result) {
            (SplitStep::End, _) => return self.pause(cx, to),
            (_, Ok(Reply::Walk(WalkReply::Range { next, found }))) => (next, found),
            (_, Ok(Reply::Kv(outcome))) if Vote::of(&outcome) != Some(Vote::No) => {
                (None, Vec::new())
            }
            (SplitStep::Commit, Err(Failure::Unknown)) => return self.pause(cx, to),
            (SplitStep::Lock, _) => {
                self.halvings.entry(to).and_modify(|it| *it = HALVINGS_MAX.min(*it + 1));
                return self.abort_batch(cx, to);
            }
            _ => return self.abort_batch(cx, to),
        };
        let size = |it: &Found| it.key.len() + it.value.as_ref().map_or(0, Bytes::len);
        let bytes = found.iter().map(size).sum::<usize>();
        if matches!(phase, SplitStep::Read | SplitStep::Pages) {
            self.copied_bytes += bytes as u64;
        }
        match phase {
            SplitStep::Look => {
                let halvings = self.halvings.get(&to).map_or(0, |it| FIRST_HALVINGS.min(*it));
                let next = found.get(BATCH_ROWS >> halvings).map(|it| it.key.clone()).or(next);
                self.row_bytes.insert(to, bytes.div_ceil(found.len().max(1)) as u64);
                if let Some(next) = next.and_then(|place| row::key_of_place(&place).ok()) {
                    batch.end_before(&next.1);
                }
                let range = batch.range.clone();
                self.send_step(
                    cx,
                    to,
                    from,
                    Step::LockRange { name, bucket, range },
                    SplitStep::Lock,
                );
            }
            SplitStep::Lock => {
                let range = row::places(bucket, &batch.range);
                self.send(cx, to, from, read_rows(bucket, range, u64::MAX), SplitStep::Read);
            }
            SplitStep::Read => {
                batch.take_rows(found);
                let step = Step::LockRange { name, bucket, range: batch.range.clone() };
                match batch.values.is_empty() {
                    true => self.move_pages(cx, to),
                    false => self.send_step(cx, to, to, step, SplitStep::Await),
                }
            }
            SplitStep::Pages => {
                let changes = batch.take_pages(next, found);
                self.send_step(cx, to, to, Step::Fill { name, changes }, SplitStep::Fill);
                // A value may take longer than keys are held for who is not heard of.
                let step = Box::new(Step::Check { name, reads: Vec::new() });
                cx.send_and_forget(
                    from,
                    cx.core.now.mono + SHORT,
                    Call::TwoPhase { shard: from, step, is_essential: false },
                );
            }
            SplitStep::Await | SplitStep::Fill => self.move_pages(cx, to),
            SplitStep::Prepare => {
                let (changes, gives) = (std::mem::take(&mut batch.gone), Some(batch.range.clone()));
                let step =
                    Step::Commit { name, reads: Vec::new(), changes, others: vec![to], gives };
                self.send_step(cx, to, from, step, SplitStep::Commit);
            }
            SplitStep::Commit => {
                self.halvings.entry(to).and_modify(|it| *it = it.saturating_sub(1));
                cx.finish_commit(name, from, [to].into());
                self.move_next(cx, to, from);
            }
            SplitStep::End => {}
        }
    }

    fn send_step(
        &mut self,
        cx: &mut Context,
        of: ShardId,
        shard: ShardId,
        step: Step,
        phase: SplitStep,
    ) {
        self.send(cx, of, shard, Call::step(shard, step), phase);
    }

    /// The next pages of large values go; then the rows that tell of them.
    fn move_pages(&mut self, cx: &mut Context, to: ShardId) {
        let Some(batch) = self.moves.get_mut(&to) else { return };
        let (from, bucket, name) = (batch.from, batch.bucket, batch.name);
        if let Some((_, range)) = batch.values.last().cloned() {
            return self.send(cx, to, from, read_rows(bucket, range, FILL_BYTES), SplitStep::Pages);
        }
        let (changes, takes) = (std::mem::take(&mut batch.rows), Some(batch.range.clone()));
        let step = Step::Prepare { name, coordinator: from, reads: Vec::new(), changes, takes };
        self.send_step(cx, to, to, step, SplitStep::Prepare);
    }

    /// Aborts this batch, which is retried after a pause.
    fn abort_batch(&mut self, cx: &mut Context, to: ShardId) {
        if let Some(batch) = self.moves.get(&to) {
            let (from, name) = (batch.from, batch.name);
            let until = cx.core.now.mono + STEP;
            cx.send_step(from, until, Step::Release { name }, Purpose::Nothing);
            cx.send_step(to, until, Step::Resolve { name, committed: false }, Purpose::Nothing);
        }
        self.pause(cx, to);
    }

    fn pause(&mut self, cx: &mut Context, to: ShardId) {
        let until = cx.core.now.mono + REST;
        if let Some(batch) = self.moves.get_mut(&to) {
            batch.rest_until = until;
        }
    }
}

impl KeyBatch {
    /// The batch ends before this key, as far as it can: keys of one step of a hashed bucket stay together.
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
            if let Some(value_id) = row::value_id_of_key(&at, &row) {
                let (pages, tombstones) = row::pages(self.bucket, value_id);
                self.gone
                    .extend(tombstones.map(|tombstone| RowChange::Put(tombstone, Bytes::new())));
                self.values.push((value_id, pages));
            }
            self.gone.push(RowChange::Delete(at.clone()));
            let row = if self.is_merge && row::is_key(&at) {
                row::with_new_value_id(row, self.from.0)
            } else {
                row
            };
            let beside = row::beside(&at, &row).into_iter();
            self.rows.extend(beside.map(|at| RowChange::Put(at, Bytes::new())));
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
            let at = RowKey { space, key };
            let at = if self.is_merge { row::page_with_new_value_id(at, self.from.0) } else { at };
            RowChange::Put(at, value.unwrap_or_default())
        };
        found.into_iter().map(put).collect()
    }
}

/// The call that reads a range's rows, up to about `bytes`.
fn read_rows(bucket: Bucket, range: KeyRange, bytes: u64) -> Call {
    Call::Walk(WalkRequest { bucket, walk: Walk::Rows { range, bytes } })
}
