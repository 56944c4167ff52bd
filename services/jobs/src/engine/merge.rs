//! Merging sorted streams of lines.

use super::{Environment, LineReader, Lines, Order, Source, write_line};
use std::cmp::Ordering;
use std::collections::BinaryHeap;
use std::collections::binary_heap::PeekMut;
use std::io::{self, BufReader, BufWriter, Seek};

/// The most streams that are read at once.
pub(super) const FAN_IN: usize = 32;
pub(super) const FILE_BUFFER_BYTES: usize = 64 << 10;

/// The lines of sorted streams, in order.
pub(super) struct Merge<'a> {
    order: Order,
    unstarted: Vec<Source<'a>>,
    heap: BinaryHeap<Head<'a>>,
}

struct Head<'a> {
    source: Source<'a>,
    key_length: usize,
}

impl<'a> Merge<'a> {
    pub fn new(order: Order, sources: Vec<Source<'a>>) -> Merge<'a> {
        Merge { order, unstarted: sources, heap: BinaryHeap::new() }
    }
}

/// Merges any number of streams, which are opened only when they are read. If there are many,
/// groups of them are first merged into temporary files.
pub fn merge_all<'a>(
    mut sources: impl ExactSizeIterator<Item = io::Result<Source<'a>>>,
    order: Order,
    environment: &Environment,
) -> io::Result<Source<'a>> {
    if sources.len() <= FAN_IN {
        return Ok(Box::new(Merge::new(order, sources.collect::<io::Result<_>>()?)));
    }
    let mut merged: Vec<io::Result<Source>> = Vec::new();
    while sources.len() > 0 {
        let group = sources.by_ref().take(FAN_IN).collect::<io::Result<_>>()?;
        let file = tempfile::tempfile_in(&environment.spill_directory)?;
        let mut out = BufWriter::with_capacity(FILE_BUFFER_BYTES, file);
        Merge::new(order, group).drain(&mut |line| {
            environment.control.check()?;
            write_line(&mut out, line)
        })?;
        let mut file = out.into_inner()?;
        file.rewind()?;
        merged
            .push(Ok(Box::new(LineReader::new(BufReader::with_capacity(FILE_BUFFER_BYTES, file)))));
    }
    merge_all(merged.into_iter(), order, environment)
}

impl Lines for Merge<'_> {
    fn advance(&mut self) -> io::Result<bool> {
        if let Some(mut first) = self.heap.peek_mut() {
            if first.source.advance()? {
                first.key_length = self.order.key_length(first.source.line());
            } else {
                PeekMut::pop(first);
            }
        }
        while let Some(mut source) = self.unstarted.pop() {
            if source.advance()? {
                self.heap.push(Head { key_length: self.order.key_length(source.line()), source });
            }
        }
        Ok(!self.heap.is_empty())
    }

    fn line(&self) -> &[u8] {
        self.heap.peek().map_or(&[], |first| first.source.line())
    }
}

/// The least line is the greatest head, as the heap wants it.
impl Ord for Head<'_> {
    fn cmp(&self, other: &Self) -> Ordering {
        let own = self.source.line().split_at(self.key_length);
        other.source.line().split_at(other.key_length).cmp(&own)
    }
}

impl PartialOrd for Head<'_> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Head<'_> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Head<'_> {}
