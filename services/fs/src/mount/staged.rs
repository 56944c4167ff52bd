//! The local copy of a file that is open for writing.
//!
//! An upload is conditional: it replaces only the object that the copy was made from. If another
//! client has written meanwhile, bytes that were appended with `O_APPEND` go to the end of that
//! client's object, and any other change is a conflict.

use crate::client::{self, Expected, Metadata};
use crate::{Client, Object, Reader, Url, Writer};
use std::fs::File;
use std::io::{self, BufRead, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

/// How often an append is tried while other clients keep changing the object.
const APPENDS_MAX: usize = 100;

/// A temporary file that has no name, so that nothing is left after a crash.
pub struct Staged {
    file: File,
    /// What the key held when the file was last downloaded or uploaded.
    base: Expected,
    change: Change,
    /// What the next upload adds to the object's metadata.
    pub metadata: Metadata,
    /// Whether an upload that failed may have stored these changes all the same.
    is_in_doubt: bool,
}

/// How the file differs from its base.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Change {
    None,
    /// Only by bytes that were appended from this offset on.
    Appended(u64),
    Other,
}

/// The outcome of an upload.
pub enum Uploaded {
    /// There was nothing to upload.
    Unchanged,
    /// The object is now this file, and has this entity tag.
    Stored(String),
    /// The appended bytes follow those of another client, so the file is out of date.
    Merged,
    /// Another client has changed or deleted the object, and nothing was stored.
    Conflict,
}

impl Staged {
    /// A file that has no object yet. If it `is_exclusive`, it never joins another client's.
    pub fn create(metadata: Metadata, is_exclusive: bool) -> io::Result<Staged> {
        let change = if is_exclusive { Change::Other } else { Change::Appended(0) };
        let base = Expected::Nothing;
        Ok(Staged { file: tempfile::tempfile()?, base, change, metadata, is_in_doubt: false })
    }

    /// A copy of the first `size` bytes of an object.
    pub fn download(client: &Client, url: Url, object: &Object, size: u64) -> io::Result<Staged> {
        let mut file = tempfile::tempfile()?;
        let range = 0..size.min(object.size);
        io::copy(&mut Reader::new(client, url, range, Some(object.etag.clone())), &mut file)?;
        let base = Expected::Object(object.etag.clone());
        let (change, metadata) = (Change::None, Metadata::new());
        Ok(Staged { file, base, change, metadata, is_in_doubt: false })
    }

    pub fn is_dirty(&self) -> bool {
        self.change != Change::None
    }

    pub fn size(&self) -> io::Result<u64> {
        Ok(self.file.metadata()?.len())
    }

    pub fn read(&self, offset: u64, length: u64) -> io::Result<Vec<u8>> {
        let mut bytes = vec![0; length.min(self.size()?.saturating_sub(offset)) as usize];
        self.file.read_exact_at(&mut bytes, offset).map(|()| bytes)
    }

    /// `appends` says whether the file was opened with `O_APPEND`.
    pub fn write(&mut self, offset: u64, bytes: &[u8], appends: bool) -> io::Result<()> {
        // The kernel's offset is out of date if a lock has brought a shorter object.
        let offset = if appends { self.size()? } else { offset };
        self.change = match self.change {
            _ if !appends => Change::Other,
            Change::None => Change::Appended(offset),
            earlier => earlier,
        };
        self.file.write_all_at(bytes, offset)
    }

    pub fn resize(&mut self, size: u64) -> io::Result<()> {
        self.change = Change::Other;
        self.file.set_len(size)
    }

    /// Stores the changes, unless that would undo those of another client.
    pub fn upload(&mut self, client: &Client, url: &Url) -> io::Result<Uploaded> {
        if !self.is_dirty() {
            return Ok(Uploaded::Unchanged);
        }
        let mut writer = Writer::with_metadata(client, url.clone(), self.metadata.clone());
        self.copy_from(0, &mut writer)?;
        let uploaded = match (self.publish(writer, &self.base.clone()), self.change) {
            (Ok(etag), _) => Uploaded::Stored(etag),
            (Err(error), _) if !is_conflict(&error) => return Err(error.into()),
            // The other writer may be an earlier try, whose answer was lost.
            (Err(_), _) if self.is_in_doubt => self.find_own_upload(client, url)?,
            (Err(_), Change::Appended(offset)) => self.append_to_current(client, url, offset)?,
            (Err(_), _) => Uploaded::Conflict,
        };
        if let Uploaded::Stored(etag) = &uploaded {
            self.base = Expected::Object(etag.clone());
        }
        if !matches!(uploaded, Uploaded::Conflict) {
            (self.change, self.is_in_doubt) = (Change::None, false);
        }
        Ok(uploaded)
    }

    /// Copies the file to one that outlives the mount, and returns its path.
    pub fn save(&self) -> io::Result<PathBuf> {
        let mut saved = tempfile::Builder::new().prefix("underpin-conflict-").tempfile()?;
        self.copy_from(0, &mut saved)?;
        Ok(saved.keep()?.1)
    }

    fn publish(&mut self, writer: Writer, expected: &Expected) -> client::Result<String> {
        writer.finish_if(expected).inspect_err(|error| self.is_in_doubt |= error.is_in_doubt())
    }

    fn append_to_current(
        &mut self,
        client: &Client,
        url: &Url,
        offset: u64,
    ) -> io::Result<Uploaded> {
        for _ in 0..APPENDS_MAX {
            let Some(current) = client.head(url)? else { break };
            let mut writer = Writer::with_metadata(client, url.clone(), self.metadata.clone());
            let copied = io::copy(&mut whole(client, url, &current), &mut writer);
            match copied.map_err(io::Error::downcast::<client::Error>) {
                Ok(_) => self.copy_from(offset, &mut writer)?,
                Err(Ok(error)) if is_conflict(&error) => continue,
                Err(error) => return Err(error.map_or_else(|local| local, io::Error::from)),
            }
            match self.publish(writer, &Expected::Object(current.etag)) {
                Ok(_) => return Ok(Uploaded::Merged),
                Err(error) if !is_conflict(&error) => return Err(error.into()),
                // Another try might append the bytes twice.
                Err(_) if self.is_in_doubt => break,
                Err(_) => {}
            }
        }
        Ok(Uploaded::Conflict)
    }

    /// Looks whether the object has the bytes of this file.
    fn find_own_upload(&self, client: &Client, url: &Url) -> io::Result<Uploaded> {
        let size = self.size()?;
        let Some(current) = client.head(url)?.filter(|current| current.size == size) else {
            return Ok(Uploaded::Conflict);
        };
        let (mut stored, mut offset) = (whole(client, url, &current), 0);
        while offset < size {
            let piece = stored.fill_buf()?;
            let length = piece.len();
            if piece != self.read(offset, length as u64)? {
                return Ok(Uploaded::Conflict);
            }
            stored.consume(length);
            offset += length as u64;
        }
        Ok(Uploaded::Stored(current.etag))
    }

    fn copy_from(&self, offset: u64, out: &mut impl io::Write) -> io::Result<()> {
        let mut file = &self.file;
        file.seek(SeekFrom::Start(offset))?;
        io::copy(&mut file, out).map(drop)
    }
}

fn whole(client: &Client, url: &Url, object: &Object) -> Reader {
    Reader::new(client, url.clone(), 0..object.size, Some(object.etag.clone()))
}

fn is_conflict(error: &client::Error) -> bool {
    matches!(&*error.code, "PreconditionFailed" | "NoSuchKey")
}
