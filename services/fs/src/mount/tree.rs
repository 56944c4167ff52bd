//! The inodes that the kernel knows, and what each operation does to the objects.

mod coherence;

pub use coherence::Outdated;

use super::posix::{self, Access, Change};
use super::process::Processes;
use super::staged::{Staged, Uploaded};
use crate::client::{self, Expected, Metadata, RENAMES_MAX};
use crate::{Client, Object, Url, Writer};
use bytes::Bytes;
use fuser::Errno;
use kit::cli::report::{self, Exit};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io;
use std::ops::Range;
use std::time::{Duration, Instant, SystemTime};

pub const ROOT: u64 = 1;
/// For how long the kernel trusts a name or a size.
pub const TTL: Duration = Duration::from_secs(1);
const KEY_BYTES_MAX: usize = 1_024;
/// A read fetches at least this much, and twice as much as before while reads are sequential.
const READ_AHEAD: Range<u64> = 128 << 10..8 << 20;

pub type Result<T> = std::result::Result<T, Errno>;

pub struct Tree {
    client: Client,
    /// The prefix of all keys. It is empty or ends in `/`.
    root: Url,
    /// The access to a file that has stored none.
    defaults: Access,
    inodes: BTreeMap<u64, Inode>,
    /// The inode of each key. The key of a directory ends in `/`.
    names: BTreeMap<String, u64>,
    /// What each open file last fetched, and from which offset.
    buffers: BTreeMap<u64, (u64, Bytes)>,
    /// The names in each open directory, and whether each is a directory.
    listings: BTreeMap<u64, Vec<(String, bool)>>,
    last_number: u64,
}

#[derive(Default)]
struct Inode {
    /// `None` once it has been deleted or replaced.
    key: Option<String>,
    /// Whether it lost its key to another client. Its changes can no longer be stored, which is an
    /// error. Changes to a file that was deleted through this mount vanish without one.
    is_stale: bool,
    /// The key that it has lost in that way.
    lost_key: Option<String>,
    /// When the kernel last got its attributes.
    shown: Option<Instant>,
    /// Whether a lock was granted since then.
    is_suspect: bool,
    is_directory: bool,
    /// For a directory that lost an entry through this mount. It stays although no key has its
    /// prefix, so that `rm -r` and `rmdir` find it.
    is_kept: bool,
    /// The object as it was last seen, or a directory's marker. While the file is open, its bytes
    /// change only with a lock.
    object: Object,
    staged: Option<Staged>,
    /// When this mount last changed it. Programs would take the time of the upload for a change.
    written: Option<SystemTime>,
    lookups: u64,
    opens: u64,
    /// The handles that may write.
    writers: BTreeSet<u64>,
    /// Who has opened it or written to it since it was last closed by all.
    users: Processes,
}

/// What `stat` shows.
pub struct Attributes {
    pub inode: u64,
    pub is_directory: bool,
    pub size: u64,
    pub modified: SystemTime,
    pub access: Access,
}

impl Tree {
    pub fn new(client: Client, root: Url, defaults: Access) -> Tree {
        let top = Inode { key: Some(root.key.clone()), is_directory: true, ..Inode::default() };
        let (inodes, names) = ([(ROOT, top)].into(), [(root.key.clone(), ROOT)].into());
        let (buffers, listings) = (BTreeMap::new(), BTreeMap::new());
        Tree { client, root, defaults, inodes, names, buffers, listings, last_number: ROOT }
    }

    /// If an object and a prefix have the same name, this finds the object.
    pub fn lookup(&mut self, parent: u64, name: &OsStr) -> Result<Attributes> {
        let key = self.child(parent, name)?;
        if self.known(&key).is_some_and(Inode::is_dirty) {
            return self.remember(key, None);
        }
        if let Some(object) = self.client.head(&self.url(&key)).map_err(errno)? {
            // Those who have the old object open keep its inode.
            if self.known(&key).is_some_and(|it| it.opens > 0 && it.object.etag != object.etag) {
                self.outdate(&key);
            }
            return self.remember(key, Some(object));
        }
        self.outdate(&key);
        let key = key + "/";
        let is_kept = self.known(&key).is_some_and(|inode| inode.is_kept);
        let marker = match self.first_keys(&key)?.first() {
            Some(first) if *first == key => self.client.head(&self.url(&key)).map_err(errno)?,
            None if !is_kept => return Err(Errno::ENOENT),
            _ => None,
        };
        self.remember(key, Some(marker.unwrap_or_default()))
    }

    pub fn forget(&mut self, number: u64, lookups: u64) {
        let Some(inode) = self.inodes.get_mut(&number).filter(|_| number != ROOT) else { return };
        inode.lookups = inode.lookups.saturating_sub(lookups);
        if inode.lookups == 0
            && let Some(Inode { key: Some(key), .. }) = self.inodes.remove(&number)
            && self.names.get(&key) == Some(&number)
        {
            self.names.remove(&key);
        }
    }

    pub fn attributes(&mut self, number: u64) -> Result<Attributes> {
        let defaults = self.defaults;
        let Inode { is_directory, object, staged, written, shown, .. } = self.inode(number)?;
        *shown = Some(Instant::now());
        let size = staged.as_ref().map_or(Ok(object.size), Staged::size)?;
        let mut metadata = object.metadata.clone();
        metadata.extend(staged.iter().flat_map(|staged| staged.metadata.clone()));
        let modified = posix::modified(&metadata).or(*written);
        let modified = modified.or_else(|| httpdate::parse_http_date(&object.modified).ok());
        let modified = modified.unwrap_or(SystemTime::UNIX_EPOCH);
        let access = if *is_directory { defaults.of_directory() } else { defaults }.with(&metadata);
        Ok(Attributes { inode: number, is_directory: *is_directory, size, modified, access })
    }

    /// Sets a mode, an owner or a time. A file that has changed stores them with its next upload.
    /// Those of the mount point last until it is unmounted, because a bucket has no marker.
    pub fn change(&mut self, number: u64, change: Change) -> Result<()> {
        let now = self.attributes(number)?;
        let mut added = change.metadata(now.access);
        if change.repeats(now.access) {
            // Another client may have changed it since this mount has looked.
            added.append(&mut change.metadata(self.stored_access(number)?.unwrap_or(now.access)));
        }
        let inode = self.inode(number)?;
        if added.is_empty() {
            return Ok(());
        } else if inode.is_stale {
            return Err(Errno::ESTALE);
        } else if let Some(staged) = inode.staged.as_mut().filter(|staged| staged.is_dirty()) {
            staged.metadata.append(&mut added);
            return Ok(());
        }
        // The object gets a new time of its own, which the file must not show.
        added.entry(posix::MODIFIED.into()).or_insert_with(|| posix::seconds(now.modified));
        if let Some(key) = inode.key.clone().filter(|_| number != ROOT) {
            self.store_metadata(number, &key, &added)?;
        }
        self.inode(number)?.object.metadata.append(&mut added);
        Ok(())
    }

    /// Creates and opens a file. Other clients see it once it is closed.
    pub fn create(
        &mut self,
        parent: u64,
        name: &OsStr,
        access: Access,
        is_exclusive: bool,
    ) -> Result<(Attributes, u64)> {
        let key = self.child(parent, name)?;
        self.client.check_guard().map_err(errno)?;
        let staged = Staged::create(Change::from(access).metadata(self.defaults), is_exclusive)?;
        self.unname(&key);
        let number = self.remember(key, None)?.inode;
        let inode = self.inode(number)?;
        (inode.staged, inode.written) = (Some(staged), Some(SystemTime::now()));
        Ok((self.attributes(number)?, self.open(number, true)?))
    }

    /// Returns a handle. The error `ESTALE` makes the kernel look the name up again and retry.
    pub fn open(&mut self, number: u64, writes: bool) -> Result<u64> {
        let inode = self.inode(number)?;
        let is_unlinked = inode.key.is_none() && inode.staged.is_some();
        if inode.is_stale || !(inode.is_dirty() || is_unlinked) {
            let key = self.key(number)?;
            let current = self.client.head(&self.url(&key)).map_err(errno)?;
            if current.is_none_or(|current| current.etag != self.inodes[&number].object.etag) {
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
        if let Some(inode) = self.inodes.get_mut(&number) {
            inode.users.insert(process);
        }
    }

    pub fn read(&mut self, number: u64, handle: u64, offset: u64, length: u64) -> Result<Bytes> {
        let inode = self.inode(number)?;
        if let Some(staged) = &inode.staged {
            return Ok(staged.read(offset, length)?.into());
        }
        let (size, etag) = (inode.object.size, inode.object.etag.clone());
        let end = size.min(offset.saturating_add(length));
        if offset >= end {
            return Ok(Bytes::new());
        }
        let (mut start, mut bytes) = self.buffers.remove(&handle).unwrap_or_default();
        let buffered = start..=start + bytes.len() as u64;
        if !buffered.contains(&offset) || !buffered.contains(&end) {
            let ahead = if buffered.contains(&offset) { 2 * bytes.len() as u64 } else { 0 };
            let until = size.min(offset + ahead.clamp(READ_AHEAD.start, READ_AHEAD.end)).max(end);
            let fetched =
                self.client.get_range(&self.url(&self.key(number)?), offset..until, Some(&etag));
            let stale = |error: client::Error| match error.exit {
                Exit::Conflict => Errno::ESTALE,
                _ if error.is_not_found() => Errno::ESTALE,
                _ => errno(error),
            };
            (start, bytes) = (offset, fetched.map_err(stale)?);
        }
        let wanted = bytes.get((offset - start) as usize..(end - start) as usize);
        let wanted = bytes.slice_ref(wanted.ok_or(Errno::EIO)?);
        self.buffers.insert(handle, (start, bytes));
        Ok(wanted)
    }

    pub fn write(&mut self, number: u64, offset: u64, bytes: &[u8], appends: bool) -> Result<()> {
        Ok(self.stage(number, u64::MAX)?.write(offset, bytes, appends)?)
    }

    pub fn resize(&mut self, number: u64, size: u64) -> Result<()> {
        self.stage(number, size)?.resize(size)?;
        if self.inode(number)?.opens == 0 { self.unstage(number) } else { Ok(()) }
    }

    /// Uploads a file that has changed and still has a name.
    pub fn flush(&mut self, number: u64) -> Result<()> {
        if self.inodes.get(&number).is_some_and(|inode| inode.is_stale && inode.is_dirty()) {
            return Err(Errno::ESTALE);
        }
        let Ok(key) = self.key(number) else { return Ok(()) };
        let (client, url) = (self.client.clone(), self.url(&key));
        let Inode { staged: Some(staged), object, .. } = self.inode(number)? else { return Ok(()) };
        match staged.upload(&client, &url).map_err(transfer_errno)? {
            Uploaded::Unchanged => {}
            Uploaded::Stored(etag) => {
                let modified = httpdate::fmt_http_date(SystemTime::now());
                let mut metadata = std::mem::take(&mut object.metadata);
                metadata.append(&mut staged.metadata);
                *object = Object { key, size: staged.size()?, etag, modified, metadata };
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

    /// A program closes a descriptor. A reader must not publish what a writer has half written.
    pub fn close(&mut self, number: u64, handle: u64) -> Result<()> {
        if self.inode(number)?.writers.contains(&handle) { self.flush(number) } else { Ok(()) }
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

    pub fn unlink(&mut self, parent: u64, name: &OsStr) -> Result<()> {
        let key = self.child(parent, name)?;
        self.delete(parent, &key)
    }

    pub fn make_directory(
        &mut self,
        parent: u64,
        name: &OsStr,
        access: Access,
    ) -> Result<Attributes> {
        let key = self.child(parent, name)? + "/";
        let metadata = Change::from(access).metadata(self.defaults.of_directory());
        let marker = self.create_marker(&key, metadata)?;
        self.remember(key, Some(marker))
    }

    pub fn remove_directory(&mut self, parent: u64, name: &OsStr) -> Result<()> {
        let key = self.child(parent, name)? + "/";
        self.ensure_empty(&key)?;
        self.delete(parent, &key)
    }

    /// Renames a file or a directory in one transaction. For a directory with too many objects it
    /// answers `EXDEV`, so that `mv` copies it.
    pub fn rename(&mut self, from: (u64, &OsStr), to: (u64, &OsStr), replace: bool) -> Result<()> {
        let (mut old, mut new) = (self.child(from.0, from.1)?, self.child(to.0, to.1)?);
        let is_directory = !self.names.contains_key(&old);
        let moved: Vec<(String, u64)> = if is_directory {
            (old, new) = (old + "/", new + "/");
            if !self.names.contains_key(&old) {
                // It is a file that another client has changed. The kernel looks it up and retries.
                return Err(Errno::ESTALE);
            }
            self.ensure_empty(&new)?;
            self.below(&old).map(|(key, number)| (key.clone(), *number)).collect()
        } else {
            vec![(old.clone(), self.names[&old])]
        };
        moved.iter().try_for_each(|(_, number)| self.flush(*number))?;
        let keys = if is_directory {
            let objects = self.client.objects(&self.url(&old)).take(RENAMES_MAX + 1);
            objects.map(|object| Ok(object.map_err(errno)?.key)).collect::<Result<_>>()?
        } else {
            vec![old.clone()]
        };
        if keys.len() > RENAMES_MAX {
            return Err(Errno::EXDEV);
        }
        let renamed = |key: &str| format!("{new}{}", &key[old.len()..]);
        let pairs = Vec::from_iter(keys.iter().map(|key| (key.clone(), renamed(key))));
        self.client.rename(&self.root, &pairs, replace).map_err(errno)?;
        for (key, number) in moved {
            // The flush has outdated a file whose appended bytes were merged.
            let is_current = self.names.remove(&key).is_some();
            self.unname(&renamed(&key));
            if is_current {
                self.names.insert(renamed(&key), number);
                self.inode(number)?.key = Some(renamed(&key));
            }
        }
        self.inode(from.0)?.is_kept = true;
        Ok(())
    }

    /// Lists a directory, and returns a handle for [`Tree::listing`].
    pub fn open_directory(&mut self, number: u64) -> Result<u64> {
        let (prefix, mut keys, mut next) = (self.key(number)?, Vec::new(), None::<String>);
        loop {
            let page =
                self.client.list(&self.url(&prefix), false, next.as_deref()).map_err(errno)?;
            keys.extend(page.objects.into_iter().map(|object| object.key).chain(page.folders));
            next = page.next;
            if next.is_none() {
                break;
            }
        }
        keys.extend(self.local_keys(&prefix).cloned());
        let mut entries = BTreeMap::new();
        for rest in keys.iter().map(|key| &key[prefix.len()..]) {
            let (name, is_directory) =
                rest.split_once('/').map_or((rest, false), |it| (it.0, true));
            let is_hidden = matches!(name, "" | "." | "..") || {
                let shown = entries.entry(name.to_owned()).or_insert(is_directory);
                let is_both = *shown != is_directory;
                *shown &= is_directory;
                is_both
            };
            if is_hidden && !rest.is_empty() {
                let url = self.url(&format!("{prefix}{rest}"));
                report::say(&format!("warning: {url} cannot be shown in a directory"));
            }
        }
        let (dots, handle) = ([".", ".."].map(|name| (name.to_owned(), true)), self.next_number());
        self.listings.insert(handle, dots.into_iter().chain(entries).collect());
        Ok(handle)
    }

    pub fn listing(&self, handle: u64) -> &[(String, bool)] {
        self.listings.get(&handle).map_or(&[], Vec::as_slice)
    }

    pub fn release_directory(&mut self, handle: u64) {
        self.listings.remove(&handle);
    }

    /// Counts a lookup of a key, and gives it an inode if it has none.
    fn remember(&mut self, key: String, object: Option<Object>) -> Result<Attributes> {
        let (fresh, is_directory) = (self.next_number(), key.ends_with('/'));
        let number = *self.names.entry(key.clone()).or_insert(fresh);
        let new = || Inode { key: Some(key), is_directory, ..Inode::default() };
        let inode = self.inodes.entry(number).or_insert_with(new);
        (inode.lookups, inode.is_suspect) = (inode.lookups + 1, false);
        if let Some(object) = object {
            inode.see(object);
        }
        self.attributes(number)
    }

    /// Fails with `EEXIST` if the marker exists, so only one of two mounts creates a directory.
    fn create_marker(&self, key: &str, metadata: Metadata) -> Result<Object> {
        let url = self.url(key);
        let writer = Writer::with_metadata(&self.client, url.clone(), metadata);
        writer.finish_if(&Expected::Nothing).map_err(errno)?;
        self.client.head(&url).map_err(errno)?.ok_or(Errno::ENOENT)
    }

    /// The access that an inode's object has in the cluster now, if it has an object.
    fn stored_access(&self, number: u64) -> Result<Option<Access>> {
        let Inode { key, is_directory, object, .. } = &self.inodes[&number];
        let may_exist = number != ROOT && (*is_directory || !object.etag.is_empty());
        let Some(key) = key.as_ref().filter(|_| may_exist) else { return Ok(None) };
        let defaults = if *is_directory { self.defaults.of_directory() } else { self.defaults };
        let found = self.client.head(&self.url(key)).map_err(errno)?;
        Ok(found.map(|object| defaults.with(&object.metadata)))
    }

    fn store_metadata(&mut self, number: u64, key: &str, added: &Metadata) -> Result<()> {
        let Inode { is_directory, object, .. } = &self.inodes[&number];
        let stored = match *is_directory && object.etag.is_empty() {
            true => self.create_marker(key, added.clone()).map(|marker| marker.etag),
            false => self.client.add_metadata(&self.url(key), &object.etag, added).map_err(errno),
        };
        match stored {
            Ok(etag) if *is_directory => self.inode(number)?.object.etag = etag,
            // A copy that converts the redundancy of a multipart object has another tag.
            Ok(etag) if etag != object.etag => self.outdate_inode(number),
            Ok(_) => {}
            // The kernel looks the name up again and retries.
            Err(Errno::EEXIST | Errno::ENOENT) => return Err(Errno::ESTALE),
            Err(errno) => return Err(errno),
        }
        Ok(())
    }

    /// The local copy of a file. If it is new, it has the object's first `size` bytes.
    fn stage(&mut self, number: u64, size: u64) -> Result<&mut Staged> {
        self.client.check_guard().map_err(errno)?;
        let (client, url) = (self.client.clone(), self.key(number).map(|key| self.url(&key)));
        let Inode { staged, object, written, is_stale: false, .. } = self.inode(number)? else {
            return Err(Errno::ESTALE);
        };
        *written = Some(SystemTime::now());
        let staged = match staged {
            Some(staged) => staged,
            None => staged
                .insert(Staged::download(&client, url?, object, size).map_err(transfer_errno)?),
        };
        object.metadata.remove(posix::MODIFIED);
        staged.metadata.remove(posix::MODIFIED);
        Ok(staged)
    }

    fn unstage(&mut self, number: u64) -> Result<()> {
        let flushed = self.flush(number);
        let inode = self.inode(number)?;
        (inode.staged, inode.users) = (None, Processes::new());
        flushed
    }

    fn delete(&mut self, parent: u64, key: &str) -> Result<()> {
        self.client.delete(&self.url(key)).map_err(errno)?;
        self.unname(key);
        self.inode(parent)?.is_kept = true;
        Ok(())
    }

    /// Takes a key from its inode because another client has replaced or deleted the object.
    fn outdate(&mut self, key: &str) {
        if let Some(&number) = self.names.get(key) {
            self.outdate_inode(number);
        }
    }

    fn outdate_inode(&mut self, number: u64) {
        let Some(inode) = self.inodes.get_mut(&number) else { return };
        let Some(key) = inode.key.take() else { return };
        if self.names.get(&key) == Some(&number) {
            self.names.remove(&key);
        }
        (inode.is_stale, inode.lost_key) = (true, Some(key));
    }

    fn unname(&mut self, key: &str) {
        if let Some(inode) = self.names.remove(key).and_then(|it| self.inodes.get_mut(&it)) {
            inode.key = None;
        }
    }

    fn ensure_empty(&self, directory: &str) -> Result<()> {
        let stored = self.first_keys(directory)?;
        let is_empty = stored.iter().chain(self.local_keys(directory)).all(|key| key == directory);
        if is_empty { Ok(()) } else { Err(Errno::ENOTEMPTY) }
    }

    fn first_keys(&self, prefix: &str) -> Result<Vec<String>> {
        self.client.first_keys(&self.url(prefix)).map_err(errno)
    }

    /// The keys below a directory that may exist only in this mount.
    fn local_keys<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a String> {
        let is_local =
            |number| self.inodes.get(number).is_some_and(|it| it.staged.is_some() || it.is_kept);
        self.below(prefix).filter(move |(_, number)| is_local(*number)).map(|(key, _)| key)
    }

    fn below<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a String, &'a u64)> {
        self.names.range(prefix.to_owned()..).take_while(move |(key, _)| key.starts_with(prefix))
    }

    fn child(&self, parent: u64, name: &OsStr) -> Result<String> {
        let key = self.key(parent)? + name.to_str().ok_or(Errno::EILSEQ)?;
        // A directory's key has one more byte.
        if key.len() < KEY_BYTES_MAX { Ok(key) } else { Err(Errno::ENAMETOOLONG) }
    }

    fn known(&self, key: &str) -> Option<&Inode> {
        self.inodes.get(self.names.get(key)?)
    }

    fn key(&self, number: u64) -> Result<String> {
        self.inodes.get(&number).and_then(|inode| inode.key.clone()).ok_or(Errno::ESTALE)
    }

    fn inode(&mut self, number: u64) -> Result<&mut Inode> {
        self.inodes.get_mut(&number).ok_or(Errno::ESTALE)
    }

    fn url(&self, key: &str) -> Url {
        self.root.with_key(key)
    }

    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }
}

impl Inode {
    fn see(&mut self, object: Object) {
        self.written.take_if(|_| self.object.etag != object.etag);
        self.object = object;
    }

    fn is_dirty(&self) -> bool {
        self.staged.as_ref().is_some_and(Staged::is_dirty)
    }
}

/// Many programs ignore an error of `close`, so the refused bytes are kept.
fn report_unstored(why: &str, staged: &Staged) {
    let fate = match staged.save() {
        Ok(path) => format!("is saved as {}", path.display()),
        Err(error) => format!("is lost, because it cannot be saved: {error}"),
    };
    report::say(&format!("error: {why}; this mount's version {fate}"));
}

fn errno(error: client::Error) -> Errno {
    match error.exit {
        _ if error.is_not_found() => Errno::ENOENT,
        _ if error.code == "StorageFull" => Errno::ENOSPC,
        _ if error.code == "QuotaExceeded" => Errno::EDQUOT,
        Exit::Denied => Errno::EACCES,
        Exit::Conflict => Errno::EEXIST,
        _ => {
            // The program sees only an I/O error, so the reason is shown here.
            report::say(&format!("error: {error}"));
            Errno::EIO
        }
    }
}

/// For an error of either the temporary file or the cluster.
fn transfer_errno(error: io::Error) -> Errno {
    match error.downcast::<client::Error>().map(errno) {
        Ok(Errno::EEXIST | Errno::ENOENT) => Errno::ESTALE,
        Ok(other) => other,
        Err(local) => local.into(),
    }
}
