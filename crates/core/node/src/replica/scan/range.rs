//! A client's read of a range of an ordered bucket, in either direction.
//!
//! The node's thread only pins each slice. The fetch threads merge it, check its rows and collect
//! the answer, unless it consists of a few rows of the active memtable.

use super::{Found, Next, SLICE_BYTES, engine_range};
use crate::core::effect::Fetch;
use crate::core::range_read::{RangeRead, Walked};
use crate::core::{Core, FetchPurpose, Origin};
use state::kv::{Progress, Walker};
use storage::engine::{Limit, Passed, ViewId};
use storage::tables::Direction;

/// Rows of a slice at most. A fetch thread reads them in about a millisecond.
const SLICE_ROWS_MAX: usize = 4_096;
/// So many rows are read in less time than it takes to hand them to another thread.
const INLINE_ROWS_MAX: usize = 256;

/// A range read under way.
#[derive(Debug)]
pub(super) struct Ranging {
    origin: Origin,
    /// The data id of the bucket's rows.
    data: u64,
    /// How many rows the next slice takes. It grows with each slice.
    slice_rows: usize,
    /// `None` while a fetch thread has it.
    walked: Option<Walked>,
}

impl Ranging {
    /// A read of `count` keys.
    pub fn new(origin: Origin, data: u64, walker: Walker, count: u64) -> Ranging {
        let slice_rows = count.clamp(1, SLICE_ROWS_MAX as u64) as usize;
        let walked = Some(Walked { walker, progress: Progress::More, passed: Passed::default() });
        Ranging { origin, data, slice_rows, walked }
    }

    /// A fetch thread has read a slice.
    pub fn learn(&mut self, walked: Walked) {
        self.walked = Some(walked);
    }

    pub fn go_on(
        &mut self,
        core: &mut Core,
        id: u64,
        view: ViewId,
        out: &mut Vec<Found>,
    ) -> (usize, Next) {
        let Walked { walker, progress, passed } =
            self.walked.take().expect("a ready scan has its walk");
        core.engine.note_passed(view, passed);
        if let Progress::Finished(reply) = progress {
            out.push(Found::Walk { origin: self.origin, more: false, reply });
            return (0, Next::Over);
        }
        let direction = if walker.is_reverse() { Direction::Backward } else { Direction::Forward };
        // One more row shows where the range continues.
        let limit = Limit::new(self.slice_rows + 1, SLICE_BYTES);
        self.slice_rows = (self.slice_rows * 4).min(SLICE_ROWS_MAX);
        let rows =
            core.engine.pin(view, engine_range(self.data, &walker.range()), direction, limit);
        let (visited, read) = (rows.active_rows(), RangeRead { rows, walker });
        if visited > INLINE_ROWS_MAX || !read.rows.is_all_active() {
            core.fetch(FetchPurpose::Slice { scan: id }, Fetch::Walk(Box::new(read)));
            return (visited, Next::Wait);
        }
        self.learn(read.run(None).expect("only the tables can fail"));
        (visited, Next::Again)
    }
}
