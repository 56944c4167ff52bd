//! What is durable, and the history of commits that only the checker knows.

use crate::layout::batch::Batch;
use crate::layout::positions::Positions;
use crate::layout::slots::{self, SLOTS, Slot};
use crate::layout::{Applied, Field, Head, HolderId, KeyWrite, Tenure};
use crate::manager::core::{BatchWrite, HeadWrite, Plan, Proposal, Redo, RedoLog};
use crate::message::Update;
use crate::{Committed, Snapshot};
use bytes::Bytes;
use handle::db::Version;
use std::collections::{BTreeMap, BTreeSet};

/// One small commit fits before the first timestamp that can be reserved.
pub const FIRST_TIMESTAMP: u64 = 62;

pub const GAP: &str = "the batches have a gap";

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Bucket {
    pub head: Head,
    pub applier: Applied,
    /// The slots that have been used, by their numbers, each with the number of its writes.
    slots: BTreeMap<usize, (u64, Slot)>,
    /// How often all slots have been written again.
    fences: u64,
    /// The keys of the gates that are absent. At first, all are closed.
    open_gates: BTreeSet<Bytes>,
    redo: BTreeMap<u64, Bytes>,
    /// The versions in the shards, by key and timestamp.
    rows: BTreeMap<(Bytes, u64), u8>,
    /// The outcomes that were stored with the head.
    outcomes: BTreeMap<HolderId, Committed>,
    /// The rows of large transactions.
    pub staged: BTreeMap<HolderId, KeyWrite>,
    /// Every commit that is durable, in the order in which it became so.
    pub history: Vec<(HolderId, Committed, KeyWrite)>,
}

impl Bucket {
    pub fn new() -> Bucket {
        let applied = Snapshot { timestamp: FIRST_TIMESTAMP, ..Snapshot::default() };
        let head = Head { applied, issued: Some(FIRST_TIMESTAMP), ..Head::default() };
        let positions = Positions::everywhere(FIRST_TIMESTAMP);
        let applier = Applied { floor: FIRST_TIMESTAMP, positions, writing: Vec::new() };
        let (slots, fences, open_gates, redo, rows, outcomes, staged, history) = Default::default();
        Bucket { head, applier, slots, fences, open_gates, redo, rows, outcomes, staged, history }
    }

    pub fn versions(&self) -> Vec<Version> {
        (0..SLOTS as usize).map(|slot| self.version(slot)).collect()
    }

    pub fn version(&self, slot: usize) -> Version {
        Version(self.fences + self.slots.get(&slot).map_or(0, |(writes, _)| *writes))
    }

    /// Whether the conditions of a batch's write hold.
    pub fn admits(&self, proposal: &Proposal) -> bool {
        proposal.conditions().iter().all(|(key, version)| match slots::is_key(key) {
            true => *version == self.version(key[1].into()),
            false => (*version == Version::ABSENT) == self.open_gates.contains(key),
        })
    }

    /// Returns the slot's new version.
    pub fn write_batch(&mut self, write: &BatchWrite) -> Version {
        let (timestamp, number) = (write.slot.timestamp, slots::of(write.slot.timestamp));
        let gates = [timestamp, timestamp + 1].map(slots::gate_key);
        for (key, value) in write.batch.writes.iter().filter(|(key, _)| gates.contains(key)) {
            match value {
                Some(_) => self.open_gates.remove(key),
                None => self.open_gates.insert(key.clone()),
            };
        }
        let (writes, slot) = self.slots.entry(number).or_default();
        (*writes, *slot) = (*writes + 1, write.slot.clone());
        self.redo.insert(timestamp, write.redo.rows.clone());
        for (commit, row) in write.slot.commits.iter().zip(&write.rows) {
            self.note_commit(commit.holder, timestamp, row.clone());
        }
        self.version(number)
    }

    /// Returns whether the stored head had the same epoch.
    pub fn write_head(&mut self, write: &HeadWrite) -> bool {
        if write.head.epoch != self.head.epoch {
            return false;
        }
        if let Some(&published) =
            self.head.reserved.iter().find(|it| !write.head.reserved.contains(it))
        {
            let row = self.staged[&published.holder].clone();
            self.note_commit(published.holder, published.timestamp, row);
        }
        self.head = write.head.clone();
        self.store_outcomes(&write.batch);
        true
    }

    pub fn write_steps(&mut self, holder: HolderId, timestamp: u64) {
        let (key, value) = &self.staged[&holder];
        self.rows.insert((key.clone(), timestamp), number(value));
    }

    /// Writes the shards as far as a plan says. A version up to its floor replaces the stored ones.
    pub fn apply(&mut self, plan: &Plan) {
        for redo in &plan.batches {
            for (key, value) in redo.decode() {
                if (plan.applied.of(&key) + 1..=plan.target.of(&key)).contains(&redo.timestamp) {
                    self.rows.retain(|(other, _), _| *other != key || redo.timestamp > plan.floor);
                    self.rows.insert((key, redo.timestamp), number(&value));
                }
            }
        }
        (self.applier.floor, self.applier.positions) = (plan.floor, plan.target.clone());
    }

    pub fn delete_redo(&mut self, timestamps: &[u64]) {
        self.redo.retain(|timestamp, _| !timestamps.contains(timestamp));
    }

    pub fn fence_slots(&mut self) {
        self.fences += 1;
    }

    pub fn recover_slots(&mut self) {
        let stored = self.slots.values().map(|(_, slot)| slot.clone()).collect();
        let recovered = slots::recover(&mut self.head, stored);
        assert!(recovered.abandoned.is_empty(), "{GAP}");
        self.store_outcomes(&recovered.batch);
    }

    pub fn recover_redo(&self) -> RedoLog {
        let (published, applied) = (self.head.applied.timestamp, &self.applier.positions);
        let records = self.redo.range(..=published).map(|(timestamp, rows)| {
            (*timestamp, Redo::unapplied(*timestamp, rows.clone(), applied).unwrap())
        });
        RedoLog::recovered(published, applied.clone(), records.collect())
    }

    pub fn tenure(&self) -> Tenure {
        Tenure { epoch: self.head.epoch, horizon: 0, applier: Some(self.applier.clone()) }
    }

    pub fn outcome(&self, holder: HolderId, since: u64, until: u64) -> Option<Committed> {
        self.outcomes.get(&holder).copied().filter(|it| (since + 1..=until).contains(&it.timestamp))
    }

    /// What a node reads at the snapshot of an update that has the whole tail.
    pub fn read(&self, key: &Bytes, update: &Update) -> u8 {
        let tail = update.batches.iter().rev().filter(|(at, _)| *at > update.applied.of(key));
        let decode = |(_, rows): &(u64, Bytes)| Vec::<KeyWrite>::decode(rows.clone());
        match tail.flat_map(|batch| decode(batch).unwrap()).find(|(other, _)| other == key) {
            Some((_, value)) => number(&value),
            None => {
                let visible = (key.clone(), 0)..=(key.clone(), update.snapshot.timestamp);
                self.rows.range(visible).next_back().map_or(0, |(_, value)| *value)
            }
        }
    }

    /// How many commits up to a timestamp have incremented a key.
    pub fn increments(&self, key: &Bytes, timestamp: u64) -> u8 {
        let earlier = self.history.iter().filter(|(_, it, _)| it.timestamp <= timestamp);
        earlier.filter(|(.., row)| row.0 == key).count() as u8
    }

    /// The batches follow the head without a gap, and every commit has seen the one before it.
    pub fn check(&self) -> Result<(), &'static str> {
        let has = |timestamp| {
            self.slots.get(&slots::of(timestamp)).is_some_and(|(_, it)| it.timestamp == timestamp)
        };
        let mut stored = self.slots.values().map(|(_, slot)| slot.timestamp);
        if stored.any(|it| it > self.head.applied.timestamp + 1 && !has(it - 1)) {
            return Err(GAP);
        }
        if !self.history.is_sorted_by_key(|(_, committed, _)| committed.timestamp) {
            return Err("a commit has come before one that was durable");
        }
        let follows = |(_, it, (key, value)): &(_, Committed, KeyWrite)| {
            number(value) == self.increments(key, it.timestamp)
        };
        if self.history.iter().all(follows) { Ok(()) } else { Err("an update is lost") }
    }

    /// Each commit has an event.
    fn note_commit(&mut self, holder: HolderId, timestamp: u64, row: KeyWrite) {
        let feed_sequence = Some(self.history.len() as u64 + 1);
        self.history.push((holder, Committed { timestamp, feed_sequence }, row));
    }

    fn store_outcomes(&mut self, batch: &Batch) {
        self.outcomes.extend(batch.record.outcomes.iter().copied());
    }
}

fn number(value: &Option<Bytes>) -> u8 {
    value.as_ref().expect("nothing is deleted")[0]
}
