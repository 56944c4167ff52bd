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
    /// Each with its next write. The newest comes first.
    sources: Vec<(Source, Option<KeyWrite>)>,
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
        let begin = |mut source: Source| source.next().transpose().map(|first| (source, first));
        Ok(Merged { sources: sources.into_iter().map(begin).collect::<Result<_>>()?, direction })
    }
}

impl Merged {
    fn take(&mut self) -> Result<Option<KeyWrite>> {
        let heads = self.sources.iter().filter_map(|(_, head)| head.as_ref());
        let first = heads.min_by(|(one, _), (other, _)| match self.direction {
            Direction::Forward => one.cmp(other),
            Direction::Backward => other.cmp(one),
        });
        let Some(first) = first.cloned() else { return Ok(None) };
        for (source, head) in &mut self.sources {
            if head.as_ref().is_some_and(|(key, _)| *key == first.0) {
                *head = source.next().transpose()?;
            }
        }
        Ok(Some(first))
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
