//! JSON_TABLE. The rows of one document are computed together.

use sql_types::{Error, Json, Kind, Result, Value, store, work};

use super::cursor::{Advance, Next};
use super::memory::{Reservation, row_bytes};
use super::run::{Run, VALUE_WORK};
use crate::ir::{JsonColumn, JsonContent, JsonRows, JsonTable};

pub(super) struct JsonCursor<'p> {
    pub table: &'p JsonTable,
    pub rows: Option<(std::vec::IntoIter<Vec<Value>>, Reservation)>,
}

impl Advance for JsonCursor<'_> {
    fn advance<'a>(&'a mut self, run: &'a mut Run<'_>) -> Next<'a> {
        Box::pin(async move {
            let table = self.table;
            if self.rows.is_none() {
                let document = run.evaluate(&table.document).await?;
                let mut expansion =
                    Expansion { table, rows: Vec::new(), bytes: run.memory.reserve() };
                let outer = vec![Value::Null; table.slots.len()];
                expansion.expand(&table.rows, &document, &outer, run)?;
                self.rows = Some((expansion.rows.into_iter(), expansion.bytes));
            }
            let row = self.rows.as_mut().and_then(|(rows, _)| rows.next());
            Ok(row.map(|row| run.fill(table.slots.start, row)).is_some())
        })
    }
}

struct Expansion<'p> {
    table: &'p JsonTable,
    rows: Vec<Vec<Value>>,
    bytes: Reservation,
}

impl Expansion<'_> {
    /// Adds a row for each match of a path. `outer` has the columns of the enclosing paths.
    fn expand(
        &mut self,
        rows: &JsonRows,
        document: &Value,
        outer: &[Value],
        run: &Run<'_>,
    ) -> Result<()> {
        for (ordinal, element) in (1..).zip(self.matches(document, &rows.path, run)?) {
            let (element, mut row) = (Value::from(element), outer.to_vec());
            for column in &rows.columns {
                row[column.slot - self.table.slots.start] =
                    self.value(column, &element, ordinal, run)?;
            }
            work::spend(VALUE_WORK * row.len())?;
            let count = self.rows.len();
            rows.nested.iter().try_for_each(|nested| self.expand(nested, &element, &row, run))?;
            if self.rows.len() == count {
                self.bytes.require(row_bytes(&[], &row), "JSON_TABLE")?;
                self.rows.push(row);
            }
        }
        Ok(())
    }

    fn value(
        &self,
        column: &JsonColumn,
        element: &Value,
        ordinal: u64,
        run: &Run<'_>,
    ) -> Result<Value> {
        let JsonColumn { name, ty, .. } = column;
        let convert = |value: Value| store(value, ty, name, ordinal, &run.cx.quiet_and_strict());
        let from_json = |json: Json| match json {
            _ if ty.kind == Kind::Json => Ok(Value::from(json)),
            Json::Null => Ok(Value::Null),
            Json::String(text) => convert(Value::from(text)),
            Json::Array(_) | Json::Object(_) => Err(not_scalar(name)),
            scalar => convert(Value::from(scalar)),
        };
        let fall_back = |fallback: &Option<Value>, error: Error| match fallback {
            _ if error.is_interruption() => Err(error),
            Some(Value::Json(json)) => from_json(Json::clone(json)),
            Some(_) => Ok(Value::Null),
            None => Err(error),
        };
        match &column.content {
            JsonContent::Ordinal => Ok(Value::UInt(ordinal)),
            JsonContent::Exists(path) => {
                convert(Value::from(!self.matches(element, path, run)?.is_empty()))
            }
            JsonContent::Value { path, on_empty, on_error } => {
                let mut found = self.matches(element, path, run)?;
                let json = match found.len() {
                    0 => {
                        let message = format!("Missing value for JSON_TABLE column '{name}'");
                        return fall_back(on_empty, Error::new(3665, message));
                    }
                    1 => found.remove(0),
                    _ => Json::Array(found),
                };
                from_json(json).or_else(|error| fall_back(on_error, error))
            }
        }
    }

    fn matches(&self, document: &Value, path: &str, run: &Run<'_>) -> Result<Vec<Json>> {
        let found = self.table.extract.call(&[document.clone(), Value::from(path)], run.cx)?;
        let Value::Json(found) = found else { return Ok(Vec::new()) };
        // JSON_EXTRACT wraps the matches in an array if the path could have several.
        let mut unquoted = path.split('"').step_by(2);
        let wrapped = unquoted.any(|part| part.contains('*') || part.contains(" to "));
        Ok(match std::sync::Arc::unwrap_or_clone(found) {
            Json::Array(elements) if wrapped => elements,
            one => vec![one],
        })
    }
}

fn not_scalar(column: &str) -> Error {
    let message =
        format!("Can't store an array or an object in the scalar column '{column}' of JSON_TABLE");
    Error::new(3666, message)
}
