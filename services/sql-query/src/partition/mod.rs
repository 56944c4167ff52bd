//! Says which partition a row is in.
//!
//! Partitions are not stored apart: a partitioned table has the same keys as any other. A row's
//! partition is computed from its values whenever that matters, which is when it is written, when a
//! statement names partitions, and when partitions are dropped or truncated.
//!
//! | module | what it does |
//! | --- | --- |
//! | `function` | checks and computes the expression of RANGE, LIST and HASH |
//! | `hash` | has MySQL's arithmetic for HASH and KEY |

mod function;
mod hash;

use std::collections::HashMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sql_types::{Context, Error, Kind, Result, SqlMode, Type, Value, key, store};

use crate::bind::row::generated_columns;
use crate::expr::{Expr, slots_of};
use crate::indexed::{differing_columns, outside_utc};
use crate::schema::{Column, Table, same_name};

pub use function::{check_bound, check_function, constant};

/// Sorts after the key of every value.
const MAXVALUE_KEY: u8 = 0xFF;

/// The PARTITION BY clause of a table.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Partitioning {
    /// How a value chooses a partition.
    pub method: Method,
    /// Where that value comes from.
    pub source: Source,
    /// The partitions, of which there is at least one.
    pub partitions: Vec<Partition>,
    /// How much the statement has said about them.
    pub listing: Listing,
}

/// How a value chooses a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Method {
    /// RANGE or RANGE COLUMNS.
    Range,
    /// LIST or LIST COLUMNS.
    List,
    /// HASH of an expression, or KEY of columns.
    Hash,
    /// LINEAR HASH or LINEAR KEY.
    LinearHash,
}

/// What decides the partition of a row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Source {
    /// The SQL text of an integer expression.
    Expression(String),
    /// The names of columns. `KEY ()` has none, and means those of the primary key.
    Columns(Vec<String>),
}

/// How SHOW CREATE TABLE prints the partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Listing {
    /// Not at all, since there is only the default one.
    Omitted,
    /// As `PARTITIONS n`.
    Counted,
    /// One by one.
    Named,
}

/// One partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Partition {
    /// Its name, which is compared without regard to case.
    pub name: String,
    /// The one tuple of VALUES LESS THAN, or those of VALUES IN.
    pub values: Vec<Vec<Bound>>,
    /// The COMMENT option.
    pub comment: String,
}

/// A value in the definition of a partition.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Bound {
    /// A constant as it was written, before it is converted to its column's type.
    Value(Value),
    /// MAXVALUE.
    Max,
}

impl Partitioning {
    /// Returns the position of the partition with this name.
    pub fn position(&self, name: &str) -> Option<usize> {
        self.partitions.iter().position(|partition| same_name(&partition.name, name))
    }

    /// Returns whether every value has a partition, because it is hashed.
    pub fn is_hashed(&self) -> bool {
        matches!(self.method, Method::Hash | Method::LinearHash)
    }
}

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
    /// Returns `None` for a table without partitions, and MySQL's error for a wrong definition.
    pub fn new(table: &Arc<Table>) -> Result<Option<Partitioner>> {
        let Some(definition) = &table.partitioning else { return Ok(None) };
        // A row's partition must not depend on the session.
        let cx = Context::new(0, 0);
        let (function, columns) = match &definition.source {
            Source::Expression(sql) => {
                let function = function::bind(sql, table, &cx)?;
                let columns = slots_of([&function]);
                (Some(function), columns)
            }
            Source::Columns(names) => (None, columns(table, names, definition.is_hashed())?),
        };
        check_zone(table, &columns)?;
        let (table, method) = (table.clone(), definition.method);
        let (limits, members) = Default::default();
        let selected = vec![true; definition.partitions.len()];
        let mut it =
            Partitioner { table, method, function, columns, limits, members, selected, cx };
        for (at, partition) in definition.partitions.iter().enumerate() {
            partition.values.iter().try_for_each(|tuple| it.add(at, &partition.name, tuple))?;
        }
        Ok(Some(it))
    }

    /// Returns a partitioner for only the named partitions of a table.
    pub fn selecting(table: &Arc<Table>, names: &[impl AsRef<str>]) -> Result<Partitioner> {
        let (Some(definition), Some(mut it)) = (&table.partitioning, Partitioner::new(table)?)
        else {
            return Err(Error::new(1747, "PARTITION () clause on non partitioned table"));
        };
        it.selected.fill(false);
        for name in names.iter().map(AsRef::as_ref) {
            sql_types::work::spend(definition.partitions.len())?;
            let message = || format!("Unknown partition '{name}' in table '{}'", table.name.name);
            it.selected[definition.position(name).ok_or_else(|| Error::new(1735, message()))?] =
                true;
        }
        match it.unhashable_column() {
            Some(Column { name, ty, .. }) if !it.selects_all() => Err(Error::unsupported(format!(
                "naming partitions of a table that is partitioned by KEY on the {} column {name}; \
                 use a WHERE clause instead",
                ty.name()
            ))),
            _ => Ok(it),
        }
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
        function::compute(function, &column, &self.cx).map(Some)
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

/// Refuses a virtual column that would put a row into another partition for each time zone.
fn check_zone(table: &Arc<Table>, columns: &[usize]) -> Result<()> {
    if !columns.iter().any(|&at| table.columns[at].is_virtual()) {
        return Ok(());
    }
    let abroad = outside_utc();
    let differing = differing_columns(&generated_columns(table, &abroad, true)?, &abroad);
    let Some(&at) = columns.iter().find(|&at| differing.contains(at)) else { return Ok(()) };
    Err(Error::unsupported(format!(
        "partitioning by the virtual column {}, which may depend on the time zone; make it STORED",
        table.columns[at].name
    )))
}

/// Returns the positions of the columns of COLUMNS or KEY.
fn columns(table: &Table, names: &[String], is_key: bool) -> Result<Vec<usize>> {
    let missing =
        || Error::new(1488, "Field in list of fields for partition function not found in table");
    let positions = names.iter().map(|name| table.column_named(name).ok_or_else(missing));
    let mut positions = positions.collect::<Result<Vec<usize>>>()?;
    if names.is_empty() {
        let is_whole = |it: &crate::schema::IndexPart| {
            it.prefix.is_none() && !table.columns[table.position(it.column)].ty.nullable
        };
        let unique = || table.indexes.iter().find(|it| it.unique && it.parts.iter().all(is_whole));
        let key = table.primary_key().or_else(unique).ok_or_else(missing)?;
        positions.extend(key.parts.iter().map(|part| table.position(part.column)));
    }
    if is_key {
        // MySQL hashes the columns in the table's order, however they are listed.
        positions.sort_unstable();
    }
    for Column { name, ty, .. } in positions.iter().map(|&at| &table.columns[at]) {
        let is_ordered = matches!(
            ty.kind,
            Kind::Char | Kind::VarChar | Kind::Date | Kind::DateTime | Kind::Time
        );
        if ty.is_blob() || ty.kind == Kind::Json {
            return Err(Error::new(1502, "A BLOB field is not allowed in partition function"));
        } else if !(is_key || is_ordered || ty.is_integer()) {
            return Err(function::wrong_column_type(name));
        }
    }
    Ok(positions)
}
