//! The entries of the slow log. The gateway adds them, and its host saves them and shows them to
//! other nodes. Only a command that was slow takes the lock.

use base::Bytes;
use std::collections::VecDeque;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The slow commands of one node.
#[derive(Debug, Default)]
pub struct SlowCommands(Mutex<List>);

#[derive(Debug, Default)]
struct List {
    /// The newest first.
    entries: VecDeque<SlowCommand>,
    id_next: i64,
    version: u64,
}

/// One entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SlowCommand {
    /// It is higher than that of every older entry.
    pub id: i64,
    /// When the command ended, in milliseconds since the Unix epoch.
    pub ended_ms: u64,
    /// How long it took.
    pub took_us: u64,
    /// Its first words, shortened and without passwords.
    pub words: Vec<Bytes>,
    /// The client's address.
    pub address: String,
    /// The name that the client has given itself.
    pub name: Bytes,
    /// The client's user.
    pub user: Bytes,
}

impl SlowCommands {
    /// Up to `count` entries, the newest first.
    pub fn newest(&self, count: usize) -> Vec<SlowCommand> {
        self.list().entries.iter().take(count).cloned().collect()
    }

    /// How often clients have changed the list.
    pub fn version(&self) -> u64 {
        self.list().version
    }

    /// Puts the entries of an earlier run, the newest first, behind those of this one.
    pub fn restore(&self, earlier: Vec<SlowCommand>) {
        let (mut list, taken) = (self.list(), earlier.first().map_or(0, |newest| newest.id + 1));
        list.entries.iter_mut().for_each(|entry| entry.id += taken);
        list.id_next += taken;
        list.entries.extend(earlier);
    }

    /// Adds an entry, which `fill` makes of the one that it pushes out or of an empty one. On a node
    /// that is overloaded everything is slow, so their memory is used again.
    pub(super) fn add(&self, entries_max: usize, fill: impl FnOnce(&mut SlowCommand)) {
        let mut list = self.list();
        let is_full = list.entries.len() >= entries_max;
        let mut entry = list.entries.pop_back_if(|_| is_full).unwrap_or_default();
        fill(&mut entry);
        entry.id = list.id_next;
        list.id_next += 1;
        list.version += 1;
        list.entries.push_front(entry);
        list.entries.truncate(entries_max);
    }

    pub(super) fn count(&self) -> usize {
        self.list().entries.len()
    }

    pub(super) fn clear(&self) {
        let mut list = self.list();
        list.entries.clear();
        list.version += 1;
    }

    fn list(&self) -> MutexGuard<'_, List> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
