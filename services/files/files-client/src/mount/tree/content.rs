//! Opens, reads, writes and closes files.

use super::{Attributes, Result, Tree, errno, report_unstored, transfer_errno};
use crate::Object;
use crate::mount::kept::Origin;
use crate::mount::posix::{self, Access, Change, LINK_BYTES_MAX};
use crate::mount::process::Processes;
use crate::mount::staged::{Staged, Uploaded};
use bytes::Bytes;
use fuser::Errno;
use std::ffi::OsStr;
use std::ops::Range;
use std::time::SystemTime;

/// A read fetches at least this much, and twice as much as before while reads are sequential.
const READ_AHEAD: Range<u64> = 128 << 10..8 << 20;

/// What a program may do with the file that it opens.
#[derive(Clone, Copy)]
pub struct Intent {
    /// Whether it may read the bytes that the file has now.
    pub reads: bool,
    pub writes: bool,
}

impl Tree<'_> {
    /// Creates and opens a file. Other clients see it once it is closed.
    pub fn create(
        &mut self,
        parent: u64,
        name: &OsStr,
        access: Access,
        is_exclusive: bool,
    ) -> Result<(Attributes, u64)> {
        let key = self.child(parent, name)?;
        self.remote(|client| client.check_guard()).map_err(errno)?;
        let metadata = Change::from(access).metadata(self.shared.defaults);
        let staged = Staged::create(metadata, is_exclusive)?;
        let reservation = is_exclusive.then(|| self.reserve_for_file(&key)).transpose()?;
        self.unname(&key);
        let number = self.remember(key, None)?.inode;
        let inode = self.inode(number)?;
        (inode.staged, inode.written) = (Some(staged), Some(SystemTime::now()));
        inode.reservation = reservation;
        Ok((self.attributes(number)?, self.open(number, Intent { reads: false, writes: true })?))
    }

    /// Returns a handle. The error `ESTALE` makes the kernel look the name up again and retry.
    pub fn open(&mut self, number: u64, Intent { reads, writes }: Intent) -> Result<u64> {
        let inode = self.inode(number)?;
        let is_unlinked = inode.key.is_none() && inode.opens > 0;
        let mut must_check = inode.is_stale || !(inode.is_dirty() || is_unlinked);
        let is_local = inode.staged.as_ref().is_some_and(|staged| staged.missing() == 0);
        let (object, must_keep) =
            (inode.object.clone(), reads && !is_local && inode.kept.is_none());
        if must_keep && let Ok(key) = self.key(number) {
            let (pins, url) = (&self.shared.pins, self.url(&key));
            let kept = self.remote(|_| pins.keep(&url, &object)).map_err(errno)?;
            // Only the object that the inode stands for can be kept.
            must_check &= kept.is_none();
            self.inode(number)?.kept = kept;
        }
        if must_check {
            let key = self.key(number)?;
            if self.head(&key)?.is_none_or(|current| current.etag != object.etag) {
                self.outdate_inode(number);
                return Err(Errno::ESTALE);
            }
        }
        let handle = self.next_number();
        let inode = self.inode(number)?;
        inode.opens += 1;
        inode.writers.extend(writes.then_some(handle));
        Ok(handle)
    }

    /// Notes that a process has opened a file, or writes to it.
    pub fn note_user(&mut self, number: u64, process: u32) {
        if let Ok(inode) = self.inode(number) {
            inode.users.insert(process);
        }
    }

    pub fn read(&mut self, number: u64, handle: u64, offset: u64, length: u64) -> Result<Bytes> {
        let inode = self.inode(number)?;
        let Some(staged) = &inode.staged else {
            let size = inode.object.size;
            return self.read_stored(number, handle, offset..offset.saturating_add(length), size);
        };
        let (missing, mut bytes) = (staged.missing(), staged.read(offset, length)?);
        let stored =
            self.read_stored(number, handle, offset..offset + bytes.len() as u64, missing)?;
        bytes[..stored.len()].copy_from_slice(&stored);
        Ok(bytes.into())
    }

    pub fn read_link(&mut self, number: u64) -> Result<Bytes> {
        let inode = self.inode(number)?;
        let (target, size) = (inode.target.clone(), inode.object.size.min(LINK_BYTES_MAX));
        let target = target.map_or_else(|| self.fetch(number, 0..size), Ok)?;
        Ok(self.inode(number)?.target.insert(target).clone())
    }

    pub fn write(&mut self, number: u64, offset: u64, bytes: &[u8], appends: bool) -> Result<()> {
        let first = if appends { u64::MAX } else { offset };
        let staged = self.stage(number, first, u64::MAX)?;
        // Only a deleted file still lacks bytes here, and reading those fails whatever is written.
        let skipped = staged.missing().saturating_sub(first);
        let bytes = bytes.get(skipped as usize..).unwrap_or_default();
        Ok(staged.write(offset + skipped, bytes, appends)?)
    }

    pub fn resize(&mut self, number: u64, size: u64) -> Result<()> {
        self.stage(number, size, size)?.resize(size)?;
        if self.inode(number)?.opens == 0 { self.unstage(number) } else { Ok(()) }
    }

    /// Uploads a file that has changed and still has a name.
    pub fn flush(&mut self, number: u64) -> Result<()> {
        let Some(inode) = self.inode(number).ok().filter(|it| it.is_dirty()) else { return Ok(()) };
        if inode.is_stale {
            return Err(Errno::ESTALE);
        }
        let Some((key, mut staged)) = inode.key.clone().zip(inode.staged.clone()) else {
            return Ok(());
        };
        let (writers, is_kept) = (inode.writers.clone(), inode.kept.is_some());
        let is_read = is_kept
            || inode.opens > writers.len() as u64
            || writers.iter().any(|handle| self.buffers.contains_key(handle));
        let url = self.url(&key);
        let uploaded = self.remote(|client| staged.upload(client, &url, is_read, &writers));
        if uploaded.is_ok() {
            self.end_reservation(number);
        }
        let inode = self.inode(number)?;
        let staged = inode.staged.insert(staged);
        match uploaded.map_err(transfer_errno)? {
            Uploaded::Stored(etag) => {
                let modified = httpdate::fmt_http_date(SystemTime::now());
                let mut metadata = std::mem::take(&mut inode.object.metadata);
                metadata.append(&mut staged.metadata);
                inode.object = Object { key, size: staged.size()?, etag, modified, metadata };
            }
            Uploaded::Merged => self.outdate_inode(number),
            Uploaded::Conflict => {
                report_unstored(&format!("another client has changed {url}"), staged);
                self.outdate_inode(number);
                return Err(Errno::ESTALE);
            }
        }
        Ok(())
    }

    /// Whether a handle may write. A reader must not publish what a writer has half written.
    pub fn is_writer(&mut self, number: u64, handle: u64) -> bool {
        self.inode(number).is_ok_and(|inode| inode.writers.contains(&handle))
    }

    pub fn release(&mut self, number: u64, handle: u64) -> Result<()> {
        self.buffers.remove(&handle);
        let inode = self.inode(number)?;
        inode.opens -= 1;
        // What was written through a memory map arrives after the descriptor has been closed.
        let was_last_writer = inode.writers.remove(&handle) && inode.writers.is_empty();
        match inode.opens {
            0 => self.unstage(number),
            _ if was_last_writer => self.flush(number),
            _ => Ok(()),
        }
    }

    /// Reads what a range has of the first `size` bytes of the object.
    fn read_stored(
        &mut self,
        number: u64,
        handle: u64,
        range: Range<u64>,
        size: u64,
    ) -> Result<Bytes> {
        let (offset, end) = (range.start, range.end.min(size));
        if offset >= end {
            return Ok(Bytes::new());
        }
        let (mut start, mut bytes) = self.buffers.get(&handle).cloned().unwrap_or_default();
        let buffered = start..=start + bytes.len() as u64;
        if !buffered.contains(&offset) || !buffered.contains(&end) {
            let ahead = if buffered.contains(&offset) { 2 * bytes.len() as u64 } else { 0 };
            let until = size.min(offset + ahead.clamp(READ_AHEAD.start, READ_AHEAD.end)).max(end);
            (start, bytes) = (offset, self.fetch(number, offset..until)?);
            self.buffers.insert(handle, (start, bytes.clone()));
        }
        Ok(bytes.slice((offset - start) as usize..(end - start) as usize))
    }

    fn fetch(&mut self, number: u64, range: Range<u64>) -> Result<Bytes> {
        let origin = self.origin(number)?;
        self.remote(|client| origin.fetch(client, range)).map_err(transfer_errno)
    }

    fn origin(&mut self, number: u64) -> Result<Origin> {
        let url = self.key(number).ok().map(|key| self.url(&key));
        let inode = self.inode(number)?;
        Ok(Origin { url, etag: inode.object.etag.clone(), kept: inode.kept.clone() })
    }

    /// The local copy of a file that changes from the offset `first` on, and keeps at most `size`
    /// bytes. Nothing is downloaded for a change that only adds to the object.
    fn stage(&mut self, number: u64, first: u64, size: u64) -> Result<&mut Staged> {
        self.remote(|client| client.check_guard()).map_err(errno)?;
        let inode = self.inode(number)?;
        if inode.is_stale {
            return Err(Errno::ESTALE);
        }
        let mut staged = inode.staged.clone().map_or_else(|| Staged::of(&inode.object), Ok)?;
        if inode.key.is_none() && inode.kept.is_none() {
            // It was deleted through this mount while nobody had it open for reading.
            staged.skip_from(size);
        } else if first < staged.missing() {
            inode.is_downloading = true;
            let origin = self.origin(number)?;
            let filled = self.remote(|client| staged.download(client, &origin, size));
            self.inode(number)?.is_downloading = false;
            filled.map_err(transfer_errno)?;
        }
        let inode = self.inode(number)?;
        inode.written = Some(SystemTime::now());
        inode.object.metadata.remove(posix::MODIFIED);
        staged.metadata.remove(posix::MODIFIED);
        Ok(inode.staged.insert(staged))
    }

    fn unstage(&mut self, number: u64) -> Result<()> {
        let flushed = self.flush(number);
        self.end_reservation(number);
        let inode = self.inode(number)?;
        (inode.staged, inode.kept, inode.users) = (None, None, Processes::new());
        flushed
    }
}
