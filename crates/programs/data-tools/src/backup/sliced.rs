//! Stores a collection that comes in [slices](SLICE), with one of them in memory at a time.

use super::file::{Key, SLICE, SLICES_END};
use super::remainder::Remainder;
use super::{Writing, absent, batches, keys};
use crate::redis::pieces::{Words, commands, removal};
use base::Bytes;
use client::Command;
use kit::cli::report::{Exit, Failed};
use state::redis::rdb::{Id, Stream, Value};
use std::collections::BTreeSet;
use std::ops::RangeInclusive;

/// A collection whose last slice is still to come.
pub struct Sliced {
    key: Bytes,
    /// The command that asks for its length, and the answers that it can give.
    length: Command,
    expected: RangeInclusive<usize>,
    /// How many elements have been appended.
    stored: usize,
    /// `None` if a client has written to it.
    remainder: Option<Remainder>,
    stream: Option<StreamEnd>,
}

/// What is stored after a stream's entries.
struct StreamEnd {
    /// Its groups and counters.
    facts: Stream,
    /// The pending entries that have not come yet.
    pending: BTreeSet<Id>,
    /// Those that were deleted, and need a [placeholder](crate::redis::pieces::of_whole).
    gone: BTreeSet<Id>,
    first: Option<Id>,
}

/// Stores keys, and `replaces` existing ones or not. Returns those that keep what clients wrote.
pub fn load(
    writing: &mut Writing,
    database: u32,
    mut rows: Vec<Key>,
    replaces: bool,
) -> Result<Vec<Bytes>, Failed> {
    let mut taken = Vec::new();
    for row in Vec::from_iter(rows.extract_if(.., |row| matches!(row.kind, SLICE | SLICES_END))) {
        let sliced = writing.sliced.take().filter(|sliced| sliced.key == row.key);
        if row.kind == SLICES_END {
            let orphan = || Failed::new(Exit::No, "the backup has the end of a collection only");
            let is_alone = sliced.ok_or_else(orphan)?.finish(writing, database, &row)?;
            taken.extend((!is_alone).then_some(row.key));
            continue;
        }
        let value = keys::value_of(&row)?;
        let mut sliced = match sliced {
            Some(sliced) => sliced,
            None => Sliced::begin(writing, database, (&row.key, &value), replaces)?,
        };
        sliced.add(writing, database, value)?;
        writing.sliced = Some(sliced);
    }
    let rows = batches::load(writing, database, rows, replaces)?;
    match replaces {
        true => keys::load(writing, database, rows)?,
        false => taken.extend(absent::load(writing, database, rows)?),
    }
    Ok(taken)
}

impl Sliced {
    fn begin(
        writing: &mut Writing,
        database: u32,
        (key, first): (&Bytes, &Value),
        replaces: bool,
    ) -> Result<Sliced, Failed> {
        let stream = match first {
            Value::Stream(stream) => {
                let pending = stream.groups.iter().flat_map(|group| &group.pending);
                Some(StreamEnd {
                    facts: Stream { entries: Vec::new(), ..Stream::clone(stream) },
                    pending: pending.map(|entry| entry.0).collect(),
                    gone: BTreeSet::new(),
                    first: stream.entries.first().map(|entry| entry.0),
                })
            }
            _ => None,
        };
        let length = Command::read([absent::length_of(first).0]).word(key);
        let remainder = if replaces {
            let delete = Command::repeatable(["DEL"]).word(key);
            keys::client_of(writing, database)?.call(&delete).map_err(Failed::call)?;
            Some(Remainder::default())
        } else {
            Remainder::find(writing, (database, key), &length)?
        };
        Ok(Sliced { key: key.clone(), length, expected: 0..=0, stored: 0, remainder, stream })
    }

    fn add(
        &mut self,
        writing: &mut Writing,
        database: u32,
        mut slice: Value,
    ) -> Result<(), Failed> {
        let more = absent::length_of(&slice).1;
        self.expected = self.expected.start() + more.start()..=self.expected.end() + more.end();
        if let (Some(end), Value::Stream(slice)) = (&mut self.stream, &mut slice) {
            end.add_placeholders(slice.entries.last().map(|entry| entry.0), &mut slice.entries);
        }
        self.send(writing, database, commands(&self.key, slice, false))
    }

    /// Returns whether no client has written to it.
    fn finish(mut self, writing: &mut Writing, database: u32, row: &Key) -> Result<bool, Failed> {
        if let Some(mut end) = self.stream.take() {
            let mut facts = std::mem::take(&mut end.facts);
            end.add_placeholders(None, &mut facts.entries);
            let mut rest = commands(&self.key, Value::Stream(Box::new(facts)), true);
            rest.extend(removal(&self.key, end.gone, end.first, *self.expected.end()));
            self.send(writing, database, rest)?;
        }
        Ok(self.remainder.is_some()
            && absent::finish(writing, database, row, &self.length, &self.expected)?)
    }

    fn send(
        &mut self,
        writing: &mut Writing,
        database: u32,
        all: Vec<Words>,
    ) -> Result<(), Failed> {
        let (place, progress) = ((database, &self.key), &mut self.stored);
        if let Some(remainder) = &mut self.remainder
            && !absent::send(writing, place, &self.length, all, (remainder, progress))?
        {
            self.remainder = None;
        }
        Ok(())
    }
}

impl StreamEnd {
    /// Adds the pending entries up to an ID that these entries lack.
    fn add_placeholders(&mut self, until: Option<Id>, entries: &mut Vec<(Id, Vec<Bytes>)>) {
        let due = self.pending.extract_if(..=until.unwrap_or((u64::MAX, u64::MAX)), |_| true);
        let is_gone = |id: &Id| entries.binary_search_by_key(id, |entry| entry.0).is_err();
        let gone = Vec::from_iter(due.filter(is_gone));
        entries.extend(gone.iter().map(|id| (*id, vec![Bytes::new(), Bytes::new()])));
        entries.sort_by_key(|entry| entry.0);
        self.gone.extend(gone);
    }
}
