//! Lets the applier look at a table of the source, where an event does not tell its result.
//!
//! The source has moved on since the event, so the table may have changed or be gone.

use crate::replica::client::catalog::{self, path};
use crate::replica::client::connection::Flavor;
use crate::replica::store::handle::Replica;
use crate::replica::store::state::no_source;
use sql_query::schema::TableName;
use sql_types::Result;

/// The text of SHOW CREATE TABLE.
pub async fn source_definition(replica: &Replica, table: &TableName) -> Result<String> {
    let mut connection =
        catalog::connect(&replica.control.source().await?.ok_or_else(no_source)?).await?;
    let found = connection.first_row(&format!("SHOW CREATE TABLE {}", path(table))).await;
    connection.quit().await;
    found.map(|[_, text]| text)
}

/// Whether a row meets a condition in UTC. Another cluster is not asked, since it has no setting
/// with which its definitions would leave other rows.
pub async fn source_has_row(replica: &Replica, table: &TableName, condition: &str) -> Result<bool> {
    let mut connection =
        catalog::connect(&replica.control.source().await?.ok_or_else(no_source)?).await?;
    let question = format!("SELECT 1 FROM {} WHERE {condition} LIMIT 1", path(table));
    let found = match connection.flavor {
        Flavor::Underpin => Ok(Vec::new()),
        _ => connection.query(&question).await,
    };
    connection.quit().await;
    found.map(|rows| !rows.is_empty())
}
