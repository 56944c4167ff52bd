//! The tables of hash joins and of common table expressions.
//!
//! A table that outgrows its memory becomes a [`SortedFile`]. A lookup then reads one block of
//! that file, so the join keeps streaming and keeps the order of its outer rows.

use std::borrow::Cow;
use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;
use sql_types::{Result, Value};

use super::memory::{Memory, Reservation, row_bytes};
use super::run::Run;
use super::sorted_file::SortedFile;
use super::sorter::Sorter;
use super::spill::{self, SpillReader};

const USER: &str = "a hash join";

pub(super) struct RowTable {
    /// The positions in `buckets` by key.
    positions: HashMap<Vec<u8>, usize>,
    buckets: Vec<Vec<Vec<Value>>>,
    spilled: Option<SortedFile>,
    reservation: Reservation,
}

pub(super) struct Builder {
    table: RowTable,
    overflow: Option<Sorter>,
}

impl Builder {
    pub fn new(memory: &Memory) -> Builder {
        let (positions, reservation) = (HashMap::new(), memory.reserve());
        let table = RowTable { positions, buckets: Vec::new(), spilled: None, reservation };
        Builder { table, overflow: None }
    }

    pub fn push(&mut self, key: Vec<u8>, row: Vec<Value>) -> Result<()> {
        if let Some(sorter) = &mut self.overflow {
            return sorter.push(key, row);
        }
        let RowTable { positions, buckets, reservation, .. } = &mut self.table;
        let full = reservation.grow(row_bytes(&key, &row), USER)?;
        let position = *positions.entry(key).or_insert(buckets.len());
        buckets.resize_with(positions.len(), Vec::new);
        buckets[position].push(row);
        if full {
            reservation.release();
            let sorter = self.overflow.insert(Sorter::new(&reservation.memory, None));
            let mut buckets = std::mem::take(buckets);
            for (key, position) in std::mem::take(positions) {
                let (key, rows) = (Bytes::from(key), std::mem::take(&mut buckets[position]));
                rows.into_iter().try_for_each(|row| sorter.push(key.clone(), row))?;
            }
        }
        Ok(())
    }

    pub async fn finish(self, run: &mut Run<'_>) -> Result<Arc<RowTable>> {
        let Builder { mut table, overflow } = self;
        if let (Some(sorter), Some(directory)) = (overflow, run.memory.directory.clone()) {
            let mut rows = sorter.finish()?;
            let mut file = SortedFile::create(&directory, &run.memory)?;
            while let Some((key, row)) = rows.next()? {
                file.append(&key, &row)?;
                run.pause().await?;
            }
            file.flush()?;
            table.spilled = Some(file);
        }
        Ok(Arc::new(table))
    }
}

impl RowTable {
    pub fn contains(self: &Arc<Self>, key: Vec<u8>) -> Result<bool> {
        Ok(Matches::new(self.clone(), key)?.next()?.is_some())
    }

    /// Returns every row, in no particular order.
    pub fn rows(&self) -> impl Iterator<Item = Result<Vec<Value>>> {
        let mut reader = self.spilled.as_ref().map(SortedFile::read_all);
        let spilled = std::iter::from_fn(move || reader.as_mut()?.next().transpose());
        let spilled = spilled.map(|record| spill::decode(&record?.1));
        self.buckets.iter().flatten().cloned().map(Ok).chain(spilled)
    }
}

/// The rows of a table that have one key.
pub(super) enum Matches {
    None,
    Memory { table: Arc<RowTable>, bucket: usize, position: usize },
    Disk { reader: SpillReader, key: Vec<u8> },
}

impl Matches {
    pub fn new(table: Arc<RowTable>, key: Vec<u8>) -> Result<Matches> {
        if let Some(file) = &table.spilled {
            return Ok(Matches::Disk { reader: file.read_near(&key)?, key });
        }
        Ok(match table.positions.get(&key).copied() {
            Some(bucket) => Matches::Memory { table, bucket, position: 0 },
            None => Matches::None,
        })
    }

    pub fn next(&mut self) -> Result<Option<Cow<'_, [Value]>>> {
        match self {
            Matches::None => Ok(None),
            Matches::Memory { table, bucket, position } => {
                *position += 1;
                Ok(table.buckets[*bucket].get(*position - 1).map(Cow::from))
            }
            Matches::Disk { reader, key } => loop {
                match reader.next()? {
                    Some((found, _)) if found[..] < key[..] => {}
                    Some((found, row)) if found[..] == key[..] => {
                        return spill::decode(&row).map(|row| Some(row.into()));
                    }
                    _ => return Ok(None),
                }
            },
        }
    }
}
