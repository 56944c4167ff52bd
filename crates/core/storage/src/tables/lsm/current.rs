//! The file `current`, which names the manifest. A version is published by replacing this file with
//! a rename.
#![allow(clippy::disallowed_methods, clippy::disallowed_types)]

use super::{TABLES, corrupt, sync_folder};
use crate::tables::manifest::{Manifest, Unreadable, XXH3};
use crate::tables::medium::PublishError;
use crate::tables::{CHECK_DISK, TablesError, io_error};
use base::codec::{Reader, Writer};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use xxhash_rust::xxh3::xxh3_128;

pub(super) const CURRENT: &str = "current";
/// Its next content, before the rename.
const NEXT: &str = "current.new";

/// The folder, and the number of its manifest.
pub(super) struct Current {
    path: PathBuf,
    number: u64,
    /// The manifest's size.
    pub bytes: u64,
}

impl Current {
    /// For a folder that has no manifest yet.
    pub fn none(path: &Path) -> Current {
        Current { path: path.to_owned(), number: 0, bytes: 0 }
    }

    /// Reads and verifies the manifest. `stored` has the ids of the table files that exist.
    pub fn read(path: &Path, stored: &BTreeSet<u64>) -> Result<(Current, Manifest), TablesError> {
        let file = path.join(CURRENT);
        let pointer = read(&file, "the tables of this directory")?;
        let mut reader = Reader::new(pointer.clone());
        let (number, expected) = (reader.u64().and_then(|number| Ok((number, reader.u128()?))))
            .map_err(|_| corrupt(&file, "24 bytes", format!("{} bytes", pointer.len())))?;
        let mut current = Current { path: path.to_owned(), number, bytes: 0 };
        let file = current.manifest(number);
        let content = read(&file, "the manifest that \"current\" names")?;
        current.bytes = content.len() as u64;
        let seen = xxh3_128(&content);
        if seen != expected {
            return Err(corrupt(
                &file,
                format!("checksum {expected:032x}"),
                format!("{seen:032x}"),
            ));
        }
        match Manifest::decode(&content, stored) {
            Ok(manifest) => Ok((current, manifest)),
            Err(Unreadable::Malformed(seen)) => Err(corrupt(&file, "one list of tables", seen)),
            Err(Unreadable::Missing(id)) => {
                let table = path.join(TABLES).join(id.to_string());
                Err(corrupt(&table, "a table that the manifest lists", "no file"))
            }
        }
    }

    /// Deletes all other manifests, after a sync which ensures that a crash cannot make one of them
    /// current again.
    pub fn remove_others(&self) -> Result<(), TablesError> {
        let remove = || {
            // A process may have been killed between the rename and its sync.
            sync_folder(&self.path)?;
            for file in fs::read_dir(&self.path)? {
                let name = file?.file_name();
                let number = name.to_str().and_then(|name| name.strip_prefix('v')?.parse().ok());
                if let Some(number) = number.filter(|number| *number != self.number) {
                    fs::remove_file(self.manifest(number))?;
                }
            }
            Ok(())
        };
        remove().map_err(|error| io_error(format!("tidying {}", self.path.display()), &error))
    }

    /// Writes a manifest under the next number, and makes that the current one, durably.
    pub fn publish(&mut self, content: &[u8]) -> Result<(), PublishError> {
        let (number, next) = (self.number + 1, self.path.join(NEXT));
        let doing = || format!("publishing the tables in {}", self.path.display());
        let mut pointer = Writer::new();
        pointer.u64(number);
        pointer.u128(xxh3_128(content));
        pointer.u8(XXH3);
        let prepared = write(&self.manifest(number), content)
            .and_then(|()| write(&next, &pointer.finish()))
            .and_then(|()| fs::File::open(&self.path))
            .and_then(|folder| folder.sync_all().map(|()| folder));
        let folder = prepared.map_err(|error| {
            // On a full disk, these files would waste space that is needed.
            let _ = (fs::remove_file(self.manifest(number)), fs::remove_file(&next));
            PublishError::NotPublished(io_error(doing(), &error))
        })?;
        let renamed = fs::rename(&next, self.path.join(CURRENT)).and_then(|()| folder.sync_all());
        renamed.map_err(|error| {
            let error = format!("{error}, and the change may have taken effect; {CHECK_DISK}");
            PublishError::OutcomeUnknown(TablesError::Io { doing: doing(), error })
        })?;
        // If this fails, the next start deletes the file.
        let _ = fs::remove_file(self.manifest(self.number));
        (self.number, self.bytes) = (number, content.len() as u64);
        Ok(())
    }

    fn manifest(&self, number: u64) -> PathBuf {
        self.path.join(format!("v{number}"))
    }
}

fn write(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = fs::File::create(path)?;
    file.write_all(content)?;
    file.sync_all()
}

fn read(file: &Path, expected: &str) -> Result<Bytes, TablesError> {
    fs::read(file).map(Bytes::from).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => corrupt(file, expected, "no file"),
        _ => io_error(format!("reading {}", file.display()), &error),
    })
}
