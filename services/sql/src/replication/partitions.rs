//! Refuses a change of partitions after which the source has other rows, or has them elsewhere.

use super::definitions::count_to_two;
use crate::results::Collected;
use crate::session::Session;
use crate::syntax::change::Change;
use crate::syntax::table::partition::PartitionChange;
use crate::text::{quote_name, quote_names};
use crate::{execution, schema};
use replication::replica::Probe;
use replication::{Query, Setting};
use sql_query::partition::{Method, Source};
use sql_query::schema::{Column, Table};
use sql_types::{Context, Error, Kind, Result};

/// A later DROP PARTITION or TRUNCATE PARTITION must remove the same rows as on the source.
pub async fn check(
    session: &mut Session,
    query: &Query,
    (old, new): (&Table, &Table),
    changes: &[Change],
) -> Result<()> {
    let collation = |table: &Table, name: &str| {
        table.column_named(name).map(|at| table.columns[at].ty.collation)
    };
    let is_resorted = new.partitioning.iter().any(|it| {
        matches!(&it.source, Source::Columns(names)
            if names.iter().any(|it| collation(old, it).is_some_and(|old| Some(old) != collation(new, it))))
    });
    let what = match schema::partitions::clause(changes) {
        Some(PartitionChange::Drop(_)) if query.settings.contains(&Setting::OldAlterTable) => {
            "DROP PARTITION while the source has old_alter_table=ON, with which it keeps the rows"
        }
        Some(PartitionChange::Drop(names)) => {
            if !source_keeps_rows(session, (old, new), names).await? {
                return Ok(());
            }
            "DROP PARTITION whose rows the source still has, as it does if its session had \
             old_alter_table=ON"
        }
        None if query.is_mariadb && is_resorted => {
            "changing the collation of a partitioning column, since MariaDB may leave rows in the \
             wrong partitions"
        }
        _ => return Ok(()),
    };
    match count_to_two(session, old, "TRUE").await? {
        0 => Ok(()),
        _ => Err(Error::unsupported(format!("{what}; copy the table again"))),
    }
}

/// With `old_alter_table`, which no event has, the rows of a dropped range move to the next one. So
/// the source is asked for one of them. If it has changed that row since, the row's event stops the
/// replica instead.
async fn source_keeps_rows(
    session: &mut Session,
    (old, new): (&Table, &Table),
    dropped: &[String],
) -> Result<bool> {
    let Some((before, after)) = old.partitioning.as_ref().zip(new.partitioning.as_ref()) else {
        return Ok(false);
    };
    let last =
        |it: &sql_query::partition::Partitioning| it.partitions.last().map(|it| it.name.clone());
    let columns = identifying_columns(old);
    if before.method != Method::Range || last(before) != last(after) || columns.is_empty() {
        return Ok(false);
    }
    let sample = format!(
        "SELECT {} FROM {} PARTITION ({}) LIMIT 1",
        quote_names(columns.iter().map(|it| it.name.as_str()), ", "),
        quote_names([&*old.name.database, &*old.name.name], "."),
        quote_names(dropped.iter().map(String::as_str), ", "),
    );
    let mut found = Collected::default();
    execution::collect(session, sample.as_bytes(), &mut found).await?;
    let Some(row) = found.rows.first() else { return Ok(false) };
    let tests = columns.iter().zip(row).map(|(column, value)| {
        format!("{} <=> {}", quote_name(&column.name), value.to_sql(&Context::default()))
    });
    let condition = Vec::from_iter(tests).join(" AND ");
    let replica = &session.engine.replication.replica;
    let answer = async { Probe::connect(replica, &old.name).await?.has_row(&condition).await };
    Ok(answer.await.unwrap_or_else(|error| {
        tracing::warn!(%error, "the source cannot confirm that DROP PARTITION has removed its rows");
        false
    }))
}

/// The primary key, or else all columns whose type a partitioning column can have.
pub fn identifying_columns(table: &Table) -> Vec<&Column> {
    let is_simple = |it: &&Column| {
        it.ty.is_integer()
            || it.ty.is_temporal()
            || matches!(it.ty.kind, Kind::Year | Kind::Decimal | Kind::Char | Kind::VarChar)
    };
    let is_key = |it: &&Column| {
        table.primary_key().is_none_or(|key| key.parts.iter().any(|part| part.column == it.id))
    };
    let visible = table.columns.iter().filter(|it| !schema::columns::is_hidden(it));
    visible.filter(is_simple).filter(is_key).collect()
}
