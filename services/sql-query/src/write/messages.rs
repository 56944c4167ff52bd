//! Collects the rows of an INSERT into a topic, and hands them to the session in batches.

use resources::memory::Charge;
use sql_types::{Collation, Error, Kind, Result, Value};

use super::BATCH_ROWS;
use crate::exec::Run;
use crate::schema::{Table, TableKind};
use crate::topics::FIRST_FIELD;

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

/// Refuses a value for a field of a topic's schema if SQL would store its digits. Consumers would
/// read them as another time or number, since such fields are Avro's dates, times and decimals.
pub(super) fn check_field(table: &Table, at: usize, value: &Value) -> Result<()> {
    if !matches!(table.kind, TableKind::Topic { .. }) || at < FIRST_FIELD {
        return Ok(());
    }
    let (name, ty) = (&table.columns[at].name, &table.columns[at].ty);
    let why = match value {
        Value::Date(_) | Value::DateTime(_) | Value::Timestamp(_) | Value::Time(_)
            if ty.kind == Kind::BigInt =>
        {
            "an integer, not a date or a time; give it in the schema's unit, such as \
             UNIX_TIMESTAMP(NOW(3)) * 1000 for timestamp-millis"
        }
        Value::Int(_) | Value::UInt(_) | Value::Float(_) | Value::Double(_) | Value::Decimal(_)
            if ty.kind == Kind::LongText && ty.collation == Collation::Binary =>
        {
            "bytes, not a number; give a decimal as its unscaled value in two's complement"
        }
        _ => return Ok(()),
    };
    Err(Error::new(3819, format!("The row is refused: the field {name} takes {why}")))
}
