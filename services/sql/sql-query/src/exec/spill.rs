//! Temporary files of rows. A file has no name, so it disappears even if the process is killed.
//!
//! Reads and writes block. They are small and nearly always served by the page cache.

use std::fs::File;
use std::io::Write;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use sql_types::work::spend;
use sql_types::{Error, Result, Value, row};

use super::memory::Memory;

const RECORD_WORK: usize = 100;
const WRITE_BYTES: usize = 256 << 10;
/// A record is the lengths of its key and of its values, and then both.
const HEADER_BYTES: usize = 16;

pub(super) struct SpillFile {
    file: Arc<File>,
    buffer: Vec<u8>,
    written: u64,
}

impl SpillFile {
    pub fn create(directory: &Path) -> Result<SpillFile> {
        std::fs::create_dir_all(directory).map_err(failure)?;
        let file = tempfile::tempfile_in(directory).map_err(failure)?;
        Ok(SpillFile { file: Arc::new(file), buffer: Vec::new(), written: 0 })
    }

    pub fn get_or_create<'f>(file: &'f mut Option<Self>, memory: &Memory) -> Result<&'f mut Self> {
        let directory = memory.directory.as_ref().expect("nothing spills without a directory");
        let opened = file.take().map_or_else(|| SpillFile::create(directory), Ok)?;
        Ok(file.insert(opened))
    }

    /// Returns the offset of the next record.
    pub fn end(&self) -> u64 {
        self.written + self.buffer.len() as u64
    }

    pub fn append(&mut self, key: &[u8], values: &[Value]) -> Result<()> {
        let mut encoded = Vec::new();
        row::encode_values(values, &mut encoded);
        spend(RECORD_WORK + key.len() + encoded.len())?;
        self.buffer.extend((key.len() as u64).to_be_bytes());
        self.buffer.extend((encoded.len() as u64).to_be_bytes());
        self.buffer.extend_from_slice(key);
        self.buffer.extend_from_slice(&encoded);
        if self.buffer.len() >= WRITE_BYTES { self.flush() } else { Ok(()) }
    }

    pub fn flush(&mut self) -> Result<()> {
        (&*self.file).write_all(&self.buffer).map_err(failure)?;
        self.written = self.end();
        self.buffer.clear();
        Ok(())
    }

    /// Reads flushed records, `chunk_bytes` at a time.
    pub fn read(&self, rest: Range<u64>, chunk_bytes: usize) -> SpillReader {
        SpillReader { file: self.file.clone(), rest, chunk_bytes, buffer: Bytes::new() }
    }
}

pub(super) struct SpillReader {
    file: Arc<File>,
    rest: Range<u64>,
    chunk_bytes: usize,
    buffer: Bytes,
}

impl SpillReader {
    /// Returns the next key, and its values for [`decode`].
    pub fn next(&mut self) -> Result<Option<(Bytes, Bytes)>> {
        if self.buffer.is_empty() && self.rest.is_empty() {
            return Ok(None);
        }
        let mut header = self.take(HEADER_BYTES)?;
        let (key_bytes, value_bytes) = (header.get_u64() as usize, header.get_u64() as usize);
        spend(RECORD_WORK + key_bytes + value_bytes)?;
        Ok(Some((self.take(key_bytes)?, self.take(value_bytes)?)))
    }

    fn take(&mut self, count: usize) -> Result<Bytes> {
        let (held, left) = (self.buffer.len(), (self.rest.end - self.rest.start) as usize);
        if count > held + left {
            return Err(Error::internal("a temporary file ends within a row"));
        }
        if count > held {
            let mut bytes = self.buffer.to_vec();
            bytes.resize(held + (count - held).max(self.chunk_bytes).min(left), 0);
            self.file.read_exact_at(&mut bytes[held..], self.rest.start).map_err(failure)?;
            self.rest.start += (bytes.len() - held) as u64;
            self.buffer = bytes.into();
        }
        Ok(self.buffer.split_to(count))
    }
}

/// The values get their own copy, so that a row that is kept does not keep its whole chunk.
pub(super) fn decode(values: &[u8]) -> Result<Vec<Value>> {
    row::decode_values(&Bytes::copy_from_slice(values))
}

fn failure(error: std::io::Error) -> Error {
    Error::new(3, format!("Error writing or reading a temporary file: {error}"))
}
