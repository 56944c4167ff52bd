//! Lets requests about different files run at the same time.
//!
//! One mutex protects the inodes, and a request releases it while it waits for the cluster. So that
//! its own files stay as they are meanwhile, it first waits for its turn: requests whose claims
//! overlap run in the order of their arrival. A request never waits for a turn while it has one.

use super::{Inodes, Tree};
use crate::mount::kept::Pins;
use crate::mount::leases::Leases;
use crate::mount::posix::Access;
use crate::{Client, Url};
use std::ffi::OsString;
use std::ops::{Deref, DerefMut};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};

/// What all requests share.
pub struct Shared {
    pub(super) client: Client,
    pub(super) pins: Arc<Pins>,
    pub(super) reservations: Arc<Leases>,
    /// The prefix of all keys. It is empty or ends in `/`.
    pub(super) root: Url,
    /// The access to a file that has stored none.
    pub(super) defaults: Access,
    inodes: Mutex<Inodes>,
    turn_ended: Condvar,
}

/// What a request needs.
pub enum Claim {
    /// An inode, which others may read too.
    Read(u64),
    Write(u64),
    /// An open file, but not its inode.
    Handle(u64),
    /// A name in a directory, which others may read too.
    Lookup(u64, OsString),
    /// A name in a directory, with everything below it.
    Name(u64, OsString),
}

/// A request that waits or runs.
pub struct Turn {
    claims: Vec<Claim>,
    is_running: bool,
}

/// A place in the order of requests. It must be [used](Tree::begin).
#[must_use]
pub struct Ticket(u64);

/// A claim as the inodes resolve it now.
struct Scope {
    /// An inode or a handle. No two of them have the same number.
    number: Option<u64>,
    /// Without a final `/`.
    key: Option<String>,
    is_subtree: bool,
    is_shared: bool,
}

impl Shared {
    pub fn new(
        client: Client,
        pins: Arc<Pins>,
        reservations: Arc<Leases>,
        root: Url,
        defaults: Access,
    ) -> Shared {
        let inodes = Mutex::new(Inodes::new(&root.key));
        Shared { client, pins, reservations, root, defaults, inodes, turn_ended: Condvar::new() }
    }

    /// The tree, without a turn.
    pub fn tree(&self) -> Tree<'_> {
        let inodes = self.lock();
        Tree { shared: self, grants_before: inodes.grants, inodes: Some(inodes), turn: None }
    }

    /// Waits until all requests have ended.
    pub fn wait_until_idle(&self) {
        drop(self.turn_ended.wait_while(self.lock(), |inodes| !inodes.turns.is_empty()));
    }

    fn lock(&self) -> MutexGuard<'_, Inodes> {
        self.inodes.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Tree<'_> {
    pub fn enqueue(&mut self, claims: Vec<Claim>) -> Ticket {
        let number = self.next_number();
        self.turns.insert(number, Turn { claims, is_running: false });
        Ticket(number)
    }

    /// Waits for a turn, which lasts until the tree is dropped.
    pub fn begin(&mut self, Ticket(number): Ticket) {
        assert!(self.turn.replace(number).is_none(), "a request waits for a second turn");
        let inodes = self.inodes.take().expect("the inodes are locked");
        let waited = self.shared.turn_ended.wait_while(inodes, |inodes| inodes.must_wait(number));
        self.inodes = Some(waited.unwrap_or_else(PoisonError::into_inner));
        self.turns.entry(number).and_modify(|turn| turn.is_running = true);
        self.grants_before = self.grants;
    }

    /// Does some work in a turn of its own.
    pub fn in_turn<T>(&mut self, claim: Claim, work: impl FnOnce(&mut Self) -> T) -> T {
        let ticket = self.enqueue(vec![claim]);
        self.begin(ticket);
        let result = work(self);
        self.end();
        result
    }

    /// Waits for the cluster, and lets other requests run meanwhile.
    pub fn remote<T>(&mut self, work: impl FnOnce(&Client) -> T) -> T {
        self.inodes = None;
        let result = work(&self.shared.client);
        self.inodes = Some(self.shared.lock());
        result
    }

    fn end(&mut self) {
        if let Some(number) = self.turn.take() {
            self.inodes.get_or_insert_with(|| self.shared.lock()).turns.remove(&number);
            self.shared.turn_ended.notify_all();
        }
    }
}

impl Drop for Tree<'_> {
    fn drop(&mut self) {
        self.end();
    }
}

impl Deref for Tree<'_> {
    type Target = Inodes;

    fn deref(&self) -> &Inodes {
        self.inodes.as_ref().expect("the inodes are locked")
    }
}

impl DerefMut for Tree<'_> {
    fn deref_mut(&mut self) -> &mut Inodes {
        self.inodes.as_mut().expect("the inodes are locked")
    }
}

impl Inodes {
    fn must_wait(&self, number: u64) -> bool {
        let own = Vec::from_iter(self.turns[&number].claims.iter().map(|it| self.scope(it)));
        let ahead = self.turns.iter().filter(|(other, turn)| **other < number || turn.is_running);
        let mut others = ahead.flat_map(|(_, turn)| &turn.claims).map(|claim| self.scope(claim));
        others.any(|other| own.iter().any(|own| own.conflicts(&other)))
    }

    fn scope(&self, claim: &Claim) -> Scope {
        let (number, key) = match claim {
            Claim::Read(inode) | Claim::Write(inode) => {
                (Some(*inode), self.last_key(*inode).cloned())
            }
            Claim::Handle(handle) => (Some(*handle), None),
            Claim::Lookup(parent, name) | Claim::Name(parent, name) => {
                (None, self.child(*parent, name).ok())
            }
        };
        Scope {
            number,
            key: key.map(|key| key.trim_end_matches('/').to_owned()),
            is_subtree: matches!(claim, Claim::Name(..)),
            is_shared: matches!(claim, Claim::Read(_) | Claim::Lookup(..)),
        }
    }
}

impl Scope {
    fn conflicts(&self, other: &Scope) -> bool {
        let is_same = self.number.is_some() && self.number == other.number;
        !(self.is_shared && other.is_shared)
            && (is_same || self.covers(other) || other.covers(self))
    }

    fn covers(&self, other: &Scope) -> bool {
        let rest = self.key.as_ref().zip(other.key.as_ref()).and_then(|(a, b)| b.strip_prefix(a));
        rest.is_some_and(|rest| rest.is_empty() || self.is_subtree && rest.starts_with('/'))
    }
}
