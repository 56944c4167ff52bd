//! Refuses a schema change that may have cleared dates on the source and not here, or the reverse.
//!
//! That depends on whether a server [copies the table](crate::ddl::dates), which no event shows.

use crate::binlog::generated::{BATCH_ROWS, isolated_writer};
use crate::ddl::dates;
use crate::session::Session;
use replication::{Query, Setting};
use sql_query::Environment;
use sql_query::schema::{Column, Table};
use sql_store::Isolation;
use sql_types::{Error, Result};

/// Fails if a statement is not strict, and a row has a date that its mode forbids.
pub async fn check(session: &mut Session, query: &Query, old: &Table, new: &Table) -> Result<()> {
    let columns = dates::at_risk(query.mode, old, new);
    if columns.is_empty()
        || query.settings.contains(&Setting::Cluster)
        || session.replication.replays_saved()
    {
        return Ok(());
    }
    let context = &mut session.new_context().quiet();
    let (reader, mut after) = (isolated_writer(session, old, context)?, None::<bytes::Bytes>);
    loop {
        session.process.check()?;
        let transaction = &session.store.begin(Isolation::ReadCommitted);
        let environment = Environment { session, transaction, context };
        let rows = reader.read_rows(environment, after.as_deref(), BATCH_ROWS, false).await?;
        for &at in &columns {
            let column @ Column { name, .. } = &old.columns[at];
            for value in rows.iter().map(|row| &row.values[at]) {
                if dates::is_cleared(value, column, context) {
                    return Err(Error::unsupported(format!(
                        "altering a table with {} in the column {name}, which the source clears if \
                         it copies the table; run the statement here, skip it and COMPARE WITH \
                         REPLICATION SOURCE",
                        value.to_sql(context)
                    )));
                }
            }
        }
        let Some(last) = rows.last() else { return Ok(()) };
        after = Some(last.key.clone());
    }
}
