//! Collecting what a walk asks for, in slices.
//!
//! Whoever has the rows scans [`Walker::range`] a bit, feeds what it found, and goes on until the
//! walk is finished:
//!
//! ```text
//! loop {
//!     rows, covered_until = up to 1000 rows of walker.range() in walker.space()
//!     match walker.feed(rows, covered_until) { More => continue, Chunk => send, go on, Finished => send }
//! }
//! ```
//!
//! Between two slices the range begins where the last one stopped. All slices come from one read
//! view, so the walk is of one moment; keys that ended by that moment's stamp are passed over.
//!
//! A page stops between two steps (see [`cursor`](crate::keyspace::cursor)), never within one: the cursor can only
//! name those. A page that holds many bytes stops at the next step too, though it looked at fewer keys
//! than was asked.

use super::apply::{ReadOutcome, read};
use super::chunks::Chunks;
use super::growth::{Growth, Sample};
use super::scan::{Found, SnapshotStep, Walk, WalkReply, WalkRequest};
use crate::changes::{RowKey, Space};
use crate::keyspace::cursor::Cursor;
use crate::keyspace::row::{self, Kind, Row, TAG_KEY};
use crate::keyspace::{Answer, Batch, Bucket, Op, Outcome, Rows, glob};
use base::key::prefix_end;
use base::{Bytes, Key, KeyRange, Stamp};

/// Keys in one chunk of a walk over all keys.
pub const CHUNK_KEYS_MAX: usize = 1000;
/// Keys that a page looks at, at most, whatever was asked.
pub const PAGE_KEYS_MAX: u64 = 10_000;
/// Bytes of keys and values after which a page stops.
pub const PAGE_BYTES_MAX: usize = 4 << 20;

/// Keys that are remembered on the way, to know which is in the middle.
const SAMPLES_MAX: usize = 256;

/// How a walk goes on.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// Feed the rows of the range that is left.
    More,
    /// A part of the answer; then as [`Progress::More`].
    Chunk(WalkReply),
    /// The answer, or its last part.
    Finished(WalkReply),
}

/// A walk under way.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Walker {
    request: WalkRequest,
    applied: Stamp,
    left: KeyRange,
    found: Vec<Found>,
    /// Where a range read keeps what it has found.
    chunks: Chunks,
    /// Bytes in `found`.
    bytes: usize,
    /// Keys looked at, or counted.
    looked: u64,
    /// The step of the last key that was looked at.
    step: Cursor,
    /// Where the next page begins once the range is exhausted.
    behind: Cursor,
    /// The walk began in the middle and goes on from the beginning now.
    wrapped: bool,
    /// Keys on the way through all that is measured; evenly spaced.
    samples: Vec<Sample>,
}

impl Walker {
    /// A walk over rows as of the stamp `applied`.
    pub fn new(request: WalkRequest, applied: Stamp) -> Walker {
        let from = match request.walk {
            Walk::Page { cursor, .. } | Walk::Copy { cursor, .. } => cursor.0,
            Walk::Any { from } => from,
            _ => 0,
        };
        let all = KeyRange { start: place_of_slot(from), end: prefix_end(&[TAG_KEY]) };
        let place = |key: &Key| row::place(request.bucket, key).key;
        let left = match &request.walk {
            Walk::Range { range, .. } | Walk::Reverse { range, .. } => KeyRange {
                start: place(&range.start),
                end: range.end.as_ref().map(place).or(all.end),
            },
            Walk::Rows { range, .. } => range.clone(),
            Walk::Snapshot { step: SnapshotStep::Page { from, .. }, .. } if !from.is_empty() => {
                KeyRange { start: from.clone(), end: all.end }
            }
            _ => all,
        };
        Walker {
            left,
            samples: Vec::new(),
            request,
            applied,
            found: Vec::new(),
            chunks: Chunks::default(),
            bytes: 0,
            looked: 0,
            step: Cursor(0),
            behind: Cursor(0),
            wrapped: from == 0,
        }
    }

    /// The same for a page that ends where another shard's keys begin.
    pub fn until(mut self, end: Cursor) -> Walker {
        self.left.end = Some(place_of_slot(end.0));
        Walker { behind: end, ..self }
    }

    /// What it answers where there are no rows at all.
    pub fn of_nothing(mut self) -> WalkReply {
        loop {
            if let Finished(reply) = self.at_the_end() {
                return reply;
            }
        }
    }

    /// Where the rows lie.
    pub fn space(&self) -> Space {
        row::space(self.request.bucket)
    }

    /// What is still to visit.
    pub fn range(&self) -> KeyRange {
        self.left.clone()
    }

    /// Whether it takes its rows in descending order.
    pub fn is_reverse(&self) -> bool {
        matches!(self.request.walk, Walk::Reverse { .. })
    }

    /// Takes rows of [`Walker::range`], in order, from its beginning. They are all that lie before
    /// `covered_until`, or in the whole range if that is `None`. Not all may be taken: afterwards the
    /// range begins at the first row that was not. A reverse walk takes them from the range's end, and
    /// `covered_until` is the end of the rest.
    pub fn feed(
        &mut self,
        rows: impl Iterator<Item = (Bytes, Bytes)>,
        covered_until: Option<Bytes>,
    ) -> Progress {
        for (place, row) in rows {
            if let Some(progress) = self.look(&place, row) {
                return progress;
            }
        }
        match covered_until {
            Some(place) if self.is_reverse() => {
                self.left.end = Some(place);
                More
            }
            Some(place) => {
                self.left.start = place;
                More
            }
            None => self.at_the_end(),
        }
    }

    /// Takes the next row of a [`Walk::Range`] or a [`Walk::Reverse`], and returns the answer if it is
    /// complete without that row. After the last row of a slice, [`Walker::feed`] is told what the
    /// slice has covered.
    pub fn feed_range(&mut self, place: &[u8], row: &Bytes) -> Option<Progress> {
        let (count, values, matching, wanted_kind) = match &self.request.walk {
            Walk::Range { count, values, matching, kind, .. } => {
                (*count, *values, matching.as_ref(), *kind)
            }
            Walk::Reverse { count, .. } => (*count, true, None, None),
            other => panic!("{other:?} reads no range"),
        };
        let Some(key) = row::key_in(place) else {
            panic!("row {place:?} of space {} is no key's", self.space().0)
        };
        if self.looked >= count.clamp(1, PAGE_KEYS_MAX) || self.bytes >= PAGE_BYTES_MAX {
            let next = if self.is_reverse() { [key, &[0]].concat() } else { key.to_vec() };
            return Some(Finished(self.stretch(Some(next.into()))));
        }
        self.looked += 1;
        let decoded;
        let (kind, expires_at_ms, value) = match Row::lasting_string(row) {
            Some(value) => (Kind::String, None, value),
            None => {
                let at = RowKey { space: self.space(), key: Bytes::copy_from_slice(place) };
                decoded = Row::of_table(&at, row.clone());
                if !decoded.live(self.applied) {
                    return None;
                }
                (decoded.kind, decoded.key_expiry(), &decoded.value[..])
            }
        };
        if wanted_kind.is_none_or(|wanted| wanted == kind)
            && matching.is_none_or(|glob| glob::matches(glob, key))
        {
            self.bytes += key.len() + if values { value.len() } else { 0 };
            self.found.push(Found {
                key: self.chunks.copy(key),
                value: (values && kind == Kind::String).then(|| self.chunks.keep(row, value)),
                expires_at_ms: expires_at_ms.filter(|_| values),
                dumped: false,
            });
        }
        None
    }

    /// Looks at one row; says how the walk goes on if it does not just go on.
    fn look(&mut self, place: &Bytes, row: Bytes) -> Option<Progress> {
        if let Walk::Range { .. } | Walk::Reverse { .. } = self.request.walk {
            return self.feed_range(place, &row);
        }
        if let Walk::Rows { bytes, .. } = self.request.walk {
            if self.bytes as u64 >= bytes && !self.found.is_empty() {
                return Some(Finished(self.stretch(Some(place.clone()))));
            }
            self.bytes += place.len() + row.len();
            let (key, value) = (place.clone(), Some(row));
            self.found.push(Found { key, value, expires_at_ms: None, dumped: false });
            return None;
        }
        let (slot, key) = match row::key_of_place(place) {
            Ok(parts) => parts,
            Err(error) => panic!("row {place:?} of space {}: {error}", self.space().0),
        };
        let step = Cursor::at(slot);
        if step != self.step && self.page_is_full() {
            return Some(Finished(self.page(step)));
        }
        self.step = step;
        let row = Row::of_table(&RowKey { space: self.space(), key: place.clone() }, row);
        let live = row.live(self.applied);
        match &self.request.walk {
            Walk::Range { .. } | Walk::Reverse { .. } | Walk::Rows { .. } | Walk::Sizes(_) => {}
            Walk::Measure => {
                self.sample(&key, row.stamp);
                self.looked += 1;
                self.bytes += place.len() + row.value.len();
            }
            Walk::Count => self.looked += u64::from(live),
            Walk::Any { .. } if live => {
                self.keep(key, None);
                return Some(Finished(self.page(Cursor(0))));
            }
            Walk::Any { .. } => {}
            Walk::Page { matching, values, kind, .. } => {
                let values = *values;
                let matches = kind.is_none_or(|kind| kind == row.kind)
                    && matching.as_ref().is_none_or(|glob| glob::matches(glob, &key));
                self.looked += 1;
                if live && matches {
                    self.keep(key, values.then_some(row));
                }
            }
            Walk::Snapshot { .. }
                if self.looked >= PAGE_KEYS_MAX || self.bytes >= PAGE_BYTES_MAX =>
            {
                return Some(Finished(self.part(Some(place.clone()))));
            }
            Walk::Copy { .. } | Walk::Snapshot { .. } => {
                self.looked += 1;
                if live {
                    let found = copied(self.request.bucket, key, row, self.applied);
                    self.bytes += found.key.len() + found.value.as_ref().map_or(0, Bytes::len);
                    self.found.push(found);
                }
            }
            Walk::Keys { matching } if live && glob::matches(matching, &key) => {
                if self.chunk_is_full() {
                    self.left.start = place.clone();
                    return Some(Chunk(self.page(Cursor(0))));
                }
                self.keep(key, None);
            }
            Walk::Keys { .. } => {}
        }
        None
    }

    fn keep(&mut self, key: Bytes, row: Option<Row>) {
        self.bytes += key.len() + row.as_ref().map_or(0, |row| row.value.len());
        self.found.push(Found {
            key,
            expires_at_ms: row.as_ref().and_then(Row::key_expiry),
            value: row.filter(|row| row.kind == Kind::String).map(|row| row.value),
            dumped: false,
        });
    }

    fn page_is_full(&self) -> bool {
        let count = match self.request.walk {
            Walk::Page { count, .. } => count,
            Walk::Copy { .. } => PAGE_KEYS_MAX,
            _ => return false,
        };
        self.looked >= count.clamp(1, PAGE_KEYS_MAX) || self.bytes >= PAGE_BYTES_MAX
    }

    fn chunk_is_full(&self) -> bool {
        self.found.len() >= CHUNK_KEYS_MAX || self.bytes >= PAGE_BYTES_MAX
    }

    /// The range is exhausted.
    fn at_the_end(&mut self) -> Progress {
        match self.request.walk {
            Walk::Count => Finished(WalkReply::Count(self.looked)),
            Walk::Range { goes_on: true, ref range, .. } => {
                Finished(self.stretch(range.end.clone()))
            }
            Walk::Reverse { goes_on: true, ref range, .. } => {
                Finished(self.stretch(Some(range.start.clone())))
            }
            Walk::Range { .. } | Walk::Reverse { .. } | Walk::Rows { .. } => {
                Finished(self.stretch(None))
            }
            Walk::Measure => Finished(self.measured()),
            Walk::Snapshot { .. } => Finished(self.part(None)),
            Walk::Any { from } if !self.wrapped => {
                self.wrapped = true;
                self.left = KeyRange { start: place_of_slot(0), end: Some(place_of_slot(from)) };
                More
            }
            _ => Finished(self.page(self.behind)),
        }
    }

    fn part(&mut self, next: Option<Bytes>) -> WalkReply {
        WalkReply::Part { next, found: std::mem::take(&mut self.found) }
    }

    fn stretch(&mut self, next: Option<Key>) -> WalkReply {
        WalkReply::Range { next, found: std::mem::take(&mut self.found) }
    }

    /// Remembers a key now and then: half as often whenever there are many.
    fn sample(&mut self, key: &Key, written: Stamp) {
        let step = self.samples.get(1).map_or(0, |sample| sample.before);
        let last = self.samples.last().map_or(0, |sample| sample.before);
        if self.samples.is_empty() || self.bytes as u64 >= last + step.max(1) {
            self.samples.push(Sample { before: self.bytes as u64, key: key.clone(), written });
        }
        if self.samples.len() > SAMPLES_MAX {
            let mut place = 0;
            self.samples.retain(|_| {
                place += 1;
                place % 2 == 1
            });
        }
    }

    fn measured(&mut self) -> WalkReply {
        let bytes = self.bytes as u64;
        let middle = self.samples.iter().skip(1).min_by_key(|it| it.before.abs_diff(bytes / 2));
        let middle = middle.map(|sample| sample.key.clone());
        let growth = Growth::find(&self.samples, bytes, self.applied).map(Box::new);
        WalkReply::Measured { bytes, keys: self.looked, middle, growth }
    }

    fn page(&mut self, next: Cursor) -> WalkReply {
        self.bytes = 0;
        WalkReply::Page { next, found: std::mem::take(&mut self.found) }
    }
}

/// A key as backups have it: a string as it is, another type as DUMP tells it if all of it is in its row.
pub fn copied(bucket: Bucket, key: Key, row: Row, applied: Stamp) -> Found {
    let expires_at_ms = row.key_expiry();
    if row.kind == Kind::String {
        return Found { key, value: Some(row.value), expires_at_ms, dumped: false };
    }
    let alone = Alone(row::place(bucket, &key), row.encode());
    let dump = Op::Command(vec![Bytes::from_static(b"DUMP"), key.clone()]);
    let batch = Batch { ops: vec![(bucket, dump)], ..Batch::default() };
    let value = match read(&batch, applied, applied, &alone) {
        ReadOutcome::Done(Outcome::Answers(mut answers)) => match answers.pop() {
            Some(Answer::Bytes(payload)) => Some(payload),
            _ => None,
        },
        _ => None,
    };
    Found { key, value, expires_at_ms, dumped: true }
}

/// A row by itself.
struct Alone(RowKey, Bytes);

impl Rows for Alone {
    fn get(&self, key: &RowKey) -> Option<Bytes> {
        (*key == self.0).then(|| self.1.clone())
    }
}

use Progress::{Chunk, Finished, More};

fn place_of_slot(slot: u64) -> Bytes {
    let mut place = vec![TAG_KEY];
    place.extend(slot.to_be_bytes());
    place.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::keyspace::Bucket;

    fn walker(walk: Walk) -> Walker {
        Walker::new(WalkRequest { bucket: Bucket(0), walk }, Stamp(0))
    }

    /// A row in a step of our choice, somewhere within it.
    fn row(step: u64, key: &str, value: &[u8]) -> (Bytes, Bytes) {
        let within = base::checksum::hash64(key.as_bytes(), 0) % 100;
        let mut place = place_of_slot(Cursor::of_number(step).0 + within).to_vec();
        place.extend(key.as_bytes());
        let value = Bytes::copy_from_slice(value);
        let row = Row { stamp: Stamp(0), expires_at_ms: None, kind: Default::default(), value };
        (place.into(), row.encode())
    }

    fn keys(reply: &WalkReply) -> (u64, Vec<&[u8]>) {
        let WalkReply::Page { next, found } = reply else { panic!("{reply:?}") };
        (next.number(), found.iter().map(|found| &found.key[..]).collect())
    }

    #[test]
    fn a_page_holds_all_keys_of_a_step_or_none() {
        let rows = [(3, "a"), (5, "b"), (5, "c"), (5, "d"), (9, "e")];
        let mut rows = rows.map(|(step, key)| row(step, key, b"v"));
        rows.sort();
        let page = |cursor| {
            let cursor = Cursor::of_number(cursor);
            Walk::Page { cursor, matching: None, count: 2, values: false, kind: None }
        };
        // In one slice, and cut in the middle of the step.
        let mut whole = walker(page(0));
        let Finished(reply) = whole.feed(rows.clone().into_iter(), None) else { panic!("a page") };
        let (next, mut found) = keys(&reply);
        found.sort();
        assert_eq!((next, found), (9, vec![&b"a"[..], b"b", b"c", b"d"]));
        let mut cut = walker(page(0));
        let until = Some(rows[2].0.clone());
        assert_eq!(cut.feed(rows[..2].iter().cloned(), until.clone()), More);
        assert_eq!(Some(cut.range().start), until);
        assert_eq!(cut.feed(rows[2..].iter().cloned(), None), Finished(reply));
        let mut rest = walker(page(9));
        let Finished(reply) = rest.feed(rows[4..].iter().cloned(), None) else { panic!("a page") };
        assert_eq!(keys(&reply), (0, vec![&b"e"[..]]));
    }

    #[test]
    fn large_values_end_a_page_early() {
        let value = vec![0; PAGE_BYTES_MAX / 2];
        let rows = (1..=4).map(|step| row(step, "k", &value));
        let walk =
            Walk::Page { cursor: Cursor(0), matching: None, count: 100, values: true, kind: None };
        let Finished(reply) = walker(walk).feed(rows, None) else { panic!("a page") };
        assert_eq!(keys(&reply).0, 3);
    }

    #[test]
    fn all_keys_come_in_chunks() {
        let rows: Vec<_> = (1..=2_500).map(|step| row(step, "k", b"v")).collect();
        let mut walker = walker(Walk::Keys { matching: Bytes::from_static(b"*") });
        let mut sizes = Vec::new();
        loop {
            let left = walker.range();
            let rows = rows.iter().filter(|(place, _)| left.contains(place)).cloned();
            match walker.feed(rows, None) {
                Chunk(reply) => sizes.push(keys(&reply).1.len()),
                Finished(reply) => {
                    sizes.push(keys(&reply).1.len());
                    break;
                }
                More => panic!("everything was fed"),
            }
        }
        assert_eq!(sizes, [1000, 1000, 500]);
    }
}
