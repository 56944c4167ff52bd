//! A slice of a range that is read on another thread than the node's.
//!
//! Frozen memtables and the tables never change, so any thread may read them. Only the active
//! memtable belongs to the node's thread. [`Engine::pin`] therefore takes references to its next rows,
//! and ends the slice where they end. [`Pinned::read`] then merges all three, in either direction,
//! without copying a row. A slice skips a known [gap](super::tombstone_gaps) at its beginning, ends at the next
//! large one, and reports those that it finds.

use super::tombstone_gaps::{Gap, INNER_MIN, LEADING_MIN};
use super::{Engine, FrozenMemtable, Limit, ViewId};
use crate::tables::{Direction, Tables, TablesError, row_bytes};
use base::{Key, KeyRange};
use bytes::Bytes;
use std::iter::Peekable;
use std::sync::Arc;

/// [`Pinned::size`] is exact for slices of up to this many bytes.
const EXACT_BYTES_MAX: u64 = 64 << 10;

/// The next slice of a range as a view sees it. The view must stay open until it has been read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pinned {
    seq: u64,
    generation: u64,
    direction: Direction,
    limit: Limit,
    /// The part of the range that `active` covers.
    range: KeyRange,
    /// Where that part ends, if the range goes on.
    boundary: Option<Key>,
    /// Whether a known gap begins there.
    ends_at_gap: bool,
    /// The active memtable's rows in the order of reading; `None` is a deletion.
    active: Vec<(Key, Option<Bytes>)>,
    /// Newest first.
    frozen: Vec<Arc<FrozenMemtable>>,
}

impl Engine {
    /// Pins the next slice of `range`. The work is bounded by `limit`, and so is that of reading it.
    pub fn pin(
        &self,
        view: ViewId,
        mut range: KeyRange,
        direction: Direction,
        limit: Limit,
    ) -> Pinned {
        let view = self.view(view);
        self.gaps.skip(&mut range, direction, view.seq);
        let gap = self.gaps.next(&range, direction, view.seq);
        let range = up_to(range, gap.clone(), direction);
        let (mut active, mut taken, mut boundary) = (Vec::new(), Taken::default(), None);
        for (key, version) in self.active.range_towards(&range, direction, view.seq) {
            if taken.has_reached(limit) {
                boundary = Some(direction.boundary_before(key));
                break;
            }
            taken.add(key, version.and_then(Option::as_ref));
            active.extend(version.map(|value| (key.clone(), value.clone())));
        }
        let range = up_to(range, boundary.clone(), direction);
        let (ends_at_gap, boundary) = (boundary.is_none() && gap.is_some(), boundary.or(gap));
        let frozen = self.frozen_of(view).cloned().collect();
        let (seq, generation) = (view.seq, view.generation);
        Pinned { seq, generation, direction, limit, range, boundary, ends_at_gap, active, frozen }
    }
}

/// The part of a range that is read before a boundary.
fn up_to(range: KeyRange, boundary: Option<Key>, direction: Direction) -> KeyRange {
    match (boundary, direction) {
        (None, _) => range,
        (Some(end), Direction::Forward) => KeyRange { end: Some(end), ..range },
        (Some(start), Direction::Backward) => KeyRange { start, ..range },
    }
}

/// The counts and gaps of a read, for [`Engine::note_passed`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Passed {
    /// Rows that it has taken.
    pub rows: u64,
    /// Tombstones.
    pub tombstones: u64,
    /// The ranges in which it found many consecutive tombstones.
    pub gaps: Vec<Gap>,
}

impl Passed {
    /// The tombstones of a forward read from `start`, which has seen no row before `end`.
    pub fn leading(tombstones: u64, start: &[u8], end: Option<&[u8]>) -> Passed {
        let gap = |end| {
            let (start, end) = (Bytes::copy_from_slice(start), Bytes::copy_from_slice(end));
            Gap { start, end, tombstones, direction: Direction::Forward }
        };
        Passed {
            rows: 0,
            tombstones,
            gaps: Vec::from_iter(end.filter(|_| tombstones >= LEADING_MIN).map(gap)),
        }
    }
}

impl Pinned {
    /// The generation of the tables that it reads; zero says that it needs none.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// The keys that it may read.
    pub fn range(&self) -> &KeyRange {
        &self.range
    }

    /// How many rows and deletions it has taken from the active memtable.
    pub fn active_rows(&self) -> usize {
        self.active.len()
    }

    /// Where the rest of the range begins, or ends if it is read backwards.
    pub fn boundary(&self) -> Option<&Key> {
        self.boundary.as_ref()
    }

    /// Whether all of its rows come from the active memtable.
    pub fn is_all_active(&self) -> bool {
        self.generation == 0 && self.frozen.is_empty()
    }

    /// Passes its rows to `take` in order, until `take` returns `false`. `tables` is needed unless
    /// [the generation](Pinned::generation) is zero, and includes the number by which the tables
    /// know that generation. Returns the [boundary](Direction::boundary_before) of the rest of the
    /// range, if there is one, and the tombstones that were passed.
    pub fn read(
        &self,
        tables: Option<(&dyn Tables, u64)>,
        take: impl FnMut(&Key, &Bytes) -> bool,
    ) -> Result<(Option<Key>, Passed), TablesError> {
        let sources = self.memtables();
        let (direction, limit, taken) = (self.direction, self.limit, Taken::default());
        let (first, last) = (Some(self.range.start.clone()), self.range.end.clone());
        let (first, last) =
            if direction == Direction::Forward { (first, last) } else { (last, first) };
        let run = Run { from: first, after: None, tombstones: 0, passed: Passed::default() };
        let mut merge = Merge { sources, direction, limit, taken, boundary: None, run, take };
        if self.generation > 0 {
            let (tables, generation) = tables.expect("a view of a generation reads the tables");
            tables.scan(&self.range, direction, generation, &mut |key, value| {
                merge.advance_to(Some((key, value)))
            })?;
        }
        if merge.boundary.is_none() {
            merge.advance_to(None);
        }
        // A run that reaches a known gap extends it, however short the run is.
        let joins_gap = self.ends_at_gap && merge.boundary.is_none();
        if let Some(end) = merge.boundary.as_ref().or(last.as_ref())
            && (joins_gap || merge.run.is_long())
        {
            merge.run.keep(end.clone(), direction);
        }
        Ok((merge.boundary.or_else(|| self.boundary.clone()), merge.run.passed))
    }

    /// The [bytes](row_bytes) of all its rows, whatever its limit is. A small slice is read, and a
    /// larger one is estimated by the tables. The slice must lie in one data id, and be read
    /// forwards.
    pub fn size(&self, tables: &dyn Tables) -> Result<u64, TablesError> {
        let mut bytes = 0;
        let (rest, _) = self.read(Some((tables, self.generation)), |key, value| {
            bytes += row_bytes(key, value);
            bytes <= EXACT_BYTES_MAX
        })?;
        if rest == self.boundary {
            return Ok(bytes);
        }
        let mut sources = self.memtables();
        let mut rows = std::iter::from_fn(|| next_in_memory(&mut sources, self.direction, None));
        match self.generation {
            0 => Ok(rows.filter_map(|(key, value)| Some(row_bytes(key, value?))).sum()),
            generation => tables.estimate(&self.range, generation, &mut rows),
        }
    }

    /// The rows of each memtable that has some, the newest first.
    fn memtables(&self) -> Vec<Peekable<Rows<'_>>> {
        let active: Rows = Box::new(self.active.iter().map(|(key, value)| (key, value.as_ref())));
        let frozen = self.frozen.iter().map(|frozen| -> Rows {
            let rows = frozen.table.range_towards(&self.range, self.direction, self.seq);
            Box::new(rows.filter_map(|(key, version)| Some((key, version?.as_ref()))))
        });
        let mut sources: Vec<_> =
            [active].into_iter().chain(frozen).map(Iterator::peekable).collect();
        sources.retain_mut(|source| source.peek().is_some());
        sources
    }
}

/// A memtable's rows in the order of reading; `None` is a deletion.
type Rows<'a> = Box<dyn Iterator<Item = (&'a Key, Option<&'a Bytes>)> + 'a>;

/// How much of a [`Limit`] is used.
#[derive(Default)]
struct Taken {
    rows: usize,
    bytes: usize,
    visits: usize,
}

impl Taken {
    fn add(&mut self, key: &Key, value: Option<&Bytes>) {
        self.visits += 1;
        if let Some(value) = value {
            self.rows += 1;
            self.bytes += key.len() + value.len();
        }
    }

    fn has_reached(&self, limit: Limit) -> bool {
        self.rows >= limit.rows || self.bytes >= limit.bytes || self.visits >= limit.visits
    }
}

/// The tombstones since the last row.
struct Run {
    /// Where the slice began, if that is a key.
    from: Option<Key>,
    /// The last row.
    after: Option<Key>,
    tombstones: u64,
    passed: Passed,
}

impl Run {
    fn add_tombstone(&mut self) {
        self.tombstones += 1;
        self.passed.tombstones += 1;
    }

    fn is_long(&self) -> bool {
        self.tombstones >= if self.after.is_none() { LEADING_MIN } else { INNER_MIN }
    }

    /// A row ends the run.
    fn end_at(&mut self, key: &Key, direction: Direction) {
        if self.is_long() {
            self.keep(direction.boundary_before(key), direction);
        }
        (self.after, self.tombstones) = (Some(key.clone()), 0);
        self.passed.rows += 1;
    }

    /// Reports the run as a gap that reaches to this boundary.
    fn keep(&mut self, until: Key, direction: Direction) {
        let behind_row = self.after.as_ref().map(|key| direction.reversed().boundary_before(key));
        let Some(from) = behind_row.or_else(|| self.from.clone()) else { return };
        let (start, end) =
            if direction == Direction::Forward { (from, until) } else { (until, from) };
        self.passed.gaps.push(Gap { start, end, tombstones: self.tombstones, direction });
    }
}

/// Merges the memtables into the rows of the tables, as these come.
struct Merge<'a, F> {
    /// Newest first.
    sources: Vec<Peekable<Rows<'a>>>,
    direction: Direction,
    limit: Limit,
    taken: Taken,
    /// Where the merge has stopped.
    boundary: Option<Key>,
    run: Run,
    take: F,
}

impl<F: FnMut(&Key, &Bytes) -> bool> Merge<'_, F> {
    /// Visits all rows up to and including the tables' next one, or all if the tables have no more.
    /// Returns whether the merge goes on.
    fn advance_to(&mut self, below: Option<(&Key, Option<&Bytes>)>) -> bool {
        let last = below.map(|(key, _)| key);
        while let Some((key, value)) = next_in_memory(&mut self.sources, self.direction, last) {
            let goes_on = self.visit(key, value);
            if !goes_on || below.is_some_and(|(hidden, _)| hidden == key) {
                return goes_on;
            }
        }
        match below {
            Some((key, value @ Some(_))) => return self.visit(key, value),
            // These do not count for the limit, so that a slice does not depend on compactions.
            Some((_, None)) => self.run.add_tombstone(),
            None => {}
        }
        true
    }

    fn visit(&mut self, key: &Key, value: Option<&Bytes>) -> bool {
        if self.taken.has_reached(self.limit) || value.is_some_and(|it| !(self.take)(key, it)) {
            self.boundary = Some(self.direction.boundary_before(key));
            return false;
        }
        self.taken.add(key, value);
        match value {
            Some(_) => self.run.end_at(key, self.direction),
            None => self.run.add_tombstone(),
        }
        true
    }
}

/// The newest version of the memtables' next row, unless that row comes after `last`.
fn next_in_memory<'a>(
    sources: &mut [Peekable<Rows<'a>>],
    direction: Direction,
    last: Option<&Key>,
) -> Option<(&'a Key, Option<&'a Bytes>)> {
    let heads = sources.iter_mut().filter_map(|source| source.peek().copied());
    let (key, value) = heads
        .reduce(|newer, older| if direction.precedes(older.0, newer.0) { older } else { newer })
        .filter(|(key, _)| last.is_none_or(|last| !direction.precedes(last, key)))?;
    for source in sources {
        source.next_if(|(head, _)| *head == key);
    }
    Some((key, value))
}
