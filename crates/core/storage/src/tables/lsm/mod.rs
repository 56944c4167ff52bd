//! Tables in a folder. The files and the block cache are those of the `lsm-tree` crate.
//!
//! ```text
//! current        the number and the checksum of the manifest
//! v<number>      the manifest
//! tables/<id>    the table files
//! reserve        room that is kept for a full disk
//! ```
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

mod blocks;
mod current;
mod reserve;
mod table;

use super::file::{File, Listed};
use super::manifest::{Manifest, RUNS_MAX};
use super::medium::{FileWriter, Medium, PublishError};
use super::planner::{self, Situation, Urgency};
use super::version::Version;
use super::{Store, Tables, TablesError, TablesOptions, io_error};
use current::{CURRENT, Current};
use reserve::Reserve;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::{fs, io, thread};
use table::TableFiles;

/// The folder of the table files.
const TABLES: &str = "tables";
/// If release 0.3.0 has left too many runs, they are merged down to this number.
const RUNS_AFTER_REPAIR: usize = 32;
/// At startup, one thread is used for every this many files, up to [`OPENING_THREADS_MAX`] threads.
const FILES_PER_THREAD: usize = 1_024;
const OPENING_THREADS_MAX: usize = 16;

/// Tables on disk.
pub struct LsmTables(Store);

impl Tables for LsmTables {
    fn store(&self) -> &Store {
        &self.0
    }
}

impl LsmTables {
    /// Makes empty tables in a new data directory.
    pub fn create(path: &Path, options: TablesOptions) -> Result<LsmTables, TablesError> {
        let doing = || format!("creating tables in {}", path.display());
        if path.join(CURRENT).exists() {
            let error = "tables are there already; choose an empty directory".to_owned();
            return Err(TablesError::Io { doing: doing(), error });
        }
        let folder = path.join(TABLES);
        let created = fs::create_dir_all(&folder).and_then(|()| sync_folder(&folder));
        created.map_err(|error| io_error(doing(), &error))?;
        match Current::none(path).publish(&Manifest::encode(&Version::default())) {
            Ok(()) => LsmTables::open(path, options),
            Err(PublishError::NotPublished(error) | PublishError::OutcomeUnknown(error)) => {
                Err(error)
            }
        }
    }

    /// Removes empty tables, which a crash during formatting can leave. It fails if they contain
    /// rows.
    pub fn discard_empty(path: &Path) -> Result<(), TablesError> {
        let doing = || format!("removing the unfinished tables in {}", path.display());
        if !path.exists() {
            return Ok(());
        }
        let files = fs::read_dir(path.join(TABLES)).map(Iterator::count).unwrap_or(0);
        if files > 0 {
            let error = "there are rows in it; choose an empty directory".to_owned();
            return Err(TablesError::Io { doing: doing(), error });
        }
        fs::remove_dir_all(path).map_err(|error| io_error(doing(), &error))
    }

    /// Opens the tables of a data directory. It deletes nothing before all listed files are open.
    pub fn open(path: &Path, options: TablesOptions) -> Result<LsmTables, TablesError> {
        // Errors name the files by their whole paths.
        let whole = std::path::absolute(path);
        let path =
            &whole.map_err(|error| io_error(format!("finding {}", path.display()), &error))?;
        let stored = stored_ids(&path.join(TABLES))?;
        let (current, manifest) = Current::read(path, &stored)?;
        let files = TableFiles::new(path.join(TABLES), &options);
        let listed = manifest.runs.concat();
        let opened = open_all(&files, &listed)?;
        current.remove_others()?;
        let listed = BTreeSet::from_iter(listed.iter().map(|file| file.id));
        stored.difference(&listed).for_each(|id| files.remove(*id));
        let (current, reserve) = (Mutex::new(current), Mutex::new(Reserve::open(path)?));
        let folder = Arc::new(Folder { path: path.to_owned(), files, current, reserve });
        let next_file = stored.last().map_or(0, |last| last + 1);
        let tables = LsmTables(Store::new(folder, options, (manifest, opened), next_file));
        tables.repair_overflow()?;
        Ok(tables)
    }

    /// Reads every file whole and compares it with its checksum.
    pub fn verify(&self) -> Result<(), TablesError> {
        self.0.newest().1.files().try_for_each(|file| file.content.verify())
    }

    /// Merges runs if there are more than a manifest can list.
    fn repair_overflow(&self) -> Result<(), TablesError> {
        let (_, version) = self.0.newest();
        if version.runs.len() < RUNS_MAX {
            return Ok(());
        }
        // The disk may still be full. The reserve grows again once the tables are open.
        self.0.lend(u64::MAX)?;
        let dead = BTreeSet::new();
        let situation = Situation::alone(&self.0, Urgency::Full, &dead);
        let job = planner::fold(&version, &situation, RUNS_AFTER_REPAIR);
        self.merge(&job)?;
        drop((job, version));
        self.0.sweep();
        Ok(())
    }
}

struct Folder {
    path: PathBuf,
    files: TableFiles,
    current: Mutex<Current>,
    reserve: Mutex<Reserve>,
}

impl Medium for Folder {
    fn create(&self, id: u64) -> Result<Box<dyn FileWriter + '_>, TablesError> {
        self.files.create(id)
    }

    fn remove(&self, id: u64) {
        self.files.remove(id);
    }

    fn publish(&self, version: &Version) -> Result<(), PublishError> {
        lock(&self.current).publish(&Manifest::encode(version))
    }

    fn manifest_bytes(&self) -> u64 {
        lock(&self.current).bytes
    }

    fn free_bytes(&self) -> u64 {
        // If the free space is unknown, a failed write will reveal a full disk.
        let disk = rustix::fs::statvfs(&self.path);
        disk.map_or(u64::MAX / 4, |disk| disk.f_bavail.saturating_mul(disk.f_frsize))
    }

    fn reserve_bytes(&self) -> u64 {
        lock(&self.reserve).bytes()
    }

    fn resize_reserve(&self, bytes: u64) -> Result<(), TablesError> {
        lock(&self.reserve).resize(bytes)
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder of this lock panics")
}

/// Opening a file takes a few reads, each of which waits for the disk.
fn open_all(files: &TableFiles, listed: &[Listed]) -> Result<Vec<File>, TablesError> {
    let open =
        |some: &[Listed]| some.iter().map(|it| files.open(*it)).collect::<Result<Vec<_>, _>>();
    let share = FILES_PER_THREAD.max(listed.len().div_ceil(OPENING_THREADS_MAX));
    let (own, others) = listed.split_at(share.min(listed.len()));
    thread::scope(|scope| {
        let threads = Vec::from_iter(others.chunks(share).map(|it| scope.spawn(move || open(it))));
        let mut opened = open(own)?;
        for thread in threads {
            opened.extend(thread.join().expect("opening a file does not panic")?);
        }
        Ok(opened)
    })
}

/// The ids of all table files on the disk, listed or not.
fn stored_ids(folder: &Path) -> Result<BTreeSet<u64>, TablesError> {
    match fs::read_dir(folder).and_then(Iterator::collect::<io::Result<Vec<_>>>) {
        Ok(files) => {
            Ok(files.iter().filter_map(|it| it.file_name().to_str()?.parse().ok()).collect())
        }
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(corrupt(folder, "the tables of this directory", "no folder"))
        }
        Err(error) => Err(io_error(format!("listing {}", folder.display()), &error)),
    }
}

fn sync_folder(path: &Path) -> io::Result<()> {
    fs::File::open(path)?.sync_all()
}

fn corrupt(file: &Path, expected: impl Into<String>, seen: impl Into<String>) -> TablesError {
    let (path, expected, seen) = (file.display().to_string(), expected.into(), seen.into());
    TablesError::Corrupt { path, offset: None, expected, seen }
}
