//! The files of one disk.

use handle::locked;
use rustix::buffer::spare_capacity;
use rustix::io::{pread, retry_on_intr};
use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use volume::Volume;

/// A flat directory of files that are only appended to. Nothing is durable before it is synced.
pub trait Disk: Send + Sync + 'static {
    /// The names and sizes of all files.
    fn list(&self) -> io::Result<Vec<(String, u64)>>;
    /// Opens a file for appending. If it is new, its name is durable when this returns.
    fn append_to(&self, name: &str) -> io::Result<Arc<dyn Appender>>;
    /// Makes a file durable that this process has not written.
    fn sync(&self, name: &str) -> io::Result<()> {
        self.append_to(name)?.sync()
    }
    /// Keeps other processes from locking an existing file, for as long as the result is open.
    fn lock(&self, _name: &str) -> io::Result<Option<File>> {
        Ok(None)
    }
    /// Reads `length` bytes, or fewer at the end of the file.
    fn read(&self, name: &str, offset: u64, length: usize) -> io::Result<Vec<u8>>;
    /// Removes a file if it exists.
    fn remove(&self, name: &str) -> io::Result<()>;
    /// The free and the total bytes of the file system.
    fn space(&self) -> io::Result<(u64, u64)>;
    /// Whether its calls block, and must therefore run outside the async threads.
    fn blocks(&self) -> bool;
}

/// A file that is open for appending.
pub trait Appender: Send + Sync {
    /// Appends bytes. After an error, any part of them may have been written.
    fn append(&self, bytes: &[u8]) -> io::Result<()>;
    /// Makes everything durable that was appended before the call.
    fn sync(&self) -> io::Result<()>;
    /// The file's size, or `None` if its name no longer leads to it. Appends and syncs still
    /// succeed after a file has been deleted or replaced.
    fn size(&self) -> io::Result<Option<u64>>;
}

/// A directory of the file system. The first write creates it.
#[derive(Debug)]
pub struct Directory(pub PathBuf);

impl Disk for Directory {
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        let entries = match fs::read_dir(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let describe = |entry: io::Result<fs::DirEntry>| {
            let entry = entry?;
            Ok((entry.file_name().to_string_lossy().into_owned(), entry.metadata()?.len()))
        };
        // An index file may be replaced meanwhile.
        let is_gone = |error: &io::Error| error.kind() == io::ErrorKind::NotFound;
        entries.map(describe).filter(|file| !file.as_ref().is_err_and(is_gone)).collect()
    }

    fn append_to(&self, name: &str) -> io::Result<Arc<dyn Appender>> {
        let existing = self.0.ancestors().position(|directory| directory.exists()).unwrap_or(0);
        fs::create_dir_all(&self.0)?;
        let path = self.0.join(name);
        let file = OpenOptions::new().append(true).create(true).open(&path)?;
        for directory in self.0.ancestors().take(existing + 1) {
            File::open(directory)?.sync_all()?;
        }
        let (volume, has_failed) = (Volume::of(&self.0), Mutex::new(false));
        let piece = Mutex::new(Piece { bytes: 0, bytes_max: volume.piece_bytes() });
        Ok(Arc::new(OpenFile { file, path, volume, piece, has_failed }))
    }

    /// It needs no permission to write, since another user may have put the file back.
    fn sync(&self, name: &str) -> io::Result<()> {
        File::open(self.0.join(name))?.sync_data()?;
        File::open(&self.0)?.sync_all()
    }

    /// A file system without locks is used all the same.
    fn lock(&self, name: &str) -> io::Result<Option<File>> {
        let file = File::open(self.0.join(name))?;
        match file.try_lock() {
            Err(TryLockError::WouldBlock) => Err(io::Error::other(
                "another process uses it; stop that one, or take the disk out of its settings",
            )),
            locked => Ok(locked.is_ok().then_some(file)),
        }
    }

    fn read(&self, name: &str, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        let (file, mut bytes) = (File::open(self.0.join(name))?, Vec::with_capacity(length));
        while bytes.len() < length {
            let at = offset + bytes.len() as u64;
            if retry_on_intr(|| pread(&file, spare_capacity(&mut bytes), at))? == 0 {
                break;
            }
        }
        bytes.truncate(length);
        Ok(bytes)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        match fs::remove_file(self.0.join(name)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            result => result,
        }
    }

    fn space(&self) -> io::Result<(u64, u64)> {
        let existing = self.0.ancestors().find(|directory| directory.exists());
        let facts = rustix::fs::statvfs(existing.unwrap_or(".".as_ref()))?;
        Ok((facts.f_bavail * facts.f_frsize, facts.f_blocks * facts.f_frsize))
    }

    fn blocks(&self) -> bool {
        true
    }
}

/// It is synced whenever it has grown by a piece, so that the write-ahead log never waits for more.
struct OpenFile {
    file: File,
    path: PathBuf,
    volume: Arc<Volume>,
    piece: Mutex<Piece>,
    /// Whether a sync has failed. It is held during each, since only one caller would learn of that.
    has_failed: Mutex<bool>,
}

/// What was appended since the last sync began.
struct Piece {
    bytes: u64,
    bytes_max: u64,
}

impl Appender for OpenFile {
    fn append(&self, mut bytes: &[u8]) -> io::Result<()> {
        while !bytes.is_empty() {
            let mut piece = locked(&self.piece);
            let room = (piece.bytes_max - piece.bytes) as usize;
            if room == 0 {
                drop(piece);
                self.sync()?;
                continue;
            }
            let some;
            (some, bytes) = bytes.split_at(room.min(bytes.len()));
            piece.bytes += some.len() as u64;
            (&self.file).write_all(some)?;
        }
        Ok(())
    }

    fn sync(&self) -> io::Result<()> {
        let mut has_failed = locked(&self.has_failed);
        if *has_failed {
            return Err(io::Error::other("an earlier sync of the file failed"));
        }
        let next = || Piece { bytes: 0, bytes_max: self.volume.piece_bytes() };
        let bytes = locked(&self.piece).bytes;
        let synced = self.volume.sync_bulk(bytes, || {
            *locked(&self.piece) = next();
            self.file.sync_data()
        });
        *has_failed = synced.is_err();
        synced
    }

    fn size(&self) -> io::Result<Option<u64>> {
        let named = match fs::metadata(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            named => named?,
        };
        let open = self.file.metadata()?;
        Ok(((named.dev(), named.ino()) == (open.dev(), open.ino())).then_some(open.len()))
    }
}
