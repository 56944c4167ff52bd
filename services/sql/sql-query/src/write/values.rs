//! Makes complete and valid rows: conversions, defaults, generated columns and checks.

use std::borrow::Cow;

use bytes::Bytes;
use sql_types::{Error, Kind, Level, Result, Value, recode, store};

use super::{Assignment, StoredRow, Target};
use crate::exec::Run;
use crate::indexed::{entry_context, has_default_settings};
use crate::ir::{Expr, Slot};
use crate::layout::Entry;
use crate::schema::ColumnDefault;
use crate::values::without_padding;

/// The place of a row in its statement.
#[derive(Clone, Copy)]
pub(super) struct Place {
    /// Counted from 1, for messages.
    pub number: u64,
    /// Whether NULL in a NOT NULL column is an error even without strict mode, as it is for an
    /// INSERT of one row.
    pub refuses_null: bool,
}

impl Target {
    pub(super) fn decode(&self, key: Bytes, data: &Bytes, run: &mut Run<'_>) -> Result<StoredRow> {
        let mut values = vec![Value::Null; self.table().columns.len()];
        self.decoder.decode(data, &mut values)?;
        run.regenerate(&mut values, &self.virtuals)?;
        Ok(StoredRow { key, values })
    }

    /// Returns the row with the values that its [index entries](crate::indexed) hold.
    pub(super) fn indexed<'v>(
        &self,
        row: &'v [Value],
        run: &mut Run<'_>,
    ) -> Result<Cow<'v, [Value]>> {
        let mut row = Cow::Borrowed(row);
        if self.indexes_virtuals && !has_default_settings(run.cx) {
            run.generate_under(entry_context(run.cx), row.to_mut(), &self.virtuals)?;
        }
        Ok(row)
    }

    /// Returns the entries of rows in one secondary index.
    pub(super) fn entries(
        &self,
        index: usize,
        rows: &[StoredRow],
        run: &mut Run<'_>,
    ) -> Result<Vec<Entry>> {
        let entry = |row: &StoredRow| {
            Ok(self.layout.entry(index, &row.key, &self.indexed(&row.values, run)?))
        };
        rows.iter().map(entry).collect()
    }

    /// Converts a value for a column. NULL passes.
    pub(super) fn convert(
        &self,
        at: usize,
        value: Value,
        place: Place,
        run: &Run<'_>,
    ) -> Result<Value> {
        if self.unconverted.contains(&at) {
            return Ok(value);
        }
        let column = &self.table().columns[at];
        Ok(match store(value, &column.ty, &column.name, place.number, run.cx)? {
            // The sum of both zeros is the positive one.
            Value::Float(number) if run.settings.stores_positive_zero => Value::Float(number + 0.0),
            Value::Double(number) if run.settings.stores_positive_zero => {
                Value::Double(number + 0.0)
            }
            value => value,
        })
    }

    /// Converts the value of `expr` for a column.
    pub(super) fn convert_from(
        &self,
        at: usize,
        (value, expr): (Value, &Expr),
        place: Place,
        run: &Run<'_>,
    ) -> Result<Value> {
        if expr.is_copied_date(&self.table().columns[at].ty, run.cx) {
            return Ok(value);
        }
        self.convert(at, self.recode(at, value, expr), place, run)
    }

    /// Converts the values of `columns`, and puts them at their positions. The `copied` columns take
    /// theirs as they are.
    pub(super) fn convert_row(
        &self,
        columns: &[usize],
        values: Vec<Value>,
        copied: &[usize],
        place: Place,
        run: &Run<'_>,
    ) -> Result<Vec<Option<Value>>> {
        let mut given = vec![None; self.table().columns.len()];
        for (value, &at) in values.into_iter().zip(columns) {
            given[at] = Some(match copied.contains(&at) {
                true => value,
                false => self.convert(at, value, place, run)?,
            });
        }
        Ok(given)
    }

    /// Prepares the value of `expr` for a column of another type.
    pub(super) fn recode(&self, at: usize, value: Value, expr: &Expr) -> Value {
        recode(without_padding(value, &expr.ty), &expr.ty, &self.table().columns[at].ty)
    }

    pub(super) fn reject_null(
        &self,
        at: usize,
        value: Value,
        place: Place,
        run: &Run<'_>,
    ) -> Result<Value> {
        let column = &self.table().columns[at];
        if !value.is_null() || column.ty.nullable {
            return Ok(value);
        }
        if column.ty.is_spatial() {
            // No value can stand in for a geometry.
            return Err(Error::new(3673, Error::null_in_column(&column.name).message));
        } else if place.refuses_null {
            return Err(Error::null_in_column(&column.name));
        }
        run.cx.warn(Error::null_in_column(&column.name))?;
        Ok(column.ty.in_place_of_null())
    }

    /// Returns the default of a column that is not an expression.
    pub(super) fn constant_default(&self, at: usize, run: &Run<'_>) -> Option<Value> {
        let column = &self.table().columns[at];
        match &column.default {
            Some(ColumnDefault::Value(value)) => Some(value.clone()),
            Some(ColumnDefault::Now) => self.now(at, run).ok(),
            Some(ColumnDefault::Expression(_)) => None,
            None if column.ty.nullable || column.generated.is_some() => Some(Value::Null),
            None if column.auto_increment.is_some() => Some(Value::Null),
            None => (column.ty.kind == Kind::Enum).then(|| column.ty.zero()),
        }
    }

    fn now(&self, at: usize, run: &Run<'_>) -> Result<Value> {
        let column = &self.table().columns[at];
        store(run.cx.now(column.ty.scale), &column.ty, &column.name, 1, run.cx)
    }

    pub(super) async fn default(
        &self,
        at: usize,
        row: &mut Vec<Value>,
        place: Place,
        run: &mut Run<'_>,
    ) -> Result<Value> {
        if let Some(expr) = &self.defaults[at] {
            let value = run.evaluate_on(row, expr).await?;
            let value = self.convert_from(at, (value, expr), place, run)?;
            return self.reject_null(at, value, place, run);
        }
        if let Some(value) = self.constant_default(at, run) {
            return Ok(value);
        }
        let column = &self.table().columns[at];
        if column.ty.is_spatial() {
            return Err(Error::no_default(&column.name));
        }
        run.cx.warn(Error::no_default(&column.name))?;
        Ok(column.ty.zero())
    }

    /// Completes a new row from converted values. An AUTO_INCREMENT column may still be NULL.
    pub(super) async fn complete(
        &self,
        given: Vec<Option<Value>>,
        place: Place,
        run: &mut Run<'_>,
    ) -> Result<Vec<Value>> {
        let columns = &self.table().columns;
        let (mut row, mut missing) = (Vec::with_capacity(columns.len()), Vec::new());
        for (at, (value, column)) in given.into_iter().zip(columns).enumerate() {
            row.push(match value {
                Some(value) if column.auto_increment.is_some() || column.generated.is_some() => {
                    value
                }
                Some(value) => self.reject_null(at, value, place, run)?,
                None => {
                    missing.push(at);
                    Value::Null
                }
            });
        }
        // An expression may read the other columns, so it comes after the constants.
        missing.sort_by_key(|&at| self.defaults[at].is_some());
        for at in missing {
            row[at] = self.default(at, &mut row, place, run).await?;
        }
        self.generate(&mut row, place, run)?;
        Ok(row)
    }

    pub(super) fn generate(
        &self,
        row: &mut Vec<Value>,
        place: Place,
        run: &mut Run<'_>,
    ) -> Result<()> {
        for (at, expr) in &self.generated {
            let value = run.compute_on(row, expr)?;
            row[*at] = self.reject_null(*at, value, place, run)?;
        }
        Ok(())
    }

    /// Computes only the columns that read the `changed` ones. A cascade keeps the other stored
    /// values, which may come from another time zone or server.
    pub(super) fn generate_affected(
        &self,
        row: &mut Vec<Value>,
        mut changed: Vec<usize>,
        place: Place,
        run: &mut Run<'_>,
    ) -> Result<()> {
        for (at, expr) in &self.generated {
            if changed.contains(at) || expr.reads(|slot| changed.contains(&slot)) {
                let value = run.compute_on(row, expr)?;
                row[*at] = self.reject_null(*at, value, place, run)?;
                changed.push(*at);
            }
        }
        Ok(())
    }

    pub(super) fn check(&self, row: &mut Vec<Value>, run: &mut Run<'_>) -> Result<()> {
        for (name, condition) in &self.checks {
            if run.compute_on(row, condition)?.truth(run.cx)? == Some(false) {
                return Err(Error::new(3819, format!("Check constraint '{name}' is violated.")));
            }
        }
        Ok(())
    }

    /// Fails unless a new row has a partition that the statement may write.
    pub(super) fn check_partition(&self, row: &[Value]) -> Result<()> {
        self.partitions.as_ref().map_or(Ok(()), |partitions| partitions.admit(row))
    }

    /// Applies assignments to the row in the slots from `first` on. Each sees the earlier ones.
    pub(super) async fn assign(
        &self,
        assignments: &[Assignment],
        first: Slot,
        place: Place,
        run: &mut Run<'_>,
    ) -> Result<Vec<Value>> {
        let slots = first..first + self.table().columns.len();
        let may_search = |it: &Assignment| it.value.as_ref().is_some_and(|value| value.waits);
        if assignments.iter().skip(1).any(may_search) {
            run.old_row = Some((first, run.slots[slots.clone()].to_vec()));
        }
        for Assignment { column, value } in assignments {
            let value = match value {
                // `SET d = d` keeps any date in every mode.
                Some(expr)
                    if expr.ty.has_date()
                        && run.cx.replicates.is_none()
                        && expr.as_slot() == Some(first + column) =>
                {
                    continue;
                }
                Some(expr) => {
                    let value = run.evaluate(expr).await?;
                    match self.convert_from(*column, (value, expr), place, run)? {
                        value if self.defers_nulls => value,
                        value => self.reject_null(*column, value, place, run)?,
                    }
                }
                None if self.table().columns[*column].auto_increment.is_some() => {
                    self.table().columns[*column].ty.zero()
                }
                None => {
                    let mut row = run.slots[slots.clone()].to_vec();
                    self.default(*column, &mut row, place, run).await?
                }
            };
            run.slots[first + column] = value;
        }
        run.old_row = None;
        Ok(run.slots[slots].to_vec())
    }

    /// Completes and checks an updated row. Returns `None` if it equals the old one.
    pub(super) fn complete_update(
        &self,
        old: &[Value],
        mut new: Vec<Value>,
        place: Place,
        run: &mut Run<'_>,
    ) -> Result<Option<Vec<Value>>> {
        if !self.differs(old, &new) {
            return Ok(None);
        }
        self.generate(&mut new, place, run)?;
        self.check(&mut new, run)?;
        Ok(Some(new))
    }

    /// Returns whether two rows differ in a column that is not generated. As in MySQL, a NULL that a
    /// trigger has yet to replace counts as the zero of its type, unless a generated column reads it.
    pub(super) fn differs(&self, old: &[Value], new: &[Value]) -> bool {
        let mut columns = self.table().columns.iter().enumerate();
        columns.any(|(at, column)| {
            let is_zero = self.defers_nulls
                && new[at].is_null()
                && !column.ty.nullable
                && !self.generated.iter().any(|(_, expr)| expr.reads(|slot| slot == at));
            let new = if is_zero { &column.ty.in_place_of_null() } else { &new[at] };
            column.generated.is_none() && !is_identical(&old[at], new)
        })
    }

    /// If a row has changed, sets its unassigned columns with ON UPDATE CURRENT_TIMESTAMP.
    pub(super) fn stamp(
        &self,
        (old, new): (&[Value], &mut [Value]),
        assignments: &[Assignment],
        run: &Run<'_>,
    ) -> Result<()> {
        if !self.differs(old, new) {
            return Ok(());
        }
        for (at, column) in self.table().columns.iter().enumerate() {
            if column.on_update_now && assignments.iter().all(|given| given.column != at) {
                new[at] = self.now(at, run)?;
            }
        }
        Ok(())
    }
}

/// Like `==`, except that 0 is not -0.
pub(super) fn is_identical(one: &Value, other: &Value) -> bool {
    match (one, other) {
        (Value::Float(one), Value::Float(other)) => one.to_bits() == other.to_bits(),
        (Value::Double(one), Value::Double(other)) => one.to_bits() == other.to_bits(),
        _ => one == other,
    }
}

/// With IGNORE, turns the violation of a constraint into a warning and `None`.
pub(super) fn forgive<T>(result: Result<T>, ignore: bool, run: &Run<'_>) -> Result<Option<T>> {
    match result {
        Err(error)
            if ignore && matches!(error.code, 1062 | 1369 | 1451 | 1452 | 1526 | 1748 | 3819) =>
        {
            run.cx.record(Level::Warning, error);
            Ok(None)
        }
        other => other.map(Some),
    }
}
