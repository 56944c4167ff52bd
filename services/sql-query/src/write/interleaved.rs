//! Runs an INSERT … SELECT that writes each row before it reads the next.
//!
//! MySQL does so unless the query reads a table that the statement changes. Stored programs can
//! tell: a function or a trigger sees the rows so far, and a handler within one keeps them.

use sql_types::Result;

use super::insert::Inserter;
use super::{InsertPlan, NewRows};
use crate::exec::{Cursor, Run};
use crate::plan::Rows;
use crate::programs::TriggerEvent;
use crate::schema::TableKind;
use crate::session::Outcome;

impl InsertPlan {
    /// Returns the statement's query, if it has to run in this way.
    pub fn interleaved_query(&self, run: &Run<'_>) -> Option<&Rows> {
        let (NewRows::Query(query), writer) = (&self.rows, &self.writer) else { return None };
        // Without programs, rows are written in batches. An upsert would then overwrite the slots
        // of the query with those of an earlier row.
        let may_be_handled = run.settings.enclosing.is_some() && self.upsert.is_none();
        let is_observed = writer.runs_programs(TriggerEvent::Insert) || may_be_handled;
        let is_stored = writer.own().table().kind == TableKind::Stored;
        (is_observed && is_stored && !writer.changes_source).then_some(query)
    }

    pub async fn interleave(&self, query: &Rows, run: &mut Run<'_>) -> Result<Outcome> {
        let mut inserter = Inserter::new(&self.writer, self.on_duplicate, self.upsert.as_ref());
        let fed = self.feed_each(&mut inserter, query, run).await;
        let mut outcome = inserter.finish(fed, run).await?;
        // As for any INSERT … SELECT with an upsert or with triggers, no explicit id is reported.
        if self.upsert.is_some() || self.writer.fires(TriggerEvent::Insert) {
            outcome.insert_id = outcome.generated_id.unwrap_or(0);
        }
        Ok(outcome)
    }

    async fn feed_each(
        &self,
        inserter: &mut Inserter<'_>,
        query: &Rows,
        run: &mut Run<'_>,
    ) -> Result<()> {
        let (mut cursor, mut number) = (Cursor::new(&query.node), 0);
        while cursor.next(run).await? {
            let mut values = run.evaluate_all(&query.outputs).await?;
            for ((value, output), &at) in values.iter_mut().zip(&query.outputs).zip(&self.columns) {
                *value = self.writer.own().recode(at, std::mem::take(value), output);
            }
            number += 1;
            inserter.push_values(&self.columns, values, number, run).await?;
        }
        Ok(())
    }
}
