//! Checks computed columns against the source's values, where they could be others than here.
//!
//! A row event has the values of virtual columns. An `ALTER TABLE` has none, so the source's rows
//! are read, and each must have the value that is computed here from its other columns. The source
//! has moved on since the statement, but a row that it has changed is going to be changed here too.

use super::settings;
use crate::binlog::generated;
use crate::schema::expression;
use crate::session::Session;
use bytes::Bytes;
use replication::replica::documents;
use replication::replica::{Changes, Probe};
use sql_query::describe_expression;
use sql_query::schema::{Column, Generated, Table, TableName};
use sql_store::{Isolation, Transaction};
use sql_types::{Context, Error, Kind, Result, SqlMode, Value};
use std::sync::Arc;

/// The positions of the virtual columns that the source may compute otherwise, with the reasons.
pub fn uncertain_virtuals(changes: &Changes, cx: &Context) -> Result<Vec<(usize, String)>> {
    let (table, mut found) = (&changes.table, Vec::new());
    for (at, column) in table.columns.iter().enumerate() {
        if column.is_virtual() && !crate::schema::columns::is_hidden(column) {
            let reason = settings::column_dependency(changes.is_mariadb, table, column, cx)?;
            found.extend(reason.map(|reason| (at, reason)));
        }
    }
    Ok(found)
}

/// A virtual column is computed when it is read. MariaDB then cuts off the fraction of a second that
/// the column cannot hold, and MySQL rounds it.
pub fn check_fractions(table: &Table, cx: &Context) -> Result<()> {
    for column in table.columns.iter().filter(|it| it.is_virtual() && it.ty.is_temporal()) {
        let Some(Generated { expression, .. }) = &column.generated else { continue };
        let ty = describe_expression(expression, table, cx)?.ty;
        let digits = match ty.is_string() {
            true if column.ty.kind == Kind::Date => 0,
            true => 6,
            false => ty.scale.min(6),
        };
        if digits > column.ty.scale {
            return Err(Error::unsupported(format!(
                "the virtual column {}, whose fractions of a second MariaDB cuts off; give it all \
                 digits on the source, or make it a stored column",
                column.name
            )));
        }
    }
    Ok(())
}

/// A virtual column with a new type or expression that a stored column reads. MariaDB does not
/// compute the stored column again.
pub fn redefined_input<'a>(old: &Table, new: &'a Table, column: &Column) -> Option<&'a Column> {
    let generated = column.generated.as_ref().filter(|it| it.stored)?;
    let sql = |it: &Column| it.generated.as_ref().map(|it| it.expression.clone());
    expression::inputs(new, &generated.expression).filter(|it| it.is_virtual()).find(|now| {
        let before = old.columns.iter().find(|it| it.id == now.id);
        before.is_some_and(|it| it.ty != now.ty || sql(it) != sql(now))
    })
}

/// Checks these columns in the new row of an event.
pub fn check_row(
    session: &mut Session,
    txn: &Transaction,
    table: &Arc<Table>,
    row: &[Value],
    uncertain: &[(usize, String)],
) -> Result<()> {
    for (at, reason) in uncertain {
        if generated::find_settings(session, txn, table, row, &[*at])?.is_none() {
            let value = row[*at].to_sql(&Context::default());
            return Err(Error::unsupported(format!(
                "a virtual column that is {value:.80} on the source and not here, because of \
                 {reason}; make it a stored column"
            )));
        }
    }
    Ok(())
}

/// Fails if a cascade has changed such a column, because no event has the source's value. A saved
/// binlog has no source, and another cluster computes the same.
pub async fn check_cascades(session: &mut Session) -> Result<()> {
    let Some(table) = session.replication.unchecked_cascade.take() else { return Ok(()) };
    let replica = &session.engine.replication.replica;
    if replica.source().await?.is_none()
        || Probe::connect(replica, &table).await?.is_cluster().await
    {
        return Ok(());
    }
    Err(Error::unsupported(format!(
        "a cascade that changes a virtual column of {}.{} which the source may compute otherwise; \
         drop that column on both sides, or give it a simpler expression",
        table.database, table.name
    )))
}

/// Fails unless the source's table has rows, and all have in a column what its expression gives.
pub async fn confirm(
    session: &mut Session,
    name: &TableName,
    table: &Table,
    at: usize,
) -> Result<()> {
    let Some(sql) = expression::of_column(&table.columns[at]) else { return Ok(()) };
    // In this definition, the column is the only one that is computed.
    let mut alone = table.clone();
    alone.columns.iter_mut().for_each(|column| column.generated = None);
    alone.columns[at].generated = Some(Generated { expression: sql.into(), stored: true });
    let inputs = expression::columns(sql).into_iter().filter_map(|it| table.column_named(&it));
    let (alone, positions) = (Arc::new(alone), Vec::from_iter(inputs.chain([at])));
    let columns = Vec::from_iter(positions.iter().map(|at| &table.columns[*at]));

    let mut probe = Probe::connect(&session.engine.replication.replica, name).await?;
    probe.begin_rows(&columns).await?;
    let (txn, mut cx) = (session.store.begin(Isolation::ReadCommitted), Context::new(0, 0));
    cx.mode = SqlMode::ALLOW_INVALID_DATES;
    let mut result = Err(Error::new(1032, "its table is empty"));
    while let Some(texts) = probe.next_row().await? {
        let mut row = vec![Value::Null; table.columns.len()];
        for ((at, column), text) in positions.iter().zip(&columns).zip(texts) {
            row[*at] = text.map_or(Ok(Value::Null), |text| read_value(text, column, &cx))?;
        }
        if generated::find_settings(session, &txn, &alone, &row, &[at])?.is_none() {
            let message = format!("it has the value {:.80}", row[at].to_sql(&cx));
            return Err(Error::new(1032, message));
        }
        result = Ok(());
    }
    probe.quit().await;
    result
}

fn read_value(text: Bytes, column: &Column, cx: &Context) -> Result<Value> {
    if column.ty.kind == Kind::Json {
        return documents::parse(&String::from_utf8_lossy(&text), None).map(Value::from);
    }
    let is_binary = column.ty.kind == Kind::Bit || column.ty.is_string() && !column.ty.is_text();
    let value = if is_binary { Value::Binary(text) } else { Value::string(text.to_vec()) };
    sql_types::store(value, &column.ty, &column.name, 1, &cx.quiet())
}
