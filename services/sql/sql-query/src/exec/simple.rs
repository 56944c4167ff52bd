//! The operators that have one input or none, and little state.

use std::borrow::Cow;

use sql_types::{Result, Value};

use super::cursor::{Advance, Cursor, Next};
use super::fragment::Reduction;
use super::run::Run;
use super::scan::reducing;
use super::sorter::{Sorted, Sorter};
use crate::ir::{Expr, Limit, Slot, Sort};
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
    fn advance_now(&mut self, run: &mut Run<'_>) -> Result<Option<bool>> {
        if self.condition.waits {
            return Ok(None);
        }
        loop {
            match self.input.next_now(run)? {
                Some(true) if !run.holds_now(self.condition)? => {}
                found => return Ok(found),
            }
        }
    }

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
    fn advance_now(&mut self, run: &mut Run<'_>) -> Result<Option<bool>> {
        if self.condition.is_some() { Ok(None) } else { self.input.next_now(run) }
    }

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
    fn advance_now(&mut self, run: &mut Run<'_>) -> Result<Option<bool>> {
        if self.outputs.iter().any(|(_, expr)| expr.waits) {
            return Ok(None);
        }
        let found = self.input.next_now(run)?;
        for (slot, expr) in self.outputs.iter().filter(|_| found == Some(true)) {
            run.slots[*slot] = run.evaluate_now(expr)?;
        }
        Ok(found)
    }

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
    fn advance_now(&mut self, run: &mut Run<'_>) -> Result<Option<bool>> {
        let left = match &mut self.left {
            Some(left) => left,
            None if self.limit.offset.is_some() => return Ok(None),
            none => none.insert(run.limit(self.limit)?.0),
        };
        let found = if *left == 0 { Some(false) } else { self.input.next_now(run)? };
        *left -= u64::from(found == Some(true));
        Ok(found)
    }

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
    fn advance_now(&mut self, run: &mut Run<'_>) -> Result<Option<bool>> {
        self.sorted.as_mut().map_or(Ok(None), |sorted| sorted.advance_now(run))
    }

    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        if let Some(ref mut sorted) = self.sorted {
            return sorted.advance(run);
        }
        Box::pin(async move {
            let Sort { input, keys, saved, limit } = self.sort;
            let limit = run.rows_for(limit.as_ref())?;
            let reduction = limit.map_or(Reduction::None, |count| Reduction::Top(self.sort, count));
            let mut input = reducing(input, reduction);
            let (mut sorter, mut key) = (Sorter::new(&run.memory, limit), Vec::new());
            while input.next(run).await? {
                run.put_sort_key(keys, &mut key).await?;
                if sorter.admits(&key) {
                    sorter.push(key.clone(), run.save(saved))?;
                }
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
        Box::pin(std::future::ready(self.advance_now(run).map(|found| found == Some(true))))
    }

    fn advance_now(&mut self, run: &mut Run<'_>) -> Result<Option<bool>> {
        Ok(Some(self.rows.next()?.map(|(_, values)| run.restore(&self.slots, values)).is_some()))
    }
}
