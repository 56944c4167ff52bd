//! Decides between the two plans of a subquery or a derived table while the statement runs.
//!
//! One plan serves a single outer row, and the other all of them. The first runs until it has cost
//! its budget. A plan that reads rows which the statement as written might never reach is only an
//! *attempt*: if it raises a warning or an error, it is given up without a trace.

use std::collections::{HashMap, HashSet};

use sql_types::{Context, Result};

use super::lookup::LookupCursor;
use super::{Advance, Cursor, Next, Run};
use crate::ir::{CacheId, Decorrelated};
use crate::programs::is_about_one_row;

#[derive(Default)]
pub(super) struct Adaptive {
    /// What the plans for single outer rows have cost, in rows.
    spent: HashMap<CacheId, f64>,
    given_up: HashSet<CacheId>,
}

pub(super) struct Attempt {
    id: CacheId,
    /// The statement's own context.
    own: Context,
    /// The results that were kept before.
    known: HashSet<CacheId>,
}

impl Run<'_> {
    pub(super) fn has_spent(&self, id: CacheId, budget: f64) -> bool {
        self.adaptive.spent.get(&id).copied().unwrap_or(0.0) >= budget
    }

    /// Counts one run, which began when the statement had examined `rows_before` rows.
    pub(super) fn count_run(&mut self, id: CacheId, estimate: f64, rows_before: u64) {
        let cost = estimate.max((self.rows_examined - rows_before) as f64);
        *self.adaptive.spent.entry(id).or_default() += cost;
    }

    /// Returns nothing if this has been attempted in vain before.
    pub(super) fn begin_attempt(&mut self, id: CacheId) -> Option<Attempt> {
        if self.adaptive.given_up.contains(&id) {
            return None;
        }
        let known = self.results.0.keys().chain(self.sets.0.keys()).chain(self.tables.0.keys());
        let (known, mut fork) = (known.copied().collect(), self.cx.fork());
        fork.strict = true;
        Some(Attempt { id, own: std::mem::replace(self.cx, fork), known })
    }

    /// Returns nothing if the attempt is given up. Errors of locks and of the store are passed on.
    pub(super) fn end_attempt<T>(&mut self, it: Attempt, result: Result<T>) -> Result<Option<T>> {
        let fork = std::mem::replace(self.cx, it.own);
        match result {
            Ok(value) if fork.warning_count() == 0 => return Ok(Some(value)),
            Err(error) if !is_about_one_row(&error) => return Err(error),
            _ => {}
        }
        // Whatever needs one of its results must raise that result's warnings.
        self.results.0.retain(|id, _| it.known.contains(id));
        self.sets.0.retain(|id, _| it.known.contains(id));
        self.tables.0.retain(|id, _| it.known.contains(id));
        self.partial = None;
        self.adaptive.given_up.insert(it.id);
        Ok(None)
    }
}

pub(super) struct DecorrelatedCursor<'p> {
    /// It is taken when the only row is computed.
    pub plan: Option<&'p Decorrelated>,
}

impl DecorrelatedCursor<'_> {
    /// Returns whether the groups are at hand, and computes them if it is time.
    async fn has_groups(plan: &Decorrelated, run: &mut Run<'_>) -> Result<bool> {
        let id = plan.groups.id;
        if run.tables.0.contains_key(&id) {
            return Ok(true);
        }
        if !run.has_fixed_settings || !run.has_spent(id, plan.budget) {
            return Ok(false);
        }
        let Some(attempt) = run.begin_attempt(id) else { return Ok(false) };
        let table = Box::pin(LookupCursor::whole_table(&plan.groups, run)).await;
        Ok(run.end_attempt(attempt, table)?.is_some())
    }
}

impl Advance for DecorrelatedCursor<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            let Some(plan) = self.plan.take() else { return Ok(false) };
            if Self::has_groups(plan, run).await? {
                let found = LookupCursor::new(&plan.groups).advance(run).await?;
                return Ok(found || Cursor::new(&plan.empty).next(run).await?);
            }
            let rows_before = run.rows_examined;
            let found = Cursor::new(&plan.each).next(run).await?;
            run.count_run(plan.groups.id, plan.cost, rows_before);
            Ok(found)
        })
    }

    fn advance_now(&mut self, _: &mut Run<'_>) -> Result<Option<bool>> {
        Ok(self.plan.is_none().then_some(false))
    }
}
