//! Streams of lines.

use super::Emit;
use std::io::{self, BufRead, Read};

/// The length of the longest line. A task holds a few copies of its current line.
const LINE_BYTES_MAX: u64 = 256 << 20;

/// A cursor over lines.
pub trait Lines: Send {
    /// Moves to the next line, and returns whether there is one.
    fn advance(&mut self) -> io::Result<bool>;

    /// The current line, without its newline.
    fn line(&self) -> &[u8];

    /// Passes all remaining lines to `emit`.
    fn drain(&mut self, emit: Emit) -> io::Result<()> {
        while self.advance()? {
            emit(self.line())?;
        }
        Ok(())
    }
}

/// Any stream of lines.
pub type Source<'a> = Box<dyn Lines + 'a>;

/// The lines of a stream of bytes.
#[derive(Debug)]
pub struct LineReader<R> {
    reader: R,
    line: Vec<u8>,
    /// Where the next line begins.
    offset: u64,
    end: u64,
    count: u64,
}

impl<R: BufRead> LineReader<R> {
    /// All lines of `reader`.
    pub fn new(reader: R) -> LineReader<R> {
        LineReader { reader, line: Vec::new(), offset: 0, end: u64::MAX, count: 0 }
    }

    /// The lines that begin at an offset from `start` on and before `end`. The reader stands one
    /// byte before `start`, or at 0, and goes on to the end of the input.
    pub fn of_split(mut reader: R, start: u64, end: u64) -> io::Result<LineReader<R>> {
        let offset = match start.checked_sub(1) {
            Some(before) => before + (&mut reader).take(end - before).skip_until(b'\n')? as u64,
            None => 0,
        };
        Ok(LineReader { reader, line: Vec::new(), offset, end, count: 0 })
    }

    /// How many lines it has read.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Where the next line begins.
    pub fn offset(&self) -> u64 {
        self.offset
    }
}

impl<R: BufRead + Send> Lines for LineReader<R> {
    fn advance(&mut self) -> io::Result<bool> {
        if self.offset >= self.end {
            return Ok(false);
        }
        self.line.clear();
        let count =
            (&mut self.reader).take(LINE_BYTES_MAX + 1).read_until(b'\n', &mut self.line)?;
        self.line.pop_if(|last| *last == b'\n');
        if self.line.len() as u64 > LINE_BYTES_MAX {
            let (offset, mib) = (self.offset, LINE_BYTES_MAX >> 20);
            return Err(io::Error::other(format!("the line at byte {offset} has over {mib} MiB")));
        }
        self.offset += count as u64;
        self.count += u64::from(count > 0);
        Ok(count > 0)
    }

    fn line(&self) -> &[u8] {
        &self.line
    }
}
