//! Decides what is written to the head, one write at a time.
//!
//! The head follows the batches that the [journal](super::journal) has published. A large transaction
//! commits here, and the methods stand in the order of its steps:
//!
//! 1. It waits until the shards have the earlier versions of its rows, and its chunks are staged.
//! 2. A write that names those chunks in the head commits it, and reserves a timestamp for it.
//! 3. Its rows are written [in steps](crate::manager::steps).
//! 4. A further write of the head publishes them. No batch is written meanwhile.
//!
//! If that is interrupted, by a crash or by a backup, the next manager continues it.

use super::calls::Event;
use super::counters::{Record, Values};
use super::interface::{Count, Effect, Errand, WriterJob};
use super::records::{HeadWrite, Queued};
use super::state::State;
use crate::layout::slots::{SLOTS, Slot};
use crate::layout::{self, Field, Head, Progress, Reserved, Staged};
use crate::manager::locks::StoredLocks;
use crate::message::{Body, CommitRequest};
use crate::{Committed, KeyRange};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// The head is written once it is so many batches behind, before the slots are used up.
const BATCHES_BEHIND: usize = SLOTS as usize * 3 / 4;
/// Reserved timestamps are multiples of this, which keeps those of the smallest transactions apart.
const RESERVED_STRIDE: u64 = 64;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct HeadWriter {
    /// As it is stored.
    head: Head,
    /// The batches that are published, and that it has not passed.
    unstored: Vec<Slot>,
    /// A call waits until it has this timestamp.
    wanted: u64,
    /// The large transactions that have no timestamp yet.
    pub queue: VecDeque<Queued>,
    /// The others that are not published, by their timestamps.
    large: BTreeMap<u64, Large>,
    phase: Phase,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Large {
    request: CommitRequest,
    is_written: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Phase {
    /// With the time at which the head follows, if it is behind.
    Idle(Option<Duration>),
    Staging(Queued),
    /// It is about to publish, and waits for the batches that are being written.
    Claiming,
    ReadingClock,
    Writing {
        head: Box<Head>,
        counters: Values,
        purpose: Purpose,
    },
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Purpose {
    Follow,
    /// With the keys whose earlier versions nobody reads.
    Reserve(Reserved, Vec<KeyRange>),
    Publish(Committed),
}

impl HeadWriter {
    pub fn new(head: Head) -> HeadWriter {
        let (unstored, wanted, queue, large) = Default::default();
        HeadWriter { head, unstored, wanted, queue, large, phase: Phase::Idle(None) }
    }

    /// Continues the large transactions of earlier managers as if they had committed under this one.
    pub fn inherit(&mut self, state: &mut State, mut stored: Vec<StoredLocks>) {
        for reserved in &self.head.reserved {
            let place = stored.iter().position(|it| it.claim.holder == reserved.holder);
            let record = stored.swap_remove(place.expect("those without locks are finished"));
            let request = CommitRequest {
                claim: record.claim,
                requires: Vec::new(),
                body: Body::Staged(reserved.staged),
                changes_catalog: reserved.changes_catalog,
                destroys: Vec::new(),
                branch: None,
            };
            state.holders.inherit(record, state.now);
            self.large.insert(reserved.timestamp, Large { request, is_written: false });
            state.start(Errand::WriteSteps(*reserved, Vec::new()));
        }
    }

    /// Whether a batch may be written at the next timestamp, behind so many in flight.
    pub fn admits_batch(&self, timestamp: u64, in_flight: u64) -> bool {
        let is_publishing = matches!(
            self.phase,
            Phase::Claiming
                | Phase::ReadingClock
                | Phase::Writing { purpose: Purpose::Publish(_), .. }
        );
        let has_slot = self.unstored.len() as u64 + in_flight < SLOTS;
        !is_publishing && has_slot && !self.large.contains_key(&timestamp)
    }

    /// Takes a batch that has been published.
    pub fn follow(&mut self, slot: Slot) {
        self.unstored.push(slot);
    }

    /// Has it reach a timestamp that is published without delay.
    pub fn hurry(&mut self, timestamp: u64) {
        self.wanted = self.wanted.max(timestamp);
    }

    /// Begins the next job, if there is one and none is under way.
    pub fn advance(&mut self, state: &mut State, is_batch_under_way: bool) {
        if let Phase::Idle(due_at) = self.phase {
            if self.large.values().next().is_some_and(|first| first.is_written) {
                self.phase = Phase::Claiming;
            } else if let Some(at) = self.queue.iter().position(|it| state.has_applied_before(it)) {
                let queued = self.queue.remove(at).expect("it has been found");
                self.stage(state, queued);
            } else if !self.unstored.is_empty() {
                let due_at = due_at.unwrap_or(state.now + state.settings.tick);
                self.phase = Phase::Idle(Some(due_at));
                let is_wanted = self.wanted > state.stored.timestamp;
                if state.now >= due_at || is_wanted || self.unstored.len() >= BATCHES_BEHIND {
                    self.write(state, self.next_head(state), Purpose::Follow);
                }
            }
        }
        if matches!(self.phase, Phase::Claiming) && !is_batch_under_way {
            state.effects.push(Effect::Writer(WriterJob::ReadClock));
            self.phase = Phase::ReadingClock;
        }
    }

    fn stage(&mut self, state: &mut State, queued: Queued) {
        let CommitRequest { claim, body, branch, .. } = &queued.submission.commit;
        // A successor reads the records of branches at its start, so they must be whole by then.
        let locks = branch.is_none().then(|| state.holders.locks_to_store(*claim)).flatten();
        let (holder, body, locks) = (claim.holder, body.clone(), locks.map(Box::new));
        state.effects.push(Effect::Writer(WriterJob::Stage { holder, body, locks }));
        self.phase = Phase::Staging(queued);
    }

    /// Commits the transaction that has been staged, at a later timestamp.
    pub fn reserve(
        &mut self,
        state: &mut State,
        staged: Result<Staged, String>,
        time_ms: u64,
        batches_in_flight: u64,
    ) {
        let Phase::Staging(Queued { submission, .. }) = self.end_phase() else {
            panic!("nothing is being staged");
        };
        let request = submission.commit;
        let staged = match staged {
            Ok(staged) => staged,
            Err(why) => return state.end_commit(request, Err(&why)),
        };
        let last = state.published.timestamp + batches_in_flight.max(1);
        let timestamp = self.choose_timestamp(last, staged, state.settings.timestamps_ahead);
        let (holder, changes_catalog) = (request.claim.holder, request.changes_catalog);
        let time_ms = time_ms.max(state.time_ms);
        let reserved = Reserved { holder, timestamp, staged, changes_catalog, time_ms };
        let mut write = self.next_head(state);
        write.batch.add_destroys(&request.destroys, timestamp);
        write.batch.set(layout::progress_key(holder), &Progress::default());
        write.head.reserved.push(reserved);
        write.head.reserved.sort_by_key(|it| it.timestamp);
        let is_free = self.large.insert(timestamp, Large { request, is_written: false }).is_none();
        assert!(is_free && timestamp > last, "timestamp {timestamp} is reserved after {last}");
        self.write(state, write, Purpose::Reserve(reserved, submission.unread));
    }

    pub fn steps_written(&mut self, timestamp: u64) {
        self.large.get_mut(&timestamp).expect("it is not published").is_written = true;
    }

    /// Shows the first reserved transaction.
    pub fn publish(&mut self, state: &mut State, time_ms: u64) {
        assert_eq!(self.end_phase(), Phase::ReadingClock);
        let (mut write, first) = (self.next_head(state), self.head.reserved[0]);
        state.time_ms = state.time_ms.max(time_ms).max(first.time_ms);
        let committed = write.publish(state.time_ms);
        state.redo.miss(first.timestamp);
        self.write(state, write, Purpose::Publish(committed));
    }

    pub fn written(&mut self, state: &mut State) {
        let Phase::Writing { head, purpose, .. } = self.end_phase() else {
            panic!("no head is being written");
        };
        (state.stored, self.head) = (head.applied, *head);
        self.unstored.retain(|slot| slot.timestamp > state.stored.timestamp);
        state.calls.wake(Event::HeadStored);
        match purpose {
            Purpose::Follow => {}
            Purpose::Reserve(reserved, unread) => {
                state.count(Count::Batch);
                state.start(Errand::WriteSteps(reserved, unread));
            }
            Purpose::Publish(committed) => {
                assert!(self.unstored.is_empty(), "a batch has passed a large transaction");
                state.published = state.stored;
                self.end_large(state, committed.timestamp, Ok(committed));
            }
        }
    }

    pub fn refused(&mut self, state: &mut State, why: &str) {
        let Phase::Writing { counters, purpose, .. } = self.end_phase() else {
            panic!("no head is being written");
        };
        state.counters.put_back(Record::Head, counters);
        match purpose {
            Purpose::Reserve(it, _) => self.end_large(state, it.timestamp, Err(why)),
            // If even such a write is refused, the next manager tries it again.
            Purpose::Follow | Purpose::Publish(_) => state.effects.push(Effect::Stop),
        }
    }

    pub fn deadline(&self, state: &State) -> Option<Duration> {
        let due_at = if let Phase::Idle(due_at) = self.phase { due_at } else { None };
        due_at.into_iter().chain(self.queue.front().map(|it| state.deadline_of(it))).min()
    }

    /// Timestamps are published in order. The distance grows with the square of the size, so the
    /// stream of smaller transactions that finish meanwhile does not use it up.
    fn choose_timestamp(&self, last: u64, staged: Staged, timestamps_ahead: u64) -> u64 {
        let chunks = (staged.write_chunks + staged.event_chunks).min(1 << 14);
        let wanted = last + 1 + chunks * chunks * timestamps_ahead;
        let mut timestamp = wanted.next_multiple_of(RESERVED_STRIDE);
        // One of about the same size must leave as many timestamps for the time after its publication.
        let distance = (wanted - last).next_multiple_of(RESERVED_STRIDE);
        while self.large.keys().any(|other| other.abs_diff(timestamp) < distance / 2) {
            timestamp += distance;
        }
        timestamp
    }

    /// The head after all that is published.
    fn next_head(&self, state: &State) -> HeadWrite {
        let write = HeadWrite::after(&self.head, &self.unstored);
        assert_eq!(write.head.applied, state.published, "the head differs from what is published");
        write
    }

    /// Writes a head, with the counters that have changed.
    fn write(&mut self, state: &mut State, mut write: HeadWrite, purpose: Purpose) {
        let counters = state.counters.take_changed(Record::Head);
        for (name, last) in &counters {
            let value = (*last > 0).then(|| last.encode());
            write.batch.writes.push((layout::counter_key(name), value));
        }
        write.seal(&self.head);
        let publishes = matches!(purpose, Purpose::Publish(_));
        self.phase = Phase::Writing { head: Box::new(write.head.clone()), counters, purpose };
        state.effects.push(Effect::Writer(WriterJob::Write { write: Box::new(write), publishes }));
    }

    fn end_large(&mut self, state: &mut State, timestamp: u64, outcome: Result<Committed, &str>) {
        let Large { request, .. } = self.large.remove(&timestamp).expect("it is reserved");
        state.start(Errand::DiscardLocks(request.claim.holder));
        state.end_commit(request, outcome);
    }

    fn end_phase(&mut self) -> Phase {
        std::mem::replace(&mut self.phase, Phase::Idle(None))
    }
}
