//! A sorted map in several [runs](super::run), which keeps every write of a key.
//!
//! Eight runs of one size are merged into one, so a record is copied once for each factor of eight.

use super::Directory;
use super::run::{Cursor, Hash, Record, Run};
use crate::layout::KeyWrite;
use crate::{Direction, Result};
use base::KeyRange;
use std::ops::Range;
use std::sync::Arc;

const RUNS_IN_MERGE: usize = 8;

/// Clones share the files, and do not see later changes.
#[derive(Clone, Default)]
pub struct Runs(Vec<Part>);

#[derive(Clone)]
struct Part {
    run: Arc<Run>,
    /// Later parts have greater numbers. Records with a number beyond these are undone.
    numbers: Range<u64>,
    /// How often its records have been merged.
    level: u32,
}

/// The last write of each key in a range.
pub struct Merged {
    /// Each with its next write and its age. The last has the first key, and is the newest that has it.
    sources: Vec<(KeyWrite, usize, Source)>,
    direction: Direction,
}

type Source = Box<dyn Iterator<Item = Result<KeyWrite>> + Send>;

impl Runs {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds sorted records, whose numbers are greater than all others. A failure changes nothing.
    pub fn add(
        &mut self,
        directory: &Directory,
        records: impl Iterator<Item = Record>,
        numbers: Range<u64>,
    ) -> Result<()> {
        let count = (numbers.end - numbers.start) as usize;
        let (run, mut parts) = (Run::write(directory, records.map(Ok), count)?, self.0.clone());
        parts.extend(run.map(|run| Part { run: Arc::new(run), numbers, level: 0 }));
        while let Some(first) = parts.len().checked_sub(RUNS_IN_MERGE)
            && parts[first].level == parts[parts.len() - 1].level
        {
            let merged = merge(directory, &parts[first..], parts[first].level + 1)?;
            parts.splice(first.., merged);
        }
        self.0 = parts;
        Ok(())
    }

    /// Undoes the records from a number on.
    pub fn truncate(&mut self, directory: &Directory, end: u64) {
        self.0.retain(|part| part.numbers.start < end);
        let Some(mut last) = self.0.pop_if(|last| last.numbers.end > end) else { return };
        last.numbers.end = end;
        // The copy only spares later reads from passing more undone records than others.
        let is_mostly_undone = 2 * (end - last.numbers.start) < last.run.records as u64;
        let copy =
            is_mostly_undone.then(|| merge(directory, std::slice::from_ref(&last), last.level));
        self.0.extend(copy.and_then(Result::ok).unwrap_or(Some(last)));
    }

    /// The last write of a key.
    pub fn get(&self, key: &[u8]) -> Result<Option<Record>> {
        if self.is_empty() {
            return Ok(None);
        }
        let hash = Hash::of(key);
        for Part { run, numbers, .. } in self.0.iter().rev().filter(|it| it.run.may_have(hash)) {
            if let Some(record) = Cursor::seek(run, |it| it < key)?.pass(key, numbers.end)? {
                return Ok(Some(record));
            }
        }
        Ok(None)
    }

    /// The writes with numbers below `end`, under `newer` ones that are in the same order.
    pub fn range(
        &self,
        keys: &KeyRange,
        direction: Direction,
        end: u64,
        newer: Vec<KeyWrite>,
    ) -> Result<Merged> {
        let mut sources: Vec<Source> = vec![Box::new(newer.into_iter().map(Ok))];
        for Part { run, numbers, .. } in self.0.iter().rev().filter(|it| it.numbers.start < end) {
            let (keys, end) = (keys.clone(), end.min(numbers.end));
            sources.push(match direction {
                Direction::Forward => Box::new(forward(run, keys, end)?),
                Direction::Backward => Box::new(backward(Arc::clone(run), keys, end)),
            });
        }
        let mut merged = Merged { sources: Vec::new(), direction };
        for (age, mut source) in sources.into_iter().enumerate() {
            if let Some(first) = source.next().transpose()? {
                merged.insert(first, age, source);
            }
        }
        Ok(merged)
    }
}

impl Merged {
    fn take(&mut self) -> Result<Option<KeyWrite>> {
        let Some((first, age, mut source)) = self.sources.pop() else { return Ok(None) };
        while let Some((_, age, mut older)) = self.sources.pop_if(|(it, ..)| it.0 == first.0) {
            if let Some(next) = older.next().transpose()? {
                self.insert(next, age, older);
            }
        }
        if let Some(next) = source.next().transpose()? {
            self.insert(next, age, source);
        }
        Ok(Some(first))
    }

    fn insert(&mut self, next: KeyWrite, age: usize, source: Source) {
        let comes_later = |(other, other_age, _): &(KeyWrite, usize, Source)| {
            let order = other.0.cmp(&next.0);
            let order = if self.direction == Direction::Forward { order } else { order.reverse() };
            order.then(other_age.cmp(&age)).is_gt()
        };
        // In a sorted load, one source goes on for long.
        let at = match self.sources.last().is_none_or(comes_later) {
            true => self.sources.len(),
            false => self.sources.partition_point(comes_later),
        };
        self.sources.insert(at, (next, age, source));
    }
}

impl Iterator for Merged {
    type Item = Result<KeyWrite>;

    fn next(&mut self) -> Option<Result<KeyWrite>> {
        self.take().transpose()
    }
}

fn forward(
    run: &Arc<Run>,
    keys: KeyRange,
    end: u64,
) -> Result<impl Iterator<Item = Result<KeyWrite>> + use<>> {
    let mut cursor = Cursor::seek(run, |it| it < &keys.start[..])?;
    let mut next = move || -> Result<Option<KeyWrite>> {
        while let Some(key) = cursor.peek()?.map(|it| it.key.clone()).filter(|it| keys.contains(it))
        {
            if let Some(record) = cursor.pass(&key, end)? {
                return Ok(Some((key, record.value)));
            }
        }
        Ok(None)
    };
    Ok(std::iter::from_fn(move || next().transpose()))
}

fn backward(run: Arc<Run>, mut keys: KeyRange, end: u64) -> impl Iterator<Item = Result<KeyWrite>> {
    let mut next = move || -> Result<Option<KeyWrite>> {
        loop {
            let cursor = Cursor::seek(&run, |it| crate::range_set::ends_after(&keys.end, it))?;
            let Some(key) = cursor.previous_key().filter(|it| keys.contains(it)) else {
                return Ok(None);
            };
            keys.end = Some(key.clone());
            if let Some(record) = Cursor::seek(&run, |it| it < &key[..])?.pass(&key, end)? {
                return Ok(Some((key, record.value)));
            }
        }
    };
    std::iter::from_fn(move || next().transpose())
}

/// One part with the records of several, less those that are undone.
fn merge(directory: &Directory, parts: &[Part], level: u32) -> Result<Option<Part>> {
    let mut cursors = Vec::new();
    for Part { run, numbers, .. } in parts.iter().rev() {
        let (mut cursor, end) = (Cursor::seek(run, |_| false)?, numbers.end);
        cursors.push((cursor.take()?, cursor, end));
    }
    let mut next = || -> Result<Option<Record>> {
        loop {
            // Among equal keys, that of the newest part comes first.
            let heads = cursors.iter().enumerate();
            let keys = heads.filter_map(|(at, (head, ..))| Some((&head.as_ref()?.key, at)));
            let Some((_, at)) = keys.min() else { return Ok(None) };
            let (head, cursor, end) = &mut cursors[at];
            let record = std::mem::replace(head, cursor.take()?);
            if record.as_ref().is_some_and(|it| it.number < *end) {
                return Ok(record);
            }
        }
    };
    let count = parts.iter().map(|part| part.run.records).sum();
    let run = Run::write(directory, std::iter::from_fn(|| next().transpose()), count)?;
    let numbers = parts[0].numbers.start..parts[parts.len() - 1].numbers.end;
    Ok(run.map(|run| Part { run: Arc::new(run), numbers, level }))
}
