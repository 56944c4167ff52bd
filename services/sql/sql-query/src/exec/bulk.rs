//! Reads the rest of a long range without locks, once a scan has used up its first page.
//!
//! The rows of a page pass through one synchronous loop, which decodes the columns of the filter
//! first, and the others only for the rows that match. The keys of shards that other nodes lead go
//! to those nodes as a fragment, and they run the same loop.

use bytes::Bytes;
use sql_store::{Part, Pieces};
use sql_types::Result;

use super::fragment::{Received, Reduction, Remote, is_portable};
use super::run::Run;
use super::selection::Selection;
use crate::errors::store_error;
use crate::ir::{Expr, Op, Scan, slots_of};
use crate::layout::PRIMARY;

/// A scan with a limit is likely to end soon, so it reads so many pages before it asks other nodes.
const LIMITED_PAGES: usize = 4;

pub(super) struct BulkScan<'p> {
    scan: &'p Scan,
    selection: Selection,
    /// The conditions that follow those of `selection`.
    remaining: Option<Expr>,
    reduction: Reduction<'p>,
    /// How many more rows the query is expected to take.
    wanted: Option<usize>,
    local: sql_store::Scan,
    page: std::vec::IntoIter<(Bytes, Bytes)>,
    /// How many more pages are read before other nodes are considered, unless they have been.
    pages_left: Option<usize>,
    remote: Option<Remote>,
    received: Received,
    /// The stored rows behind the current page or answer.
    rows_read: usize,
}

impl<'p> BulkScan<'p> {
    /// `local` reads the primary key, or an index that covers the query.
    pub fn new(
        scan: &'p Scan,
        (index, local): (usize, sql_store::Scan),
        reduction: Reduction<'p>,
        wanted: Option<usize>,
        run: &mut Run<'_>,
    ) -> BulkScan<'p> {
        let filter = scan.residual().map(|it| run.folded(it).unwrap_or_else(|| it.clone()));
        let (condition, remaining) = filter.map_or((None, None), split_portable);
        let read = slots_of(&condition);
        let (tested, others) =
            scan.decoder.split(|at| read.binary_search(&(scan.first + at)).is_ok());
        let is_index = index != PRIMARY;
        // A stored program could change the settings after a node has been told them.
        let may_send = run.settings.optimizer.engine_condition_pushdown && run.has_fixed_settings;
        let is_whole = remaining.is_none() && wanted.is_none();
        BulkScan {
            scan,
            selection: Selection { first: scan.first, is_index, condition, tested, others },
            reduction: if is_whole { reduction } else { Reduction::None },
            remaining,
            wanted,
            local,
            page: Vec::new().into_iter(),
            pages_left: may_send.then_some(if wanted.is_some() { LIMITED_PAGES } else { 0 }),
            remote: None,
            received: Received::default(),
            rows_read: 0,
        }
    }

    /// Puts the next row into the slots, and returns whether it could do that without waiting.
    pub fn next_now(&mut self, run: &mut Run<'_>) -> Result<bool> {
        if self.remaining.as_ref().is_some_and(|it| it.waits) {
            return Ok(false);
        }
        while self.next_selected(run)? {
            if self.remaining.as_ref().map_or(Ok(true), |it| run.is_true(it))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Puts the next row into the slots, or returns false if `fill` must be called first.
    pub async fn next(&mut self, run: &mut Run<'_>) -> Result<bool> {
        loop {
            while self.next_selected(run)? {
                match &self.remaining {
                    Some(condition) if !run.holds(condition).await? => {}
                    _ => return Ok(true),
                }
            }
            run.pause().await?;
            if self.page.len() == 0 && self.received.is_empty() {
                return Ok(false);
            }
        }
    }

    /// Returns how many rows the last `fill` has read, and the first key of a forward scan after
    /// them, unless the range is known to end there.
    pub fn progress(&self) -> Option<(usize, Bytes)> {
        let next = match self.local.is_finished() {
            true => self.remote.as_ref()?.position()?,
            false => &self.local.rest().start,
        };
        (self.rows_read > 0).then(|| (self.rows_read, next.clone()))
    }

    /// Has rows instead of groups follow those that have been received.
    pub fn stop_reducing(&mut self) {
        self.reduction = Reduction::None;
        self.remote.iter_mut().for_each(Remote::outdate);
    }

    /// Returns false when the rows at hand are used up, or the statement must pause.
    fn next_selected(&mut self, run: &mut Run<'_>) -> Result<bool> {
        while !run.must_pause() {
            run.count_row()?;
            let Some((_, data)) = self.page.next() else { return Ok(self.received.restore(run)) };
            run.rows_examined += 1;
            if self.selection.accepts(data, run)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Reads a page or an answer. Returns false at the end of the range.
    pub async fn fill(&mut self, run: &mut Run<'_>) -> Result<bool> {
        if let Some(pages) = self.pages_left.filter(|_| self.local.is_long()) {
            self.pages_left = pages.checked_sub(1);
            if pages == 0 && self.gains_from_sending() {
                self.remote = Pieces::of(&self.local).await.map_err(store_error)?.map(Remote::new);
            }
            if self.remote.is_some() {
                self.local.close();
            }
        }
        while self.local.is_finished() {
            let Some(remote) = &mut self.remote else { return Ok(false) };
            remote.prepare(&self.selection, self.reduction, self.wanted, run);
            match remote.next().await? {
                None => return Ok(false),
                Some(Part::Local(scan)) => self.local = *scan,
                Some(Part::Remote { node, answer }) => {
                    let before = run.rows_examined;
                    self.received = remote.receive(self.scan, node, &answer, run)?;
                    self.rows_read = (run.rows_examined - before) as usize;
                    return Ok(true);
                }
            }
        }
        self.page = self.local.next_page().await.map_err(store_error)?.into_iter();
        self.rows_read = self.page.len();
        Ok(true)
    }

    /// Returns false if all rows would come back, with all of their columns.
    fn gains_from_sending(&self) -> bool {
        let Selection { condition, is_index, others, .. } = &self.selection;
        condition.is_some()
            || !matches!(self.reduction, Reduction::None)
            || (!is_index && others.positions().count() < self.scan.layout.table.columns.len())
    }
}

/// Splits a filter into its first conditions that any node can check, and those after them.
fn split_portable(filter: Expr) -> (Option<Expr>, Option<Expr>) {
    if !matches!(filter.op, Op::And) {
        return if is_portable(&filter) { (Some(filter), None) } else { (None, Some(filter)) };
    }
    let count = filter.args.iter().take_while(|it| is_portable(it)).count();
    let all = |conditions: &[Expr]| {
        (!conditions.is_empty()).then(|| Expr::logical(Op::And, conditions.to_vec()))
    };
    (all(&filter.args[..count]), all(&filter.args[count..]))
}
