//! Lets the applier look at a table of the source, where an event does not tell its result.
//!
//! The source has moved on since the event, so the table may have changed or be gone.

use crate::replica::client::catalog;
use crate::replica::client::connection::{Connection, Flavor};
use crate::replica::store::control::no_source;
use crate::replica::store::handle::Replica;
use sql_query::schema::TableName;
use sql_types::Result;

/// A connection to the source, for one table. It reads times in UTC.
pub struct Probe {
    connection: Connection,
    path: String,
}

impl Probe {
    /// Connects to the source that has been configured.
    pub async fn connect(replica: &Replica, table: &TableName) -> Result<Probe> {
        let path = catalog::path(table);
        let source = replica.source().await?.ok_or_else(no_source)?;
        Ok(Probe { connection: catalog::connect(&source).await?, path })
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

    async fn quit(self) {
        self.connection.quit().await;
    }
}
