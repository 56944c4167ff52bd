//! Checks computed columns against the source's values, where they could be others than here.
//!
//! A row event has the values of virtual columns. An `ALTER TABLE` has none, so the source's rows
//! are read, and each must have the value that is computed here from its other columns. The source
//! has moved on since the statement, but a row that it has changed is going to be changed here too.

use super::{settings, witness};
use crate::binlog::{generated, virtual_dates};
use crate::schema::expression;
use crate::session::Session;
use bytes::Bytes;
use replication::RowChange;
use replication::replica::documents;
use replication::replica::{Changes, Probe};
use sql_query::schema::{Column, Generated, Table, TableName};
use sql_query::{BoundCall, Environment, describe_expression, expression_calls};
use sql_store::{Isolation, Transaction};
use sql_types::{Context, Error, Kind, Result, SqlMode, Type, Value};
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
pub fn check_fractions(table: &Arc<Table>, cx: &Context) -> Result<()> {
    let cuts = |from: &Type, to: &Type| {
        let digits = match from.is_string() {
            true if to.kind == Kind::Date => 0,
            true => 6,
            false => from.scale.min(6),
        };
        to.is_temporal() && digits > to.scale
    };
    let is_cutting_cast = |call: &BoundCall| match (&*call.name, &call.arguments[..]) {
        ("cast", [from, to]) => to.ty.kind != Kind::Date && cuts(&from.ty, &to.ty),
        _ => false,
    };
    for column in table.columns.iter().filter(|it| it.is_virtual()) {
        let Some(Generated { expression, .. }) = &column.generated else { continue };
        if cuts(&describe_expression(expression, table, cx)?.ty, &column.ty)
            || expression_calls(expression, table, cx)?.iter().any(is_cutting_cast)
        {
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

/// The modes that cannot explain the source's value of a virtual column. MariaDB gives their results
/// to readers without them, who would see other values here.
pub fn excluded_modes(is_mariadb: bool) -> SqlMode {
    let modes = SqlMode::ALLOW_INVALID_DATES.0 | SqlMode::TIME_TRUNCATE_FRACTIONAL.0;
    SqlMode(if is_mariadb { modes } else { 0 })
}

/// The settings that must give the source's values here.
#[derive(Clone, Copy)]
pub enum Under {
    /// Those of the statement, because it writes the values here.
    Statement,
    /// Any time zone, and any mode without these flags.
    AnyWithout(SqlMode),
}

/// Checks these columns in the new row of an event.
pub fn check_row(
    session: &mut Session,
    txn: &Transaction,
    changes: &Changes,
    row: &[Value],
    uncertain: &[(usize, String)],
) -> Result<()> {
    let (table, excluded) = (&changes.table, excluded_modes(changes.is_mariadb));
    for (at, reason) in uncertain {
        if generated::find_settings_without(session, txn, table, (row, &[*at]), excluded)?.is_none()
        {
            let value = row[*at].to_sql(&Context::default());
            return Err(Error::unsupported(format!(
                "a virtual column that is {value:.80} on the source and not here, because of \
                 {reason}; make it a stored column"
            )));
        }
        if !changes.is_from_cluster
            && virtual_dates::is_unverifiable(session, txn, [table, table], row, *at)?
        {
            return Err(virtual_dates::unreadable(&table.columns[*at]));
        }
    }
    Ok(())
}

/// MariaDB leaves virtual columns out of a partial image even if the change gives them new values.
pub fn check_gaps(
    session: &mut Session,
    changes: &Changes,
    change: &RowChange,
    omitted: &[(usize, String)],
) -> Result<()> {
    let is_checked = changes.is_mariadb && !omitted.is_empty();
    let Some(after) = change.after.as_ref().filter(|_| is_checked) else { return Ok(()) };
    let is_changed = |at: usize| change.before.as_ref().is_none_or(|it| it[at] != after[at]);
    let analysis = generated::analysis(session, &changes.table)?;
    let affected = Vec::from_iter(analysis.affected_by(is_changed));
    match omitted.iter().find(|(at, _)| affected.iter().any(|it| it.0 == *at)) {
        Some((_, reason)) => Err(Error::unsupported(format!(
            "a row without a virtual column that depends on {reason}; set binlog_row_image=FULL on \
             the source"
        ))),
        None => Ok(()),
    }
}

/// Fails if a cascade has changed an uncertain column, because no event has the source's value.
pub fn check_cascades(session: &mut Session, is_mariadb: bool) -> Result<()> {
    for ((_, at), table) in std::mem::take(&mut session.replication.cascaded) {
        let (column, cx) = (&table.columns[at], session.new_context());
        if !crate::schema::columns::is_hidden(column)
            && let Some(reason) = settings::column_dependency(is_mariadb, &table, column, &cx)?
        {
            return Err(Error::unsupported(format!(
                "a cascade that changes a virtual column of {}, which depends on {reason}; drop that \
                 column on both sides, or give it a simpler expression",
                table.name.name
            )));
        }
    }
    Ok(())
}

/// Fails unless all rows that the source still has of a table have in a column what its expression
/// gives. It waits for a source that is unreachable, and returns `None` if a promotion gives that up.
pub async fn confirm(
    session: &mut Session,
    name: &TableName,
    table: &Arc<Table>,
    at: usize,
    under: Under,
) -> Option<Result<()>> {
    const ATTEMPTS: usize = 3;
    const CONNECTION_LOST: [u16; 3] = [1053, 2003, 2013];
    let engine = Arc::clone(&session.engine);
    let replica = &engine.replication.replica;
    let attempts = async {
        let mut result = Ok(());
        for _ in 0..ATTEMPTS {
            replica.await_source().await?;
            result = Box::pin(try_to_confirm(session, name, table, at, under)).await;
            if !result.as_ref().is_err_and(|error| CONNECTION_LOST.contains(&error.code)) {
                break;
            }
        }
        result
    };
    tokio::select! {
        result = attempts => Some(result),
        () = replica.source_is_given_up() => None,
    }
}

async fn try_to_confirm(
    session: &mut Session,
    name: &TableName,
    table: &Arc<Table>,
    at: usize,
    under: Under,
) -> Result<()> {
    const NO_SUCH_TABLE: [u16; 2] = [1049, 1146];
    // No event has the rows that a cascade finds by such a value.
    let reads_it = |column: &Column| {
        let sql = column.generated.as_ref().map_or("", |it| &it.expression);
        expression::inputs(table, sql).chain([column]).any(|it| it.id == table.columns[at].id)
    };
    let cascading = table.foreign_keys.iter().filter(|it| it.changes_rows());
    let of_children = session.catalog.children(&table.name).flat_map(|it| &it.table.foreign_keys);
    let referenced = of_children
        .filter(|it| it.parent == table.name && it.changes_rows())
        .flat_map(|it| &it.parent_columns)
        .filter_map(|it| table.column_named(it));
    let referring = cascading.flat_map(|it| &it.columns).map(|id| table.position(*id));
    if referring.chain(referenced).any(|at| reads_it(&table.columns[at])) {
        return Err(Error::new(1412, "a cascading foreign key uses them"));
    }
    // Another column may keep what it has read, also if the source has changed that since.
    let others = table.columns.iter().filter(|it| it.generated.is_none());
    if others
        .filter_map(expression::of_column)
        .any(|it| expression::mentions(it, &table.columns[at].name))
    {
        return Err(Error::new(1412, "the default of another column uses them"));
    }
    match compare_rows(session, name, table, at, under).await {
        Err(error) if NO_SUCH_TABLE.contains(&error.code) => {}
        result => result?,
    }
    let (claim, _) = session.replication.claim.as_ref().expect("a definition has a claim");
    let replica = &session.engine.replication.replica;
    let columns =
        Vec::from_iter(table.columns.iter().filter(|it| reads_it(it)).map(|it| &*it.name));
    if claim.is_followed_by(replica, |it| witness::is_spoiled_by(it, name, &columns)).await? {
        return Err(Error::new(1412, "a later statement has renamed or used them"));
    }
    Ok(())
}

async fn compare_rows(
    session: &mut Session,
    name: &TableName,
    table: &Arc<Table>,
    at: usize,
    under: Under,
) -> Result<()> {
    let Some(sql) = expression::of_column(&table.columns[at]) else { return Ok(()) };
    // In this definition, the column is the only one that is computed.
    let mut alone = Table::clone(table);
    alone.columns.iter_mut().for_each(|column| column.generated = None);
    alone.columns[at].generated = Some(Generated { expression: sql.into(), stored: true });
    let inputs = expression::columns(sql).into_iter().filter_map(|it| table.column_named(&it));
    let (alone, positions) = (Arc::new(alone), Vec::from_iter(inputs.chain([at])));
    let columns = Vec::from_iter(positions.iter().map(|at| &table.columns[*at]));

    let mut probe = Probe::connect(&session.engine.replication.replica, name).await?;
    probe.begin_rows(&columns).await?;
    let (txn, mut cx) = (session.store.begin(Isolation::ReadCommitted), Context::new(0, 0));
    cx.mode = SqlMode::ALLOW_INVALID_DATES;
    let context = &mut session.new_context();
    let writer = generated::isolated_writer(session, &alone, context)?;
    while let Some(texts) = probe.next_row().await? {
        let mut row = vec![Value::Null; table.columns.len()];
        for ((at, column), text) in positions.iter().zip(&columns).zip(texts) {
            row[*at] = text.map_or(Ok(Value::Null), |text| read_value(text, column, &cx))?;
        }
        if session.replication.applies_mariadb {
            virtual_dates::check_inputs(table, &table.columns[at], |input| {
                row[input].is_irregular_date()
            })?;
        }
        let differs = match under {
            Under::Statement => {
                let environment = Environment { session, transaction: &txn, context };
                writer.first_stale(environment, &row, &[at]).is_some()
            }
            Under::AnyWithout(modes) => {
                generated::find_settings_without(session, &txn, &alone, (&row, &[at]), modes)?
                    .is_none()
            }
        };
        if differs {
            let message = format!("it has the value {:.80}", row[at].to_sql(&cx));
            return Err(Error::new(1032, message));
        }
        if virtual_dates::is_unverifiable(session, &txn, [table, &alone], &row, at)? {
            return Err(virtual_dates::unreadable(&table.columns[at]));
        }
    }
    probe.quit().await;
    Ok(())
}

fn read_value(text: Bytes, column: &Column, cx: &Context) -> Result<Value> {
    if column.ty.kind == Kind::Json {
        return documents::parse(&String::from_utf8_lossy(&text), None).map(Value::from);
    }
    let is_binary = column.ty.kind == Kind::Bit || column.ty.is_string() && !column.ty.is_text();
    let value = if is_binary { Value::Binary(text) } else { Value::string(text.to_vec()) };
    sql_types::store(value, &column.ty, &column.name, 1, &cx.quiet())
}
