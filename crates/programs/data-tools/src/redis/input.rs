//! Bytes of any reader, as the reader of Redis' files wants them.

use base::Bytes;
use state::redis::rdb::{Broken, Source};
use std::io::{Error, Read};

/// Read at once.
const CHUNK_BYTES: usize = 256 << 10;
/// Longest string that Redis keeps.
const STRING_BYTES_MAX: usize = 512 << 20;

/// A reader whose end may be known.
#[derive(Debug)]
pub struct Input<R> {
    from: R,
    chunk: Bytes,
    left: usize,
    /// Why it can't be read on, if that is so.
    pub error: Option<Error>,
}

impl<R: Read> Input<R> {
    /// All that `from` has; so many bytes, if that is known.
    pub fn new(from: R, bytes: Option<u64>) -> Input<R> {
        let left = bytes.and_then(|bytes| usize::try_from(bytes).ok()).unwrap_or(usize::MAX);
        Input { from, chunk: Bytes::new(), left, error: None }
    }

    /// Reads so many bytes, if there are.
    fn fetch(&mut self, count: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        // It grows with what comes, whatever was announced.
        if let Err(error) = (&mut self.from).take(count as u64).read_to_end(&mut bytes) {
            self.error = Some(error);
        }
        bytes
    }
}

impl<R: Read> Source for Input<R> {
    fn take(&mut self, count: usize) -> Result<Bytes, Broken> {
        if count > self.chunk.len() {
            if count > self.left {
                return Err(Broken::TOO_SHORT);
            }
            let mut bytes = self.chunk.to_vec();
            let wanted = count - bytes.len();
            bytes.extend(self.fetch(wanted.max(CHUNK_BYTES)));
            self.chunk = bytes.into();
            if self.chunk.len() < count {
                return Err(Broken::TOO_SHORT);
            }
        }
        self.left -= count;
        Ok(self.chunk.split_to(count))
    }

    fn left(&self) -> usize {
        self.left
    }

    fn unpacked_bytes_max(&self) -> usize {
        STRING_BYTES_MAX
    }
}

/// The bytes that follow an RDB file.
impl<R: Read> Read for Input<R> {
    fn read(&mut self, buffer: &mut [u8]) -> std::io::Result<usize> {
        if self.chunk.is_empty() {
            return self.from.read(buffer);
        }
        let count = buffer.len().min(self.chunk.len());
        buffer[..count].copy_from_slice(&self.chunk.split_to(count));
        Ok(count)
    }
}
