//! CHECK, ANALYZE, OPTIMIZE and REPAIR TABLE. CHECK compares every index with the rows, and
//! ANALYZE stores statistics for the planner. The others have no work to do.

use crate::access;
use crate::catalog::{Edit, StoredTable};
use crate::engine::Engine;
use crate::listing::Listing;
use crate::results::{Done, ResultSink};
use crate::session::Session;
use crate::syntax::Maintenance;
use crate::syntax::cursor::Name;
use sql_query::schema::{Statistics, Table, TableName};
use sql_query::{Environment, TableWriter, store_error};
use sql_store::Isolation;
use sql_types::{Context, Result};
use std::sync::Arc;

pub async fn run(
    session: &mut Session,
    cx: &mut Context,
    maintenance: Maintenance,
    names: &[Name],
    sink: &mut dyn ResultSink,
) -> Result<Done> {
    session.transactions.commit().await?;
    let mut listing = Listing::new("Table,Op,Msg_type,Msg_text");
    let operation = match maintenance {
        Maintenance::Analyze => "analyze",
        Maintenance::Check => "check",
        Maintenance::Optimize => "optimize",
        Maintenance::Repair => "repair",
    };
    for name in names {
        let name = session.resolve(name)?;
        session.access.require(&access::SELECT, &name)?;
        if maintenance == Maintenance::Analyze {
            session.access.require(&access::INSERT, &name)?;
        } else if maintenance != Maintenance::Check {
            session.access.require_if_strict(&access::INSERT, &name)?;
        }
        let lines = match examine(session, cx, &name, maintenance).await {
            Ok(faults) if faults.is_empty() => vec![("status", "OK".to_owned())],
            Ok(faults) => {
                let faults = faults.into_iter().map(|fault| ("Warning", fault));
                faults.chain([("error", "Corrupt".into())]).collect()
            }
            Err(error) if matches!(error.code, 1049 | 1146 | 1347) => {
                vec![("Error", error.message), ("status", "Operation failed".into())]
            }
            Err(error) => return Err(error),
        };
        let table = format!("{}.{}", name.database, name.name);
        for (kind, text) in lines {
            listing.rows.push(vec![
                table.clone().into(),
                operation.into(),
                kind.into(),
                text.into(),
            ]);
        }
    }
    listing.send(session, sink).await
}

/// Analyzes a table in a session of its own.
pub async fn refresh_statistics(engine: &Arc<Engine>, name: &TableName) -> Result<()> {
    let mut session = Session::internal(Arc::clone(engine)).await?;
    let text = format!("ANALYZE TABLE {}", crate::text::quote_name(&name.name));
    session.process.begin(Some(text.as_bytes()), Some(&name.database));
    let mut cx = session.new_context();
    examine(&mut session, &mut cx, name, Maintenance::Analyze).await.map(drop)
}

/// Returns the faults of a table.
async fn examine(
    session: &mut Session,
    cx: &mut Context,
    name: &TableName,
    maintenance: Maintenance,
) -> Result<Vec<String>> {
    let txn = loop {
        let txn = session.store.begin(Isolation::RepeatableRead);
        if !session.catch_up(txn.snapshot().await.map_err(store_error)?.catalog_version).await? {
            break txn;
        }
    };
    let table = Arc::clone(&session.base_table(name)?.table);
    let analyzes = maintenance == Maintenance::Analyze && !table.temporary;
    if !analyzes && maintenance != Maintenance::Check {
        return Ok(Vec::new());
    }
    let (writer, process) =
        (TableWriter::new(Arc::clone(&table), session, cx)?, Arc::clone(&session.process));
    let environment = Environment { session, transaction: &txn, context: cx };
    if !analyzes {
        return process.interruptible(writer.verify(environment)).await?;
    }
    let analysis = writer.analyze(environment, sql_query::statistics::Effort::Requested, &[]);
    let statistics = process.interruptible(analysis).await??.statistics;
    let known = session.catalog.table(name).and_then(|stored| stored.statistics.as_ref());
    let is_automatic = session.access.caller().is_none();
    if is_automatic && known.is_some_and(|known| !differ(known, &statistics)) {
        return Ok(Vec::new());
    }
    store_statistics(session, &table, statistics).await.map(|()| Vec::new())
}

/// Statistics change no result, so they need no metadata lock. They are dropped if the table's rows
/// have been replaced meanwhile.
async fn store_statistics(
    session: &mut Session,
    table: &Table,
    statistics: Statistics,
) -> Result<()> {
    let txn = session.store.begin(Isolation::ReadCommitted);
    let mut edit = Edit::begin(&session.engine.store, &session.engine.catalog, &txn).await?;
    let Some(stored) = edit.catalog().table(&table.name).filter(|it| it.table.id == table.id)
    else {
        return Ok(());
    };
    edit.put_table(StoredTable { statistics: Some(statistics), ..StoredTable::clone(stored) })?;
    edit.commit().await?;
    session.refresh().await.map(drop)
}

/// Whether new statistics are worth a change of the catalog, after which all plans are made again.
fn differ(old: &Statistics, new: &Statistics) -> bool {
    let numbers = |it: &Statistics| {
        let distinct = it.distinct.iter().flat_map(|(_, counts)| counts.iter().copied());
        distinct
            .chain([it.rows])
            .chain(it.partitions.iter().map(|(_, rows)| *rows))
            .collect::<Vec<_>>()
    };
    let indexes = |it: &Statistics| it.distinct.iter().map(|(id, _)| *id).collect::<Vec<_>>();
    let is_far = |(old, new): (u64, u64)| old.abs_diff(new) > old / 5;
    let names = |it: &Statistics| Vec::from_iter(it.partitions.iter().map(|it| it.0.clone()));
    (indexes(old), names(old)) != (indexes(new), names(new))
        || numbers(old).into_iter().zip(numbers(new)).any(is_far)
}
