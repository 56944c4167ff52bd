//! The planner on modelled files, for sizes that no test can write.
//!
//! Keys are points on a line that is divided among the data ids. A file has a random share of the keys
//! in its extent, which is its *density*. The base has all keys, and each flush overwrites some of them.
#![allow(clippy::disallowed_methods, clippy::disallowed_types, clippy::print_stdout)]

use super::*;
use crate::tables::file::{File, Listed, Released, id_of};
use crate::tables::summary::{Part, Summary};
use crate::tables::version::{Edit, SortedRun};
use base::Key;
use std::sync::Arc;
use std::time::{Duration, Instant};

const FILE_BYTES_MAX: u64 = 64 << 20;
const FLUSH_BYTES: u64 = 32 << 20;
const SHARD_BYTES: u64 = 256 << 20;

/// A position on the line counts the live bytes before it.
fn key(position: u64) -> Key {
    [1 + position / SHARD_BYTES, position % SHARD_BYTES].map(u64::to_be_bytes).concat().into()
}

/// The first position at or behind a key.
fn position(key: &[u8]) -> u64 {
    let offset = key.get(8..16).map_or(0, id_of) + u64::from(key.len() > 16);
    (id_of(key).max(1) - 1) * SHARD_BYTES + offset
}

/// From, to, and the density in between.
type Stretch = (u64, u64, f64);

fn stretch(file: &File, range: &KeyRange) -> Stretch {
    let (from, to) = (position(&file.first), position(&file.last) + 1);
    let end = range.end.as_ref().map_or(to, |end| position(end).min(to));
    (from.max(position(&range.start)), end, file.bytes as f64 / (to - from) as f64)
}

struct Model {
    version: Version,
    files: u64,
    written: u64,
}

impl Model {
    /// Writes the keys that some stretches have, and cuts the files as a merge does.
    fn write(
        &mut self,
        stretches: &[Stretch],
        sizes: FileSizes,
        fences: &[u64],
        is_base: bool,
    ) -> Vec<Arc<File>> {
        let mut points = BTreeSet::from_iter(stretches.iter().flat_map(|it| [it.0, it.1]));
        let (Some(&first), Some(&last)) = (points.first(), points.last()) else {
            return Vec::new();
        };
        points.extend(
            (first / SHARD_BYTES + 1..=last / SHARD_BYTES).map(|shard| shard * SHARD_BYTES),
        );
        let (mut files, mut open) = (Vec::new(), Vec::<(u64, u64, u64)>::new());
        for (mut from, to) in points.iter().copied().zip(points.iter().copied().skip(1)) {
            let covering = stretches.iter().filter(|it| it.0 <= from && to <= it.1);
            let density = 1.0 - covering.map(|it| 1.0 - it.2.min(1.0)).product::<f64>();
            while from < to && density > 0.0 {
                let mut bytes: u64 = open.iter().map(|piece| piece.2).sum();
                let is_fenced = |first| fences.iter().any(|fence| (first..=from).contains(fence));
                if bytes >= sizes.usual
                    || bytes >= sizes.at_data_id && from % SHARD_BYTES == 0
                    || open.first().is_some_and(|piece| is_fenced(piece.0))
                {
                    files.push(self.file(&std::mem::take(&mut open), is_base));
                    bytes = 0;
                }
                let end = to.min(from + ((sizes.usual - bytes) as f64 / density).ceil() as u64);
                open.push((from, end, ((end - from) as f64 * density).round().max(1.0) as u64));
                from = end;
            }
        }
        files.extend((!open.is_empty()).then(|| self.file(&open, is_base)));
        files
    }

    /// Each piece has its first position, its end and its bytes.
    fn file(&mut self, pieces: &[(u64, u64, u64)], is_base: bool) -> Arc<File> {
        let of_ids = pieces.chunk_by(|one, other| one.0 / SHARD_BYTES == other.0 / SHARD_BYTES);
        let part = |pieces: &[(u64, u64, u64)]| {
            let bytes = pieces.iter().map(|piece| piece.2).sum();
            Part {
                id: 1 + pieces[0].0 / SHARD_BYTES,
                bytes,
                garbage: if is_base { 0 } else { bytes },
            }
        };
        let bytes = pieces.iter().map(|piece| piece.2).sum();
        (self.files, self.written) = (self.files + 1, self.written + bytes);
        Arc::new(File {
            listed: Listed { id: self.files, ..Listed::default() },
            first: key(pieces[0].0),
            last: key(pieces[pieces.len() - 1].1 - 1),
            bytes,
            rows: 1,
            tombstones: 0,
            last_sequence: 0,
            summary: Summary {
                parts: of_ids.map(part).collect(),
                row_bytes: bytes,
                is_guess: false,
            },
            content: Arc::new(Released(self.files)),
        })
    }

    fn merge(&mut self, job: &Job) {
        let (mut edit, target, mut inside) = (job.edit_without_outputs(), job.target(), Vec::new());
        for (run, files) in &job.merged {
            let range = if *run == target { KeyRange::all() } else { job.range.clone() };
            inside.extend(files.iter().map(|file| stretch(file, &range)));
            for (file, rest) in job.remainders(files).filter(|_| *run != target) {
                edit.add(*run, self.write(&[stretch(file, &rest)], job.upper_sizes, &[], false));
            }
        }
        let fences = Vec::from_iter(job.kept.iter().map(|(_, file)| position(&file.first)));
        edit.add(target, self.write(&inside, job.target_sizes, &fences, target == 0));
        self.version = self.version.edited(&edit);
    }
}

#[derive(Debug, Default)]
struct Figures {
    written_per_byte: f64,
    space_per_live_byte: f64,
    runs_max: usize,
    files_max: usize,
    debt_max: u8,
    job_bytes_max: u64,
    decision_mean: Duration,
    decision_p99: Duration,
}

/// Overwrites `share` times the live bytes. What is written is counted in the second half, when the
/// merges into the base have reached a steady state.
fn overwrite(live_bytes: u64, share: f64) -> Figures {
    let mut model = Model { version: Version::default(), files: 0, written: 0 };
    let sizes = Sizes::of(FILE_BYTES_MAX, live_bytes);
    let base = model.write(&[(0, live_bytes, 1.0)], sizes.base_files, &[], true);
    model.version.runs.push(Arc::new(SortedRun::new(0, base)));
    let (mut figures, mut decisions, dead) = (Figures::default(), Vec::new(), BTreeSet::new());
    let flushes = (live_bytes as f64 * share) as u64 / FLUSH_BYTES;
    for flush in 1..=flushes {
        if flush == flushes / 2 + 1 {
            model.written = 0;
        }
        let (mut edit, density) = (Edit::default(), FLUSH_BYTES as f64 / live_bytes as f64);
        edit.add(flush, model.write(&[(0, live_bytes, density)], sizes.upper_files, &[], false));
        model.version = model.version.edited(&edit);
        let version = &model.version;
        figures.space_per_live_byte =
            figures.space_per_live_byte.max(version.bytes() as f64 / live_bytes as f64);
        figures.runs_max = figures.runs_max.max(version.runs.len());
        figures.files_max =
            figures.files_max.max(version.runs.iter().map(|it| it.files.len()).sum());
        figures.debt_max = figures.debt_max.max(debt_percent(version, FILE_BYTES_MAX));
        loop {
            let situation = Situation {
                file_bytes_max: FILE_BYTES_MAX,
                urgency: Urgency::Busy,
                room: u64::MAX,
                is_last_thread: false,
                dead: &dead,
                running: Vec::new(),
                held: BTreeSet::new(),
            };
            let started = Instant::now();
            let job = plan(&model.version, &situation);
            decisions.push(started.elapsed());
            let Some(job) = job else { break };
            figures.job_bytes_max = figures.job_bytes_max.max(job.cost);
            model.merge(&job);
        }
    }
    decisions.sort();
    figures.decision_mean = decisions.iter().sum::<Duration>() / decisions.len() as u32;
    figures.decision_p99 = decisions[decisions.len() * 99 / 100];
    figures.written_per_byte =
        model.written as f64 / ((flushes - flushes / 2) * FLUSH_BYTES) as f64;
    println!("{} GiB: {figures:?}", live_bytes >> 30);
    figures
}

fn assert_is_calm(figures: &Figures, written_per_byte_max: f64) {
    assert!(figures.written_per_byte <= written_per_byte_max, "{figures:?}");
    assert!(figures.space_per_live_byte <= 1.2, "{figures:?}");
    assert!(figures.job_bytes_max <= 2 << 30, "{figures:?}");
    assert_eq!(figures.debt_max, 0, "writers are slowed although the merges keep up: {figures:?}");
}

#[test]
fn overwrites_of_some_gigabytes_cost_little_space_and_few_writes() {
    assert_is_calm(&overwrite(4 << 30, 4.0), 8.0);
    assert_is_calm(&overwrite(32 << 30, 2.0), 10.0);
}

/// The time of a decision is only printed, since it depends on the machine.
#[test]
#[ignore = "deep tier"]
fn deep_overwrites_of_a_terabyte_cost_little_space_and_few_writes() {
    assert_is_calm(&overwrite(1 << 40, 1.0), 15.0);
}
