//! Collects the rows of an INSERT into a topic, and hands them to the session in batches.

use resources::memory::Charge;
use sql_types::{Collation, Error, Kind, Result, Value};

use super::BATCH_ROWS;
use crate::exec::Run;
use crate::schema::{Table, TableKind};
use crate::topics::{DECIMAL_FIELD, FIRST_FIELD};

/// What a message takes in a transaction beyond its values.
const MESSAGE_BYTES: usize = 256;
const NOT_A_NUMBER: &str = "bytes, not a number; give a decimal as a binary string with its unscaled \
                            value in two's complement, such as x'04d2' for 1234";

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

/// Whether one of these columns is a field of a topic's schema.
fn has_field(table: &Table, columns: &[usize]) -> bool {
    matches!(table.kind, TableKind::Topic { .. }) && columns.iter().any(|at| *at >= FIRST_FIELD)
}

/// Ends a row for a topic before the fields, unless the statement names one of them.
pub(super) fn trim_fields(table: &Table, named: &[usize], row: &mut Vec<Option<Value>>) {
    if matches!(table.kind, TableKind::Topic { .. }) && !has_field(table, named) {
        row.truncate(FIRST_FIELD);
    }
}

/// Converts values for some columns. With a field among them it is strict, whatever IGNORE and
/// `sql_mode` say, because consumers do not see warnings.
pub(super) fn convert_for<T>(
    (table, columns): (&Table, &[usize]),
    run: &mut Run<'_>,
    convert: impl FnOnce(&Run<'_>) -> Result<T>,
) -> Result<T> {
    let was_strict = run.cx.strict;
    run.cx.strict |= has_field(table, columns);
    let converted = convert(run);
    run.cx.strict = was_strict;
    converted
}

/// Refuses a value for a field of a topic's schema if SQL would store its digits. Consumers would
/// read them as another time or number, since such fields are Avro's dates, times and decimals.
pub(super) fn check_field(table: &Table, at: usize, value: &Value) -> Result<()> {
    if !has_field(table, &[at]) {
        return Ok(());
    }
    let (name, ty) = (&table.columns[at].name, &table.columns[at].ty);
    let scalar = if let Value::Json(json) = value { json.to_scalar() } else { None };
    let why = match (value, scalar.as_ref().unwrap_or(value)) {
        (_, Value::Date(_) | Value::DateTime(_) | Value::Timestamp(_) | Value::Time(_))
            if matches!(ty.kind, Kind::BigInt | Kind::Double) =>
        {
            "a number, not a date or a time; give it in the schema's unit, such as \
             UNIX_TIMESTAMP(NOW(3)) * 1000 for timestamp-millis"
        }
        (
            Value::Int(_) | Value::UInt(_) | Value::Float(_) | Value::Double(_) | Value::Decimal(_),
            _,
        ) if [Kind::LongText, DECIMAL_FIELD].contains(&ty.kind)
            && ty.collation == Collation::Binary =>
        {
            NOT_A_NUMBER
        }
        _ if ty.kind == DECIMAL_FIELD && !may_be_bytes(value) => NOT_A_NUMBER,
        _ => return Ok(()),
    };
    Err(Error::new(3819, format!("The row is refused: the field {name} takes {why}")))
}

/// Some drivers send bytes as a text, and many send the digits of a decimal in the same way.
fn may_be_bytes(value: &Value) -> bool {
    let Value::Text(text) = value else {
        return matches!(value, Value::Null | Value::Binary(_) | Value::Bits(_));
    };
    let is_numeral = text.iter().any(u8::is_ascii_digit)
        && text.iter().all(|it| it.is_ascii_digit() || b" +-.,:eE$".contains(it));
    !is_numeral && !str::from_utf8(text).is_ok_and(|text| text.parse::<f64>().is_ok())
}
