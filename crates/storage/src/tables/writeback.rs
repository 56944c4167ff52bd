//! Syncs table files in small steps while they are being written.
//!
//! The library syncs a file once, at its end. The disk would then get tens of MiB at once, and every
//! sync of the write-ahead log would wait behind them. RocksDB's `bytes_per_sync` has the same purpose.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

use lsm_tree::SequenceNumberCounter;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::PathBuf;

/// Bytes of rows between two syncs.
const STEP_BYTES: usize = 1 << 20;

/// The folder of the table files, and the counter that gives each new file its name.
#[derive(Clone, Debug)]
pub(super) struct TableFiles {
    pub folder: PathBuf,
    pub ids: SequenceNumberCounter,
}

/// Follows one flush or compaction.
#[derive(Debug)]
pub(super) struct Writeback {
    files: TableFiles,
    /// The library does not say which files it writes, only that they have this id or a later one.
    first_id: u64,
    /// The length of each such file when it was last synced.
    synced: BTreeMap<u64, u64>,
    unsynced_bytes: usize,
}

impl Writeback {
    /// Must be called before the first file is created.
    pub fn new(files: TableFiles) -> Writeback {
        let first_id = files.ids.get();
        Writeback { files, first_id, synced: BTreeMap::new(), unsynced_bytes: 0 }
    }

    /// Counts a row of so many bytes. After each step, syncs the files that have grown.
    pub fn add(&mut self, bytes: usize) -> io::Result<()> {
        self.unsynced_bytes += bytes;
        if self.unsynced_bytes < STEP_BYTES {
            return Ok(());
        }
        self.unsynced_bytes = 0;
        (self.first_id..self.files.ids.get()).try_for_each(|id| match self.sync_if_grown(id) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        })
    }

    fn sync_if_grown(&mut self, id: u64) -> io::Result<()> {
        let path = self.files.folder.join(id.to_string());
        let length = fs::metadata(&path)?.len();
        if self.synced.insert(id, length) == Some(length) {
            return Ok(());
        }
        // This is only an optimization, so it must not fail for lack of a file descriptor.
        File::open(path).map_or(Ok(()), |file| file.sync_data())
    }
}
