//! Compares a view with another server's definition of it.
//!
//! MySQL rewrites a view's query, so two texts may differ and still mean the same. They count as
//! equal if they read the same tables and give the same rows when both run here in one snapshot.
//! Other rows prove a difference only if each run of one query must give the same ones.

use super::Worker;
use bytes::Bytes;
use sql_engine::binlog::repeatable;
use sql_engine::catalog::Object;
use sql_engine::session::{Dependencies, Session};
use sql_engine::syntax::definition::Definition;
use sql_engine::syntax::varying::varying_part;
use sql_engine::syntax::{self, Statement};
use sql_query::schema::{TableName, View};
use sql_query::syntax::tokenize;
use sql_query::{BoundCall, Privilege};
use sql_replication::replica::{Target, ViewFindings};
use sql_types::{Collation, Result, SqlMode};
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

/// A query that takes longer is compared only by its tables.
const QUERY_MS_MAX: u32 = 5000;
const INTERRUPTED: u16 = 1317;
const TIMED_OUT: u16 = 3024;
/// The functions that wait or take locks.
const EFFECTS: [&str; 7] = [
    "get_lock",
    "master_pos_wait",
    "release_all_locks",
    "release_lock",
    "sleep",
    "source_pos_wait",
    "wait_for_executed_gtid_set",
];

/// What a query does here.
struct Effect {
    tables: BTreeSet<TableName>,
    /// The sum of its rows' hashes, or why it has not been run to its end.
    rows: std::result::Result<u64, &'static str>,
    /// What its rows depend on besides its tables.
    dependency: Option<String>,
}

/// `shown` is what SHOW CREATE VIEW has printed on the other server.
pub(super) async fn differences(
    worker: &mut Worker,
    name: &TableName,
    shown: &str,
) -> Result<ViewFindings> {
    let failed = |why: String| Ok(ViewFindings { error: Some(why), ..ViewFindings::default() });
    let Some(Object::View(stored)) = worker.session.catalog().objects.get(name) else {
        return failed("it has been dropped here".into());
    };
    let ours = Arc::clone(&stored.view);
    let theirs = match syntax::parse(shown.as_bytes(), SqlMode::default()) {
        Ok(Statement::Definition(Definition::CreateView(theirs))) => theirs,
        Ok(_) => return failed("its definition is not that of a view".into()),
        Err(error) => {
            return failed(format!("its definition cannot be read here: {}", error.message));
        }
    };
    let mut findings =
        compare_queries(worker, &ours, &String::from_utf8_lossy(&theirs.query)).await?;
    let parts = [
        ("CHECK OPTION", theirs.checks_writes != ours.checks_writes),
        ("SQL SECURITY", theirs.runs_as_invoker != ours.definer.is_none()),
    ];
    findings.differing.extend(parts.into_iter().filter(|it| it.1).map(|it| it.0));
    Ok(findings)
}

async fn compare_queries(worker: &mut Worker, view: &View, query: &str) -> Result<ViewFindings> {
    let mut findings = ViewFindings::default();
    if query == view.query {
        return Ok(findings);
    }
    let settings = format!(
        "SET collation_connection = '{}', timestamp = UNIX_TIMESTAMP(), \
         max_execution_time = {QUERY_MS_MAX}",
        view.collation.unwrap_or_default().name()
    );
    worker.execute(settings.as_bytes()).await?;
    worker.session.database = Some(view.name.database.clone());
    let theirs = tolerate(effect(worker, query).await)?;
    worker.session.database.clone_from(&view.default_database);
    let ours = tolerate(effect(worker, &view.query).await)?;
    worker.execute(b"SET NAMES utf8mb4, timestamp = DEFAULT, max_execution_time = 0").await?;
    let (theirs, ours) = match (theirs, ours) {
        (Ok(theirs), Ok(ours)) => (theirs, ours),
        (Err(error), _) | (_, Err(error)) => {
            findings.error = Some(format!("its query fails here: {}", error.message));
            return Ok(findings);
        }
    };
    // A server may show a string with other characters than its view has.
    let is_lossy = query.contains(['?', char::REPLACEMENT_CHARACTER]) || query.contains("\\x");
    let lossy = is_lossy.then(|| "characters that the other server does not show".into());
    match (theirs.rows, ours.rows, theirs.dependency.or(ours.dependency).or(lossy)) {
        _ if theirs.tables != ours.tables => findings.differing.push("query"),
        (Err(why), ..) | (_, Err(why), _) => {
            findings.caveat = Some(format!("only its tables were compared, because {why}"));
        }
        (Ok(theirs), Ok(ours), _) if theirs == ours => {}
        (_, _, Some(part)) => {
            findings.caveat = Some(format!("its query gives other rows, which depend on {part}"));
        }
        (_, _, None) => findings.differing.push("query"),
    }
    Ok(findings)
}

async fn effect(worker: &mut Worker, query: &str) -> Result<Effect> {
    let mut effect = inspect(&mut worker.session, query)?;
    let Ok(mut sum) = effect.rows else { return Ok(effect) };
    let mut add = |row: &[Option<Bytes>]| {
        let mut hasher = DefaultHasher::new();
        row.hash(&mut hasher);
        sum = sum.wrapping_add(hasher.finish());
    };
    let finished = worker.read(query, &mut add).await;
    effect.rows = match finished {
        Err(error) if error.code == TIMED_OUT => Err("its query takes too long"),
        finished => finished.map(|()| Ok(sum))?,
    };
    Ok(effect)
}

/// What is known of a query before its first row.
fn inspect(session: &mut Session, query: &str) -> Result<Effect> {
    let cx = session.new_context();
    let (statement, tokens) =
        (sql_query::parse(query.as_bytes(), cx.mode)?, tokenize(query.as_bytes(), cx.mode)?);
    let (plan, asked) = session.plan(&statement, &cx, &[]);
    let (plan, calls) = (plan?, statement.calls(session, &cx)?);
    let tables = plan.named_tables().map(|(table, _)| table.name.clone()).collect();
    let dependency = repeatable::ungrouped_column(session, &statement)?
        .or_else(|| session_part(session, &asked, &calls, cx.collation))
        .or_else(|| varying_part(&tokens))
        .or_else(|| repeatable::differing_part(&tokens))
        .or_else(|| repeatable::differing_call(&calls))
        .or_else(|| plan.concatenates_rows().then(|| "the order of rows in an aggregate".into()));
    let has_effects = !plan.is_plain_query()
        || plan.calls_functions()
        || plan.locks_for_update()
        || statement.has_into()
        || calls.iter().any(|it| EFFECTS.contains(&&*it.name));
    let rows = if has_effects { Err("running its query could have effects") } else { Ok(0) };
    Ok(Effect { tables, rows, dependency })
}

/// What a statement reads of its session or its server. MySQL also prints
/// `CAST(… AS CHAR)` with a character set, which here stands for its default collation.
fn session_part(
    session: &Session,
    asked: &Dependencies,
    calls: &[BoundCall],
    collation: Collation,
) -> Option<String> {
    let mut used = asked.privileges.iter().filter(|it| it.0 != Privilege::Execute);
    let casts =
        |it: &BoundCall| it.name == "cast" && it.arguments.iter().skip(1).any(|it| it.ty.is_text());
    Some(String::from(match () {
        () if used.any(|it| !session.catalog().objects.contains_key(&it.1)) => {
            "the server's own tables"
        }
        () if calls.iter().any(|it| matches!(&*it.name, "database" | "schema")) => "DATABASE()",
        () if collation != Collation::DEFAULT && calls.iter().any(casts) => {
            "the collation of a cast"
        }
        () => return None,
    }))
}

/// Only an interruption ends the comparison.
fn tolerate<T>(result: Result<T>) -> Result<Result<T>> {
    match result {
        Err(error) if error.code == INTERRUPTED => Err(error),
        result => Ok(result),
    }
}
