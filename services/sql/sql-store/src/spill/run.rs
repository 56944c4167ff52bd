//! One sorted file, with an index of its blocks and a Bloom filter in memory.

use super::{Directory, File, spend};
use crate::layout::{Field, fields};
use crate::{Result, locked};
use base::codec::{Reader, Writer};
use bytes::Bytes;
use std::sync::{Arc, Mutex};
use xxhash_rust::xxh3::xxh3_128;

/// A block ends at this size, unless it is not yet [`KEYS_IN_BLOCK`] times as long as its first key.
const BLOCK_BYTES: usize = 8 << 10;
const KEYS_IN_BLOCK: usize = 64;
/// Longer values lie in a file of their own, so that a search does not read them.
const INLINE_BYTES_MAX: usize = 4 << 10;
const WRITE_BYTES: usize = 256 << 10;
const FILTER_BITS_FOR_KEY: usize = 12;
const FILTER_BYTES_MAX: usize = 2 << 20;
/// In about nanoseconds.
const RECORD_WORK: usize = 100;

/// A write, with its place among all writes of its transaction.
#[derive(Clone)]
pub struct Record {
    pub key: Bytes,
    pub number: u64,
    pub value: Option<Bytes>,
}

/// A record as it lies in a block.
pub struct Stored {
    pub key: Bytes,
    number: u64,
    value: Option<Bytes>,
    /// The offset and the length of a long value.
    long: Option<(u64, u64)>,
}

fields!(Stored: key, number, value, long);

/// Records by ascending key, and those of one key by descending number.
pub struct Run {
    file: File,
    long_values: Option<File>,
    /// The first key of each block, and where the block ends.
    blocks: Vec<(Box<[u8]>, u64)>,
    filter: Vec<u64>,
    pub records: usize,
    last_read: Mutex<Option<(usize, Arc<[Stored]>)>>,
}

/// A place in a run.
pub struct Cursor {
    run: Arc<Run>,
    block: usize,
    records: Arc<[Stored]>,
    at: usize,
}

/// The hash of a key, which serves the filters of all runs.
#[derive(Clone, Copy)]
pub struct Hash(u128);

impl Run {
    /// Writes at most `count` records. Returns `None` if there are none.
    pub fn write(
        directory: &Directory,
        records: impl Iterator<Item = Result<Record>>,
        count: usize,
    ) -> Result<Option<Run>> {
        let words = (count * FILTER_BITS_FOR_KEY / 64).clamp(1, FILTER_BYTES_MAX / 8);
        let (file, blocks, filter) = (directory.create()?, Vec::new(), vec![0; words]);
        let (long_values, last_read) = Default::default();
        let mut run = Run { file, long_values, blocks, filter, records: 0, last_read };
        let (mut out, mut written, mut block_end, mut long_bytes) = (Writer::new(), 0, 0, 0);
        for record in records {
            let (Record { key, number, value }, offset) = (record?, written + out.len() as u64);
            let mut record = Stored { key, number, value, long: None };
            if let Some(value) = record.value.take_if(|it| it.len() > INLINE_BYTES_MAX) {
                let file = match &mut run.long_values {
                    Some(file) => file,
                    none => none.insert(directory.create()?),
                };
                file.write(long_bytes, &value)?;
                record.long = Some((long_bytes, value.len() as u64));
                long_bytes += value.len() as u64;
            }
            if offset >= block_end {
                block_end = offset + BLOCK_BYTES.max(KEYS_IN_BLOCK * record.key.len()) as u64;
                run.blocks.push((record.key[..].into(), 0));
            }
            record.put(&mut out);
            run.blocks.last_mut().expect("a block is open").1 = written + out.len() as u64;
            let (word, bits) = Hash::of(&record.key).place(words);
            run.filter[word] |= bits;
            run.records += 1;
            spend(RECORD_WORK);
            if out.len() >= WRITE_BYTES {
                let bytes = std::mem::replace(&mut out, Writer::new()).finish();
                run.file.write(written, &bytes)?;
                written += bytes.len() as u64;
            }
        }
        run.file.write(written, &out.finish())?;
        Ok((run.records > 0).then_some(run))
    }

    pub fn may_have(&self, hash: Hash) -> bool {
        let (word, bits) = hash.place(self.filter.len());
        self.filter[word] & bits == bits
    }

    fn read_block(&self, block: usize) -> Result<Arc<[Stored]>> {
        if let Some((_, records)) = locked(&self.last_read).as_ref().filter(|it| it.0 == block) {
            return Ok(Arc::clone(records));
        }
        let start = block.checked_sub(1).map_or(0, |before| self.blocks[before].1);
        let length = (self.blocks[block].1 - start) as usize;
        let (mut input, mut records) = (Reader::new(self.file.read(start, length)?), Vec::new());
        while input.left() > 0 {
            records.push(Stored::take(&mut input)?);
        }
        spend(RECORD_WORK * records.len());
        let records = Arc::from(records);
        *locked(&self.last_read) = Some((block, Arc::clone(&records)));
        Ok(records)
    }
}

impl Cursor {
    /// Before the first record whose key is not `is_passed`. That must hold for a prefix of the keys.
    pub fn seek(run: &Arc<Run>, is_passed: impl Fn(&[u8]) -> bool) -> Result<Cursor> {
        let block = run.blocks.partition_point(|(first, _)| is_passed(first)).saturating_sub(1);
        let records = run.read_block(block)?;
        let at = records.partition_point(|record| is_passed(&record.key));
        Ok(Cursor { run: Arc::clone(run), block, records, at })
    }

    /// The record after it.
    pub fn peek(&mut self) -> Result<Option<&Stored>> {
        if self.at == self.records.len() && self.block + 1 < self.run.blocks.len() {
            self.records = self.run.read_block(self.block + 1)?;
            (self.block, self.at) = (self.block + 1, 0);
        }
        Ok(self.records.get(self.at))
    }

    pub fn take(&mut self) -> Result<Option<Record>> {
        let Some(Stored { key, number, value, long }) = self.peek()? else { return Ok(None) };
        let (mut record, long) =
            (Record { key: key.clone(), number: *number, value: value.clone() }, *long);
        if let Some(((offset, length), file)) = long.zip(self.run.long_values.as_ref()) {
            record.value = Some(file.read(offset, length as usize)?);
        }
        self.at += 1;
        Ok(Some(record))
    }

    /// The key of the record before it, right after a seek.
    pub fn previous_key(&self) -> Option<Bytes> {
        Some(self.records[self.at.checked_sub(1)?].key.clone())
    }

    /// Moves past all records of a key, and returns the last write of it with a number below `end`.
    pub fn pass(&mut self, key: &[u8], end: u64) -> Result<Option<Record>> {
        while self.peek()?.is_some_and(|record| record.key == key && record.number >= end) {
            self.at += 1;
        }
        let has_key = self.peek()?.is_some_and(|record| record.key == key);
        let found = if has_key { self.take()? } else { None };
        // The earlier writes of a key may fill many blocks.
        if self.run.blocks.get(self.block + 1).is_some_and(|(first, _)| **first == *key) {
            *self = Cursor::seek(&self.run, |it| it <= key)?;
        }
        while self.records.get(self.at).is_some_and(|record| record.key == key) {
            self.at += 1;
        }
        Ok(found)
    }
}

impl Hash {
    pub fn of(key: &[u8]) -> Hash {
        Hash(xxh3_128(key))
    }

    /// One word of a filter, and four bits in it.
    fn place(self, words: usize) -> (usize, u64) {
        let bits = (0..4).fold(0, |bits, index| bits | 1 << (self.0 >> (64 + 6 * index) & 63));
        ((self.0 as u64 % words as u64) as usize, bits)
    }
}
