//! A command between its arrival at the leader and its entry in the log.

use crate::core::Origin;
use base::{Mono, Stamp};
use state::{Command, RowKey};

/// How often a command is deferred at most: more than any tree has levels.
const ATTEMPTS_MAX: u8 = 8;

/// A command on its way into the log.
#[derive(Debug)]
pub(crate) struct Proposal {
    pub origin: Origin,
    pub command: Command,
    pub waited: Option<Box<WaitState>>,
    /// If it has been deferred.
    pub attempts: Option<Attempts>,
}

impl Proposal {
    pub fn new(origin: Origin, command: Command) -> Proposal {
        Proposal { origin, command, waited: None, attempts: None }
    }
}

/// What a blocking command remembers of its wait until it has run again.
#[derive(Debug)]
pub(crate) struct WaitState {
    pub ticket: u64,
    pub rows: Vec<RowKey>,
    pub until: Option<Mono>,
}

/// What a command remembers of its earlier attempts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Attempts {
    pub first_run: Stamp,
    count: u8,
}

impl Attempts {
    /// The record after one more attempt at `stamp`, unless the command has had enough.
    pub fn after(before: Option<Attempts>, stamp: Stamp) -> Option<Attempts> {
        let Attempts { first_run, count } =
            before.unwrap_or(Attempts { first_run: stamp, count: 0 });
        (count < ATTEMPTS_MAX).then_some(Attempts { first_run, count: count + 1 })
    }

    /// Those of two commands that run together.
    pub fn most(a: Option<Attempts>, b: Option<Attempts>) -> Option<Attempts> {
        a.into_iter().chain(b).max_by_key(|attempts| attempts.count)
    }
}
