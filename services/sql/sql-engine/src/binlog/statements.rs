//! Logs a write as its text, for a session that has set `binlog_format` to `STATEMENT`.
//!
//! pt-table-checksum needs that: a replica must compute the checksums from its own rows. A write is
//! refused unless it has a [narrow shape](sql_query::narrow), which a replica accepts. Changefeeds still get the rows.

use crate::catalog::Object;
use crate::session::Session;
use sql_query::narrow::{Inputs, Shape, Verdict};
use sql_query::schema::TableName;
use sql_query::{Plan, Privilege, Statement};
use sql_replication::source::Recorder;
use sql_store::{Isolation, Transaction};
use sql_types::{Context, Error, Level, Result};

/// After these warnings all servers have the same rows: a duplicate that IGNORE has skipped, and a
/// column that has got its type's implicit default.
const HARMLESS_WARNINGS: [u16; 2] = [1062, 1364];

/// A privilege that a plan needs on a table, or on one of its columns.
type Used = (Privilege, TableName, Option<String>);

/// Call this before a write runs. What it finds fails the write only if that is going to be logged.
pub(crate) async fn prepare(
    session: &mut Session,
    statement: &Statement,
    text: &[u8],
) -> Result<()> {
    session.refresh().await?;
    let verdict = shape_of(session, statement).unwrap_or_else(|error| Err(error.message));
    session.binlog.statement = Some((bytes::Bytes::copy_from_slice(text), verdict));
    Ok(())
}

fn shape_of(session: &mut Session, statement: &Statement) -> Result<Verdict> {
    let cx = &session.new_context();
    let plan = session.plan(statement, cx, &[]).0?;
    let tables = &Vec::from_iter(plan.named_tables().map(|(table, _)| table));
    let database = session.database.as_deref();
    statement.narrow_shape(Inputs {
        tables,
        database,
        variables: &[],
        has_last_insert_id: false,
        cx,
    })
}

/// Call this after a plan has run. `used` are the tables and views that it names.
pub(crate) fn record(
    session: &Session,
    cx: &Context,
    txn: &Transaction,
    (plan, used): (&Plan, &[Used]),
) -> Result<()> {
    let writes_stored = plan.tables().iter().any(|(table, written)| *written && !table.temporary);
    if !session.variables.logs_statements || !super::records_rows(session) || !writes_stored {
        return Ok(());
    }
    let Some((text, verdict)) = &session.binlog.statement else {
        return Err(refusal("is prepared, or is part of another statement"));
    };
    let is_table = |name: &TableName| {
        !session.tables.is_temporary(name)
            && matches!(session.catalog().objects.get(name), Some(Object::Table(_)))
    };
    let why = match () {
        () if plan.may_run_programs() || session.programs.is_running() => {
            "involves a stored program"
        }
        () if txn.isolation() == Isolation::ReadCommitted => "runs under READ COMMITTED",
        () if !used.iter().all(|(_, name, _)| is_table(name)) => "uses a view or a temporary table",
        () if let Some(why) = unsafe_part(session, plan) => why,
        () => {
            let dependency = verdict.clone().map_or_else(Some, |shape| unsafe_warning(shape, cx));
            if let Some(part) = dependency {
                return Err(refusal(&format!("depends on {part}")));
            }
            let query = super::query(session, cx, session.database.clone(), text.clone());
            return Recorder::statement(txn, &query);
        }
    };
    Err(refusal(why))
}

fn unsafe_part(session: &Session, plan: &Plan) -> Option<&'static str> {
    let written = Vec::from_iter(plan.tables().iter().filter(|(_, written)| *written));
    let [(table, _)] = &written[..] else { return Some("changes several tables") };
    match () {
        () if table.columns.iter().any(|it| it.auto_increment.is_some()) => {
            Some("may generate ids")
        }
        () if session.catalog().cascades_from(&table.name) => Some("may cascade"),
        () if super::generated::has_stored(table) => {
            Some("changes a table with stored generated columns")
        }
        () => None,
    }
}

/// Servers store different substitutes for a value that does not fit. The warnings stay in `cx`.
pub fn unsafe_warning(shape: Shape, cx: &Context) -> Option<String> {
    let is_strict = cx.mode.is_strict() && !shape.ignores;
    let (count, warnings) = (cx.warning_count(), cx.take_warnings());
    let found = warnings
        .iter()
        .find(|it| it.level != Level::Note && !HARMLESS_WARNINGS.contains(&it.error.code));
    let reason = match found {
        _ if shape.is_checksum => None,
        Some(it) => Some(format!("what a server does after \"{}\"", it.error.message)),
        None if count > warnings.len() && !is_strict && !shape.is_checked => {
            Some("more warnings than are kept".into())
        }
        None => None,
    };
    warnings.into_iter().for_each(|it| cx.record(it.level, it.error));
    reason
}

pub(crate) fn refusal(why: &str) -> Error {
    Error::unsupported(format!(
        "binlog_format=STATEMENT for a write that {why}; set binlog_format to ROW"
    ))
}
