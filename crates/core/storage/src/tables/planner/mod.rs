//! Decides what to merge next. It is a pure function of the files' metadata and a [`Situation`].
//!
//! # The shape
//!
//! The oldest run is the *base*, and has most of the data. The runs above it get smaller as they
//! get newer. This is the "lazy leveling" of Dostoevsky (Dayan and Idreos, 2018).
//!
//! ```text
//! flushes   ──────────────────────────────   up to four runs of 32 MiB
//! tier      ───────────────┤      ├───────   up to four of 160 MiB, and so on
//! tier      ───────────────┤      ├───────
//! base      ├──┤├──┤├──┤├──┤├─────┤├──┤├──┤  this column has just been merged
//! ```
//!
//! Every merge is one kind of [`Job`]: it moves a range of keys from some neighbouring runs into
//! the oldest of them. So a job can be as small as the free space demands, and jobs run side by
//! side.
//!
//! # The rules
//!
//! The first rule that finds a job wins.
//!
//! 1. Files that have only dead data ids are dropped unread.
//! 2. New files with keys that no older run can have go into the base unread. So a received replica
//!    and rows that are appended in order are written once.
//! 3. Five or more runs of similar size become one. This bounds the runs that a read visits, and
//!    writes each row once for every fivefold growth.
//! 4. A file of an earlier release is read once, to learn its summary.
//! 5. The [column](columns) with the most garbage for its size is merged into the base. The
//!    [`Urgency`] decides how much garbage justifies that. A column is also merged when the upper
//!    runs hold half of its bytes, or a quarter while the tables are idle.
//! 6. On a full disk where no such job fits, tombstones go down one run at a time.
//! 7. If there are too many runs all the same, the smallest neighbours are merged.

mod columns;
mod job;
#[cfg(test)]
mod terabyte;

pub use job::Job;

use super::Store;
use super::file::{File, id_of};
use super::summary::Part;
use super::version::{SortedRun, Version};
use base::KeyRange;
use columns::Columns;
use job::Builder;
use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

/// This many runs of similar size are merged into one.
const TIER_RUNS: usize = 5;
/// Runs are similar if their total size is this many times that of the largest. The first factor
/// applies to whole runs, and the second to the keys of one job.
const TIER_GROWTH: f64 = 3.5;
const PIECE_GROWTH: f64 = 2.5;
/// While writes go on, garbage may be one part in this many of the live data.
const GARBAGE_SHARE: u64 = 6;
/// A rule tries this many candidates for a job before it gives up.
const ATTEMPTS: usize = 8;
/// Writers are slowed once there are more runs than usual, and stopped at this many more.
const EXCESS_RUNS: u64 = 16;

/// How urgently garbage should be removed, which decides how much rewriting that may cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// Writes go on, and more garbage is about to come.
    Busy,
    /// Nothing has been flushed for a while, or space is getting short.
    Idle,
    /// A client has asked for the space, or reads keep passing tombstones.
    Purge,
    /// The disk is full.
    Full,
}

impl Urgency {
    /// The bytes that a job may rewrite for each byte that it frees.
    fn cost_per_byte(self) -> u64 {
        match self {
            Urgency::Busy => 2,
            Urgency::Idle => 8,
            Urgency::Purge => 64,
            Urgency::Full => 256,
        }
    }
}

/// What the planner knows besides the files.
pub(super) struct Situation<'a> {
    pub file_bytes_max: u64,
    pub urgency: Urgency,
    /// The space that the job may take before it releases any.
    pub room: u64,
    /// Whether the job would take the last free thread. It must then be short, so that the runs
    /// which flushes add meanwhile are merged soon.
    pub is_last_thread: bool,
    pub dead: &'a BTreeSet<u64>,
    pub running: Vec<&'a Job>,
    /// Files that readers keep, so that merging them frees nothing. It matters only on a full disk.
    pub held: BTreeSet<u64>,
}

impl<'a> Situation<'a> {
    /// For the only job of a store, which may take all free space.
    pub fn alone(store: &Store, urgency: Urgency, dead: &'a BTreeSet<u64>) -> Situation<'a> {
        Situation {
            file_bytes_max: store.options.file_bytes_max,
            urgency,
            room: store.medium.free_bytes(),
            is_last_thread: false,
            dead,
            running: Vec::new(),
            held: BTreeSet::new(),
        }
    }
}

/// Where files end, in bytes of their rows.
#[derive(Clone, Copy, Debug)]
pub(super) struct FileSizes {
    pub usual: u64,
    /// A file of at least this size ends at the next data id. A file below half of this size is
    /// worth rewriting.
    pub at_data_id: u64,
}

/// The sizes of files and jobs, which grow with the tables. A small store thus needs little space
/// for its merges, and a large one has few files.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sizes {
    base_files: FileSizes,
    /// A job rewrites the ends of the upper files that reach out of its range, so these are smaller.
    pub upper_files: FileSizes,
    /// The most that a job reads: the first for a merge into the base, the second for other merges.
    base_job: u64,
    tier_job: u64,
    /// The most that the job on the last free thread reads.
    short_job: u64,
    /// A tier with more bytes than this is also merged where its runs differ in size.
    long_merge: u64,
    /// Room for merging one file of the base.
    pub smallest_merge: u64,
    /// Rewriting this many bytes costs next to nothing.
    negligible: u64,
    /// Up to this much garbage causes no merge while writes go on.
    slack: u64,
}

impl Sizes {
    /// The sizes for tables of `tables_bytes`. The comments give the figures for files of at most
    /// 64 MiB.
    pub fn of(file_bytes_max: u64, tables_bytes: u64) -> Sizes {
        let smallest = (file_bytes_max / 32).max(1);
        // Files have 2 MiB for tables of up to 256 MiB, and 64 MiB for tables of 8 GiB or more.
        let base = (tables_bytes / 128).clamp(smallest, file_bytes_max);
        let upper = (base / 4).max(smallest);
        let at_data_id = (base / 8).max(smallest / 2);
        // At most 1 GiB.
        let job = (tables_bytes / 16).min(16 * file_bytes_max);
        Sizes {
            base_files: FileSizes { usual: base, at_data_id },
            upper_files: FileSizes { usual: upper, at_data_id },
            base_job: job.max(4 * base),
            tier_job: job.max(8 * upper),
            short_job: 4 * file_bytes_max,
            long_merge: 128 * file_bytes_max,
            smallest_merge: 4 * base,
            negligible: file_bytes_max / 64,
            slack: file_bytes_max / 4,
        }
    }
}

/// The next job, if one is worth its cost, fits into the free space and conflicts with no running
/// job.
pub(super) fn plan(version: &Version, situation: &Situation) -> Option<Job> {
    let builder = Builder::new(version, situation);
    builder
        .drop_dead()
        .or_else(|| move_to_base(&builder))
        .or_else(|| merge_tier(&builder))
        .or_else(|| builder.survey())
        .or_else(|| merge_into_base(&builder))
        .or_else(|| move_tombstones_down(&builder))
        .or_else(|| merge_smallest(&builder))
        .map(|job| builder.complete(job))
}

/// The cheapest single job that leaves at most `runs_left` runs, regardless of the free space.
pub(super) fn fold(version: &Version, situation: &Situation, runs_left: usize) -> Job {
    let window = smallest_window(version, version.runs.len() + 1 - runs_left);
    let builder = Builder::new(version, situation);
    builder.complete(builder.job(window, KeyRange::all()))
}

/// The estimated bytes that merging everything would free.
pub(super) fn garbage_bytes(version: &Version, dead: &BTreeSet<u64>) -> u64 {
    let garbage: u64 = match dead.is_empty() {
        true => version.runs.iter().map(|run| run.garbage).sum(),
        false => {
            let parts = version.files().flat_map(|file| &file.summary.parts);
            parts.map(|part| if dead.contains(&part.id) { part.bytes } else { part.garbage }).sum()
        }
    };
    garbage.min(version.bytes())
}

/// How far the merges lag behind the writes, from 0 to 100. At 100, writers must wait.
pub(super) fn debt_percent(version: &Version, file_bytes_max: u64) -> u8 {
    let (bytes, garbage) = (version.bytes(), garbage_bytes(version, &BTreeSet::new()));
    let (live, slack) = (bytes - garbage, Sizes::of(file_bytes_max, bytes).slack.max(1));
    let of_garbage = 100 * garbage.saturating_sub(live / 4 + 2 * slack) / (live / 4 + 4 * slack);
    let excess = version.runs.len().saturating_sub(usual_runs(bytes, file_bytes_max));
    of_garbage.max(100 * excess as u64 / EXCESS_RUNS).min(100) as u8
}

/// The most runs that tables of this size have while the merges keep up.
fn usual_runs(tables_bytes: u64, file_bytes_max: u64) -> usize {
    let tiers = (tables_bytes / file_bytes_max).max(1).ilog(TIER_RUNS as u64) as usize;
    (TIER_RUNS - 1) * tiers + 2 * TIER_RUNS
}

/// Rule 2. Only the newest runs are checked, since the planner runs after every flush.
fn move_to_base(builder: &Builder) -> Option<Job> {
    let runs = &builder.version.runs;
    let base = runs.len().checked_sub(1)?;
    (0..base.min(TIER_RUNS)).find_map(|at| {
        let is_fresh = |file: &Arc<File>| {
            let meets = |run: &Arc<SortedRun>| run.may_have_some(&file.extent());
            matches!(file.summary.parts[..], [Part { garbage: 0, .. }])
                && !runs[at + 1..].iter().any(meets)
        };
        let same_id = |one: &Arc<File>, next: &Arc<File>| id_of(&one.first) == id_of(&next.last);
        let mut stretches =
            runs[at].files.chunk_by(same_id).flat_map(|it| it.split(|it| !is_fresh(it)));
        stretches.find_map(|files| {
            let (first, last) = files.first().zip(files.last())?;
            let range = KeyRange { start: first.first.clone(), end: last.extent().end };
            // A file of the base that spans the range is split in two.
            let job = builder.piece(at..=base, &range)?;
            (job.moved_down >= builder.sizes.base_files.at_data_id && job.cost < job.moved_down)
                .then_some(job)
        })
    })
}

/// Rule 3. Only the keys that the newer runs cover are compared, so a merge that has begun at one end
/// goes on with the same runs, although these shrink and the oldest grows.
fn merge_tier(builder: &Builder) -> Option<Job> {
    let (runs, negligible) = (&builder.version.runs, builder.sizes.negligible);
    let sizes = |window: &RangeInclusive<usize>| {
        let range = builder.extent_of_newer(window);
        runs[window.clone()].iter().map(move |run| run.bytes_in(&range).max(negligible))
    };
    let is_tier = |window: &RangeInclusive<usize>| growth(sizes(window)) >= TIER_GROWTH;
    // Merges into the base leave holes, so runs that are alike on the whole need not be so in a piece.
    let is_even = |job: &Job| {
        let sizes = job.merged.iter().map(|(_, files)| files.iter().map(|file| file.bytes).sum());
        job.moved_down > 0
            && (job.cost <= TIER_RUNS as u64 * negligible || growth(sizes) >= PIECE_GROWTH)
    };
    let is_wide = |job: &Job| job.moved_down > 0 && 2 * job.moved_down >= job.cost;
    // Narrow pieces of many runs leave many small files, for which a full disk has no room.
    let is_good =
        |job: &Job| is_even(job) && (builder.situation.urgency != Urgency::Full || is_wide(job));
    (0..runs.len()).find_map(|newest| {
        // Longer windows would only make each piece narrower.
        let oldest = newest + TIER_RUNS - 1..runs.len().min(newest + 3 * TIER_RUNS);
        let mut windows = oldest.rev().map(|oldest| newest..=oldest).filter(is_tier);
        windows.find_map(|window| {
            // A long merge always meets holes, and would never end if it left those pieces behind.
            let is_long = sizes(&window).sum::<u64>() > builder.sizes.long_merge;
            builder.pieces(window).take(ATTEMPTS).find(|it| is_good(it) || is_long && is_wide(it))
        })
    })
}

/// How many times as large as the largest of them some runs become when they are merged.
fn growth(sizes: impl Iterator<Item = u64>) -> f64 {
    let (sum, largest) = sizes.fold((0, 1), |(sum, largest), size| (sum + size, size.max(largest)));
    sum as f64 / largest as f64
}

/// Rule 5.
fn merge_into_base(builder: &Builder) -> Option<Job> {
    let (version, situation, sizes) = (builder.version, builder.situation, builder.sizes);
    let base = version.runs.len().checked_sub(1)?;
    let garbage = garbage_bytes(version, situation.dead);
    let cost_per_byte = match situation.urgency {
        Urgency::Busy if garbage <= sizes.slack => 0,
        Urgency::Busy if garbage * GARBAGE_SHARE > version.bytes() - garbage => {
            Urgency::Idle.cost_per_byte()
        }
        urgency => urgency.cost_per_byte(),
    };
    let allowance = if situation.urgency == Urgency::Busy { 0 } else { sizes.negligible };
    // A job is worth its cost if this is at least 1.
    let score = |freed: u64, moved_down: u64, cost: u64| {
        let for_garbage = if freed > 0 { freed * cost_per_byte + allowance } else { 0 };
        let for_order = match situation.urgency {
            // Negligible amounts are left to rule 3.
            _ if moved_down <= sizes.negligible => 0,
            Urgency::Busy => 2 * moved_down,
            Urgency::Idle | Urgency::Purge => 4 * moved_down,
            Urgency::Full => 0,
        };
        for_garbage.max(for_order) as f64 / cost.max(1) as f64
    };
    let mut columns = Columns::of(builder, score);
    (0..ATTEMPTS).map_while(|_| columns.take_best()).find_map(|mut range| {
        loop {
            // Including the newest runs may cost more, in rewritten ends of their files, than it
            // gains.
            let jobs = (0..=base).filter_map(|newest| builder.piece(newest..=base, &range));
            let jobs = Vec::from_iter(jobs);
            let end = jobs.iter().filter_map(|job| job.range.end.clone()).min();
            let scored =
                jobs.into_iter().map(|job| (score(job.freed, job.moved_down, job.cost), job));
            let best = scored.reduce(|best, next| if next.0 > best.0 { next } else { best })?;
            if best.0 >= 1.0 {
                return Some(best.1);
            }
            // A column that is too large for one job can have its garbage further on.
            range.start = end.filter(|end| range.contains(end))?;
        }
    })
}

/// Rule 6. A step frees little by itself, but each one brings the tombstones nearer to their rows.
fn move_tombstones_down(builder: &Builder) -> Option<Job> {
    let (runs, situation) = (&builder.version.runs, builder.situation);
    let garbage = garbage_bytes(builder.version, situation.dead);
    let is_worth = garbage * Urgency::Full.cost_per_byte() >= builder.version.bytes();
    if situation.urgency != Urgency::Full || !is_worth {
        return None;
    }
    let files =
        runs.iter().enumerate().flat_map(|(at, run)| run.files.iter().map(move |it| (at, it)));
    let mut files = Vec::from_iter(files.filter(|(_, file)| file.tombstones > 0));
    files.sort_by_key(|(_, file)| std::cmp::Reverse(file.summary.garbage()));
    files.into_iter().take(ATTEMPTS).find_map(|(at, file)| {
        let range = file.extent();
        let next = (at + 1..runs.len()).find(|next| !runs[*next].overlapping(&range).is_empty())?;
        // Merges into the base are left to rule 5.
        builder.piece(at..=next, &range).filter(|_| next + 1 < runs.len())
    })
}

/// Rule 7.
fn merge_smallest(builder: &Builder) -> Option<Job> {
    let (version, situation) = (builder.version, builder.situation);
    let is_crowded = version.runs.len() > usual_runs(version.bytes(), situation.file_bytes_max);
    is_crowded.then(|| builder.pieces(smallest_window(version, 2)).next())?
}

/// The positions of the `count` neighbouring runs that have the fewest bytes.
fn smallest_window(version: &Version, count: usize) -> RangeInclusive<usize> {
    let bytes =
        |first: &usize| version.runs[*first..][..count].iter().map(|it| it.bytes()).sum::<u64>();
    let first = (0..=version.runs.len() - count).min_by_key(bytes).expect("there are that many");
    first..=first + count - 1
}
