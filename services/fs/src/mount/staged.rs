//! The local copy of a file that is open for writing.

use crate::{Client, Object, Reader, Url, Writer};
use std::fs::File;
use std::io::{self, Seek};
use std::os::unix::fs::FileExt;

/// A temporary file that has no name, so that nothing is left after a crash.
pub struct Staged {
    file: File,
    /// Whether it differs from the object.
    is_dirty: bool,
}

impl Staged {
    /// A new or truncated file.
    pub fn empty() -> io::Result<Staged> {
        Ok(Staged { file: tempfile::tempfile()?, is_dirty: true })
    }

    /// A copy of the first `size` bytes of an object.
    pub fn download(client: &Client, url: Url, object: &Object, size: u64) -> io::Result<Staged> {
        let mut file = tempfile::tempfile()?;
        let range = 0..size.min(object.size);
        io::copy(&mut Reader::new(client, url, range, Some(object.etag.clone())), &mut file)?;
        Ok(Staged { file, is_dirty: false })
    }

    pub fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    pub fn read(&self, offset: u64, length: u64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length.min(self.size()?.saturating_sub(offset)) as usize];
        self.file.read_exact_at(&mut bytes, offset).map(|()| bytes)
    }

    pub fn write(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.is_dirty = true;
        self.file.write_all_at(bytes, offset)
    }

    pub fn resize(&mut self, size: u64) -> io::Result<()> {
        self.is_dirty = true;
        self.file.set_len(size)
    }

    /// Replaces the object if the file has changed, and returns whether it had.
    pub fn upload(&mut self, client: &Client, url: Url) -> io::Result<bool> {
        if self.is_dirty {
            let mut writer = Writer::new(client, url);
            self.file.rewind()?;
            io::copy(&mut self.file, &mut writer)?;
            writer.finish()?;
        }
        Ok(std::mem::take(&mut self.is_dirty))
    }
}
