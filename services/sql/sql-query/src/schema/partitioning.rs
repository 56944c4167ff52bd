//! The definition of a table's partitions.

use serde::{Deserialize, Serialize};
use sql_types::Value;

use super::same_name;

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
