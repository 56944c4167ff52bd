//! Rows in memory, in order, with as many versions as open views need.

use super::cache::touch;
use super::index::{Hash, PARTS, Table};
use super::order::Order;
use crate::tables::Direction;
use base::{Key, KeyRange};
use bytes::{Bytes, BytesMut};

/// Bytes that a version takes besides key and value.
pub(super) const VERSION_BYTES: usize = 192;

/// Bytes of an arena's chunk.
const CHUNK_BYTES: usize = 64 << 10;
/// Longer keys and values are not copied into the arena.
pub(super) const COPY_BYTES_MAX: usize = 4 << 10;
/// A longer value that is also in the row cache, such as a collection's page, shares its memory
/// with the cache instead of being copied.
const CACHED_COPY_BYTES_MAX: usize = 256;

/// Stores many keys and values in each allocation. The node's thread creates a memtable's rows one
/// by one, and another thread drops them all at once. With one allocation for each row, returning a
/// hundred thousand of them would stall the node's thread for milliseconds.
#[derive(Clone, Debug, Default)]
struct Arena(BytesMut);

impl Arena {
    fn keep(&mut self, bytes: Bytes, is_cached: bool) -> Bytes {
        let most = if is_cached { CACHED_COPY_BYTES_MAX } else { COPY_BYTES_MAX };
        if bytes.is_empty() || bytes.len() > most { bytes } else { self.copy(&bytes) }
    }

    fn copy(&mut self, bytes: &[u8]) -> Bytes {
        if bytes.len() > COPY_BYTES_MAX {
            return Bytes::copy_from_slice(bytes);
        }
        if self.0.capacity() < bytes.len() {
            self.0 = BytesMut::with_capacity(CHUNK_BYTES);
        }
        self.0.extend_from_slice(bytes);
        self.0.split().freeze()
    }
}

/// A row's value from one seq on. `None` is a deletion.
#[derive(Clone, Debug)]
struct Version {
    seq: u64,
    value: Option<Bytes>,
}

/// A row, with its latest version and the older ones that an open view needed, newest first.
#[derive(Clone, Debug)]
struct Row {
    key: Key,
    latest: Version,
    older: Vec<Version>,
}

impl Row {
    fn at(&self, seq: u64) -> Option<&Option<Bytes>> {
        if self.latest.seq <= seq {
            return Some(&self.latest.value);
        }
        self.older.iter().find(|version| version.seq <= seq).map(|version| &version.value)
    }
}

/// Rows in the order of insertion. They are stored in pieces of a fixed size, because a single
/// growing vector would copy all of them while the caller waits.
#[derive(Clone, Debug, Default)]
struct Rows(Vec<Vec<Row>>);

impl Rows {
    const PIECE: usize = 1024;

    fn push(&mut self, row: Row) -> u32 {
        if self.0.last().is_none_or(|piece| piece.len() == Rows::PIECE) {
            self.0.push(Vec::with_capacity(Rows::PIECE));
        }
        let before = (self.0.len() - 1) * Rows::PIECE;
        let piece = self.0.last_mut().expect("there is one now");
        piece.push(row);
        (before + piece.len() - 1) as u32
    }

    fn get(&self, row: u32) -> &Row {
        &self.0[row as usize / Rows::PIECE][row as usize % Rows::PIECE]
    }

    fn get_mut(&mut self, row: u32) -> &mut Row {
        &mut self.0[row as usize / Rows::PIECE][row as usize % Rows::PIECE]
    }
}

/// An ordered map of rows. An existing row, which most reads and writes concern, is found by its
/// hash. Only a new row has to be inserted into the order.
#[derive(Clone, Debug)]
pub(super) struct Memtable {
    rows: Rows,
    /// The positions of the rows, by the hashes of their keys.
    tables: Vec<Table>,
    order: Order,
    /// Holds new keys with their first values. A first value stays here after it is overwritten,
    /// but later values have their own allocations, so a row has at most one dead value.
    arena: Arena,
    pub bytes: usize,
    /// How many of its writes were deletions.
    pub deletions: usize,
    pub first_seq: u64,
    pub last_seq: u64,
}

impl Memtable {
    /// An empty one.
    pub fn new() -> Memtable {
        Memtable {
            rows: Rows::default(),
            tables: vec![Table::default(); PARTS],
            order: Order::default(),
            arena: Arena::default(),
            bytes: 0,
            deletions: 0,
            first_seq: 0,
            last_seq: 0,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub fn len(&self) -> usize {
        self.order.len()
    }

    fn find(&self, hash: Hash, key: &[u8]) -> Option<u32> {
        self.tables[hash.part()].find(hash, |row| self.rows.get(row).key == key)
    }

    /// As [`Cache::warm`](super::cache::Cache::warm).
    pub fn warm(&self, hashes: &[Hash]) {
        let mut marked = Vec::with_capacity(hashes.len());
        for hash in hashes {
            if let Some(row) = self.tables[hash.part()].likely(*hash) {
                marked.push(row);
            }
        }
        let rows = marked.iter().map(|row| self.rows.get(*row));
        touch(&rows.map(|row| (&row.key[..], row.latest.value.as_ref())).collect::<Vec<_>>());
    }

    /// Writes the next version of the row at `key`, which has this hash. `needed(from, to)` returns
    /// whether a view is open whose seq is in `from..to`.
    pub fn write(
        &mut self,
        seq: u64,
        hash: Hash,
        key: &[u8],
        (value, is_cached): (Option<Bytes>, bool),
        needed: impl Fn(u64, u64) -> bool,
    ) {
        if self.is_empty() {
            self.first_seq = seq;
        }
        self.last_seq = seq;
        let key_bytes = key.len();
        self.bytes += VERSION_BYTES + value.as_ref().map_or(0, Bytes::len);
        let Some(row) = self.find(hash, key) else {
            self.bytes += key_bytes;
            let key = self.arena.copy(key);
            let latest =
                Version { seq, value: value.map(|value| self.arena.keep(value, is_cached)) };
            let row = self.rows.push(Row { key, latest, older: Vec::new() });
            self.tables[hash.part()].insert(hash, row);
            self.order.insert(row, |row| &self.rows.get(row).key);
            return;
        };
        let row = self.rows.get_mut(row);
        let old = std::mem::replace(&mut row.latest, Version { seq, value });
        if row.older.is_empty() && !needed(old.seq, seq) {
            self.bytes -= VERSION_BYTES + old.value.as_ref().map_or(0, Bytes::len);
            return;
        }
        let versions = std::iter::once(old).chain(std::mem::take(&mut row.older));
        let mut until = seq;
        for version in versions {
            // A version is visible from its own seq up to that of the next version.
            if needed(version.seq, until) {
                until = version.seq;
                row.older.push(version);
            } else {
                self.bytes -= VERSION_BYTES + version.value.as_ref().map_or(0, Bytes::len);
                until = version.seq;
            }
        }
    }

    /// The row as of `seq`, if this table knows: `Some(None)` says that it was deleted.
    pub fn get(&self, hash: Hash, key: &[u8], seq: u64) -> Option<&Option<Bytes>> {
        self.rows.get(self.find(hash, key)?).at(seq)
    }

    /// Whether any version of `key` is here.
    pub fn contains(&self, hash: Hash, key: &[u8]) -> bool {
        self.find(hash, key).is_some()
    }

    /// The rows of a range as of `seq`, in order.
    pub fn range(
        &self,
        range: &KeyRange,
        seq: u64,
    ) -> impl Iterator<Item = (&Key, Option<&Option<Bytes>>)> {
        let end = range.end.as_ref().map(|end| &end[..]);
        let rows = (!range.is_empty()).then(|| self.in_order(&range.start, end));
        rows.into_iter().flatten().map(move |row| (&row.key, row.at(seq)))
    }

    /// The same in either direction.
    pub fn range_towards<'a>(
        &'a self,
        range: &'a KeyRange,
        direction: Direction,
        seq: u64,
    ) -> Box<dyn Iterator<Item = (&'a Key, Option<&'a Option<Bytes>>)> + 'a> {
        if direction == Direction::Forward || range.is_empty() {
            return Box::new(self.range(range, seq));
        }
        let key_of = |row| &self.rows.get(row).key[..];
        let rows = self.order.range_backward(&range.start, range.end.as_deref(), key_of);
        Box::new(rows.map(|row| self.rows.get(row)).map(move |row| (&row.key, row.at(seq))))
    }

    /// The first key of a range, in this direction, that was written after `seq`.
    pub fn first_written(&self, range: &KeyRange, direction: Direction, seq: u64) -> Option<&Key> {
        let (start, end) = (&range.start[..], range.end.as_deref());
        let key_of = |row| &self.rows.get(row).key[..];
        let is_newer = |row: &u32| self.rows.get(*row).latest.seq > seq;
        let first = match direction {
            _ if range.is_empty() => None,
            Direction::Forward => self.order.range(start, end, key_of).find(is_newer),
            Direction::Backward => self.order.range_backward(start, end, key_of).find(is_newer),
        };
        first.map(|row| &self.rows.get(row).key)
    }

    fn in_order(&self, start: &[u8], end: Option<&[u8]>) -> impl Iterator<Item = &Row> {
        let rows = self.order.range(start, end, |row| &self.rows.get(row).key);
        rows.map(|row| self.rows.get(row))
    }

    /// The latest version of every row, in order.
    pub fn latest(&self) -> impl ExactSizeIterator<Item = (&Key, &Option<Bytes>)> {
        let rows = self.in_order(b"", None).map(|row| (&row.key, &row.latest.value));
        Counted { left: self.len(), rows }
    }
}

/// An iterator with a known number of remaining items.
struct Counted<I> {
    left: usize,
    rows: I,
}

impl<I: Iterator> Iterator for Counted<I> {
    type Item = I::Item;

    fn next(&mut self) -> Option<I::Item> {
        let next = self.rows.next();
        self.left -= usize::from(next.is_some());
        next
    }

    fn size_hint(&self) -> (usize, Option<usize>) {
        (self.left, Some(self.left))
    }
}

impl<I: Iterator> ExactSizeIterator for Counted<I> {}
