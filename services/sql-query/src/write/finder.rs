//! Finds the stored rows that a replica's changes name.
//!
//! A row of a table without a primary key is found by all its values, which takes a scan. So the
//! rows that a batch of changes will look for are announced first, and one scan notes the keys of
//! all that it meets. A noted key is only a hint: its row is read and compared before it is used.
//!
//! A large transaction is announced in pieces. A statement usually changes rows in their stored
//! order, so the scan for a piece begins where the last piece has found its last row.

use std::collections::{BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};

use bytes::Bytes;
use sql_store::{Direction, KeyRange, View};
use sql_types::{Context, Error, Result, Value};

use super::TableWriter;
use crate::errors::store_error;
use crate::exec::Run;
use crate::layout::PRIMARY;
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
    /// Where a scan begins.
    start: Option<Bytes>,
    /// The last key at which a scan has found a row.
    last_found: Option<Bytes>,
}

impl RowFinder {
    /// Announces an old row.
    pub fn expect(&mut self, table: &Table, row: &[Value], cx: &Context) {
        if table.primary_key().is_none() {
            self.expected.entry(hash(table, row, cx)).or_default().0 += 1;
            self.unlocated += 1;
        }
    }

    /// Forgets the announced rows, before the next ones of the same transaction are announced.
    pub fn go_on(&mut self) {
        let start = self.last_found.take().or(self.start.take());
        *self = RowFinder { start, examined: self.examined, ..RowFinder::default() };
    }

    /// The parts of a range, in the order in which they are scanned.
    fn parts(&self, range: KeyRange) -> Vec<KeyRange> {
        let Some(start) = self.start.clone().filter(|it| *it > range.start && range.contains(it))
        else {
            return vec![range];
        };
        let before = KeyRange { start: range.start, end: Some(start.clone()) };
        vec![KeyRange { start, end: range.end }, before]
    }

    /// Returns how many rows the scans have read since the last call.
    pub fn take_examined(&mut self) -> u64 {
        std::mem::take(&mut self.examined)
    }

    /// Notes where a row is, and returns whether it is one that had no key yet.
    pub(super) fn offer(
        &mut self,
        table: &Table,
        key: &Bytes,
        row: &[Value],
        cx: &Context,
    ) -> bool {
        let is_new = self.unlocated > 0
            && self.expected.get_mut(&hash(table, row, cx)).is_some_and(|(count, keys)| {
                keys.len() < *count && keys.insert(Bytes::copy_from_slice(key))
            });
        self.unlocated -= usize::from(is_new);
        is_new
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
        let (run, target) = (&mut Run::new(environment, &[], 0), self.own());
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
        let (mut key, mut is_entry) = (Bytes::from(layout.parts_key(index, row)), index != PRIMARY);
        loop {
            let data = transaction.get(&key, View::Newest).await.map_err(store_error)?;
            let data = data.ok_or_else(|| missing(""))?;
            if !std::mem::take(&mut is_entry) {
                return Ok(target.decode(key, &data, run)?.values);
            }
            key = layout.decode_entry(&data)?.0;
        }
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
        if let Some(key) = finder.take(hash(target.table(), row, run.cx))
            && let Some(data) = transaction.get(&key, View::Newest).await.map_err(store_error)?
        {
            let stored = target.decode(key, &data, run)?;
            if self.difference(&stored.values, row, run).is_none() {
                return Ok(Some(stored.key));
            }
        }
        let readable = (1..layout.indexes.len()).filter(|&at| layout.indexes[at].is_readable);
        let index = readable.min_by_key(|&at| !layout.indexes[at].unique).unwrap_or(PRIMARY);
        let range = KeyRange::of_prefix(&layout.parts_key(index, &target.indexed(row, run)?));
        let (mut found, mut noted) = (None, Vec::new());
        for range in finder.parts(range) {
            let mut scan = transaction.scan(range, Direction::Forward, View::Newest);
            while (found.is_none() || finder.unlocated > 0)
                && let Some((scanned, mut data)) = scan.next().await.map_err(store_error)?
            {
                let mut key = scanned.clone();
                if index != PRIMARY {
                    key = layout.decode_entry(&data)?.0;
                    let stored = transaction.get(&key, View::Newest).await.map_err(store_error)?;
                    let Some(stored) = stored else { continue };
                    data = stored;
                }
                finder.examined += 1;
                let stored = target.decode(key, &data, run)?;
                if found.is_none() && self.difference(&stored.values, row, run).is_none() {
                    (found, finder.last_found) = (Some(stored.key), Some(scanned));
                } else if finder.offer(target.table(), &stored.key, &stored.values, run.cx) {
                    noted.push(Bytes::copy_from_slice(&stored.key));
                    finder.last_found = Some(scanned);
                }
                run.pause().await?;
            }
        }
        if !noted.is_empty() {
            transaction.prefetch(noted).await.map_err(store_error)?;
        }
        Ok(found)
    }
}

fn hash(table: &Table, row: &[Value], cx: &Context) -> u64 {
    let mut hasher = DefaultHasher::new();
    for (_, value) in table.columns.iter().zip(row).filter(|(column, _)| !column.is_virtual()) {
        match value {
            // Its text has only six digits.
            Value::Float(number) => (number + 0.0).to_bits().hash(&mut hasher),
            _ => (!value.is_null()).then(|| value.to_bytes(cx)).hash(&mut hasher),
        }
    }
    hasher.finish()
}
