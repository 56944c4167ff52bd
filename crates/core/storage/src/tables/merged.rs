//! Merges the rows of several sorted runs into one sequence.

use super::file::{Row, Rows};
use super::{Direction, TablesError};
use base::Key;

/// The newest row or tombstone of each key.
pub(super) struct Merged<'a> {
    /// The newest run first.
    sources: Vec<Rows<'a>>,
    direction: Direction,
    /// The next row of each source that has one, with the source's position. The last is read next.
    heads: Vec<(Row, usize)>,
    /// The sources whose next row is not among the heads yet.
    behind: Vec<usize>,
    previous: Option<Key>,
}

impl<'a> Merged<'a> {
    /// The sources come newest first. None is read before its row is needed.
    pub fn new(sources: impl Iterator<Item = Rows<'a>>, direction: Direction) -> Merged<'a> {
        let sources = Vec::from_iter(sources);
        let (heads, behind) = (Vec::with_capacity(sources.len()), (0..sources.len()).collect());
        Merged { sources, direction, heads, behind, previous: None }
    }

    fn next_row(&mut self) -> Result<Option<Row>, TablesError> {
        loop {
            while let Some(source) = self.behind.pop() {
                if let Some(row) = self.sources[source].next() {
                    self.insert(row?, source);
                }
            }
            let Some((row, source)) = self.heads.pop() else { return Ok(None) };
            self.behind.push(source);
            if self.previous.as_ref() != Some(&row.key) {
                self.previous = Some(row.key.clone());
                return Ok(Some(row));
            }
        }
    }

    /// Most rows come from the largest run, one after the other, so the search begins at the end.
    fn insert(&mut self, row: Row, source: usize) {
        let is_read_later = |(head, of): &(Row, usize)| {
            let order = match self.direction {
                Direction::Forward => head.key.cmp(&row.key),
                Direction::Backward => row.key.cmp(&head.key),
            };
            order.then(of.cmp(&source)).is_gt()
        };
        let at = match self.heads.last().is_none_or(is_read_later) {
            true => self.heads.len(),
            false => self.heads.partition_point(is_read_later),
        };
        self.heads.insert(at, (row, source));
    }
}

impl Iterator for Merged<'_> {
    type Item = Result<Row, TablesError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.next_row().transpose()
    }
}
