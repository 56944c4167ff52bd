//! The file that keeps the [reserve](crate::tables::space) of disk space.
//!
//! The file is written in full, so that it occupies blocks on any file system. Its bytes are
//! random, so that a file system cannot compress it.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

use crate::disk::is_full;
use crate::tables::{TablesError, io_error};
use base::Random;
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use volume::Volume;

/// The file's name, among those of the tables.
const NAME: &str = "reserve";

/// See the [module](self).
pub(super) struct Reserve {
    path: PathBuf,
    /// Kept open, so that a process that has run out of file descriptors can still resize it. It is
    /// `None` if the disk was too full to create the file.
    file: Option<File>,
    bytes: u64,
}

impl Reserve {
    /// The reserve in a folder, as it was left. Older directories have none yet.
    pub fn open(folder: &Path) -> Result<Reserve, TablesError> {
        let mut reserve = Reserve { path: folder.join(NAME), file: None, bytes: 0 };
        match reserve.file().and_then(File::metadata) {
            Ok(metadata) => reserve.bytes = metadata.len(),
            Err(error) if is_full(&error) => {}
            Err(error) => {
                return Err(io_error(
                    format!("opening the reserve in {}", folder.display()),
                    &error,
                ));
            }
        }
        Ok(reserve)
    }

    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    pub fn resize(&mut self, to: u64) -> Result<(), TablesError> {
        let (from, volume) = (self.bytes, Volume::of(&self.path));
        // Some file systems allocate and free blocks only at a sync.
        let resized = self.file().and_then(|file| {
            if to <= from {
                return file.set_len(to).and_then(|()| file.sync_all());
            }
            let (mut random, mut at) = (Random::new(from), from);
            while at < to {
                let length = volume.piece_bytes().min(to - at);
                let mut piece = vec![0; length as usize];
                piece.as_chunks_mut().0.fill_with(|| random.u64().to_le_bytes());
                file.write_all_at(&piece, at)?;
                volume.sync_bulk(length, || file.sync_all())?;
                at += length;
            }
            Ok(())
        });
        self.bytes = match &resized {
            Ok(()) => to,
            Err(_) => self.path.metadata().map_or(0, |metadata| metadata.len()),
        };
        resized.map_err(|error| io_error(format!("resizing {}", self.path.display()), &error))
    }

    fn file(&mut self) -> io::Result<&File> {
        if self.file.is_none() {
            let file =
                OpenOptions::new().write(true).create(true).truncate(false).open(&self.path)?;
            self.file = Some(file);
        }
        Ok(self.file.as_ref().expect("it was just opened"))
    }
}
