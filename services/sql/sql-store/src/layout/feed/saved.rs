//! Reads the change feed from the rows of a backup, without a cluster.

use super::entry::{Chunks, Home};
use super::gaps::{self, Gap};
use super::runs::{self, ENTRIES_IN_RUN, Indexed, Place, Run};
use crate::layout::slots::{self, Recovered, SLOTS, Slot};
use crate::layout::{
    self, FEED, FeedChunk, Field, HEAD, Head, KeyWrite, RUNS, TENURE, Tenure, Version,
};
use crate::{FeedEntry, KeyRange, Snapshot};
use base::codec::DecodeError;
use bytes::Bytes;
use kit::cli::report::{Exit, Failed};
use std::collections::BTreeMap;
use std::ops::Range;

/// The events of so many bytes of entries are read together, with one scan for each slot.
const WINDOW_BYTES: usize = 32 << 20;
/// An entry comes with at most so many chunks. Reading the others takes a second scan.
const FIRST_CHUNKS: u64 = 32;

type Done = Result<(), Failed>;
/// Passes on the saved rows from one key to before another, in order.
type Scan<'a> = &'a dyn Fn(&[u8], &[u8], &mut dyn FnMut(Bytes, Bytes) -> Done) -> Done;

impl Snapshot {
    /// The state that saved rows have, and whether it is all that they have. A large transaction may
    /// have committed, and not have its place in the feed yet.
    pub fn of_saved(rows: Scan<'_>) -> Result<(Snapshot, bool), Failed> {
        let (head, Recovered { abandoned, .. }) = recover(rows)?;
        // The rows of the catalog are read as they lie, so no change of it may be left to roll back.
        let is_clean = abandoned.iter().flat_map(|it| &it.commits).all(|it| !it.changes_catalog);
        Ok((head.applied, head.pending.is_none() && head.reserved.is_empty() && is_clean))
    }

    /// The newest values that saved rows have for the keys with a prefix, with their redo records.
    pub fn saved_values(rows: Scan<'_>, prefix: &[u8]) -> Result<Vec<Bytes>, Failed> {
        let (stored, mut newest) =
            (layout::data_range(&KeyRange::of_prefix(prefix)), BTreeMap::new());
        rows(&stored.start, &stored.end.unwrap_or_default(), &mut |key, version| {
            newest.insert(key.slice(1..), (0, Version::decode(version).map_err(unreadable)?.value));
            Ok(())
        })?;
        let applier = read::<Tenure>(rows, TENURE.as_bytes())?.and_then(|tenure| tenure.applier);
        for (applied, (from, until)) in applier.iter().cycle().zip(slots::redo_ranges()) {
            rows(&from, &until, &mut |key, redo| {
                let timestamp = slots::redo_timestamp(&key).map_err(unreadable)?;
                for (key, value) in Vec::<KeyWrite>::decode(redo).map_err(unreadable)? {
                    if key.starts_with(prefix)
                        && applied.positions.of(&key) < timestamp
                        && newest.get(&key).is_none_or(|(other, _)| *other <= timestamp)
                    {
                        newest.insert(key, (timestamp, value));
                    }
                }
                Ok(())
            })?;
        }
        Ok(newest.into_values().filter_map(|(_, value)| value).collect())
    }

    /// Passes on the gaps in saved rows that this snapshot lacks, and that may have come before the
    /// entry with this number.
    pub fn each_later_gap(self, rows: Scan<'_>, before: u64, take: &mut dyn FnMut(Gap)) -> Done {
        let mut look = |key: &[u8], timestamp: u64| match Gap::of_key(key) {
            Some(gap) if timestamp > self.timestamp && gap.after < before => take(gap),
            _ => {}
        };
        rows(&gaps::stored_key(0), &gaps::stored_key(before), &mut |key, version| {
            look(&key[1..], Version::decode(version).map_err(unreadable)?.timestamp);
            Ok(())
        })?;
        for (from, until) in slots::redo_ranges() {
            rows(&from, &until, &mut |key, redo| {
                let timestamp = slots::redo_timestamp(&key).map_err(unreadable)?;
                let writes = Vec::<KeyWrite>::decode(redo).map_err(unreadable)?;
                writes.iter().for_each(|(key, _)| look(key, timestamp));
                Ok(())
            })?;
        }
        Ok(())
    }
}

impl FeedEntry {
    /// Passes on the entries with these sequence numbers, unless they had expired. A large one has
    /// only its first part, and [`FeedEntry::each_saved_part`] reads all of it.
    pub fn each_saved(
        rows: Scan<'_>,
        sequences: Range<u64>,
        take: &mut dyn FnMut(FeedEntry) -> Done,
    ) -> Done {
        each_in_chunks(rows, sequences.clone(), take)?;
        let mut window = Window { rows, entries: Vec::new(), bytes: 0 };
        let mut add = |run: Bytes| {
            let entries = Run::decode(run).map_err(unreadable)?.entries().into_iter();
            entries
                .filter(|it| sequences.contains(&it.sequence))
                .try_for_each(|it| window.add(it, take))
        };
        let last_run = sequences.end.saturating_add(ENTRIES_IN_RUN);
        let [from, until] = [sequences.start, last_run].map(|it| layout::numbered(RUNS, &[it]));
        rows(&from, &until, &mut |_, run| add(run))?;
        let unstored = recover(rows)?.1.batch.writes.into_iter().filter(|(key, _)| key[0] == RUNS);
        unstored.filter_map(|(_, run)| run).try_for_each(add)?;
        window.pass_on(take)
    }

    /// Passes on the events of a saved entry, in parts that may end within an event.
    pub fn each_saved_part(&self, rows: Scan<'_>, take: &mut dyn FnMut(Bytes) -> Done) -> Done {
        take(self.events.clone())?;
        let Some(mut chunks) = self.unread else { return Ok(()) };
        let incomplete = || unreadable(DecodeError::Invalid("transaction: it lacks some events"));
        let [from, until] = [chunks.next, chunks.count].map(|index| chunks.key(index));
        rows(&from, &until, &mut |key, stored| {
            if key != chunks.key(chunks.next) {
                return Err(incomplete());
            }
            chunks.next += 1;
            take(chunks.events(stored).map_err(unreadable)?)
        })?;
        if chunks.next == chunks.count { Ok(()) } else { Err(incomplete()) }
    }

    /// Gives an entry the first part of its chunks, unless it was being deleted and lacks some.
    fn open_saved(self, rows: Scan<'_>, chunks: Chunks) -> Result<Option<FeedEntry>, Failed> {
        let (mut first, mut count, mut length) = (Vec::new(), 0, 0);
        rows(&chunks.key(0), &chunks.key(chunks.count), &mut |_, stored| {
            let events = chunks.events(stored).map_err(unreadable)?;
            if count < FIRST_CHUNKS {
                first.extend_from_slice(&events);
            }
            (count, length) = (count + 1, length + events.len() as u64);
            Ok(())
        })?;
        let unread = (count > FIRST_CHUNKS).then_some(Chunks { next: FIRST_CHUNKS, ..chunks });
        let entry = FeedEntry { length, events: first.into(), unread, ..self };
        Ok((count == chunks.count).then_some(entry))
    }
}

/// Entries whose events have not been read yet.
struct Window<'a> {
    rows: Scan<'a>,
    entries: Vec<Indexed>,
    bytes: usize,
}

impl Window<'_> {
    fn add(&mut self, entry: Indexed, take: &mut dyn FnMut(FeedEntry) -> Done) -> Done {
        if let Place::Batch(bytes) = &entry.place {
            self.bytes += size_of::<Indexed>() + bytes.len();
        }
        self.entries.push(entry);
        if self.bytes >= WINDOW_BYTES { self.pass_on(take) } else { Ok(()) }
    }

    /// An entry that was being deleted lacks some of its events, and is left out.
    fn pass_on(&mut self, take: &mut dyn FnMut(FeedEntry) -> Done) -> Done {
        let (mut spans, mut batches) = ([None; SLOTS as usize], BTreeMap::new());
        for Indexed { timestamp, .. } in &self.entries {
            spans[slots::of(*timestamp)].get_or_insert((*timestamp, 0)).1 = *timestamp;
        }
        for (first, last) in spans.into_iter().flatten() {
            let [from, until] = [first, last + SLOTS].map(slots::events_key);
            (self.rows)(&from, &until, &mut |key, events| {
                batches.insert(key, events);
                Ok(())
            })?;
        }
        self.bytes = 0;
        for entry in std::mem::take(&mut self.entries) {
            let found = match &entry.place {
                Place::Batch(bytes) => {
                    let stored = batches.get(&slots::events_key(entry.timestamp));
                    let events = stored.map(|it| runs::events_in(it, bytes)).transpose();
                    events.map_err(unreadable)?.map(|events| entry.with_events(events))
                }
                Place::Large { chunks } => {
                    let chunks = Chunks::all(Home::Timestamp(entry.timestamp), *chunks);
                    entry.with_events(Bytes::new()).open_saved(self.rows, chunks)?
                }
            };
            found.map_or(Ok(()), &mut *take)?;
        }
        Ok(())
    }
}

/// The head as the first manager of a restored cluster makes it.
fn recover(rows: Scan<'_>) -> Result<(Head, Recovered), Failed> {
    let mut head: Head = read(rows, HEAD.as_bytes())?.unwrap_or_default();
    let keys = slots::keys().filter(|_| head.issued.is_some());
    let stored = keys.filter_map(|key| read::<Slot>(rows, &key).transpose());
    let stored = stored.collect::<Result<_, _>>()?;
    let recovered = slots::recover(&mut head, stored);
    Ok((head, recovered))
}

fn read<T: Field>(rows: Scan<'_>, key: &[u8]) -> Result<Option<T>, Failed> {
    let mut found = None;
    rows(key, &[key, b"\0"].concat(), &mut |_, value| {
        found = Some(T::decode(value).map_err(unreadable)?);
        Ok(())
    })?;
    Ok(found)
}

fn each_in_chunks(
    rows: Scan<'_>,
    sequences: Range<u64>,
    take: &mut dyn FnMut(FeedEntry) -> Done,
) -> Done {
    let [from, until] = [sequences.start, sequences.end].map(|it| layout::numbered(FEED, &[it]));
    rows(&from, &until, &mut |key, chunk| {
        // An entry that was being deleted lacks its first chunks.
        if layout::number_in(&key, 1).map_err(unreadable)? > 0 {
            return Ok(());
        }
        let sequence = layout::number_in(&key, 0).map_err(unreadable)?;
        let FeedChunk { offset, time_ms, chunks, events, stored_at } =
            FeedChunk::decode(chunk).map_err(unreadable)?;
        let entry = FeedEntry::whole(sequence, offset, time_ms, events);
        if stored_at.is_none() && chunks == 1 {
            return take(entry);
        }
        let home = stored_at.map_or(Home::Sequence(sequence), Home::Timestamp);
        entry.open_saved(rows, Chunks::all(home, chunks))?.map_or(Ok(()), &mut *take)
    })
}

fn unreadable(why: DecodeError) -> Failed {
    Failed::new(Exit::No, format!("the saved binlog cannot be read: {why}"))
}
