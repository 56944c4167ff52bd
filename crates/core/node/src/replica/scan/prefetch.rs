//! Brings the rows that a sweep will look at into the cache, before it enters the log.
//!
//! An entry that lacks rows holds up all reads and writes of its shard. Keys that expire have seldom been
//! read lately, and thousands of them take a disk seconds.

use super::{Found, Next};
use crate::core::effect::Fetch;
use crate::core::{Core, FetchPurpose};
use base::Bytes;
use storage::engine::FetchId as RowFetch;

/// So many keys are fetched at a time, which leaves the other fetch threads to clients.
const FETCH_KEYS: usize = 128;

#[derive(Debug)]
pub(super) struct Prefetch {
    /// The engine's keys that have not been asked for.
    keys: Vec<Bytes>,
    fetch: Option<RowFetch>,
    /// What the node is told in the end.
    pub then: Found,
}

impl Prefetch {
    pub fn new(mut keys: Vec<Bytes>, then: Found) -> Prefetch {
        // Neighbours share the blocks of their files' indexes and filters.
        keys.sort_unstable();
        Prefetch { keys, fetch: None, then }
    }

    pub fn go_on(&mut self, core: &mut Core, scan: u64) -> (usize, Next) {
        let keys = self.keys.split_off(self.keys.len().saturating_sub(FETCH_KEYS));
        if keys.is_empty() {
            return (0, Next::Over);
        }
        let ((fetch, generation), count) = (core.engine.fetch_started(keys.clone()), keys.len());
        self.fetch = Some(fetch);
        core.fetch(FetchPurpose::Slice { scan }, Fetch::Keys { generation, keys });
        (count, Next::Wait)
    }

    pub fn learn(&mut self, core: &mut Core, rows: Vec<Option<Bytes>>) {
        let fetch = self.fetch.take().expect("rows were asked for");
        core.engine.fetched(fetch, rows);
        core.engine.fetch_ended(fetch);
    }
}
