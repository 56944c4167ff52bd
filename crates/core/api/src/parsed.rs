//! Requests that an I/O thread has parsed before their connection's gateway sees them.
//!
//! That thread knows nothing about the connection. It assumes that each read begins with a request,
//! and the gateway uses its results only if that was so. The bytes always come along.

use base::Bytes;
use std::collections::VecDeque;

/// Adds the complete requests at the start of some bytes to a list, or only the first of them.
pub type ParseAhead = Box<dyn FnMut(&[u8], &mut Parsed) + Send>;

/// A queue of requests, whose arguments share one list.
#[derive(Debug, Default)]
pub struct Parsed {
    /// The bytes of input that each request took, and the number of its arguments.
    requests: VecDeque<(usize, usize)>,
    args: VecDeque<Bytes>,
}

/// The requests of one read. Dropping this discards those that were not taken.
#[derive(Debug)]
pub struct ParsedRead<'a> {
    all: &'a mut Parsed,
    left: usize,
}

impl Parsed {
    /// Adds a request that took so many bytes of input, and leaves `args` empty.
    pub fn push(&mut self, input_bytes: usize, args: &mut Vec<Bytes>) {
        self.requests.push_back((input_bytes, args.len()));
        self.args.extend(args.drain(..));
    }

    /// The number of requests.
    pub fn count(&self) -> usize {
        self.requests.len()
    }

    /// The first `count` requests.
    pub fn next_read(&mut self, count: usize) -> ParsedRead<'_> {
        ParsedRead { all: self, left: count }
    }
}

impl ParsedRead<'_> {
    /// Moves the next request's arguments to the end of `args`, and returns its bytes of input.
    pub fn take(&mut self, args: &mut Vec<Bytes>) -> Option<usize> {
        self.left = self.left.checked_sub(1)?;
        let (input_bytes, count) = self.all.requests.pop_front().expect("it was counted");
        args.extend(self.all.args.drain(..count));
        Some(input_bytes)
    }
}

impl Drop for ParsedRead<'_> {
    fn drop(&mut self) {
        let count: usize = self.all.requests.drain(..self.left).map(|(_, count)| count).sum();
        self.all.args.drain(..count);
    }
}
