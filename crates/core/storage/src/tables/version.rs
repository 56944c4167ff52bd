//! The files of the tables at one moment.
//!
//! A version is a stack of *sorted runs*. The files of a run do not overlap, and of two rows with one
//! key the row in the newer run counts. Each flush puts a run on top, and merges move rows down.
//! A version never changes, so a reader needs no lock: an [`Edit`] makes the next one, which shares
//! the runs that it leaves alone.

use super::file::{File, Released, Row, Rows};
use super::merged::Merged;
use super::{Direction, TablesError};
use base::KeyRange;
use lsm_tree::table::filter::standard_bloom::Builder;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// Files in ascending order that do not overlap.
pub(super) struct SortedRun {
    /// A newer run has a higher number. Numbers are not kept over a restart.
    pub id: u64,
    /// Never empty.
    pub files: Vec<Arc<File>>,
    /// The bytes before each file, followed by the total.
    offsets: Vec<u64>,
    pub garbage: u64,
    /// The bytes of its largest file.
    pub largest: u64,
    /// Whether the summary of some file is a guess.
    pub has_guesses: bool,
}

impl SortedRun {
    pub fn new(id: u64, files: Vec<Arc<File>>) -> SortedRun {
        let is_sorted = files.windows(2).all(|pair| pair[0].last < pair[1].first);
        assert!(is_sorted, "the files of run {id} overlap");
        let ends = files.iter().scan(0, |sum, file| {
            *sum += file.bytes;
            Some(*sum)
        });
        SortedRun {
            id,
            offsets: [0].into_iter().chain(ends).collect(),
            garbage: files.iter().map(|file| file.summary.garbage()).sum(),
            largest: files.iter().map(|file| file.bytes).max().unwrap_or(0),
            has_guesses: files.iter().any(|file| file.summary.is_guess),
            files,
        }
    }

    pub fn bytes(&self) -> u64 {
        self.offsets[self.files.len()]
    }

    /// The bytes of the files whose extents overlap a range.
    pub fn bytes_in(&self, range: &KeyRange) -> u64 {
        let positions = self.positions(range);
        self.offsets[positions.end] - self.offsets[positions.start]
    }

    /// The files whose extents overlap a range.
    pub fn overlapping(&self, range: &KeyRange) -> &[Arc<File>] {
        &self.files[self.positions(range)]
    }

    /// Whether it may have a row in a range.
    pub fn may_have_some(&self, range: &KeyRange) -> bool {
        self.overlapping(range).iter().any(|file| file.may_have_some(range))
    }

    fn positions(&self, range: &KeyRange) -> Range<usize> {
        let begins_inside =
            |file: &Arc<File>| range.end.as_ref().is_none_or(|end| file.first < *end);
        let end = self.files.partition_point(begins_inside);
        self.files.partition_point(|file| file.last < range.start).min(end)..end
    }

    /// The one file that may have a key.
    pub fn file_of(&self, key: &[u8]) -> Option<&Arc<File>> {
        let file = self.files.get(self.files.partition_point(|file| *file.last < *key))?;
        (*file.first <= *key && file.may_have(key)).then_some(file)
    }

    /// Its rows in a range, unless it is known to have none.
    fn range<'a>(&'a self, range: &'a KeyRange, direction: Direction) -> Option<Rows<'a>> {
        let files = self.overlapping(range);
        let rows = move |file: &'a Arc<File>| file.content.range(range, direction);
        match (files, direction) {
            ([], _) => None,
            ([only], _) => only.may_have_some(range).then(|| rows(only)),
            (_, Direction::Forward) => Some(Box::new(files.iter().flat_map(rows))),
            (_, Direction::Backward) => Some(Box::new(files.iter().rev().flat_map(rows))),
        }
    }
}

/// The newest row of a key in these runs, and its file.
pub(super) fn find<'a>(
    runs: &'a [Arc<SortedRun>],
    key: &[u8],
) -> Result<Option<(&'a File, Row)>, TablesError> {
    let hash = Builder::get_hash(key);
    for file in runs.iter().filter_map(|run| run.file_of(key)) {
        if let Some(row) = file.content.get(key, hash)? {
            return Ok(Some((file, row)));
        }
    }
    Ok(None)
}

/// A change of the files. A file that moves to another run is both removed and added.
#[derive(Default)]
pub(super) struct Edit {
    /// The ids of files, by run.
    pub removed: BTreeMap<u64, BTreeSet<u64>>,
    /// By run, which need not exist yet.
    pub added: BTreeMap<u64, Vec<Arc<File>>>,
}

impl Edit {
    pub fn remove(&mut self, run: u64, file: &File) {
        self.removed.entry(run).or_default().insert(file.id());
    }

    pub fn add(&mut self, run: u64, files: impl IntoIterator<Item = Arc<File>>) {
        self.added.entry(run).or_default().extend(files);
    }
}

/// See the [module](self).
#[derive(Clone, Default)]
pub(super) struct Version {
    /// The newest first.
    pub runs: Vec<Arc<SortedRun>>,
}

impl Version {
    pub fn files(&self) -> impl Iterator<Item = &Arc<File>> {
        self.runs.iter().flat_map(|run| &run.files)
    }

    pub fn bytes(&self) -> u64 {
        self.runs.iter().map(|run| run.bytes()).sum()
    }

    /// The runs that are older than the one with this id.
    pub fn older_than(&self, run: u64) -> &[Arc<SortedRun>] {
        &self.runs[self.runs.partition_point(|it| it.id >= run)..]
    }

    /// The newest row or tombstone of each key in a range.
    pub fn range<'a>(&'a self, range: &'a KeyRange, direction: Direction) -> Merged<'a> {
        Merged::new(self.runs.iter().filter_map(|run| run.range(range, direction)), direction)
    }

    pub fn edited(&self, edit: &Edit) -> Version {
        let mut runs = BTreeMap::from_iter(self.runs.iter().map(|run| (run.id, run.clone())));
        for id in BTreeSet::from_iter(edit.removed.keys().chain(edit.added.keys())) {
            let mut files = runs.remove(id).map(|run| run.files.clone()).unwrap_or_default();
            if let Some(removed) = edit.removed.get(id) {
                let before = files.len();
                files.retain(|file| !removed.contains(&file.id()));
                assert_eq!(before - files.len(), removed.len(), "run {id} lacks removed files");
            }
            files.extend(edit.added.get(id).into_iter().flatten().cloned());
            files.sort_by(|one, other| one.first.cmp(&other.first));
            if !files.is_empty() {
                runs.insert(*id, Arc::new(SortedRun::new(*id, files)));
            }
        }
        Version { runs: runs.into_values().rev().collect() }
    }

    /// Returns this version without the files that overlap none of these ranges.
    pub fn only(&self, ranges: &[KeyRange]) -> Version {
        let part = |run: &Arc<SortedRun>| {
            let positions = BTreeSet::from_iter(ranges.iter().flat_map(|it| run.positions(it)));
            let files = Vec::from_iter(positions.into_iter().map(|at| run.files[at].clone()));
            (!files.is_empty()).then(|| Arc::new(SortedRun::new(run.id, files)))
        };
        Version { runs: self.runs.iter().filter_map(part).collect() }
    }

    /// Returns this version with only the files that these ranges need. Reading any other file
    /// fails.
    pub fn released(&self, ranges: &[KeyRange]) -> Version {
        let release = |run: &Arc<SortedRun>| {
            let mut is_read = vec![false; run.files.len()];
            for range in ranges {
                run.positions(range)
                    .for_each(|at| is_read[at] |= run.files[at].may_have_some(range));
            }
            let file = |(file, is_read): (&Arc<File>, bool)| match is_read || is_released(file) {
                true => file.clone(),
                false => {
                    let content = Arc::new(Released(file.id()));
                    Arc::new(File { content, rows: 0, ..File::clone(file) })
                }
            };
            Arc::new(SortedRun::new(run.id, run.files.iter().zip(is_read).map(file).collect()))
        };
        Version { runs: self.runs.iter().map(release).collect() }
    }

    /// The ids of the files that it keeps on the disk.
    pub fn held(&self) -> impl Iterator<Item = u64> {
        self.files().filter(|file| !is_released(file)).map(|file| file.id())
    }
}

/// Only a released file has no rows.
fn is_released(file: &File) -> bool {
    file.rows == 0
}
