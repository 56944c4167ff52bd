//! What statements need from the tables of topics and of consumers' offsets.
//!
//! A table of the kind [`Topic`](crate::schema::TableKind::Topic) has no keys in the store. Its rows
//! come from [`Topics::read`], and an INSERT hands its rows to [`Topics::produce`]. The table of
//! offsets is stored like any other, but each change is reported, and a user sees only some rows.

use futures_util::future::BoxFuture;
use sql_store::Transaction;
use sql_types::{Context, Kind, Result, Value};

use crate::schema::Table;

/// The function of the session that tells whether its user may use a group. No text can name it.
pub const MAY_USE_GROUP: &str = "may use group";
/// The positions of the columns of a topic whose conditions narrow what is read.
pub const PARTITION: usize = 0;
/// See [`PARTITION`].
pub const OFFSET: usize = 1;
/// See [`PARTITION`].
pub const TIMESTAMP: usize = 2;
/// The position of `next_offset` in the table of offsets, behind the columns of its key.
pub const NEXT_OFFSET: usize = 3;
/// The position of the first column that is a field of the topic's schema.
pub const FIRST_FIELD: usize = 6;
/// The type of a field that holds a decimal's unscaled value as bytes. No other field has it.
pub const DECIMAL_FIELD: Kind = Kind::Text;

/// The topics and groups, as one user reaches them.
pub trait Topics: Send + Sync {
    /// Begins to read a topic. `wanted` says for each column whether its values are used.
    fn read<'a>(
        &'a self,
        transaction: &'a Transaction,
        table: &'a Table,
        request: (Vec<(usize, Narrowing<Value>)>, &'a [bool]),
        cx: &'a mut Context,
    ) -> BoxFuture<'a, Result<Box<dyn TopicRows>>>;

    /// Sends rows as messages if the transaction commits. A column that the statement has left out,
    /// or given as DEFAULT, is `None`. If it names no field of the schema, rows end before those.
    fn produce<'a>(
        &'a self,
        transaction: &'a Transaction,
        table: &'a Table,
        rows: Vec<Vec<Option<Value>>>,
        cx: &'a mut Context,
    ) -> BoxFuture<'a, Result<()>>;

    /// Fails unless the user may use the group of a row of the offsets.
    fn authorize_offset(&self, row: &[Value]) -> Result<()>;

    /// Fails if the stored row of the offsets with this row's key belongs to a deleted topic whose
    /// name a new one has. A consumer that relied on it would skip the new topic's records.
    fn check_offset<'a>(
        &'a self,
        transaction: &'a Transaction,
        row: &'a [Value],
    ) -> BoxFuture<'a, Result<()>>;

    /// Checks the change of a row of the offsets, and passes it on if the transaction commits.
    fn change_offset<'a>(
        &'a self,
        transaction: &'a Transaction,
        before: Option<&'a [Value]>,
        after: Option<&'a [Value]>,
    ) -> BoxFuture<'a, Result<()>>;
}

/// The records of a topic as rows.
pub trait TopicRows: Send {
    /// The next row, or `None` at the end.
    fn next<'a>(&'a mut self, cx: &'a mut Context) -> BoxFuture<'a, Result<Option<Vec<Value>>>>;
}

/// What a condition says about a column. It is only a hint: the executor filters the rows again.
#[derive(Clone, Debug)]
pub enum Narrowing<T> {
    /// No wanted row has a smaller value.
    AtLeast(T),
    /// No wanted row has a greater value.
    AtMost(T),
    /// Every wanted row has one of these values.
    OneOf(Vec<T>),
}

impl<T> Narrowing<T> {
    /// The values that it names.
    pub fn values(&self) -> &[T] {
        match self {
            Narrowing::AtLeast(value) | Narrowing::AtMost(value) => std::slice::from_ref(value),
            Narrowing::OneOf(values) => values,
        }
    }
}
