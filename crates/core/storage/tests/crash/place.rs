//! Where a store lives: in memory, or in a directory of real files.

use crate::memory::NotedDisk;
use crate::platter::Image;
use crate::record;
use base::{Bytes, Key, KeyRange};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use underpin_storage::disk::{Disk, RealDisk};
use underpin_storage::tables::{
    Direction, Job, LsmTables, ModelTables, Retention, Run, Store, Tables, TablesError,
    TablesOptions, Urgency,
};
use underpin_storage::wal::Wal;

/// Small files that are merged early.
pub fn lsm_options() -> TablesOptions {
    TablesOptions { cache_bytes: 1 << 16, file_bytes_max: 64 << 10, ..TablesOptions::default() }
}

/// Where a store lives.
pub trait Place {
    fn disk(&self) -> Box<dyn Disk>;
    fn tables(&self) -> Result<Arc<dyn Tables>, String>;
}

/// Log and tables in memory.
#[derive(Clone)]
pub struct Memory {
    pub disk: NotedDisk,
    pub tables: NotedTables,
}

impl Memory {
    /// A disk and tables of this content.
    pub fn of(image: &Image, tables: &ModelTables) -> Memory {
        let disk = NotedDisk::of(image);
        let tables = NotedTables {
            disk: disk.clone(),
            versions: Arc::new(Mutex::new(vec![(0, tables.reopened())])),
            model: tables.reopened(),
        };
        Memory { disk, tables }
    }
}

impl Place for Memory {
    fn disk(&self) -> Box<dyn Disk> {
        Box::new(self.disk.clone())
    }

    fn tables(&self) -> Result<Arc<dyn Tables>, String> {
        Ok(Arc::new(self.tables.clone()))
    }
}

/// Tables in memory, and what they were after how many operations of the disk.
#[derive(Clone)]
pub struct NotedTables {
    pub model: ModelTables,
    disk: NotedDisk,
    versions: Arc<Mutex<Vec<(usize, ModelTables)>>>,
}

impl NotedTables {
    fn note(&self) {
        let version = (self.disk.noted(), self.model.reopened());
        self.versions.lock().expect("nobody panics with it").push(version);
    }

    /// What a crash after `done` operations leaves: a change just then happened or did not.
    pub fn possible(&self, done: usize) -> Vec<ModelTables> {
        let versions = self.versions.lock().expect("nobody panics with it");
        let sure = versions.iter().rev().find(|(at, _)| *at < done.max(1));
        let open = versions.iter().filter(|(at, _)| *at == done && done > 0);
        sure.into_iter().chain(open).map(|(_, tables)| tables.reopened()).collect()
    }
}

impl Tables for NotedTables {
    fn store(&self) -> &Store {
        self.model.store()
    }

    fn ingest(&self, run: Run<'_, '_>) -> Result<u64, TablesError> {
        let generation = self.model.ingest(run)?;
        self.note();
        Ok(generation)
    }

    fn retain(&self, retention: &Retention) {
        self.model.retain(retention);
    }

    fn merge(&self, job: &Job) -> Result<(), TablesError> {
        self.model.merge(job)?;
        self.note();
        Ok(())
    }
}

/// Log and tables in a directory.
pub struct Folder(pub PathBuf);

impl Folder {
    /// Makes it again, with an empty store in it.
    pub fn make(&self) {
        record::restore(&self.0, &Image::default());
        drop(LsmTables::create(&self.0.join("tables"), lsm_options()).expect("an empty folder"));
        Wal::create(&mut *self.disk(), &crate::log::options()).expect("an empty folder");
    }
}

impl Place for Folder {
    fn disk(&self) -> Box<dyn Disk> {
        Box::new(RealDisk::new(&self.0))
    }

    fn tables(&self) -> Result<Arc<dyn Tables>, String> {
        let tables = LsmTables::open(&self.0.join("tables"), lsm_options());
        Ok(Arc::new(tables.map_err(|error| error.to_string())?))
    }
}

/// The rows of tables, or of a run, where `None` deletes one.
pub type Rows = BTreeMap<Key, Option<Bytes>>;

/// A run that overlaps every other, and overwrites or deletes some of their rows.
pub fn overlapping_run(number: u64) -> Rows {
    let key = |name: u64| Key::from([1, name].map(u64::to_be_bytes).concat());
    let value = Some(Bytes::from(number.to_string()));
    let names = [0, 1 + number % 7, 100 + number, u64::MAX];
    let rows = names.into_iter().map(|name| (key(name), value.clone()));
    rows.chain([(key(10 + number % 5), value.clone()), (key(100 + number / 3), None)]).collect()
}

/// What is left of these runs when they are added in order.
pub fn live_rows(runs: impl IntoIterator<Item = Rows>) -> Rows {
    let mut rows: Rows = runs.into_iter().fold(Rows::new(), |mut rows, run| {
        rows.extend(run);
        rows
    });
    rows.retain(|_, value| value.is_some());
    rows
}

pub fn ingest(tables: &dyn Tables, run: &Rows) -> Result<u64, TablesError> {
    tables.ingest(&mut run.iter().map(|(key, value)| (key, value.as_ref())))
}

/// Merges as an idle node does whose readers have all ended.
pub fn settle(tables: &dyn Tables) -> Result<(), TablesError> {
    tables.compact(&Retention::since(tables.generation(), BTreeSet::new()), Urgency::Idle)
}

/// The rows of the newest generation, on which reads of the range and of each key must agree.
pub fn read_rows(tables: &dyn Tables) -> Result<Rows, TablesError> {
    let (generation, mut rows) = (tables.generation(), Rows::new());
    tables.scan(&KeyRange::all(), Direction::Forward, generation, &mut |key, value| {
        rows.insert(key.clone(), value.cloned());
        true
    })?;
    let values = tables.get(&Vec::from_iter(rows.keys().cloned()), generation)?;
    assert!(values.iter().eq(rows.values()), "{values:?} are not the values of {rows:?}");
    Ok(live_rows([rows]))
}

/// Directories for real files, in memory where the system has such a place. They go away with it.
pub struct Scratch(PathBuf);

impl Scratch {
    pub fn new() -> Scratch {
        let shared = Path::new("/dev/shm");
        let base = if shared.is_dir() { shared.to_owned() } else { std::env::temp_dir() };
        static COUNT: AtomicU64 = AtomicU64::new(0);
        let number = COUNT.fetch_add(1, Ordering::Relaxed);
        Scratch(base.join(format!("underpin-crash-{}-{number}", std::process::id())))
    }

    /// A directory in it.
    pub fn folder(&self, name: &str) -> Folder {
        Folder(self.0.join(name))
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir_all(&self.0);
    }
}
