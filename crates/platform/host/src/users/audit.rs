//! Writes the audit log's file, and rotates it.

use gateway::book::Book;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::PathBuf;

/// Where it is written who does what.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Audit {
    /// The file.
    pub path: PathBuf,
    /// At this size the file is renamed to `NAME.1`, in place of the one before.
    pub bytes_max: Option<u64>,
    /// Whether it records writes of keys and of the tree.
    pub key_writes: bool,
    /// Whether it records the services' writes of data.
    pub service_writes: bool,
}

/// The open file.
#[derive(Debug)]
pub struct AuditFile {
    audit: Audit,
    file: File,
}

impl AuditFile {
    pub fn open(audit: Audit) -> io::Result<AuditFile> {
        let file = OpenOptions::new().create(true).append(true).mode(0o600).open(&audit.path)?;
        Ok(AuditFile { audit, file })
    }

    /// Writes the book's lines until it is closed.
    pub fn write_all(mut self, book: &Book) {
        let (mut has_failed, mut is_stuck) = (false, false);
        while let Some(lines) = book.next_notes() {
            let rotated = self.rotate();
            if let (Err(error), false) = (&rotated, is_stuck) {
                tracing::warn!(%error, "the audit log can't be rotated: the old file stays in use");
            }
            let written = self.file.write_all(lines.concat().as_bytes());
            if let Err(error) = &written {
                book.lose_notes(lines.len());
                if !has_failed {
                    tracing::error!(%error, "the audit log can't be written: lines are lost");
                }
            }
            (has_failed, is_stuck) = (written.is_err(), rotated.is_err());
        }
    }

    /// Turns to a new file if this one is full, or if someone has renamed or deleted it.
    fn rotate(&mut self) -> io::Result<()> {
        let (open, path) = (self.file.metadata()?, &self.audit.path);
        if fs::metadata(path).is_ok_and(|it| (it.dev(), it.ino()) == (open.dev(), open.ino())) {
            if !open.is_file() || self.audit.bytes_max.is_none_or(|most| open.len() < most) {
                return Ok(());
            }
            let mut older = path.clone().into_os_string();
            older.push(".1");
            fs::rename(path, older)?;
        }
        *self = AuditFile::open(self.audit.clone())?;
        Ok(())
    }
}
