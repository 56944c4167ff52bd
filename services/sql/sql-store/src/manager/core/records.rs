//! The two writes that commit something: that of a batch, and that of the head.

use super::counters::Values;
use super::redo::Redo;
use crate::Committed;
use crate::layout::batch::Batch;
use crate::layout::feed::runs::{Part, Run};
use crate::layout::slots::{self, Slot, Summary};
use crate::layout::{self, BATCHES, HEAD, Head, KeyWrite, Reserved};
use crate::message::{CommitRequest, Submission};
use bytes::Bytes;
use handle::db::Version;
use std::time::Duration;

/// The progress of a large transaction is stored, and the chunks before it are deleted, once in so
/// many chunks. The publication deletes the last ones.
pub const CHUNKS_IN_RECORD: u64 = 16;

/// A commit whose locks have been checked.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Queued {
    pub submission: Box<Submission>,
    /// What was published when it arrived.
    pub after: u64,
    pub arrived_at: Duration,
}

/// The commits that are to share a timestamp.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Proposal {
    pub timestamp: u64,
    pub commits: Vec<Queued>,
    pub counters: Values,
    /// The version of the slot's key on which the write is conditional.
    pub version: Version,
    pub gates: Gates,
    /// The time of the last commit before them.
    pub earliest_ms: u64,
    /// Whether their rows go to a redo record. Otherwise the same write takes them to their shards.
    pub defers_rows: bool,
}

/// What a batch does with the [gates](slots::gate_key) of its own slot and of the next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Gates {
    /// It is sent while its predecessor is in flight, and requires that one to have opened its gate.
    pub needs_own: bool,
    pub closes_own: bool,
    pub opens_next: bool,
}

/// A proposal as it is stored.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct BatchWrite {
    pub proposal: Proposal,
    pub slot: Slot,
    /// Its writes, apart from those to the shards of its rows.
    pub batch: Batch,
    pub rows: Vec<KeyWrite>,
    pub redo: Redo,
}

/// A head, with the records that go with it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct HeadWrite {
    pub head: Head,
    pub batch: Batch,
}

impl Proposal {
    /// The keys on whose versions its write is conditional. The first is its slot's.
    pub fn conditions(&self) -> Vec<(Bytes, Version)> {
        let gate = self.gates.needs_own.then(|| (slots::gate_key(self.timestamp), Version::ABSENT));
        [(slots::key(self.timestamp), self.version)].into_iter().chain(gate).collect()
    }

    /// This copies all rows, so it is left to the task that writes them.
    pub fn encode(self, time_ms: u64) -> BatchWrite {
        let (timestamp, time_ms) = (self.timestamp, time_ms.max(self.earliest_ms));
        let mut batch = Batch::default();
        let requests = self.commits.iter().map(|queued| &queued.submission.commit);
        let (rows, commits) = CommitRequest::add_all(&mut batch, requests, timestamp);
        let slot = Slot { timestamp, time_ms, commits, counters: self.counters.clone() };
        let redo = Redo::new(timestamp, &rows);
        batch.set(slots::key(timestamp), &slot);
        if self.defers_rows {
            batch.writes.push((slots::redo_key(timestamp), Some(redo.rows.clone())));
        }
        if self.gates.closes_own {
            batch.set(slots::gate_key(timestamp), &true);
        }
        if self.gates.opens_next {
            batch.writes.push((slots::gate_key(timestamp + 1), None));
        }
        BatchWrite { proposal: self, slot, batch, rows, redo }
    }
}

impl HeadWrite {
    /// Advances the stored head over the batches that follow it.
    pub fn after(stored: &Head, slots: &[Slot]) -> HeadWrite {
        let mut head = stored.clone();
        HeadWrite { batch: slots::fold(&mut head, slots), head }
    }

    /// Shows the first reserved transaction, all of whose versions are written, and numbers its events.
    pub fn publish(&mut self, time_ms: u64) -> Committed {
        let HeadWrite { head, batch } = self;
        let Reserved { holder, timestamp, staged, changes_catalog, .. } = head.reserved.remove(0);
        let (mut run, chunks) = (Run::after(&head.applied), staged.event_chunks);
        assert!(
            head.applied.timestamp < timestamp,
            "reserved timestamp {timestamp} has been passed"
        );
        head.applied.timestamp = timestamp;
        let commit = Summary { holder, event_bytes: staged.event_bytes, changes_catalog };
        let committed = batch.add_outcome(&commit, &mut head.applied);
        let part = Part::Large { timestamp, time_ms, chunks };
        run.parts.extend(committed.feed_sequence.map(|_| part));
        run.add_to(batch);
        let end = staged.write_chunks + chunks;
        let left =
            (end.saturating_sub(CHUNKS_IN_RECORD)..end).map(|it| layout::staged_key(holder, it));
        batch.writes.extend(left.chain([layout::progress_key(holder)]).map(|key| (key, None)));
        committed
    }

    /// Makes it the write that replaces the stored head. Call this last.
    pub fn seal(&mut self, stored: &Head) {
        let HeadWrite { head, batch } = self;
        let (before, after) = (stored.applied.timestamp, head.applied.timestamp);
        assert!(before <= after, "the timestamp moves back from {before} to {after}");
        let is_ahead = |reserved: &Reserved| reserved.timestamp > after;
        assert!(head.reserved.iter().all(is_ahead), "timestamp {after} shows provisional versions");
        (head.serial, head.issued) = (stored.serial + 1, head.issued.and(Some(after)));
        batch.seal(layout::numbered(BATCHES, &[after.max(before + 1), head.serial]));
        batch.set(HEAD.into(), head);
    }
}
