//! Gives an INSERT the rows of its query.
//!
//! MySQL writes each row before it reads the next, unless the query reads a table that the statement
//! changes. Only stored programs can tell: a function or a trigger sees the rows so far, and a
//! handler within one keeps them. Without programs, the query runs to its end first.

use bytes::Bytes;
use sql_types::Result;

use super::InsertPlan;
use super::insert::Inserter;
use super::messages::check_field;
use crate::exec::sorter::Sorter;
use crate::exec::{Cursor, Run};
use crate::ir::{Limit, Rows};
use crate::programs::TriggerEvent;
use crate::schema::TableKind;

impl InsertPlan {
    /// Inserts the rows within the limit, and returns how many the query has.
    pub(super) async fn feed_query(
        &self,
        inserter: &mut Inserter<'_>,
        (query, limit): (&Rows, Option<&Limit>),
        run: &mut Run<'_>,
    ) -> Result<u64> {
        let (mut cursor, mut waiting) = (Cursor::new(&query.node), Sorter::new(&run.memory, None));
        let (interleaves, mut number) = (self.interleaves(run), 0);
        let (wanted, mut found) = (run.positions(limit)?, 0);
        for (output, &at) in query.outputs.iter().zip(&self.columns) {
            if output.is_copied_date(&self.writer.table().columns[at].ty, run.cx) {
                inserter.copied.push(at);
            }
        }
        run.set_only_reads(!interleaves);
        while cursor.next(run).await? {
            found += 1;
            if !wanted.contains(&(found - 1)) {
                continue;
            }
            let mut values = run.evaluate_all(&query.outputs).await?;
            for ((value, output), &at) in values.iter_mut().zip(&query.outputs).zip(&self.columns) {
                check_field(self.writer.own().table(), at, value)?;
                *value = self.writer.own().recode(at, std::mem::take(value), output);
            }
            if interleaves {
                number += 1;
                inserter.push_values(&self.columns, values, number, run).await?;
            } else {
                waiting.push(Bytes::new(), values)?;
            }
        }
        run.set_only_reads(false);
        let mut waiting = waiting.finish()?;
        while let Some((_, values)) = waiting.next()? {
            number += 1;
            inserter.push_values(&self.columns, values, number, run).await?;
        }
        Ok(found)
    }

    fn interleaves(&self, run: &Run<'_>) -> bool {
        // Without programs, rows are written in batches. An upsert would then overwrite the slots
        // of the query with those of an earlier row.
        let may_be_handled = run.settings.enclosing.is_some() && self.upsert.is_none();
        let is_observed = self.writer.runs_programs(TriggerEvent::Insert) || may_be_handled;
        let is_stored = self.writer.own().table().kind == TableKind::Stored;
        is_observed && is_stored && !self.writer.changes_source
    }
}
