//! What the tree does when a lock begins and ends, so that its holders see each other's changes.
//! The caller has no turn, and each file is handled in one of its own.

use super::{Claim, Inode, ROOT, Result, TTL, Tree, report_unstored};
use crate::mount::posix::Kind;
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

impl Tree<'_> {
    /// The object that a file stands for, or stood for until another client changed it.
    pub fn last_url(&self, number: u64) -> Option<Url> {
        self.last_key(number).map(|key| self.url(key))
    }

    /// Catches up with the cluster after `processes` have got a lock. The locked file, and others
    /// that they have open for writing, show the current object from now on. Any other of their
    /// files that has changed fails, because they must read neither old bytes nor a mixture.
    pub fn refresh(&mut self, locked: u64, processes: &Processes) -> Result<Vec<Outdated>> {
        let (mut outdated, mut open) = (Vec::new(), Vec::new());
        self.grants += 1;
        for (&number, inode) in self.all.iter_mut().filter(|(number, _)| **number != ROOT) {
            if inode.opens > 0 && (number == locked || !inode.is_dirty()) {
                open.push(number);
            } else if inode.opens == 0 && inode.shown.is_some_and(|it| it.elapsed() < 2 * TTL) {
                inode.is_suspect = true;
                outdated.push(Outdated::Attributes(number));
            }
        }
        for number in open {
            let refresh = |tree: &mut Tree| tree.refresh_open(number, number == locked, processes);
            outdated.extend(self.in_turn(Claim::Write(number), refresh)?);
        }
        Ok(outdated)
    }

    fn refresh_open(
        &mut self,
        number: u64,
        is_locked: bool,
        processes: &Processes,
    ) -> Result<Option<Outdated>> {
        let Some(key) = self.last_key(number).cloned() else { return Ok(None) };
        let inode = self.inode(number)?;
        if inode.opens == 0 {
            // It was closed while this waited for its turn.
            inode.is_suspect = true;
            return Ok(Some(Outdated::Attributes(number)));
        } else if inode.is_dirty() && !is_locked {
            return Ok(None);
        }
        let is_own = is_locked || !inode.users.is_disjoint(processes);
        let follows = is_locked || is_own && !inode.writers.is_empty();
        let mut current = self.head(&key)?;
        let inode = self.inode(number)?;
        if inode.is_dirty() && !inode.was_emptied_before(current.as_ref()) {
            // This also makes a new file exist before another mount creates it.
            self.flush(number)?;
            current = self.head(&key)?;
        }
        let inode = self.inode(number)?;
        if !inode.is_stale && current.as_ref().is_some_and(|it| it.etag == inode.object.etag) {
            return Ok(None);
        } else if !is_own {
            // Other programs go on reading the old bytes.
            self.outdate_inode(number);
            return Ok(Some(Outdated::Attributes(number)));
        }
        (inode.staged, inode.kept) = (None, None);
        match current.filter(|it| follows && Kind::of(it) == Kind::File) {
            Some(current) => self.adopt(number, current)?,
            None => self.outdate_inode(number),
        }
        self.buffers.clear();
        Ok(Some(Outdated::Bytes { inode: number, size: self.inode(number)?.object.size }))
    }

    /// Uploads the locked file, and the others that `processes` have open.
    pub fn store_changes(&mut self, locked: u64, processes: &Processes) -> Result<()> {
        let changed =
            self.changed(|number, it| number == locked || !it.users.is_disjoint(processes));
        let flush = |number| self.in_turn(Claim::Write(number), |tree| tree.flush(number));
        let results = Vec::from_iter(changed.into_iter().map(flush));
        results.into_iter().collect()
    }

    /// Gives up all changes that are not stored, because they may rest on a lock that was lost.
    pub fn abandon_changes(&mut self) {
        for number in self.changed(|_, _| true) {
            self.in_turn(Claim::Write(number), |tree| {
                let inode = tree.all.get(&number).filter(|it| it.is_dirty() && !it.is_stale);
                let staged = inode.and_then(|inode| inode.staged.as_ref());
                if let Some((url, staged)) = tree.last_url(number).zip(staged) {
                    report_unstored(&format!("{url} was written while a lock was lost"), staged);
                    tree.outdate_inode(number);
                }
            });
        }
    }

    /// Whether an inode must be [revalidated](Tree::revalidate) before it is shown.
    pub fn is_suspect(&self, number: u64) -> bool {
        self.all.get(&number).is_some_and(|inode| inode.is_suspect && inode.opens == 0)
    }

    /// Looks again at what the kernel had cached when a lock was granted. The error `ESTALE` makes
    /// the kernel look the name up again and retry.
    pub fn revalidate(&mut self, number: u64) -> Result<()> {
        if !self.is_suspect(number) {
            return Ok(());
        }
        let (is_kept, key) = (self.inode(number)?.is_kept, self.key(number)?);
        if !key.ends_with('/') {
            let (current, inode) = (self.head(&key)?, self.inode(number)?);
            let current = current.filter(|current| inode.can_become(current));
            inode.see(current.ok_or(Errno::ESTALE)?);
        } else if !is_kept
            && self.local_keys(&key).next().is_none()
            && self.first_keys(&key)?.is_empty()
        {
            return Err(Errno::ESTALE);
        }
        self.inode(number)?.is_suspect = self.grants != self.grants_before;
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
        let changed = self.all.iter().filter(|(_, inode)| inode.is_dirty() && !inode.is_stale);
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
