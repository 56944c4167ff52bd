//! The operators that have one input or none, and little state.

use std::borrow::Cow;

use sql_types::Value;

use super::sorter::{Sorted, Sorter};
use super::{Advance, Cursor, Next, Run};
use crate::expr::{Expr, Slot};
use crate::plan::{Limit, Sort};
use crate::schema::Table;

pub(super) struct Values<'p> {
    pub rows: std::slice::Iter<'p, Vec<Expr>>,
    pub first: Slot,
}

impl Advance for Values<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            let Some(row) = self.rows.next() else { return Ok(false) };
            let values = run.evaluate_all(row).await?;
            run.fill(self.first, values);
            Ok(true)
        })
    }
}

pub(super) struct Virtual<'p> {
    pub table: &'p Table,
    pub first: Slot,
    pub equal: &'p [(usize, Expr)],
    pub rows: Option<std::vec::IntoIter<Vec<Value>>>,
}

impl Advance for Virtual<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            if self.rows.is_none() {
                let mut equal = Vec::new();
                for (column, value) in self.equal {
                    equal.push((*column, run.evaluate(value).await?));
                }
                self.rows = Some(run.session.virtual_rows(self.table, &equal).await?.into_iter());
            }
            let Some(row) = self.rows.as_mut().and_then(Iterator::next) else { return Ok(false) };
            run.fill(self.first, row.into_iter().take(self.table.columns.len()));
            Ok(true)
        })
    }
}

pub(super) struct Filter<'p> {
    pub input: Cursor<'p>,
    pub condition: &'p Expr,
}

impl Advance for Filter<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            while self.input.next(run).await? {
                if run.holds(self.condition).await? {
                    return Ok(true);
                }
            }
            Ok(false)
        })
    }
}

pub(super) struct Guard<'p> {
    pub input: Cursor<'p>,
    /// It is taken when it is checked.
    pub condition: Option<&'p Expr>,
}

impl Advance for Guard<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            match self.condition.take() {
                Some(condition) if !run.holds(condition).await? => Ok(false),
                _ => self.input.next(run).await,
            }
        })
    }
}

pub(super) struct Project<'p> {
    pub input: Cursor<'p>,
    pub outputs: &'p [(Slot, Expr)],
}

impl Advance for Project<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            if !self.input.next(run).await? {
                return Ok(false);
            }
            for (slot, expr) in self.outputs {
                run.slots[*slot] = run.evaluate(expr).await?;
            }
            Ok(true)
        })
    }
}

pub(super) struct Limited<'p> {
    pub input: Cursor<'p>,
    pub limit: &'p Limit,
    /// How many more rows it may return, once the offset has been skipped.
    pub left: Option<u64>,
}

impl Advance for Limited<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            let (left, mut skipped) = match self.left {
                Some(left) => (left, 0),
                None => run.limit(self.limit)?,
            };
            if left == 0 {
                return Ok(false);
            }
            while skipped > 0 && self.input.next(run).await? {
                skipped -= 1;
            }
            self.left = Some(left - 1);
            self.input.next(run).await
        })
    }
}

pub(super) struct Sorting<'p> {
    pub sort: &'p Sort,
    pub sorted: Option<Replay<'p>>,
}

impl Advance for Sorting<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        if let Some(ref mut sorted) = self.sorted {
            return sorted.advance(run);
        }
        Box::pin(async move {
            let Sort { input, keys, saved, limit } = self.sort;
            let limit = run.rows_for(limit.as_ref())?;
            let (mut input, mut sorter) = (Cursor::new(input), Sorter::new(&run.memory, limit));
            while input.next(run).await? {
                sorter.push(run.sort_key(keys).await?, run.save(saved))?;
            }
            self.sorted
                .insert(Replay { rows: sorter.finish()?, slots: saved.into() })
                .advance(run)
                .await
        })
    }
}

/// Puts sorted rows back into their slots.
pub(super) struct Replay<'p> {
    pub rows: Sorted,
    pub slots: Cow<'p, [Slot]>,
}

impl Advance for Replay<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        let row =
            self.rows.next().map(|row| row.map(|(_, values)| run.restore(&self.slots, values)));
        Box::pin(std::future::ready(row.map(|row| row.is_some())))
    }
}
