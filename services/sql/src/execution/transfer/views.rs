//! Compares a view with another server's definition of it.
//!
//! MySQL rewrites a view's query, so two texts may differ and still mean the same. A false
//! difference would block a switchover. So two queries count as different only if they read other
//! tables, or if they give other rows when both run here in one snapshot.

use super::Worker;
use crate::binlog::repeatable;
use crate::catalog::Object;
use crate::session::Session;
use crate::syntax::definition::Definition;
use crate::syntax::varying::varying_part;
use crate::syntax::{self, Statement};
use bytes::Bytes;
use replication::replica::Target;
use sql_query::Call;
use sql_query::schema::{TableName, View};
use sql_query::syntax::tokenize;
use sql_types::{Collation, Result, SqlMode};
use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

/// A query that takes longer is judged only by its tables.
const QUERY_MS_MAX: u32 = 5000;
const INTERRUPTED: u16 = 1317;

/// What a query does here.
struct Effect {
    tables: BTreeSet<TableName>,
    /// The sum of its rows' hashes, if each run must give the same ones.
    rows: Option<u64>,
}

/// The names of the parts that differ. `shown` is what SHOW CREATE VIEW has printed there.
pub(super) async fn differences(
    worker: &mut Worker,
    name: &TableName,
    shown: &str,
) -> Result<Vec<&'static str>> {
    let (Some(Object::View(stored)), Ok(Statement::Definition(Definition::CreateView(theirs)))) = (
        worker.session.catalog.objects.get(name),
        syntax::parse(shown.as_bytes(), SqlMode::default()),
    ) else {
        return Ok(Vec::new());
    };
    let ours = Arc::clone(&stored.view);
    let has_other_query = queries_differ(worker, &ours, &theirs.query).await?;
    let parts = [
        ("CHECK OPTION", theirs.checks_writes != ours.checks_writes),
        ("SQL SECURITY", theirs.runs_as_invoker != ours.definer.is_none()),
        ("query", has_other_query),
    ];
    Ok(parts.into_iter().filter(|it| it.1).map(|it| it.0).collect())
}

async fn queries_differ(worker: &mut Worker, view: &View, query: &[u8]) -> Result<bool> {
    let query = String::from_utf8_lossy(query);
    if query == view.query {
        return Ok(false);
    }
    let settings = format!(
        "SET collation_connection = '{}', timestamp = UNIX_TIMESTAMP(), \
         max_execution_time = {QUERY_MS_MAX}",
        view.collation.unwrap_or_default().name()
    );
    worker.execute(settings.as_bytes()).await?;
    worker.session.database = Some(view.name.database.clone());
    let theirs = tolerate(effect(worker, &query).await)?;
    worker.session.database.clone_from(&view.default_database);
    let ours = tolerate(effect(worker, &view.query).await)?;
    worker.execute(b"SET NAMES utf8mb4, timestamp = DEFAULT, max_execution_time = 0").await?;
    // A server may show a string with other characters than its view has.
    let is_exact = !query.contains(['?', char::REPLACEMENT_CHARACTER]) && !query.contains("\\x");
    let is_exact = is_exact && !depends_on_session(view, &query);
    Ok(theirs.zip(ours).is_some_and(|(theirs, ours)| {
        theirs.tables != ours.tables
            || is_exact && theirs.rows.zip(ours.rows).is_some_and(|(a, b)| a != b)
    }))
}

/// Whether two runs of an equal query may differ. MySQL also prints `CAST(… AS CHAR)` with a
/// character set, which here stands for its default collation and not for the view's.
fn depends_on_session(view: &View, query: &str) -> bool {
    let query = query.to_lowercase();
    let has_own_collation = view.collation.is_some_and(|it| it != Collation::DEFAULT);
    has_own_collation && query.contains(" charset ")
        || ["database()", "information_schema", "performance_schema"]
            .iter()
            .any(|it| query.contains(*it))
}

async fn effect(worker: &mut Worker, query: &str) -> Result<Effect> {
    let (tables, is_repeatable) = inspect(&mut worker.session, query)?;
    if !is_repeatable {
        return Ok(Effect { tables, rows: None });
    }
    let mut sum = 0_u64;
    let mut add = |row: &[Option<Bytes>]| {
        let mut hasher = DefaultHasher::new();
        row.hash(&mut hasher);
        sum = sum.wrapping_add(hasher.finish());
    };
    let finished = tolerate(worker.read(query, &mut add).await)?;
    Ok(Effect { tables, rows: finished.map(|()| sum) })
}

/// The tables of a query, and whether it only reads them and gives the same rows with any plan.
fn inspect(session: &mut Session, query: &str) -> Result<(BTreeSet<TableName>, bool)> {
    let cx = session.new_context();
    let (statement, tokens) =
        (sql_query::parse(query.as_bytes(), cx.mode)?, tokenize(query.as_bytes(), cx.mode)?);
    let (plan, calls) = (statement.plan(session, &cx, &[])?, statement.calls(session, &cx)?);
    let tables = plan.named_tables().map(|(table, _)| table.name.clone()).collect();
    let dependency = repeatable::ungrouped_column(session, &statement)?
        .or_else(|| varying_part(&tokens))
        .or_else(|| repeatable::differing_part(&tokens))
        .or_else(|| repeatable::differing_call(&calls, true));
    let is_repeatable = dependency.is_none()
        && plan.is_plain_query()
        && !(plan.calls_functions() || plan.locks_for_update() || statement.has_into())
        && ![Call::GroupConcat, Call::JsonArrayAgg].into_iter().any(|it| plan.has_call(it));
    Ok((tables, is_repeatable))
}

/// A query that fails proves no difference.
fn tolerate<T>(result: Result<T>) -> Result<Option<T>> {
    match result {
        Err(error) if error.code == INTERRUPTED => Err(error),
        result => Ok(result.ok()),
    }
}
