//! Tables in memory, for the simulator and for tests.
//!
//! Only the files are modelled. Versions, the planner, merges and the manifest are those of the real
//! tables. They may be put [on a disk](ModelTables::on) of finite size, where their files and their
//! reserve take space.
//!
//! They are stricter than the real ones in two ways, so that mistakes show at once. The rows of a
//! data id disappear as soon as it is declared dead, and one damaged row makes every merge fail.

use super::file::{Content, File, Listed, Row, Rows, id_of};
use super::manifest::Manifest;
use super::medium::{FileWriter, Medium, PublishError};
use super::summary::Summary;
use super::version::Version;
use super::{Direction, Job, Retention, Run, Store, Tables, TablesError, TablesOptions, Visitor};
use crate::disk::SimDisk;
use base::{Key, KeyRange};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

/// What a file takes besides its rows.
const FILE_BYTES: u64 = 128;

/// Tables in memory. Clones are handles of the same tables.
#[derive(Clone)]
pub struct ModelTables {
    store: Arc<Store>,
    memory: Arc<Memory>,
}

/// A run that is not published yet. Dropping it simulates a crash during the flush.
#[derive(Clone, Debug)]
pub struct Prepared {
    run: Vec<(Key, Option<Bytes>)>,
}

struct Memory(Mutex<State>);

/// What outlives a crash.
#[derive(Clone, Default)]
struct State {
    /// The finished files, each with its size.
    files: BTreeMap<u64, (Arc<[Row]>, u64)>,
    /// The published version. It is encoded when it is opened, and refers to no file's content.
    published: Version,
    disk: Option<SimDisk>,
    reserve_bytes: u64,
    dead: BTreeSet<u64>,
    /// A row whose bytes have changed at rest.
    damaged: Option<Key>,
}

impl std::fmt::Debug for ModelTables {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.stats().fmt(f)
    }
}

impl Default for ModelTables {
    fn default() -> ModelTables {
        ModelTables::new()
    }
}

impl ModelTables {
    /// Empty tables with small files and no reserve.
    pub fn new() -> ModelTables {
        ModelTables::open(State::default(), ModelTables::options(0))
    }

    /// Empty tables whose size counts against the capacity of `disk`.
    pub fn on(disk: SimDisk, options: TablesOptions) -> ModelTables {
        ModelTables::open(State { disk: Some(disk), ..State::default() }, options)
    }

    /// Options for files of a few KiB, and a reserve of this size.
    pub fn options(reserve_bytes: u64) -> TablesOptions {
        TablesOptions { file_bytes_max: 64 << 10, reserve_bytes, ..TablesOptions::default() }
    }

    /// Returns the tables as a restart after a crash would open them. The copy is independent of
    /// the original, but takes its space from the same disk.
    pub fn reopened(&self) -> ModelTables {
        ModelTables::open(self.memory.state().clone(), self.store.options.clone())
    }

    /// Takes a run without publishing it.
    pub fn prepare(&self, run: Run<'_, '_>) -> Prepared {
        Prepared { run: run.map(|(key, value)| (key.clone(), value.cloned())).collect() }
    }

    /// Publishes a run at once and durably; returns its generation.
    pub fn publish(&self, prepared: Prepared) -> Result<u64, TablesError> {
        self.ingest(&mut prepared.run.iter().map(|(key, value)| (key, value.as_ref())))
    }

    /// Corrupts the row at position `share / 65536` among all rows, so that reads of it and all
    /// merges fail. Returns whether there was a row.
    pub fn damage(&self, share: u16) -> bool {
        let (version, all, mut state) =
            (self.store.newest().1, KeyRange::all(), self.memory.state());
        let keys = version.range(&all, Direction::Forward).flatten().map(|row| row.key);
        let keys = Vec::from_iter(keys.filter(|key| !state.dead.contains(&id_of(key))));
        state.damaged = keys.get((keys.len() * usize::from(share)) >> 16).cloned();
        state.damaged.is_some()
    }

    fn open(mut state: State, options: TablesOptions) -> ModelTables {
        let stored = BTreeSet::from_iter(state.files.keys().copied());
        let manifest = Manifest::decode(&Manifest::encode(&state.published), &stored);
        let manifest = manifest.expect("every published version opens again");
        let open = |listed: &Listed| file(listed.id, state.files[&listed.id].clone());
        let files = Vec::from_iter(manifest.runs.iter().flatten().map(open));
        let listed = BTreeSet::from_iter(files.iter().map(File::id));
        state.files.retain(|id, _| listed.contains(id));
        let (memory, next_file) =
            (Arc::new(Memory(Mutex::new(state))), stored.last().map_or(0, |it| it + 1));
        let store = Arc::new(Store::new(memory.clone(), options, (manifest, files), next_file));
        ModelTables { store, memory }
    }

    fn check_damage(&self, is_met: impl FnOnce(&Key) -> bool) -> Result<(), TablesError> {
        if !self.memory.state().damaged.as_ref().is_some_and(is_met) {
            return Ok(());
        }
        let (expected, seen) = ("checksum 9f3c0000".to_owned(), "1b770000".to_owned());
        Err(TablesError::Corrupt { path: "tables/1".to_owned(), offset: None, expected, seen })
    }

    fn is_dead(&self, key: &[u8]) -> bool {
        self.memory.state().dead.contains(&id_of(key))
    }
}

impl Tables for ModelTables {
    fn store(&self) -> &Store {
        &self.store
    }

    fn get(&self, keys: &[Key], generation: u64) -> Result<Vec<Option<Bytes>>, TablesError> {
        let values = self.store.get(keys, generation)?;
        self.check_damage(|damaged| keys.contains(damaged))?;
        Ok(keys
            .iter()
            .zip(values)
            .map(|(key, value)| value.filter(|_| !self.is_dead(key)))
            .collect())
    }

    fn scan(
        &self,
        range: &KeyRange,
        direction: Direction,
        generation: u64,
        visit: Visitor<'_>,
    ) -> Result<(), TablesError> {
        self.check_damage(|damaged| range.contains(damaged))?;
        let mut visit = |key: &Key, value: Option<&Bytes>| self.is_dead(key) || visit(key, value);
        self.store.scan(range, direction, generation, &mut visit)
    }

    fn retain(&self, retention: &Retention) {
        self.memory.state().dead.extend(&retention.dead);
        self.store.retain(retention);
    }

    fn merge(&self, job: &Job) -> Result<(), TablesError> {
        self.check_damage(|_| true)?;
        self.store.merge(job)
    }
}

impl Memory {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no user of the model panics while holding it")
    }
}

impl State {
    fn bytes(&self) -> u64 {
        self.reserve_bytes + self.files.values().map(|(_, bytes)| bytes).sum::<u64>()
    }

    /// Claims disk space for the existing files, the reserve and `more` bytes.
    fn take(&self, more: u64) -> Result<(), TablesError> {
        let fits =
            self.disk.as_ref().is_none_or(|disk| disk.set_external_bytes(self.bytes() + more));
        if fits { Ok(()) } else { Err(TablesError::Full) }
    }
}

impl Medium for Memory {
    fn create(&self, id: u64) -> Result<Box<dyn FileWriter + '_>, TablesError> {
        Ok(Box::new(Writing { memory: self, id, rows: Vec::new() }))
    }

    fn remove(&self, id: u64) {
        let mut state = self.state();
        assert!(state.published.files().all(|file| file.id() != id), "file {id} is still listed");
        state.files.remove(&id);
        let _ = state.take(0);
    }

    fn publish(&self, version: &Version) -> Result<(), PublishError> {
        self.state().published = version.released(&[]);
        Ok(())
    }

    fn manifest_bytes(&self) -> u64 {
        0
    }

    fn free_bytes(&self) -> u64 {
        let state = self.state();
        // Tables that were reopened have not told the disk their size yet.
        let _ = state.take(0);
        state.disk.as_ref().and_then(SimDisk::free).unwrap_or(u64::MAX / 4)
    }

    fn reserve_bytes(&self) -> u64 {
        self.state().reserve_bytes
    }

    fn resize_reserve(&self, bytes: u64) -> Result<(), TablesError> {
        let mut state = self.state();
        if let Some(more) = bytes.checked_sub(state.reserve_bytes) {
            state.take(more)?;
        }
        state.reserve_bytes = bytes;
        let _ = state.take(0);
        Ok(())
    }
}

struct Writing<'a> {
    memory: &'a Memory,
    id: u64,
    rows: Vec<Row>,
}

impl FileWriter for Writing<'_> {
    fn write(&mut self, row: Row) -> Result<(), TablesError> {
        assert!(self.rows.last().is_none_or(|last| last.key < row.key), "rows come in order");
        self.rows.push(row);
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<File, TablesError> {
        let bytes = FILE_BYTES + self.rows.iter().map(Row::bytes).sum::<u64>();
        let (stored, mut state) = ((Arc::from(self.rows), bytes), self.memory.state());
        state.take(bytes)?;
        state.files.insert(self.id, stored.clone());
        Ok(file(self.id, stored))
    }
}

fn file(id: u64, (rows, bytes): (Arc<[Row]>, u64)) -> File {
    let (first, last) = (rows[0].key.clone(), rows[rows.len() - 1].key.clone());
    File {
        listed: Listed { id, ..Listed::default() },
        summary: Summary::guess(&first, bytes),
        first,
        last,
        bytes,
        rows: rows.len() as u64,
        tombstones: rows.iter().filter(|row| row.value.is_none()).count() as u64,
        last_sequence: rows.iter().map(|row| row.sequence).max().unwrap_or(0),
        content: Arc::new(Sorted(rows)),
    }
}

struct Sorted(Arc<[Row]>);

impl Content for Sorted {
    fn get(&self, key: &[u8], _: u64) -> Result<Option<Row>, TablesError> {
        Ok(self.0.binary_search_by(|row| row.key[..].cmp(key)).ok().map(|at| self.0[at].clone()))
    }

    fn range(&self, range: &KeyRange, direction: Direction) -> Rows<'_> {
        let rows = &self.0[self.0.partition_point(|row| row.key < range.start)..];
        let rows = rows[..rows.partition_point(|row| range.contains(&row.key))].iter().cloned();
        match direction {
            Direction::Forward => Box::new(rows.map(Ok)),
            Direction::Backward => Box::new(rows.rev().map(Ok)),
        }
    }

    fn share_before(&self, key: &[u8]) -> Result<f64, TablesError> {
        let bytes = |rows: &[Row]| rows.iter().map(Row::bytes).sum::<u64>() as f64;
        Ok(bytes(&self.0[..self.0.partition_point(|row| *row.key < *key)]) / bytes(&self.0))
    }
}
