//! An aggregate over a window's frame, whose two ends move forward.
//!
//! The frame is split in two. Its back is an accumulator that takes in each new row. For each row of
//! its front, the partial result from that row to the end of the front is kept, so dropping a row
//! costs nothing. When the front is used up, the whole frame becomes the new front. Each row is thus
//! added at most twice, however wide the frame is, and no aggregate needs an inverse.
//!
//! Floating-point sums depend on the order of their terms, and MySQL adds each frame from its first
//! row. So do we, for frames of up to 2,048 rows.

use std::ops::Range;

use sql_types::{Accumulator, Aggregate, Merging, Result, Value};

use super::pages::PagedRows;
use super::run::Run;

/// The widest frame that is added up from its first row, if merging is exact and if it rounds differently.
const RECOMPUTED_ROWS_MAX: usize = 8;
const RECOMPUTED_ROUNDED_ROWS_MAX: usize = 2048;

pub(super) struct SlidingAggregate<'p> {
    aggregate: &'p Aggregate,
    /// The positions of its arguments in each row.
    args: Range<usize>,
    /// The partial results of the rows before `back_rows`, the shortest first.
    front: Option<PagedRows>,
    back: Accumulator,
    back_rows: Range<usize>,
}

impl<'p> SlidingAggregate<'p> {
    pub fn new(aggregate: &'p Aggregate, args: Range<usize>) -> SlidingAggregate<'p> {
        SlidingAggregate { aggregate, args, front: None, back: aggregate.start(), back_rows: 0..0 }
    }

    /// Returns the result for a frame.
    pub async fn over(
        &mut self,
        frame: Range<usize>,
        rows: &mut PagedRows,
        run: &mut Run<'_>,
    ) -> Result<Value> {
        let Range { start: middle, end } = self.back_rows;
        let first = middle - self.front.as_ref().map_or(0, PagedRows::len);
        let is_usable = (first..=middle).contains(&frame.start) && end <= frame.end;
        let is_short = match self.aggregate.merging() {
            Merging::Exact => frame.len() <= RECOMPUTED_ROWS_MAX,
            Merging::Rounded => frame.len() <= RECOMPUTED_ROUNDED_ROWS_MAX,
            Merging::Impossible => true,
        };
        if is_short && !(is_usable && frame.start == middle) {
            self.restart(frame.start);
        } else if !is_usable {
            Box::pin(self.make_front(frame.clone(), rows, run)).await?;
        }
        while self.back_rows.end < frame.end {
            self.back.add(&rows.get(self.back_rows.end)?[self.args.clone()], run.cx)?;
            self.back_rows.end += 1;
            run.pause().await?;
        }
        let front_rows = self.back_rows.start - frame.start;
        let Some(front) = self.front.as_mut().filter(|_| front_rows > 0) else {
            return self.back.finish(run.cx);
        };
        let mut whole = self.aggregate.start();
        whole.merge(&front.get(front_rows - 1)?, run.cx)?;
        whole.merge(&self.back.partial(), run.cx)?;
        whole.finish(run.cx)
    }

    fn restart(&mut self, at: usize) {
        (self.front, self.back, self.back_rows) = (None, self.aggregate.start(), at..at);
    }

    async fn make_front(
        &mut self,
        frame: Range<usize>,
        rows: &mut PagedRows,
        run: &mut Run<'_>,
    ) -> Result<()> {
        self.restart(frame.end);
        let mut front = PagedRows::new(&run.memory, "one frame of a window");
        let mut later = self.back.partial();
        for at in frame.rev() {
            let mut from_here = self.aggregate.start();
            from_here.add(&rows.get(at)?[self.args.clone()], run.cx)?;
            from_here.merge(&later, run.cx)?;
            later = from_here.partial();
            front.push(later.to_vec())?;
            run.pause().await?;
        }
        self.front = Some(front);
        Ok(())
    }
}
