//! Refuses a statement with which MySQL may [move TIMESTAMPs](instants), as the source or as a replica
//! of this cluster.
//!
//! Of two instants with one local time, a named zone gives the earlier, and the system's zone the
//! one that it chose at the server's start. MySQL's event has a zone only if the statement has used it,
//! as a copy of such a table does.

use crate::ddl::instants;
use crate::execution;
use crate::results::Collected;
use crate::session::Session;
use crate::syntax::change::Change;
use crate::text::{quote_name, quote_names};
use replication::replica::Probe;
use replication::{Query, Setting};
use sql_query::schema::{Column, Table, TableName};
use sql_types::{Context, Error, Result};

/// The seconds by which clocks are set back.
const SHIFTS: [u32; 5] = [900, 1_800, 3_600, 7_200, 10_800];

/// OPTIMIZE TABLE has no `changes`.
pub async fn check(
    session: &mut Session,
    query: &Query,
    (old, new): (&Table, &Table),
    changes: &[Change],
) -> Result<()> {
    let may_convert = instants::may_convert(old, new, changes);
    let may_move_downstream = may_convert && instants::needs_zone(old, new, changes);
    let always_copies = session.catalog.table(&old.name).is_some_and(|it| it.has_other_engine)
        || [Setting::OtherEngine, Setting::OldAlterTable]
            .iter()
            .any(|it| query.settings.contains(it));
    // MariaDB keeps the instants.
    if session.replication.replays_saved() || query.is_mariadb && !may_move_downstream {
        return Ok(());
    }
    let renamed = changes.iter().rev().find_map(|change| match change {
        Change::Rename(name) => Some(session.resolve(name)),
        _ => None,
    });
    let name = renamed.transpose()?.unwrap_or_else(|| old.name.clone());
    let is_system = query.settings.contains(&Setting::SystemZone) && !query.is_mariadb;
    for (from, to) in instants::at_risk(query.time_zone.as_deref().unwrap_or("SYSTEM"), old, new) {
        for is_later in [true, false] {
            let may_move = is_later && (!is_system || may_move_downstream);
            if !may_move && !is_system && to.ty.scale >= from.ty.scale {
                continue;
            }
            for (instant, is_rounded) in find_instants(session, old, (from, to), is_later).await? {
                // An instant can also be rounded out of its hour.
                if (may_move
                    || is_rounded
                    || is_system && !system_zone_keeps(session, &name, &instant).await)
                    && (may_convert
                        || always_copies
                        || may_have_moved(session, (old, from), (&name, to), &instant).await?)
                {
                    return Err(refusal(from));
                }
            }
        }
    }
    Ok(())
}

fn refusal(column: &Column) -> Error {
    Error::unsupported(format!(
        "altering a table whose column {} has times of an hour that the clocks repeat, which MySQL \
         moves if it copies the table; run the statement here, skip it and COMPARE WITH REPLICATION \
         SOURCE, and in future set time_zone to an offset first",
        column.name
    ))
}

/// A column's values that are the later or the earlier of two instants with one local time. They
/// are in Unix time, and there is one for each day, with whether a value of that day loses digits.
async fn find_instants(
    session: &mut Session,
    table: &Table,
    (column, to): (&Column, &Column),
    is_later: bool,
) -> Result<Vec<(String, bool)>> {
    let instant = format!("UNIX_TIMESTAMP({})", quote_name(&column.name));
    let (name, scale) = (path(&table.name), to.ty.scale);
    let sign = if is_later { '-' } else { '+' };
    let twins = SHIFTS.map(|shift| format!("FROM_UNIXTIME({instant} {sign} {shift})")).join(", ");
    let query = format!(
        "SELECT MIN({instant}), MAX({instant} <> TRUNCATE({instant}, {scale})) FROM {name} \
         WHERE FROM_UNIXTIME({instant}) IN ({twins}) GROUP BY {instant} DIV 86400"
    );
    let mut found = Collected::default();
    execution::collect(session, query.as_bytes(), &mut found).await?;
    let cx = &Context::default();
    Ok(found.rows.iter().map(|row| (row[0].to_text(cx), row[1].to_text(cx) != "0")).collect())
}

/// Whether the source is known to get an instant back from its local time.
async fn system_zone_keeps(session: &Session, table: &TableName, instant: &str) -> bool {
    let utc = format!("FROM_UNIXTIME({instant})");
    let back = format!("CONVERT_TZ(CONVERT_TZ({utc}, '+00:00', 'SYSTEM'), 'SYSTEM', '+00:00')");
    match Probe::connect(&session.engine.replication.replica, table).await {
        Ok(probe) => probe.holds(&format!("{back} = {utc}")).await.unwrap_or(false),
        Err(_) => false,
    }
}

/// Whether the source has lost an instant, or has gained rows where a copy would have put it. A
/// session's `old_alter_table`, which no event has, makes it copy a table for any statement.
async fn may_have_moved(
    session: &mut Session,
    (old, from): (&Table, &Column),
    (table, column): (&TableName, &Column),
    instant: &str,
) -> Result<bool> {
    let twins = SHIFTS.map(|shift| format!("{instant} - {shift}, {instant} + {shift}")).join(", ");
    let count_twins = |table: &TableName, column: &Column| {
        let (name, column) = (path(table), quote_name(&column.name));
        format!("SELECT COUNT(*) FROM {name} WHERE UNIX_TIMESTAMP({column}) IN ({twins})")
    };
    let mut found = Collected::default();
    execution::collect(session, count_twins(&old.name, from).as_bytes(), &mut found).await?;
    let here = found.rows[0][0].to_text(&Context::default());
    let has_moved = format!(
        "(SELECT NOT EXISTS (SELECT 1 FROM {} WHERE {} = FROM_UNIXTIME({instant})) OR ({}) > {here})",
        path(table),
        quote_name(&column.name),
        count_twins(table, column),
    );
    Ok(match Probe::connect(&session.engine.replication.replica, table).await {
        Ok(probe) => probe.has_row(&has_moved).await.unwrap_or(true),
        Err(_) => true,
    })
}

fn path(table: &TableName) -> String {
    quote_names([&*table.database, &*table.name], ".")
}
