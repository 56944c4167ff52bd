//! A temporary file of rows in the order of their keys, with a sparse index.
//!
//! An index that outgrows its memory becomes such a file itself, like a level of a B-tree. A lookup
//! reads about one block of each level.

use std::path::{Path, PathBuf};

use sql_types::{Error, Result, Value};

use super::memory::{Memory, Reservation};
use super::spill::{self, SpillFile, SpillReader};

const BLOCK_BYTES: usize = 4 << 10;
/// So each level has at most half the records of the one below, however long the keys are.
const BLOCK_RECORDS_MIN: usize = 2;
const USER: &str = "the index of a temporary file";

pub(super) struct SortedFile {
    directory: PathBuf,
    file: SpillFile,
    index: Index,
    block_start: u64,
    records_in_block: usize,
}

/// The first key and the offset of a part of a file.
type Block = (Vec<u8>, u64);

/// All blocks but the first.
enum Index {
    Memory(Vec<Block>, Reservation),
    Disk(Box<SortedFile>),
}

impl SortedFile {
    pub fn create(directory: &Path, memory: &Memory) -> Result<SortedFile> {
        Ok(SortedFile {
            directory: directory.into(),
            file: SpillFile::create(directory)?,
            index: Index::Memory(Vec::new(), memory.reserve()),
            block_start: 0,
            records_in_block: 0,
        })
    }

    /// The key must not be less than the last one.
    pub fn append(&mut self, key: &[u8], row: &[Value]) -> Result<()> {
        let offset = self.file.end();
        let is_full = offset - self.block_start >= BLOCK_BYTES as u64;
        if is_full && self.records_in_block >= BLOCK_RECORDS_MIN {
            self.index.add(key, offset, &self.directory)?;
            (self.block_start, self.records_in_block) = (offset, 0);
        }
        self.records_in_block += 1;
        self.file.append(key, row)
    }

    pub fn flush(&mut self) -> Result<()> {
        if let Index::Disk(index) = &mut self.index {
            index.flush()?;
        }
        self.file.flush()
    }

    pub fn read_all(&self) -> SpillReader {
        self.read_from(0)
    }

    /// Reads from the last block that begins with a lesser key, since rows with `key` may begin there.
    pub fn read_near(&self, key: &[u8]) -> Result<SpillReader> {
        Ok(self.read_from(self.index.offset_before(key)?))
    }

    fn read_from(&self, offset: u64) -> SpillReader {
        self.file.read(offset..self.file.end(), 2 * BLOCK_BYTES)
    }
}

impl Index {
    fn add(&mut self, key: &[u8], offset: u64, directory: &Path) -> Result<()> {
        let (blocks, reservation) = match self {
            Index::Disk(file) => return file.append(key, &[Value::UInt(offset)]),
            Index::Memory(blocks, reservation) => (blocks, reservation),
        };
        blocks.push((key.to_vec(), offset));
        if reservation.grow(key.len() + size_of::<Block>(), USER)? && blocks.len() > 1 {
            let blocks = std::mem::take(blocks);
            *self = Index::Disk(Box::new(SortedFile::create(directory, &reservation.memory)?));
            blocks.into_iter().try_for_each(|(key, offset)| self.add(&key, offset, directory))?;
        }
        Ok(())
    }

    /// Returns the offset of the last block that begins with a lesser key, or else 0.
    fn offset_before(&self, key: &[u8]) -> Result<u64> {
        let mut reader = match self {
            Index::Disk(file) => file.read_near(key)?,
            Index::Memory(blocks, _) => {
                let lesser = blocks.partition_point(|(first, _)| first[..] < *key);
                return Ok(blocks[..lesser].last().map_or(0, |(_, offset)| *offset));
            }
        };
        let mut last = None;
        while let Some((_, row)) = reader.next()?.filter(|(first, _)| first[..] < *key) {
            last = Some(row);
        }
        match last.map(|row| spill::decode(&row)).transpose()?.as_deref() {
            None => Ok(0),
            Some([Value::UInt(offset)]) => Ok(*offset),
            Some(_) => Err(Error::internal("the index of a temporary file lacks an offset")),
        }
    }
}
