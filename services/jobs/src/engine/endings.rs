//! Carriage returns and byte-order marks in an input. Hadoop removes them; by default, we do not.

use super::Lines;
use std::io;
use std::ops::Range;

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// The lines of an object, as they are or as Hadoop's `LineRecordReader` gives them: a carriage
/// return ends a line too, alone or before a newline, and the first line loses a byte-order mark.
pub struct Endings<'a> {
    lines: &'a mut dyn Lines,
    as_hadoop: bool,
    /// Whether the next line is the object's first.
    is_at_start: bool,
    /// The current part of the line of `lines`.
    part: Range<usize>,
    has_more_parts: bool,
    /// How many lines have kept a carriage return or a byte-order mark.
    pub kept: u64,
    /// How many more lines it has given than `lines` has.
    pub added: u64,
}

impl<'a> Endings<'a> {
    /// `is_at_start` says whether `lines` begin with the object.
    pub fn new(lines: &'a mut dyn Lines, is_at_start: bool, as_hadoop: bool) -> Endings<'a> {
        let (part, has_more_parts) = (0..0, false);
        Endings { lines, as_hadoop, is_at_start, part, has_more_parts, kept: 0, added: 0 }
    }
}

impl Lines for Endings<'_> {
    fn advance(&mut self) -> io::Result<bool> {
        let mut start = 0;
        if self.has_more_parts {
            (start, self.added) = (self.part.end + 1, self.added + 1);
        } else if !self.lines.advance()? {
            return Ok(false);
        }
        let line = self.lines.line();
        if std::mem::take(&mut self.is_at_start) && line.starts_with(BYTE_ORDER_MARK) {
            start = BYTE_ORDER_MARK.len();
        }
        let end = memchr::memchr(b'\r', &line[start..]).map_or(line.len(), |at| start + at);
        if self.as_hadoop {
            (self.part, self.has_more_parts) = (start..end, end + 1 < line.len());
        } else {
            self.part = 0..line.len();
            self.kept += u64::from(self.part != (start..end));
        }
        Ok(true)
    }

    fn line(&self) -> &[u8] {
        &self.lines.line()[self.part.clone()]
    }
}
