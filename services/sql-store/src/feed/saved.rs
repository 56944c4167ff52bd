//! Reads the change feed from the rows of a backup, without a cluster.

use super::runs::{self, ENTRIES_IN_RUN, Indexed, Place, Run};
use crate::lanes::{self, LANES, Lane, Recovered};
use crate::layout::{self, EVENTS, FEED, FeedChunk, Field, HEAD, Head, RUNS};
use crate::{FeedEntry, Snapshot};
use base::codec::DecodeError;
use bytes::Bytes;
use kit::cli::report::{Exit, Failed};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

/// The events of so many bytes of entries are read together, with one scan for each lane.
const WINDOW_BYTES: usize = 32 << 20;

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
}

impl FeedEntry {
    /// Passes on the entries with these sequence numbers, unless they had expired.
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
        let (mut spans, mut batches) = ([None; LANES as usize], BTreeMap::new());
        for Indexed { timestamp, .. } in &self.entries {
            spans[lanes::of(*timestamp)].get_or_insert((*timestamp, 0)).1 = *timestamp;
        }
        for (first, last) in spans.into_iter().flatten() {
            let [from, until] = [first, last + LANES].map(lanes::events_key);
            (self.rows)(&from, &until, &mut |key, events| {
                batches.insert(key, events);
                Ok(())
            })?;
        }
        self.bytes = 0;
        for entry in std::mem::take(&mut self.entries) {
            let events = match &entry.place {
                Place::Batch(bytes) => {
                    let stored = batches.get(&lanes::events_key(entry.timestamp));
                    stored.map(|it| runs::events_in(it, bytes)).transpose().map_err(unreadable)?
                }
                Place::Large { chunks } => {
                    let pieces = large_pieces(self.rows, entry.timestamp)?;
                    (pieces.len() as u64 == *chunks).then(|| pieces.concat().into())
                }
            };
            events.map_or(Ok(()), |events| take(entry.with_events(events)))?;
        }
        Ok(())
    }
}

/// The head as the first manager of a restored cluster makes it.
fn recover(rows: Scan<'_>) -> Result<(Head, Recovered), Failed> {
    let mut head: Head = read(rows, HEAD.as_bytes())?.unwrap_or_default();
    let keys = lanes::keys().filter(|_| head.issued.is_some());
    let stored = keys.filter_map(|key| read::<Lane>(rows, &key).transpose());
    let stored = stored.collect::<Result<_, _>>()?;
    let recovered = lanes::recover(&mut head, stored);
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
    let (mut current, mut pieces) = (0, Vec::new());
    rows(&from, &until, &mut |key, chunk| {
        let sequence = layout::number_in(&key, 0).map_err(unreadable)?;
        let FeedChunk { offset, time_ms, chunks, events, stored_at } =
            FeedChunk::decode(chunk).map_err(unreadable)?;
        if std::mem::replace(&mut current, sequence) != sequence {
            pieces.clear();
        }
        match stored_at {
            Some(timestamp) => pieces = large_pieces(rows, timestamp)?,
            None => pieces.push(events),
        }
        // An entry that was being deleted lacks its first pieces.
        if pieces.len() as u64 != chunks {
            return Ok(());
        }
        let events = std::mem::take(&mut pieces).concat().into();
        take(FeedEntry { sequence, offset, time: Duration::from_millis(time_ms), events })
    })
}

fn large_pieces(rows: Scan<'_>, timestamp: u64) -> Result<Vec<Bytes>, Failed> {
    let [from, until] = [timestamp, timestamp + 1].map(|it| layout::numbered(EVENTS, &[it]));
    let mut pieces = Vec::new();
    rows(&from, &until, &mut |_, piece| {
        pieces.push(<Bytes as Field>::decode(piece).map_err(unreadable)?);
        Ok(())
    })?;
    Ok(pieces)
}

fn unreadable(why: DecodeError) -> Failed {
    Failed::new(Exit::No, format!("the saved binlog cannot be read: {why}"))
}
