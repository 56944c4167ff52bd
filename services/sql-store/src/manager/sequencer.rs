//! The order of the batches that the nodes write: which timestamps are given out, and which of them
//! have finished.

use crate::cache::{LastWrites, Written};
use crate::lanes::{self, LANES, Lane};
use crate::message::{Admission, BranchStep, Newest, Reply};
use bytes::Bytes;
use handle::db::Version;
use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;
use tokio::sync::oneshot;

/// The head is written once it is so many batches behind, long before the lanes are used up.
const BATCHES_BEHIND: usize = LANES as usize / 2;
/// A batch that delays no other gets so many times as long.
const PATIENCE_ALONE: u32 = 8;

pub struct Sequencer {
    next: u64,
    /// The timestamps of large transactions that `next` has not passed.
    reserved: BTreeSet<u64>,
    /// The version of each lane's key, and the timestamp that it was last given to.
    lanes: Vec<(Version, u64)>,
    /// In the order of their timestamps.
    issued: VecDeque<Issued>,
    /// The batches that are published, and that the stored head has not passed.
    unstored: Vec<Lane>,
    /// The counters that the next batch must carry.
    pub changed_counters: BTreeSet<Bytes>,
    pub last_writes: LastWrites,
}

/// A batch that has a timestamp and is not published.
pub struct Issued {
    pub lane: Lane,
    pub sender: (u64, u64),
    pub admissions: Vec<Admission>,
    /// One for each commit of the lane.
    pub branches: Vec<Option<BranchStep>>,
    pub queues: Vec<Bytes>,
    pub issued_at: Duration,
    /// How long it may delay other batches.
    pub patience: Duration,
    pub stage: Stage,
    pub caller: Option<oneshot::Sender<Reply>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stage {
    Writing,
    /// Its node has given up, but its write may have happened or may still happen.
    InDoubt,
    Written,
    Fenced,
}

impl Sequencer {
    /// All batches up to `timestamp` are stored in the head, and no later one exists.
    pub fn new(timestamp: u64, versions: Vec<Version>, cache_bytes: usize) -> Sequencer {
        assert_eq!(versions.len() as u64, LANES, "each lane needs its version");
        Sequencer {
            next: timestamp + 1,
            reserved: BTreeSet::new(),
            lanes: versions.into_iter().map(|version| (version, 0)).collect(),
            issued: VecDeque::new(),
            unstored: Vec::new(),
            changed_counters: BTreeSet::new(),
            last_writes: LastWrites::new(cache_bytes),
        }
    }

    pub fn last_issued(&self) -> u64 {
        self.next - 1
    }

    /// The timestamp for another batch, unless that must wait for a write of the head.
    pub fn available(&self, stored: u64) -> Option<u64> {
        let is_free = self.lanes[lanes::of(self.next)].1 <= stored;
        (is_free && !self.reserved.contains(&self.next)).then_some(self.next)
    }

    /// Returns what is known about the versions that the batch replaces.
    pub fn issue(&mut self, batch: Issued, written: &[Written]) -> Vec<Newest> {
        let timestamp = batch.lane.timestamp;
        assert_eq!(timestamp, self.next, "timestamps are given out in order");
        self.lanes[lanes::of(timestamp)].1 = timestamp;
        self.next += 1;
        self.issued.push_back(batch);
        written.iter().map(|key| self.last_writes.replace(key.hash, timestamp)).collect()
    }

    /// The version on which the write of a batch that has not finished is conditional.
    pub fn version(&self, timestamp: u64) -> Version {
        self.lanes[lanes::of(timestamp)].0
    }

    pub fn sent_by(&self, sender: (u64, u64)) -> Option<&Issued> {
        self.issued.iter().find(|batch| batch.sender == sender)
    }

    pub fn get_mut(&mut self, timestamp: u64) -> Option<&mut Issued> {
        self.issued.iter_mut().find(|batch| batch.lane.timestamp == timestamp)
    }

    /// Notes what a batch's lane holds, unless the batch has finished before.
    pub fn finish(&mut self, timestamp: u64, stage: Stage, version: Version) {
        if let Some(batch) = self.get_mut(timestamp).filter(|batch| !batch.has_finished()) {
            batch.stage = stage;
            let known = &mut self.lanes[lanes::of(timestamp)].0;
            *known = version.max(*known);
        }
    }

    /// Takes the batch with this timestamp, if it is the first and has finished.
    pub fn take_finished(&mut self, timestamp: u64) -> Option<Issued> {
        self.issued.pop_front_if(|it| it.lane.timestamp == timestamp && it.has_finished())
    }

    pub fn is_idle(&self) -> bool {
        self.issued.is_empty()
    }

    pub fn has_issued_before(&self, timestamp: u64) -> bool {
        self.issued.front().is_some_and(|first| first.lane.timestamp < timestamp)
    }

    pub fn issued(&self) -> impl Iterator<Item = &Issued> {
        self.issued.iter()
    }

    /// The timestamps of the batches that must be fenced.
    pub fn overdue(&self, now: Duration) -> Vec<u64> {
        let last_finished = self.issued.iter().rposition(Issued::has_finished);
        let is_overdue = |(place, batch): &(usize, &Issued)| {
            let times = if Some(*place) < last_finished { 1 } else { PATIENCE_ALONE };
            batch.stage == Stage::InDoubt
                || (batch.stage == Stage::Writing
                    && now >= batch.issued_at + batch.patience * times)
        };
        self.issued.iter().enumerate().filter(is_overdue).map(|(_, it)| it.lane.timestamp).collect()
    }

    pub fn reserve(&mut self, timestamp: u64) {
        assert!(timestamp >= self.next, "timestamp {timestamp} has been given to a batch");
        self.reserved.insert(timestamp);
    }

    pub fn cancel(&mut self, timestamp: u64) {
        self.reserved.remove(&timestamp);
    }

    /// Gives further batches the timestamps after the first reserved one.
    pub fn pass(&mut self, timestamp: u64) {
        assert_eq!(self.reserved.pop_first(), Some(timestamp), "they are published in order");
        self.next = timestamp + 1;
    }

    pub fn note_published(&mut self, lane: Lane) {
        self.unstored.push(lane);
    }

    pub fn unstored(&self) -> &[Lane] {
        &self.unstored
    }

    pub fn is_head_due(&self) -> bool {
        self.unstored.len() >= BATCHES_BEHIND
    }

    pub fn note_stored(&mut self, timestamp: u64) {
        self.unstored.retain(|lane| lane.timestamp > timestamp);
    }
}

impl Issued {
    pub fn has_finished(&self) -> bool {
        matches!(self.stage, Stage::Written | Stage::Fenced)
    }
}
