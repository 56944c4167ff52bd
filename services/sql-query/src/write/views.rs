//! WITH CHECK OPTION: a row that is written through a view must be visible in it.

use sql_types::{Error, Result, Value};

use super::TableWriter;
use super::values::forgive;
use crate::exec::Run;
use crate::expr::{Expr, Slot};
use crate::schema::TableName;

#[derive(Clone)]
pub(crate) struct ViewCheck {
    pub view: TableName,
    /// The slot of the first column of the view's table.
    pub first: Slot,
    /// The view's condition, with those of the views that it is made of.
    pub condition: Expr,
}

impl TableWriter {
    /// Returns false for a row that is left out because of IGNORE.
    pub(super) async fn passes_views(
        &self,
        row: &[Value],
        ignore: bool,
        run: &mut Run<'_>,
    ) -> Result<bool> {
        for ViewCheck { view, first, condition } in &self.view_checks {
            let before = run.slots[*first..first + row.len()].to_vec();
            run.fill(*first, row.iter().cloned());
            let holds = Box::pin(run.evaluate(condition)).await?.truth(run.cx)? == Some(true);
            run.fill(*first, before);
            if !holds {
                let message = format!("CHECK OPTION failed '{}.{}'", view.database, view.name);
                return forgive::<()>(Err(Error::new(1369, message)), ignore, run).map(|_| false);
            }
        }
        Ok(true)
    }
}
