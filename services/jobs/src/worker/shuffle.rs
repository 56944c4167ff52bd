//! The object between a map task and the reducers.
//!
//! ```text
//! partition 0, ..., partition N-1, N + 1 offsets as big-endian u64
//! ```
//!
//! A partition is its sorted lines as one zstd frame, or no bytes if it is empty. A reducer fetches
//! its two offsets and then its range.

use crate::engine::{Control, LineReader, Source, write_line};
use crate::plan::Counted;
use files_client::{Client, Reader, Url, Writer};
use std::io::{self, BufWriter, Write};
use std::ops::Range;

const BUFFER_BYTES: usize = 128 << 10;
/// A reducer holds a window for each map task, and sorted lines resemble only their neighbours.
const WINDOW_BITS: u32 = 16;

/// Writes the partitions of a map task.
pub fn write<'a>(
    out: &mut Writer,
    partitions: impl Iterator<Item = Source<'a>>,
    control: &Control,
) -> io::Result<()> {
    let mut index = 0_u64.to_be_bytes().to_vec();
    for mut lines in partitions {
        if lines.advance()? {
            let mut encoder = zstd::Encoder::new(&mut *out, 1)?;
            encoder.window_log(WINDOW_BITS)?;
            let mut frame = BufWriter::with_capacity(BUFFER_BYTES, encoder);
            write_line(&mut frame, lines.line())?;
            lines.drain(&mut |line| control.check().and_then(|()| write_line(&mut frame, line)))?;
            frame.into_inner().map_err(io::IntoInnerError::into_error)?.finish()?;
        }
        index.extend(out.written().to_be_bytes());
    }
    out.write_all(&index)
}

/// Where a partition lies in an object of `size` bytes that has `partitions` of them.
pub fn locate(
    client: &Client,
    url: &Url,
    size: u64,
    partition: u32,
    partitions: u32,
) -> io::Result<Range<u64>> {
    let damaged = || io::Error::other(format!("{url} is not the output of a map task"));
    let index = size.checked_sub(8 * (u64::from(partitions) + 1)).ok_or_else(damaged)?;
    if partitions == 1 {
        return Ok(0..index);
    }
    let at = index + 8 * u64::from(partition);
    let offsets = client.get_range(url, at..at + 16, None)?;
    let ([start, end], []) = offsets.as_chunks() else { return Err(damaged()) };
    let range = u64::from_be_bytes(*start)..u64::from_be_bytes(*end);
    if range.start <= range.end && range.end <= index { Ok(range) } else { Err(damaged()) }
}

/// The lines of a partition that is not empty.
pub fn open<'a>(reader: Reader, control: &'a Control) -> io::Result<Source<'a>> {
    let frame = zstd::Decoder::new(Counted(reader, control))?;
    Ok(Box::new(LineReader::new(frame)))
}
