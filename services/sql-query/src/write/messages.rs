//! Collects the rows of an INSERT into a topic, and hands them to the session in batches.

use resources::memory::Charge;
use sql_types::{Result, Value};

use super::BATCH_ROWS;
use crate::exec::Run;
use crate::schema::Table;

/// What a message takes in a transaction beyond its values.
const MESSAGE_BYTES: usize = 256;

#[derive(Default)]
pub(super) struct Messages {
    rows: Vec<Vec<Option<Value>>>,
    /// For all rows so far, which stay in the transaction.
    charge: Charge,
}

impl Messages {
    pub async fn push(
        &mut self,
        table: &Table,
        row: Vec<Option<Value>>,
        run: &mut Run<'_>,
    ) -> Result<()> {
        let bytes = MESSAGE_BYTES + row.iter().flatten().map(Value::size).sum::<usize>();
        sql_types::work::spend(bytes)?;
        self.charge.grow(bytes)?;
        run.session.count_change(run.transaction);
        run.pause().await?;
        self.rows.push(row);
        if self.rows.len() >= BATCH_ROWS { self.flush(table, run).await } else { Ok(()) }
    }

    pub async fn flush(&mut self, table: &Table, run: &mut Run<'_>) -> Result<()> {
        if self.rows.is_empty() {
            return Ok(());
        }
        let (topics, rows) = (run.session.topics()?, std::mem::take(&mut self.rows));
        topics.produce(run.transaction, table, rows, run.cx).await
    }
}
