//! The temporary files of a transaction that outgrows its memory.
//!
//! A file has no name, so it disappears even if the process is killed. Reads and writes block. They
//! report their work, which moves a long one off the threads that serve sockets.

mod multimap;
mod run;
mod runs;

pub use multimap::Multimap;
pub use run::Record;
pub use runs::{Merged, Runs};

use crate::{Error, Result};
use bytes::Bytes;
use kit::metrics::{Counter, Registry};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

/// Where a node puts such files.
pub struct Directory {
    path: PathBuf,
    written: Counter,
}

pub struct File {
    file: std::fs::File,
    written: Counter,
}

impl Directory {
    pub fn new(path: PathBuf, metrics: &Registry) -> Directory {
        let help = "Bytes that large transactions have written to temporary files";
        Directory { path, written: metrics.counter("underpin_sql_spilled_bytes_total", help, &[]) }
    }

    pub fn create(&self) -> Result<File> {
        std::fs::create_dir_all(&self.path).map_err(failure)?;
        let file = tempfile::tempfile_in(&self.path).map_err(failure)?;
        Ok(File { file, written: self.written.clone() })
    }
}

impl File {
    pub fn write(&self, offset: u64, bytes: &[u8]) -> Result<()> {
        spend(bytes.len());
        self.written.add(bytes.len() as u64);
        self.file.write_all_at(bytes, offset).map_err(failure)
    }

    pub fn read(&self, offset: u64, length: usize) -> Result<Bytes> {
        spend(length);
        let mut bytes = vec![0; length];
        self.file.read_exact_at(&mut bytes, offset).map_err(failure)?;
        Ok(bytes.into())
    }
}

fn spend(work: usize) {
    // A request that must end fails at its own next report.
    let _ = kit::resources::compute::spend(work);
}

fn failure(error: std::io::Error) -> Error {
    Error::TemporaryFile(error.to_string())
}
