//! What an import and a comparison need of the SQL engine.

use super::account::Account;
use super::gaps::Gap;
use super::programs::ProgramParts;
use crate::binlog::text;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use sql_query::schema::{Table, TableName};
use sql_types::{Collation, Error, Result, SqlMode, Value};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// Takes a row as the text protocol has it.
pub type RowVisitor<'a> = &'a mut (dyn FnMut(&[Option<Bytes>]) + Send);

/// A session of this cluster.
pub trait Target: Send {
    /// Runs a statement.
    fn execute<'a>(&'a mut self, statement: &'a [u8]) -> BoxFuture<'a, Result<()>>;
    /// Runs an INSERT that also has values for the table's stored generated columns. A warning is
    /// an error, because it means a changed value. Only `truncations` are expected, for the values
    /// of an ENUM that have no label.
    fn insert<'a>(
        &'a mut self,
        table: &'a TableName,
        statement: &'a [u8],
        parameters: &'a [Value],
        truncations: usize,
    ) -> BoxFuture<'a, Result<()>>;
    /// Runs a query.
    fn read<'a>(&'a mut self, query: &'a str, visit: RowVisitor<'a>) -> BoxFuture<'a, Result<()>>;
    /// Checks a definition without running it. Returns the parents of its foreign keys.
    fn inspect(&mut self, database: &str, definition: &[u8]) -> Result<Vec<TableName>>;
    /// Plans the views among definitions of tables, views and functions as if all had been run.
    /// Returns the errors of those that fail.
    fn inspect_views(&mut self, all: &[(&TableName, &[u8], SqlMode)])
    -> BTreeMap<TableName, Error>;
    /// The table that a definition would create.
    fn inspect_table(&mut self, definition: &[u8]) -> Result<Arc<Table>>;
    /// The generated columns of a definition that a MySQL replica of this cluster may compute
    /// otherwise, with the reasons.
    fn inspect_generated(&mut self, definition: &[u8]) -> Result<Vec<(String, String)>>;
    /// A number that rises with each change of a definition or a global variable here.
    fn catalog_generation(&mut self) -> BoxFuture<'_, Result<u64>>;
    /// The defaults and the checks in a table's definition, in a form that all servers share.
    fn inspect_rules(&mut self, definition: &[u8]) -> Result<BTreeSet<String>>;
    /// Keeps clients from changing the tables of these databases, and releases all others.
    fn reserve<'a>(&'a mut self, databases: &'a BTreeSet<String>) -> BoxFuture<'a, Result<()>>;
    /// Checks the definition of a stored program without running it, and returns its parts.
    fn inspect_program(&mut self, definition: &[u8], mode: SqlMode) -> Result<ProgramParts>;
    /// Creates a program as if its database had this collation.
    fn create_program<'a>(
        &'a mut self,
        definition: &'a [u8],
        database_collation: Option<Collation>,
    ) -> BoxFuture<'a, Result<()>>;
    /// Compares a view with what SHOW CREATE VIEW has printed on another server.
    fn compare_view<'a>(
        &'a mut self,
        view: &'a TableName,
        definition: &'a str,
    ) -> BoxFuture<'a, Result<ViewFindings>>;
    /// Finds what the accounts of the source at this address lack here.
    fn inspect_accounts<'a>(
        &'a mut self,
        accounts: &'a [Account],
        address: &'a str,
    ) -> BoxFuture<'a, Result<Vec<Gap>>>;
    /// Drops some tables and gives each key of `copies` to the table that is its value, all at once.
    fn replace_tables<'a>(
        &'a mut self,
        dropped: &'a BTreeSet<TableName>,
        copies: &'a BTreeMap<TableName, TableName>,
    ) -> BoxFuture<'a, Result<()>>;

    /// Shows how far the work is.
    fn report(&self, progress: String);
}

/// What the comparison of a view has found.
#[derive(Default)]
pub struct ViewFindings {
    /// The names of the parts that differ.
    pub differing: Vec<&'static str>,
    /// Why its query could not be compared.
    pub error: Option<String>,
    /// Why equal queries could look as different as these do.
    pub caveat: Option<String>,
}

/// The rows of a query with a small result. NULL is an empty text.
pub(crate) async fn texts(target: &mut dyn Target, query: &str) -> Result<Vec<Vec<String>>> {
    let mut rows = Vec::new();
    let cell = |value: &Option<Bytes>| text(value.as_deref().unwrap_or_default());
    target.read(query, &mut |row| rows.push(row.iter().map(cell).collect())).await?;
    Ok(rows)
}
