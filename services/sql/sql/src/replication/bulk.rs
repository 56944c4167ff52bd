//! Reports the rows that MariaDB has logged and then discarded.
//!
//! With `unique_checks` and `foreign_key_checks` off, it buffers a transaction's inserts into an
//! empty table. If one of them fails, it discards the earlier ones too, but still logs them. So the
//! source is asked for one of the first rows. It may also have deleted that row since, which is why
//! the replica goes on.

use sql_engine::schema::is_hidden;
use sql_engine::session::Session;
use sql_engine::text::quote_name;
use sql_query::Environment;
use sql_query::schema::{Column, Table};
use sql_replication::replica;
use sql_store::Transaction;
use sql_types::{Context, Error, Kind, Result, Value};
use std::sync::Arc;
use std::time::Duration;

const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// A source sends a transaction before its other sessions see it.
const COMMIT_DELAY: Duration = Duration::from_secs(1);

/// A table that is empty before an unchecked insert.
pub struct EmptyTable(Arc<Table>);

impl EmptyTable {
    /// Call this before the insert.
    pub async fn find(
        session: &mut Session,
        txn: &Transaction,
        table: &Arc<Table>,
    ) -> Result<Option<EmptyTable>> {
        let is_empty = first_row(session, txn, table).await?.is_none();
        Ok(is_empty.then(|| EmptyTable(Arc::clone(table))))
    }

    /// Call this after it.
    pub async fn confirm(self, session: &mut Session, txn: &Transaction) -> Result<()> {
        let EmptyTable(table) = &self;
        let Some(row) = first_row(session, txn, table).await? else { return Ok(()) };
        let columns = table.columns.iter().filter(|it| identifies(table, it));
        let tests = columns.map(|column| {
            let value = row[table.position(column.id)].to_sql(&Context::default());
            format!(" AND {} <=> {value}", quote_name(&column.name))
        });
        let condition = format!("TRUE{}", String::from_iter(tests));
        let (replica, db) =
            (&session.engine().replication.replica, session.engine().store.database());
        let ask = || replica::source_has_row(replica, &table.name, &condition);
        let asked = db.within(ANSWER_TIMEOUT, async {
            if ask().await? {
                return Ok(true);
            }
            db.sleep(COMMIT_DELAY).await;
            ask().await
        });
        let table = format!("{}.{}", table.name.database, table.name.name);
        match asked.await.unwrap_or_else(|| Err(Error::new(2013, "it does not answer"))) {
            Ok(true) => {}
            Ok(false) => tracing::error!(
                table,
                "the SQL source lacks a row that it has logged, and may have discarded a bulk \
                 insert; run COMPARE WITH REPLICATION SOURCE"
            ),
            // The binlog will drop or rename the table too.
            Err(error) if matches!(error.code, 1049 | 1146) => {}
            Err(error) => {
                tracing::warn!(table, %error, "the SQL source cannot confirm a bulk insert");
            }
        }
        Ok(())
    }
}

/// Whether a column belongs to the primary key, if there is one, and its values can be compared.
fn identifies(table: &Table, column: &Column) -> bool {
    let Column { ty, id, .. } = column;
    let is_comparable = ty.is_integer()
        || ty.is_temporal()
        || matches!(ty.kind, Kind::Year | Kind::Decimal | Kind::Double)
        || (Kind::Char..=Kind::Text).contains(&ty.kind);
    let is_key = table.primary_key().is_none_or(|key| key.parts.iter().any(|it| it.column == *id));
    is_comparable && is_key && !is_hidden(column)
}

async fn first_row(
    session: &mut Session,
    transaction: &Transaction,
    table: &Arc<Table>,
) -> Result<Option<Vec<Value>>> {
    let context = &mut session.new_context();
    let reader = sql_engine::binlog::generated::isolated_writer(session, table, context)?;
    let rows = reader.read_rows(Environment { session, transaction, context }, None, 1, false);
    Ok(rows.await?.first().map(|row| row.values.to_vec()))
}
