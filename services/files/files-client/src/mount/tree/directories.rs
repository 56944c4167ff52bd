//! Lists directories, and adds, removes and renames their entries.
//!
//! The name of a file that is created with `O_EXCL` is reserved until its object exists.
//!
//! The object appears only when the file is closed. An empty object could hold its place, but S3
//! clients and event notifications would take that for the file, and `cp` and `tar` create every
//! file with `O_EXCL`. So the mount takes a lease on the name. If it loses that lease, the upload
//! still replaces nothing, because it is conditional.

use super::{Attributes, Result, Tree, errno};
use crate::client::lease::{Mode, Outcome};
use crate::client::{Expected, Metadata, RENAMES_MAX};
use crate::mount::posix::{Access, Change, Kind, LINK_BYTES_MAX};
use crate::{Object, Writer};
use bytes::Bytes;
use fuser::Errno;
use kit::cli::report;
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::io::Write;

impl Tree<'_> {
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
        let metadata = Change::from(access).metadata(self.shared.defaults.of_directory());
        let marker = self.create_object(&key, metadata, b"")?;
        self.remember(key, Some(marker))
    }

    /// A symbolic link is an object whose bytes are its target.
    pub fn make_link(
        &mut self,
        parent: u64,
        name: &OsStr,
        access: Access,
        target: &[u8],
    ) -> Result<Attributes> {
        let key = self.child(parent, name)?;
        let now = Access { mode: 0, kind: Kind::Link, ..self.shared.defaults };
        let metadata = Change::from(access).metadata(now);
        let object = self.unless_reserved(&key, |it| it.create_object(&key, metadata, target))?;
        self.outdate(&key);
        let link = self.remember(key, Some(object))?;
        self.inode(link.inode)?.target = Some(Bytes::copy_from_slice(target));
        Ok(link)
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
        let (source, root) = (self.url(&old), &self.shared.root);
        let keys: Vec<String> = match is_directory {
            true => self.remote(|client| {
                let objects = client.objects(&source).take(RENAMES_MAX + 1);
                objects.map(|object| Ok(object.map_err(errno)?.key)).collect::<Result<_>>()
            })?,
            false => vec![old.clone()],
        };
        if keys.len() > RENAMES_MAX {
            return Err(Errno::EXDEV);
        }
        let renamed = |key: &str| format!("{new}{}", &key[old.len()..]);
        let pairs = Vec::from_iter(keys.iter().map(|key| (key.clone(), renamed(key))));
        let rename =
            |it: &mut Self| it.remote(|client| client.rename(root, &pairs, replace)).map_err(errno);
        if replace || is_directory { rename(self) } else { self.unless_reserved(&new, rename) }?;
        self.end_reservation_of(&new);
        for (key, number) in moved {
            // The flush has outdated a file whose appended bytes were merged, and the kernel may
            // have forgotten others.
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
        let (prefix, mut next) = (self.key(number)?, None::<String>);
        // These come first, because a file may be uploaded and closed during the listing.
        let local = self.local_keys(&prefix).map(|key| (key.clone(), Kind::File));
        let (mut keys, folder) = (Vec::from_iter(local), self.url(&prefix));
        loop {
            let page = self.remote(|client| client.list(&folder, false, next.as_deref()));
            let page = page.map_err(errno)?;
            let small = page.objects.iter().filter(|it| (1..=LINK_BYTES_MAX).contains(&it.size));
            let small = Vec::from_iter(small.map(|object| &object.key[prefix.len()..]));
            let modes = match small.is_empty() {
                true => BTreeMap::new(),
                false => self.remote(|client| client.modes(&folder, &small)).map_err(errno)?,
            };
            for object in page.objects {
                let kind = Kind::of_file(modes.get(&object.key[prefix.len()..]), object.size);
                keys.push((object.key, kind));
            }
            keys.extend(page.folders.into_iter().map(|key| (key, Kind::Directory)));
            next = page.next;
            if next.is_none() {
                break;
            }
        }
        let mut entries = BTreeMap::new();
        for (rest, kind) in keys.iter().map(|(key, kind)| (&key[prefix.len()..], *kind)) {
            let (name, kind) =
                rest.split_once('/').map_or((rest, kind), |it| (it.0, Kind::Directory));
            let is_hidden = matches!(name, "" | "." | "..") || {
                let shown = entries.entry(name.to_owned()).or_insert(kind);
                let is_both = (*shown == Kind::Directory) != (kind == Kind::Directory);
                if *shown == Kind::Directory {
                    *shown = kind;
                }
                is_both
            };
            if is_hidden && !rest.is_empty() {
                let url = self.url(&format!("{prefix}{rest}"));
                report::say(&format!("warning: {url} cannot be shown in a directory"));
            }
        }
        let dots = [".", ".."].map(|name| (name.to_owned(), Kind::Directory));
        let handle = self.next_number();
        self.listings.insert(handle, dots.into_iter().chain(entries).collect());
        Ok(handle)
    }

    pub fn listing(&self, handle: u64) -> &[(String, Kind)] {
        self.listings.get(&handle).map_or(&[], Vec::as_slice)
    }

    pub fn release_directory(&mut self, handle: u64) {
        self.listings.remove(&handle);
    }

    /// Fails with `EEXIST` if the object exists, so only one of two mounts creates it.
    pub(super) fn create_object(
        &mut self,
        key: &str,
        metadata: Metadata,
        body: &[u8],
    ) -> Result<Object> {
        let mut writer = Writer::with_metadata(&self.shared.client, self.url(key), metadata);
        writer.write_all(body)?;
        self.remote(|_| writer.finish_if(&Expected::Nothing)).map_err(errno)?;
        self.head(key)?.ok_or(Errno::ENOENT)
    }

    fn delete(&mut self, parent: u64, key: &str) -> Result<()> {
        let url = self.url(key);
        self.remote(|client| client.delete(&url)).map_err(errno)?;
        self.end_reservation_of(key);
        self.unname(key);
        self.inode(parent)?.is_kept = true;
        Ok(())
    }

    fn ensure_empty(&mut self, directory: &str) -> Result<()> {
        let stored = self.first_keys(directory)?;
        let is_empty = stored.iter().chain(self.local_keys(directory)).all(|key| key == directory);
        if is_empty { Ok(()) } else { Err(Errno::ENOTEMPTY) }
    }

    /// Returns the number of the lease, or `EEXIST` if the name is reserved or has an object.
    pub(super) fn reserve_for_file(&mut self, key: &str) -> Result<u64> {
        let lease = self.reserve(key, Mode::Exclusive)?;
        // The last holder may have stored its file since the kernel looked the name up.
        let found = self.head(key);
        let reserved = found.and_then(|found| found.map_or(Ok(lease), |_| Err(Errno::EEXIST)));
        reserved.inspect_err(|_| self.end_lease(lease))
    }

    /// Runs a request that itself fails if the name has an object. Such requests need not exclude
    /// each other.
    fn unless_reserved<T>(
        &mut self,
        key: &str,
        create: impl FnOnce(&mut Self) -> Result<T>,
    ) -> Result<T> {
        let lease = self.reserve(key, Mode::Shared)?;
        let created = create(self);
        self.end_lease(lease);
        created
    }

    /// Ends the reservation of an inode, if it has one.
    pub(super) fn end_reservation(&mut self, number: u64) {
        if let Some(lease) = self.all.get_mut(&number).and_then(|it| it.reservation.take()) {
            self.end_lease(lease);
        }
    }

    /// The same for the inode that has a key.
    fn end_reservation_of(&mut self, key: &str) {
        if let Some(&number) = self.names.get(key) {
            self.end_reservation(number);
        }
    }

    fn reserve(&mut self, key: &str, mode: Mode) -> Result<u64> {
        let (lease, url, leases) = (self.next_number(), self.url(key), &self.shared.reservations);
        match self.remote(|_| leases.set(lease, &url, mode)).map_err(errno)? {
            Outcome::Done => Ok(lease),
            Outcome::Busy(_) => Err(Errno::EEXIST),
            Outcome::Lost => Err(Errno::EIO),
        }
    }

    fn end_lease(&mut self, lease: u64) {
        let leases = &self.shared.reservations;
        self.remote(|_| leases.release(lease));
    }
}
