//! The rows on which a transaction is executed.

use crate::core::subscribers::Subscribers;
use base::{Bytes, Stamp};
use state::keyspace::events::Events;
use state::keyspace::row;
use state::kv::Bucket;
use state::two_phase::Shortage;
use state::{RowKey, Rows};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

/// The rows that shards have returned, and those that the execution has missed.
pub(super) struct Known<'a> {
    pub rows: &'a BTreeMap<RowKey, Option<Bytes>>,
    pub times: &'a BTreeMap<RowKey, Stamp>,
    pub shortages: &'a BTreeMap<Bucket, Shortage>,
    pub missing: RefCell<BTreeSet<RowKey>>,
    pub events: Events,
    pub subscribers: &'a Subscribers,
    pub now: Stamp,
    pub has_waited: bool,
}

impl Rows for Known<'_> {
    fn get(&self, key: &RowKey) -> Option<Bytes> {
        match self.rows.get(key) {
            Some(row) => row.clone(),
            None => {
                self.missing.borrow_mut().insert(key.clone());
                None
            }
        }
    }

    fn ask(&self, keys: &[RowKey]) {
        keys.iter().for_each(|key| drop(self.get(key)));
    }

    fn lacks_rows(&self) -> bool {
        !self.missing.borrow().is_empty()
    }

    /// Always a first run: a transaction fetches rows only after it has missed them.
    fn first_run(&self) -> Option<Stamp> {
        Some(self.now)
    }

    fn has_waited(&self) -> bool {
        self.has_waited
    }

    fn time_of(&self, bucket: Bucket, key: &[u8]) -> Option<Stamp> {
        self.times.get(&row::place(bucket, key)).copied()
    }

    fn events(&self) -> Events {
        self.events
    }

    fn is_full(&self, bucket: Bucket) -> bool {
        self.shortages.get(&bucket).is_some_and(|it| it.in_cache)
    }

    fn is_disk_full(&self, bucket: Bucket) -> bool {
        self.shortages.get(&bucket).is_some_and(|it| it.on_disk)
    }

    fn subscribers(&self, sharded: bool, channel: &Bytes) -> u64 {
        self.subscribers.count(sharded, channel)
    }
}
