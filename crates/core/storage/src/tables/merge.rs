//! Carries out a [`Job`] of the planner: reads its files, and writes the new ones.

use super::file::{File, Rows};
use super::merged::Merged;
use super::output::{Destination, Draft};
use super::planner::Job;
use super::summary::Tally;
use super::version::{Edit, SortedRun};
use super::{Direction, TablesError};
use base::{Key, KeyRange};
use std::collections::BTreeSet;
use std::sync::Arc;

/// With more runs than this, a merge shares the open files of the block cache instead of opening
/// them itself. A store of release 0.3.0 can have a run for each second of a day.
const OWN_FILES_MAX: usize = 32;

/// Writes the files of a job, and returns the change that publishes them.
pub(super) fn run(job: &Job, dead: &BTreeSet<u64>, draft: &mut Draft) -> Result<Edit, TablesError> {
    let (mut edit, target) = (job.edit_without_outputs(), job.target());
    let fences = Vec::from_iter(job.kept.iter().map(|(_, file)| file.first.clone()));
    let (older, sizes) = (job.around.older_than(target), job.target_sizes);
    let sources = job.merged.iter().map(|(run, files)| {
        // What the target run has outside the range stays in that run, so it needs no file of its own.
        let range = if *run == target { KeyRange::all() } else { job.range.clone() };
        read(files, range, job.merged.len() <= OWN_FILES_MAX)
    });
    let rows = Merged::new(sources, Direction::Forward);
    edit.add(target, draft.write(rows, &Destination { older, sizes, fences: &fences, dead })?);

    for (run, files) in job.merged.iter().filter(|(run, _)| *run != target) {
        let (older, sizes) = (job.around.older_than(*run), job.upper_sizes);
        for (file, rest) in job.remainders(files) {
            let rows = read(std::slice::from_ref(file), rest, true);
            let rows = Merged::new(std::iter::once(rows), Direction::Forward);
            edit.add(*run, draft.write(rows, &Destination { older, sizes, fences: &[], dead })?);
        }
    }
    Ok(edit)
}

/// Reads a file that lies above these runs, and returns it with its true summary.
pub(super) fn survey(file: &File, older: &[Arc<SortedRun>]) -> Result<File, TablesError> {
    let mut tally = Tally::new(older);
    Merged::new(std::iter::once(file.content.scan()), Direction::Forward)
        .try_for_each(|row| tally.add(&row?))?;
    Ok(tally.finish(file.clone()))
}

/// The rows that some files of one run have in a range.
fn read(files: &[Arc<File>], range: KeyRange, may_open: bool) -> Rows<'_> {
    Box::new(files.iter().flat_map(move |file| -> Rows {
        // Only a read through the cache can begin in the middle of a file.
        if !may_open || file.first < range.start {
            return file.content.range(&range, Direction::Forward);
        }
        let end = range.end.clone();
        let is_inside = move |key: &Key| end.as_ref().is_none_or(|end| key < end);
        let rows = file.content.scan();
        Box::new(rows.take_while(move |row| row.as_ref().map_or(true, |row| is_inside(&row.key))))
    }))
}
