//! A list of rows with access by position, which moves to a temporary file when memory is short.

use std::collections::VecDeque;
use std::sync::Arc;

use sql_types::{Result, Value};

use super::memory::{Memory, Reservation, row_bytes};
use super::spill::{self, SpillFile};

const PAGE_BYTES: u64 = 32 << 10;
/// Enough for the current row and both edges of several frames.
const PAGES_CACHED: usize = 16;

pub(super) type Row = Arc<Vec<Value>>;

pub(super) struct PagedRows {
    user: &'static str,
    /// The rows that follow those in the file.
    tail: Vec<Row>,
    reservation: Reservation,
    file: Option<SpillFile>,
    rows_in_file: usize,
    /// The position of each page's first row, and the page's offset.
    pages: Vec<(usize, u64)>,
    /// Pages by their number, the last used one first.
    cached: VecDeque<(usize, Vec<Row>)>,
}

impl PagedRows {
    /// `user` says what needs the memory.
    pub fn new(memory: &Memory, user: &'static str) -> PagedRows {
        let (tail, file, rows_in_file, pages, cached) = Default::default();
        PagedRows { user, tail, reservation: memory.reserve(), file, rows_in_file, pages, cached }
    }

    pub fn len(&self) -> usize {
        self.rows_in_file + self.tail.len()
    }

    pub fn push(&mut self, row: Vec<Value>) -> Result<()> {
        let is_full = self.reservation.grow(row_bytes(&[], &row), self.user)?;
        self.tail.push(Arc::new(row));
        if is_full { self.spill() } else { Ok(()) }
    }

    pub fn get(&mut self, position: usize) -> Result<Row> {
        if let Some(position) = position.checked_sub(self.rows_in_file) {
            return Ok(self.tail[position].clone());
        }
        let number = self.pages.partition_point(|(first, _)| *first <= position) - 1;
        let found = self.cached.iter().position(|(cached, _)| *cached == number);
        let page = match found.and_then(|at| self.cached.remove(at)) {
            Some((_, page)) => page,
            None => self.read(number)?,
        };
        let row = page[position - self.pages[number].0].clone();
        self.cached.truncate(PAGES_CACHED - 1);
        self.cached.push_front((number, page));
        Ok(row)
    }

    fn spill(&mut self) -> Result<()> {
        let file = SpillFile::get_or_create(&mut self.file, &self.reservation.memory)?;
        let mut page_end = 0;
        for row in self.tail.drain(..) {
            if file.end() >= page_end {
                self.pages.push((self.rows_in_file, file.end()));
                page_end = file.end() + PAGE_BYTES;
            }
            file.append(&[], &row)?;
            self.rows_in_file += 1;
        }
        self.reservation.release();
        file.flush()
    }

    fn read(&self, number: usize) -> Result<Vec<Row>> {
        let file = self.file.as_ref().expect("a page lies in the file");
        let end = self.pages.get(number + 1).map_or(file.end(), |(_, offset)| *offset);
        let (mut reader, mut rows) = (file.read(self.pages[number].1..end, usize::MAX), Vec::new());
        while let Some((_, values)) = reader.next()? {
            rows.push(Arc::new(spill::decode(&values)?));
        }
        Ok(rows)
    }
}
