//! One key's value as of a moment, however many rows it has: they are asked for as it turns out that they are
//! needed, and it is read again until none is missing.

use super::{Found, Next, engine_key};
use crate::core::effect::Fetch;
use crate::core::{Core, FetchPurpose, Origin};
use base::{Bytes, Key, Stamp};
use state::kv::Bucket;
use state::kv::scan::{self, WalkReply};
use state::{RowKey, Rows, Space};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use storage::engine::{Engine, Lookup, ViewId};

/// A client's read of such a value.
#[derive(Debug)]
pub(super) struct Value {
    origin: Origin,
    bucket: Bucket,
    key: Key,
    /// From which element on, and how many.
    slice: (u64, u64),
    /// Nothing that ended before this is there any more.
    applied: Stamp,
    /// The engine's keys that were asked of the tables last.
    asked: Vec<Bytes>,
    /// All that they had.
    rows: BTreeMap<Bytes, Option<Bytes>>,
}

impl Value {
    pub fn new(
        origin: Origin,
        bucket: Bucket,
        key: Key,
        slice: (u64, u64),
        applied: Stamp,
    ) -> Value {
        Value { origin, bucket, key, slice, applied, asked: Vec::new(), rows: BTreeMap::new() }
    }

    /// The tables answered.
    pub fn learn(&mut self, rows: Vec<Option<Bytes>>) {
        self.rows.extend(std::mem::take(&mut self.asked).into_iter().zip(rows));
    }

    pub fn go_on(
        &mut self,
        core: &mut Core,
        id: u64,
        view: ViewId,
        spaces: &VecDeque<(Space, u64, base::KeyRange)>,
        out: &mut Vec<Found>,
    ) -> (usize, Next) {
        let spaces = spaces.iter().map(|(space, data, _)| (*space, *data)).collect();
        let (engine, missing) = (RefCell::new(&mut core.engine), RefCell::default());
        let then = SnapshotRows { engine, view, spaces, known: &self.rows, missing };
        let found = state::kv::dump((self.bucket, &self.key), self.slice, self.applied, &then);
        let missing = then.missing.into_inner();
        if !missing.is_empty() {
            self.asked = missing.into_iter().collect();
            let generation = core.engine.view_generation(view);
            core.fetch(
                FetchPurpose::Slice { scan: id },
                Fetch::Keys { generation, keys: self.asked.clone() },
            );
            return (self.asked.len(), Next::Wait);
        }
        let found = found.map(|(value, end)| scan::Found {
            key: self.key.clone(),
            value: Some(value),
            expires_at_ms: end,
            dumped: true,
        });
        let reply = WalkReply::Part { next: None, found: found.into_iter().collect() };
        out.push(Found::Walk { origin: self.origin, more: false, reply });
        (1 + self.rows.len(), Next::Over)
    }
}

/// A shard's rows as they were.
struct SnapshotRows<'a> {
    engine: RefCell<&'a mut Engine>,
    view: ViewId,
    spaces: BTreeMap<Space, u64>,
    known: &'a BTreeMap<Bytes, Option<Bytes>>,
    missing: RefCell<BTreeSet<Bytes>>,
}

impl Rows for SnapshotRows<'_> {
    fn get(&self, key: &RowKey) -> Option<Bytes> {
        let full = engine_key(*self.spaces.get(&key.space)?, &key.key);
        match self.engine.borrow_mut().get_at(self.view, &full) {
            Lookup::Found(row) => Some(row),
            Lookup::Absent => None,
            Lookup::Unknown => match self.known.get(&full) {
                Some(row) => row.clone(),
                None => {
                    self.missing.borrow_mut().insert(full);
                    None
                }
            },
        }
    }

    fn ask(&self, keys: &[RowKey]) {
        keys.iter().for_each(|key| drop(self.get(key)));
    }

    fn lacks_rows(&self) -> bool {
        !self.missing.borrow().is_empty()
    }
}
