//! Where an archive lies: files that appear whole and never change.

use base::Bytes;
use kit::cli::report::{Exit, Failed};
use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The folder of a directory in which files are written before they get their names.
const UNFINISHED: &str = "unfinished";
/// A file there that is older belongs to a process that was killed.
const UNFINISHED_MAX: Duration = Duration::from_secs(3_600);

/// A directory or a bucket. A name is `FILE` or `FOLDER/FILE`.
pub trait Location {
    /// Prepares it for writing these folders.
    fn prepare(&self, _folders: &[&str]) -> Result<(), Failed> {
        Ok(())
    }

    /// A file if it exists, or what it has of a range.
    fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>, Failed>;

    /// Durably writes a file whose name nobody else uses.
    fn put(&self, name: &str, bytes: &[u8]) -> Result<(), Failed>;

    /// The same unless the name is taken, and then it returns `false`.
    fn create(&self, name: &str, bytes: &[u8]) -> Result<bool, Failed>;

    /// The files in a folder, without its name.
    fn list(&self, folder: &str) -> Result<Vec<String>, Failed>;

    /// Deletes a file, if it exists.
    fn delete(&self, name: &str) -> Result<(), Failed>;
}

/// A directory. Only `prepare` creates folders, so nothing is written below a lost mount.
pub struct Directory(pub PathBuf);

impl Directory {
    fn failed(&self, doing: &str, name: &str, error: &io::Error) -> Failed {
        Failed { exit: Exit::Unavailable, ..Failed::file(doing, &self.0.join(name), error) }
    }

    /// Writes a file under a temporary name, and lets `publish` give it its own.
    fn write(
        &self,
        name: &str,
        bytes: &[u8],
        publish: fn(&Path, &Path) -> io::Result<()>,
    ) -> io::Result<()> {
        let temporary = self.0.join(UNFINISHED).join(uuid::Uuid::new_v4().to_string());
        let write = || {
            let mut file =
                File::options().write(true).create_new(true).mode(0o600).open(&temporary)?;
            file.write_all(bytes)?;
            file.sync_all()?;
            let path = self.0.join(name);
            publish(&temporary, &path)?;
            File::open(path.parent().expect("it is in the directory"))?.sync_all()
        };
        let written = write();
        drop(fs::remove_file(&temporary));
        written
    }
}

/// Renames a file unless the name is taken. An empty file takes the name first, so a crash in between
/// leaves a damaged file, but nothing is ever replaced.
pub fn rename_to_new(from: &Path, to: &Path) -> io::Result<()> {
    File::options().write(true).create_new(true).mode(0o600).open(to)?;
    fs::rename(from, to).inspect_err(|_| drop(fs::remove_file(to)))
}

impl Location for Directory {
    fn prepare(&self, folders: &[&str]) -> Result<(), Failed> {
        for folder in folders.iter().chain([&UNFINISHED]) {
            let made = DirBuilder::new().recursive(true).mode(0o700).create(self.0.join(folder));
            made.map_err(|error| Failed::file("create", &self.0.join(folder), &error))?;
        }
        for name in self.list(UNFINISHED)? {
            let name = format!("{UNFINISHED}/{name}");
            let modified = fs::metadata(self.0.join(&name)).and_then(|facts| facts.modified());
            if modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > UNFINISHED_MAX)) {
                self.delete(&name)?;
            }
        }
        Ok(())
    }

    fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>, Failed> {
        let read = || {
            let (mut file, mut bytes) = (File::open(self.0.join(name))?, Vec::new());
            let range = range.unwrap_or(0..u64::MAX);
            file.seek(SeekFrom::Start(range.start))?;
            file.take(range.end - range.start).read_to_end(&mut bytes)?;
            Ok::<_, io::Error>(bytes)
        };
        match read() {
            Ok(bytes) => Ok(Some(bytes.into())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(self.failed("read", name, &error)),
        }
    }

    fn put(&self, name: &str, bytes: &[u8]) -> Result<(), Failed> {
        let written = self.write(name, bytes, |from, to| fs::rename(from, to));
        written.map_err(|error| self.failed("write", name, &error))
    }

    fn create(&self, name: &str, bytes: &[u8]) -> Result<bool, Failed> {
        let link = |from: &Path, to: &Path| match fs::hard_link(from, to) {
            // This is what file systems without hard links answer.
            Err(why)
                if [ErrorKind::Unsupported, ErrorKind::PermissionDenied].contains(&why.kind()) =>
            {
                rename_to_new(from, to)
            }
            linked => linked,
        };
        match self.write(name, bytes, link) {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(false),
            written => written.map(|()| true).map_err(|error| self.failed("write", name, &error)),
        }
    }

    fn list(&self, folder: &str) -> Result<Vec<String>, Failed> {
        let name =
            |entry: io::Result<fs::DirEntry>| Ok(entry?.file_name().to_string_lossy().into());
        let names = fs::read_dir(self.0.join(folder)).and_then(|all| all.map(name).collect());
        names.map_err(|error| self.failed("list", folder, &error))
    }

    fn delete(&self, name: &str) -> Result<(), Failed> {
        match fs::remove_file(self.0.join(name)) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(self.failed("delete", name, &error))
            }
            _ => Ok(()),
        }
    }
}
