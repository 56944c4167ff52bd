//! Streams of lines.

use super::Emit;
use std::io::{self, ErrorKind, Read};
use std::ops::Range;

/// The length of the longest line. A task holds a few copies of its current line.
const LINE_BYTES_MAX: usize = 256 << 20;
/// How much is read at once.
const READ_BYTES: usize = 64 << 10;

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

/// The lines of a stream of bytes, which needs no buffer of its own.
#[derive(Debug)]
pub struct LineReader<R> {
    reader: R,
    buffer: Vec<u8>,
    /// The current line, and the bytes after its newline that have been read.
    line: Range<usize>,
    unread: Range<usize>,
    /// Where the next line begins.
    offset: u64,
    end: u64,
    count: u64,
}

impl<R: Read> LineReader<R> {
    /// All lines of `reader`.
    pub fn new(reader: R) -> LineReader<R> {
        let (buffer, line, unread) = Default::default();
        LineReader { reader, buffer, line, unread, offset: 0, end: u64::MAX, count: 0 }
    }

    /// The lines that begin at an offset from `start` on and before `end`. The reader stands one
    /// byte before `start`, or at 0, and goes on to the end of the input.
    pub fn of_split(reader: R, start: u64, end: u64) -> io::Result<LineReader<R>> {
        let mut lines = LineReader { offset: start.saturating_sub(1), end, ..Self::new(reader) };
        while start > 0 && lines.offset < end && lines.fill()? {
            let newline = memchr::memchr(b'\n', &lines.buffer[lines.unread.clone()]);
            lines.consume(newline.map_or(lines.unread.len(), |at| at + 1));
            if newline.is_some() {
                break;
            }
        }
        Ok(lines)
    }

    /// How many lines it has read.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Where the next line begins.
    pub fn offset(&self) -> u64 {
        self.offset
    }

    /// Reads more bytes, and returns whether there were any.
    fn fill(&mut self) -> io::Result<bool> {
        if self.unread.start > 0 {
            self.buffer.copy_within(self.unread.clone(), 0);
            (self.line, self.unread) = (0..0, 0..self.unread.len());
        }
        if self.unread.end == self.buffer.len() {
            self.buffer.resize(self.buffer.len() + READ_BYTES, 0);
        }
        loop {
            match self.reader.read(&mut self.buffer[self.unread.end..]) {
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                read => return read.inspect(|count| self.unread.end += count).map(|it| it > 0),
            }
        }
    }

    fn consume(&mut self, bytes: usize) {
        self.unread.start += bytes;
        self.offset += bytes as u64;
    }
}

impl<R: Read + Send> Lines for LineReader<R> {
    fn advance(&mut self) -> io::Result<bool> {
        if self.offset >= self.end {
            return Ok(false);
        }
        let mut length = 0;
        let has_newline = loop {
            let unsearched = &self.buffer[self.unread.start + length..self.unread.end];
            let newline = memchr::memchr(b'\n', unsearched);
            length += newline.unwrap_or(unsearched.len());
            if length > LINE_BYTES_MAX {
                let (offset, mib) = (self.offset, LINE_BYTES_MAX >> 20);
                let what = format!("the line at byte {offset} has over {mib} MiB");
                return Err(io::Error::other(what));
            }
            if newline.is_some() || !self.fill()? {
                break newline.is_some();
            }
        };
        self.line = self.unread.start..self.unread.start + length;
        self.consume(length + usize::from(has_newline));
        let is_line = has_newline || length > 0;
        self.count += u64::from(is_line);
        Ok(is_line)
    }

    fn line(&self) -> &[u8] {
        &self.buffer[self.line.clone()]
    }
}
