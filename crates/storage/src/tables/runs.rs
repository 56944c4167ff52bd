//! The files of one generation, and reads of their ranges.
//!
//! The range reads of `lsm-tree` hide tombstones, and with them what a read costs. These merge the
//! same files with the same iterators, and show them.

use super::{Direction, Visitor};
use base::KeyRange;
use lsm_tree::merge::Merger;
use lsm_tree::mvcc_stream::MvccStream;
use lsm_tree::{AbstractTree, AnyTree, BoxedIterator, Error, Slice, Table};
use std::ops::Bound;

/// Sorted runs of files, the newest first. The files stay on the disk while this exists.
pub(super) struct Runs(Vec<Vec<Table>>);

impl Runs {
    /// The files that the tree has now.
    pub fn of(tree: &AnyTree) -> Runs {
        let version = tree.current_version();
        let runs = version.iter_levels().flat_map(|level| level.iter());
        Runs(runs.map(|run| run.to_vec()).collect())
    }

    /// The ids of the files.
    pub fn ids(&self) -> impl Iterator<Item = u64> {
        self.0.iter().flatten().map(Table::id)
    }

    /// See [`Tables::scan`](super::Tables::scan). Returns how many tombstones it has passed.
    pub fn scan(
        &self,
        range: &KeyRange,
        direction: Direction,
        visit: Visitor<'_>,
    ) -> Result<u64, Error> {
        let start = Bound::Included(Slice::from(range.start.clone()));
        let end = range.end.clone().map_or(Bound::Unbounded, |end| Bound::Excluded(end.into()));
        let bounds = &(start, end);
        let files = self.0.iter().map(|run| overlapping(run, range)).filter(|it| !it.is_empty());
        let readers = files.map(|files| -> BoxedIterator {
            Box::new(files.iter().flat_map(|file| file.range(bounds.clone())))
        });
        let (mut rows, mut tombstones) = (MvccStream::new(Merger::new(readers.collect())), 0);
        while let Some(row) = match direction {
            Direction::Forward => rows.next(),
            Direction::Backward => rows.next_back(),
        } {
            let row = row?;
            let value = (!row.is_tombstone()).then(|| row.value.into());
            tombstones += u64::from(value.is_none());
            if !visit(&row.key.user_key.into(), value.as_ref()) {
                break;
            }
        }
        Ok(tombstones)
    }
}

impl std::fmt::Debug for Runs {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} runs", self.0.len())
    }
}

fn overlapping<'a>(run: &'a [Table], range: &KeyRange) -> &'a [Table] {
    let run = &run[run.partition_point(|file| **file.metadata.key_range.max() < *range.start)..];
    let begins_inside =
        |file: &Table| range.end.as_ref().is_none_or(|end| **file.metadata.key_range.min() < **end);
    &run[..run.partition_point(begins_inside)]
}
