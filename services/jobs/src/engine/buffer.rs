//! Sorting lines in memory.
//!
//! Comparing two lines costs two cache misses, so the sort compares *digits*, which lie in the
//! entries: seven bytes of a line, and a byte that says how many of them there are or that more
//! follow. Entries with equal digits load their next digits and are sorted again.

use super::{Lines, Order, Source};
use std::io;

const DIGIT_BYTES: usize = 7;
/// The last byte of a digit after which the key, or the rest, goes on.
const MORE: u8 = 8;
/// Lines that agree in so many digits are compared whole.
const DIGITS_MAX: usize = 32;

/// Lines by partition. It holds less than 4 GiB.
#[derive(Debug)]
pub struct Buffer {
    order: Order,
    bytes: Vec<u8>,
    partitions: Vec<Vec<Entry>>,
    lines: usize,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    digit: u64,
    start: u32,
    length: u32,
}

/// Where a digit begins.
#[derive(Clone, Copy)]
struct Position {
    offset: usize,
    /// Whether it is in a key that a tab ends.
    in_key: bool,
}

impl Buffer {
    /// Reserves room for `capacity` bytes, because growing would leave the smaller copies behind.
    /// Pages that are never written take no memory.
    pub fn new(order: Order, partitions: u32, capacity: usize) -> Buffer {
        let partitions = vec![Vec::new(); partitions as usize];
        Buffer { order, bytes: Vec::with_capacity(capacity), partitions, lines: 0 }
    }

    /// How much memory its lines take.
    pub fn held(&self) -> usize {
        self.bytes.len() + self.lines * size_of::<Entry>()
    }

    pub fn push(&mut self, partition: u32, line: &[u8]) {
        let (start, length) = (self.bytes.len() as u32, line.len() as u32);
        let digit = Position::first(self.order).digit(line);
        self.partitions[partition as usize].push(Entry { digit, start, length });
        self.bytes.extend_from_slice(line);
        self.lines += 1;
    }

    pub fn sort(&mut self) {
        let mut partitions = std::mem::take(&mut self.partitions);
        for entries in &mut partitions {
            self.sort_from(entries, Position::first(self.order), DIGITS_MAX);
        }
        self.partitions = partitions;
    }

    pub fn partition(&self, partition: u32) -> Source<'_> {
        let entries = self.partitions[partition as usize].iter();
        Box::new(Cursor { bytes: &self.bytes, entries, line: &[] })
    }

    /// The entries are freed, because the next lines may go to other partitions.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.partitions.fill_with(Vec::new);
        self.lines = 0;
    }

    /// The lines are equal before `position`, and the entries hold their digits there.
    fn sort_from(&self, entries: &mut [Entry], position: Position, digits_left: usize) {
        entries.sort_unstable_by_key(|entry| entry.digit);
        let groups = entries.chunk_by_mut(|one, other| one.digit == other.digit);
        for group in groups.filter(|group| group.len() > 1) {
            let Some(next) = position.after(group[0].digit) else { continue };
            if digits_left == 0 {
                group.sort_unstable_by_key(|entry| self.order.split(entry.line(&self.bytes)));
                continue;
            }
            group.iter_mut().for_each(|entry| entry.digit = next.digit(entry.line(&self.bytes)));
            self.sort_from(group, next, digits_left - 1);
        }
    }
}

impl Position {
    fn first(order: Order) -> Position {
        Position { offset: 0, in_key: order == Order::Key }
    }

    fn digit(self, line: &[u8]) -> u64 {
        let rest = &line[self.offset..];
        let bytes = rest.first_chunk::<8>().copied().unwrap_or_else(|| {
            let mut padded = [0; 8];
            padded[..rest.len()].copy_from_slice(rest);
            padded
        });
        let tab = self.in_key.then(|| bytes.iter().position(|byte| *byte == b'\t')).flatten();
        let length = tab.unwrap_or(rest.len().min(MORE.into()));
        u64::from_be_bytes(bytes) & !(u64::MAX >> (8 * length.min(DIGIT_BYTES))) | length as u64
    }

    /// Where the next digit begins, unless this one ends its line.
    fn after(self, digit: u64) -> Option<Position> {
        match digit as u8 {
            MORE => Some(Position { offset: self.offset + DIGIT_BYTES, ..self }),
            length => {
                let offset = self.offset + usize::from(length);
                self.in_key.then_some(Position { offset, in_key: false })
            }
        }
    }
}

impl Entry {
    fn line<'a>(&self, bytes: &'a [u8]) -> &'a [u8] {
        &bytes[self.start as usize..][..self.length as usize]
    }
}

struct Cursor<'a> {
    bytes: &'a [u8],
    entries: std::slice::Iter<'a, Entry>,
    line: &'a [u8],
}

impl Lines for Cursor<'_> {
    fn advance(&mut self) -> io::Result<bool> {
        Ok(self.entries.next().inspect(|entry| self.line = entry.line(self.bytes)).is_some())
    }

    fn line(&self) -> &[u8] {
        self.line
    }
}
