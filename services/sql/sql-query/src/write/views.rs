//! Writes through views. WITH CHECK OPTION, a row that is written must be visible in the view.
//! With or without it, so must a row that REPLACE deletes.

use sql_types::{Error, Result, Value};

use super::TableWriter;
use super::values::forgive;
use crate::exec::Run;
use crate::ir::ViewCheck;
use crate::schema::TableName;

impl TableWriter {
    /// Returns false for a row that is left out because of IGNORE.
    pub(super) async fn passes_views(
        &self,
        row: &[Value],
        ignore: bool,
        run: &mut Run<'_>,
    ) -> Result<bool> {
        for check in &self.view_checks {
            if !check.shows(row, run).await? {
                let TableName { database, name } = &check.view;
                let message = format!("CHECK OPTION failed '{database}.{name}'");
                return forgive::<()>(Err(Error::new(1369, message)), ignore, run).map(|_| false);
            }
        }
        Ok(true)
    }

    /// Fails if a REPLACE would delete a row that its view hides.
    pub(super) async fn check_replaceable(&self, row: &[Value], run: &mut Run<'_>) -> Result<()> {
        if let Some(check) = &self.replaceable
            && !check.shows(row, run).await?
        {
            let message = "REPLACE cannot be executed as it requires deleting rows that are not \
                           in the view";
            return Err(Error::new(3059, message));
        }
        Ok(())
    }
}

impl ViewCheck {
    async fn shows(&self, row: &[Value], run: &mut Run<'_>) -> Result<bool> {
        let before = run.slots[self.first..self.first + row.len()].to_vec();
        run.fill(self.first, row.iter().cloned());
        let holds = Box::pin(run.holds(&self.condition)).await;
        run.fill(self.first, before);
        holds
    }
}
