//! Writes the rows of a flush or a merge into files.
//!
//! Rows of dead data ids are left out, and so are tombstones whose key no older run can have. A
//! file ends when it is large enough, and earlier at a new data id, so that most files belong to
//! one replica and can be deleted with it.

use super::TablesError;
use super::file::{File, Row, id_of};
use super::medium::{FileWriter, Medium};
use super::planner::FileSizes;
use super::summary::Tally;
use super::version::SortedRun;
use base::Key;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// What all changes of one store share.
#[derive(Default)]
pub(super) struct Counters {
    pub next_file: AtomicU64,
    /// The bytes of the rows that are written and not published yet.
    pub unpublished_bytes: AtomicU64,
}

/// The new files of one change. Dropping it deletes them, unless they are [kept](Draft::keep).
pub(super) struct Draft<'a> {
    medium: &'a dyn Medium,
    counters: &'a Counters,
    created: Vec<u64>,
    row_bytes: u64,
    /// The size of the finished files.
    pub bytes: u64,
}

/// The run into which rows are written.
pub(super) struct Destination<'a> {
    /// The runs that are older than it.
    pub older: &'a [Arc<SortedRun>],
    pub sizes: FileSizes,
    /// No file has keys on both sides of one of these. They are in ascending order.
    pub fences: &'a [Key],
    pub dead: &'a BTreeSet<u64>,
}

impl Destination<'_> {
    fn needs(&self, row: &Row) -> bool {
        let hides_something = || self.older.iter().any(|run| run.file_of(&row.key).is_some());
        !self.dead.contains(&id_of(&row.key)) && (row.value.is_some() || hides_something())
    }
}

/// The file that is being written.
struct Open<'a> {
    writer: Box<dyn FileWriter + 'a>,
    row_bytes: u64,
    last_id: u64,
    /// Whether an earlier file has begun with that id.
    continues_id: bool,
    /// The first fence after its first row.
    fence: Option<Key>,
}

impl Open<'_> {
    fn ends_before(&self, key: &Key, sizes: FileSizes) -> bool {
        self.row_bytes >= sizes.usual
            || id_of(key) != self.last_id
                && (self.continues_id || self.row_bytes >= sizes.at_data_id)
            || self.fence.as_ref().is_some_and(|fence| fence <= key)
    }
}

impl<'a> Draft<'a> {
    pub fn new(medium: &'a dyn Medium, counters: &'a Counters) -> Draft<'a> {
        Draft { medium, counters, created: Vec::new(), row_bytes: 0, bytes: 0 }
    }

    /// Writes rows that come in strictly ascending order, and returns their files.
    pub fn write(
        &mut self,
        rows: impl Iterator<Item = Result<Row, TablesError>>,
        to: &Destination,
    ) -> Result<Vec<Arc<File>>, TablesError> {
        let (mut tally, mut files, mut open) = (Tally::new(to.older), Vec::new(), None::<Open>);
        for row in rows {
            let row = row?;
            if !to.needs(&row) {
                continue;
            }
            if let Some(full) = open.take_if(|open| open.ends_before(&row.key, to.sizes)) {
                files.push(self.finish(full, &mut tally)?);
            }
            let file = match &mut open {
                Some(file) => file,
                none => none.insert(self.begin(&row.key, files.last(), to)?),
            };
            tally.add(&row)?;
            file.row_bytes += row.bytes();
            file.last_id = id_of(&row.key);
            self.row_bytes += row.bytes();
            self.counters.unpublished_bytes.fetch_add(row.bytes(), Ordering::Relaxed);
            file.writer.write(row)?;
        }
        if let Some(last) = open {
            files.push(self.finish(last, &mut tally)?);
        }
        Ok(files)
    }

    /// Keeps the files, because a manifest lists them or may list them.
    pub fn keep(&mut self) {
        self.created.clear();
    }

    fn begin(
        &mut self,
        first: &Key,
        previous: Option<&Arc<File>>,
        to: &Destination,
    ) -> Result<Open<'a>, TablesError> {
        let id = self.counters.next_file.fetch_add(1, Ordering::Relaxed);
        self.created.push(id);
        let fence = to.fences.get(to.fences.partition_point(|fence| fence <= first)).cloned();
        let continues_id = previous.is_some_and(|file| id_of(&file.first) == id_of(first));
        let writer = self.medium.create(id)?;
        Ok(Open { writer, row_bytes: 0, last_id: id_of(first), continues_id, fence })
    }

    fn finish(&mut self, open: Open, tally: &mut Tally) -> Result<Arc<File>, TablesError> {
        let file = tally.finish(open.writer.finish()?);
        self.bytes += file.bytes;
        Ok(Arc::new(file))
    }
}

impl Drop for Draft<'_> {
    fn drop(&mut self) {
        self.created.iter().for_each(|id| self.medium.remove(*id));
        self.counters.unpublished_bytes.fetch_sub(self.row_bytes, Ordering::Relaxed);
    }
}
