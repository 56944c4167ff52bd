//! Nested-loop joins.
//!
//! An index join would wait for the store once for each outer row. So it reads ahead a batch of
//! outer rows and starts all their lookups together. Batches begin small, for the sake of LIMIT.

use std::collections::VecDeque;

use sql_types::{Result, Value};

use super::cursor::{Advance, Cursor, Next};
use super::run::Run;
use super::scan::{ScanCursor, prefetch};
use super::simple::{Filter, Limited};
use crate::ir::{Node, Operator, Scan, Slot};

const BATCH_ROWS_FIRST: usize = 8;
const BATCH_ROWS_MAX: usize = 128;

pub(super) struct Join<'p> {
    left: Cursor<'p>,
    right: &'p Node,
    current: Option<Cursor<'p>>,
    /// The left side's slots, if it may be read ahead.
    saved: Option<&'p [Slot]>,
    /// The last of these is the row at which the left side stands.
    ahead: VecDeque<(Vec<Value>, Cursor<'p>)>,
    batch_rows: usize,
}

impl<'p> Join<'p> {
    pub fn new(left: &'p Node, right: &'p Node, saved: Option<&'p [Slot]>) -> Join<'p> {
        let (left, ahead) = (Cursor::new(left), VecDeque::new());
        Join { left, right, current: None, saved, ahead, batch_rows: BATCH_ROWS_FIRST }
    }

    async fn read_ahead(&mut self, saved: &[Slot], run: &mut Run<'_>) -> Result<()> {
        let scan = leading_scan(self.right);
        let (mut rows, mut scans) = (Vec::new(), Vec::new());
        while rows.len() < self.batch_rows && self.left.next(run).await? {
            let mut cursor = ScanCursor::new(scan);
            cursor.start(run).await?;
            rows.push(run.save(saved));
            scans.push(cursor);
        }
        self.batch_rows = (self.batch_rows * 4).min(BATCH_ROWS_MAX);
        prefetch(&mut scans, run.transaction).await?;
        for (row, scan) in rows.into_iter().zip(scans) {
            self.ahead.push_back((row, open_around(self.right, scan)));
        }
        Ok(())
    }
}

/// Returns the scan with which the inner side of a batched join begins.
fn leading_scan(mut node: &Node) -> &Scan {
    loop {
        node = match &node.operator {
            Operator::Scan(scan) => return scan,
            Operator::Outer { input, .. }
            | Operator::Limit { input, .. }
            | Operator::Filter { input, .. }
            | Operator::Join { left: input, .. } => input,
            _ => unreachable!("the planner batches no other operator"),
        };
    }
}

/// Opens `node`, whose leading scan has been started already.
fn open_around<'p>(node: &'p Node, scan: ScanCursor<'p>) -> Cursor<'p> {
    match &node.operator {
        Operator::Outer { input, slots, matched } => {
            Cursor::with_state(node, Outer::new(open_around(input, scan), slots, *matched))
        }
        Operator::Limit { input, limit } => {
            Cursor::with_state(node, Limited { input: open_around(input, scan), limit, left: None })
        }
        Operator::Filter { input, condition } => {
            Cursor::with_state(node, Filter { input: open_around(input, scan), condition })
        }
        Operator::Join { left, right, batch } => {
            let join = Join::new(left, right, batch.as_deref());
            Cursor::with_state(node, Join { left: open_around(left, scan), ..join })
        }
        _ => Cursor::with_state(node, scan),
    }
}

impl Advance for Join<'_> {
    fn advance_now(&mut self, run: &mut Run<'_>) -> Result<Option<bool>> {
        loop {
            match self.current.as_mut().map_or(Ok(Some(false)), |right| right.next_now(run))? {
                Some(false) => {}
                found => return Ok(found),
            }
            if let Some(saved) = self.saved {
                let Some((row, right)) = self.ahead.pop_front() else { return Ok(None) };
                run.restore(saved, row);
                self.current = Some(right);
                continue;
            }
            match self.left.next_now(run)? {
                Some(true) => self.current = Some(Cursor::new(self.right)),
                found => return Ok(found),
            }
        }
    }

    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            loop {
                if let Some(right) = &mut self.current
                    && right.next(run).await?
                {
                    return Ok(true);
                }
                let Some(saved) = self.saved else {
                    if !self.left.next(run).await? {
                        return Ok(false);
                    }
                    self.current = Some(Cursor::new(self.right));
                    continue;
                };
                if self.ahead.is_empty() {
                    Box::pin(self.read_ahead(saved, run)).await?;
                }
                let Some((row, right)) = self.ahead.pop_front() else { return Ok(false) };
                run.restore(saved, row);
                self.current = Some(right);
            }
        })
    }
}

pub(super) struct Outer<'p> {
    input: Cursor<'p>,
    slots: &'p [Slot],
    matched: Slot,
    returned: bool,
}

impl<'p> Outer<'p> {
    pub fn new(input: Cursor<'p>, slots: &'p [Slot], matched: Slot) -> Outer<'p> {
        Outer { input, slots, matched, returned: false }
    }

    /// Passes on a row that the input has `found`, or makes the row of NULLs.
    fn take(&mut self, found: bool, run: &mut Run<'_>) -> bool {
        let returned = std::mem::replace(&mut self.returned, true);
        if found {
            run.slots[self.matched] = Value::Int(1);
        } else if !returned {
            run.restore(self.slots, std::iter::repeat(Value::Null));
        }
        found || !returned
    }
}

impl Advance for Outer<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            let found = self.input.next(run).await?;
            Ok(self.take(found, run))
        })
    }

    fn advance_now(&mut self, run: &mut Run<'_>) -> Result<Option<bool>> {
        Ok(self.input.next_now(run)?.map(|found| self.take(found, run)))
    }
}
