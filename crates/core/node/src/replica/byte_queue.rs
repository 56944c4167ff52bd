//! Short byte strings that leave in the order in which they came, many to an allocation.
//!
//! With an allocation each, freeing the oldest would miss the processor's cache every time, and so
//! would the next use of that memory.

use std::collections::VecDeque;

const CHUNK_BYTES: usize = 4 << 10;

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct ByteQueue {
    chunks: VecDeque<Vec<u8>>,
    /// The number of the oldest chunk.
    first: u32,
}

/// Where a byte string lies.
#[derive(Clone, Copy, Debug)]
pub(super) struct Span {
    chunk: u32,
    start: u32,
    pub len: u32,
}

impl ByteQueue {
    /// Adds one string, which is given in two parts.
    pub fn push(&mut self, head: &[u8], tail: &[u8]) -> Span {
        let len = head.len() + tail.len();
        let chunk = match self.chunks.back_mut() {
            Some(last) if last.len() + len <= last.capacity() => last,
            _ => self.chunks.push_back_mut(Vec::with_capacity(len.max(CHUNK_BYTES))),
        };
        let start = chunk.len() as u32;
        chunk.extend_from_slice(head);
        chunk.extend_from_slice(tail);
        Span {
            chunk: self.first.wrapping_add(self.chunks.len() as u32 - 1),
            start,
            len: len as u32,
        }
    }

    pub fn get(&self, span: Span) -> &[u8] {
        let chunk = &self.chunks[span.chunk.wrapping_sub(self.first) as usize];
        &chunk[span.start as usize..][..span.len as usize]
    }

    /// Frees the strings before `oldest`, or all.
    pub fn keep_from(&mut self, oldest: Option<Span>) {
        let gone = oldest.map_or(self.chunks.len() as u32, |it| it.chunk.wrapping_sub(self.first));
        if gone > 0 {
            self.chunks.drain(..gone as usize);
            self.first = self.first.wrapping_add(gone);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strings_of_any_length_stay_until_they_are_freed() {
        let mut queue = ByteQueue { first: u32::MAX - 2, ..ByteQueue::default() };
        let mut kept = VecDeque::new();
        for length in (0..500).map(|number| number * number % 6_000) {
            let head = vec![length as u8; length];
            kept.push_back((queue.push(&head, b"tail"), [&head[..], b"tail"].concat()));
            kept.drain(..kept.len().saturating_sub(9));
            queue.keep_from(kept.front().map(|(span, _)| *span));
            assert!(kept.iter().all(|(span, bytes)| queue.get(*span) == bytes));
            assert!(queue.chunks.len() <= kept.len());
        }
        queue.keep_from(None);
        assert!(queue.chunks.is_empty());
    }
}
