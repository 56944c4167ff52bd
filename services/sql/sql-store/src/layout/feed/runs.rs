//! The index of the feed. It gives numbers to events that are stored with their commits.
//!
//! Each write of the head adds one [`Run`] for all the batches that it passes.

use crate::layout::batch::Batch;
use crate::layout::slots::{COMMITS_IN_BATCH, SLOTS};
use crate::layout::{self, Decoded, Field, RUNS, fields, variants};
use crate::{FeedEntry, Snapshot};
use base::codec::DecodeError;
use bytes::Bytes;
use std::ops::Range;

/// The most entries of a run.
pub const ENTRIES_IN_RUN: u64 = SLOTS * COMMITS_IN_BATCH as u64;

/// Consecutive entries of the feed. It is stored under the number of the last one.
#[derive(Debug, PartialEq, Eq)]
pub struct Run {
    /// The number and the offset of its first entry.
    pub first: u64,
    pub offset: u64,
    pub parts: Vec<Part>,
}

/// The entries of one timestamp.
#[derive(Debug, PartialEq, Eq)]
pub enum Part {
    Batch { timestamp: u64, time_ms: u64, lengths: Vec<u64> },
    Large { timestamp: u64, time_ms: u64, chunks: u64 },
}

/// An entry without its events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Indexed {
    pub sequence: u64,
    pub offset: u64,
    pub time_ms: u64,
    pub timestamp: u64,
    pub place: Place,
}

/// Where the events of an entry are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Place {
    /// In these bytes of its batch's events.
    Batch(Range<usize>),
    /// In so many pieces of their own.
    Large { chunks: u64 },
}

fields!(Run: first, offset, parts);
variants!(Part: 0 Batch { timestamp, time_ms, lengths }, 1 Large { timestamp, time_ms, chunks });

impl Run {
    /// An empty run that continues the feed of a state.
    pub fn after(state: &Snapshot) -> Run {
        Run { first: state.feed_sequence + 1, offset: state.feed_bytes, parts: Vec::new() }
    }

    /// Stores it, unless it is empty. A large transaction must be its last entry.
    pub fn add_to(&self, batch: &mut Batch) {
        let count = |part: &Part| match part {
            Part::Batch { lengths, .. } => lengths.len() as u64,
            Part::Large { .. } => 1,
        };
        let entries: u64 = self.parts.iter().map(count).sum();
        assert!(entries <= ENTRIES_IN_RUN, "a run has {entries} entries");
        if entries > 0 {
            batch.set(layout::numbered(RUNS, &[self.first + entries - 1]), self);
        }
    }

    pub fn entries(&self) -> Vec<Indexed> {
        let (mut entries, mut offset) = (Vec::new(), self.offset);
        for part in &self.parts {
            let (Part::Batch { timestamp, time_ms, .. } | Part::Large { timestamp, time_ms, .. }) =
                *part;
            let mut add = |offset, place| {
                let sequence = self.first + entries.len() as u64;
                entries.push(Indexed { sequence, offset, time_ms, timestamp, place });
            };
            match part {
                Part::Large { chunks, .. } => add(offset, Place::Large { chunks: *chunks }),
                Part::Batch { lengths, .. } => {
                    let mut start = 0;
                    for length in lengths {
                        let end = start + *length as usize;
                        add(offset, Place::Batch(start..end));
                        (start, offset) = (end, offset + length);
                    }
                }
            }
        }
        entries
    }
}

impl Indexed {
    pub fn with_events(&self, events: Bytes) -> FeedEntry {
        FeedEntry::whole(self.sequence, self.offset, self.time_ms, events)
    }
}

/// Some bytes of the stored events of a batch.
pub fn events_in(stored: &Bytes, bytes: &Range<usize>) -> Decoded<Bytes> {
    let all = Bytes::decode(stored.clone())?;
    (bytes.end <= all.len()).then(|| all.slice(bytes.clone())).ok_or(DecodeError::Invalid("events"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_keeps_its_bytes_and_numbers_its_entries() {
        let batch = Part::Batch { timestamp: 7, time_ms: 8, lengths: vec![2, 3] };
        let large = Part::Large { timestamp: 64, time_ms: 9, chunks: 4 };
        let run = Run { first: 5, offset: 100, parts: vec![batch, large] };
        assert_eq!(run.encode(), [1, 5, 100, 2, 0, 7, 8, 2, 2, 3, 1, 64, 9, 4][..]);
        let entries = run.entries().into_iter().map(|it| (it.sequence, it.offset, it.place));
        let large = Place::Large { chunks: 4 };
        let expected =
            [(5, 100, Place::Batch(0..2)), (6, 102, Place::Batch(2..5)), (7, 105, large)];
        assert_eq!(Vec::from_iter(entries), expected);
    }
}
