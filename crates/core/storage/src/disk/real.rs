//! The operating system's files.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

use super::{Disk, FileId};
use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use volume::Volume;

/// Bytes of zeros written at a time. Linux caches them in folios of this size, and each later sync
/// visits all blocks of a changed folio.
const ZEROS: usize = 32 << 10;

/// Files below a directory of the real file system. Handles are close-on-exec, as `std` opens them.
#[derive(Debug)]
pub struct RealDisk {
    root: PathBuf,
    volume: Arc<Volume>,
    /// Its syncs wait for their turn on the volume.
    is_bulk: bool,
    files: BTreeMap<FileId, OpenFile>,
    opened: u64,
}

#[derive(Debug)]
struct OpenFile {
    file: File,
    unsynced_bytes: u64,
}

impl RealDisk {
    /// The disk below `root`, which need not exist yet.
    pub fn new(root: impl Into<PathBuf>) -> RealDisk {
        let root = root.into();
        let volume = Volume::of(&root);
        RealDisk { root, volume, is_bulk: false, files: BTreeMap::new(), opened: 0 }
    }

    /// The same for bulk work, whose syncs take turns with all other such work on the volume.
    pub fn for_bulk(root: impl Into<PathBuf>) -> RealDisk {
        RealDisk { is_bulk: true, ..RealDisk::new(root) }
    }

    /// The root directory.
    pub fn root(&self) -> &Path {
        &self.root
    }

    fn keep(&mut self, file: File) -> FileId {
        self.opened += 1;
        let id = FileId(self.opened);
        self.files.insert(id, OpenFile { file, unsynced_bytes: 0 });
        id
    }

    fn file(&self, id: FileId) -> io::Result<&File> {
        self.files.get(&id).map(|open| &open.file).ok_or_else(closed)
    }
}

fn closed() -> io::Error {
    io::Error::other("the file was closed before")
}

/// Creates a directory and its missing parents, and syncs the parent of each, since that holds the
/// new name. If the directory exists, its parent is synced too, because its creator may have
/// crashed before doing so.
pub fn make_dir(path: &Path) -> io::Result<()> {
    let above = path.parent().filter(|above| !above.as_os_str().is_empty());
    let above = above.unwrap_or(Path::new("."));
    if path.is_dir() {
        return match File::open(above).and_then(|above| above.sync_all()) {
            // The parent belongs to another user, who has created this directory for us.
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
            synced => synced,
        };
    }
    if !above.is_dir() {
        make_dir(above)?;
    }
    match fs::create_dir(path) {
        // Another thread may have made it meanwhile.
        Err(error) if !path.is_dir() => Err(error),
        _ => File::open(above)?.sync_all(),
    }
}

impl Disk for RealDisk {
    fn new_handle(&self) -> Box<dyn Disk> {
        Box::new(RealDisk { is_bulk: self.is_bulk, ..RealDisk::new(&self.root) })
    }

    fn open(&mut self, path: &str) -> io::Result<FileId> {
        let file = OpenOptions::new().read(true).write(true).open(self.root.join(path))?;
        Ok(self.keep(file))
    }

    fn create(&mut self, path: &str) -> io::Result<FileId> {
        let path = self.root.join(path);
        let file = OpenOptions::new().read(true).write(true).create_new(true).open(path)?;
        Ok(self.keep(file))
    }

    fn close(&mut self, file: FileId) {
        self.files.remove(&file);
    }

    fn len(&mut self, file: FileId) -> io::Result<u64> {
        Ok(self.file(file)?.metadata()?.len())
    }

    fn read(&mut self, file: FileId, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.file(file)?.read_exact_at(buffer, offset)
    }

    fn read_up_to(&mut self, file: FileId, offset: u64, length: u64) -> io::Result<Vec<u8>> {
        // Unlike `read_at`, this fills memory that need not be zeroed first.
        let (mut file, mut bytes) = (self.file(file)?, Vec::with_capacity(length as usize));
        file.seek(SeekFrom::Start(offset))?;
        file.take(length).read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    fn write(&mut self, file: FileId, offset: u64, bytes: &[u8]) -> io::Result<()> {
        let open = self.files.get_mut(&file).ok_or_else(closed)?;
        open.unsynced_bytes += bytes.len() as u64;
        open.file.write_all_at(bytes, offset)
    }

    fn write_zeros(&mut self, file: FileId, from: u64, to: u64) -> io::Result<()> {
        let zeros = vec![0; ZEROS.min(to.saturating_sub(from) as usize)];
        let mut at = from;
        while at < to {
            let bytes = zeros.len().min((to - at) as usize);
            self.write(file, at, &zeros[..bytes])?;
            at += bytes as u64;
        }
        Ok(())
    }

    fn sync_data(&mut self, file: FileId) -> io::Result<()> {
        let open = self.files.get_mut(&file).ok_or_else(closed)?;
        let bytes = std::mem::take(&mut open.unsynced_bytes);
        match self.is_bulk {
            true => self.volume.sync_bulk(bytes, || open.file.sync_data()),
            false => self.volume.sync_now(bytes, || open.file.sync_data()),
        }
    }

    fn piece_bytes(&self) -> u64 {
        self.volume.piece_bytes()
    }

    fn sync_dir(&mut self, directory: &str) -> io::Result<()> {
        File::open(self.root.join(directory))?.sync_all()
    }

    fn rename(&mut self, from: &str, to: &str) -> io::Result<()> {
        fs::rename(self.root.join(from), self.root.join(to))
    }

    fn remove(&mut self, path: &str) -> io::Result<()> {
        fs::remove_file(self.root.join(path))
    }

    fn create_dir(&mut self, directory: &str) -> io::Result<()> {
        make_dir(&self.root.join(directory))
    }

    fn list(&mut self, directory: &str) -> io::Result<Vec<String>> {
        let mut names = Vec::new();
        for entry in fs::read_dir(self.root.join(directory))? {
            let entry = entry?;
            if entry.file_type()?.is_file() {
                names.push(entry.file_name().to_string_lossy().into_owned());
            }
        }
        names.sort();
        Ok(names)
    }

    fn describe(&self, path: &str) -> String {
        self.root.join(path).display().to_string()
    }
}
