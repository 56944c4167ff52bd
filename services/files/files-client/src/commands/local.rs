//! The local side of `cp` and `mv`, which must not lose one file for another.

use crate::Url;
use kit::cli::report::{Exit, Failed};
use std::collections::BTreeSet;
use std::fs::{self, File, Metadata, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::sync::{Mutex, PoisonError};

/// The files that one command has downloaded, by device and inode. Two keys can lead to one file,
/// through a symbolic link or on a file system that ignores case.
#[derive(Default)]
pub struct Downloads(Mutex<BTreeSet<(u64, u64)>>);

impl Downloads {
    /// A failed download leaves an existing file as it was.
    pub fn store(&self, source: impl io::Read, path: &Path) -> io::Result<()> {
        let mut source = io::BufReader::with_capacity(1 << 20, source);
        if fs::metadata(path).is_ok_and(|existing| !existing.is_file()) {
            // A device or a pipe is written to, not replaced.
            return io::copy(&mut source, &mut File::create(path)?).map(drop);
        }
        fs::create_dir_all(folder_of(path))?;
        let usual = Permissions::from_mode(0o666);
        let permissions = fs::metadata(path).map_or(usual, |existing| existing.permissions());
        let mut builder = tempfile::Builder::new();
        builder.prefix(".underpin-").permissions(permissions);
        let mut partial = builder.tempfile_in(folder_of(path))?;
        io::copy(&mut source, &mut partial)?;
        let mut stored = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if fs::symlink_metadata(path).is_ok_and(|existing| stored.contains(&identity(&existing))) {
            let what = "another object of this transfer has just been stored as the same file; \
                        copy this one by itself, to another name";
            return Err(io::Error::other(what));
        }
        stored.insert(identity(&partial.persist(path)?.metadata()?));
        Ok(())
    }
}

/// A bucket can hold both `a` and `a/b`, and a directory cannot.
pub fn ensure_no_file_is_a_folder<'a>(files: impl Iterator<Item = &'a Path>) -> Result<(), Failed> {
    let files: BTreeSet<&Path> = files.collect();
    let mut folders = files.iter().flat_map(|file| file.ancestors().skip(1));
    let Some(both) = folders.find(|folder| files.contains(folder)) else { return Ok(()) };
    let what = format!("`{}` would be both a file and a folder", both.display());
    Err(Failed::new(Exit::Usage, what).help("rename that object first"))
}

/// Syncs a file, its name and its new folders.
pub fn make_durable(path: &Path) -> io::Result<()> {
    let path = fs::canonicalize(path)?;
    File::open(&path)?.sync_all()?;
    for folder in path.ancestors().skip(1).filter_map(|it| File::open(it).ok()) {
        drop(folder.sync_all());
    }
    Ok(())
}

/// Removes an uploaded file, unless it has been written or replaced since it was `before`.
pub fn remove_unchanged(path: &Path, before: &Metadata) -> io::Result<()> {
    let state = |it: &Metadata| (identity(it), it.len(), it.modified().ok());
    if before.is_file() && state(&fs::metadata(path)?) != state(before) {
        return Err(io::Error::other("the file changed while it was being moved, so it stays"));
    }
    fs::remove_file(path)
}

/// Whether `path` is the object `url` if the right bucket and prefix are mounted on `mount`.
pub fn may_show(mount: &Path, path: &Path, url: &Url) -> bool {
    let resolve = |existing: &Path| {
        let rest = path.strip_prefix(existing).ok()?;
        Some(fs::canonicalize(Path::new(".").join(existing)).ok()?.join(rest))
    };
    let resolved = path.ancestors().skip(1).find_map(resolve).unwrap_or_default();
    resolved.strip_prefix(mount).is_ok_and(|inside| Path::new(&url.key).ends_with(inside))
}

fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|it| !it.as_os_str().is_empty()).unwrap_or(Path::new("."))
}

fn identity(file: &Metadata) -> (u64, u64) {
    (file.dev(), file.ino())
}
