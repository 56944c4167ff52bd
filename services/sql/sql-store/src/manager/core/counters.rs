//! The counters that give out ids.
//!
//! A change is stored with the next batch, and again with the next head. That is early enough, because
//! its holder cannot commit before then, and reports its ids to another manager.

use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};

/// The names of some counters, each with its last id.
pub type Values = Vec<(Bytes, u64)>;

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Counters {
    last: BTreeMap<Bytes, u64>,
    /// The counters that have changed, by the [`Record`] that lacks the change.
    changed: [BTreeSet<Bytes>; 2],
}

/// What stores counters.
#[derive(Clone, Copy)]
pub enum Record {
    Batch,
    Head,
}

impl Counters {
    /// The last id of a counter, if it has been loaded.
    pub fn get(&self, name: &Bytes) -> Option<u64> {
        self.last.get(name).copied()
    }

    /// Takes the stored value of a counter, unless it has one. Returns the one that counts.
    pub fn load(&mut self, name: &[u8], stored: u64) -> u64 {
        *self.last.entry(Bytes::copy_from_slice(name)).or_insert(stored)
    }

    pub fn set(&mut self, name: Bytes, last: u64) {
        self.changed.iter_mut().for_each(|changed| _ = changed.insert(name.clone()));
        self.last.insert(name, last);
    }

    /// The counters that the next record of a kind must carry.
    pub fn take_changed(&mut self, record: Record) -> Values {
        let names = std::mem::take(&mut self.changed[record as usize]);
        names.into_iter().map(|name| (name.clone(), self.last[&name])).collect()
    }

    /// The record with these counters has not been written.
    pub fn put_back(&mut self, record: Record, values: Values) {
        self.changed[record as usize].extend(values.into_iter().map(|(name, _)| name));
    }
}
