//! The encoding of a snapshot's chunks.

use base::Bytes;
use base::codec::{DecodeError, Reader, Writer};
use base::log::LogStart;
use state::Space;

const FORMAT: u8 = 1;

/// One row of a snapshot.
pub(crate) type Row = (Space, Bytes, Bytes);

pub(super) struct Chunk {
    pub last: bool,
    pub log_start: Option<LogStart>,
    pub hash: u64,
    pub rows: Vec<Row>,
    /// In the first chunk, from version 0.4 on: about the disk space that the whole snapshot takes.
    pub disk_bytes: Option<u64>,
}

impl Chunk {
    pub fn encode(&self) -> Bytes {
        let bytes: usize = self.rows.iter().map(|(_, key, row)| key.len() + row.len() + 12).sum();
        let mut out = Writer::with_capacity(bytes + 256);
        out.u8(FORMAT);
        out.bool(self.last);
        out.option(self.log_start.as_ref(), |out, start| start.encode(out));
        out.u64(self.hash);
        out.u32(self.rows.len() as u32);
        for (space, key, row) in &self.rows {
            out.u32(space.0);
            out.bytes(key);
            out.bytes(row);
        }
        self.disk_bytes.into_iter().for_each(|bytes| out.u64(bytes));
        out.finish()
    }

    pub fn decode(data: Bytes) -> Result<Chunk, DecodeError> {
        let mut r = Reader::new(data);
        match r.u8()? {
            FORMAT => {}
            seen => return Err(DecodeError::unknown("snapshot format", seen)),
        }
        let (last, log_start) = (r.bool()?, r.option(LogStart::decode)?);
        let hash = r.u64()?;
        let count = r.count(12)?;
        // No more than the bytes at hand allow, and no less: growing step by step takes twice that.
        let mut rows = Vec::with_capacity(count);
        for _ in 0..count {
            rows.push((Space(r.u32()?), r.bytes()?, r.bytes()?));
        }
        let disk_bytes = (r.left() > 0).then(|| r.u64()).transpose()?;
        r.end()?;
        Ok(Chunk { last, log_start, hash, rows, disk_bytes })
    }
}

/// A chunk of a snapshot, read and written again: what reading it understood, for tests that feed it
/// bytes of their own.
pub fn rewrite_chunk(data: Bytes) -> Result<Bytes, DecodeError> {
    Chunk::decode(data).map(|chunk| chunk.encode())
}
