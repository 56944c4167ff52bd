//! What a log remembers of its producers: sequence numbers, epochs and transactions.

use crate::codec::structs;
use crate::machine::{Effects, Table};
use crate::request::{Aborted, LENT_PRODUCERS, Marker, Producer, Rejection};
use std::collections::{BTreeMap, BTreeSet};

/// A repeat of one of a producer's last batches is recognised. Kafka's clients rely on five.
const RECENT_BATCHES: usize = 5;
/// A producer without an open transaction is forgotten when it has been idle for a week.
const IDLE_MS_MAX: u64 = 7 * 24 * 3_600_000;
/// Beyond this many producers without an open transaction, the longest idle one is forgotten.
const PRODUCERS_MAX: usize = 10_000;

/// A batch that a producer appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sent {
    pub sequence: u32,
    pub count: u32,
    pub offset: u64,
    pub time: i64,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProducerState {
    epoch: u16,
    /// The last batches of this epoch, oldest first.
    recent: Vec<Sent>,
    /// Transactions up to this number have ended.
    ended: u64,
    open: Option<Open>,
    used_ms: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Open {
    transaction: u64,
    first: u64,
}

/// An aborted transaction, with the last stable offset right after its marker. No transaction that
/// is aborted later has records before that offset, so a search can stop there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Abort {
    aborted: Aborted,
    stable: u64,
}

structs! {
    Sent { sequence, count, offset, time }
    ProducerState { epoch, recent, ended, open, used_ms }
    Open { transaction, first }
    Abort { aborted, stable }
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Producers {
    by_id: BTreeMap<u64, ProducerState>,
    /// The producers without an open transaction, by the time of their last write.
    idle: BTreeSet<(u64, u64)>,
    /// The first offsets of the open transactions.
    open: BTreeSet<u64>,
    /// By the offset of the marker.
    aborts: BTreeMap<u64, Abort>,
}

impl Producers {
    /// The first offset of the oldest open transaction.
    pub fn first_open(&self) -> Option<u64> {
        self.open.first().copied()
    }

    /// The aborted transactions that have offsets in this range.
    pub fn aborted(&self, from: u64, until: u64) -> Vec<Aborted> {
        let mut found = Vec::new();
        for (_, abort) in self.aborts.range(from..) {
            if abort.aborted.first < until {
                found.push(abort.aborted);
            }
            if abort.stable >= until {
                break;
            }
        }
        found
    }

    /// Whether a batch may be appended. Returns the original if the batch is a repeat.
    ///
    /// An unknown producer must begin with 0, unless this log may have forgotten it.
    pub fn check(
        &self,
        producer: &Producer,
        count: u32,
        may_be_forgotten: bool,
    ) -> Result<Option<Sent>, Rejection> {
        let state = self.by_id.get(&producer.id);
        let mut expected = (!may_be_forgotten).then_some(0);
        if let Some(state) = state {
            if producer.epoch < state.epoch {
                return Err(Rejection::Fenced);
            }
            if producer.epoch > state.epoch {
                expected = Some(0);
            } else if let Some(last) = state.recent.last() {
                let same = |sent: &&Sent| (sent.sequence, sent.count) == (producer.sequence, count);
                if let Some(original) = state.recent.iter().find(same) {
                    return Ok(Some(*original));
                }
                expected = Some(last.sequence.wrapping_add(last.count) & i32::MAX as u32);
            }
            if producer.transaction.is_some_and(|number| number <= state.ended) {
                return Err(Rejection::TransactionEnded);
            }
            if state.open.is_some_and(|open| Some(open.transaction) != producer.transaction) {
                return Err(Rejection::TransactionOpen);
            }
        }
        match expected {
            Some(expected) if expected != producer.sequence => {
                Err(Rejection::OutOfSequence { expected })
            }
            _ => Ok(None),
        }
    }

    /// Notes a batch that [`Producers::check`] has allowed.
    pub fn appended(&mut self, now_ms: u64, by: &Producer, sent: Sent, effects: &mut Effects) {
        let mut state = self.take(by.id, by.epoch);
        assert_eq!(state.epoch, by.epoch, "a fenced producer has appended");
        let continues = state.open.is_none_or(|open| Some(open.transaction) == by.transaction);
        assert!(continues, "{by:?} has appended outside its open transaction");
        if state.recent.len() == RECENT_BATCHES {
            state.recent.remove(0);
        }
        state.recent.push(sent);
        let begun = by.transaction.map(|transaction| Open { transaction, first: sent.offset });
        state.open = state.open.or(begun);
        self.put(now_ms, by.id, state, effects);
    }

    /// Ends a transaction. Returns the marker to store at `offset`, if the log needs one.
    pub fn end(
        &mut self,
        now_ms: u64,
        marker: Marker,
        offset: u64,
        effects: &mut Effects,
    ) -> Option<Marker> {
        let mut state = self.take(marker.producer, marker.epoch);
        let open = state.open.take_if(|open| open.transaction <= marker.transaction);
        state.ended = state.ended.max(marker.transaction);
        let epoch = state.epoch;
        self.put(now_ms, marker.producer, state, effects);
        let Open { transaction, first } = open?;
        assert!(first < offset, "a marker at {offset} precedes its transaction at {first}");
        // The coordinator has moved on without committing an older transaction here.
        let commit = marker.commit && transaction == marker.transaction;
        if !commit {
            let aborted = Aborted { producer: marker.producer, first, marker: offset };
            let abort = Abort { aborted, stable: self.first_open().unwrap_or(offset + 1) };
            effects.put(Table::Aborts, offset, &abort);
            self.load_abort(abort);
        }
        Some(Marker { epoch, transaction, commit, ..marker })
    }

    /// Forgets the aborted transactions whose markers lay in this range, unless they are `kept`.
    pub fn forget_aborts(
        &mut self,
        offsets: std::ops::Range<u64>,
        kept: impl Fn(u64) -> bool,
        effects: &mut Effects,
    ) {
        for (marker, _) in self.aborts.extract_if(offsets, |marker, _| !kept(*marker)) {
            effects.delete(Table::Aborts, marker);
        }
    }

    /// Forgets idle producers, and returns the greatest of their ids that was not lent.
    pub fn forget_idle(&mut self, now_ms: u64, effects: &mut Effects) -> Option<u64> {
        let mut greatest = None;
        while let Some(&(used_ms, id)) = self.idle.first()
            && (self.idle.len() > PRODUCERS_MAX || used_ms + IDLE_MS_MAX < now_ms)
        {
            let open = self.take(id, 0).open;
            assert_eq!(open, None, "producer {id} is forgotten within a transaction");
            effects.delete(Table::Producers, id);
            greatest = greatest.max(Some(id).filter(|id| !LENT_PRODUCERS.contains(id)));
        }
        greatest
    }

    pub fn load(&mut self, id: u64, state: ProducerState) {
        match state.open {
            Some(open) => self.open.insert(open.first),
            None => self.idle.insert((state.used_ms, id)),
        };
        self.by_id.insert(id, state);
    }

    pub fn load_abort(&mut self, abort: Abort) {
        self.aborts.insert(abort.aborted.marker, abort);
    }

    /// Takes a producer out of all indexes, and raises its epoch to at least this one.
    fn take(&mut self, id: u64, epoch: u16) -> ProducerState {
        let mut state = self.by_id.remove(&id).unwrap_or_default();
        match state.open {
            Some(open) => self.open.remove(&open.first),
            None => self.idle.remove(&(state.used_ms, id)),
        };
        if epoch > state.epoch {
            state.epoch = epoch;
            state.recent.clear();
        }
        state
    }

    fn put(&mut self, now_ms: u64, id: u64, mut state: ProducerState, effects: &mut Effects) {
        state.used_ms = now_ms;
        effects.put(Table::Producers, id, &state);
        self.load(id, state);
    }
}
