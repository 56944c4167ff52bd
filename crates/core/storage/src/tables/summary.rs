//! What a file holds of each data id, and how much garbage that makes.
//!
//! A row's *garbage* is what a merge with all older runs would free because of it: the older row of
//! the same key that it hides, and its own bytes if it is a tombstone. Each hidden row is counted
//! once, by the next newer row of its key. So the garbage of all files is that of the tables.
//!
//! Only a lookup can tell whether a row hides another, and how large that one is. A [`Tally`] looks
//! up a sample of the rows while their file is written. So a load of new keys causes no merges for
//! space, and a thousand deletes of large rows weigh more than a million deletes of small ones.

use super::TablesError;
use super::file::{File, Row, id_of};
use super::version::{self, SortedRun};
use base::codec::{DecodeError, Reader, Writer};
use std::sync::Arc;

/// At least one in this many tombstones is looked up, and one in this many other rows. These are
/// primes, so that a sample does not fall in step with a pattern of the rows.
const TOMBSTONE_STRIDE: u64 = 127;
const ROW_STRIDE: u64 = 1_021;
/// At least one row is looked up for every this many bytes.
const STRIDE_BYTES: u64 = 128 << 10;
/// The stride begins at one, and grows by one after every this many rows.
const RAMP_ROWS: u64 = 32;

/// The rows of one data id in a file. Its sizes are bytes on the disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Part {
    pub id: u64,
    pub bytes: u64,
    pub garbage: u64,
}

/// See the [module](self).
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Summary {
    /// In ascending order.
    pub parts: Vec<Part>,
    /// The bytes of the rows before compression.
    pub row_bytes: u64,
    /// The rows have not been counted yet, so the file may have data ids that `parts` does not
    /// list.
    pub is_guess: bool,
}

impl Summary {
    /// For a file that an earlier release has written.
    pub fn guess(first: &[u8], bytes: u64) -> Summary {
        let parts = vec![Part { id: id_of(first), bytes, garbage: 0 }];
        Summary { parts, row_bytes: bytes, is_guess: true }
    }

    pub fn garbage(&self) -> u64 {
        self.parts.iter().map(|part| part.garbage).sum()
    }

    /// The size on disk of `row_bytes` of its rows, if the whole file takes `file_bytes`.
    fn on_disk(&self, row_bytes: u64, file_bytes: u64) -> u64 {
        (u128::from(row_bytes) * u128::from(file_bytes) / u128::from(self.row_bytes.max(1))) as u64
    }

    pub fn encode(&self, out: &mut Writer) {
        out.varint(self.row_bytes);
        out.u32(self.parts.len() as u32);
        let mut previous = 0;
        for part in &self.parts {
            [part.id - previous, part.bytes, part.garbage]
                .into_iter()
                .for_each(|it| out.varint(it));
            previous = part.id;
        }
    }

    pub fn decode(reader: &mut Reader) -> Result<Summary, DecodeError> {
        let (row_bytes, count, mut id) = (reader.varint()?, reader.count(3)?, 0u64);
        let part = |_| {
            id = id.checked_add(reader.varint()?).ok_or(DecodeError::Invalid("data id"))?;
            Ok(Part { id, bytes: reader.varint()?, garbage: reader.varint()? })
        };
        let parts = (0..count).map(part).collect::<Result<_, DecodeError>>()?;
        Ok(Summary { parts, row_bytes, is_guess: false })
    }
}

/// Makes the summaries of one file after the other, from their rows in ascending order.
pub(super) struct Tally<'a> {
    older: &'a [Arc<SortedRun>],
    counts: Vec<Count>,
    rows: Sample,
    tombstones: Sample,
}

/// A [`Part`] of a file whose size is not known yet.
#[derive(Default)]
struct Count {
    id: u64,
    row_bytes: u64,
    tombstone_bytes: u64,
    hidden_bytes: u64,
}

impl<'a> Tally<'a> {
    /// For files that lie above these runs.
    pub fn new(older: &'a [Arc<SortedRun>]) -> Tally<'a> {
        Tally { older, counts: Vec::new(), rows: Sample::default(), tombstones: Sample::default() }
    }

    pub fn add(&mut self, row: &Row) -> Result<(), TablesError> {
        let (id, bytes) = (id_of(&row.key), row.bytes());
        if self.counts.last().is_none_or(|count| count.id != id) {
            self.counts.push(Count { id, ..Count::default() });
        }
        let count = self.counts.last_mut().expect("just made sure");
        count.row_bytes += bytes;
        let weight = match row.value {
            Some(_) => self.rows.weight(ROW_STRIDE.min(STRIDE_BYTES / bytes)),
            None => {
                count.tombstone_bytes += bytes;
                self.tombstones.weight(TOMBSTONE_STRIDE)
            }
        };
        if let Some(weight) = weight
            && let Some((file, hidden)) = version::find(self.older, &row.key)?
            && hidden.value.is_some()
        {
            count.hidden_bytes += weight * file.summary.on_disk(hidden.bytes(), file.bytes);
        }
        Ok(())
    }

    /// The bytes on the disk of the older rows that the added ones hide.
    pub fn hidden_bytes(&self) -> u64 {
        self.counts.iter().map(|count| count.hidden_bytes).sum()
    }

    /// Gives a file the summary of the rows that were added since the last call.
    pub fn finish(&mut self, file: File) -> File {
        let row_bytes = self.counts.iter().map(|count| count.row_bytes).sum();
        let mut summary = Summary { parts: Vec::new(), row_bytes, is_guess: false };
        for count in self.counts.drain(..) {
            let on_disk = |row_bytes| summary.on_disk(row_bytes, file.bytes);
            let own = on_disk(count.tombstone_bytes).max(count.tombstone_bytes.min(1));
            let (bytes, garbage) = (on_disk(count.row_bytes).max(1), own + count.hidden_bytes);
            summary.parts.push(Part { id: count.id, bytes, garbage });
        }
        File { summary, ..file }
    }
}

/// Picks rows at even intervals.
#[derive(Default)]
struct Sample {
    seen: u64,
    /// The sum of the rows' chances, less the rows that were picked, in units of `2^-32`.
    chances: u64,
}

impl Sample {
    /// Returns how many rows the next row represents, if it is picked.
    fn weight(&mut self, stride_max: u64) -> Option<u64> {
        const ONE: u64 = 1 << 32;
        let stride = (1 + self.seen / RAMP_ROWS).min(stride_max.max(1));
        self.seen += 1;
        self.chances += ONE.div_ceil(stride);
        self.chances = self.chances.checked_sub(ONE)?;
        Some(stride)
    }
}
