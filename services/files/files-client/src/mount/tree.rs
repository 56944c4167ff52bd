//! The inodes that the kernel knows, and what each operation does to the objects.

mod coherence;
mod content;
mod directories;
mod turns;

pub use coherence::Outdated;
pub use content::Intent;
pub use turns::{Claim, Shared};

use super::kept::Kept;
use super::posix::{self, Access, Change, Kind};
use super::process::Processes;
use super::staged::Staged;
use crate::client::{self, Metadata};
use crate::{Object, Url};
use bytes::Bytes;
use fuser::Errno;
use kit::cli::report::{self, Exit};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::io;
use std::sync::MutexGuard;
use std::time::{Duration, Instant, SystemTime};

pub const ROOT: u64 = 1;
/// For how long the kernel trusts a name or a size.
const TTL: Duration = Duration::from_secs(1);
const KEY_BYTES_MAX: usize = 1_024;

pub type Result<T> = std::result::Result<T, Errno>;

/// One request's access to the inodes. It keeps them locked, except while it waits.
pub struct Tree<'a> {
    shared: &'a Shared,
    inodes: Option<MutexGuard<'a, Inodes>>,
    turn: Option<u64>,
    /// How many locks had been granted when it began.
    grants_before: u64,
}

#[derive(Default)]
pub struct Inodes {
    all: BTreeMap<u64, Inode>,
    /// The inode of each key. The key of a directory ends in `/`.
    names: BTreeMap<String, u64>,
    /// What each open file last fetched, and from which offset.
    buffers: BTreeMap<u64, (u64, Bytes)>,
    /// The names in each open directory.
    listings: BTreeMap<u64, Vec<(String, Kind)>>,
    /// The requests that wait or run, in the order of their arrival.
    turns: BTreeMap<u64, turns::Turn>,
    /// How many locks have been granted.
    grants: u64,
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
    /// The number of the lease that keeps its name until it has an object.
    reservation: Option<u64>,
    is_downloading: bool,
    /// While it is open for reading: its bytes, as far as `staged` lacks them.
    kept: Option<Kept>,
    /// The target of a symbolic link, once it has been read.
    target: Option<Bytes>,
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
    /// For how long the kernel may trust this.
    pub ttl: Duration,
    pub size: u64,
    pub modified: SystemTime,
    pub access: Access,
}

impl Tree<'_> {
    /// Finds a file whose changes are in progress. It needs no turn, so it waits for no transfer.
    pub fn lookup_changing(&mut self, parent: u64, name: &OsStr) -> Option<Result<Attributes>> {
        let key = self.child(parent, name).ok()?;
        let is_changing = self.known(&key).is_some_and(|it| it.is_dirty() || it.is_downloading);
        is_changing.then(|| self.remember(key, None))
    }

    /// If an object and a prefix have the same name, this finds the object.
    pub fn lookup(&mut self, parent: u64, name: &OsStr) -> Result<Attributes> {
        if let Some(found) = self.lookup_changing(parent, name) {
            return found;
        }
        let key = self.child(parent, name)?;
        if let Some(object) = self.head(&key)? {
            if self.known(&key).is_some_and(|inode| !inode.can_become(&object)) {
                self.outdate(&key);
            }
            return self.remember(key, Some(object));
        }
        self.outdate(&key);
        let key = key + "/";
        let is_kept = self.known(&key).is_some_and(|inode| inode.is_kept);
        let marker = match self.first_keys(&key)?.first() {
            Some(first) if *first == key => self.head(&key)?,
            None if !is_kept => return Err(Errno::ENOENT),
            _ => None,
        };
        self.remember(key, Some(marker.unwrap_or_default()))
    }

    /// Returns whether the kernel no longer knows the inode.
    pub fn forget(&mut self, number: u64, lookups: u64) -> bool {
        let Some(inode) = self.all.get_mut(&number).filter(|_| number != ROOT) else {
            return false;
        };
        inode.lookups = inode.lookups.saturating_sub(lookups);
        let is_forgotten = inode.lookups == 0;
        if is_forgotten
            && let Some(Inode { key: Some(key), .. }) = self.all.remove(&number)
            && self.names.get(&key) == Some(&number)
        {
            self.names.remove(&key);
        }
        is_forgotten
    }

    pub fn attributes(&mut self, number: u64) -> Result<Attributes> {
        // What a request has fetched may be older than a lock that was granted meanwhile.
        let ttl = if self.grants == self.grants_before { TTL } else { Duration::ZERO };
        let defaults = self.defaults(number)?;
        let Inode { object, staged, written, shown, .. } = self.inode(number)?;
        *shown = Some(Instant::now());
        let size = staged.as_ref().map_or(Ok(object.size), Staged::size)?;
        let mut metadata = object.metadata.clone();
        metadata.extend(staged.iter().flat_map(|staged| staged.metadata.clone()));
        let modified = posix::modified(&metadata).or(*written);
        let modified = modified.or_else(|| httpdate::parse_http_date(&object.modified).ok());
        let modified = modified.unwrap_or(SystemTime::UNIX_EPOCH);
        Ok(Attributes { inode: number, ttl, size, modified, access: defaults.with(&metadata) })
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
        posix::spare_foreign(&mut added, &inode.object.metadata, now.access.kind);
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

    /// Counts a lookup of a key, and gives it an inode if it has none.
    fn remember(&mut self, key: String, object: Option<Object>) -> Result<Attributes> {
        let (fresh, is_directory) = (self.next_number(), key.ends_with('/'));
        let number = *self.names.entry(key.clone()).or_insert(fresh);
        let is_suspect = self.grants != self.grants_before;
        let new = || Inode { key: Some(key), is_directory, ..Inode::default() };
        let inode = self.all.entry(number).or_insert_with(new);
        (inode.lookups, inode.is_suspect) = (inode.lookups + 1, is_suspect);
        if let Some(object) = object {
            inode.see(object);
        }
        self.attributes(number)
    }

    /// The access to an inode if its object has stored none.
    fn defaults(&mut self, number: u64) -> Result<Access> {
        let (defaults, inode) = (self.shared.defaults, self.inode(number)?);
        let kind = Kind::of(&inode.object);
        Ok(if inode.is_directory { defaults.of_directory() } else { Access { kind, ..defaults } })
    }

    /// The access that an inode's object has in the cluster now, if it has an object.
    fn stored_access(&mut self, number: u64) -> Result<Option<Access>> {
        let Inode { key, is_directory, object, .. } = self.inode(number)?;
        let may_exist = number != ROOT && (*is_directory || !object.etag.is_empty());
        let Some(key) = key.clone().filter(|_| may_exist) else { return Ok(None) };
        let defaults = self.defaults(number)?;
        Ok(self.head(&key)?.map(|object| defaults.with(&object.metadata)))
    }

    fn store_metadata(&mut self, number: u64, key: &str, added: &Metadata) -> Result<()> {
        let (url, inode) = (self.url(key), self.inode(number)?);
        let (is_directory, known) = (inode.is_directory, inode.object.etag.clone());
        let stored = match is_directory && known.is_empty() {
            true => self.create_object(key, added.clone(), b"").map(|marker| marker.etag),
            false => self.remote(|client| client.add_metadata(&url, &known, added)).map_err(errno),
        };
        match stored {
            Ok(etag) if is_directory => self.inode(number)?.object.etag = etag,
            // A copy that converts the redundancy may have another tag for the same bytes.
            Ok(etag) if etag != known => {
                let inode = self.inode(number)?;
                inode.staged.iter_mut().for_each(|staged| staged.retag(etag.clone()));
                inode.object.etag = etag;
            }
            Ok(_) => {}
            // The kernel looks the name up again and retries.
            Err(Errno::EEXIST | Errno::ENOENT) => return Err(Errno::ESTALE),
            Err(errno) => return Err(errno),
        }
        Ok(())
    }

    fn head(&mut self, key: &str) -> Result<Option<Object>> {
        let url = self.url(key);
        self.remote(|client| client.head(&url)).map_err(errno)
    }

    fn first_keys(&mut self, prefix: &str) -> Result<Vec<String>> {
        let url = self.url(prefix);
        self.remote(|client| client.first_keys(&url)).map_err(errno)
    }

    fn url(&self, key: &str) -> Url {
        self.shared.root.with_key(key)
    }
}

impl Inodes {
    fn new(root: &str) -> Inodes {
        let top = Inode { key: Some(root.into()), is_directory: true, ..Inode::default() };
        let (all, names) = ([(ROOT, top)].into(), [(root.into(), ROOT)].into());
        Inodes { all, names, last_number: ROOT, ..Inodes::default() }
    }

    /// Takes a key from its inode because another client has replaced or deleted the object.
    fn outdate(&mut self, key: &str) {
        if let Some(&number) = self.names.get(key) {
            self.outdate_inode(number);
        }
    }

    fn outdate_inode(&mut self, number: u64) {
        let Some(inode) = self.all.get_mut(&number) else { return };
        let Some(key) = inode.key.take() else { return };
        if self.names.get(&key) == Some(&number) {
            self.names.remove(&key);
        }
        (inode.is_stale, inode.lost_key) = (true, Some(key));
    }

    fn unname(&mut self, key: &str) {
        if let Some(inode) = self.names.remove(key).and_then(|it| self.all.get_mut(&it)) {
            inode.key = None;
        }
    }

    /// The keys below a directory that may exist only in this mount.
    fn local_keys<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a String> {
        let is_local =
            |number| self.all.get(number).is_some_and(|it| it.staged.is_some() || it.is_kept);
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
        self.all.get(self.names.get(key)?)
    }

    fn key(&self, number: u64) -> Result<String> {
        self.all.get(&number).and_then(|inode| inode.key.clone()).ok_or(Errno::ESTALE)
    }

    fn inode(&mut self, number: u64) -> Result<&mut Inode> {
        self.all.get_mut(&number).ok_or(Errno::ESTALE)
    }

    /// The key that an inode has, or had until another client changed the object.
    fn last_key(&self, number: u64) -> Option<&String> {
        let inode = self.all.get(&number)?;
        inode.key.as_ref().or(inode.lost_key.as_ref())
    }

    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }
}

impl Inode {
    /// Whether it may stand for this object from now on. Those who have the old object open keep
    /// its inode, and neither the kind of an inode nor the target of a link can change.
    fn can_become(&self, object: &Object) -> bool {
        let kind = Kind::of(object);
        kind == Kind::of(&self.object)
            && (self.object.etag == object.etag || self.opens == 0 && kind == Kind::File)
    }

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
