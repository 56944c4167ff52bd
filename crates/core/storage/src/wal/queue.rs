//! The queue of records that wait to be written to the log, and the rules by which a record may
//! overtake others.
//!
//! # Topics
//!
//! Producers write megabytes at a time, and a small write that shared their sync would wait for all
//! of it. So topics have an [`IoClass`] of their own, which is written in slices of at most the disk's
//! [piece](crate::disk::Disk::piece_bytes). The two classes take turns, each with its own sync. Only a
//! little of the topics' records joins the other class's sync, since that is faster for both than a
//! second one.
//!
//! # A full disk
//!
//! Writes that the node has already accepted may use the log's reserve, and the node accepts no
//! more once it learns that the log is full. If the reserve is not enough, records wait here, in
//! order, until there is space. Space comes from compaction: a [`Record::LogStart`], called a
//! *mark* here, says that older entries are no longer needed. A mark could be stuck behind the
//! entries that wait for the space it frees. So it may overtake them, and use the last part of the
//! reserve, which the log keeps for it:
//!
//! ```text
//! waiting:  hard state s2 | entries s2 90.. | start s2 = 40 | entries s1 7.. | start s1 = 5
//! written:  start s2 = 40, start s1 = 5                  the others keep their order
//! ```
//!
//! This is safe because a mark drops only entries that are already durable: 40 is below all waiting
//! entries of its shard, and no waiting record depends on the dropped ones. After a crash in
//! between, the log starts later, and is otherwise as if the waiting records had never been queued.
//! A mark keeps its place if it is not below the waiting entries of its shard, or if it follows a
//! record that resets, creates or drops the shard's replica.
//!
//! The driver of a [`WriteQueue`], which is a thread of the runtime or the simulator, supplies the
//! time.

use super::{IoClass, Record, Space, Wal, WalError};
use crate::disk::Room;
use base::{Entry, Index, Mono, ShardId};
use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

/// Bytes of entries in one append; the log takes half a segment at most.
const APPEND_BYTES: usize = 4 << 20;
/// The usual size of a slice of the topics' class.
const SLICE_BYTES: usize = 128 << 10;
/// A larger backlog is written in about this many slices, if the disk's pieces are that large.
const SLICES: usize = 4;
/// A backlog of up to this share of a slice needs no sync of its own.
const LITTLE_SHARE: usize = 4;
/// A pause between two attempts on a full disk.
const FULL_PAUSE: Duration = Duration::from_millis(200);
/// Pieces of housekeeping to do at once when the log needs room.
const ROOM_STEPS: usize = 64;

/// What goes into the log by one append.
#[derive(Debug)]
struct Piece {
    records: Vec<Record>,
    /// The ticket that is fulfilled once this is durable, if a job ends here.
    ticket: Option<(IoClass, u64)>,
}

/// For each class, the last ticket that is fulfilled once the log was synced.
pub type Written = [Option<u64>; 2];

/// What is not written yet, in order.
#[derive(Debug)]
pub struct WriteQueue {
    waiting: VecDeque<Piece>,
    /// Records of topics that have not had their turn yet, and their bytes.
    topics: VecDeque<Piece>,
    topics_bytes: usize,
    slice_bytes: usize,
    /// The last sync served the other class while topics waited, so they go next.
    is_topics_turn: bool,
    /// The first of `waiting` did not fit, and is tried again then.
    retry_at: Option<Mono>,
    room: Room,
}

impl Default for WriteQueue {
    fn default() -> WriteQueue {
        WriteQueue::with_slices(SLICE_BYTES)
    }
}

impl WriteQueue {
    /// Creates a queue that writes the records of topics in slices of about `slice_bytes`.
    pub fn with_slices(slice_bytes: usize) -> WriteQueue {
        let (waiting, topics, topics_bytes, is_topics_turn, retry_at, room) = Default::default();
        WriteQueue { waiting, topics, topics_bytes, slice_bytes, is_topics_turn, retry_at, room }
    }

    /// Queues records. Once they are durable, so are all records of their class up to this ticket.
    pub fn enqueue(&mut self, class: IoClass, ticket: u64, records: Vec<Record>) {
        let (queue, bytes_max) = match class {
            IoClass::Normal => (&mut self.waiting, APPEND_BYTES),
            IoClass::Topics => {
                self.topics_bytes += cost(&records);
                (&mut self.topics, self.slice_bytes / LITTLE_SHARE)
            }
        };
        let pieces = parts(records, bytes_max).into_iter();
        queue.extend(pieces.map(|records| Piece { records, ticket: None }));
        queue.back_mut().expect("at least one part").ticket = Some((class, ticket));
    }

    /// Whether all records have been written.
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty() && self.topics.is_empty()
    }

    /// When to write again what did not fit.
    pub fn retry_at(&self) -> Option<Mono> {
        self.retry_at
    }

    /// How much room the log has, as far as it was found out.
    pub fn room(&self) -> Room {
        self.room
    }

    /// Writes what belongs into the next sync, as far as there is room.
    pub fn write(&mut self, wal: &mut Wal, now: Mono) -> Result<Written, WalError> {
        let (mut written, mut postponed) = (Written::default(), self.choose(wal));
        self.write_in_order(wal, now, &mut written)?;
        let is_blocked = !self.waiting.is_empty();
        self.waiting.append(&mut postponed);
        if is_blocked {
            // The marks that make room may be in either class.
            self.admit_topics(usize::MAX);
            while !self.waiting.is_empty() && self.let_marks_overtake(wal)? {
                self.retry_at = None;
                self.write_in_order(wal, now, &mut written)?;
            }
        }
        Ok(written)
    }

    /// Leaves the pieces of the next sync in `waiting`, and returns those that it has displaced.
    fn choose(&mut self, wal: &Wal) -> VecDeque<Piece> {
        let is_topics_turn = std::mem::take(&mut self.is_topics_turn) || self.waiting.is_empty();
        let mut postponed = VecDeque::new();
        if self.retry_at.is_some() || self.topics_bytes <= self.slice_bytes / LITTLE_SHARE {
            self.admit_topics(usize::MAX);
        } else if is_topics_turn {
            postponed = std::mem::take(&mut self.waiting);
            let slice_bytes = (self.topics_bytes / SLICES).max(self.slice_bytes);
            self.admit_topics(slice_bytes.min(wal.piece_bytes() as usize));
        } else {
            self.is_topics_turn = true;
        }
        postponed
    }

    /// Moves at least `bytes` of the topics' records to the end of `waiting`, or all if there are
    /// fewer.
    fn admit_topics(&mut self, mut bytes: usize) {
        while bytes > 0
            && let Some(piece) = self.topics.pop_front()
        {
            let cost = cost(&piece.records);
            (bytes, self.topics_bytes) = (bytes.saturating_sub(cost), self.topics_bytes - cost);
            self.waiting.push_back(piece);
        }
    }

    /// Appends pieces from the front until one does not fit.
    fn write_in_order(
        &mut self,
        wal: &mut Wal,
        now: Mono,
        written: &mut Written,
    ) -> Result<(), WalError> {
        if self.retry_at.is_some_and(|at| now < at) {
            return Ok(());
        }
        self.retry_at = None;
        while let Some(piece) = self.waiting.pop_front() {
            if !self.append(wal, &piece.records)? {
                self.waiting.push_front(piece);
                self.retry_at = Some(now + FULL_PAUSE);
                self.room = Room::None;
                break;
            }
            if let Some((class, ticket)) = piece.ticket {
                written[class as usize] = Some(ticket);
            }
        }
        Ok(())
    }

    /// Appends, or says that there is no room.
    ///
    /// The node relies on the writes that it has already accepted, so these may use the reserve. It
    /// refuses new writes as soon as it learns that the log is full.
    fn append(&mut self, wal: &mut Wal, records: &[Record]) -> Result<bool, WalError> {
        if fits(wal.append(records))? {
            return Ok(true);
        }
        make_room(wal)?;
        if fits(wal.append(records))? {
            return Ok(true);
        }
        self.room = self.room.max(Room::Reserve);
        fits(wal.append_urgent(records))
    }

    /// Writes the marks that may overtake the waiting records. Returns whether that may have freed
    /// space.
    fn let_marks_overtake(&mut self, wal: &mut Wal) -> Result<bool, WalError> {
        let marks = take_marks(&mut self.waiting);
        if marks.is_empty() {
            return Ok(false);
        }
        if !fits(wal.append(&marks))? {
            self.waiting.push_front(Piece { records: marks, ticket: None });
            return Ok(false);
        }
        make_room(wal)?;
        Ok(true)
    }

    /// Does one step of the log's housekeeping, and returns whether there is more to do. For
    /// `is_low_on_space`, see [`Wal::set_low_on_space`].
    pub fn maintain(&mut self, wal: &mut Wal, is_low_on_space: bool) -> Result<bool, WalError> {
        if wal.needs_sync() {
            wal.sync()?;
        }
        wal.set_low_on_space(is_low_on_space);
        let more = wal.maintain()?;
        match wal.space() {
            _ if self.retry_at.is_some() => {}
            Space::Ample => self.room = Room::Ample,
            Space::Full if !more => self.room = Room::Reserve,
            Space::Full => {}
        }
        Ok(more)
    }
}

fn make_room(wal: &mut Wal) -> Result<(), WalError> {
    for _ in 0..ROOM_STEPS {
        if wal.needs_sync() {
            wal.sync()?;
        }
        if !wal.maintain()? {
            break;
        }
    }
    Ok(())
}

/// Whether the log took it.
fn fits(appended: Result<(), WalError>) -> Result<bool, WalError> {
    match appended {
        Ok(()) => Ok(true),
        Err(WalError::Full) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Takes out the marks that may be written before everything else that waits.
fn take_marks(waiting: &mut VecDeque<Piece>) -> Vec<Record> {
    let mut barriers: BTreeMap<ShardId, Index> = BTreeMap::new();
    let mut marks = Vec::new();
    for piece in waiting {
        let may_go = |record: &mut Record| overtakes(record, &mut barriers);
        marks.extend(piece.records.extract_if(.., may_go));
    }
    marks
}

/// Whether `record` is a mark below all entries that wait before it. `barriers` tracks the lowest
/// waiting index of each shard.
fn overtakes(record: &Record, barriers: &mut BTreeMap<ShardId, Index>) -> bool {
    let (shard, lowest) = match record {
        Record::LogStart { shard, start } => {
            return barriers.get(shard).is_none_or(|barrier| start.index < *barrier);
        }
        Record::HardState { .. } => return false,
        Record::Entries { shard, .. } | Record::Placed { shard, .. } => {
            (shard, record.entries().first().map_or(Index(0), |entry| entry.index))
        }
        Record::Reset { shard, .. } | Record::Replica { shard, .. } | Record::Drop { shard } => {
            (shard, Index(0))
        }
    };
    let barrier = barriers.entry(*shard).or_insert(lowest);
    *barrier = lowest.min(*barrier);
    false
}

/// Bytes of entries among `records`.
pub fn cost(records: &[Record]) -> usize {
    records.iter().map(record_cost).sum()
}

fn record_cost(record: &Record) -> usize {
    match record {
        Record::Entries { entries, .. } => entries.iter().map(Entry::cost).sum(),
        Record::Placed { entry, body, .. } => entry.cost() - body.range.len(),
        _ => 64,
    }
}

/// Cuts `records` into appends of about `bytes_max`, in their order. It cuts only before an entry,
/// because the other records of a shard belong together.
fn parts(records: Vec<Record>, bytes_max: usize) -> Vec<Vec<Record>> {
    if cost(&records) <= bytes_max {
        return vec![records];
    }
    let (mut parts, mut part, mut bytes) = (Vec::new(), Vec::new(), 0);
    for record in records.into_iter().flat_map(|record| split(record, bytes_max)) {
        let more = record_cost(&record);
        if bytes + more > bytes_max && !part.is_empty() && !record.entries().is_empty() {
            parts.push(std::mem::take(&mut part));
            bytes = 0;
        }
        bytes += more;
        part.push(record);
    }
    parts.push(part);
    parts
}

/// Cuts a record of many entries into some of fewer.
fn split(record: Record, bytes_max: usize) -> Vec<Record> {
    let Record::Entries { shard, entries } = record else { return vec![record] };
    let (mut records, mut some, mut bytes) = (Vec::new(), Vec::new(), 0);
    for entry in entries {
        if bytes + entry.cost() > bytes_max && !some.is_empty() {
            records.push(Record::Entries { shard, entries: std::mem::take(&mut some) });
            bytes = 0;
        }
        bytes += entry.cost();
        some.push(entry);
    }
    records.push(Record::Entries { shard, entries: some });
    records
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::SimDisk;
    use crate::wal::WalOptions;
    use base::{Bytes, EntryKind, HardState, LogStart, ReplicaId, Stamp, Term};

    const ONE: ShardId = ShardId(1);
    const TWO: ShardId = ShardId(2);

    fn entries(shard: ShardId, from: u64, bytes: usize) -> Record {
        let entry = |index| Entry {
            term: Term(1),
            index: Index(index),
            stamp: Stamp::default(),
            kind: EntryKind::Command,
            data: Bytes::from(vec![0; bytes]),
        };
        Record::Entries { shard, entries: (from..from + 4).map(entry).collect() }
    }

    fn mark(shard: ShardId, index: u64) -> Record {
        let start = LogStart { index: Index(index), ..LogStart::default() };
        Record::LogStart { shard, start }
    }

    fn empty_log() -> Wal {
        let options = WalOptions { segment_bytes: 1 << 20, ..WalOptions::default() };
        let mut disk = SimDisk::new();
        Wal::create(&mut disk, &options).unwrap();
        Wal::open(Box::new(disk), options).unwrap().0
    }

    #[test]
    fn the_classes_take_turns_and_topics_are_written_in_slices() {
        let (mut queue, mut wal) = (WriteQueue::with_slices(10_000), empty_log());
        queue.enqueue(IoClass::Topics, 1, vec![entries(TWO, 1, 10_000)]);
        let mut syncs = Vec::new();
        for ticket in 2..10 {
            queue.enqueue(IoClass::Normal, ticket, vec![entries(ONE, 4 * ticket - 7, 10)]);
            let before = wal.stats().written_bytes;
            let written = queue.write(&mut wal, Mono(0)).unwrap();
            syncs.push((written, (wal.stats().written_bytes - before) / 10_000));
        }
        let (small, slice) = (|ticket| ([Some(ticket), None], 0), ([None, None], 1));
        let last = ([None, Some(1)], 1);
        assert_eq!(syncs, [small(2), slice, small(4), slice, small(6), slice, small(8), last]);
    }

    #[test]
    fn a_few_small_messages_share_the_sync_of_the_other_class() {
        let (mut queue, mut wal) = (WriteQueue::default(), empty_log());
        queue.enqueue(IoClass::Topics, 1, vec![entries(TWO, 1, 100)]);
        queue.enqueue(IoClass::Normal, 2, vec![entries(ONE, 1, 10)]);
        assert_eq!(queue.write(&mut wal, Mono(0)).unwrap(), [Some(2), Some(1)]);
        assert!(queue.is_empty());
    }

    #[test]
    fn a_pile_too_large_for_the_log_is_cut_and_keeps_its_order() {
        let records =
            vec![entries(ONE, 1, 100), entries(ONE, 5, 3 << 20), entries(ONE, 9, 5 << 20)];
        let parts = parts(records, APPEND_BYTES);
        assert!(parts.iter().all(|part| part.len() == 1 || cost(part) <= APPEND_BYTES));
        let order: Vec<u64> = parts
            .iter()
            .flatten()
            .flat_map(|record| match record {
                Record::Entries { entries, .. } => entries.iter().map(|e| e.index.0),
                other => panic!("{other:?}"),
            })
            .collect();
        assert_eq!(order, (1..=12).collect::<Vec<u64>>());
    }

    #[test]
    fn marks_overtake_what_they_do_not_touch_and_nothing_else_does() {
        let state = Record::HardState { shard: TWO, state: HardState::default() };
        let piece = |records| Piece { records, ticket: None };
        let mut waiting = VecDeque::from([
            piece(vec![state.clone(), entries(TWO, 90, 10), mark(TWO, 40)]),
            piece(vec![entries(ONE, 7, 10), state.clone(), mark(ONE, 5), mark(TWO, 41)]),
        ]);
        assert_eq!(take_marks(&mut waiting), [mark(TWO, 40), mark(ONE, 5), mark(TWO, 41)]);
        let left: Vec<_> = waiting.into_iter().flat_map(|piece| piece.records).collect();
        assert_eq!(left, [state.clone(), entries(TWO, 90, 10), entries(ONE, 7, 10), state]);
    }

    #[test]
    fn a_mark_that_touches_what_waits_keeps_its_place() {
        let start = LogStart { index: Index(30), ..LogStart::default() };
        let about = Bytes::new();
        let before: [&[Record]; 4] = [
            &[entries(ONE, 9, 10), entries(ONE, 31, 10)],
            &[Record::Reset { shard: ONE, start }],
            &[Record::Replica { shard: ONE, replica: ReplicaId(3), about }],
            &[Record::Drop { shard: ONE }],
        ];
        for before in before {
            let records = [before, &[mark(ONE, 30), mark(TWO, 30)]].concat();
            let mut waiting = VecDeque::from([Piece { records, ticket: None }]);
            assert_eq!(take_marks(&mut waiting), [mark(TWO, 30)], "behind {before:?}");
            assert_eq!(waiting[0].records, [before, &[mark(ONE, 30)]].concat());
        }
    }
}
