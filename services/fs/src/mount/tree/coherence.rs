//! What the tree does when a lock begins and ends, so that its holders see each other's changes.

use super::{Inode, ROOT, Result, TTL, Tree, errno, report_unstored};
use crate::mount::process::Processes;
use crate::{Object, Url};
use fuser::Errno;

/// What the kernel must forget about an inode.
pub enum Outdated {
    Attributes(u64),
    /// Its pages too. It now has this size.
    Bytes {
        inode: u64,
        size: u64,
    },
}

impl Tree {
    /// The object that a file stands for, or stood for until another client changed it.
    pub fn last_url(&self, number: u64) -> Option<Url> {
        let inode = self.inodes.get(&number)?;
        inode.key.as_ref().or(inode.lost_key.as_ref()).map(|key| self.url(key))
    }

    /// Catches up with the cluster after `processes` have got a lock. The locked file, and others
    /// that they have open for writing, show the current object from now on. Any other open file that has
    /// changed becomes stale, because its reader would get a mixture of two objects.
    pub fn refresh(&mut self, locked: u64, processes: &Processes) -> Result<Vec<Outdated>> {
        let (mut outdated, mut open) = (Vec::new(), Vec::new());
        for (&number, inode) in self.inodes.iter_mut().filter(|(number, _)| **number != ROOT) {
            if inode.opens > 0 {
                let is_own = !inode.writers.is_empty() && !inode.users.is_disjoint(processes);
                open.push((number, number == locked || is_own));
            } else if inode.shown.is_some_and(|shown| shown.elapsed() < 2 * TTL) {
                inode.is_suspect = true;
                outdated.push(Outdated::Attributes(number));
            }
        }
        for (number, follows) in open {
            let inode = &self.inodes[&number];
            let keeps_changes = inode.is_dirty() && number != locked;
            let Some(url) = self.last_url(number).filter(|_| !keeps_changes) else { continue };
            let mut current = self.client.head(&url).map_err(errno)?;
            if inode.is_dirty() && !inode.was_emptied_before(current.as_ref()) {
                // This also makes a new file exist before another mount creates it.
                self.flush(number)?;
                current = self.client.head(&url).map_err(errno)?;
            }
            let inode = self.inode(number)?;
            let etag = &inode.object.etag;
            if inode.is_stale || current.as_ref().is_none_or(|current| current.etag != *etag) {
                inode.staged = None;
                match current.filter(|_| follows) {
                    Some(current) => self.adopt(number, current)?,
                    None => self.outdate_inode(number),
                }
                outdated.push(Outdated::Bytes {
                    inode: number,
                    size: self.inodes[&number].object.size,
                });
                self.buffers.clear();
            }
        }
        Ok(outdated)
    }

    /// Uploads the locked file, and the others that `processes` have open.
    pub fn store_changes(&mut self, locked: u64, processes: &Processes) -> Result<()> {
        let changed =
            self.changed(|number, it| number == locked || !it.users.is_disjoint(processes));
        let results = Vec::from_iter(changed.into_iter().map(|number| self.flush(number)));
        results.into_iter().collect()
    }

    /// Gives up all changes that are not stored, because they may rest on a lock that was lost.
    pub fn abandon_changes(&mut self) {
        for number in self.changed(|_, _| true) {
            if let (Some(url), Some(staged)) = (self.last_url(number), &self.inodes[&number].staged)
            {
                report_unstored(&format!("{url} was written while a lock was lost"), staged);
                self.outdate_inode(number);
            }
        }
    }

    /// Looks again at what the kernel had cached when a lock was granted. The error `ESTALE` makes
    /// the kernel look the name up again and retry.
    pub fn revalidate(&mut self, number: u64) -> Result<()> {
        let inode = self.inode(number)?;
        if !inode.is_suspect || inode.opens > 0 {
            return Ok(());
        }
        let (is_kept, key) = (inode.is_kept, self.key(number)?);
        if !key.ends_with('/') {
            let current = self.client.head(&self.url(&key)).map_err(errno)?;
            self.inode(number)?.see(current.ok_or(Errno::ESTALE)?);
        } else if !is_kept
            && self.local_keys(&key).next().is_none()
            && self.first_keys(&key)?.is_empty()
        {
            return Err(Errno::ESTALE);
        }
        self.inode(number)?.is_suspect = false;
        Ok(())
    }

    /// Makes an open file stand for the current object. If the name has passed to another inode
    /// that is open, both stand for it, and treat each other like different clients.
    fn adopt(&mut self, number: u64, current: Object) -> Result<()> {
        let key = current.key.clone();
        if self.known(&key).is_some_and(|named| named.opens == 0) {
            self.outdate(&key);
        }
        self.names.entry(key.clone()).or_insert(number);
        let inode = self.inode(number)?;
        (inode.key, inode.lost_key, inode.is_stale) = (Some(key), None, false);
        inode.see(current);
        Ok(())
    }

    fn changed(&self, selects: impl Fn(u64, &Inode) -> bool) -> Vec<u64> {
        let changed = self.inodes.iter().filter(|(_, inode)| inode.is_dirty() && !inode.is_stale);
        changed.filter(|(number, it)| selects(**number, it)).map(|(number, _)| *number).collect()
    }
}

impl Inode {
    /// Whether a program has only truncated it, as it opened it, before another client wrote this.
    fn was_emptied_before(&self, current: Option<&Object>) -> bool {
        let is_empty = self.staged.as_ref().is_some_and(|it| it.size().is_ok_and(|size| size == 0));
        let etag = &self.object.etag;
        is_empty && !etag.is_empty() && current.is_some_and(|current| current.etag != *etag)
    }
}
