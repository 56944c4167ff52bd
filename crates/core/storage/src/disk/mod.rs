//! All our own file I/O goes through [`Disk`], so that the simulator can cut the power between the
//! writes of any two sectors.
//!
//! A disk is a small tree of files below one directory. Paths are relative and use `/`. The
//! contract is what a careful reader of the POSIX manual may rely on, and no more:
//!
//! - Data from [`Disk::write`] is certain to survive a crash only if a later [`Disk::sync_data`] on
//!   that file returned `Ok`. Otherwise any subset of the written sectors may survive.
//! - The creation, renaming or removal of a file is certain to survive a crash only if a later
//!   [`Disk::sync_dir`] on its directory returned `Ok`.
//! - A failed sync says nothing about what is on the disk, and a later sync that succeeds says
//!   nothing about the writes that the failed one should have covered (Rebello et al., "Can
//!   Applications Recover from fsync Failures?", ATC 2020). The only sound reaction is to stop.
//!
//! [`RealDisk`] uses the operating system's files. [`SimDisk`] behaves as badly as this contract
//! allows, and on request also violates it as broken hardware does.

mod real;
mod sim;

pub use real::{RealDisk, make_dir};
pub use sim::{Crash, DiskCosts, SimDisk, SimImage};

use std::io;

/// The largest unit that is written atomically.
pub const SECTOR_BYTES: u64 = 512;

/// The size of a piece on a disk that does not measure its times.
const PIECE_BYTES: u64 = 256 << 10;

/// An open file of one [`Disk`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FileId(pub u64);

/// Files below one directory; see the [module](self) for what survives a crash.
pub trait Disk: Send + 'static {
    /// Returns a handle to the same files for another thread. Each handle uses only the files that
    /// it has opened.
    fn new_handle(&self) -> Box<dyn Disk>;

    /// Opens an existing file for reading and writing.
    fn open(&mut self, path: &str) -> io::Result<FileId>;

    /// Creates an empty file; an existing one is an error.
    fn create(&mut self, path: &str) -> io::Result<FileId>;

    /// Closes a file, without making it durable.
    fn close(&mut self, file: FileId);

    /// The file's length in bytes.
    fn len(&mut self, file: FileId) -> io::Result<u64>;

    /// Fills `buffer` from `offset`; a file that ends earlier is an `UnexpectedEof` error.
    fn read(&mut self, file: FileId, offset: u64, buffer: &mut [u8]) -> io::Result<()>;

    /// Writes all of `bytes` at `offset`, extending the file if need be.
    fn write(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> io::Result<()>;

    /// Writes zeros from `from` to `to`, so that later writes there allocate nothing.
    fn write_zeros(&mut self, file: FileId, from: u64, to: u64) -> io::Result<()>;

    /// Makes the file's content durable.
    fn sync_data(&mut self, file: FileId) -> io::Result<()>;

    /// How many bytes bulk work may write to a file before it syncs them. It asks again for each piece.
    fn piece_bytes(&self) -> u64 {
        PIECE_BYTES
    }

    /// Makes the creations, renames and removals in `directory` durable.
    fn sync_dir(&mut self, directory: &str) -> io::Result<()>;

    /// Renames a file within its directory, and replaces any file of the new name. Open files stay
    /// open.
    fn rename(&mut self, from: &str, to: &str) -> io::Result<()>;

    /// Removes a file.
    fn remove(&mut self, path: &str) -> io::Result<()>;

    /// Makes a directory, with its parents, unless it exists, and makes it durable.
    fn create_dir(&mut self, directory: &str) -> io::Result<()>;

    /// The names of the files in `directory`, in order.
    fn list(&mut self, directory: &str) -> io::Result<Vec<String>>;

    /// The full path of `path`, for messages to operators.
    fn describe(&self, path: &str) -> String;

    /// Reads `length` bytes from `offset`, or fewer if the file ends earlier.
    fn read_up_to(&mut self, file: FileId, offset: u64, length: u64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; self.len(file)?.saturating_sub(offset).min(length) as usize];
        if !bytes.is_empty() {
            self.read(file, offset, &mut bytes)?;
        }
        Ok(bytes)
    }

    /// Reads a whole file.
    fn read_file(&mut self, path: &str) -> io::Result<Vec<u8>> {
        let file = self.open(path)?;
        let read = self.len(file).and_then(|len| {
            let mut content = vec![0; len as usize];
            self.read(file, 0, &mut content)?;
            Ok(content)
        });
        self.close(file);
        read
    }

    /// Replaces a whole file, durably and atomically: after a crash it holds the old content or the
    /// new one.
    fn replace_file(&mut self, path: &str, content: &[u8]) -> io::Result<()> {
        let temporary = format!("{path}.new");
        match self.remove(&temporary) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
        let file = self.create(&temporary)?;
        let written = self.write(file, 0, content).and_then(|()| self.sync_data(file));
        self.close(file);
        written?;
        self.rename(&temporary, path)?;
        self.sync_dir(parent(path))
    }
}

/// The directory part of a path; empty for a file at the root.
pub fn parent(path: &str) -> &str {
    path.rsplit_once('/').map_or("", |(directory, _)| directory)
}

/// How much room there is on a node's disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Room {
    /// Enough.
    #[default]
    Ample,
    /// The disk counts as full, but at least half of the headroom for merges is still free.
    Headroom,
    /// Only the log's reserve is left. It is for writes that free space, and for entries that other
    /// replicas already have.
    Reserve,
    /// The reserve is used up too, so records wait until there is room.
    None,
}

/// Whether an error means that the disk is full or a quota is exceeded.
pub fn is_full(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
