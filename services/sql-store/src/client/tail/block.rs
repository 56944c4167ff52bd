//! All rows of a range as one snapshot saw them, in one allocation.

use super::Value;
use crate::Direction;
use crate::layout::Row;
use base::KeyRange;
use bytes::Bytes;
use std::sync::atomic::AtomicBool;

/// A block ends once it has so many rows or bytes. A write copies it or discards it, which
/// should cost little more than any request does.
const ROWS_MAX: usize = 256;
const BYTES_MAX: usize = 64 << 10;
/// What a block needs besides its rows and its bounds.
const OVERHEAD_BYTES: usize = 320;

pub struct Block {
    pub keys: KeyRange,
    /// The timestamp of the snapshot.
    pub read_at: u64,
    /// Whether it has been read since eviction last passed it.
    pub is_used: AtomicBool,
    /// The keys and values, in ascending order.
    data: Bytes,
    places: Vec<Place>,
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

    /// Appends the first `count` of its rows that lie in `keys`.
    pub fn read(&self, keys: &KeyRange, direction: Direction, count: usize, out: &mut Vec<Row>) {
        let before = |bound: &Bytes| {
            let key = |at: &Place| &self.data[at.key as usize..at.value as usize];
            self.places.partition_point(|place| key(place) < &bound[..])
        };
        let end = keys.end.as_ref().map_or(self.places.len(), before);
        let places = &self.places[before(&keys.start).min(end)..end];
        let row = |&Place { key, value, end }: &Place| {
            let (key, value, end) = (key as usize, value as usize, end as usize);
            (self.data.slice(key..value), self.data.slice(value..end))
        };
        match direction {
            Direction::Forward => out.extend(places.iter().take(count).map(row)),
            Direction::Backward => out.extend(places.iter().rev().take(count).map(row)),
        }
    }

    /// The blocks that have its rows with some versions of its keys, which are in ascending order.
    pub fn with(&self, versions: &[(Bytes, Value)]) -> Vec<Block> {
        let (mut rows, newest) = (Vec::new(), versions.iter().map(|(_, value)| value.timestamp));
        self.read(&self.keys, Direction::Forward, usize::MAX, &mut rows);
        let writes = versions.iter().map(|(key, value)| (key.clone(), value.bytes.clone()));
        let rows = crate::layout::merge(rows, writes.collect(), Direction::Forward, false);
        Block::cut(&self.keys, &rows, Direction::Forward, newest.fold(self.read_at, u64::max))
    }

    /// Whether it saves more than a further request costs.
    pub fn is_long(&self) -> bool {
        self.places.len() >= ROWS_MAX / 2 || self.data.len() >= BYTES_MAX / 2
    }

    /// The memory that it takes.
    pub fn bytes(&self) -> usize {
        let bounds = self.keys.start.len() + self.keys.end.as_ref().map_or(0, Bytes::len);
        OVERHEAD_BYTES + bounds + self.data.len() + size_of_val(&self.places[..])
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
        let places = rows.iter().map(place).collect();
        Block { keys, read_at, is_used: AtomicBool::new(false), data: data.into(), places }
    }
}
