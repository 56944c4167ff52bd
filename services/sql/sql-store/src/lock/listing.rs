//! The cluster's lock table, as operators see it.

use crate::layout::{self, HolderId, fields};
use crate::lock::Target;
use crate::{KeyRange, Mode};
use bytes::Bytes;
use std::time::Duration;

/// The holders of locks and those that wait, at one instant.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LockList {
    /// At most 10,000. Those that wait and those that they wait for come first.
    pub holders: Vec<LockHolder>,
    /// Whether holders, or locks of a holder, were left out.
    pub is_partial: bool,
}

/// A transaction that has asked for a lock, a named lock of a session, or a prepared branch.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LockHolder {
    /// Tells it from the other holders. It stays the same until the manager changes.
    pub id: u64,
    /// Its node. That is unknown for a node that does not answer, and for a prepared branch.
    pub node: Option<u64>,
    /// The [label](crate::Session::with_label) of its session, or 0.
    pub label: u64,
    /// The time since it first asked for a lock.
    pub age: Duration,
    /// The name of the prepared branch that it is.
    pub branch: Option<Bytes>,
    /// Whether its commit is being written.
    pub is_committing: bool,
    /// How many locks it has. Ranges that touch count as one.
    pub lock_count: u64,
    /// At most 1,000 of them: names, then ranges, then keys.
    pub locks: Vec<Lock>,
    /// What it waits for.
    pub waiting: Option<LockWait>,
}

/// A lock that is held or wanted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Lock {
    /// What it covers.
    pub object: LockObject,
    /// How it is held.
    pub mode: Mode,
}

/// What a lock covers.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum LockObject {
    /// One key.
    Key(Bytes),
    /// All keys of a range.
    Range(KeyRange),
    /// A name, such as that of a metadata lock.
    Name(Bytes),
}

/// A request that waits.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct LockWait {
    /// The lock that it wants next.
    pub lock: Lock,
    /// How long the request has waited.
    pub age: Duration,
    /// The ids of at most 16 holders that have a conflicting lock, or have asked for one earlier.
    pub blockers: Vec<u64>,
}

/// What the manager sends: each holder with its process, whose node only the nodes know.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Listed {
    pub holders: Vec<(HolderId, LockHolder)>,
    pub is_partial: bool,
}

impl Lock {
    pub(crate) fn new(target: Target, mode: Mode) -> Lock {
        let object = match &target {
            Target::Range(range) => LockObject::Range(layout::plain_range(range)),
            Target::Point(point) if target.is_name() => LockObject::Name(point.slice(1..)),
            Target::Point(point) => LockObject::Key(point.slice(1..)),
        };
        Lock { object, mode }
    }
}

fields!(Listed: holders, is_partial);
fields!(LockHolder: id, node, label, age, branch, is_committing, lock_count, locks, waiting);
fields!(Lock: object, mode);
fields!(LockWait: lock, age, blockers);
crate::layout::variants!(LockObject: 0 Key(key), 1 Range(range), 2 Name(name));
