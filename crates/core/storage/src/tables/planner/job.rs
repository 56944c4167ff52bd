//! A job, and how it is put together for a *window* of neighbouring runs and a range of keys.
//!
//! ```text
//!                 ├───── range ─────┤
//! run 9      ├──a───┤  ├─b─┤            a is merged; what it has before the range is written back
//! run 8                       ├─c─┤     c overlaps nothing, and moves into run 7 unread
//! run 7         ├───d────┤├e┤           the target: b, d and e are merged
//! ```
//!
//! Any window and any range make a valid job. Afterwards only the oldest run of the window has rows in
//! the range, and every other key is in the run where it was.

use super::columns::Ruler;
use super::{FileSizes, Situation, Sizes, Urgency};
use crate::tables::file::File;
use crate::tables::version::{Edit, Version};
use base::{Key, KeyRange};
use std::cell::OnceCell;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// A file, with the id of its run.
type Member = (u64, Arc<File>);

/// A change of the tables that the planner has chosen.
pub struct Job {
    /// The ids of the runs that it concerns, from the target up.
    runs: RangeInclusive<u64>,
    pub(in crate::tables) range: KeyRange,
    /// The files that it reads, by run, the newest first.
    pub(in crate::tables) merged: Vec<(u64, Vec<Arc<File>>)>,
    /// The files that are in the target run afterwards, as they are, in ascending order.
    pub(in crate::tables) kept: Vec<Member>,
    dropped: Vec<Member>,
    /// The file of the target run that it reads, if its only purpose is to compute that file's
    /// summary.
    pub(in crate::tables) surveyed: Option<Arc<File>>,
    /// The files with rows that its rows may hide.
    pub(in crate::tables) around: Version,
    pub(in crate::tables) target_sizes: FileSizes,
    pub(in crate::tables) upper_sizes: FileSizes,
    /// The bytes that it reads.
    pub(in crate::tables) cost: u64,
    /// About how many of those it does not write again.
    pub(in crate::tables) freed: u64,
    /// About how many bytes come from the upper runs into the target.
    pub(super) moved_down: u64,
}

impl Job {
    pub(in crate::tables) fn target(&self) -> u64 {
        *self.runs.start()
    }

    /// The free space that it needs before it releases any. It allows for garbage being
    /// overestimated.
    pub(in crate::tables) fn need(&self) -> u64 {
        self.cost - self.freed + self.freed / 8
    }

    /// The parts of these files of an upper run that lie outside the range.
    pub(in crate::tables) fn remainders<'a>(
        &self,
        files: &'a [Arc<File>],
    ) -> impl Iterator<Item = (&'a Arc<File>, KeyRange)> {
        let (start, end) = (self.range.start.clone(), self.range.end.clone());
        let before = files.first().filter(|file| file.first < start);
        let behind = files.last().zip(end).filter(|(file, end)| *end <= file.last);
        let before = before.map(|file| (file, KeyRange { start: Key::new(), end: Some(start) }));
        before.into_iter().chain(behind.map(|(file, start)| (file, KeyRange { start, end: None })))
    }

    /// The change that it makes, without the files that it has yet to write.
    pub(in crate::tables) fn edit_without_outputs(&self) -> Edit {
        let mut edit = Edit::default();
        self.members().for_each(|(run, file)| edit.remove(run, file));
        edit.add(self.target(), self.kept.iter().map(|(_, file)| file.clone()));
        edit
    }

    fn members(&self) -> impl Iterator<Item = (u64, &Arc<File>)> {
        let merged = self.merged.iter().flat_map(|(run, files)| files.iter().map(|it| (*run, it)));
        let unread = self.kept.iter().chain(&self.dropped).map(|(run, file)| (*run, file));
        merged.chain(unread).chain(self.surveyed.iter().map(|file| (self.target(), file)))
    }

    fn meets(&self, other: &Job) -> bool {
        self.runs.start() <= other.runs.end()
            && other.runs.start() <= self.runs.end()
            && !self.range.and(&other.range).is_empty()
    }
}

impl fmt::Debug for Job {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Job { runs, range, cost, freed, .. } = self;
        write!(f, "runs {runs:?} in {range:?}: reads {cost} bytes, frees {freed}")
    }
}

/// Makes jobs for one version in one situation.
pub(super) struct Builder<'a> {
    pub version: &'a Version,
    pub situation: &'a Situation<'a>,
    pub sizes: Sizes,
    /// The ids of the files that running jobs have.
    busy: BTreeSet<u64>,
    ruler: OnceCell<Ruler<'a>>,
}

impl<'a> Builder<'a> {
    pub fn new(version: &'a Version, situation: &'a Situation<'a>) -> Builder<'a> {
        let busy = situation.running.iter().flat_map(|job| job.members()).map(|(_, it)| it.id());
        let mut sizes = Sizes::of(situation.file_bytes_max, version.bytes());
        // A store that has shrunk, or comes from an earlier release, has larger files than usual. A job
        // rewrites those whole, which is worth it only together with the rows that hide theirs.
        let least = 4 * version.runs.iter().map(|run| run.largest).max().unwrap_or(0);
        (sizes.base_job, sizes.tier_job) = (sizes.base_job.max(least), sizes.tier_job.max(least));
        Builder { version, situation, sizes, busy: busy.collect(), ruler: OnceCell::new() }
    }

    pub fn is_busy(&self, file: &File) -> bool {
        self.busy.contains(&file.id())
    }

    pub fn ruler(&self) -> &Ruler<'a> {
        self.ruler.get_or_init(|| Ruler::new(self.version.runs.last().expect("there is a file")))
    }

    /// The bytes that a job may read: `usual`, or fewer on the last free thread.
    pub fn budget(&self, usual: u64) -> u64 {
        if self.situation.is_last_thread { usual.min(self.sizes.short_job) } else { usual }
    }

    /// Drops the files that have only dead data ids, if there are any.
    pub fn drop_dead(&self) -> Option<Job> {
        let runs = self.version.runs.iter().filter(|_| !self.situation.dead.is_empty());
        let files = runs.flat_map(|run| run.files.iter().map(|file| (run.id, file)));
        let dead = files.filter(|(_, file)| self.is_dead(file) && !self.is_busy(file));
        let dropped = Vec::from_iter(dead.map(|(run, file)| (run, file.clone())));
        (!dropped.is_empty()).then(|| Job { dropped, ..self.empty(0..=0) })
    }

    /// Reads a file whose summary is a guess, if there is one.
    pub fn survey(&self) -> Option<Job> {
        self.version.runs.iter().filter(|run| run.has_guesses).find_map(|run| {
            let file =
                run.files.iter().find(|file| file.summary.is_guess && !self.is_busy(file))?;
            Some(Job { surveyed: Some(file.clone()), ..self.empty(run.id..=run.id) })
        })
    }

    /// The range from the first to the last key of a window's newer runs.
    pub fn extent_of_newer(&self, window: &RangeInclusive<usize>) -> KeyRange {
        let newer = &self.version.runs[*window.start()..*window.end()];
        let first = newer.iter().map(|run| &run.files[0].first).min();
        let last = newer.iter().filter_map(|run| run.files.last()).max_by_key(|file| &file.last);
        let (first, last) = first.zip(last).expect("a window has several runs");
        KeyRange { start: first.clone(), end: last.extent().end }
    }

    /// The jobs that would take the newer runs of a window into the oldest, from the lowest keys on.
    pub fn pieces(&self, window: RangeInclusive<usize>) -> impl Iterator<Item = Job> {
        let mut rest = self.extent_of_newer(&window);
        std::iter::from_fn(move || {
            // A piece begins at a key of the newer runs, unless one of their files spans its start.
            let newer = self.version.runs[*window.start()..*window.end()].iter();
            let first =
                newer.filter_map(|run| Some(&run.overlapping(&rest).first()?.first)).min()?;
            rest.start = first.max(&rest.start).clone();
            let job = Some(&rest)
                .filter(|it| !it.is_empty())
                .and_then(|it| self.piece(window.clone(), it))?;
            rest.start = job.range.end.clone().expect("the extent has an end");
            Some(job)
        })
    }

    /// The job for as much of a range, from its start on, as the budget and the room allow.
    pub fn piece(&self, window: RangeInclusive<usize>, range: &KeyRange) -> Option<Job> {
        let is_into_base = window.end() + 1 == self.version.runs.len();
        // The size of the chosen columns did not include the parts of upper files that extend
        // beyond them.
        let usual = if is_into_base { self.sizes.base_job * 3 / 2 } else { self.sizes.tier_job };
        let mut budget = self.budget(usual);
        loop {
            let (range, is_shortest) = self.shorten(window.clone(), range, budget);
            let job = self.job(window.clone(), range);
            if job.need() <= self.situation.room {
                return self.may_run(&job).then_some(job);
            }
            budget = budget.min(job.cost) / 2;
            if is_shortest {
                return None;
            }
        }
    }

    /// Ends a range where its files reach a budget. Also returns whether it could not end earlier.
    fn shorten(
        &self,
        window: RangeInclusive<usize>,
        range: &KeyRange,
        budget: u64,
    ) -> (KeyRange, bool) {
        let mut rests =
            Vec::from_iter(self.version.runs[window].iter().map(|it| it.overlapping(range)));
        let head =
            |at: usize, rest: &[&'a [Arc<File>]]| Some(Reverse((&rest[at].first()?.first, at)));
        let mut heads = BinaryHeap::from_iter((0..rests.len()).filter_map(|at| head(at, &rests)));
        // The files come in the order of their first keys, up to the first possible end that
        // exceeds the budget.
        let (mut bytes, mut ends) = (0, Vec::new());
        while let Some(Reverse((first, at))) = heads.pop() {
            if *first > range.start && bytes > 0 {
                ends.push((first, bytes, at + 1 == rests.len()));
                if bytes > budget {
                    break;
                }
            }
            bytes += rests[at].split_off_first().expect("it has a head").bytes;
            heads.extend(head(at, &rests));
        }
        if bytes <= budget || ends.is_empty() {
            return (range.clone(), ends.is_empty());
        }
        let fitting = &ends[..ends.partition_point(|(_, bytes, _)| *bytes <= budget).max(1)];
        // An end between two files of the target leaves none of them half done.
        let aligned =
            fitting.iter().rfind(|(_, bytes, is_target)| *is_target && 2 * bytes >= budget);
        let (end, ..) = aligned.unwrap_or(&fitting[fitting.len() - 1]);
        (KeyRange { start: range.start.clone(), end: Some(Key::clone(end)) }, *end == ends[0].0)
    }

    fn may_run(&self, job: &Job) -> bool {
        let held = job.merged.iter().flat_map(|(_, files)| files);
        let held = held.filter(|file| self.situation.held.contains(&file.id())).map(|it| it.bytes);
        let takes_space = held.sum::<u64>() > job.freed + self.sizes.negligible / 4;
        let is_hindered = self.situation.urgency == Urgency::Full && takes_space
            || job.members().any(|(_, file)| self.is_busy(file))
            || self.situation.running.iter().any(|running| running.meets(job));
        !is_hindered
    }

    /// The job for a whole range.
    pub fn job(&self, window: RangeInclusive<usize>, range: KeyRange) -> Job {
        let is_into_base = window.end() + 1 == self.version.runs.len();
        let runs = &self.version.runs[window];
        let mut job = Job { range, ..self.empty(runs[runs.len() - 1].id..=runs[0].id) };
        if is_into_base {
            job.target_sizes = self.sizes.base_files;
        }
        let mut members = Vec::new();
        for run in runs {
            let is_member =
                |file: &&Arc<File>| run.id == job.target() || file.may_have_some(&job.range);
            let files = run.overlapping(&job.range).iter().filter(is_member);
            members.extend(files.map(|file| (run.id, file.clone())));
        }
        (job.dropped, members) = members.into_iter().partition(|(_, file)| self.is_dead(file));
        members.sort_by(|one, other| one.1.first.cmp(&other.1.first));
        let (mut merged, mut reach) = (BTreeMap::<_, Vec<_>>::new(), None::<&Key>);
        // A target file that spans the range without having rows in it must be split. It does not
        // force the other files to be rewritten.
        if members.len() > 1 && !members[0].1.may_have_some(&job.range) {
            let (run, file) = members.remove(0);
            job.cost += file.bytes;
            merged.insert(Reverse(run), vec![file]);
        }
        for (at, (run, file)) in members.iter().enumerate() {
            let is_alone = reach.is_none_or(|reach| *reach < file.first)
                && members.get(at + 1).is_none_or(|(_, next)| file.last < next.first);
            reach = reach.max(Some(&file.last));
            let (bytes, garbage) = self.weigh(file, &job.range, is_into_base);
            let is_upper = *run != job.target();
            job.moved_down += if is_upper { bytes } else { 0 };
            let is_small = file.summary.row_bytes < job.target_sizes.at_data_id / 2;
            let stays_whole = !is_upper || file.is_inside(&job.range);
            if is_alone && stays_whole && garbage == 0 && !is_small {
                job.kept.push((*run, file.clone()));
            } else {
                (job.cost, job.freed) = (job.cost + file.bytes, job.freed + garbage);
                merged.entry(Reverse(*run)).or_default().push(file.clone());
            }
        }
        job.freed = job.freed.min(job.cost);
        job.merged = merged.into_iter().map(|(Reverse(run), files)| (run, files)).collect();
        job
    }

    /// About the bytes that a file has in a range, and the garbage that a merge frees for them.
    fn weigh(&self, file: &File, range: &KeyRange, is_into_base: bool) -> (u64, u64) {
        let (parts, is_inside) = (file.parts_in(range), file.is_inside(range));
        let (mut bytes, mut garbage) = (0, 0);
        for at in parts.clone() {
            let part = file.summary.parts[at];
            let is_whole = is_inside || at != parts.start && at + 1 != parts.end;
            let share = if is_whole { 1.0 } else { self.ruler().share(file, at, range) };
            let share_of = |bytes: u64| (bytes as f64 * share).ceil() as u64;
            bytes += share_of(part.bytes);
            garbage += match self.situation.dead.contains(&part.id) && !file.summary.is_guess {
                true => part.bytes,
                false if is_into_base => share_of(part.garbage),
                false => 0,
            };
        }
        (bytes, garbage)
    }

    fn is_dead(&self, file: &File) -> bool {
        let dead = self.situation.dead;
        !file.summary.is_guess && file.summary.parts.iter().all(|part| dead.contains(&part.id))
    }

    /// A job that does nothing, and conflicts with no other.
    fn empty(&self, runs: RangeInclusive<u64>) -> Job {
        Job {
            runs,
            range: KeyRange { start: Key::new(), end: Some(Key::new()) },
            merged: Vec::new(),
            kept: Vec::new(),
            dropped: Vec::new(),
            surveyed: None,
            around: Version::default(),
            target_sizes: self.sizes.upper_files,
            upper_sizes: self.sizes.upper_files,
            cost: 0,
            freed: 0,
            moved_down: 0,
        }
    }

    /// Adds to a chosen job the files in which it may have to look up keys.
    pub fn complete(&self, job: Job) -> Job {
        let read = job.merged.iter().flat_map(|(_, files)| files).chain(&job.surveyed);
        let extents = Vec::from_iter(read.map(|file| file.extent()));
        Job { around: self.version.only(&extents), ..job }
    }
}
