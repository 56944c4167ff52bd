//! The locks on keys that a holder has moved out of memory.
//!
//! The manager keeps only their [`Outline`]. Before it grants anything within that, it asks the
//! holder's node which keys are really locked. So they block no more than other locks do.

use crate::layout::fields;
use crate::lock::Target;
use crate::spill::{Directory, Record, Runs};
use crate::{Direction, Mode, Result};
use base::KeyRange;
use bytes::Bytes;

const SPANS_MAX: usize = 64;
/// An outline has only so many bytes of a key.
const PREFIX_BYTES: usize = 64;

/// Clones share the files, and do not see later changes.
#[derive(Clone, Default)]
pub struct SpilledLocks {
    /// By mode.
    keys: [Runs; 2],
    pub outline: Outline,
}

/// What the manager knows about the spilled locks of a holder.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Outline {
    /// The node that has them.
    pub node: u64,
    /// The number that the last spill has among the holder's requests.
    pub number: u64,
    /// A key that was locked again after a spill counts again.
    pub count: u64,
    /// Pairs of a first and a last prefix, between which all keys lie.
    spans: Vec<(Bytes, Bytes)>,
}

fields!(Outline: node, number, count, spans);

impl SpilledLocks {
    /// Adds locks, in the order of their keys.
    pub fn add(&mut self, directory: &Directory, locks: &[(Bytes, Mode)]) -> Result<()> {
        let numbers = self.outline.count..self.outline.count + locks.len() as u64;
        for mode in [Mode::Shared, Mode::Exclusive] {
            let record = |(key, _): &(Bytes, Mode)| Record {
                key: key.clone(),
                number: numbers.start,
                value: None,
            };
            let mut records = locks.iter().filter(|it| it.1 == mode).map(record).peekable();
            if records.peek().is_some() {
                self.keys[mode as usize].add(directory, records, numbers.clone())?;
            }
        }
        self.outline.count = numbers.end;
        self.outline.widen(locks.iter().map(|(key, _)| key));
        Ok(())
    }

    /// Removes those of some ascending keys that are locked exclusively. It passes all locks between them.
    pub fn remove_exclusive(&self, keys: &mut Vec<Target>) -> Result<()> {
        let Some(first) = keys.first() else { return Ok(()) };
        let range = KeyRange { start: first.start().clone(), end: None };
        let exclusive = &self.keys[Mode::Exclusive as usize];
        let mut locks = exclusive.range(&range, Direction::Forward, u64::MAX, Vec::new())?;
        let mut next = locks.next().transpose()?;
        for target in std::mem::take(keys) {
            while next.as_ref().is_some_and(|(key, _)| key < target.start()) {
                next = locks.next().transpose()?;
            }
            keys.extend(
                next.as_ref().is_none_or(|(key, _)| key != target.start()).then_some(target),
            );
        }
        Ok(())
    }

    /// A lock that conflicts with a request. Of the exclusive ones in a range, it is the first.
    pub fn conflict(
        &self,
        target: &Target,
        wanted: Mode,
        direction: Direction,
    ) -> Result<Option<(Bytes, Mode)>> {
        let modes = [Mode::Exclusive, Mode::Shared].into_iter();
        for mode in modes.filter(|mode| wanted.max(*mode) == Mode::Exclusive) {
            let keys = &self.keys[mode as usize];
            let found = match target {
                Target::Point(point) => keys.get(point)?.map(|record| record.key),
                Target::Range(range) => {
                    let first = keys.range(range, direction, u64::MAX, Vec::new())?.next();
                    first.transpose()?.map(|(key, _)| key)
                }
            };
            if let Some(key) = found {
                return Ok(Some((Bytes::copy_from_slice(&key), mode)));
            }
        }
        Ok(None)
    }
}

impl Outline {
    pub fn ranges(&self) -> impl Iterator<Item = KeyRange> {
        let range = |(first, last): &(Bytes, Bytes)| KeyRange {
            start: first.clone(),
            ..KeyRange::of_prefix(last)
        };
        self.spans.iter().map(range)
    }

    /// Makes it cover all keys that begin with a prefix.
    pub fn cover(&mut self, prefix: &[u8]) {
        let mut last = prefix.to_vec();
        last.resize(PREFIX_BYTES, u8::MAX);
        self.spans.push((Bytes::copy_from_slice(prefix), last.into()));
        self.widen(std::iter::empty());
    }

    /// Makes it cover further keys. It keeps the gaps between the keys that differ earliest, which
    /// are those between tables and indexes.
    fn widen<'a>(&mut self, keys: impl Iterator<Item = &'a Bytes>) {
        let prefixes = keys.map(|key| &key[..key.len().min(PREFIX_BYTES)]);
        let old = self.spans.iter().map(|(first, last)| (&first[..], &last[..]));
        let mut spans = Vec::from_iter(old.chain(prefixes.map(|it| (it, it))));
        spans.sort();
        spans.dedup_by(|next, before| {
            let overlaps = next.0 <= before.1;
            before.1 = if overlaps { before.1.max(next.1) } else { before.1 };
            overlaps
        });
        let common = |at: usize| {
            spans[at - 1].1.iter().zip(spans[at].0).take_while(|(one, other)| one == other).count()
        };
        let mut gaps = Vec::from_iter((1..spans.len()).map(|at| (common(at), at)));
        gaps.sort_unstable();
        let mut ends = Vec::from_iter(gaps.iter().take(SPANS_MAX - 1).map(|(_, at)| *at));
        ends.sort_unstable();
        let starts = [0].into_iter().chain(ends.clone());
        let span = |(start, end): (usize, usize)| {
            let (first, last) = (spans.get(start)?.0, spans[end - 1].1);
            Some((Bytes::copy_from_slice(first), Bytes::copy_from_slice(last)))
        };
        self.spans = starts.zip(ends.into_iter().chain([spans.len()])).filter_map(span).collect();
    }
}
