//! The locks of `flock` and `fcntl`.
//!
//! The programs of one mount exclude each other by byte [`ranges`]. Between mounts, a lock covers
//! the whole file, because an upload replaces all of it: while a file has locks here, the mount has
//! a [lease](super::leases) on its name in their strongest mode. After the mount has got a lease, it
//! forgets what it has cached, and before it gives one up, it stores what the holders have written.

mod ranges;

pub use ranges::{END, Lock};

use super::leases::Leases;
use super::process::{self, Processes};
use super::tree::{Outdated, Result, Tree};
use crate::client::lease::{Mode, Outcome};
use crate::client::{self, Url};
use fuser::Errno;
use kit::cli::report;
use ranges::Ranges;
use std::collections::BTreeMap;
use std::sync::Arc;

pub struct Locks {
    leases: Arc<Leases>,
    /// By inode.
    files: BTreeMap<u64, File>,
}

#[derive(Default)]
struct File {
    ranges: Ranges,
    /// The mode of its lease. It has none if it was deleted.
    leased: Option<Mode>,
    /// Who has locked it during that lease, with their ancestors.
    processes: Processes,
}

/// What came of trying to lock.
pub enum Attempt {
    /// The kernel must forget these before the program goes on.
    Granted(Vec<Outdated>),
    /// These owners in this mount are in the way.
    Blocked(Vec<u64>),
    /// Another mount is in the way.
    Leased,
    /// The cluster does not answer.
    Unreachable(client::Error),
}

impl Locks {
    pub fn new(leases: Arc<Leases>) -> Locks {
        Locks { leases, files: BTreeMap::new() }
    }

    /// A lock that is in the way of this one.
    pub fn test(&self, tree: &mut Tree, inode: u64, lock: Lock) -> Result<Option<Lock>> {
        let local = self.files.get(&inode).and_then(|file| file.ranges.conflicts(lock).next());
        let (None, Some(url), Some(mode)) = (local, tree.last_url(inode), lock.mode) else {
            return Ok(local.copied());
        };
        let whole = Lock { process: 0, first: 0, last: END, ..lock };
        Ok(match tree.remote(|_| self.leases.test(inode, &url, mode)).map_err(refusal)? {
            // Which bytes another mount reads is not known. SQLite would take a lock on the byte
            // that it asks about for a live writer, and ignore the journal of a dead one.
            Outcome::Busy(Mode::Shared) if (lock.first, lock.last) != (0, END) => None,
            Outcome::Busy(mode) => Some(Lock { mode: Some(mode), ..whole }),
            _ => None,
        })
    }

    /// Tries once to take a lock.
    pub fn lock(&mut self, tree: &mut Tree, inode: u64, lock: Lock) -> Result<Attempt> {
        let attempt = self.prepare(tree, inode, lock);
        if let (Ok(Attempt::Granted(_)), Some(file)) = (&attempt, self.files.get_mut(&inode)) {
            file.ranges.set(lock);
        }
        // The lock may have been refused, or have replaced a stronger one.
        let settled = self.settle(tree, inode);
        attempt.and_then(|attempt| settled.map(|()| attempt))
    }

    pub fn unlock(&mut self, tree: &mut Tree, inode: u64, range: Lock) -> Result<()> {
        self.files.entry(inode).or_default().ranges.set(range);
        self.settle(tree, inode)
    }

    /// Removes the locks that end with a descriptor or an open file.
    pub fn close(
        &mut self,
        tree: &mut Tree,
        inode: u64,
        ends: impl Fn(&Lock) -> bool,
    ) -> Result<()> {
        let Some(file) = self.files.get_mut(&inode) else { return Ok(()) };
        file.ranges.remove(ends);
        self.settle(tree, inode)
    }

    /// Moves the leases of the files that this mount has renamed, and ends those of deleted ones.
    pub fn follow_names(&mut self, tree: &mut Tree) -> Result<()> {
        let (mut moved, mut stored): (Vec<(u64, Url, Mode)>, _) = (Vec::new(), Ok(()));
        for (&inode, file) in &mut self.files {
            let url = tree.last_url(inode);
            if file.leased.is_some() && self.leases.url(inode) != url {
                stored = stored.and(tree.store_changes(inode, &file.processes));
                tree.remote(|_| self.leases.release(inode));
                file.leased = file.leased.filter(|_| url.is_some());
                moved.extend(url.zip(file.leased).map(|(url, mode)| (inode, url, mode)));
            }
        }
        for (inode, url, mode) in moved {
            if !matches!(tree.remote(|_| self.leases.set(inode, &url, mode)), Ok(Outcome::Done)) {
                self.leases.lose(inode, &url);
            }
        }
        stored
    }

    /// Does all that must precede a lock.
    fn prepare(&mut self, tree: &mut Tree, inode: u64, lock: Lock) -> Result<Attempt> {
        let file = self.files.entry(inode).or_default();
        let owners = Vec::from_iter(file.ranges.conflicts(lock).map(|other| other.owner));
        if !owners.is_empty() {
            return Ok(Attempt::Blocked(owners));
        }
        if let (Some(url), Some(mode)) = (tree.last_url(inode), lock.mode)
            && file.leased < lock.mode
        {
            match tree.remote(|_| self.leases.set(inode, &url, mode)) {
                Ok(Outcome::Done) => file.leased = lock.mode,
                Ok(Outcome::Busy(_)) => return Ok(Attempt::Leased),
                Ok(Outcome::Lost) => return Err(Errno::ENOLCK),
                Err(error) if error.is_passing() => return Ok(Attempt::Unreachable(error)),
                Err(error) => return Err(refusal(error)),
            }
        } else if file.leased.is_some() {
            tree.remote(|_| self.leases.check()).map_err(refusal)?;
        }
        if file.leased.is_none() || file.processes.contains(&lock.process) {
            return Ok(Attempt::Granted(Vec::new()));
        }
        let mut lineage = process::lineage(lock.process);
        let outdated = tree.refresh(inode, &lineage)?;
        file.processes.append(&mut lineage);
        Ok(Attempt::Granted(outdated))
    }

    /// Weakens or ends a lease that is stronger than the locks need.
    fn settle(&mut self, tree: &mut Tree, inode: u64) -> Result<()> {
        let Some(file) = self.files.get_mut(&inode) else { return Ok(()) };
        let (needed, mut stored) = (file.ranges.mode(), Ok(()));
        if needed < file.leased {
            // A shared lock guards no writes, so the holders' other files may stay unfinished.
            let (nobody, is_exclusive) = (Processes::new(), file.leased == Some(Mode::Exclusive));
            stored =
                tree.store_changes(inode, if is_exclusive { &file.processes } else { &nobody });
            if needed.is_none() && tree.remote(|_| self.leases.check()).is_err() {
                // Nothing would stop these uploads once the lease is gone.
                tree.abandon_changes();
                stored = Err(Errno::EIO);
            }
            tree.remote(|_| match needed.zip(self.leases.url(inode)) {
                // If this fails, other mounts only wait for longer.
                Some((mode, url)) => drop(self.leases.set(inode, &url, mode)),
                None => self.leases.release(inode),
            });
            file.leased = needed;
        }
        if needed.is_none() {
            self.files.remove(&inode);
        }
        stored
    }
}

/// The program sees only the error's number, so the reason is shown here.
pub fn refusal(why: impl std::fmt::Display) -> Errno {
    report::say(&format!("error: cannot lock: {why}"));
    Errno::ENOLCK
}
