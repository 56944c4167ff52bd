//! All rows of a range as one snapshot saw them, in one allocation, and the few that have changed.

use super::value::Value;
use crate::Direction;
use crate::layout::{Row, VERSION_BYTES};
use base::KeyRange;
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

/// A block ends once it has so many rows or bytes. Copying it should cost little more than any
/// request does.
const ROWS_MAX: usize = 256;
const BYTES_MAX: usize = 64 << 10;
/// A block keeps so many changes beside its rows before it is copied.
const CHANGES_MAX: usize = 16;
/// What a block needs besides its rows and its bounds.
const OVERHEAD_BYTES: usize = 320;

pub struct Block {
    pub keys: KeyRange,
    /// The timestamp of the snapshot.
    pub read_at: u64,
    /// Whether it has been read since eviction last passed it, or since it was copied.
    pub is_used: AtomicBool,
    /// The keys and values, in ascending order.
    data: Bytes,
    places: Arc<[Place]>,
    /// The versions that have left the tail since, in the order of their keys.
    changes: Vec<(Bytes, Value)>,
}

/// Where a row lies in the data.
#[derive(Clone, Copy)]
struct Place {
    key: u32,
    value: u32,
    end: u32,
}

impl Block {
    /// Copies `rows`, which are all that lie in `keys`, into blocks that cover those keys.
    pub fn cut(keys: &KeyRange, rows: &[Row], direction: Direction, read_at: u64) -> Vec<Block> {
        let mut ascending = Vec::from_iter(rows);
        if direction == Direction::Backward {
            ascending.reverse();
        }
        let (mut blocks, mut start, mut rest) = (Vec::new(), &keys.start, &ascending[..]);
        loop {
            let mut bytes = 0;
            let fits = |(key, value): &&&Row| {
                let before = bytes;
                bytes += key.len() + value.len();
                before < BYTES_MAX
            };
            let (own, later) = rest.split_at(rest.iter().take(ROWS_MAX).take_while(fits).count());
            let next = later.first().map(|(key, _)| key);
            let end = next.or(keys.end.as_ref()).map(|end| Bytes::copy_from_slice(end));
            blocks.push(Block::new(
                KeyRange { start: Bytes::copy_from_slice(start), end },
                own,
                read_at,
            ));
            let Some(next) = next else { return blocks };
            (start, rest) = (next, later);
        }
    }

    /// Copies blocks into full ones. They are given in order, each with the keys that are taken from
    /// it, and those leave no gap.
    pub fn join(parts: &[(&Block, KeyRange)]) -> Vec<Block> {
        let (mut rows, mut read_at) = (Vec::new(), 0);
        for (block, keys) in parts {
            block.read(keys, Direction::Forward, usize::MAX, &mut rows);
            read_at = read_at.max(block.newest_in(keys));
        }
        let (first, last) = (&parts[0].1, &parts[parts.len() - 1].1);
        let keys = KeyRange { start: first.start.clone(), end: last.end.clone() };
        Block::cut(&keys, &rows, Direction::Forward, read_at)
    }

    /// The first snapshot for which its rows in `keys` are right.
    pub fn newest_in(&self, keys: &KeyRange) -> u64 {
        self.changes_in(keys).iter().map(|(_, value)| value.timestamp).fold(self.read_at, u64::max)
    }

    /// What a key in its range holds, with a timestamp at which it did.
    pub fn get(&self, key: &[u8]) -> Value {
        if let Ok(at) = self.changes.binary_search_by(|(own, _)| own[..].cmp(key)) {
            let Value { timestamp, bytes } = self.changes[at].1.clone();
            return Value { timestamp: timestamp.max(self.read_at), bytes };
        }
        let found = self.places.binary_search_by(|place| self.key(place).cmp(key)).ok();
        let value = |Place { value, end, .. }| self.data.slice(value as usize..end as usize);
        Value { timestamp: self.read_at, bytes: found.map(|at| value(self.places[at])) }
    }

    /// Appends the first `count` of its rows that lie in `keys`.
    pub fn read(&self, keys: &KeyRange, direction: Direction, count: usize, out: &mut Vec<Row>) {
        let before = |bound: &Bytes| self.places.partition_point(|it| self.key(it) < &bound[..]);
        let end = keys.end.as_ref().map_or(self.places.len(), before);
        let (mut at, mut changes) = (before(&keys.start).min(end)..end, self.changes_in(keys));
        let full = out.len().saturating_add(count);
        let row = |&Place { key, value, end }: &Place| {
            let (key, value, end) = (key as usize, value as usize, end as usize);
            (self.data.slice(key..value), self.data.slice(value..end))
        };
        out.reserve(count.min(at.len() + changes.len()));
        // Each turn takes the rows up to the next change, and then that change.
        while out.len() < full {
            let (room, change) = match direction {
                Direction::Forward => (full - out.len(), changes.split_off_first()),
                Direction::Backward => (full - out.len(), changes.split_off_last()),
            };
            let replaced = change.map(|(key, _)| {
                let start = before(key);
                start
                    ..start
                        + usize::from(self.places.get(start).is_some_and(|it| self.key(it) == key))
            });
            match direction {
                Direction::Forward => {
                    let replaced = replaced.unwrap_or(at.end..at.end);
                    out.extend(self.places[at.start..replaced.start].iter().take(room).map(row));
                    at.start = replaced.end;
                }
                Direction::Backward => {
                    let replaced = replaced.unwrap_or(at.start..at.start);
                    out.extend(self.places[replaced.end..at.end].iter().rev().take(room).map(row));
                    at.end = replaced.start;
                }
            }
            let Some((key, value)) = change.filter(|_| out.len() < full) else { return };
            out.extend(value.bytes.clone().map(|bytes| (key.clone(), bytes)));
        }
    }

    /// The blocks that have its rows with some versions of its keys, which are in ascending order.
    /// There are none if it would have to be copied, and has not been read since it last was.
    pub fn with(&self, versions: &[(Bytes, Value)]) -> Vec<Block> {
        let is_used = self.is_used.load(Relaxed);
        let bytes: usize = self.changes.iter().chain(versions).map(change_bytes).sum();
        let is_full = self.changes.len() + versions.len() > CHANGES_MAX || bytes > BYTES_MAX;
        if is_full && !is_used {
            return Vec::new();
        }
        // A version may be a part of a large batch, which must not be kept for it.
        let own =
            |bytes: &Bytes| if is_full { bytes.clone() } else { Bytes::copy_from_slice(bytes) };
        let new = versions.iter().map(|(key, value)| {
            (own(key), Value { bytes: value.bytes.as_ref().map(own), ..*value })
        });
        // The sort is stable, so a new version comes before the one that it replaces.
        let mut changes = Vec::from_iter(new.chain(self.changes.iter().cloned()));
        changes.sort_by(|(one, _), (other, _)| one.cmp(other));
        changes.dedup_by(|(one, _), (other, _)| one == other);
        let (keys, data, places) = (self.keys.clone(), self.data.clone(), self.places.clone());
        let changed = Block { keys, is_used: is_used.into(), data, places, changes, ..*self };
        if is_full { Block::join(&[(&changed, self.keys.clone())]) } else { vec![changed] }
    }

    /// Whether it saves more than a further request costs.
    pub fn is_long(&self) -> bool {
        self.places.len() >= ROWS_MAX / 2 || self.data.len() >= BYTES_MAX / 2
    }

    /// The memory that it takes.
    pub fn bytes(&self) -> usize {
        let bounds = self.keys.start.len() + self.keys.end.as_ref().map_or(0, Bytes::len);
        let changes: usize = self.changes.iter().map(change_bytes).sum();
        OVERHEAD_BYTES + bounds + self.data.len() + size_of_val(&self.places[..]) + changes
    }

    fn key(&self, place: &Place) -> &[u8] {
        &self.data[place.key as usize..place.value as usize]
    }

    fn changes_in(&self, keys: &KeyRange) -> &[(Bytes, Value)] {
        let later = &self.changes[self.changes.partition_point(|(key, _)| *key < keys.start)..];
        &later[..later.partition_point(|(key, _)| keys.contains(key))]
    }

    fn new(keys: KeyRange, rows: &[&Row], read_at: u64) -> Block {
        let bytes = rows.iter().map(|(key, value)| key.len() + value.len()).sum();
        let mut data = Vec::with_capacity(bytes);
        let place = |(key, value): &&Row| {
            let start = data.len();
            data.extend_from_slice(key);
            data.extend_from_slice(value);
            Place { key: start as u32, value: (start + key.len()) as u32, end: data.len() as u32 }
        };
        let (places, changes) = (rows.iter().map(place).collect(), Vec::new());
        Block { keys, read_at, is_used: AtomicBool::new(false), data: data.into(), places, changes }
    }
}

fn change_bytes((key, value): &(Bytes, Value)) -> usize {
    VERSION_BYTES + key.len() + value.bytes.as_ref().map_or(0, Bytes::len)
}
