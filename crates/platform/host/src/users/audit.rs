//! Writes the audit log's files, and rotates them.
//!
//! The configured file gets every line. A rotation erases the oldest ones, and any client can bring
//! that about by logging in often enough. So a node that rotates also writes the administrative
//! changes to `NAME.changes`, which has the same limit and fills only with further changes.

use gateway::book::Book;
use kit::cli::report::Failed;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// Where it is written who does what.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Audit {
    /// The file.
    pub path: PathBuf,
    /// At this size a file is renamed to `NAME.1`, in place of the one before.
    pub bytes_max: Option<u64>,
}

/// The open files.
#[derive(Debug)]
pub struct AuditFiles {
    all: LogFile,
    changes: Option<LogFile>,
}

#[derive(Debug)]
struct LogFile {
    path: PathBuf,
    bytes_max: Option<u64>,
    file: File,
    /// Whether the last write has failed.
    has_failed: bool,
    /// Whether the last rotation has failed.
    is_stuck: bool,
}

impl AuditFiles {
    pub fn open(audit: &Audit) -> Result<AuditFiles, Failed> {
        let failed = |path: &Path, error| Failed::file("write", path, &error);
        let all = LogFile::open(&audit.path, audit.bytes_max);
        let all = all.map_err(|error| failed(&audit.path, error))?;
        // A device or a pipe is not rotated.
        let is_rotated = audit.bytes_max.is_some() && audit.path.is_file();
        let path = audit.path.with_added_extension("changes");
        let changes = is_rotated.then(|| LogFile::open(&path, audit.bytes_max));
        Ok(AuditFiles { all, changes: changes.transpose().map_err(|error| failed(&path, error))? })
    }

    /// Writes the book's lines until it is closed.
    pub fn write_all(mut self, book: &Book) {
        while let Some(backlog) = book.next_notes() {
            // The changes go first, in case the disk has no room for all lines.
            if let Some(file) = &mut self.changes {
                file.append(&backlog.changes(), book);
            }
            self.all.append(&backlog.all(), book);
        }
    }
}

impl LogFile {
    fn open(path: &Path, bytes_max: Option<u64>) -> io::Result<LogFile> {
        let file = open_to_append(path)?;
        Ok(LogFile { path: path.to_owned(), bytes_max, file, has_failed: false, is_stuck: false })
    }

    fn append(&mut self, lines: &[&str], book: &Book) {
        if lines.is_empty() {
            return;
        }
        let (rotated, file) = (self.rotate(), self.path.display());
        if let (Err(error), false) = (&rotated, self.is_stuck) {
            tracing::warn!(%error, %file, "the audit log can't be rotated: the old file stays in use");
        }
        let written = self.file.write_all(lines.concat().as_bytes());
        if let Err(error) = &written {
            book.lose_notes(lines.len());
            if !self.has_failed {
                tracing::error!(%error, %file, "the audit log can't be written: lines are lost");
            }
        }
        (self.has_failed, self.is_stuck) = (written.is_err(), rotated.is_err());
    }

    /// Turns to a new file if this one is full, or if someone has renamed or deleted it.
    fn rotate(&mut self) -> io::Result<()> {
        let (open, path) = (self.file.metadata()?, &self.path);
        if fs::metadata(path).is_ok_and(|it| (it.dev(), it.ino()) == (open.dev(), open.ino())) {
            if !open.is_file() || self.bytes_max.is_none_or(|most| open.len() < most) {
                return Ok(());
            }
            fs::rename(path, path.with_added_extension("1"))?;
        }
        self.file = open_to_append(path)?;
        Ok(())
    }
}

fn open_to_append(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).mode(0o600).open(path)
}
