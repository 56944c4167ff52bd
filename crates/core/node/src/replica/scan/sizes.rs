//! The sizes of a bucket's ranges in one shard.
//!
//! The node's thread pins slices of the ranges, which end where it has seen enough of the active
//! memtable. A fetch thread then reads the small slices, and estimates the others.

use super::{Found, Next, engine_range};
use crate::core::effect::Fetch;
use crate::core::{Core, FetchPurpose, Origin};
use base::KeyRange;
use state::keyspace::row;
use state::kv::Bucket;
use state::kv::scan::WalkReply;
use storage::engine::{Limit, ViewId};
use storage::tables::Direction;

/// Rows of the active memtable that one fetch takes, and slices.
const FETCH_ROWS: usize = 4_096;
const FETCH_SLICES: usize = 64;

/// A question for sizes under way.
#[derive(Debug)]
pub(super) struct Sizing {
    origin: Origin,
    /// What is not pinned yet, in the engine's keys, each with the position of its range.
    left: Vec<(usize, KeyRange)>,
    /// The positions of the slices that a fetch thread has.
    asked: Vec<usize>,
    sizes: Vec<u64>,
}

impl Sizing {
    /// For ranges of a bucket whose rows have this data id.
    pub fn new(origin: Origin, (bucket, data): (Bucket, u64), ranges: &[KeyRange]) -> Sizing {
        let rows = |range: &KeyRange| match *range == KeyRange::all() {
            true => engine_range(data, range),
            false => engine_range(data, &row::places(bucket, range)),
        };
        let left = ranges.iter().map(rows).enumerate().collect();
        Sizing { origin, left, asked: Vec::new(), sizes: vec![0; ranges.len()] }
    }

    /// A fetch thread has answered.
    pub fn learn(&mut self, sizes: &[u64]) {
        self.asked.drain(..).zip(sizes).for_each(|(at, bytes)| self.sizes[at] += bytes);
    }

    pub fn go_on(
        &mut self,
        core: &mut Core,
        id: u64,
        view: ViewId,
        out: &mut Vec<Found>,
    ) -> (usize, Next) {
        if self.left.is_empty() {
            let reply = WalkReply::Sizes(std::mem::take(&mut self.sizes));
            out.push(Found::Walk { origin: self.origin, more: false, reply });
            return (0, Next::Over);
        }
        let limit = Limit { rows: FETCH_ROWS, bytes: usize::MAX, visits: FETCH_ROWS };
        let (mut slices, mut visited) = (Vec::new(), 0);
        while slices.len() < FETCH_SLICES
            && visited < FETCH_ROWS
            && let Some((at, range)) = self.left.pop()
        {
            let slice = core.engine.pin(view, range.clone(), Direction::Forward, limit);
            let rest = slice.boundary().cloned().map(|start| KeyRange { start, ..range });
            self.left.extend(rest.map(|rest| (at, rest)));
            self.asked.push(at);
            visited += slice.active_rows();
            slices.push(slice);
        }
        core.fetch(FetchPurpose::Slice { scan: id }, Fetch::Sizes(slices));
        (visited, Next::Wait)
    }
}
