//! The slots, in which the batches of commits are recorded until the head has caught up with them.
//!
//! The slots form a ring, which the timestamps use in turn. A slot's key lies next to the events and
//! the redo records of its batches, so a batch is one write to one shard, and the feed still spreads
//! over many. That write is conditional on the version of the slot's key, which a new manager changes.
//! A slot is used again only when the head is past its last batch.
//!
//! **The committed state is that of the head, and of the batches that follow it without a gap.**
//! The numbers of their events follow from their order, so a successor and a restore compute the
//! same numbers as the manager that acknowledged them. Only 0.2 left gaps. A batch behind one has been
//! shown to nobody, and the next manager rolls it back.

use crate::layout::batch::Batch;
use crate::layout::feed::runs::{Part, Run};
use crate::layout::{self, BATCHES, Decoded, Head, HolderId, MESSAGES, SLOT, fields};
use crate::{Committed, KeyRange, Snapshot};
use bytes::Bytes;
use std::collections::BTreeMap;

/// The most batches that can be ahead of the head.
pub const SLOTS: u64 = 64;
/// The most commits in one batch.
pub const COMMITS_IN_BATCH: usize = 512;

const EVENTS: u8 = b'e';
const REDO: u8 = b'f';
const TRACES: u8 = b'g';
const LAST: u8 = b'h';
const GATE: u8 = b'i';

/// The last batch of a slot. Its timestamp is 0 if there is none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Slot {
    pub timestamp: u64,
    pub time_ms: u64,
    /// Empty if a manager of 0.2 has fenced the batch.
    pub commits: Vec<Summary>,
    /// The counters that have changed since the batch before it, each with its last id.
    pub counters: Vec<(Bytes, u64)>,
}

/// What the order of commits needs to know about one of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Summary {
    pub holder: HolderId,
    pub event_bytes: u64,
    pub changes_catalog: bool,
}

/// What a batch of 0.2 has changed, for the collector and for a rollback.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Traces {
    /// The rows whose version it replaced, and whether by a tombstone.
    pub replaced: Vec<(Bytes, bool)>,
    /// The keys of the bucket that did not exist before it.
    pub created: Vec<Bytes>,
}

/// What the slots hold beyond a head.
#[derive(Default)]
pub struct Recovered {
    /// The records that go with the advanced head.
    pub batch: Batch,
    /// The batches behind a gap.
    pub abandoned: Vec<Slot>,
}

/// Which of the keys that batches write lie in the same shard, as far as that is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SlotShards {
    /// For each slot, whether its batch and the next one write to one shard.
    joins_next: [bool; SLOTS as usize],
    /// Whether the queues and all slots lie in one shard.
    pub has_queues: bool,
}

fields!(Slot: timestamp, time_ms, commits, counters);
fields!(Summary: holder, event_bytes, changes_catalog);
fields!(Traces: replaced, created);

impl Summary {
    /// Moves `applied`, which has the commit's timestamp, past the commit.
    pub fn apply(&self, applied: &mut Snapshot) -> Committed {
        if self.changes_catalog {
            applied.catalog_version = applied.timestamp;
        }
        applied.feed_sequence += u64::from(self.event_bytes > 0);
        applied.feed_bytes += self.event_bytes;
        let feed_sequence = (self.event_bytes > 0).then_some(applied.feed_sequence);
        Committed { timestamp: applied.timestamp, feed_sequence }
    }
}

impl SlotShards {
    pub const APART: SlotShards = SlotShards { joins_next: [false; _], has_queues: false };

    /// For the batches from a timestamp on, given the first keys of the shards in ascending order.
    pub fn new(starts: &[Bytes], timestamp: u64) -> SlotShards {
        let shard = |key: &[u8]| starts.partition_point(|start| start[..] <= *key);
        let mut joins_next = [false; _];
        for own in timestamp..timestamp + SLOTS {
            let keys = [gate_key(own), events_key(own + 1), gate_key(own + 1)];
            let first = shard(&events_key(own));
            joins_next[of(own)] = keys.iter().all(|key| shard(key) == first);
        }
        SlotShards { joins_next, has_queues: shard(&[MESSAGES]) == shard(&gate_key(SLOTS - 1)) }
    }

    /// Whether the batch at a timestamp and the next one write to one shard.
    pub fn joins(&self, timestamp: u64) -> bool {
        self.joins_next[of(timestamp)]
    }
}

/// The number of the slot that a timestamp uses.
pub fn of(timestamp: u64) -> usize {
    (timestamp % SLOTS) as usize
}

/// The key of the [`Slot`] that a timestamp uses.
pub fn key(timestamp: u64) -> Bytes {
    vec![SLOT, of(timestamp) as u8, LAST].into()
}

/// The key of a slot's *gate*. A batch that is sent before its predecessor is durable requires this key
/// to be absent, and that predecessor deletes it. Only the manager that has stored it relies on it.
pub fn gate_key(timestamp: u64) -> Bytes {
    vec![SLOT, of(timestamp) as u8, GATE].into()
}

/// The keys of all slots, by their numbers.
pub fn keys() -> impl Iterator<Item = Bytes> {
    (0..SLOTS).map(key)
}

pub fn is_key(row: &[u8]) -> bool {
    matches!(row, [SLOT, _, LAST])
}

/// The key of a batch's events, which are concatenated in the order of its commits.
pub fn events_key(timestamp: u64) -> Bytes {
    [&[SLOT, of(timestamp) as u8, EVENTS][..], &timestamp.to_be_bytes()].concat().into()
}

/// The keys of the events of all batches before a timestamp, by their slots.
pub fn events_before(timestamp: u64) -> impl Iterator<Item = KeyRange> {
    (0..SLOTS as u8).map(move |slot| {
        let start = Bytes::from(vec![SLOT, slot, EVENTS]);
        KeyRange { end: Some([&start, &timestamp.to_be_bytes()[..]].concat().into()), start }
    })
}

/// The key of a batch's redo record, which has its rows in the order of its commits.
pub fn redo_key(timestamp: u64) -> Bytes {
    [&[SLOT, of(timestamp) as u8, REDO][..], &timestamp.to_be_bytes()].concat().into()
}

/// The keys of all redo records, by their slots.
pub fn redo_ranges() -> impl Iterator<Item = (Bytes, Bytes)> {
    (0..SLOTS as u8).map(|slot| (vec![SLOT, slot, REDO].into(), vec![SLOT, slot, REDO + 1].into()))
}

/// The inverse of [`redo_key`].
pub fn redo_timestamp(key: &[u8]) -> Decoded<u64> {
    layout::number_in(&key[2..], 0)
}

/// The key of a batch's [`Traces`].
pub fn traces_key(timestamp: u64) -> Bytes {
    [&[SLOT, of(timestamp) as u8, TRACES][..], &timestamp.to_be_bytes()].concat().into()
}

/// Advances a head over the batches that follow it. The result has their outcomes and their part of
/// the feed's index.
pub fn fold(head: &mut Head, slots: &[Slot]) -> Batch {
    let (mut batch, mut run) = (Batch::default(), Run::after(&head.applied));
    for Slot { timestamp, time_ms, commits, .. } in slots {
        assert_eq!(*timestamp, head.applied.timestamp + 1, "the head skips a batch");
        head.applied.timestamp = *timestamp;
        commits.iter().for_each(|commit| _ = batch.add_outcome(commit, &mut head.applied));
        let lengths = Vec::from_iter(commits.iter().map(|it| it.event_bytes).filter(|it| *it > 0));
        if !lengths.is_empty() {
            run.parts.push(Part::Batch { timestamp: *timestamp, time_ms: *time_ms, lengths });
        }
    }
    run.add_to(&mut batch);
    batch
}

/// Advances a head over all that is committed in the stored slots. No batch may be written any more.
pub fn recover(head: &mut Head, mut slots: Vec<Slot>) -> Recovered {
    let Some(issued) = head.issued else { return Recovered::default() };
    slots.retain(|slot| slot.timestamp > head.applied.timestamp);
    slots.sort_by_key(|slot| slot.timestamp);
    let expected = slots.iter().zip(head.applied.timestamp + 1..);
    let committed = expected.take_while(|(slot, timestamp)| slot.timestamp == *timestamp).count();
    let abandoned = slots.split_off(committed);
    let mut batch = fold(head, &slots);
    let written = slots.iter().filter(|slot| !slot.commits.is_empty());
    batch.record.slots = written.map(|slot| slot.timestamp).collect();
    // The head was stored with newer values than those of the batches that had begun by then.
    let later = slots.into_iter().filter(|slot| slot.timestamp > issued);
    for (name, last) in BTreeMap::from_iter(later.flat_map(|slot| slot.counters)) {
        batch.set(layout::counter_key(&name), &last);
    }
    (head.serial, head.issued) = (head.serial + 1, Some(head.applied.timestamp));
    batch.seal(layout::numbered(BATCHES, &[head.applied.timestamp, head.serial]));
    Recovered { batch, abandoned }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::layout::Field;

    fn slot(timestamp: u64, event_bytes: u64, last_id: u64) -> Slot {
        let holder = HolderId { client: 1, number: timestamp };
        let commits = vec![Summary { holder, event_bytes, changes_catalog: false }];
        Slot { timestamp, time_ms: 9, commits, counters: vec![("c".into(), last_id)] }
    }

    #[test]
    fn stored_records_keep_their_bytes() {
        assert_eq!(slot(2, 3, 4).encode(), b"\x01\x02\x09\x01\x01\x02\x03\x00\x01\x01c\x04"[..]);
        let traces = Traces { replaced: vec![("r".into(), true)], created: vec!["dc".into()] };
        assert_eq!(traces.encode(), b"\x01\x01\x01r\x01\x01\x02dc"[..]);
        assert_eq!(key(65), b"w\x01h"[..]);
        assert_eq!(gate_key(65), b"w\x01i"[..]);
        assert_eq!(events_key(65), b"w\x01e\0\0\0\0\0\0\0\x41"[..]);
        assert_eq!(redo_key(65), b"w\x01f\0\0\0\0\0\0\0\x41"[..]);
        assert_eq!(redo_timestamp(&redo_key(65)), Ok(65));
        assert_eq!(traces_key(65), b"w\x01g\0\0\0\0\0\0\0\x41"[..]);
    }

    #[test]
    fn a_border_parts_the_batches_on_either_side_of_it() {
        let apart = |border: Bytes| {
            let shards = SlotShards::new(&[border], 640);
            (Vec::from_iter((0..SLOTS).filter(|it| !shards.joins(*it))), shards.has_queues)
        };
        assert_eq!(apart("d".into()), (vec![], true));
        assert_eq!(apart("u".into()), (vec![], false));
        // Among the old events of a slot, and between its events and its redo records.
        assert_eq!(apart(events_key(69)), (vec![4, 63], false));
        assert_eq!(apart(redo_key(69)), (vec![4, 5, 63], false));
    }

    #[test]
    fn recovery_ends_at_the_first_gap_and_keeps_newer_counters() {
        let counter = |issued| {
            let applied = Snapshot { timestamp: 5, ..Snapshot::default() };
            let mut head = Head { applied, issued: Some(issued), ..Head::default() };
            let slots = vec![slot(9, 1, 90), slot(7, 20, 70), slot(5, 1, 50), slot(6, 10, 60)];
            let Recovered { batch, abandoned } = recover(&mut head, slots);
            let Snapshot { timestamp, feed_sequence, feed_bytes, .. } = head.applied;
            assert_eq!((timestamp, feed_sequence, feed_bytes), (7, 2, 30));
            assert_eq!(abandoned, [slot(9, 1, 90)]);
            batch.writes.into_iter().find(|(key, _)| *key == layout::counter_key(b"c"))?.1
        };
        assert_eq!([counter(5), counter(7)], [Some(70.encode()), None]);
    }
}
