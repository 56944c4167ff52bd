//! Lets the applier look at a table of the source, where an event does not tell its result.
//!
//! The source has moved on since the event, so the table may have changed or be gone.

use super::Replica;
use super::connection::{Connection, Flavor};
use super::control::no_source;
use super::inventory::{self, quote};
use bytes::Bytes;
use sql_query::schema::{Column, TableName};
use sql_types::{Kind, Result};

/// A connection to the source, for one table. It reads times in UTC.
pub struct Probe {
    connection: Connection,
    path: String,
}

impl Probe {
    /// Connects to the source that has been configured.
    pub async fn connect(replica: &Replica, table: &TableName) -> Result<Probe> {
        let path = inventory::path(table);
        let source = replica.source().await?.ok_or_else(no_source)?;
        Ok(Probe { connection: inventory::connect(&source).await?, path })
    }

    /// The text of SHOW CREATE TABLE.
    pub async fn definition(mut self) -> Result<String> {
        let found = self.connection.first_row(&format!("SHOW CREATE TABLE {}", self.path)).await;
        self.quit().await;
        found.map(|[_, text]| text)
    }

    /// Whether a row meets a condition. Another cluster is not asked, since it has no setting with
    /// which its definitions would leave other rows.
    pub async fn has_row(mut self, condition: &str) -> Result<bool> {
        let question = format!("SELECT 1 FROM {} WHERE {condition} LIMIT 1", self.path);
        let found = match self.connection.flavor {
            Flavor::Underpin => Ok(Vec::new()),
            _ => self.connection.query(&question).await,
        };
        self.quit().await;
        found.map(|rows| !rows.is_empty())
    }

    /// Whether a condition holds that reads no table.
    pub async fn holds(mut self, condition: &str) -> Result<bool> {
        let found = self.connection.query(&format!("SELECT 1 FROM DUAL WHERE {condition}")).await;
        self.quit().await;
        found.map(|rows| !rows.is_empty())
    }

    /// Asks for some columns of all rows.
    pub async fn begin_rows(&mut self, columns: &[&Column]) -> Result<()> {
        // A FLOAT is shown with six digits, which is not all that it has.
        let item = |column: &&Column| match column.ty.kind {
            Kind::Float => format!("CAST({} AS DOUBLE)", quote(&column.name)),
            _ => quote(&column.name),
        };
        let items = Vec::from_iter(columns.iter().map(item)).join(", ");
        self.connection.begin_query(&format!("SELECT {items} FROM {}", self.path)).await.map(drop)
    }

    /// The next of those rows, as the text protocol has it.
    pub async fn next_row(&mut self) -> Result<Option<Vec<Option<Bytes>>>> {
        self.connection.next_row().await
    }

    /// Closes the connection.
    pub async fn quit(self) {
        self.connection.quit().await;
    }
}
