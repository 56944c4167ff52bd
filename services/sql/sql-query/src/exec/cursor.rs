//! Reads an operator. A cursor knows no kind of operator: it opens its own through [`Run::open`].

use std::future::poll_fn;

use futures_util::future::BoxFuture;
use sql_types::Result;
use tokio::time::Instant;

use super::run::Run;
use crate::ir::Node;
use crate::stack::with_stack;

/// Makes the state of an operator.
pub(super) type Open = for<'p> fn(&'p Node) -> Box<dyn Advance + 'p>;

pub(super) type Next<'a> = BoxFuture<'a, Result<bool>>;

/// The state of an opened operator.
pub(super) trait Advance: Send {
    /// Puts the next row into the slots, or returns false. It is not called again after that.
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a>;

    /// Does the same if that takes no waiting. After `None`, `advance` goes on where this stopped.
    fn advance_now(&mut self, _: &mut Run<'_>) -> Result<Option<bool>> {
        Ok(None)
    }

    /// Tells a scan that its groups are no longer wanted, after those of the current answer.
    fn stop_reducing(&mut self) {}
}

/// An operator that is being read. It does nothing until its first row is asked for.
pub(crate) struct Cursor<'p> {
    node: &'p Node,
    state: Option<Box<dyn Advance + 'p>>,
    started: bool,
    finished: bool,
}

impl<'p> Cursor<'p> {
    pub fn new(node: &'p Node) -> Cursor<'p> {
        Cursor { node, state: None, started: false, finished: false }
    }

    pub(super) fn with_state(node: &'p Node, state: impl Advance + 'p) -> Cursor<'p> {
        Cursor { state: Some(Box::new(state)), ..Cursor::new(node) }
    }

    pub(super) fn stop_reducing(&mut self) {
        self.state.iter_mut().for_each(|state| state.stop_reducing());
    }

    /// Does what `next` does if that takes no waiting, and otherwise returns `None`.
    #[inline]
    pub(super) fn next_now(&mut self, run: &mut Run<'_>) -> Result<Option<bool>> {
        if self.finished {
            return Ok(Some(false));
        }
        if run.profile.is_some() || run.must_pause() {
            return Ok(None);
        }
        let state = self.state.get_or_insert_with(|| (run.open)(self.node));
        let found = with_stack(|| state.advance_now(run))?;
        if found == Some(false) {
            (self.state, self.finished) = (None, true);
        }
        run.count_row().map(|()| found)
    }

    /// Puts the next row into the slots, or returns false at the end.
    pub async fn next(&mut self, run: &mut Run<'_>) -> Result<bool> {
        if let Some(found) = self.next_now(run)? {
            return Ok(found);
        }
        run.pause().await?;
        let start = run.profile.is_some().then(Instant::now);
        let mut next = self.state.get_or_insert_with(|| (run.open)(self.node)).advance(run);
        let found = poll_fn(move |cx| with_stack(|| next.as_mut().poll(cx))).await?;
        if let (Some(profile), Some(start)) = (&mut run.profile, start) {
            let measured = profile.entry(self.node.address()).or_default();
            measured.rows += u64::from(found);
            measured.time += start.elapsed();
            if !self.started {
                measured.loops += 1;
                measured.first_rows += start.elapsed();
            }
        }
        (self.started, self.finished) = (true, !found);
        if !found {
            self.state = None;
        }
        Ok(found)
    }
}
