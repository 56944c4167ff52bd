//! CHECKSUM TABLE, with MySQL's value: the sum of a CRC-32 of each row, as MySQL holds it in memory.

use crate::listing::{Listing, row};
use crate::results::{Done, Presentation, ResultSink};
use crate::session::Session;
use crate::syntax::cursor::Name;
use crate::text::{quote_name, quote_names};
use crate::{access, query};
use futures_util::future::BoxFuture;
use sql_query::schema::{Table, TableName};
use sql_query::{ResultColumn, RowSink};
use sql_types::{Context, Error, Level, Result, TimeZone, Value};
use std::sync::Arc;

/// With `is_quick` the result is NULL, because no table keeps a checksum.
pub async fn run(
    session: &mut Session,
    cx: &mut Context,
    names: &[Name],
    is_quick: bool,
    sink: &mut dyn ResultSink,
) -> Result<Done> {
    let mut listing = Listing::new("Table,Checksum:int");
    // Timestamps are summed as they are stored.
    cx.zone = TimeZone::parse("+00:00")?;
    for name in names {
        let name = session.resolve(name)?;
        if !session.tables.is_temporary(&name) {
            session.access().require(&access::SELECT, &name)?;
        }
        let checksum = match sum(session, cx, &name, is_quick).await {
            Err(error) if matches!(error.code, 1049 | 1146 | 1347) => {
                cx.record(Level::Error, error);
                None
            }
            result => result?,
        };
        listing
            .rows
            .push(row![format!("{}.{}", name.database, name.name), checksum.map(i64::from)]);
    }
    listing.send(session, sink).await
}

async fn sum(
    session: &mut Session,
    cx: &mut Context,
    name: &TableName,
    is_quick: bool,
) -> Result<Option<u32>> {
    session.refresh().await?;
    let table = Arc::clone(&session.base_table(name)?.table);
    if is_quick {
        return Ok(None);
    }
    let columns = quote_names(table.columns.iter().map(|column| &*column.name), ",");
    let (database, table_name) = (quote_name(&name.database), quote_name(&name.name));
    let text = format!("SELECT {columns} FROM {database}.{table_name} LIMIT {}", u64::MAX);
    let (statement, mut sum) =
        (sql_query::parse(text.as_bytes(), cx.mode)?, Sum { table, total: 0 });
    query::run_once(session, cx, &statement, &mut sum).await?;
    let layout =
        |table: &Table| Vec::from_iter(table.columns.iter().map(|it| (it.id, it.ty.clone())));
    if layout(&session.base_table(name)?.table) != layout(&sum.table) {
        return Err(Error::new(1412, "Table definition has changed, please retry transaction"));
    }
    Ok(Some(sum.total))
}

struct Sum {
    table: Arc<Table>,
    total: u32,
}

impl ResultSink for Sum {
    fn begin(&mut self, _: &[ResultColumn], _: Presentation) {}
}

impl RowSink for Sum {
    fn push(&mut self, row: &[Value]) -> Result<bool> {
        self.total = self.total.wrapping_add(crate::binlog::row_checksum(&self.table, row)?);
        Ok(false)
    }

    fn flush(&mut self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async { Ok(()) })
    }
}
