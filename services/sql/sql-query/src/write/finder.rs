//! Finds the stored rows that a replica's changes name.
//!
//! A row of a table without a primary key is found by all its values, which takes a scan. So the
//! rows that a batch of changes will look for are announced first, and one scan notes the keys of
//! all that it meets. A noted key is only a hint: its row is read and compared before it is used.
//!
//! A large transaction is announced in pieces, and a scan for each piece would take quadratic time.
//! So from the second piece on, a scan adds the rows that it passes to a hash index in temporary
//! files, and the next one goes on where it has ended. The index also gets the rows that are written.
//!
//! A cascade, a statement event or a rollback changes rows unnoticed. Once that shows, all hints are
//! dropped and one scan notes them again.
//!
//! Rows can differ although their text is the same, such as by a date and a string in a JSON document.
//! A row with only the same text is taken once a whole scan has missed an exact one. That shows that
//! a dump has changed the table, and from then on the index also has the hashes of the rows' texts.

use std::collections::{BTreeSet, HashMap};

use bytes::Bytes;
use sql_store::{Direction, KeyRange, Multimap, View};
use sql_types::{Context, Error, Result, Value};

use super::{StoredRow, TableWriter, row_hash};
use crate::errors::store_error;
use crate::exec::{self, Run};
use crate::layout::{PRIMARY, successor};
use crate::schema::Table;
use crate::session::Environment;

/// The rows of one table that [`TableWriter::apply_row`] is going to look for.
#[derive(Default)]
pub struct RowFinder {
    /// By the hashes of their values: how many are still to come, and keys at which they may be.
    expected: HashMap<u64, (usize, BTreeSet<Bytes>)>,
    /// How many of them have no key yet.
    unlocated: usize,
    /// How many rows the scans have read.
    examined: u64,
    /// How many they have read since the hints were last dropped.
    examined_with_hints: usize,
    /// Whether the announced rows follow others of the same transaction.
    continues: bool,
    /// The keys of rows by their [`row_entry`] and [`text_entry`]. A [`range_entry`] has the key at
    /// which the scan of its range goes on, or nothing if that has ended.
    index: Option<Multimap>,
    /// Whether the announced rows have been looked up in it.
    has_used_index: bool,
    /// Whether a row of the source has been found here only by its text.
    accepts_text: bool,
}

/// What a scan has found.
#[derive(Default)]
struct Found {
    /// The key of a row with exactly the same values.
    same: Option<Bytes>,
    /// The key of a row with the same text.
    same_text: Option<Bytes>,
    /// The key of a row with equal values that have another text, such as 0 for -0.
    equal: Option<Bytes>,
}

impl RowFinder {
    /// Announces an old row.
    pub fn expect(&mut self, table: &Table, row: &[Value], cx: &Context) {
        if table.primary_key().is_none() {
            self.expected.entry(row_hash::exact(table, row, cx)).or_default().0 += 1;
            self.unlocated += 1;
        }
    }

    /// Forgets the announced rows, before the next ones of the same transaction are announced.
    pub fn go_on(&mut self) {
        (self.expected, self.unlocated, self.has_used_index) = Default::default();
        self.continues = true;
    }

    /// Returns how many rows the scans have read since the last call.
    pub fn take_examined(&mut self) -> u64 {
        std::mem::take(&mut self.examined)
    }

    /// Notes where a row has been written.
    pub(super) fn note_written(
        &mut self,
        table: &Table,
        row: &StoredRow,
        cx: &Context,
    ) -> Result<()> {
        if self.unlocated > 0 || self.index.is_some() {
            self.offer(table, row, true, cx)?;
        }
        Ok(())
    }

    /// Notes where a row is, and returns whether it is an announced one that had no key yet. Any
    /// other goes into the index if it `is_new` there.
    fn offer(
        &mut self,
        table: &Table,
        row: &StoredRow,
        is_new: bool,
        cx: &Context,
    ) -> Result<bool> {
        let (hash, key) = (row_hash::exact(table, &row.values, cx), &row.key);
        let is_wanted = self.expected.get_mut(&hash).is_some_and(|(count, keys)| {
            keys.len() < *count && keys.insert(Bytes::copy_from_slice(key))
        });
        self.unlocated -= usize::from(is_wanted);
        if let Some(index) = self.index.as_mut().filter(|_| is_new && !is_wanted) {
            index.push(&row_entry(hash), key).map_err(store_error)?;
            if self.accepts_text {
                let entry = text_entry(row_hash::of_text(table, &row.values, cx));
                index.push(&entry, key).map_err(store_error)?;
            }
        }
        Ok(is_wanted)
    }

    /// Moves the keys of the announced rows out of the index, and returns them.
    fn use_index(&mut self) -> Result<Vec<Bytes>> {
        let (mut found, has_used_index) =
            (Vec::new(), std::mem::replace(&mut self.has_used_index, true));
        let Some(index) = self.index.as_mut().filter(|_| !has_used_index) else { return Ok(found) };
        for (hash, (count, keys)) in &mut self.expected {
            while keys.len() < *count
                && let Some(key) = index.pop(&row_entry(*hash)).map_err(store_error)?
            {
                self.unlocated -= usize::from(keys.insert(key.clone()));
                found.push(key);
            }
        }
        Ok(found)
    }

    /// Takes the next value of an entry out of the index.
    fn take_indexed(&mut self, entry: &[u8]) -> Result<Option<Bytes>> {
        self.index.as_mut().map_or(Ok(None), |index| index.pop(entry)).map_err(store_error)
    }

    /// Drops all hints, unless the scans since the last time have cost less than that would. Returns
    /// whether it has.
    fn drop_hints(&mut self) -> bool {
        if self.examined_with_hints < self.expected.len() {
            return false;
        }
        self.expected.values_mut().for_each(|(_, keys)| keys.clear());
        self.unlocated = self.expected.values().map(|(count, _)| count).sum();
        (self.index, self.examined_with_hints) = (None, 0);
        true
    }

    /// Has the next scan begin an index that also finds rows by their text.
    fn accept_text(&mut self) {
        if !self.accepts_text {
            (self.accepts_text, self.index) = (true, None);
        }
    }

    /// Counts a row as looked for, and returns a key at which it may be.
    fn take(&mut self, hash: u64) -> Option<Bytes> {
        let (count, keys) = self.expected.get_mut(&hash).filter(|(count, _)| *count > 0)?;
        *count -= 1;
        let key = keys.pop_first();
        self.unlocated -= usize::from(key.is_none());
        key
    }
}

impl TableWriter {
    /// The stored row that has the values of `row` in a unique key. The columns at the positions
    /// `absent` are not known.
    pub async fn row_by_key(
        &self,
        environment: Environment<'_>,
        row: &[Value],
        absent: &[usize],
    ) -> Result<Vec<Value>> {
        let (run, target) = (&mut exec::start(environment, &[], 0), self.own());
        let (layout, transaction) = (&target.layout, run.transaction);
        let is_known = |at: usize| !absent.contains(&at) && !row[at].is_null();
        let index = layout.indexes.iter().position(|index| {
            index.unique && index.is_readable && index.parts.iter().all(|it| is_known(it.column))
        });
        let missing = |why: &str| {
            Error::new(1032, format!("Can't find record in '{}'{why}", target.table().name.name))
        };
        let index =
            index.ok_or_else(|| missing(": the source names it by a key that is not here"))?;
        let mut key = Bytes::from(layout.parts_key(index, row));
        if index != PRIMARY {
            let entry = transaction.get(&key, View::Newest).await.map_err(store_error)?;
            key = layout.decode_entry(&entry.ok_or_else(|| missing(""))?)?.0;
        }
        Ok(self.newest_row(key, run).await?.ok_or_else(|| missing(""))?.values)
    }

    async fn newest_row(&self, key: Bytes, run: &mut Run<'_>) -> Result<Option<StoredRow>> {
        let data = run.transaction.get(&key, View::Newest).await.map_err(store_error)?;
        data.map(|data| self.own().decode(key, &data, run)).transpose()
    }

    /// The key of a row: its primary key, or else that of a stored row with the same values.
    pub(super) async fn find(
        &self,
        row: &[Value],
        finder: &mut RowFinder,
        run: &mut Run<'_>,
    ) -> Result<Option<Bytes>> {
        let (target, layout, transaction) = (self.own(), &self.own().layout, run.transaction);
        if !layout.has_row_ids() {
            return Ok(Some(layout.parts_key(PRIMARY, row).into()));
        }
        let indexed = finder.use_index()?;
        if !indexed.is_empty() {
            transaction.prefetch(indexed).await.map_err(store_error)?;
        }
        let hash = row_hash::exact(target.table(), row, run.cx);
        let (mut announced, mut has_wrong_hint) = (finder.take(hash), false);
        while let Some(key) = match announced.take() {
            None => finder.take_indexed(&row_entry(hash))?,
            key => key,
        } {
            if let Some(stored) = self.newest_row(key, run).await?
                && self.is_same(&stored.values, (row, hash), run)
            {
                return Ok(Some(stored.key));
            }
            has_wrong_hint = true;
        }
        Box::pin(self.search((row, hash), has_wrong_hint, finder, run)).await
    }

    fn is_same(&self, stored: &[Value], (row, hash): (&[Value], u64), run: &Run<'_>) -> bool {
        self.difference(stored, row, run).is_none()
            && row_hash::exact(self.own().table(), stored, run.cx) == hash
    }

    fn has_same_text(&self, stored: &[Value], row: &[Value], run: &Run<'_>) -> bool {
        let hash = |row| row_hash::of_text(self.own().table(), row, run.cx);
        self.difference(stored, row, run).is_none() && hash(stored) == hash(row)
    }

    /// Takes a row with the same text out of the finder's index.
    async fn take_by_text(
        &self,
        row: &[Value],
        finder: &mut RowFinder,
        run: &mut Run<'_>,
    ) -> Result<Option<Bytes>> {
        let entry = text_entry(row_hash::of_text(self.table(), row, run.cx));
        while let Some(key) = finder.take_indexed(&entry)? {
            if let Some(stored) = self.newest_row(key, run).await?
                && self.has_same_text(&stored.values, row, run)
            {
                return Ok(Some(stored.key));
            }
        }
        Ok(None)
    }

    /// Prefers a unique index, and then that of a cascade. The rows that a cascade has changed have no
    /// hints, and there they are no harder to find than they were for the cascade.
    fn index_to_search(&self) -> usize {
        let (table, indexes) = (self.own().table(), &self.own().layout.indexes);
        let serves_cascade = |at: usize| {
            let columns = || indexes[at].parts.iter().map(|part| table.columns[part.column].id);
            let mut cascades = table.foreign_keys.iter().filter(|key| key.changes_rows());
            cascades.any(|key| columns().take(key.columns.len()).eq(key.columns.iter().copied()))
        };
        let readable = (1..indexes.len()).filter(|&at| indexes[at].is_readable);
        readable.min_by_key(|&at| (!indexes[at].unique, !serves_cascade(at))).unwrap_or(PRIMARY)
    }

    /// Scans for a row with its hash, through an index of the table if there is one.
    async fn search(
        &self,
        wanted: (&[Value], u64),
        has_wrong_hint: bool,
        finder: &mut RowFinder,
        run: &mut Run<'_>,
    ) -> Result<Option<Bytes>> {
        let (target, layout) = (self.own(), &self.own().layout);
        let index = self.index_to_search();
        let range = KeyRange::of_prefix(&layout.parts_key(index, &target.indexed(wanted.0, run)?));
        let entry = range_entry(&range);
        let cursor = finder.take_indexed(&entry)?;
        if let Some(start) = cursor.clone() {
            // After the end, the rest is an empty range.
            let end = if start.is_empty() { Some(Bytes::new()) } else { range.end.clone() };
            let rest = (index, KeyRange { start, end });
            if let Some(key) = self.scan(rest, wanted, Some(&entry), finder, run).await?.same {
                return Ok(Some(key));
            }
            if let Some(key) = self.take_by_text(wanted.0, finder, run).await? {
                return Ok(Some(key));
            }
        }
        let restarts = (has_wrong_hint || cursor.is_some()) && finder.drop_hints();
        let needs_index = finder.continues || finder.accepts_text;
        let entry = (needs_index && (restarts || cursor.is_none())).then_some(&entry[..]);
        let found = self.scan((index, range), wanted, entry, finder, run).await?;
        if found.same.is_none() && found.same_text.is_some() {
            finder.accept_text();
        }
        Ok(found.same.or(found.same_text).or(found.equal))
    }

    /// Reads a range of a table's index until the wanted and the announced rows have been met. With
    /// the range's `entry`, it adds the other rows and its place to the finder's index.
    async fn scan(
        &self,
        (index, range): (usize, KeyRange),
        wanted: (&[Value], u64),
        entry: Option<&[u8]>,
        finder: &mut RowFinder,
        run: &mut Run<'_>,
    ) -> Result<Found> {
        let (target, layout, transaction) = (self.own(), &self.own().layout, run.transaction);
        if entry.is_some() && finder.index.is_none() {
            finder.index = Some(transaction.new_multimap());
        }
        let (mut found, mut noted, mut cursor) = (Found::default(), Vec::new(), Bytes::new());
        let mut scan = transaction.scan(range, Direction::Forward, View::Newest);
        while let Some((scanned, data)) = scan.next().await.map_err(store_error)? {
            let row = match index {
                PRIMARY => Some(target.decode(scanned.clone(), &data, run)?),
                _ => self.newest_row(layout.decode_entry(&data)?.0, run).await?,
            };
            let Some(row) = row else { continue };
            finder.examined += 1;
            finder.examined_with_hints += 1;
            let is_equal =
                found.same.is_none() && self.difference(&row.values, wanted.0, run).is_none();
            if is_equal && self.is_same(&row.values, wanted, run) {
                found.same = Some(row.key);
            } else {
                if (entry.is_some() || finder.unlocated > 0)
                    && finder.offer(target.table(), &row, entry.is_some(), run.cx)?
                {
                    noted.push(Bytes::copy_from_slice(&row.key));
                }
                if is_equal && self.has_same_text(&row.values, wanted.0, run) {
                    found.same_text.get_or_insert(row.key);
                } else if is_equal {
                    found.equal.get_or_insert(row.key);
                }
            }
            if found.same.is_some() && finder.unlocated == 0 {
                cursor = successor(&scanned);
                break;
            }
            run.pause().await?;
        }
        if let Some((entry, index)) = entry.zip(finder.index.as_mut()) {
            index.push(entry, &cursor).map_err(store_error)?;
        }
        if !noted.is_empty() {
            transaction.prefetch(noted).await.map_err(store_error)?;
        }
        Ok(found)
    }
}

/// The index's key for the rows with a hash.
fn row_entry(hash: u64) -> Vec<u8> {
    [&b"r"[..], &hash.to_be_bytes()].concat()
}

/// The index's key for the rows whose text has a hash.
fn text_entry(hash: u64) -> Vec<u8> {
    [&b"t"[..], &hash.to_be_bytes()].concat()
}

/// The index's key for the place of a range's scan.
fn range_entry(range: &KeyRange) -> Vec<u8> {
    [&b"s"[..], &range.start.len().to_be_bytes(), &range.start].concat()
}
