//! The local copy of a file that is open for writing.
//!
//! An upload is conditional: it replaces only the object that the copy was made from. If another
//! client has written meanwhile, bytes that were appended with `O_APPEND` go to the end of that
//! client's object, and any other change is a conflict.
//!
//! While a file only grows at its end, the object is neither downloaded nor uploaded again.
//!
//! Each `close` uploads, also that of a program which has only inherited the descriptor. In a
//! versioned bucket, `{ a; b; c; } > file` would so leave a version for each command. An upload that
//! only adds to the last one of the same open file therefore replaces that version.

use super::kept::Origin;
use super::posix::Kind;
use crate::client::{self, Expected, Metadata};
use crate::{Client, Object, Reader, Url, Writer};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufRead, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::sync::Arc;

/// How often an append is tried while other clients keep changing the object.
const APPENDS_MAX: usize = 100;
/// An object up to this size is uploaded as a whole, so that its entity tag stays its MD5.
const SMALL_BYTES_MAX: u64 = 4 << 10;
/// The most bytes that are appended with one request, which holds them in memory.
const APPENDED_BYTES_MAX: u64 = 64 << 20;
/// The longest target of a symbolic link.
const LINK_BYTES_MAX: u64 = 4095;
const PIECE_BYTES: u64 = 4 << 20;

/// A temporary file that has no name, so that nothing is left after a crash. Clones share the file.
#[derive(Clone)]
pub struct Staged {
    file: Arc<File>,
    /// The file has a hole in place of this many first bytes, which are those of the base.
    missing: u64,
    /// The size of the base, unless one of its bytes has been changed.
    intact: Option<u64>,
    /// What the key held when the file was last downloaded or uploaded.
    base: Expected,
    change: Change,
    /// What the next upload adds to the object's metadata.
    pub metadata: Metadata,
    /// Whether an upload that failed may have stored these changes all the same.
    is_in_doubt: bool,
    /// The handles that were open for writing when this copy uploaded the base.
    uploaders: BTreeSet<u64>,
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
    /// The object is now this file, and has this entity tag.
    Stored(String),
    /// The appended bytes follow, or may follow, those of another client, so the file is out of date.
    Merged,
    /// Another client has changed or deleted the object, and nothing was stored.
    Conflict,
}

impl Staged {
    /// A file that has no object yet. If it `is_exclusive`, it never joins another client's.
    pub fn create(metadata: Metadata, is_exclusive: bool) -> io::Result<Staged> {
        let change = if is_exclusive { Change::Other } else { Change::Appended(0) };
        Ok(Staged { base: Expected::Nothing, change, metadata, ..Staged::of(&Object::default())? })
    }

    /// A copy of an object, whose bytes are all missing.
    pub fn of(object: &Object) -> io::Result<Staged> {
        let file = tempfile::tempfile()?;
        file.set_len(object.size)?;
        Ok(Staged {
            file: Arc::new(file),
            missing: object.size,
            intact: Some(object.size),
            base: Expected::Object(object.etag.clone()),
            change: Change::None,
            metadata: Metadata::new(),
            is_in_doubt: false,
            uploaders: BTreeSet::new(),
        })
    }

    /// Fetches the missing bytes. If `size` leaves some out, the file must be cut there next.
    pub fn download(&mut self, client: &Client, origin: &Origin, size: u64) -> io::Result<()> {
        let end = self.missing.min(size);
        for start in (0..end).step_by(PIECE_BYTES as usize) {
            let piece = origin.fetch(client, start..end.min(start + PIECE_BYTES))?;
            self.file.write_all_at(&piece, start)?;
        }
        self.missing = 0;
        Ok(())
    }

    /// Does without the missing bytes from `size` on. The file must be cut there next.
    pub fn skip_from(&mut self, size: u64) {
        self.missing = self.missing.min(size);
    }

    /// Notes that the base has another entity tag for the same bytes.
    pub fn retag(&mut self, etag: String) {
        self.base = Expected::Object(etag);
    }

    /// How many of its first bytes read as zeros here, and must be taken from the object.
    pub fn missing(&self) -> u64 {
        self.missing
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
        assert!(offset >= self.missing, "a write at {offset} precedes its download");
        self.intact.take_if(|size| offset < *size);
        self.change = match self.change {
            _ if !appends => Change::Other,
            Change::None => Change::Appended(offset),
            earlier => earlier,
        };
        self.file.write_all_at(bytes, offset)
    }

    pub fn resize(&mut self, size: u64) -> io::Result<()> {
        assert!(size >= self.missing, "a cut at {size} precedes its download");
        self.intact.take_if(|intact| size < *intact);
        self.change = Change::Other;
        self.file.set_len(size)
    }

    /// Stores the changes, unless that would undo those of another client. `is_read` says whether
    /// the mount or the kernel may have bytes of the base that this file lacks, and `writers` are the
    /// handles that are open for writing.
    pub fn upload(
        &mut self,
        client: &Client,
        url: &Url,
        is_read: bool,
        writers: &BTreeSet<u64>,
    ) -> io::Result<Uploaded> {
        // A link whose target equals the bytes of the base has the same entity tag.
        if matches!(self.change, Change::Appended(1..=LINK_BYTES_MAX))
            && head_of_file(client, url)?.is_none()
        {
            return Ok(Uploaded::Conflict);
        }
        let uploaded = match (self.replace_base(client, url, writers), self.change) {
            (Ok(etag), _) => Uploaded::Stored(etag),
            (Err(error), _) if !is_conflict(&error) => return Err(error),
            // The other writer may be an earlier try, whose answer was lost.
            (Err(_), _) if self.is_in_doubt => match self.find_own_upload(client, url)? {
                // The missing bytes were not compared, and may be those of another client now.
                Uploaded::Stored(_) if is_read && self.missing > 0 => Uploaded::Merged,
                found => found,
            },
            (Err(_), Change::Appended(offset)) => self.append_to_current(client, url, offset)?,
            (Err(_), _) => Uploaded::Conflict,
        };
        if let Uploaded::Stored(etag) = &uploaded {
            (self.base, self.intact) = (Expected::Object(etag.clone()), Some(self.size()?));
            self.uploaders.clone_from(writers);
        }
        if !matches!(uploaded, Uploaded::Conflict) {
            (self.change, self.is_in_doubt) = (Change::None, false);
        }
        Ok(uploaded)
    }

    /// Copies what it has to a file that outlives the mount, and returns its path.
    pub fn save(&self) -> io::Result<PathBuf> {
        let mut saved = tempfile::Builder::new().prefix("underpin-conflict-").tempfile()?;
        self.copy_from(self.missing, &mut saved)?;
        Ok(saved.keep()?.1)
    }

    fn replace_base(
        &mut self,
        client: &Client,
        url: &Url,
        writers: &BTreeSet<u64>,
    ) -> io::Result<String> {
        let is_draft = self.intact.is_some() && !self.uploaders.is_disjoint(writers);
        let base = match self.base.clone() {
            Expected::Object(etag) if is_draft => Expected::Draft(etag),
            base => base,
        };
        if let Some(size) = self.intact.filter(|_| base != Expected::Nothing)
            && let Some(etag) = self.append(client, url, (&base, size), size)?
        {
            return Ok(etag);
        }
        self.compose(client, url, (&base, self.missing), self.missing)
    }

    /// Sends only the bytes from `offset` on, if that is possible and saves something.
    fn append(
        &mut self,
        client: &Client,
        url: &Url,
        (expected, size): (&Expected, u64),
        offset: u64,
    ) -> io::Result<Option<String>> {
        let length = self.size()? - offset;
        if size <= SMALL_BYTES_MAX || !(1..=APPENDED_BYTES_MAX.min(size)).contains(&length) {
            return Ok(None);
        }
        let appended =
            client.append(url, (expected, size), &self.metadata, self.read(offset, length)?);
        self.note_outcome(appended)
    }

    /// Replaces an object by its first `size` bytes, and those of this file from `offset` on.
    fn compose(
        &mut self,
        client: &Client,
        url: &Url,
        (expected, size): (&Expected, u64),
        offset: u64,
    ) -> io::Result<String> {
        let mut writer = Writer::with_metadata(client, url.clone(), self.metadata.clone());
        if let Some(etag) = expected.etag() {
            io::copy(
                &mut Reader::new(client, url.clone(), 0..size, Some(etag.to_owned())),
                &mut writer,
            )?;
        }
        self.copy_from(offset, &mut writer)?;
        self.note_outcome(writer.finish_if(expected))
    }

    fn note_outcome<T>(&mut self, result: client::Result<T>) -> io::Result<T> {
        Ok(result.inspect_err(|error| self.is_in_doubt |= error.is_in_doubt())?)
    }

    fn append_to_current(
        &mut self,
        client: &Client,
        url: &Url,
        offset: u64,
    ) -> io::Result<Uploaded> {
        for _ in 0..APPENDS_MAX {
            let Some(current) = head_of_file(client, url)? else { break };
            let (size, expected) = (current.size, Expected::Object(current.etag.clone()));
            let appended = self.append(client, url, (&expected, size), offset).transpose();
            match appended.unwrap_or_else(|| self.compose(client, url, (&expected, size), offset)) {
                Ok(_) => return Ok(Uploaded::Merged),
                Err(error) if !is_conflict(&error) => return Err(error),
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
        let Some(current) = head_of_file(client, url)?.filter(|current| current.size == size)
        else {
            return Ok(Uploaded::Conflict);
        };
        let mut offset = self.missing;
        let mut stored = Reader::new(client, url.clone(), offset..size, Some(current.etag.clone()));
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
        let mut file = &*self.file;
        file.seek(SeekFrom::Start(offset))?;
        io::copy(&mut file, out).map(drop)
    }
}

/// The object, unless there is none or it is a symbolic link.
fn head_of_file(client: &Client, url: &Url) -> io::Result<Option<Object>> {
    Ok(client.head(url)?.filter(|object| Kind::of(object) == Kind::File))
}

fn is_conflict(error: &io::Error) -> bool {
    let error = error.get_ref().and_then(|inner| inner.downcast_ref::<client::Error>());
    error.is_some_and(|error| matches!(&*error.code, "PreconditionFailed" | "NoSuchKey"))
}
