//! The manager's copy of the [tail](crate::client::tail): the rows of recent batches, in the order of their
//! timestamps. The nodes' updates and the applier's writes are both made from it.
//!
//! It also keeps some batches that the shards have, so that a node which asks seldom need not void
//! its caches.

use crate::Snapshot;
use crate::layout::positions::Positions;
use crate::layout::{self, Decoded, Field, KeyWrite, VERSION_BYTES};
use crate::message::Update;
use bytes::Bytes;
use std::collections::VecDeque;

/// An update takes further batches until it has so many bytes.
const UPDATE_BYTES: usize = 2 << 20;
const ENCODED_HERE: &str = "the manager has encoded these rows";

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RedoLog {
    batches: VecDeque<Redo>,
    /// It has every version with a later timestamp.
    complete_after: u64,
    /// Where the shards stand. It is stored before it is set here.
    applied: Positions,
    /// The applier has attempted all keys up to this timestamp.
    attempted: u64,
    /// The weight of the batches after that.
    pending_bytes: usize,
    /// The timestamps of the redo records in the slots.
    pub stored: VecDeque<u64>,
}

/// The rows of one batch.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Redo {
    pub timestamp: u64,
    pub rows: Bytes,
    /// What they take in a node's tail.
    bytes: usize,
}

impl Redo {
    pub fn new(timestamp: u64, rows: &Vec<KeyWrite>) -> Redo {
        let encoded = rows.encode();
        Redo { timestamp, bytes: encoded.len() + rows.len() * VERSION_BYTES, rows: encoded }
    }

    /// The rows of a record that the shards do not have, if there are any.
    pub fn unapplied(timestamp: u64, rows: Bytes, applied: &Positions) -> Decoded<Option<Redo>> {
        if timestamp <= applied.least() {
            return Ok(None);
        }
        let mut rows = Vec::<KeyWrite>::decode(rows)?;
        rows.retain(|(key, _)| applied.of(key) < timestamp);
        Ok((!rows.is_empty()).then(|| Redo::new(timestamp, &rows)))
    }

    pub fn decode(&self) -> Vec<KeyWrite> {
        Vec::decode(self.rows.clone()).expect(ENCODED_HERE)
    }
}

impl RedoLog {
    /// For shards that have all that is published.
    pub fn empty(published: u64) -> RedoLog {
        RedoLog {
            batches: VecDeque::new(),
            complete_after: published,
            applied: Positions::everywhere(published),
            attempted: published,
            pending_bytes: 0,
            stored: VecDeque::new(),
        }
    }

    /// For shards that stand at these positions. `records` are the timestamps of the stored redo
    /// records in ascending order, each with the rows that the shards may not have.
    pub fn recovered(
        published: u64,
        applied: Positions,
        records: Vec<(u64, Option<Redo>)>,
    ) -> RedoLog {
        let mut log = RedoLog { attempted: applied.least(), applied, ..RedoLog::empty(published) };
        for (timestamp, redo) in records {
            log.stored.push_back(timestamp);
            redo.into_iter().for_each(|redo| log.push(redo));
        }
        log
    }

    pub fn push(&mut self, redo: Redo) {
        let last = self.batches.back().map_or(self.attempted, |last| last.timestamp);
        assert!(last < redo.timestamp, "batch {} comes after {last}", redo.timestamp);
        self.pending_bytes += redo.bytes;
        self.batches.push_back(redo);
    }

    /// Call this before a timestamp is published whose versions are only in the shards.
    pub fn miss(&mut self, timestamp: u64) {
        self.complete_after = self.complete_after.max(timestamp);
    }

    pub fn applied(&self) -> &Positions {
        &self.applied
    }

    pub fn attempted(&self) -> u64 {
        self.attempted
    }

    /// The weight of the batches that the applier has not attempted.
    pub fn pending_bytes(&self) -> usize {
        self.pending_bytes
    }

    /// The timestamp after which the batches have at most this weight.
    pub fn leaving(&self, mut bytes: usize) -> u64 {
        let is_too_much =
            |redo: &&Redo| bytes.checked_sub(redo.bytes).map(|it| bytes = it).is_none();
        self.batches.iter().rev().find(is_too_much).map_or(0, |redo| redo.timestamp)
    }

    pub fn between(&self, after: u64, until: u64) -> impl Iterator<Item = &Redo> {
        let first = self.batches.partition_point(|redo| redo.timestamp <= after);
        self.batches.range(first..).take_while(move |redo| redo.timestamp <= until)
    }

    pub fn update(&self, after: u64, snapshot: Snapshot) -> Update {
        let (mut batches, mut bytes, mut until) = (Vec::new(), 0, snapshot.timestamp);
        for Redo { timestamp, rows, .. } in self.between(after, until) {
            if bytes >= UPDATE_BYTES {
                until = timestamp - 1;
                break;
            }
            bytes += rows.len();
            batches.push((*timestamp, rows.clone()));
        }
        let (complete_after, applied) = (self.complete_after, self.applied.clone());
        Update { snapshot, after, until, complete_after, batches, applied }
    }

    /// Takes the result of the applier's round. Of the rows that the shards have, it keeps those of
    /// the newest batches, up to a weight.
    pub fn advance(&mut self, applied: &Positions, attempted: u64, kept: usize) {
        (self.applied, self.attempted) = (self.applied.max(applied), self.attempted.max(attempted));
        self.pending_bytes = self.between(self.attempted, u64::MAX).map(|redo| redo.bytes).sum();
        let (last, mut left) = (self.leaving(self.pending_bytes + kept), Vec::new());
        while let Some(redo) = self.batches.pop_front_if(|redo| redo.timestamp <= last) {
            self.complete_after = self.complete_after.max(redo.timestamp);
            left.extend(
                Redo::unapplied(redo.timestamp, redo.rows, &self.applied).expect(ENCODED_HERE),
            );
        }
        left.into_iter().rev().for_each(|redo| self.batches.push_front(redo));
    }

    /// The weight of the versions up to a timestamp that the shards do not have.
    pub fn unapplied_bytes(&self, until: u64) -> usize {
        let weigh = |batch: &Redo| {
            let rows = batch.decode().into_iter();
            let rows = rows.filter(|(key, _)| self.applied.of(key) < batch.timestamp);
            rows.map(|row| VERSION_BYTES + layout::size(&row)).sum::<usize>()
        };
        self.between(self.applied.least(), until).map(weigh).sum()
    }

    /// The timestamps of the stored redo records whose rows all shards have.
    pub fn obsolete(&self) -> impl Iterator<Item = u64> {
        let least = self.applied.least();
        self.stored.iter().copied().take_while(move |timestamp| *timestamp <= least)
    }

    /// The newest version of each key with a prefix.
    pub fn with_prefix(&self, prefix: &[u8]) -> Vec<KeyWrite> {
        let mut found = std::collections::BTreeMap::new();
        for redo in &self.batches {
            found.extend(redo.decode().into_iter().filter(|(key, _)| key.starts_with(prefix)));
        }
        found.into_iter().collect()
    }
}
