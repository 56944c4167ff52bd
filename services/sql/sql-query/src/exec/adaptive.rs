//! Decides between the two plans of a subquery or a derived table while the statement runs.
//!
//! One plan serves a single outer row, and the other all of them. The first runs until it has cost
//! its budget. A plan that reads rows which the statement as written might never reach is only an
//! *attempt*: if it raises a warning or an error, it is given up without a trace.

use sql_types::Result;

use super::cursor::{Advance, Cursor, Next};
use super::lookup::LookupCursor;
use super::run::Run;
use crate::ir::Decorrelated;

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
