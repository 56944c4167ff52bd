//! What a statement needs of stored programs: their variables, stored functions and triggers.
//!
//! The session runs the programs. Their statements come back to this crate as plans of their own,
//! within the transaction of the statement that has called the function or fired the trigger.

use std::any::Any;
use std::sync::Arc;

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use sql_store::Transaction;
use sql_types::{Context, Error, Kind, Result, Type, Value, convert, recode};

use crate::schema::Table;
use crate::settings::Settings;
use crate::values::without_padding;

/// The definition of a stored program, which only the session can read.
pub type Program = Arc<dyn Any + Send + Sync>;

/// The part of a session that runs stored programs.
pub trait Programs: Send {
    /// Looks up a variable of the running program, or `NEW.column` or `OLD.column`. Returns its
    /// number and its type.
    fn local(&self, path: &[&str]) -> Result<Option<(usize, Type)>>;

    /// Returns the value of a variable.
    fn local_value(&self, local: usize) -> Value;

    /// Gives a variable a value of type `ty`, which is converted as for a column.
    fn set_local(&mut self, local: usize, value: Value, ty: &Type, cx: &Context) -> Result<()>;

    /// Returns the triggers of a table, in the order in which they run.
    fn triggers(&self, table: &Table) -> Vec<Trigger>;

    /// Runs a stored function. The arguments have the types of its parameters.
    fn call_function<'a>(
        &'a mut self,
        call: &'a StoredCall,
        arguments: Vec<Value>,
        transaction: &'a Transaction,
        cx: &'a Context,
    ) -> BoxFuture<'a, Result<Value>>;

    /// Runs a trigger for one row. Returns the values that it has given to columns of `NEW`.
    fn fire<'a>(
        &'a mut self,
        trigger: &'a Program,
        rows: TriggerRows<'a>,
        transaction: &'a Transaction,
        cx: &'a Context,
    ) -> BoxFuture<'a, Result<Vec<(usize, Value)>>>;

    /// Applies the session variables that the last function or trigger has set to the rest of its
    /// statement. Returns whether `time_zone` is one of them.
    fn pass_variables(&mut self, cx: &mut Context, settings: &mut Settings) -> bool;
}

/// A stored function as the binder sees it.
#[derive(Clone)]
pub struct StoredFunction {
    /// Its definition.
    pub program: Program,
    /// The names and types of its parameters.
    pub parameters: Vec<(String, Type)>,
    /// The type of its result.
    pub result: Type,
    /// Whether it was declared DETERMINISTIC.
    pub is_deterministic: bool,
}

/// One use of a stored function.
pub struct StoredCall {
    /// Its definition.
    pub program: Program,
    /// The definer of the view that calls it, if that user's privileges count.
    pub invoker: Option<String>,
    /// The authors of the views through which its invoker calls it.
    pub authors: crate::schema::Authors,
}

/// A trigger as a writer sees it.
pub struct Trigger {
    /// Its definition.
    pub program: Program,
    /// When it runs.
    pub timing: Timing,
    /// What fires it.
    pub event: TriggerEvent,
}

/// When a trigger runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Timing {
    /// Before the row is checked and written.
    Before,
    /// After the row is written.
    After,
}

/// What fires a trigger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TriggerEvent {
    /// A new row.
    Insert,
    /// A row that an update has found, even if it stays as it is.
    Update,
    /// A deleted row.
    Delete,
}

/// The row for which a trigger runs.
#[derive(Clone, Copy)]
pub struct TriggerRows<'a> {
    /// Its table.
    pub table: &'a Table,
    /// `OLD`.
    pub old: Option<&'a [Value]>,
    /// `NEW`.
    pub new: Option<&'a [Value]>,
}

/// Converts a value for a variable of type `to` in the way of a column called `name`.
pub fn store_local(
    (value, from): (Value, &Type),
    to: &Type,
    name: &str,
    cx: &Context,
) -> Result<Value> {
    if sql_types::copies_date(from, to, cx) {
        return Ok(value);
    }
    let value = match from.kind {
        Kind::Bit if !to.is_blob() => convert(value, &Type::unsigned_bigint(), cx)?,
        _ => recode(without_padding(value, from), from, to),
    };
    sql_types::store(value, to, name, 1, cx)
}

/// Returns whether an error has refused one row or one value, and has left the rows before it whole.
/// MySQL keeps these if a handler in a function or a trigger takes the error. The other errors come
/// from locks, limits or the store, and may strike in the middle of a row.
pub fn is_about_one_row(error: &Error) -> bool {
    const OTHERS: [u16; 10] = [1071, 1105, 1118, 1180, 1197, 1205, 1213, 1297, 1712, 3572];
    error.signal.is_some() || !(error.is_interruption() || OTHERS.contains(&error.code))
}

/// The error of a program that changes a table which an enclosing statement uses.
pub fn table_in_use(table: &str) -> Error {
    let message = format!(
        "Can't update table '{table}' in stored function/trigger because it is already used by \
         statement which invoked this stored function/trigger."
    );
    Error::new(1442, message)
}
