//! The versions that may be read, and the changes that make new ones.
//!
//! Each *generation* has one version. Every merge updates the version of the newest generation. An
//! older generation keeps the version that it had when the next flush came. A change writes its
//! files, publishes a manifest, and only then replaces the version. A replaced file is deleted once
//! no version has it any more.
//!
//! If publishing fails at a point where the disk may have either manifest, the store deletes nothing
//! and takes no more changes. The next start opens whichever manifest is there.

use super::file::{Content, File, Row, id_of, start_of};
use super::manifest::{Manifest, RUNS_MAX};
use super::medium::{Medium, PublishError};
use super::output::{Counters, Destination, Draft};
use super::planner::{self, Job, Sizes};
use super::version::{self, Edit, SortedRun, Version};
use super::{
    CHECK_DISK, Direction, Retention, Run, TablesError, TablesOptions, TablesStats, Visitor, merge,
};
use base::{Key, KeyRange};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, RwLock};

/// `lsm-tree` panics if it is even asked for a longer key. Every row's is shorter.
const KEY_BYTES_MAX: usize = u16::MAX as usize;

/// See the [module](self). It is used through [`Tables`](super::Tables).
pub struct Store {
    pub(super) medium: Arc<dyn Medium>,
    pub(super) options: TablesOptions,
    /// Never empty.
    generations: RwLock<BTreeMap<u64, Arc<Version>>>,
    /// The number of the next run. It is locked during a flush.
    next_run: Mutex<u64>,
    /// It is locked while a version is replaced.
    changes: Mutex<Changes>,
    /// The dead data ids that some file still has.
    dead: Mutex<Arc<BTreeSet<u64>>>,
    pub(super) counters: Counters,
    /// The tombstones that reads have passed since the last purge.
    pub(super) passed: AtomicU64,
    flushed_bytes: AtomicU64,
    merged_bytes: AtomicU64,
}

/// The files of one generation, which stay on the disk for as long as it exists.
pub struct Snapshot {
    generation: u64,
    version: Arc<Version>,
}

impl Snapshot {
    /// Its generation.
    pub fn generation(&self) -> u64 {
        self.generation
    }

    /// The row of a key.
    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TablesError> {
        if key.len() > KEY_BYTES_MAX {
            return Ok(None);
        }
        let value = version::find(&self.version.runs, key)?.and_then(|(_, row)| row.value);
        // A copy, so that a row does not keep its whole block in memory.
        Ok(value.map(|value| Bytes::copy_from_slice(&value)))
    }
}

#[derive(Default)]
struct Changes {
    /// The files that the newest version no longer has.
    replaced: Vec<(u64, Arc<dyn Content>)>,
    /// The disk may have a newer manifest than the store.
    is_uncertain: bool,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder of this lock panics")
}

impl Store {
    /// Opens what a manifest lists. `files` are those files in the manifest's order, with guessed
    /// summaries, and new files get ids from `next_file` on.
    pub(super) fn new(
        medium: Arc<dyn Medium>,
        options: TablesOptions,
        (mut manifest, files): (Manifest, Vec<File>),
        next_file: u64,
    ) -> Store {
        let (mut files, count) = (files.into_iter(), manifest.runs.len() as u64);
        let mut runs = Vec::new();
        for (listed, id) in manifest.runs.iter().zip((1..=count).rev()) {
            let summarized = files.by_ref().take(listed.len()).map(|mut file| {
                match manifest.summaries.remove(&file.id()) {
                    Some(summary) => file.summary = summary,
                    None => file.summary.is_guess = id > 1 || !is_plain(&file),
                }
                Arc::new(file)
            });
            runs.push(Arc::new(SortedRun::new(id, summarized.collect())));
        }
        let version = Version { runs };
        let generation = version.files().map(|file| file.last_sequence + 1).max().unwrap_or(0);
        Store {
            medium,
            options,
            generations: RwLock::new([(generation, Arc::new(version))].into()),
            next_run: Mutex::new(count + 1),
            changes: Mutex::default(),
            dead: Mutex::default(),
            counters: Counters { next_file: next_file.into(), ..Counters::default() },
            passed: AtomicU64::new(0),
            flushed_bytes: AtomicU64::new(0),
            merged_bytes: AtomicU64::new(0),
        }
    }

    /// The newest generation and its version.
    pub(super) fn newest(&self) -> (u64, Arc<Version>) {
        let generations = self.generations.read().expect("no holder of this lock panics");
        let (generation, version) = generations.last_key_value().expect("one is always there");
        (*generation, version.clone())
    }

    pub(super) fn dead(&self) -> Arc<BTreeSet<u64>> {
        lock(&self.dead).clone()
    }

    /// The ids of the files that older generations keep on the disk.
    pub(super) fn held(&self) -> BTreeSet<u64> {
        let generations = self.generations.read().expect("no holder of this lock panics");
        generations.values().rev().skip(1).flat_map(|version| version.held()).collect()
    }

    // ---- reads

    pub(super) fn version(&self, asked: u64) -> Result<Arc<Version>, TablesError> {
        let generations = self.generations.read().expect("no holder of this lock panics");
        generations.get(&asked).cloned().ok_or_else(|| TablesError::NoSuchGeneration {
            asked,
            kept: generations.keys().copied().collect(),
        })
    }

    pub(super) fn get(
        &self,
        keys: &[Key],
        generation: u64,
    ) -> Result<Vec<Option<Bytes>>, TablesError> {
        let snapshot = Snapshot { generation, version: self.version(generation)? };
        keys.iter().map(|key| snapshot.get(key)).collect()
    }

    pub(super) fn snapshot(&self) -> Snapshot {
        let (generation, version) = self.newest();
        Snapshot { generation, version }
    }

    pub(super) fn scan(
        &self,
        range: &KeyRange,
        direction: Direction,
        generation: u64,
        visit: Visitor<'_>,
    ) -> Result<(), TablesError> {
        let version = self.version(generation)?;
        let cut = |key: &Key| key.slice(..key.len().min(KEY_BYTES_MAX));
        let range = KeyRange { start: cut(&range.start), end: range.end.as_ref().map(cut) };
        if range.is_empty() {
            return Ok(());
        }
        let mut tombstones = 0;
        for row in version.range(&range, direction) {
            let row = row?;
            tombstones += u64::from(row.value.is_none());
            if !visit(&row.key, row.value.as_ref()) {
                break;
            }
        }
        if tombstones > 0 {
            self.passed.fetch_add(tombstones, Ordering::Relaxed);
        }
        Ok(())
    }

    pub(super) fn stats(&self) -> TablesStats {
        let (_, version) = self.newest();
        TablesStats {
            tables: version.files().count(),
            runs: version.runs.len(),
            disk_bytes: version.bytes(),
            garbage_bytes: planner::garbage_bytes(&version, &self.dead()),
            rows: version.files().map(|file| file.rows).sum(),
            flushed_bytes: self.flushed_bytes.load(Ordering::Relaxed),
            merged_bytes: self.merged_bytes.load(Ordering::Relaxed),
        }
    }

    // ---- changes

    /// See [`Tables::ingest`](super::Tables::ingest).
    pub(super) fn ingest(&self, run: Run<'_, '_>) -> Result<u64, TablesError> {
        let mut next_run = lock(&self.next_run);
        let (sequence, version) = self.newest();
        if version.runs.len() >= RUNS_MAX {
            // Runs pile up like this only if no merge has had enough space.
            return Err(TablesError::Full);
        }
        let run = Vec::from_iter(run);
        let sizes = Sizes::of(self.options.file_bytes_max, version.bytes()).upper_files;
        let (fences, dead) = (&around_large_ids(&run, sizes.at_data_id), &BTreeSet::new());
        let to = Destination { older: &version.runs, sizes, fences, dead };
        let row = |(key, value): (&Key, Option<&Bytes>)| {
            Ok(Row { key: key.clone(), value: value.cloned(), sequence })
        };
        let rows = run.into_iter().map(row);
        let (mut draft, mut edit) = (self.draft()?, Edit::default());
        edit.add(*next_run, draft.write(rows, &to)?);
        self.publish(&edit, &mut draft, 1)?;
        self.flushed_bytes.fetch_add(draft.bytes, Ordering::Relaxed);
        *next_run += 1;
        Ok(sequence + 1)
    }

    /// Carries out a job.
    pub(super) fn merge(&self, job: &Job) -> Result<(), TablesError> {
        let mut draft = self.draft()?;
        let edit = match &job.surveyed {
            Some(file) => {
                let surveyed = merge::survey(file, job.around.older_than(job.target()))?;
                let mut edit = Edit::default();
                edit.remove(job.target(), file);
                edit.add(job.target(), [Arc::new(surveyed)]);
                edit
            }
            None => merge::run(job, &self.dead(), &mut draft)?,
        };
        self.publish(&edit, &mut draft, 0)?;
        self.merged_bytes.fetch_add(draft.bytes, Ordering::Relaxed);
        Ok(())
    }

    /// Releases the generations and files that `retention` does not need, and records which data
    /// ids are dead.
    pub(super) fn retain(&self, retention: &Retention) {
        let changes = lock(&self.changes);
        let mut kept = self.generations.read().expect("no holder of this lock panics").clone();
        let (newest, version) = self.newest();
        kept.retain(|generation, version| {
            let ranges = retention.older.get(generation);
            if let Some(ranges) = ranges.filter(|ranges| **ranges != [KeyRange::all()])
                && *generation < retention.from.min(newest)
            {
                *version = Arc::new(version.released(ranges));
            }
            *generation >= retention.from.min(newest) || ranges.is_some()
        });
        *self.generations.write().expect("no holder of this lock panics") = kept;
        let ids = version.files().flat_map(|file| &file.summary.parts).map(|part| part.id);
        let dead = match retention.dead.is_empty() || version.runs.iter().any(|it| it.has_guesses) {
            true => retention.dead.clone(),
            false => ids.filter(|id| retention.dead.contains(id)).collect(),
        };
        *lock(&self.dead) = Arc::new(dead);
        drop(changes);
        self.sweep();
    }

    /// Deletes the replaced files that nobody reads any more.
    pub(super) fn sweep(&self) {
        let mut changes = lock(&self.changes);
        let is_unused =
            |(_, content): &mut (u64, Arc<dyn Content>)| Arc::strong_count(content) == 1;
        let unused = Vec::from_iter(changes.replaced.extract_if(.., is_unused));
        drop(changes);
        unused.into_iter().for_each(|(id, _)| self.medium.remove(id));
    }

    fn draft(&self) -> Result<Draft<'_>, TablesError> {
        lock(&self.changes).check()?;
        Ok(Draft::new(&*self.medium, &self.counters))
    }

    /// Makes an edit durable and visible, `generations` later than the newest generation.
    fn publish(&self, edit: &Edit, draft: &mut Draft, generations: u64) -> Result<(), TablesError> {
        let mut changes = lock(&self.changes);
        changes.check()?;
        let (generation, before) = self.newest();
        let version = before.edited(edit);
        let is_empty = edit.removed.is_empty() && edit.added.values().all(Vec::is_empty);
        match if is_empty { Ok(()) } else { self.medium.publish(&version) } {
            Ok(()) => draft.keep(),
            Err(PublishError::NotPublished(error)) => return Err(error),
            Err(PublishError::OutcomeUnknown(error)) => {
                draft.keep();
                changes.is_uncertain = true;
                return Err(error);
            }
        }
        let added = BTreeSet::from_iter(edit.added.values().flatten().map(|file| file.id()));
        for run in &before.runs {
            let Some(removed) = edit.removed.get(&run.id) else { continue };
            let gone = run.files.iter().filter(|it| removed.contains(&it.id()));
            let gone = gone.filter(|file| !added.contains(&file.id()));
            changes.replaced.extend(gone.map(|file| (file.id(), file.content.clone())));
        }
        let mut all = self.generations.write().expect("no holder of this lock panics");
        all.insert(generation + generations, Arc::new(version));
        Ok(())
    }
}

impl Changes {
    fn check(&self) -> Result<(), TablesError> {
        if !self.is_uncertain {
            return Ok(());
        }
        let error = format!("an earlier change may have taken effect on the disk; {CHECK_DISK}");
        Err(TablesError::Io { doing: "changing the tables".to_owned(), error })
    }
}

/// The keys at which files must end, so that each data id with at least `bytes_min` gets its own
/// files.
fn around_large_ids(rows: &[(&Key, Option<&Bytes>)], bytes_min: u64) -> Vec<Key> {
    let bytes = |(key, value): &(&Key, Option<&Bytes>)| key.len() + value.map_or(0, Bytes::len);
    let of_ids = rows.chunk_by(|one, next| id_of(one.0) == id_of(next.0));
    let large = of_ids.filter(|rows| rows.iter().map(bytes).sum::<usize>() as u64 >= bytes_min);
    large.map(|rows| id_of(rows[0].0)).flat_map(|id| [id, id + 1].map(start_of)).collect()
}

/// Whether the guessed summary is exact for a file of the oldest run, whose rows hide no others.
fn is_plain(file: &File) -> bool {
    file.tombstones == 0 && id_of(&file.first) == id_of(&file.last)
}
