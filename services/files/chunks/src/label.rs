//! The label by which a node recognises an added disk.
//!
//! A path alone proves nothing: it may lead to an unmounted mount point, or to another node's disk,
//! whose fragments a sweep would delete. An operator therefore creates the empty file [`LABEL_FILE`]
//! on a new disk. The node writes its own name and a random number there, and reads them again
//! whenever it lists, creates or removes a file. The data directory's own folder must have no label,
//! since one there means that an added disk is mounted on it.

use crate::disk::{Appender, Disk};
use crate::generation::Generations;
use std::io;
use std::sync::Arc;

/// The file that makes a directory a disk.
pub const LABEL_FILE: &str = "underpin.disk";

/// A disk whose files cannot be listed, created or removed once it has another label.
pub struct Labelled {
    disk: Arc<dyn Disk>,
    /// `None` for the data directory's folder.
    pub label: Option<String>,
    generations: Generations,
}

/// How the labels of a node's disks begin.
pub fn prefix(owner: &str) -> String {
    format!("{owner}, disk ")
}

impl Labelled {
    /// Fails unless the disk belongs to `owner`. One with an empty label becomes its own.
    pub fn open(
        disk: Arc<dyn Disk>,
        owner: &str,
        generations: Generations,
        random: u64,
    ) -> io::Result<Labelled> {
        let prefix = prefix(owner);
        if read(&*disk)?.is_empty() {
            let file = disk.append_to(LABEL_FILE)?;
            file.append(format!("{prefix}{random:016x}\n").as_bytes())?;
            file.sync()?;
        }
        let label = read(&*disk)?;
        if !label.starts_with(&prefix) {
            return Err(io::Error::other(format!(
                "its label is {label:?}, expected one of {owner}; mount the right disk, or empty \
                 the file {LABEL_FILE} to give up what it holds for others"
            )));
        }
        generations.check(&label, &disk.list()?)?;
        Ok(Labelled { disk, label: Some(label), generations })
    }

    /// A disk that is used only while it has no label.
    pub fn without_label(disk: Arc<dyn Disk>) -> Labelled {
        Labelled { disk, label: None, generations: Generations::default() }
    }

    fn check(&self) -> io::Result<()> {
        let Some(expected) = &self.label else {
            return match self.disk.read(LABEL_FILE, 0, 1) {
                Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                Err(error) => Err(error),
                Ok(_) => Err(io::Error::other(format!(
                    "it has a file {LABEL_FILE}, which only added disks have; mount that disk \
                     elsewhere and name it in files.disks, or delete the file if it was copied here"
                ))),
            };
        };
        match read(&*self.disk)? {
            label if label == *expected => Ok(()),
            label => {
                Err(io::Error::other(format!("its label is {label:?}, expected {expected:?}")))
            }
        }
    }
}

impl Disk for Labelled {
    fn list(&self) -> io::Result<Vec<(String, u64)>> {
        self.check()?;
        let files = self.disk.list()?;
        self.check()?;
        self.label.iter().try_for_each(|label| self.generations.check(label, &files))?;
        Ok(files)
    }

    /// From the second check on, the appender notices if the name leads to another file.
    fn append_to(&self, name: &str) -> io::Result<Arc<dyn Appender>> {
        self.check()?;
        let file = self.disk.append_to(name)?;
        self.check().map(|()| file)
    }

    fn sync(&self, name: &str) -> io::Result<()> {
        self.check().and_then(|()| self.disk.sync(name))
    }

    fn read(&self, name: &str, offset: u64, length: usize) -> io::Result<Vec<u8>> {
        self.disk.read(name, offset, length)
    }

    fn remove(&self, name: &str) -> io::Result<()> {
        self.check().and_then(|()| self.disk.remove(name))
    }

    fn space(&self) -> io::Result<(u64, u64)> {
        self.disk.space()
    }

    fn blocks(&self) -> bool {
        self.disk.blocks()
    }
}

/// Only the first line counts, so of two nodes that label a disk at once, one gets it.
fn read(disk: &dyn Disk) -> io::Result<String> {
    let bytes = disk.read(LABEL_FILE, 0, 128).map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => io::Error::other(format!(
            "it has no file {LABEL_FILE}; mount the disk, or create that file empty on a new one"
        )),
        _ => error,
    })?;
    Ok(String::from_utf8_lossy(&bytes).trim_start().lines().next().unwrap_or_default().to_owned())
}
