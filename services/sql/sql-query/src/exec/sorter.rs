//! A stable external merge sort of rows by key.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::ops::Range;

use bytes::Bytes;
use resources::memory::Charge;
use sql_types::{Result, Value, work};

use super::memory::{Memory, Reservation, row_bytes};
use super::spill::{self, SpillFile, SpillReader};

const MERGE_CHUNK_BYTES: usize = 32 << 10;
const USER: &str = "a sort";

pub(crate) type Record = (Bytes, Vec<Value>);

pub(crate) struct Sorter {
    rows: Vec<Record>,
    /// How many of the first rows are wanted.
    limit: usize,
    /// A later row is wanted only if its key is below this one.
    bound: Option<Bytes>,
    reservation: Reservation,
    file: Option<SpillFile>,
    /// The sorted runs in the file, oldest first.
    runs: Vec<Range<u64>>,
}

pub(crate) struct Sorted(Source);

enum Source {
    Memory {
        rows: std::vec::IntoIter<Record>,
        _reservation: Reservation,
    },
    /// The heap has the next record of each run: its key, its run, and its values.
    Runs {
        readers: Vec<SpillReader>,
        heap: BinaryHeap<Reverse<(Bytes, usize, Bytes)>>,
        _charge: Charge,
    },
}

impl Sorter {
    pub fn new(memory: &Memory, limit: Option<usize>) -> Sorter {
        let (limit, reservation) = (limit.unwrap_or(usize::MAX), memory.reserve());
        Sorter { rows: Vec::new(), limit, bound: None, reservation, file: None, runs: Vec::new() }
    }

    /// Returns false if a row with this key is known to lie beyond the limit.
    pub fn admits(&self, key: &[u8]) -> bool {
        self.bound.as_ref().is_none_or(|bound| *key < **bound)
    }

    pub fn push(&mut self, key: impl Into<Bytes>, values: Vec<Value>) -> Result<()> {
        let key = key.into();
        let mut bytes = row_bytes(&key, &values);
        self.rows.push((key, values));
        if self.rows.len() / 2 > self.limit.max(32) {
            self.sort()?;
            self.reservation.release();
            bytes = self.rows.iter().map(|(key, values)| row_bytes(key, values)).sum();
        }
        if self.reservation.grow(bytes, USER)? { self.spill() } else { Ok(()) }
    }

    pub fn finish(mut self) -> Result<Sorted> {
        if self.runs.is_empty() {
            self.sort()?;
            let rows = self.rows.into_iter();
            return Ok(Sorted(Source::Memory { rows, _reservation: self.reservation }));
        }
        self.spill()?;
        let (mut readers, mut heap) = (Vec::new(), BinaryHeap::new());
        let file = self.file.expect("there is a run");
        let mut charge = Charge::default();
        for (at, run) in self.runs.into_iter().enumerate() {
            let mut reader = file.read(run, MERGE_CHUNK_BYTES);
            let first = reader.next()?;
            let bytes = first.as_ref().map_or(0, |(key, values)| key.len() + values.len());
            charge.grow(bytes.max(MERGE_CHUNK_BYTES))?;
            heap.extend(first.map(|(key, values)| Reverse((key, at, values))));
            readers.push(reader);
        }
        Ok(Sorted(Source::Runs { readers, heap, _charge: charge }))
    }

    fn sort(&mut self) -> Result<()> {
        work::sort_by(&mut self.rows, |a, b| a.0.cmp(&b.0))?;
        self.rows.truncate(self.limit);
        if let Some((key, _)) = self.rows.last().filter(|_| self.rows.len() == self.limit) {
            self.bound = Some(key.clone());
        }
        Ok(())
    }

    fn spill(&mut self) -> Result<()> {
        self.sort()?;
        let file = SpillFile::get_or_create(&mut self.file, &self.reservation.memory)?;
        let start = file.end();
        self.rows.drain(..).try_for_each(|(key, values)| file.append(&key, &values))?;
        file.flush()?;
        self.runs.push(start..file.end());
        self.reservation.release();
        Ok(())
    }
}

impl Sorted {
    pub fn next(&mut self) -> Result<Option<Record>> {
        match &mut self.0 {
            Source::Memory { rows, .. } => Ok(rows.next()),
            Source::Runs { readers, heap, .. } => {
                let Some(Reverse((key, at, values))) = heap.pop() else { return Ok(None) };
                heap.extend(readers[at].next()?.map(|(key, values)| Reverse((key, at, values))));
                Ok(Some((key, spill::decode(&values)?)))
            }
        }
    }

    /// Returns the values of up to `count` rows.
    pub fn next_batch(&mut self, count: usize) -> Result<Vec<Vec<Value>>> {
        let records = std::iter::from_fn(|| self.next().transpose()).take(count);
        records.map(|record| Ok(record?.1)).collect()
    }
}
