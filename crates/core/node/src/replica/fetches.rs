//! The rows that a replica has requested from the tables, and who waits for them.
//!
//! Only this shard waits for a fetch. The engine keeps the fetched rows in memory, with all later writes
//! to them, until the fetch is released here.

use super::listings::Listings;
use crate::core::effect::Fetch;
use crate::core::{Core, FetchPurpose, Origin};
use base::{Bytes, ShardId};
use std::collections::{BTreeSet, VecDeque};
use storage::engine::FetchId as RowFetch;

/// Answered fetches whose rows are held while anybody waits; the rows of older ones are in the row
/// cache, or are asked for again.
const FETCHES_HELD: usize = 32;
/// Up to this size, more are held for reads that are queued behind others of their connections. Those
/// would fetch lost rows one after the other.
const QUEUED_BYTES_MAX: usize = 16 << 20;
/// About what holding a row takes besides its key and its value.
const ROW_BYTES: usize = 256;

/// What a shard has asked of the tables.
#[derive(Debug, Default)]
pub(super) struct Fetches {
    /// Keys asked for and not answered, so that nobody asks twice.
    asked: BTreeSet<Bytes>,
    /// Answered fetches whose rows are still needed, with their sizes.
    held: VecDeque<(RowFetch, usize)>,
    held_bytes: usize,
    /// The first write and the first read that wait, and how many fetches came since each is the first. These
    /// are all held: a command that finds its rows one by one, more than the cache takes, would never end.
    first: [(Option<Origin>, usize); 2],
    /// The next entry to apply waits for rows.
    blocked: bool,
    /// The keys that the next entry waits for, and those that the first command in the queue does.
    for_entry: Vec<Bytes>,
    for_queue: Vec<Bytes>,
    /// A script waits for a listing of keys as it does for a row.
    pub listings: Listings,
}

impl Fetches {
    /// Whether the next entry to apply waits for rows.
    pub fn blocks_entry(&self) -> bool {
        self.blocked
    }

    /// Requests the rows with these engine keys, except for those that were requested before.
    pub fn ask(&mut self, core: &mut Core, shard: ShardId, mut keys: Vec<Bytes>) {
        keys.retain(|key| self.asked.insert(key.clone()) && !self.listings.ask(core, shard, key));
        if !keys.is_empty() {
            let (rows, generation) = core.engine.fetch_started(keys.clone());
            let asked = FetchPurpose::Rows { shard, rows, keys: keys.clone() };
            core.fetch(asked, Fetch::Keys { generation, keys });
        }
    }

    /// Requests the rows for which the next entry waits.
    pub fn ask_for_entry(&mut self, core: &mut Core, shard: ShardId, missing: Vec<Bytes>) {
        self.blocked = true;
        self.for_entry.clone_from(&missing);
        self.ask(core, shard, missing);
    }

    /// Requests the rows for which the first command in the queue waits.
    pub fn ask_for_queue(&mut self, core: &mut Core, shard: ShardId, missing: Vec<Bytes>) {
        self.for_queue.clone_from(&missing);
        self.ask(core, shard, missing);
    }

    /// Keeps the rows of an answered fetch, and releases those of old ones. `waiting` has the first
    /// write and the first read that wait for rows.
    pub fn hold(
        &mut self,
        core: &mut Core,
        (fetch, bytes): (RowFetch, usize),
        waiting: [Option<Origin>; 2],
        has_queued_reads: bool,
    ) {
        self.held.push_back((fetch, bytes));
        self.held_bytes += bytes;
        let mut needed = FETCHES_HELD;
        for ((first, since), origin) in self.first.iter_mut().zip(waiting) {
            *since = if origin.is_some() && *first == origin { *since + 1 } else { 1 };
            *first = origin;
            needed = needed.max(*since);
        }
        while !self.blocked
            && self.held.len() > needed
            && (!has_queued_reads || self.held_bytes > QUEUED_BYTES_MAX)
            && let Some((oldest, bytes)) = self.held.pop_front()
        {
            self.held_bytes -= bytes;
            core.engine.fetch_ended(oldest);
        }
    }

    /// Notes that the rows with these keys are in memory.
    pub fn arrived(&mut self, keys: &[Bytes]) {
        for key in keys {
            self.asked.remove(key);
        }
        self.blocked &= next_awaited(&self.asked, &mut self.for_entry).is_some();
    }

    /// Whether all rows have arrived for which the first command in the queue waits.
    pub fn has_rows_of_queue(&mut self) -> bool {
        next_awaited(&self.asked, &mut self.for_queue).is_none()
    }

    /// Drops keys that have come from the end of `awaited`, and returns one that has not.
    pub fn next_awaited(&self, awaited: &mut Vec<Bytes>) -> Option<Bytes> {
        next_awaited(&self.asked, awaited)
    }

    /// Releases all fetched rows and listings.
    pub fn release(&mut self, core: &mut Core) {
        self.held_bytes = 0;
        for (fetch, _) in self.held.drain(..) {
            core.engine.fetch_ended(fetch);
        }
        self.listings.clear();
    }
}

/// About how much memory it takes to hold these rows.
pub(super) fn size_of_rows(keys: &[Bytes], rows: &[Option<Bytes>]) -> usize {
    keys.len() * ROW_BYTES + keys.iter().chain(rows.iter().flatten()).map(Bytes::len).sum::<usize>()
}

fn next_awaited(asked: &BTreeSet<Bytes>, awaited: &mut Vec<Bytes>) -> Option<Bytes> {
    while awaited.pop_if(|key| !asked.contains(key)).is_some() {}
    awaited.last().cloned()
}
