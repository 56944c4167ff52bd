//! Reads that wait for rows from the tables. A fetch wakes only those that wait for its keys.

use super::waiters::Read;
use base::Bytes;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct ColdReads {
    /// In order of their first miss, each with the keys that it waits for.
    reads: BTreeMap<u64, (Read, Vec<Bytes>)>,
    /// Each read is filed under one of its keys that has not come yet.
    by_key: BTreeMap<Bytes, Vec<u64>>,
    tickets: u64,
}

impl ColdReads {
    pub fn is_empty(&self) -> bool {
        self.reads.is_empty()
    }

    /// The read that has waited longest.
    pub fn first(&self) -> Option<&Read> {
        self.reads.values().next().map(|(read, _)| read)
    }

    /// Files a read under the last of its keys. One that has waited before keeps its place.
    pub fn add(&mut self, mut read: Read, keys: Vec<Bytes>) {
        self.tickets += 1;
        let ticket = *read.ticket.get_or_insert(self.tickets);
        let key = keys.last().expect("a read waits for at least one key");
        self.by_key.entry(key.clone()).or_default().push(ticket);
        self.reads.insert(ticket, (read, keys));
    }

    /// Takes the reads that are filed under these keys, oldest first.
    pub fn take(&mut self, keys: &[Bytes]) -> Vec<(Read, Vec<Bytes>)> {
        let mut tickets: Vec<u64> =
            keys.iter().filter_map(|key| self.by_key.remove(key)).flatten().collect();
        tickets.sort_unstable();
        tickets.iter().filter_map(|ticket| self.reads.remove(ticket)).collect()
    }

    pub fn into_reads(self) -> impl Iterator<Item = Read> {
        self.reads.into_values().map(|(read, _)| read)
    }
}
