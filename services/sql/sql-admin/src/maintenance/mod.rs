//! CHECK, ANALYZE, OPTIMIZE and REPAIR TABLE. CHECK compares every index with the rows, and with
//! EXTENDED also looks for [orphans]. ANALYZE samples the rows for the planner, and OPTIMIZE has the
//! space of deleted rows freed. REPAIR has no work to do.

mod histograms;
mod orphans;

use histograms::Wanted;
use sql_engine::access;
use sql_engine::catalog::StoredTable;
use sql_engine::catalog::stored::Histogram;
use sql_engine::listing::Listing;
use sql_engine::results::{Done, ResultSink};
use sql_engine::session::Session;
use sql_engine::syntax::Maintenance;
use sql_engine::syntax::cursor::Name;
use sql_query::schema::{Statistics, TableName};
use sql_query::statistics::Effort;
use sql_query::{Environment, TableWriter, store_error};
use sql_store::{Isolation, Transaction};
use sql_types::{Context, Result};
use std::sync::Arc;

/// What a sample of a table has shown.
pub struct Sampled {
    /// The table as the catalog had it.
    pub old: Arc<StoredTable>,
    pub statistics: Statistics,
    histograms: Vec<Histogram>,
}

/// What is wrong with a table.
#[derive(Default)]
struct Findings {
    /// These make it corrupt.
    faults: Vec<String>,
    warnings: Vec<String>,
}

pub async fn run(
    session: &mut Session,
    cx: &mut Context,
    maintenance: &Maintenance,
    names: &[Name],
    sink: &mut dyn ResultSink,
) -> Result<Done> {
    session.transactions.commit().await?;
    let mut listing = Listing::new("Table,Op,Msg_type,Msg_text");
    let operation = match maintenance {
        Maintenance::Analyze => "analyze",
        Maintenance::Histograms(change) => {
            return histograms::run(session, cx, (names, change), sink).await;
        }
        Maintenance::Check { .. } => "check",
        Maintenance::Optimize => "optimize",
        Maintenance::Repair => "repair",
    };
    for name in names {
        let name = session.resolve(name)?;
        session.access().require(&access::SELECT, &name)?;
        if *maintenance == Maintenance::Analyze {
            session.access().require(&access::INSERT, &name)?;
        } else if !matches!(maintenance, Maintenance::Check { .. }) {
            session.access().require_if_strict(&access::INSERT, &name)?;
        }
        let lines = match examine(session, cx, &name, maintenance).await {
            Ok(Findings { faults, warnings }) => {
                let (kind, verdict) =
                    if faults.is_empty() { ("status", "OK") } else { ("error", "Corrupt") };
                let lines = faults.into_iter().chain(warnings).map(|text| ("Warning", text));
                lines.chain([(kind, verdict.to_owned())]).collect()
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
    if *maintenance == Maintenance::Optimize {
        sql_engine::purge::request(&session.engine().context).await;
    }
    listing.send(session, sink).await
}

/// Samples a table. It makes the histograms that are `wanted`, or else those with AUTO UPDATE.
pub async fn sample(
    session: &mut Session,
    cx: &mut Context,
    name: &TableName,
    effort: Effort,
    wanted: &[Wanted],
) -> Result<Sampled> {
    // The sample will contain the rows that the session has just committed.
    session.transactions.changes.0.retain(|it| it.table.name != *name);
    let txn = begin(session).await?;
    let old = session.base_table(name)?;
    let table = &old.table;
    // Nodes tell samples apart by their times, which must therefore rise.
    let micros = cx.now_micros.max(old.statistics.as_ref().map_or(0, |it| it.sampled_micros + 1));
    session.engine().write_counts.begin_sample(&old, micros);
    let wanted = if wanted.is_empty() { histograms::automatic(&old) } else { wanted.to_vec() };
    let place = |it: Wanted| Some((table.columns.iter().position(|own| own.id == it.column)?, it));
    let wanted = wanted.into_iter().filter_map(place);
    let (shown, wanted): (Vec<usize>, Vec<Wanted>) =
        wanted.filter(|(at, _)| histograms::has_order(&table.columns[*at].ty)).unzip();
    let (writer, process) =
        (TableWriter::new(Arc::clone(table), session, cx)?, Arc::clone(session.process()));
    let environment = Environment { session, transaction: &txn, context: cx };
    let analysis = process.interruptible(writer.analyze(environment, effort, &shown)).await??;
    let mut made = Vec::new();
    for ((at, wanted), found) in shown.into_iter().zip(wanted).zip(&analysis.frequencies) {
        made.push(histograms::build(
            &table.columns[at],
            wanted,
            (found, analysis.sampling_rate),
            cx,
        )?);
    }
    let statistics = Statistics { sampled_micros: micros, ..analysis.statistics };
    Ok(Sampled { old, statistics, histograms: made })
}

/// Statistics change no result, so they need no metadata lock. They are dropped if the table's rows
/// have been replaced meanwhile.
pub async fn store(session: &mut Session, all: Vec<Sampled>) -> Result<()> {
    let mut edit = session.edit_catalog().await?;
    for Sampled { old, statistics, histograms: made } in all {
        let is_same = |it: &&Arc<StoredTable>| it.table.id == old.table.id;
        let Some(stored) = edit.catalog().table(&old.table.name).filter(is_same) else { continue };
        let (statistics, sampled_id) = (Some(statistics), Some(old.table.id));
        let mut stored = StoredTable { statistics, sampled_id, ..StoredTable::clone(stored) };
        histograms::replace(&mut stored, made);
        edit.put_table(stored)?;
    }
    edit.commit().await?;
    session.refresh().await
}

/// Does the work for one table.
async fn examine(
    session: &mut Session,
    cx: &mut Context,
    name: &TableName,
    maintenance: &Maintenance,
) -> Result<Findings> {
    if *maintenance == Maintenance::Analyze && !session.tables.is_temporary(name) {
        let sampled = sample(session, cx, name, Effort::Requested, &[]).await?;
        return store(session, vec![sampled]).await.map(|()| Findings::default());
    }
    let txn = begin(session).await?;
    let table = Arc::clone(&session.base_table(name)?.table);
    let Maintenance::Check { is_extended } = *maintenance else { return Ok(Findings::default()) };
    let writer = TableWriter::new(Arc::clone(&table), session, cx)?;
    let process = Arc::clone(session.process());
    let environment = Environment { session, transaction: &txn, context: cx };
    let faults = process.interruptible(writer.verify(environment)).await??;
    let warnings =
        if is_extended { orphans::warnings(session, cx, &txn, &table).await? } else { Vec::new() };
    Ok(Findings { faults, warnings })
}

/// Takes a snapshot that agrees with the session's catalog.
async fn begin(session: &mut Session) -> Result<Transaction> {
    loop {
        let txn = session.store().begin(Isolation::RepeatableRead);
        if !session.catch_up(txn.snapshot().await.map_err(store_error)?.catalog_version).await? {
            return Ok(txn);
        }
    }
}
