//! Says which partition a row is in.
//!
//! Partitions are not stored apart: a partitioned table has the same keys as any other. A row's
//! partition is computed from its values whenever that matters, which is when it is written, when a
//! statement names partitions, and when partitions are dropped or truncated.
//! `hash` has MySQL's arithmetic for HASH and KEY, and the binder makes the [`Partitioner`].

mod hash;

use std::collections::HashMap;
use std::sync::Arc;

use sql_types::{Context, Error, Result, SqlMode, Type, Value, convert, key, store};

use super::{Expr, Op, Slot};
use crate::schema::partitioning::{Bound, Method, Partitioning};
use crate::schema::{Column, Table};

/// Sorts after the key of every value.
const MAXVALUE_KEY: u8 = 0xFF;

/// A table's partitioning with its expression bound, and the partitions that a statement names.
pub struct Partitioner {
    table: Arc<Table>,
    method: Method,
    function: Option<Expr>,
    /// The positions of the columns that it reads.
    columns: Vec<usize>,
    /// For RANGE: the key of each partition's limit.
    limits: Vec<Vec<u8>>,
    /// For LIST: the partition of each key.
    members: HashMap<Vec<u8>, usize>,
    /// For each partition, whether the statement may use it.
    selected: Vec<bool>,
    cx: Context,
}

impl Partitioner {
    /// `columns` are those that `function` reads, or else those of COLUMNS or KEY.
    pub(crate) fn of(
        table: &Arc<Table>,
        definition: &Partitioning,
        function: Option<Expr>,
        columns: Vec<usize>,
    ) -> Result<Partitioner> {
        // A row's partition must not depend on the session.
        let cx = Context::new(0, 0);
        let (table, method) = (table.clone(), definition.method);
        let (limits, members) = Default::default();
        let selected = vec![true; definition.partitions.len()];
        let mut it =
            Partitioner { table, method, function, columns, limits, members, selected, cx };
        for (at, partition) in definition.partitions.iter().enumerate() {
            partition.values.iter().try_for_each(|tuple| it.add(at, &partition.name, tuple))?;
        }
        Ok(it)
    }

    /// Leaves out all but the named partitions.
    pub(crate) fn select(
        mut self,
        definition: &Partitioning,
        names: &[impl AsRef<str>],
    ) -> Result<Partitioner> {
        let table = &self.table;
        self.selected.fill(false);
        for name in names.iter().map(AsRef::as_ref) {
            sql_types::work::spend(definition.partitions.len())?;
            let message = || format!("Unknown partition '{name}' in table '{}'", table.name.name);
            self.selected
                [definition.position(name).ok_or_else(|| Error::new(1735, message()))?] = true;
        }
        let unhashable = self.unhashable_column().filter(|_| !self.selects_all());
        let Some(Column { name, ty, .. }) = unhashable else { return Ok(self) };
        Err(Error::unsupported(format!(
            "naming partitions of a table that is partitioned by KEY on the {} column {name}; \
             use a WHERE clause instead",
            ty.name()
        )))
    }

    /// Returns the positions of the columns that decide a row's partition.
    pub fn columns(&self) -> &[usize] {
        &self.columns
    }

    pub(crate) fn table(&self) -> &Table {
        &self.table
    }

    /// Returns whether no partition is left out.
    pub fn selects_all(&self) -> bool {
        !self.selected.contains(&false)
    }

    /// Returns whether a row is in one of the selected partitions.
    pub fn contains(&self, row: &[Value]) -> Result<bool> {
        self.contains_values(&self.values(row))
    }

    /// The same for the values of [`Partitioner::columns`].
    pub(crate) fn contains_values(&self, values: &[Value]) -> Result<bool> {
        Ok(self.unhashable_column().is_some()
            || self.find(values)?.is_some_and(|at| self.selected[at]))
    }

    /// Returns the position of a row's partition, if it has one and that is known.
    pub(crate) fn locate(&self, row: &[Value]) -> Result<Option<usize>> {
        if self.unhashable_column().is_some() { Ok(None) } else { self.find(&self.values(row)) }
    }

    /// Fails unless a row may be written.
    pub(crate) fn admit(&self, row: &[Value]) -> Result<()> {
        let values = self.values(row);
        if self.contains_values(&values)? {
            return Ok(());
        } else if self.find(&values)?.is_some() {
            return Err(Error::new(1748, "Found a row not matching the given partition set"));
        }
        let value = match self.compute(&values)? {
            Some(value) => value.to_sql(&self.cx),
            None => "from column_list".to_owned(),
        };
        Err(Error::new(1526, format!("Table has no partition for value {value}")))
    }

    /// Returns the key by which the limit of a RANGE partition is ordered.
    pub fn limit(&self, partition: usize) -> &[u8] {
        &self.limits[partition]
    }

    fn values(&self, row: &[Value]) -> Vec<Value> {
        self.columns.iter().map(|&at| row[at].clone()).collect()
    }

    fn types(&self) -> impl Iterator<Item = &Type> {
        let columns = if self.function.is_some() { &[] } else { &self.columns[..] };
        let columns = columns.iter().map(|&at| &self.table.columns[at].ty);
        self.function.iter().map(|function| &function.ty).chain(columns)
    }

    fn unhashable_column(&self) -> Option<&Column> {
        let is_key =
            self.function.is_none() && !matches!(self.method, Method::Range | Method::List);
        let mut columns = self.columns.iter().map(|&at| &self.table.columns[at]);
        columns.find(|column| is_key && !hash::knows(&column.ty))
    }

    fn compute(&self, values: &[Value]) -> Result<Option<Value>> {
        let Some(function) = &self.function else { return Ok(None) };
        let column = |slot| &values[self.columns.partition_point(|at| *at < slot)];
        compute(function, &column, &self.cx).map(Some)
    }

    fn find(&self, values: &[Value]) -> Result<Option<usize>> {
        let (computed, count) = (self.compute(values)?, self.selected.len());
        let values = if computed.is_some() { computed.as_slice() } else { values };
        let key = || {
            let mut key = Vec::new();
            values
                .iter()
                .zip(self.types())
                .for_each(|(it, ty)| key::encode(it, ty, false, None, &mut key));
            key
        };
        let hash = || match &computed {
            Some(value) => hash::of_integer(value, &self.cx),
            None => hash::of_columns(values.iter().zip(self.types()), &self.cx),
        };
        Ok(match self.method {
            Method::Range => {
                let key = key();
                Some(self.limits.partition_point(|limit| *limit <= key)).filter(|at| *at < count)
            }
            Method::List => self.members.get(&key()).copied(),
            Method::Hash => Some((hash()? % count as i64).unsigned_abs() as usize),
            Method::LinearHash => Some(hash::linear(hash()?, count)),
        })
    }

    /// Adds a limit or a member of the partition at a position.
    fn add(&mut self, at: usize, name: &str, tuple: &[Bound]) -> Result<()> {
        let mut key = Vec::new();
        for (bound, ty) in tuple.iter().zip(self.types()) {
            let Bound::Value(value) = bound else {
                key.push(MAXVALUE_KEY);
                break;
            };
            key::encode(&self.convert(value, ty, name)?, ty, false, None, &mut key);
        }
        sql_types::work::spend(100 + key.len())?;
        if self.method == Method::List {
            let message = "Multiple definition of same constant in list partitioning";
            return self.members.insert(key, at).map_or(Ok(()), |_| Err(Error::new(1495, message)));
        }
        match self.limits.last() {
            Some(last) if self.function.is_some() && last[..] == [MAXVALUE_KEY] => {
                Err(Error::new(1481, "MAXVALUE can only be used in last partition definition"))
            }
            Some(last) if *last >= key => {
                let message =
                    "VALUES LESS THAN value must be strictly increasing for each partition";
                Err(Error::new(1493, message))
            }
            _ => {
                self.limits.push(key);
                Ok(())
            }
        }
    }

    fn convert(&self, value: &Value, ty: &Type, partition: &str) -> Result<Value> {
        let is_integer = matches!(value, Value::Int(_) | Value::UInt(_));
        match value {
            Value::Null if self.method == Method::Range => {
                Err(Error::new(1566, "Not allowed to use NULL value in VALUES LESS THAN"))
            }
            Value::Null => Ok(Value::Null),
            _ if self.function.is_none() => {
                let mut cx = self.cx.quiet();
                (cx.strict, cx.mode) = (true, SqlMode::ALLOW_INVALID_DATES);
                let fits = if ty.is_integer() { is_integer } else { value.as_bytes().is_some() };
                let stored = store(value.clone(), ty, "", 1, &cx).ok().filter(|_| fits);
                stored.ok_or_else(|| Error::new(1654, "Partition column values of incorrect type"))
            }
            Value::Int(..0) if ty.unsigned => {
                Err(Error::new(1563, "Partition constant is out of partition function domain"))
            }
            _ if is_integer => Ok(value.clone()),
            _ => {
                let message =
                    format!("VALUES value for partition '{partition}' must have type INT");
                Err(Error::new(1697, message))
            }
        }
    }
}

pub(crate) fn compute<'v>(
    expr: &Expr,
    column: &dyn Fn(Slot) -> &'v Value,
    cx: &Context,
) -> Result<Value> {
    let argument = |at: usize| compute(&expr.args[at], column, cx);
    match &expr.op {
        Op::Slot(slot) => Ok(column(*slot).clone()),
        Op::Constant(value) => Ok(value.clone()),
        Op::Call(_, function) if function.deterministic => {
            function.call(&(0..expr.args.len()).map(argument).collect::<Result<Vec<_>>>()?, cx)
        }
        Op::Call(..) => Err(not_of_columns()),
        Op::Convert => convert(argument(0)?, &expr.ty, cx),
        Op::Retype => argument(0),
        _ => Err(not_allowed()),
    }
}

pub(crate) fn not_allowed() -> Error {
    Error::new(1564, "This partition function is not allowed")
}

pub(crate) fn not_of_columns() -> Error {
    let message = "Constant, random or timezone-dependent expressions in (sub)partitioning \
                   function are not allowed";
    Error::new(1486, message)
}
