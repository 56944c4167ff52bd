//! Reading an object piece by piece.

use super::{Client, Url};
use bytes::{Buf, Bytes};
use std::io::{self, BufRead, Read};
use std::ops::Range;

const PIECE_BYTES: u64 = 4 << 20;
/// The first piece beyond [`Reader::expected_end`].
const TAIL_BYTES: u64 = 16 << 10;

/// A range of an object as a stream. Each piece is a request of its own, so a reader outlives the
/// failure of a node and may pause for any time.
#[derive(Debug)]
pub struct Reader {
    client: Client,
    url: Url,
    etag: Option<String>,
    unfetched: Range<u64>,
    expected_end: u64,
    piece_bytes: u64,
    piece: Bytes,
}

impl Reader {
    /// Reads `range`, which lies inside the object. With an `etag`, it fails if the object changes.
    pub fn new(client: &Client, url: Url, range: Range<u64>, etag: Option<String>) -> Reader {
        let (client, expected_end, piece) = (client.clone(), range.end, Bytes::new());
        Reader {
            client,
            url,
            etag,
            unfetched: range,
            expected_end,
            piece_bytes: PIECE_BYTES,
            piece,
        }
    }

    /// Holds at most this many bytes in memory.
    #[must_use]
    pub fn piece_bytes(self, piece_bytes: u64) -> Reader {
        Reader { piece_bytes, ..self }
    }

    /// Says that the caller will probably stop soon after this offset, so little is fetched beyond.
    #[must_use]
    pub fn expected_end(self, expected_end: u64) -> Reader {
        Reader { expected_end, ..self }
    }
}

impl BufRead for Reader {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        if self.piece.is_empty() && !self.unfetched.is_empty() {
            let start = self.unfetched.start;
            let wanted = start.abs_diff(self.expected_end) + TAIL_BYTES;
            let end = self.unfetched.end.min(start + wanted.min(self.piece_bytes));
            let piece = self.client.get_range(&self.url, start..end, self.etag.as_deref())?;
            if piece.len() as u64 != end - start {
                let (url, got) = (&self.url, piece.len());
                return Err(io::Error::other(format!("{url}: got {got} bytes for {start}..{end}")));
            }
            (self.piece, self.unfetched.start) = (piece, end);
        }
        Ok(&self.piece)
    }

    fn consume(&mut self, amount: usize) {
        self.piece.advance(amount);
    }
}

impl Read for Reader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(buffer)?;
        self.consume(count);
        Ok(count)
    }
}
