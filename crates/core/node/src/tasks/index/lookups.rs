//! Reads from Meta the entries that this node's requests wait for.
//!
//! An entry that is read may be older or newer than this node's Root. If it is older, Root has the
//! newer one and no gap for it, unless a flush ended during the lookup. Then the answer is ignored,
//! and so is an entry that is newer than Root. In both cases the lookup is repeated.

use super::{read_rows, request};
use crate::tasks::Context;
use api::{Reply, Request};
use base::{ConnId, Failure, Mono};
use state::kv::scan::WalkReply;
use state::meta::{Boundary, Entry, meta_rows};
use std::collections::BTreeMap;
use std::time::Duration;

/// How many lookups a node has in flight.
const IN_FLIGHT_MAX: usize = 64;
/// How many entries are read for one key, since its neighbors are often needed next.
const ENTRIES_FOR_KEY: u64 = 4;
/// How many are read at a time for a range.
const ENTRIES_FOR_RANGE: u64 = 1_000;
/// The shortest time between two lookups of a position.
const PAUSE: Duration = Duration::from_millis(20);

/// See the [module](self).
#[derive(Debug, Default)]
pub(super) struct Lookups {
    /// The lookups in flight, each with its position and the number of flushes when it began.
    open: BTreeMap<ConnId, (Boundary, u64)>,
    /// The positions that are not looked up again before a time.
    paused: BTreeMap<Boundary, Mono>,
}

impl Lookups {
    pub fn start(&mut self, cx: &mut Context, requests: &mut Vec<Request>) {
        let (now, mut new) = (cx.core.now.mono, BTreeMap::new());
        self.paused.retain(|_, until| now < *until);
        cx.cluster.each_wanted(now, |bucket, position, is_range| {
            let position = (bucket.0, position);
            let has_room = self.open.len() + new.len() < IN_FLIGHT_MAX;
            if has_room && !self.paused.contains_key(&position) {
                new.insert(position, if is_range { ENTRIES_FOR_RANGE } else { ENTRIES_FOR_KEY });
            }
            has_room
        });
        for (position, count) in new {
            let call = read_rows(meta_rows::keys_from(position.0, &position.1), count);
            self.paused.insert(position.clone(), Mono(u64::MAX));
            self.open.insert(request(cx, call, requests), (position, cx.cluster.map.index.flushes));
        }
    }

    /// Ends a lookup, and returns its entries as far as they may fill the map's gaps.
    pub fn answered(
        &mut self,
        cx: &Context,
        conn: ConnId,
        result: Result<Reply, Failure>,
    ) -> Vec<Entry> {
        let Some((position, flushes)) = self.open.remove(&conn) else { return Vec::new() };
        self.paused.insert(position, cx.core.now.mono + PAUSE);
        let index = &cx.cluster.map.index;
        let found = match result {
            Ok(Reply::Walk(WalkReply::Range { found, .. })) if flushes == index.flushes => found,
            _ => return Vec::new(),
        };
        let rows = found.into_iter().filter_map(|row| {
            let row = meta_rows::read_value(row.value?);
            row.inspect_err(|error| tracing::error!("a Meta shard has a damaged entry: {error}"))
                .ok()
        });
        rows.filter(|(version, _)| *version <= index.version).map(|(_, entry)| entry).collect()
    }
}
